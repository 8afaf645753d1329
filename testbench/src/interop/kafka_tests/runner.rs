//! Kafka's test jars, and our few classes that make them test another controller.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cluster::failed;
use deployment::forwarding::FORWARDING_JAR;
use diagnostics::{Code, Failure, run_blocking};
use local_process::ChildProcess;
use terminal::Shell;
use testbed::kafka::compiler::{compile, compiler_artifact};
use testbed::kafka::{Properties, TestedRelease, tail};
use testbed::subprocess;
use tokio::time::{Instant, sleep};
use zk_servers::{JAVA_QUICK_START, MavenArtifact, class_path, find_java_17, maven_jars};

use super::ControllerUnderTest;
use super::classes::TestExceptions;
use super::results::ClassResult;
use crate::interop::controllers_login::ControllersLogin;

/// The release of the tests.
const RELEASE: &str = TestedRelease::V3_9.version();

/// A class that takes longer is considered hung.
const CLASS_MAX: Duration = Duration::from_secs(30 * 60);

const POLL: Duration = Duration::from_millis(100);

/// Number of lines to show from the output of a run without results.
const TAIL_LINES: usize = 8;

/// The sources that are compiled on top of Kafka's tests: `testbench/java`.
const SOURCES: [(&str, &str); 13] = [
    ("Main.java", include_str!("../../../java/judge/Main.java")),
    ("Results.java", include_str!("../../../java/judge/Results.java")),
    ("BrokerMode.java", include_str!("../../../java/judge/BrokerMode.java")),
    ("Takeover.java", include_str!("../../../java/judge/Takeover.java")),
    ("Agent.java", include_str!("../../../java/judge/Agent.java")),
    ("TakeoverSettings.java", include_str!("../../../java/judge/TakeoverSettings.java")),
    ("Graft.java", include_str!("../../../java/judge/Graft.java")),
    ("Wording.java", include_str!("../../../java/judge/Wording.java")),
    ("ForeignControllers.java", include_str!("../../../java/judge/ForeignControllers.java")),
    ("ControllerProcess.java", include_str!("../../../java/judge/ControllerProcess.java")),
    ("Disturbance.java", include_str!("../../../java/judge/Disturbance.java")),
    ("Login.java", include_str!("../../../java/judge/Login.java")),
    ("StandIn.java", include_str!("../../../java/judge/StandIn.java")),
];

/// The file that registers an extension with JUnit.
const EXTENSIONS: (&str, &str) = ("META-INF/services/org.junit.jupiter.api.extension.Extension", "judge.BrokerMode\n");

/// One of the tests needs this log level for Kafka's classes.
const LOGGING: (&str, &str) = (
    "log4j.properties",
    "log4j.rootLogger=ERROR, log\n\
     log4j.logger.kafka=WARN\n\
     log4j.appender.log=org.apache.log4j.ConsoleAppender\n\
     log4j.appender.log.layout=org.apache.log4j.PatternLayout\n\
     log4j.appender.log.layout.ConversionPattern=%d %p %m (%c)%n\n",
);

/// Number of controllers if the leader is killed or suspended.
const SEVERAL: u8 = 3;

/// How to start and disturb our controllers.
#[derive(Debug, Clone, Default)]
pub(super) struct TestConditions {
    /// Whether they take over brokers in ZooKeeper mode.
    pub(super) zookeeper_mode: bool,
    /// How clients authenticate to them.
    pub(super) login: Option<ControllersLogin>,
    pub(super) kill_leaders: bool,
    pub(super) pause_leaders: bool,
}

impl TestConditions {
    /// System properties for `java/judge`. The files that they name are written to `place`.
    fn properties(&self, java: &str, place: &Path) -> std::io::Result<Vec<String>> {
        let mut all = Vec::new();
        if let Some(login) = &self.login {
            let file = place.join("login.properties");
            let mut settings = Properties::new();
            login.set_in(&mut settings);
            // Some tests give brokers a handler that only knows the users of these tests.
            settings.set("listener.name.controller.sasl.client.callback.handler.class", KAFKAS_CLIENT_HANDLER);
            if let Some(authorities) = login.authorities() {
                trust_as_a_store(java, &authorities, place, &mut settings)?;
                all.push(format!("-Djudge.authorities={}", authorities.display()));
            }
            settings.write(&file)?;
            all.push(format!("-Djudge.login={}", file.display()));
            all.extend(login.own().map(|own| format!("-Djudge.certificate={}", own.display())));
        }
        let ways = [(self.kill_leaders, "kill"), (self.pause_leaders, "pause")];
        let ways: Vec<_> = ways.into_iter().filter_map(|(wanted, way)| wanted.then_some(way)).collect();
        if !ways.is_empty() {
            all.push(format!("-Djudge.controllers={SEVERAL}"));
            all.push(format!("-Djudge.disturb={}", ways.join(",")));
            all.push(format!("-Djudge.disturbances={}", place.join(DISTURBANCES).display()));
        }
        Ok(all)
    }
}

/// Kafka's default handler for the credentials of clients.
const KAFKAS_CLIENT_HANDLER: &str = "org.apache.kafka.common.security.authenticator.SaslClientCallbackHandler";

/// Gives brokers a trust store with a password for the controllers. The tests set passwords for the trust stores of all
/// listeners, and Kafka does not accept one for a PEM file.
fn trust_as_a_store(java: &str, authorities: &Path, place: &Path, settings: &mut Properties) -> std::io::Result<()> {
    const PASSWORD: &str = "not-a-secret";
    let keytool = format!("{}keytool", java.strip_suffix("java").unwrap_or_default());
    let store = place.join("authorities.p12");
    let mut command = std::process::Command::new(keytool);
    command.args(["-importcert", "-noprompt", "-alias", "authority", "-storetype", "PKCS12", "-storepass", PASSWORD]);
    let output = command.arg("-file").arg(authorities).arg("-keystore").arg(&store).output()?;
    if !output.status.success() {
        return Err(std::io::Error::other(String::from_utf8_lossy(&output.stdout).into_owned()));
    }
    for (key, value) in [("type", "PKCS12"), ("location", &store.display().to_string()), ("password", PASSWORD)] {
        settings.set(&format!("listener.name.controller.ssl.truststore.{key}"), value);
    }
    Ok(())
}

/// The file to which `Disturbance.java` writes a line for each disturbance.
const DISTURBANCES: &str = "disturbances";

/// Kafka's tests, ready to run.
pub(super) struct KafkaTestRunner {
    java: String,
    class_path: String,
    agent: PathBuf,
    folder: PathBuf,
}

impl KafkaTestRunner {
    /// Downloads the jars if they are missing, and compiles our additional classes into `folder`.
    ///
    /// # Errors
    /// Java or Maven is missing, or the download fails, with what to do. Or the classes can't be compiled.
    pub(super) async fn prepare(folder: PathBuf, shell: &Shell) -> Result<Self, Failure> {
        let shell = shell.clone();
        let unusable = failed("Kafka's tests can't be run");
        let preparing = move || Self::prepare_blocking(folder, &|line| shell.note(line)).map_err(unusable);
        run_blocking("can't prepare Kafka's tests", preparing).await
    }

    fn prepare_blocking(folder: PathBuf, say: &dyn Fn(&str)) -> Result<Self, Failure> {
        let java = find_java_17().map_err(Failure::from_error)?;
        let mut jars = maven_jars(&format!("kafka-{RELEASE}-tests"), &artifacts(), say).map_err(Failure::from_error)?;
        // An earlier version of a library that the tests have under another name. It comes with the Kerberos server.
        jars.retain(|jar| !jar.to_string_lossy().contains("bcprov-jdk15on"));
        let agent = jars.iter().find(|jar| jar.to_string_lossy().contains("byte-buddy-agent"));
        let agent =
            agent.ok_or_else(|| Failure::failed("the agent that changes classes is not among the jars"))?.clone();
        let forwarding = folder.join("forwarding.jar");
        fs::write(&forwarding, FORWARDING_JAR)
            .map_err(|error| Failure::failed(format!("{}: {error}", forwarding.display())))?;
        jars.push(forwarding);
        let jars = class_path(&jars);
        let classes = compile(&java, &jars, &SOURCES, &folder)?;
        for (name, text) in [EXTENSIONS, LOGGING] {
            let file = classes.join(name);
            let written = file.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::write(&file, text));
            written.map_err(|error| Failure::failed(format!("{}: {error}", file.display())))?;
        }
        Ok(Self { java, class_path: format!("{}:{jars}", classes.display()), agent, folder })
    }

    /// Runs a class, or `CLASS#METHOD+METHOD`, to its end. Its output is kept if a test fails that is not among the
    /// `exceptions`.
    ///
    /// # Errors
    /// It can't be run, wrote no results, ended early, or takes longer than half an hour.
    pub(super) async fn run(
        &self,
        class: &str,
        judged: ControllerUnderTest,
        conditions: &TestConditions,
        exceptions: Option<&TestExceptions>,
    ) -> Result<ClassResult, Failure> {
        // The names of all methods would be too long for a folder.
        let first = class.split('+').next().unwrap_or(class);
        let name: String = first.chars().map(|c| if c.is_alphanumeric() || c == '.' { c } else { '_' }).collect();
        let place = self.folder.join(format!("{name}-{judged:?}"));
        let temporary = place.join("tmp");
        let not_run = |reason: String| Failure::failed(format!("{class} did not run")).why(reason);
        fs::create_dir_all(&temporary).map_err(|error| not_run(error.to_string()))?;
        let results = place.join("results");
        let log = place.join("log");
        let output = fs::File::create(&log).map_err(|error| not_run(error.to_string()))?;
        let mut arguments: Vec<String> = [
            "-Xmx1500m",
            // As in Kafka's own build.
            "--add-opens=java.base/java.util=ALL-UNNAMED",
            "--add-opens=java.security.jgss/sun.security.krb5=ALL-UNNAMED",
            "--add-exports=java.security.jgss/sun.security.krb5=ALL-UNNAMED",
        ]
        .map(str::to_owned)
        .to_vec();
        arguments.extend(JAVA_QUICK_START.map(str::to_owned));
        arguments.push(format!("-javaagent:{}", self.agent.display()));
        arguments.push(format!("-Djava.io.tmpdir={}", temporary.display()));
        arguments.push(format!("-Djudge.zookeeper={}", conditions.zookeeper_mode));
        arguments.push(format!("-Djudge.refused={}", exceptions.is_some_and(|tests| tests.contains_key("*"))));
        if judged == ControllerUnderTest::Ours {
            arguments.push(format!("-Djudge.controller={}", subprocess::find_own_program()?.display()));
            // Kafka's tests make unfit clusters on purpose, with one replica or without TLS.
            let accepted = Code::ACCEPTABLE.map(|(code, _)| format!("{}:*", code.name()));
            arguments.push(format!("-Djudge.accepted={}", accepted.join(",")));
            arguments.extend(conditions.properties(&self.java, &place).map_err(|error| not_run(error.to_string()))?);
        }
        arguments.extend(["-cp", &self.class_path, "judge.Main"].map(str::to_owned));
        arguments.extend([results.display().to_string(), class.to_owned()]);
        let process = ChildProcess::spawn(&self.java, &arguments, |command| {
            if let Ok(errors) = output.try_clone() {
                command.stderr(errors);
            }
            // Some tests create log directories with relative paths.
            command.current_dir(&place).stdin(std::process::Stdio::null()).stdout(output);
        });
        let process = process.map_err(|error| not_run(error.to_string()))?;
        let keep_output = || {
            let kept = tempfile::NamedTempFile::with_prefix(format!("{name}-"))?.into_temp_path().keep()?;
            fs::rename(&log, &kept).map(|()| kept)
        };
        let deadline = Instant::now() + CLASS_MAX;
        let status = loop {
            if let Some(status) = process.poll_exit_status() {
                break status;
            }
            if Instant::now() > deadline {
                let kept = keep_output().map_err(|error| not_run(error.to_string()))?;
                return Err(not_run(format!(
                    "no end after {} minutes: see {}",
                    CLASS_MAX.as_secs() / 60,
                    kept.display()
                )));
            }
            sleep(POLL).await;
        };
        let text = fs::read_to_string(&results).unwrap_or_default();
        if text.is_empty() || !status.success() {
            return Err(not_run(tail(&fs::read_to_string(&log).unwrap_or_default(), TAIL_LINES)));
        }
        let disturbances = fs::read_to_string(place.join(DISTURBANCES)).unwrap_or_default().lines().count();
        let mut result = ClassResult::read(&text).map_err(|error| not_run(error.to_string()))?;
        if let Some(exceptions) = exceptions {
            result.remove_excepted(exceptions);
        }
        let output = (!result.failed.is_empty()).then(keep_output).transpose();
        let output = output.map_err(|error| not_run(error.to_string()))?;
        // Hundreds of brokers leave their logs there.
        drop(fs::remove_dir_all(&place));
        result.disturbances = disturbances;
        result.output = output;
        Ok(result)
    }
}

fn artifacts() -> Vec<MavenArtifact> {
    let kafkas = |name| MavenArtifact::new("org.apache.kafka", name, RELEASE);
    let tests = |name| MavenArtifact { classifier: Some("test"), ..kafkas(name) };
    let directory = |name| MavenArtifact::new("org.apache.directory.server", name, "2.0.0-M24");
    vec![
        kafkas("kafka_2.13"),
        tests("kafka_2.13"),
        tests("kafka-clients"),
        tests("kafka-server-common"),
        tests("kafka-metadata"),
        tests("kafka-raft"),
        tests("kafka-storage"),
        tests("kafka-storage-api"),
        // The tests of reassignments and elections are those of the tools.
        kafkas("kafka-tools"),
        tests("kafka-tools"),
        // The dependencies of the tests, in the versions of Kafka's own build.
        MavenArtifact::new("org.junit.jupiter", "junit-jupiter", "5.10.2"),
        MavenArtifact::new("org.junit.platform", "junit-platform-launcher", "1.10.2"),
        MavenArtifact::new("org.mockito", "mockito-core", "5.10.0"),
        MavenArtifact::new("org.hamcrest", "hamcrest", "2.2"),
        MavenArtifact::new("org.bouncycastle", "bcpkix-jdk18on", "1.78.1"),
        MavenArtifact::new("org.slf4j", "slf4j-reload4j", "1.7.36"),
        // The Kerberos server for the classes with GSSAPI.
        MavenArtifact::new("org.apache.directory.api", "api-ldap-codec-standalone", "1.0.0"),
        directory("apacheds-core-api"),
        directory("apacheds-interceptor-kerberos"),
        directory("apacheds-protocol-shared"),
        directory("apacheds-protocol-kerberos"),
        directory("apacheds-protocol-ldap"),
        directory("apacheds-ldif-partition"),
        directory("apacheds-mavibot-partition"),
        directory("apacheds-jdbm-partition"),
        compiler_artifact(),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_source_is_compiled() {
        let folder = testbed::repository_root().join("testbench/java/judge");
        assert_eq!(fs::read_dir(folder).unwrap().count(), SOURCES.len());
    }
}
