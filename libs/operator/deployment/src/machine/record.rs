//! The record for an auditor: every command that this process runs on another machine, in Kubernetes or in Docker.
//! `docs/guides/security.md` describes its format.

use std::collections::BTreeSet;
use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{self, BufRead, BufReader, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::process::Output;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Once, OnceLock};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use chrono::{SecondsFormat, Utc};
use kafka_config::private_file::write_private;
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::script::{HIDDEN_LABEL, SHOWN_LABEL, ShellScript, checksum};

const FOLDER: &str = "scripts";
const FILE: &str = "record.jsonl";
/// The field of a command whose repetitions are not recorded.
const FINGERPRINT: &str = "fingerprint";

/// The folder of the record. It is global, so that no caller can run a command without it being recorded.
static RECORD_FOLDER: OnceLock<PathBuf> = OnceLock::new();
static NEXT_NUMBER: AtomicU64 = AtomicU64::new(1);
/// The fingerprints in the record, if this process leaves repetitions out.
static RECORDED: OnceLock<Mutex<BTreeSet<String>>> = OnceLock::new();

/// From now on records this process's commands in the folder `scripts` below `operators_folder`.
pub fn begin_record(operators_folder: &Path) {
    RECORD_FOLDER.get_or_init(|| operators_folder.join(FOLDER));
}

/// From now on a command is not recorded if the record has the very same one from a process that has called this too. So
/// a timer does not make the record grow, and it still has every script.
pub fn leave_out_repetitions() {
    // If the record can't be read, every command is recorded again.
    let file = RECORD_FOLDER.get().and_then(|folder| File::open(folder.join(FILE)).ok());
    RECORDED.get_or_init(|| Mutex::new(file.map(|file| list_fingerprints(BufReader::new(file))).unwrap_or_default()));
}

fn list_fingerprints(record: impl BufRead) -> BTreeSet<String> {
    let read = |line: String| Some(serde_json::from_str::<Value>(&line).ok()?[FINGERPRINT].as_str()?.to_owned());
    record.lines().map_while(Result::ok).filter(|line| line.contains(FINGERPRINT)).filter_map(read).collect()
}

/// Adds the command's fingerprint to its `fields` and to `recorded`, and returns whether it was there already.
fn note_repetition(recorded: &mut BTreeSet<String>, machine: &str, fields: &mut Value) -> bool {
    let fingerprint = checksum(format!("{machine}\n{fields}").as_bytes());
    fields[FINGERPRINT] = json!(fingerprint);
    !recorded.insert(fingerprint)
}

/// A command that has begun. Its end is recorded when this is dropped.
pub struct RecordedCommand {
    id: String,
    machine: String,
    result: String,
    is_repetition: bool,
}

impl RecordedCommand {
    /// Records a command before it runs, so that it is in the record even if this process is killed. `purpose` completes
    /// "to ...", and `command` must have no secret.
    pub fn begin(machine: &str, purpose: &str, command: &str) -> Self {
        Self::begin_with(machine, json!({"purpose": purpose, "command": command}))
    }

    /// Like [`Self::begin`], for a command that reads a script. The script is recorded too, without its secrets.
    pub(super) fn begin_script(machine: &str, purpose: &str, command: &str, script: &ShellScript) -> Self {
        let functions = script.render_functions();
        let name = format!("functions-{:.16}.sh", checksum(functions.as_bytes()));
        write_in_folder(|folder| {
            let path = folder.join(&name);
            if path.exists() { Ok(()) } else { write_private(&path, &functions) }
        });
        let calls = remove_secrets(&script.render_calls());
        Self::begin_with(machine, json!({"purpose": purpose, "command": command, "functions": name, "script": calls}))
    }

    fn begin_with(machine: &str, mut fields: Value) -> Self {
        let id = format!("{}-{}", std::process::id(), NEXT_NUMBER.fetch_add(1, Ordering::Relaxed));
        let is_repetition =
            RECORDED.get().is_some_and(|recorded| note_repetition(&mut recorded.lock(), machine, &mut fields));
        let command = Self { id, machine: machine.to_owned(), result: "not awaited".to_owned(), is_repetition };
        command.append(fields);
        command
    }

    /// Records how the command has ended. Its output is left out, because that may have secrets.
    pub fn end(self, output: &io::Result<Output>) {
        match output {
            Ok(output) if output.status.success() => self.end_with("succeeded"),
            Ok(output) => self.end_with(&format!("failed with {}", output.status)),
            Err(error) => self.end_with(&format!("failed: {error}")),
        }
    }

    pub(crate) fn end_with(mut self, result: &str) {
        result.clone_into(&mut self.result);
    }

    fn append(&self, mut fields: Value) {
        if self.is_repetition {
            return;
        }
        fields["id"] = json!(self.id);
        fields["machine"] = json!(self.machine);
        fields["time"] = json!(Utc::now().to_rfc3339_opts(SecondsFormat::Millis, true));
        write_in_folder(|folder| {
            let mut file = OpenOptions::new().append(true).create(true).mode(0o600).open(folder.join(FILE))?;
            file.write_all(format!("{fields}\n").as_bytes())
        });
    }
}

impl Drop for RecordedCommand {
    fn drop(&mut self) {
        self.append(json!({"result": self.result}));
    }
}

/// Calls `write` with the record's folder. A failure is only logged, because a full disk on the operator's machine must
/// not stop a rollback.
fn write_in_folder(write: impl FnOnce(&Path) -> io::Result<()>) {
    static WARNING: Once = Once::new();
    let Some(folder) = RECORD_FOLDER.get() else { return };
    if let Err(error) = DirBuilder::new().recursive(true).mode(0o700).create(folder).and_then(|()| write(folder)) {
        WARNING.call_once(|| tracing::warn!(%error, "{FOLDER}/{FILE} can't be written, so it will lack commands"));
    }
}

/// Replaces each encoded word with this label by what `replace` makes of its base64.
fn replace_encoded(text: &str, label: &str, replace: impl Fn(&str) -> String) -> String {
    let mut parts = text.split(label);
    let mut replaced = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let rest =
            part.trim_start_matches(|character: char| character.is_ascii_alphanumeric() || "+/=".contains(character));
        replaced += &replace(&part[..part.len() - rest.len()]);
        replaced += rest;
    }
    replaced
}

/// A script's calls as the record shows them: each hidden value is replaced by its size, and each encoded command is
/// decoded.
fn remove_secrets(calls: &str) -> String {
    let decode = |encoded: &str| STANDARD.decode(encoded).unwrap_or_default();
    let calls = replace_encoded(calls, HIDDEN_LABEL, |encoded| format!("<{} bytes>", decode(encoded).len()));
    replace_encoded(&calls, SHOWN_LABEL, |encoded| format!("<{}>", String::from_utf8_lossy(&decode(encoded))))
}

#[cfg(test)]
mod tests {
    use metadata_core::shell_command;

    use super::*;
    use crate::machine::encode;

    #[test]
    fn only_the_same_script_on_the_same_machine_is_a_repetition() {
        let mut first = json!({"script": "a"});
        assert!(!note_repetition(&mut BTreeSet::new(), "b1", &mut first));
        let record = format!("{}\n{first}\n{{\"fingerprint\":\"cut off", json!({"script": "fingerprint"}));
        let mut recorded = list_fingerprints(record.as_bytes());
        for (machine, script, expected) in
            [("b1", "a", true), ("b2", "a", false), ("b1", "b", false), ("b1", "b", true)]
        {
            let mut fields = json!({"script": script});
            assert_eq!(note_repetition(&mut recorded, machine, &mut fields), expected, "{machine} {script}");
        }
    }

    #[test]
    fn a_recorded_script_shows_its_commands_and_only_the_size_of_its_files() {
        let script = ShellScript::new("")
            .for_user("kafka")
            .with_command("stop", "systemctl stop kafka")
            .then(shell_command!("put /etc/a kafka 600 {}; commit /etc/a", encode("password=hush")));
        assert_eq!(
            remove_secrets(&script.render_calls()),
            "set_user kafka\nstop=$(decode <systemctl stop kafka>)\nput /etc/a kafka 600 <13 bytes>; commit /etc/a"
        );
    }
}
