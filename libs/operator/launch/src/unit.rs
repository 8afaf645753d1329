//! The section `[Service]` of a unit of systemd.

use crate::shell_word::VariableName;
use crate::{UnitLine, file_name};

/// The drop-in that has a service start the new release. Its name sorts last, because the last `ExecStart` counts.
pub const DROP_IN: &str = "zz-kafka-release.conf";

/// The beginnings of the keys that say how a service is started, watched and stopped. A `RuntimeDirectory` is deleted
/// when any service that names it ends.
const LIFE_CYCLE_KEYS: &str = "ExecStart ExecStop ExecReload ExecCondition Type ExitType Restart PIDFile RemainAfterExit \
    RuntimeDirectory RuntimeMaxSec RemoveIPC Standard Timeout Watchdog StartLimit FailureAction BusName Sockets Kill";

/// Words that come before the program in a command.
const NOT_PROGRAMS: [&str; 10] = ["sh", "bash", "exec", "nohup", "env", "export", "until", "while", "if", "!"];

/// A service as its owner has written it: the unit and its drop-ins, without ours.
#[derive(Clone, Default)]
pub struct ServiceUnit {
    name: String,
    /// For each setting: the name of its drop-in (empty for the unit itself), the key, and the value.
    settings: Vec<(String, String, String)>,
}

impl ServiceUnit {
    /// Reads the output of `systemctl cat`, and leaves our drop-in out. Unlike `systemctl show`, that output includes
    /// the settings that our drop-in overrides, and edits that await the next reload.
    pub fn parse(name: &str, text: &str) -> Self {
        let mut unit = Self::parse_with_ours(name, text);
        unit.settings.retain(|(drop_in, ..)| drop_in != DROP_IN);
        unit
    }

    /// Like [`Self::parse`], but keeps the settings of our drop-in.
    pub fn parse_with_ours(name: &str, text: &str) -> Self {
        let mut drop_in = "";
        let mut section = "";
        let mut entry = String::new();
        let mut settings = Vec::new();
        for line in text.lines().map(str::trim) {
            let names_file = line.starts_with("# /") && line.ends_with(".conf");
            if names_file && let Some((_, file)) = line.rsplit_once("service.d/") {
                drop_in = file;
            } else if line.starts_with(['#', ';']) {
                // Any other comment is skipped.
            } else if entry.is_empty() && line.starts_with('[') {
                section = line;
            } else if let Some(continued) = line.strip_suffix('\\') {
                entry = entry + continued + " ";
            } else if let Some((key, value)) = (std::mem::take(&mut entry) + line).split_once('=')
                && section == "[Service]"
            {
                settings.push((drop_in.to_owned(), key.trim().to_owned(), value.trim().to_owned()));
            }
        }
        Self { name: name.to_owned(), settings }
    }

    /// The values of a key that are in force. An empty one cancels those before it.
    pub(crate) fn list(&self, key: &str) -> Vec<&str> {
        let all: Vec<_> =
            self.settings.iter().filter(|(_, name, _)| name == key).map(|(_, _, value)| value.as_str()).collect();
        all.rsplit(|value| value.is_empty()).next().unwrap_or_default().to_vec()
    }

    pub(crate) fn get(&self, key: &str) -> Option<&str> {
        self.list(key).pop()
    }

    /// A drop-in that would overrule the `ExecStart` in ours.
    pub(crate) fn find_later_drop_in(&self) -> Option<&str> {
        self.settings
            .iter()
            .find(|(file, key, _)| file.as_str() > DROP_IN && key == "ExecStart")
            .map(|(file, ..)| file.as_str())
    }

    /// The program or script that `ExecStart` runs first.
    pub fn start_program(&self) -> String {
        name_program(self.get("ExecStart").unwrap_or_default())
    }

    /// The path of Kafka's own start script, if the service calls it directly, without a wrapper.
    pub fn find_start_script(&self) -> Option<String> {
        let program = self.start_program();
        let is_kafkas =
            file_name(&program).trim_end_matches(".sh") == "kafka-server-start" && crate::is_plain(&program);
        if is_kafkas { Some(program) } else { None }
    }

    /// The absolute paths of the programs and scripts that its commands run first.
    pub fn list_programs(&self) -> Vec<String> {
        let commands = self.settings.iter().filter(|(_, key, _)| key.starts_with("Exec"));
        commands.map(|(_, _, command)| name_program(command)).filter(|program| program.starts_with('/')).collect()
    }

    /// The settings that are in force, one on each line.
    pub fn render_settings(&self) -> String {
        let in_force = self.settings.iter().filter(|(_, key, value)| self.list(key).contains(&value.as_str()));
        in_force.map(|(_, key, value)| format!("{key}={value}\n")).collect()
    }

    /// The lines that give another service the same user, variables, limits and sandbox.
    pub fn list_sandbox_lines(&self) -> Vec<UnitLine> {
        let stem = self.name.trim_end_matches(".service");
        // The other service has the same instance, but not the same name.
        let specifiers = [("%n", self.name.as_str()), ("%N", stem), ("%p", stem.split('@').next().unwrap_or(stem))];
        let expand = |part: &str| specifiers.iter().fold(part.to_owned(), |text, (from, to)| text.replace(from, to));
        let kept = self
            .settings
            .iter()
            .filter(|(_, key, _)| !LIFE_CYCLE_KEYS.split(' ').any(|prefix| key.starts_with(prefix)));
        kept.map(|(_, key, value)| UnitLine::repeat(key, &Vec::from_iter(value.split("%%").map(expand)).join("%%")))
            .collect()
    }
}

/// The program that a unit's command runs first, not counting a shell. Its arguments are left out, so it is safe to
/// show.
pub(crate) fn name_program(command: &str) -> String {
    let command = command.trim_start_matches(['-', '+', '!', ':', '@']);
    let words = shlex::split(command).unwrap_or_else(|| command.split_whitespace().map(str::to_owned).collect());

    let precedes_program = |word: &str| {
        let is_assignment = word.split_once('=').is_some_and(|(name, _)| VariableName::parse(name).is_some());
        is_assignment || word.starts_with('-') || NOT_PROGRAMS.contains(&file_name(word))
    };

    // Split each word again, because it may be a whole script, as after `sh -c`. In a command without `-c` an
    // assignment or a flag stays whole, because its quoted value may have spaces, and what follows them may be a
    // secret.
    let has_script = command.contains(" -c ");
    let mut inner_words: Vec<String> = Vec::new();
    for word in words {
        if precedes_program(&word) && !has_script {
            inner_words.push(word);
        } else {
            inner_words.extend(shlex::split(&word).unwrap_or_else(|| vec![word.clone()]));
        }
    }

    let program = inner_words.iter().find(|word| !precedes_program(word)).map_or("", String::as_str);
    program.split(['=', ';', ' ']).next().unwrap_or(program).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_a_variable_nor_a_keyword_is_taken_for_the_program() {
        for (command, expected) in [
            ("-/opt/kafka/bin/start.sh --password hush", "/opt/kafka/bin/start.sh"),
            ("/bin/sh -c 'KAFKA_HEAP_OPTS=-Xmx1g exec /opt/start.sh'", "/opt/start.sh"),
            ("/usr/bin/env \"KAFKA_OPTS=-Da=b hush\" /opt/start.sh", "/opt/start.sh"),
            ("/bin/bash -c 'until nc -z zk 2181; do sleep 1; done'", "nc"),
        ] {
            assert_eq!(name_program(command), expected, "{command}");
        }
    }
}
