//! The section `[Service]` of a unit of systemd.

use crate::shell_word::VariableName;
use crate::{UnitLine, file_name};

/// The drop-in that has a service start the new release. Its name sorts last, because the last `ExecStart` counts.
pub const DROP_IN: &str = "zz-kafka-release.conf";

/// The prefixes of the keys that another service must not inherit, because they start, watch or stop this one.
/// `RuntimeDirectory` is among them, because systemd would delete that directory when the other service ends.
const LIFE_CYCLE_KEYS: &str = "ExecStart ExecStop ExecReload ExecCondition Type ExitType Restart PIDFile RemainAfterExit \
    RuntimeDirectory RuntimeMaxSec RemoveIPC Standard Timeout Watchdog StartLimit FailureAction BusName Sockets Kill";

/// Words that come before the program in a command.
const NOT_PROGRAMS: [&str; 10] = ["sh", "bash", "exec", "nohup", "env", "export", "until", "while", "if", "!"];

/// A service as its owner has written it: the unit and its drop-ins, without ours.
#[derive(Clone, Default)]
pub struct ServiceUnit {
    name: String,
    settings: Vec<UnitSetting>,
}

#[derive(Clone)]
struct UnitSetting {
    /// The name of the drop-in that has this setting; empty for the unit itself.
    drop_in: String,
    key: String,
    value: String,
}

impl ServiceUnit {
    /// Reads the output of `systemctl cat`, and leaves our drop-in out. Unlike `systemctl show`, that output includes
    /// the settings that our drop-in overrides, and edits that await the next reload.
    pub fn parse(name: &str, text: &str) -> Self {
        let mut unit = Self::parse_with_ours(name, text);
        unit.settings.retain(|setting| setting.drop_in != DROP_IN);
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
            } else {
                entry.push_str(line);
                if section == "[Service]"
                    && let Some((key, value)) = entry.split_once('=')
                {
                    let key = key.trim().to_owned();
                    let value = value.trim().to_owned();
                    settings.push(UnitSetting { drop_in: drop_in.to_owned(), key, value });
                }
                entry.clear();
            }
        }
        Self { name: name.to_owned(), settings }
    }

    /// The values of a key that are in force. An empty one cancels those before it.
    pub(crate) fn list(&self, key: &str) -> Vec<&str> {
        let mut values = Vec::new();
        for setting in self.settings.iter().filter(|setting| setting.key == key) {
            if setting.value.is_empty() {
                values.clear();
            } else {
                values.push(setting.value.as_str());
            }
        }
        values
    }

    pub(crate) fn get(&self, key: &str) -> Option<&str> {
        self.list(key).pop()
    }

    /// A drop-in that would overrule the `ExecStart` in ours.
    pub(crate) fn find_later_drop_in(&self) -> Option<&str> {
        self.settings
            .iter()
            .find(|setting| setting.drop_in.as_str() > DROP_IN && setting.key == "ExecStart")
            .map(|setting| setting.drop_in.as_str())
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
        let commands = self.settings.iter().filter(|setting| setting.key.starts_with("Exec"));
        commands.map(|command| name_program(&command.value)).filter(|program| program.starts_with('/')).collect()
    }

    /// The settings that are in force, one on each line.
    pub fn render_settings(&self) -> String {
        let in_force = self.settings.iter().filter(|setting| self.list(&setting.key).contains(&setting.value.as_str()));
        in_force.map(|UnitSetting { key, value, .. }| format!("{key}={value}\n")).collect()
    }

    /// The lines that give another service the same user, variables, limits and sandbox.
    pub fn list_sandbox_lines(&self) -> Vec<UnitLine> {
        let mut lines = Vec::new();
        for UnitSetting { key, value, .. } in &self.settings {
            let is_life_cycle_key = LIFE_CYCLE_KEYS.split(' ').any(|prefix| key.starts_with(prefix));
            if !is_life_cycle_key {
                lines.push(UnitLine::repeat(key, &self.expand_name_specifiers(value)));
            }
        }
        lines
    }

    /// Replaces `%n`, `%N` and `%p`, which would otherwise name the other service. `%i` stays, because both have the
    /// same instance, and `%%` is a percent sign.
    fn expand_name_specifiers(&self, value: &str) -> String {
        let stem = self.name.trim_end_matches(".service");
        let prefix = stem.split('@').next().unwrap_or(stem);
        let expand = |part: &str| part.replace("%n", &self.name).replace("%N", stem).replace("%p", prefix);
        Vec::from_iter(value.split("%%").map(expand)).join("%%")
    }
}

/// The program that a unit's command runs first, not counting a shell. Its arguments are left out, so it is safe to
/// show.
pub(crate) fn name_program(command: &str) -> String {
    let command = command.trim_start_matches(['-', '+', '!', ':', '@']);
    let words = shlex::split(command).unwrap_or_else(|| command.split_whitespace().map(str::to_owned).collect());

    // Only the script after a shell's `-c` is split again. An assignment stays whole, because a piece of its value,
    // which may be a secret, would be taken for the program.
    let mut is_script_next = false;
    for word in &words {
        if word.starts_with('-') {
            is_script_next |= has_script_flag(word);
        } else if is_script_next {
            return name_program(word);
        } else if !is_assignment(word) && !NOT_PROGRAMS.contains(&file_name(word)) {
            return word.split(['=', ';', ' ']).next().unwrap_or(word).to_owned();
        }
    }
    String::new()
}

/// Whether this is `-c`, alone or among other short flags, as in `bash -lc`.
fn has_script_flag(flags: &str) -> bool {
    flags.contains('c') && flags.chars().skip(1).all(|flag| flag.is_ascii_alphabetic())
}

fn is_assignment(word: &str) -> bool {
    word.split_once('=').is_some_and(|(name, _)| VariableName::parse(name).is_some())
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
            ("/usr/bin/env \"KAFKA_OPTS=-Da=b hush\" /opt/start.sh -c /etc/k.conf", "/opt/start.sh"),
            ("/usr/bin/env \"PASS=correct horse\" /bin/sh -c /opt/start.sh", "/opt/start.sh"),
            ("/bin/bash -lc 'KAFKA_HEAP_OPTS=-Xmx1g exec /opt/start.sh'", "/opt/start.sh"),
            ("/bin/bash -c -e 'PASS=\"correct horse\" /opt/start.sh'", "/opt/start.sh"),
            ("/bin/bash -c 'until nc -z zk 2181; do sleep 1; done'", "nc"),
        ] {
            assert_eq!(name_program(command), expected, "{command}");
        }
    }
}
