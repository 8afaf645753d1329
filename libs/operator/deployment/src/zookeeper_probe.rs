//! Tries a broker's own ZooKeeper address from its machine or its pod, before a rollback stops that broker. The
//! controllers may be well served while the only member that this broker knows is down, or outside its quorum.
//!
//! A small Java program asks for a session, because four-letter words may be disabled, and only Java can read the
//! broker's keystores. It does not log in with SASL. `build-jar.sh` rebuilds its jar.

use std::time::Duration;

use diagnostics::{Acceptance, Code, Failure};
use kafka_config::{BrokerConfig, ConfigError, Properties, ReferencedFiles, list_files};
use launch::JavaProcess;
use metadata_core::foreign_text::excerpt;
use metadata_core::id::NodeId;
use metadata_core::shell_command;
use rollout::wording::format_accept_flag;
use serde_json::Value;
use zk_session::config::ConnectString;

use crate::machine::{ScriptOutput, ShellScript, encode, is_loopback_address};
use crate::setup::BrokerMachine;

const FUNCTIONS: &str = concat!(include_str!("machine/process.sh"), include_str!("zookeeper_probe.sh"));
const JAR: &[u8] = include_bytes!("../probe/probe.jar");

const CONNECT: &str = "zookeeper.connect";

/// The probe waits as long as the broker would, but `run_java` ends it after a minute.
const WAIT_MAX: Duration = Duration::from_secs(20);

/// A broker as it will start in ZooKeeper mode. It has no `Debug`, because it has passwords.
pub struct ReturningBroker<'a> {
    /// Its id.
    pub id: NodeId,
    /// The id of its cluster.
    pub cluster: &'a str,
    /// The settings in its file.
    pub settings: Properties,
    /// The process whose options, overrides and variables it will have.
    pub process: &'a JavaProcess,
}

/// Why a broker must not be stopped.
#[derive(Debug, PartialEq, Eq)]
enum ProbeFault {
    /// What is wrong with each server.
    NotServed(Vec<String>),
    /// Why the probe has no result.
    NotTried(String),
}

impl ReturningBroker<'_> {
    /// Uses the address `other` if the settings have none, or only this machine's. That is for a pod, whose old command
    /// line is not known, and may override the sample file of its image. A ZooKeeper in the same pod ends with it anyway.
    pub(crate) fn replace_local_address(&mut self, other: &str) {
        let is_local =
            |connect: ConnectString| connect.servers().iter().all(|server| is_loopback_address(&server.host));
        if self.settings.get(CONNECT).is_none_or(|connect| connect.parse().is_ok_and(is_local)) {
            self.settings.set(CONNECT, other);
        }
    }

    /// Returns why ZooKeeper would not serve the broker on the machine `found`, or `None` if it would. If `java_home` is
    /// empty, the Java of the running broker is used.
    ///
    /// # Errors
    /// The machine can't be reached.
    pub async fn try_zookeeper(&self, found: &BrokerMachine, java_home: &str) -> Result<Option<Failure>, Failure> {
        let script = found.introduce_to(ShellScript::new(FUNCTIONS));
        let settings = self.resolve_settings(found, script.clone()).await?;
        let fault = match derive_request(&settings, self.process) {
            Ok(request) => {
                let call = shell_command!("probe_zookeeper {} {}", encode(JAR), encode(request.text()));
                let script = script.with("java_home", java_home).then(call);
                match found.machine.run("try the broker's ZooKeeper address", &script).await {
                    Ok(output) => judge(&output, self.cluster),
                    // A full disk, for example, must leave the operator a way to go back.
                    Err(failure) => Some(ProbeFault::NotTried(failure.to_string())),
                }
            }
            Err(reason) => Some(ProbeFault::NotTried(reason.to_string())),
        };
        Ok(fault.map(|fault| self.refuse(&found.machine.host, fault)))
    }

    /// The refusal if the probe can't run on `host`.
    pub(crate) fn refuse_untried(&self, host: &str, why: &str) -> Failure {
        self.refuse(host, ProbeFault::NotTried(why.to_owned()))
    }

    /// Its settings with its overrides, and with the values that Kafka's config providers would give it.
    async fn resolve_settings(&self, found: &BrokerMachine, mut script: ShellScript) -> Result<Properties, Failure> {
        let mut written = self.settings.clone();
        for (key, value) in self.process.list_overrides() {
            written.set(key, value);
        }

        let paths = Vec::from_iter(list_files(&written));
        let mut output = ScriptOutput::default();
        if !paths.is_empty() {
            for (number, path) in paths.iter().enumerate() {
                let path = self.process.resolve(&path.to_string_lossy());
                script = script.then(shell_command!("emit_servers_file file-{} {} || true", number, path));
            }
            output = found.machine.run("read the files that the broker's old settings refer to", &script).await?;
        }
        let content = |(number, path)| Some((path, output.bytes(&format!("file-{number}"))?.to_vec()));
        let files: ReferencedFiles = paths.into_iter().enumerate().filter_map(content).collect();
        Ok(files.resolve_with_variables(&written, &self.process.context.environment))
    }

    fn refuse(&self, host: &str, fault: ProbeFault) -> Failure {
        let id = self.id;
        let failure = match fault {
            ProbeFault::NotServed(reasons) => {
                Failure::failed(format!("ZooKeeper would not serve broker {id} on {host}")).whys(reasons).next(format!(
                    "repair ZooKeeper, or {CONNECT} in the broker's old settings, then run the same command again"
                ))
            }
            ProbeFault::NotTried(why) => {
                Failure::failed(format!("it is not known whether ZooKeeper would serve broker {id} on {host}")).why(why)
            }
        };
        let accept = format_accept_flag(Code::OldLaunchFails, [id]);
        failure
            .with_code(Acceptance::new(Code::OldLaunchFails, id))
            .next(format!("if you are sure that it starts, go on with {accept}"))
    }
}

/// The probe's input. As in Kafka, a setting in the file counts before the Java option of ZooKeeper's client
/// (`KafkaConfig.zkBooleanConfigOrSystemPropertyWithDefaultValue`).
fn derive_request(settings: &Properties, process: &JavaProcess) -> Result<Properties, ConfigError> {
    let connect = settings.get_resolved(CONNECT)?.ok_or_else(|| ConfigError::new(format!("it has no {CONNECT}")))?;
    let connect: ConnectString = connect.parse()?;
    let timeout = settings.get("zookeeper.connection.timeout.ms").and_then(|millis| millis.trim().parse().ok());
    let wait = timeout.map(Duration::from_millis).unwrap_or(BrokerConfig::from(settings.clone()).zookeeper_session());
    let mut request = Properties::new()
        .with("servers", Vec::from_iter(connect.servers().iter().map(ToString::to_string)).join(","))
        .with("path", format!("{}/cluster/id", connect.chroot()))
        .with("millis", wait.min(WAIT_MAX).as_millis());

    let option = |name: &str| process.find_option(&format!("-D{name}="));
    let is_true = |value: Option<&str>| value.is_some_and(|value| value.eq_ignore_ascii_case("true"));
    let is_enabled_in_file = is_true(settings.get_resolved("zookeeper.ssl.client.enable")?);
    let read = |name: &str| -> Result<Option<&str>, ConfigError> {
        // Kafka writes "keystore" where ZooKeeper writes "keyStore", and reads these only if the file turns TLS on.
        let in_file = if is_enabled_in_file { settings.get_resolved(&name.replace("Store", "store"))? } else { None };
        Ok(in_file.or(option(name)))
    };
    // ZooKeeper's default socket speaks plain text, whatever the other settings say.
    let has_netty = read("zookeeper.clientCnxnSocket")?.is_some_and(|class| class.ends_with("Netty"));
    if !has_netty || !(is_enabled_in_file || is_true(option("zookeeper.client.secure"))) {
        return Ok(request);
    }

    request.set("tls", true);
    for store in ["keyStore", "trustStore"] {
        let mut location = read(&format!("zookeeper.ssl.{store}.location"))?;
        let mut password = read(&format!("zookeeper.ssl.{store}.password"))?;
        if location.is_none() && store == "trustStore" {
            location = option("javax.net.ssl.trustStore");
            password = option("javax.net.ssl.trustStorePassword");
        }
        if let Some(location) = location {
            request.set(&format!("{store}.location"), process.resolve(location));
            request.set(&format!("{store}.password"), password.unwrap_or_default());
        }
    }
    Ok(request)
}

/// One server that gives a session is enough, unless any has other data: the broker picks one at random, and exits if
/// that has another cluster's id, or none.
fn judge(output: &ScriptOutput, cluster: &str) -> Option<ProbeFault> {
    if !output.has("probe") {
        return Some(ProbeFault::NotTried("no Java was found that is safe to run there".to_owned()));
    }
    let printed = output.text("probe");
    let names_cluster = |data: &str| serde_json::from_str::<Value>(data).is_ok_and(|json| json["id"] == cluster);

    let mut is_served = false;
    let mut failing = Vec::new();
    let mut foreign = Vec::new();
    for line in printed.lines() {
        let Some((outcome, rest)) = line.split_once('\t') else { continue };
        let (subject, detail) = rest.split_once('\t').unwrap_or((rest, ""));
        match outcome {
            "hides" => is_served = true,
            "has" if names_cluster(detail) => is_served = true,
            "has" | "lacks" => foreign.push(format!("{subject} does not have the data of cluster {cluster}")),
            "fails" => failing.push(format!("{subject} {detail}")),
            "unreadable" => {
                return Some(ProbeFault::NotTried(format!("the broker's user can't load {subject} ({detail})")));
            }
            _ => {}
        }
    }

    if !foreign.is_empty() {
        Some(ProbeFault::NotServed(foreign))
    } else if is_served {
        None
    } else if failing.is_empty() {
        let first = printed.lines().next().unwrap_or("nothing");
        Some(ProbeFault::NotTried(format!("the probe printed {}", excerpt(first))))
    } else {
        Some(ProbeFault::NotServed(failing))
    }
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD;

    use super::ProbeFault::{NotServed, NotTried};
    use super::*;

    #[test]
    fn tls_is_tried_exactly_if_the_broker_would_use_it_and_with_its_stores() {
        const NETTY: &str = "zookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty";
        let enabled = format!("zookeeper.ssl.client.enable=TRUE\n{NETTY}\n");
        let keys = "zookeeper.ssl.keystore.location=k\nzookeeper.ssl.keystore.password=p\n";
        let secure = format!("-Dzookeeper.client.secure=true -D{NETTY} -Dzookeeper.ssl.keyStore.location=/option");
        for (file, options, expected) in [
            (keys.to_owned(), "", ""),
            (format!("zookeeper.ssl.client.enable=true\n{keys}"), "", ""),
            (format!("{enabled}{keys}"), &secure, "tls=true\nkeyStore.location=/srv/k\nkeyStore.password=p"),
            (keys.to_owned(), &secure, "tls=true\nkeyStore.location=/option\nkeyStore.password="),
            (
                enabled.clone(),
                "-Djavax.net.ssl.trustStore=/t",
                "tls=true\ntrustStore.location=/t\ntrustStore.password=",
            ),
        ] {
            let mut process = JavaProcess::of_command_line(&format!("java {options} kafka.Kafka").replace(' ', "\0"));
            process.context.directory = "/srv".to_owned();
            let settings = Properties::parse(&format!("{CONNECT}=a,b:1/kafka\n{file}")).unwrap();
            let expected = format!("servers=a:2181,b:1\npath=/kafka/cluster/id\nmillis=18000\n{expected}");
            let request = derive_request(&settings, &process).unwrap();
            assert_eq!(request.text(), Properties::parse(&expected).unwrap().text(), "{file} {options}");
        }
    }

    #[test]
    fn a_pod_tries_its_own_address_unless_that_is_local() {
        for (file, expected) in
            [("", "other"), ("zookeeper.connect=localhost:1/k", "other"), ("zookeeper.connect=z", "z")]
        {
            let settings = Properties::parse(file).unwrap();
            let mut broker = ReturningBroker { id: NodeId(1), cluster: "", settings, process: &JavaProcess::default() };
            broker.replace_local_address("other");
            assert_eq!(broker.settings.get(CONNECT), Some(expected), "{file}");
        }
    }

    #[test]
    fn only_a_session_with_no_sign_of_another_cluster_counts() {
        let foreign = || Some(NotServed(vec!["b does not have the data of cluster ours".to_owned()]));
        for (printed, expected) in [
            ("fails\ta\tis down\nhas\tb\t{\"version\":\"1\",\"id\":\"ours\"}", None),
            ("a warning\nhides\ta\t", None),
            ("fails\ta\tis down", Some(NotServed(vec!["a is down".to_owned()]))),
            ("hides\ta\t\nhas\tb\t{\"id\":\"theirs\"}", foreign()),
            ("lacks\tb\t", foreign()),
            ("", Some(NotTried("the probe printed nothing".to_owned()))),
        ] {
            let output = ScriptOutput::of_lines([format!("probe {}", STANDARD.encode(printed)).as_str()].into_iter());
            assert_eq!(judge(&output, "ours"), expected, "{printed}");
        }
    }
}
