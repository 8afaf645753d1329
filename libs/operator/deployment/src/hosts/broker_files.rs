//! Reads the files from which a broker's switch is planned.

use diagnostics::Failure;
use metadata_core::shell_command;

use super::BrokerHost;
use crate::change::FileRights;
use crate::machine::ScriptOutput;

/// A file on the machine. It has no `Debug`, because it may contain passwords.
pub(super) struct FoundFile {
    pub(super) path: String,
    pub(super) rights: FileRights,
    pub(super) bytes: Vec<u8>,
}

/// A broker's files at one moment.
pub(super) struct BrokerFiles {
    /// The user as which the broker runs.
    pub(super) user: String,
    /// Where the operator's file really is, if `brokers.config` names a link.
    pub(super) own_path: String,
    pub(super) own: Option<FoundFile>,
    /// Its copy from before the migration settings.
    pub(super) original: Option<FoundFile>,
    pub(super) environment: Option<FoundFile>,
    pub(super) is_environment_edited: bool,
    pub(super) is_starter_edited: bool,
    pub(super) has_kraft_file: bool,
    pub(super) has_agent: bool,
    /// The report of its process on ZooKeeper.
    pub(super) old_process: Option<Vec<u8>>,
    pub(super) meta_properties: Vec<FoundFile>,
    /// Where it keeps its copy of the metadata log in KRaft mode.
    pub(super) metadata_log: String,
    /// Empty replicas of the controllers' own topics that it has set aside.
    pub(super) own_strays: Vec<String>,
}

/// Reads what `describe_file` has reported.
fn parse_file(output: &ScriptOutput, name: &str, path: String) -> Option<FoundFile> {
    let bytes = output.bytes(name)?.to_vec();
    let report = output.text(&format!("{name}-rights"));
    let [mode, user, user_id, group, group_id] = *Vec::from_iter(report.lines()) else { return None };
    let choose = |name: &str, id: &str| Some(if name == "UNKNOWN" { id } else { name }.to_owned());
    let rights = FileRights {
        owner: choose(user, user_id),
        group: choose(group, group_id),
        mode: mode.to_owned(),
        model: Some(path.clone()),
    };
    Some(FoundFile { path, rights, bytes })
}

impl BrokerHost<'_> {
    pub(super) async fn read_files(&self) -> Result<BrokerFiles, Failure> {
        let dirs = self.found.list_log_dirs();
        let mut script = self.script().then(shell_command!("read_files"));
        for (number, dir) in dirs.iter().enumerate() {
            script = script.then(shell_command!("read_log_files {} {}", number, dir));
        }
        let output = self.found.machine.run(&script).await?;

        let mut meta_properties = Vec::new();
        let mut own_strays = Vec::new();
        for (number, dir) in dirs.iter().enumerate() {
            let locate = |name: &str| dir.join(name).display().to_string();
            meta_properties.extend(parse_file(&output, &format!("meta-{number}"), locate("meta.properties")));
            own_strays.extend(output.text(&format!("strays-{number}")).lines().map(locate));
        }
        let own_path = output.text("own-path");
        Ok(BrokerFiles {
            user: output.text("broker-user"),
            own: parse_file(&output, "own", own_path.clone()),
            original: parse_file(&output, "original", format!("{own_path}.before-migration")),
            environment: parse_file(&output, "environment", output.text("environment-path")),
            own_path,
            is_environment_edited: output.has("environment-edited"),
            is_starter_edited: output.has("starter-edited"),
            has_kraft_file: output.has("kraft-config"),
            has_agent: output.has("agent"),
            old_process: output.bytes("old-process").map(<[u8]>::to_vec),
            meta_properties,
            metadata_log: self.metadata_log().display().to_string(),
            own_strays,
        })
    }
}
