//! Reads the files from which a broker's switch is planned.

use std::path::PathBuf;

use diagnostics::Failure;
use metadata_core::foreign_text::ShellCommand;
use metadata_core::shell_command;

use super::BrokerHost;
use crate::change::{FileRights, MachineStep};
use crate::machine::ScriptOutput;
use crate::meta_properties;

/// A file on the machine. It has no `Debug`, because it may contain passwords.
pub(super) struct FoundFile {
    pub(super) path: String,
    pub(super) rights: FileRights,
    /// Whether further users may have rights that `rights` does not show.
    pub(super) has_access_list: bool,
    pub(super) bytes: Vec<u8>,
}

/// A broker's files at one moment.
pub(super) struct BrokerFiles {
    /// The user as which the broker runs.
    pub(super) user: String,
    /// Where the operator's file really is, if `brokers.config` names a link.
    pub(super) config_path: String,
    /// The operator's configuration file.
    pub(super) config: Option<FoundFile>,
    /// The copy of the operator's file from before the migration settings were added.
    pub(super) original: Option<FoundFile>,
    pub(super) environment: Option<FoundFile>,
    pub(super) is_environment_edited: bool,
    pub(super) is_starter_edited: bool,
    pub(super) has_kraft_file: bool,
    pub(super) has_agent: bool,
    /// The saved description of the broker's process from when it ran in ZooKeeper mode.
    pub(super) old_process: Option<Vec<u8>>,
    pub(super) logs: LogFiles,
    /// Where it keeps its copy of the metadata log in KRaft mode.
    pub(super) metadata_log: String,
}

/// What is changed in a broker's log directories, on a machine or in a pod.
#[derive(Default)]
pub(crate) struct LogFiles {
    meta_properties: Vec<FoundFile>,
    /// Empty stray replicas of the controllers' own test topics.
    proof_strays: Vec<String>,
    /// All other replicas that the broker has marked as stray.
    pub(crate) other_strays: Vec<String>,
}

impl LogFiles {
    /// The command whose output [`Self::parse`] reads.
    pub(crate) fn read(dirs: &[PathBuf]) -> ShellCommand {
        let mut reading = shell_command!(":");
        for (number, dir) in dirs.iter().enumerate() {
            reading += shell_command!("; read_log_files {} {}", number, dir);
        }
        reading
    }

    pub(crate) fn parse(output: &ScriptOutput, dirs: &[PathBuf]) -> Result<Self, Failure> {
        let mut files = Self::default();
        for (number, dir) in dirs.iter().enumerate() {
            let locate = |name: &str| dir.join(name).display().to_string();
            files.meta_properties.extend(parse_file(output, &format!("meta-{number}"), locate("meta.properties"))?);
            for line in output.text(&format!("strays-{number}")).lines() {
                match line.split_once(' ') {
                    Some(("own", name)) if !name.contains('/') => files.proof_strays.push(locate(name)),
                    Some((_, name)) => files.other_strays.push(locate(name)),
                    None => {}
                }
            }
        }
        Ok(files)
    }

    /// Removes the stray replicas of the controllers' test topics. A broker that was down when such a topic was deleted
    /// marks its replica as stray, and Kafka never deletes it.
    pub(crate) fn remove_proof_strays(&self) -> impl Iterator<Item = MachineStep> {
        let remove = |path: &String| MachineStep::remove(path).only_if(shell_command!("is_own_stray {}", path));
        self.proof_strays.iter().map(remove)
    }

    /// Changes each `meta.properties`, so that the broker can no longer start in ZooKeeper mode.
    pub(crate) fn plan_lock_out(&self) -> Vec<MachineStep> {
        self.edit_meta_properties(meta_properties::convert_to_kraft_mode)
    }

    /// Changes each `meta.properties` that an old release would not start with. Unless `keeps_directory_id`, this also
    /// removes the directory ids, because releases before 3.7 need the same file on all disks.
    pub(crate) fn plan_return(&self, keeps_directory_id: bool) -> Vec<MachineStep> {
        let disks = self.meta_properties.len();
        self.edit_meta_properties(|text| meta_properties::derive_for_return(text, disks, keeps_directory_id))
    }

    fn edit_meta_properties(&self, edit: impl Fn(&str) -> String) -> Vec<MachineStep> {
        let mut steps = Vec::new();
        for FoundFile { path, rights, bytes, .. } in &self.meta_properties {
            let old = String::from_utf8_lossy(bytes);
            let new = edit(&old);
            if new != old {
                steps.push(MachineStep::write(path, rights.clone(), new));
            }
        }
        steps
    }
}

/// Reads what `describe_file` has reported; `None` if there is no such file.
fn parse_file(output: &ScriptOutput, name: &str, path: String) -> Result<Option<FoundFile>, Failure> {
    let Some(bytes) = output.bytes(name) else { return Ok(None) };
    let rights = parse_rights(&output.text(&format!("{name}-rights")), &path).ok_or_else(|| {
        Failure::failed(format!("the owner and the permissions of {path} can't be read"))
            .next("check that `stat` shows them on that machine, then run the same command again")
    })?;
    let has_access_list = output.has(&format!("{name}-access-list"));
    Ok(Some(FoundFile { path, rights, has_access_list, bytes: bytes.to_vec() }))
}

fn parse_rights(report: &str, path: &str) -> Option<FileRights> {
    let [mode, user, user_id, group, group_id] = *Vec::from_iter(report.split(':')) else { return None };

    // Drop the execute bits: a configuration file never needs them, even if the existing file has them.
    let mode = u32::from_str_radix(mode, 8).ok()? & 0o666;
    // `stat` prints UNKNOWN for a user or group that has no name.
    let name_or_id = |name: &str, id: &str| Some(if name == "UNKNOWN" { id } else { name }.to_owned());
    Some(FileRights {
        owner: name_or_id(user, user_id),
        group: name_or_id(group, group_id),
        mode: format!("{mode:03o}"),
        model: Some(path.to_owned()),
    })
}

impl BrokerHost<'_> {
    pub(super) async fn read_files(&self) -> Result<BrokerFiles, Failure> {
        let dirs = self.found.list_log_dirs();
        let reading = shell_command!("read_files; {}", LogFiles::read(&dirs));
        let output = self.call("read the files that a switch changes", reading).await?;
        let config_path = output.text("own-path");
        Ok(BrokerFiles {
            user: output.text("broker-user"),
            config: parse_file(&output, "own", config_path.clone())?,
            original: parse_file(&output, "original", format!("{config_path}.before-migration"))?,
            environment: parse_file(&output, "environment", output.text("environment-path"))?,
            config_path,
            is_environment_edited: output.has("environment-edited"),
            is_starter_edited: output.has("starter-edited"),
            has_kraft_file: output.has("kraft-config"),
            has_agent: output.has("agent"),
            old_process: output.bytes("old-process").map(<[u8]>::to_vec),
            logs: LogFiles::parse(&output, &dirs)?,
            metadata_log: self.metadata_log().display().to_string(),
        })
    }
}
