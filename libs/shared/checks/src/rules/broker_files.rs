//! Rules for what only a broker's machine has: its configuration file, and its log directories.

use std::path::PathBuf;

use diagnostics::Code;
use kafka_config::cluster_settings::is_compared;
use kafka_config::controller_config::{find_ignored_settings, keys};
use kafka_config::kraft_mode::TargetRelease;
use kafka_config::kraft_mode::{QuorumAddresses, adds_unverified_audience, find_refusals};
use kafka_config::{BrokerRelease, Properties, ProtocolVersion, QuorumVoters};
use metadata_core::id::NodeId;

use crate::{BrokerFile, ClusterFacts, Finding, FindingSubject};

/// What is wrong with a topic that the metadata doesn't have, but the log directories do.
const LOST_TOPIC: &str = "brokers have messages of it, and ZooKeeper does not know it";

/// What to do about a topic that the log directories have, and the metadata does not.
pub const HOW_TO_RESTORE: &str = "if it was deleted on purpose, do nothing; if ZooKeeper has lost it, put its znode in \
                                  /brokers/topics and what is below it back with `zk2kraft tool restore`, or write it again \
                                  as Kafka does, with the id that is in partition.metadata";

pub(super) fn log_directories(facts: &ClusterFacts) -> Vec<Finding> {
    let directories = &facts.log_directories;
    let mut found = Vec::new();
    for (file, cause) in &directories.unreadable {
        let remedy = "run this as the broker's user, or repair the directory";
        found.push(Finding::new(Code::LogDirectory, FindingSubject::File(file.clone()), cause, remedy));
    }
    for cause in &directories.problems {
        let subject = FindingSubject::Other("a log directory".to_owned());
        found.push(Finding::new(Code::LogDirectory, subject, cause, "do this before you restart that broker"));
    }
    for (cause, remedy) in &directories.unprepared {
        let subject = FindingSubject::Other("a new log directory".to_owned());
        found.push(Finding::new(Code::LogDirectory, subject, cause, remedy));
    }

    // Kafka 2.8 writes `partition.metadata` only on certain requests from its controller. Our controllers send those,
    // so the missing files will be written after the takeover.
    let is_written_later = facts.brokers.old_release() == Some(BrokerRelease::V2_8)
        && facts.brokers.protocols.values().min().is_some_and(|oldest| *oldest >= ProtocolVersion::OLDEST_SUPPORTED);
    if !is_written_later {
        let cause =
            "no partition.metadata, so a broker in KRaft mode would set it aside, and start with an empty replica";
        let remedy = "restart that broker with inter.broker.protocol.version 2.8 or later: it writes the file";
        for path in &directories.without_topic_id {
            found.push(Finding::new(Code::TopicIdMissing, FindingSubject::Directory(path.clone()), cause, remedy));
        }
    }

    for (id, path) in &directories.strays {
        let cause = "the metadata has no such replica there, so in KRaft mode the broker renames it to NAME.ID-stray";
        let replica = FindingSubject::Directory(format!("{path} on broker {id}"));
        found.push(Finding::new(Code::StrayReplica, replica, cause, "delete it afterwards if you don't need it"));
    }
    for topic in &directories.lost_topics {
        found.push(Finding::new(Code::StrayReplica, FindingSubject::Topic(topic.clone()), LOST_TOPIC, HOW_TO_RESTORE));
    }
    found
}

pub(super) fn unconvertible_settings(facts: &ClusterFacts) -> Vec<Finding> {
    facts.brokers.files.iter().flat_map(|file| check_file(file, facts)).collect()
}

pub(super) fn unsupported_directories(ClusterFacts { brokers, controllers, .. }: &ClusterFacts) -> Vec<Finding> {
    let version = controllers.metadata_version;
    if version.supports_directories() {
        return Vec::new();
    }

    let finding = |file: &BrokerFile| {
        let cause = format!("several log.dirs, which metadata version {version} does not support");
        let remedy = format!(
            "set {}=3.7-IV2 or later for the controllers; if they have been started, roll back first",
            keys::METADATA_VERSION
        );
        Finding::new(Code::MetadataVersion, file.subject(), cause, remedy)
    };
    brokers.files.iter().filter(|file| file.config.log_dirs().len() > 1).map(finding).collect()
}

/// Reports how the brokers' session timeout changes. In KRaft mode the controllers decide how long a broker may be
/// silent, for example during a garbage collection. The controllers of Kafka 4 also refuse to register a restarted
/// broker until that time has passed, even after a clean stop (`ClusterControlManager.registerBroker`).
pub(super) fn changed_sessions(ClusterFacts { brokers, controllers, .. }: &ClusterFacts) -> Vec<Finding> {
    let new_seconds = controllers.broker_session.as_secs_f64();
    let mut findings = Vec::new();
    for file in brokers.files.iter().filter(|file| file.config.get("process.roles").is_none()) {
        let old_seconds = file.config.zookeeper_session().as_secs_f64();
        let mut effects = Vec::new();
        if old_seconds > new_seconds {
            effects.push(format!(
                "a broker will lose its partitions after {new_seconds} s of silence, in place of {old_seconds} s"
            ));
        }
        if controllers.target == TargetRelease::Kafka4 {
            effects.push(format!(
                "once it runs Kafka 4, each restart will take at least {new_seconds} s, because it must wait until its old session ends"
            ));
        }
        if !effects.is_empty() {
            let remedy = format!(
                "if your brokers pause for longer, such as for a garbage collection, raise \"{}\" under [settings] in zk2kraft.toml",
                keys::BROKER_SESSION
            );
            findings.push(Finding::new(Code::SessionChanges, file.subject(), effects.join("; "), remedy));
        }
    }
    findings
}

pub(super) fn unverified_audiences(ClusterFacts { brokers, controllers, .. }: &ClusterFacts) -> Vec<Finding> {
    if controllers.target != TargetRelease::Kafka4 {
        return Vec::new();
    }
    let cause = "a listener verifies OAuth tokens without expecting an audience, so Kafka 4.4 would also accept tokens that \
                 your provider has signed for other services";
    let remedy = "set sasl.oauthbearer.expected.audience, as in docs/guides/oauth.md; accept this only if those keys sign no other tokens";
    let finding = |file: &BrokerFile| {
        let broker = file.config.id().map_or("*".to_owned(), |id| id.to_string());
        Finding::new(Code::AudienceUnverified, file.subject(), cause, remedy).accepted_for([broker])
    };
    brokers.files.iter().filter(|file| adds_unverified_audience(&file.config, &convert(file))).map(finding).collect()
}

/// The broker's settings in KRaft mode. A dummy quorum is enough, because only the broker's own settings are judged.
fn convert(BrokerFile { config, .. }: &BrokerFile) -> Properties {
    let controller = NodeId(i32::MAX);
    let voters = QuorumVoters([(controller, "localhost:9093".to_owned())].into());
    let quorum = QuorumAddresses { node_id: controller, voters, data_dir: PathBuf::new() };
    config.as_broker(config.id().unwrap_or(NodeId(0)), &quorum)
}

fn check_file(file: &BrokerFile, facts: &ClusterFacts) -> Vec<Finding> {
    let config = &file.config;
    let mut found = Vec::new();
    let mut report = |code, cause: String, remedy: &str| found.push(Finding::new(code, file.subject(), cause, remedy));

    if config.id().is_none() {
        let cause = match config.get("broker.id") {
            Some(id) if id.contains("${") => "broker.id is a reference that only the broker itself can follow",
            _ => "no broker.id, so ZooKeeper generated one; brokers in KRaft mode need theirs in the file",
        };
        let remedy =
            "nothing, because `migrate` writes the id into the new file; meta.properties in log.dirs has it too";
        report(Code::BrokerIdGenerated, cause.to_owned(), remedy);
    }

    let mut converted = convert(file);
    if let Some(release) = facts.brokers.old_release() {
        config.keep_behaviour_of(release, &mut converted);
    }
    for refusal in find_refusals(&converted) {
        let cause = format!("a broker in KRaft mode would not start with these settings: {refusal}");
        report(Code::BrokerConfigRefused, cause, "change that in the file before the broker's restart");
    }

    for (key, why) in find_ignored_settings(|key| config.get(key)) {
        // Settings that are compared with the controllers', such as plug-ins, are reported by `shared_settings`.
        if !is_compared(key) {
            let cause =
                format!("the brokers still apply {key}, but zk2kraft's controllers don't at their own ports: {why}");
            let remedy = "Apache Kafka's own controllers apply it again if it is in their kafka.properties";
            report(Code::SettingIgnored, cause, remedy);
        }
    }

    // If the operator gets a diff of this broker's file, that already shows which settings are dropped.
    let is_in_diff = facts
        .machines
        .iter()
        .any(|machine| machine.broker.is_some() && machine.broker == config.id() && !machine.changes.is_empty());
    if !is_in_diff {
        // A replacement is mentioned only if the converted file has it, because some are left for the operator to
        // choose.
        let is_in_file = |line: &String| converted.get(line.split('=').next().unwrap_or(line)).is_some();
        for advice in config.advice() {
            let remedy = match advice.describe_replacements() {
                Some(new) if advice.replacements.iter().all(is_in_file) => {
                    format!("nothing to do: its file for KRaft mode has {new} instead")
                }
                _ => "nothing to do: its file for KRaft mode leaves it out".to_owned(),
            };
            report(Code::SettingGone, format!("{}: {}", advice.setting, advice.why), &remedy);
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use kafka_config::BrokerConfig;

    use super::*;

    fn file(text: &str) -> BrokerFile {
        BrokerFile { name: "file".into(), config: BrokerConfig::parse(&format!("broker.id=1\n{text}")).unwrap() }
    }

    #[test]
    fn no_finding_says_that_a_setting_is_replaced_if_it_is_only_left_out() {
        for (line, expected) in [
            ("advertised.host.name=b", "leaves it out"),
            ("auto.include.jmx.reporter=true", "leaves it out"),
            ("quota.producer.default=5", "leaves it out"),
            ("auto.include.jmx.reporter=false", "has metric.reporters instead"),
            ("log.segment.bytes=100", "has log.segment.bytes=1048576 instead"),
            ("log.message.timestamp.difference.max.ms=5", "log.message.timestamp.after.max.ms instead"),
        ] {
            let found = check_file(&file(line), &ClusterFacts::default());
            let about_it =
                found.iter().find(|finding| line.starts_with(finding.cause.split(':').next().unwrap())).unwrap();
            assert!(about_it.remedy.ends_with(expected), "{line}: {}", about_it.remedy);
        }
    }

    #[test]
    fn tokens_for_other_services_get_no_access_without_the_operators_word() {
        for (lines, blocks) in [
            ("~jwks.endpoint.url=u", true),
            ("~jwks.endpoint.url=u\n~expected.audience=kafka", false),
            ("~jwks.endpoint.url=u\n~allow.unverified.audience=true", false),
            ("~token.endpoint.url=u", false),
        ] {
            let mut facts = ClusterFacts::default();
            facts.brokers.files = vec![file(&lines.replace('~', "sasl.oauthbearer."))];
            assert_eq!(!unverified_audiences(&facts).is_empty(), blocks, "{lines}");
        }
    }

    #[test]
    fn a_broker_is_not_given_less_time_than_before_unannounced() {
        for (line, seconds, warns) in [
            ("", 9, true),
            ("", 18, false),
            ("zookeeper.session.timeout.ms=30000", 18, true),
            ("zookeeper.session.timeout.ms=400000", 40, false),
            ("process.roles=broker", 9, false),
        ] {
            let mut facts = ClusterFacts::default();
            facts.brokers.files = vec![file(line)];
            facts.controllers.broker_session = Duration::from_secs(seconds);
            let is_on_zookeeper = !line.contains("process.roles");
            assert_eq!(!changed_sessions(&facts).is_empty(), is_on_zookeeper, "Kafka 4 restarts slowly: {line}");
            facts.controllers.target = TargetRelease::Kafka3_9;
            assert_eq!(!changed_sessions(&facts).is_empty(), warns, "{line} {seconds}");
        }
    }
}
