//! Kafka's jars, and the Java that runs them.

use std::cmp::Ordering;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use diagnostics::Failure;
use tokio::io::AsyncWriteExt as _;
use zk_servers::{
    JAVA_QUICK_START, class_path, find_default_java, find_java_17, find_java_for_zookeeper_mode, maven_jars,
};

use super::KafkaDump;
use super::classes::{ArchiveRecording, ClassArchive};
use super::release::{KafkaProgram, TestedRelease};

/// A tool that takes longer than this is considered hung.
const TOOL_MAX: Duration = Duration::from_secs(180);

/// Largest heap of a tool.
const TOOL_HEAP: &str = "-Xmx256m";

/// Number of lines that an error shows from a failed tool's output.
const TAIL_LINES: usize = 12;

/// A release that is ready to run. It is cheap to clone.
#[derive(Debug, Clone)]
pub struct KafkaInstallation {
    release: TestedRelease,
    java: Arc<str>,
    class_path: Arc<str>,
    classes: ClassArchive,
    /// Java options for all its programs.
    options: Arc<[String]>,
    /// Jars that come after its own on the class path.
    plugins: Arc<[PathBuf]>,
    /// The option with which its servers get the agent.
    agent: Option<String>,
    /// Entries that come before its own on the class path, each followed by a colon.
    class_path_ahead: String,
}

impl KafkaInstallation {
    /// Finds the jars of a release, or downloads them with Maven, which is installed if it is missing and we are
    /// allowed to. `say` is called before each of these.
    ///
    /// This blocks, for minutes if the jars must be downloaded.
    ///
    /// # Errors
    /// Java or Maven is missing, or the download fails. The error contains what to install.
    pub fn find(release: TestedRelease, say: &dyn Fn(&str)) -> Result<Self, Failure> {
        let java = match release.cmp(&TestedRelease::V3_9) {
            Ordering::Less => find_java_17(),
            Ordering::Equal => find_java_for_zookeeper_mode(say),
            Ordering::Greater => find_default_java(),
        };
        let java = java.map_err(Failure::from_error)?;
        let jars = maven_jars(&format!("kafka-{release}"), &release.artifacts(), say).map_err(Failure::from_error)?;
        let class_path = class_path(&jars).into();
        let classes = ClassArchive::beside(&jars);
        Ok(Self {
            release,
            java: java.into(),
            class_path,
            classes,
            options: Arc::default(),
            plugins: Arc::default(),
            agent: None,
            class_path_ahead: String::new(),
        })
    }

    /// The same, with these Java options for all its programs.
    #[must_use]
    pub fn with_options(self, options: &[String]) -> Self {
        Self { options: options.into(), ..self }
    }

    /// The same, with these jars too.
    #[must_use]
    pub fn with_plugins(self, jars: &[PathBuf]) -> Self {
        let paths = [self.class_path.to_string()].into_iter().chain(jars.iter().map(|jar| jar.display().to_string()));
        Self { class_path: paths.collect::<Vec<_>>().join(":").into(), plugins: jars.into(), ..self }
    }

    /// The same, but its servers start with the Java agent in this jar.
    #[must_use]
    pub fn with_agent(self, jar: &Path) -> Self {
        Self { agent: Some(format!("-javaagent:{}", jar.display())), ..self }
    }

    /// The same, with these entries ahead of its jars, where Kafka's scripts put those of the variable `CLASSPATH`.
    #[must_use]
    pub fn with_class_path_ahead(self, entries: &str) -> Self {
        Self { class_path_ahead: format!("{entries}:"), ..self }
    }

    /// The jars that were added to it.
    pub fn plugins(&self) -> &[PathBuf] {
        &self.plugins
    }

    /// All its jars, separated by colons.
    pub fn class_path(&self) -> &str {
        &self.class_path
    }

    /// The release.
    pub fn release(&self) -> TestedRelease {
        self.release
    }

    /// The folder with its jars in `lib`, like an installed release.
    pub fn folder(&self) -> &Path {
        let jar = Path::new(self.class_path.split(':').next().unwrap_or_default());
        jar.parent().and_then(Path::parent).unwrap_or(jar)
    }

    /// The command that starts Java.
    pub fn java(&self) -> &str {
        &self.java
    }

    /// Has a server record its classes, unless it has plug-ins or the agent, without which the archive would not fit.
    pub(super) fn record_classes(&self) -> Option<ArchiveRecording> {
        let is_plain = self.plugins.is_empty() && self.agent.is_none() && self.class_path_ahead.is_empty();
        is_plain.then(|| self.classes.record()).flatten()
    }

    /// The Java arguments for a program, with a quick start and a small heap. `options` come last, so that they take
    /// precedence.
    ///
    /// # Errors
    /// The release has no such program.
    pub fn arguments(&self, program: KafkaProgram, options: &[&str]) -> Result<Vec<String>, Failure> {
        let class = self.release.main_class(program);
        let class =
            class.ok_or_else(|| Failure::failed(format!("Kafka {} has no program {program:?}", self.release)))?;
        let quick = JAVA_QUICK_START.iter().chain(&["-XX:-UsePerfData"]);
        let mut arguments = self.classes.options();
        arguments.extend_from_slice(&self.options);
        if program == KafkaProgram::Server {
            arguments.extend(self.agent.clone());
        }
        let class_path = format!("{}{}", self.class_path_ahead, self.class_path);
        arguments.extend(quick.chain(options).chain(&["-cp", &class_path, class]).map(|&word| word.to_owned()));
        Ok(arguments)
    }

    /// Runs a tool to its end and returns its stdout. `input` is its stdin. The tool is killed when the future is
    /// dropped.
    ///
    /// # Errors
    /// It can't be run, takes longer than three minutes, or fails. The message contains the end of its output.
    pub async fn run<A: AsRef<OsStr>>(
        &self,
        program: KafkaProgram,
        arguments: &[A],
        input: &str,
    ) -> Result<String, Failure> {
        let failed = |reason: String| Failure::failed(format!("{program:?} of Kafka {}: {reason}", self.release));
        let mut command = tokio::process::Command::new(&*self.java);
        command.args(self.arguments(program, &[TOOL_HEAP])?).args(arguments).kill_on_drop(true);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().map_err(|error| failed(format!("{} can't be run: {error}", self.java)))?;
        let stdin = child.stdin.take();
        let feed = async {
            if let Some(mut stdin) = stdin {
                // A tool that has ended early no longer reads its input; its exit status tells why.
                let _ = stdin.write_all(input.as_bytes()).await;
            }
        };
        let all = async { tokio::join!(feed, child.wait_with_output()).1 };
        let output = match tokio::time::timeout(TOOL_MAX, all).await {
            Ok(output) => output.map_err(|error| failed(error.to_string()))?,
            Err(_) => return Err(failed(format!("no end after {} s", TOOL_MAX.as_secs()))),
        };
        let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        if output.status.success() {
            return Ok(stdout);
        }
        Err(failed(format!("{}\n{}", output.status, tail(&format!("{stdout}\n{stderr}"), TAIL_LINES))))
    }

    /// Runs Kafka's `DumpLogSegments` with its metadata decoder on segments and snapshots, all at once, and returns a
    /// dump for each, in order.
    ///
    /// # Errors
    /// It can't be run, takes too long, fails, or prints something that can't be parsed.
    pub async fn dump_files(&self, files: &[PathBuf]) -> Result<Vec<KafkaDump>, Failure> {
        let names: Vec<String> = files.iter().map(|file| file.display().to_string()).collect();
        let names = names.join(",");
        let printed = self.run(KafkaProgram::DumpLog, &["--cluster-metadata-decoder", "--files", &names], "").await?;
        let dumps = KafkaDump::parse_all(&printed)
            .map_err(|reason| Failure::failed(format!("Kafka's dump of {names}: {reason}")))?;
        if dumps.len() == files.len() {
            return Ok(dumps);
        }
        Err(Failure::failed(format!("Kafka was asked for {} files and printed {}: {names}", files.len(), dumps.len())))
    }
}

/// The last lines of a text that are not empty.
pub fn tail(text: &str, lines: usize) -> String {
    let all: Vec<&str> = text.lines().filter(|line| !line.trim().is_empty()).collect();
    all.get(all.len().saturating_sub(lines)..).unwrap_or_default().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_a_text_is_its_last_lines() {
        assert_eq!(tail("a\n\nb\n  \nc\n", 2), "b\nc");
        assert_eq!(tail("a", 5), "a");
        assert_eq!(tail("", 5), "");
    }
}
