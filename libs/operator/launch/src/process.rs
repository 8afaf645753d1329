//! A broker's process, as `/proc` describes it.

use std::collections::{BTreeMap, BTreeSet};

use crate::{file_name, parent};

const MAIN_CLASS: &str = "kafka.Kafka";

/// The limits that matter to a broker, each with its name in `/proc/PID/limits` and its name in a systemd unit.
const LIMITS: [(&str, &str); 3] =
    [("Max open files", "LimitNOFILE"), ("Max processes", "LimitNPROC"), ("Max locked memory", "LimitMEMLOCK")];

/// What a process inherits from whatever starts it.
#[derive(Clone, Default)]
pub struct ProcessContext {
    /// The name of its user.
    pub user: String,
    /// The name of its group.
    pub group: String,
    /// Its working directory.
    pub directory: String,
    /// Its variables.
    pub environment: BTreeMap<String, String>,
    /// Its umask in octal. Linux shows that from 4.7 on.
    pub umask: Option<String>,
    /// Its hard limits by their names in systemd, with [`u64::MAX`] for no limit.
    pub limits: BTreeMap<&'static str, u64>,
}

impl ProcessContext {
    /// Reads `/proc/PID/environ`, and a text with the lines of `status` and `limits` there, and with lines that begin
    /// with `User:`, `Group:` and `Directory:`.
    pub fn parse(environ: &str, status: &str) -> Self {
        let field = |name| status.lines().find_map(|line| Some(line.strip_prefix(name)?.trim().to_owned()));
        let limit = |(line, name)| Some((name, field(line)?.split_whitespace().nth(1)?.parse().unwrap_or(u64::MAX)));
        let variables = environ.split('\0').filter_map(|variable| variable.split_once('='));
        Self {
            user: field("User:").unwrap_or_default(),
            group: field("Group:").unwrap_or_default(),
            directory: field("Directory:").unwrap_or_default(),
            environment: variables.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
            umask: field("Umask:"),
            limits: LIMITS.into_iter().filter_map(limit).collect(),
        }
    }

    /// Kafka's scripts treat a variable that is empty like one that is not set.
    pub(crate) fn variable(&self, name: &str) -> &str {
        self.environment.get(name).map_or("", String::as_str)
    }

    /// Replaces `$NAME` and `${NAME}` in `text` with the value of that variable. Unknown names stay as they are.
    pub fn expand(&self, text: &str) -> String {
        let ends_name = |character: char| !character.is_ascii_alphanumeric() && character != '_';
        let mut parts = text.split('$');
        let mut expanded = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let (name, rest) = match part.strip_prefix('{').and_then(|rest| rest.split_once('}')) {
                Some(braced) => braced,
                None => part.split_at(part.find(ends_name).unwrap_or(part.len())),
            };
            match self.environment.get(name) {
                Some(value) => expanded += &format!("{value}{rest}"),
                None => expanded += &format!("${part}"),
            }
        }
        expanded
    }
}

/// A jar or a folder on the class path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClassPathEntry {
    /// As the class path has it. Several jars may come from one entry that ends with `*`.
    pub written: String,
    /// Its absolute path, without links to folders.
    pub path: String,
}

/// The file to which a process prints.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OutputFile {
    /// Its absolute path.
    pub path: String,
    /// Whether it was opened for appending.
    pub appends: bool,
}

/// The process of a broker.
#[derive(Clone, Default)]
pub struct JavaProcess {
    /// The words of its command line.
    pub words: Vec<String>,
    /// What it has inherited.
    pub context: ProcessContext,
    /// Its class path.
    pub class_path: Vec<ClassPathEntry>,
    /// The SHA-256 in hex of the Log4j 1 file that its command line names; empty if there is none.
    pub logging_checksum: String,
    /// Its standard output, if that is a file which its user may write.
    pub output: Option<OutputFile>,
    /// The TCP ports at which it listens.
    pub ports: BTreeSet<u16>,
    /// The first port that the kernel gives to a listener which asks for any.
    pub first_ephemeral_port: u16,
    /// The files that it has opened only for writing, other than its standard output.
    pub written_files: BTreeSet<String>,
}

impl JavaProcess {
    /// A process of which only `/proc/PID/cmdline` is known.
    pub fn of_command_line(text: &str) -> Self {
        Self { words: text.split_terminator('\0').map(str::to_owned).collect(), ..Self::default() }
    }

    /// The options for Java, without the class path.
    pub fn options(&self) -> Vec<&str> {
        let mut words = self.words.iter().skip(1).take_while(|word| *word != MAIN_CLASS);
        let mut options = Vec::new();
        while let Some(word) = words.next() {
            match word.as_str() {
                "-cp" | "-classpath" | "--class-path" => _ = words.next(),
                option => options.push(option),
            }
        }
        options
    }

    /// The settings that its command line overrides, in their order.
    pub fn list_overrides(&self) -> Vec<(&str, &str)> {
        let arguments = self.words.iter().skip_while(|word| *word != MAIN_CLASS).skip(2);
        let settings = arguments.map(|word| word.strip_prefix("--override=").unwrap_or(word));
        settings.filter_map(|setting| setting.split_once('=')).collect()
    }

    /// The rest of the last option that starts with `beginning`. Java uses the last one if an option is repeated.
    pub fn find_option(&self, beginning: &str) -> Option<&str> {
        self.options().into_iter().rev().find_map(|option| option.strip_prefix(beginning))
    }

    /// The jar with the broker's own classes, such as `kafka_2.13-3.9.2.jar`. Confluent's packages have `kafka.jar`
    /// too.
    pub(crate) fn find_server_jar(&self) -> Option<&ClassPathEntry> {
        self.class_path.iter().find(|entry| file_name(&entry.path).starts_with("kafka_2."))
    }

    /// The folder of its release, with links resolved. For a package that is spread over `/usr`, the folder with its
    /// jars.
    pub fn release_folder(&self) -> Option<&str> {
        let jars = parent(&self.find_server_jar()?.path);
        Some(jars.strip_suffix("/libs").unwrap_or(jars))
    }

    /// Whether its release is known to be Kafka 3.6 or later, or Confluent's 7.6. Earlier ones don't start beside a
    /// replica that KRaft mode has set aside.
    pub fn starts_beside_stray_replicas(&self) -> bool {
        let version = self.find_server_jar().and_then(|jar| file_name(&jar.path).split('-').nth(1));
        let mut numbers = version.unwrap_or_default().split('.').map(|number| number.parse::<u8>().ok());
        let major = numbers.next().flatten();
        let minor = numbers.next().flatten();
        matches!(major, Some(3 | 7)) && matches!(minor, Some(6..))
    }

    /// The symbolic link through which the process reaches its release, such as `/opt/kafka`.
    pub(crate) fn release_link(&self) -> Option<&str> {
        let link = parent(&self.find_server_jar()?.written).strip_suffix("/libs")?.trim_end_matches("/bin/..");
        let is_other_path = link.starts_with('/') && Some(link) != self.release_folder();
        if is_other_path { Some(link) } else { None }
    }

    /// Replaces the link to the release with the real folder in an option or a path, which then keeps its meaning if
    /// the link is moved.
    pub fn pin_to_release(&self, text: &str) -> String {
        let Some(folder) = self.release_folder() else { return text.to_owned() };
        let link = format!("{}/", self.release_link().unwrap_or(folder));
        let pin = |part: &str| match part.strip_prefix(&link) {
            Some(rest) => format!("{folder}/{}", rest.trim_start_matches("bin/../")),
            None => part.to_owned(),
        };
        text.split_inclusive([':', '=', ',']).map(pin).collect()
    }

    /// Makes a path from the command line absolute, and pins it to the release.
    pub fn resolve(&self, path: &str) -> String {
        if path.starts_with('/') {
            self.pin_to_release(path)
        } else {
            self.pin_to_release(&format!("{}/{}", self.context.directory, path.trim_start_matches("./")))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overrides_are_read_in_both_spellings() {
        let words = "java -Da=b kafka.Kafka /c=d --override e=f=g --override=h=i".replace(' ', "\0");
        assert_eq!(JavaProcess::of_command_line(&words).list_overrides(), [("e", "f=g"), ("h", "i")]);
    }

    #[test]
    fn a_release_is_recognized_by_its_jar_and_an_unknown_one_counts_as_old() {
        for (jar, expected) in [
            ("kafka_2.13-2.8.2.jar", false),
            ("kafka_2.13-3.5.2.jar", false),
            ("kafka_2.13-3.6.0.jar", true),
            ("kafka_2.13-7.5.0-ccs.jar", false),
            ("kafka_2.12-7.9.1-ccs.jar", true),
            ("kafka.jar", false),
        ] {
            let entry = ClassPathEntry { written: String::new(), path: format!("/opt/kafka/libs/{jar}") };
            let process = JavaProcess { class_path: vec![entry], ..JavaProcess::default() };
            assert_eq!(process.starts_beside_stray_replicas(), expected, "{jar}");
        }
    }
}
