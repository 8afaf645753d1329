//! What only one of the two migrates, or neither. There are no two logs to compare, so the behaviour of each is tested.

use std::collections::BTreeMap;

use cluster::InteropLab;
use diagnostics::Failure;
use metadata_core::record::MetadataRecord;
use testbed::kafka::KafkaInstallation;

use super::super::PartFindings;
use super::compare::{DifferenceKind, RecordDifference, compare};
use super::content::{OddZnode, SeedRecipe, ZooKeeperContent};
use super::known_differences::explain;
use super::log::MigrationLog;
use super::{kafkas, ours, unexplained};

/// Something that one of the two does not migrate.
pub(super) struct OneSidedCase {
    pub(super) what: &'static str,
    /// What Kafka does with it, as in "Kafka ...".
    pub(super) kafka_does: &'static str,
    /// How this changes Kafka's log.
    outcome: KafkaBehaviour,
    ours: OwnBehaviour,
}

enum KafkaBehaviour {
    /// There is no log, because the controller fails with these words. These znodes on top of the seed cause it.
    Fails { content: &'static str, znodes: &'static [OddZnode], words: &'static [&'static str] },
    /// This many differences, each of this kind. [`BAD`] causes all of them at once.
    Differs(u64, fn(&RecordDifference) -> bool),
}

enum OwnBehaviour {
    /// We refuse, and the message names this path.
    Refuse(&'static str),
    Migrate,
}

impl OneSidedCase {
    /// What our controller does with it.
    pub(super) fn we_do(&self) -> &'static str {
        match self.ours {
            OwnBehaviour::Refuse(_) => "refuse it by name",
            OwnBehaviour::Migrate => "migrate it",
        }
    }
}

/// The id of the topic whose partition 1 has lost its state.
const LOST: &str = "bG9zdC1zdGF0ZS10b3BpYw";
/// An id that two topics share.
const TWINS: &str = "dHdpbi10b3BpY3MtaWQtMQ";

/// A user whose settings apply to every user without its own.
const DEFAULT: &str = "<default>";

pub(super) const ONE_SIDED: &[OneSidedCase] = &[
    OneSidedCase {
        what: "a topic without an id",
        kafka_does: "fails before its copy",
        ours: OwnBehaviour::Refuse("/brokers/topics/no-id"),
        outcome: KafkaBehaviour::Fails {
            content: "no-id",
            znodes: NO_ID,
            words: &["Error in topic consumer. Topic was no-id", "Encountered zk migration fault"],
        },
    },
    OneSidedCase {
        what: "a password in another cipher than the controller's password.encoder.cipher.algorithm",
        kafka_does: "ends its process",
        ours: OwnBehaviour::Migrate,
        outcome: KafkaBehaviour::Fails {
            content: "cipher",
            znodes: GCM,
            words: &["AlgorithmParameterSpec not of GCMParameterSpec", "Aborting the ZK migration"],
        },
    },
    OneSidedCase {
        what: "two topics with one id",
        kafka_does: "copies both, so that the second takes the place of the first",
        ours: OwnBehaviour::Refuse("/brokers/topics/twin-"),
        outcome: KafkaBehaviour::Differs(4, |difference| {
            missing(difference).is_some_and(|record| match record {
                MetadataRecord::Topic(topic) => topic.topic_id.0.to_string() == TWINS,
                MetadataRecord::Partition(partition) => partition.topic_id.0.to_string() == TWINS,
                _ => false,
            })
        }),
    },
    OneSidedCase {
        what: "configs that are not JSON",
        kafka_does: "takes them as if there were none",
        ours: OwnBehaviour::Refuse("/config/topics/no-partitions"),
        outcome: KafkaBehaviour::Differs(0, |_| false),
    },
    OneSidedCase {
        what: "a partition that has lost its state",
        kafka_does: "begins it again at leader epoch 0, with its first replica as leader and all in sync",
        ours: OwnBehaviour::Refuse("/brokers/topics/lost-state/partitions/1/state"),
        outcome: KafkaBehaviour::Differs(3, |difference| {
            missing(difference).is_some_and(|record| match record {
                MetadataRecord::Topic(topic) => topic.topic_id.0.to_string() == LOST,
                MetadataRecord::Partition(partition) => {
                    let isr = &partition.isr;
                    let replicas = &partition.replicas;
                    let began_again = partition.leader_epoch.0 == 0 && isr == replicas;
                    let id = partition.partition_id.0;
                    partition.topic_id.0.to_string() == LOST && began_again == (id == 1)
                }
                _ => false,
            })
        }),
    },
    OneSidedCase {
        what: "encoded passwords without password.encoder.secret",
        kafka_does: "copies the encoded text as if it were the password",
        ours: OwnBehaviour::Refuse("/config/brokers/1"),
        outcome: KafkaBehaviour::Differs(2, |difference| {
            let value = match difference.kafka.as_ref().map(|entry| &entry.record.record) {
                Some(MetadataRecord::Config(config)) => config.value.as_deref().unwrap_or_default(),
                _ => return false,
            };
            difference.what == DifferenceKind::Field("value") && value.starts_with("keyFactoryAlgorithm:")
        }),
    },
    OneSidedCase {
        what: "credentials of the default user",
        kafka_does: "gives them to a user who is called <default>",
        ours: OwnBehaviour::Refuse("/config/users/<default>"),
        outcome: KafkaBehaviour::Differs(
            1,
            |difference| matches!(missing(difference), Some(MetadataRecord::UserScramCredential(scram)) if scram.name == DEFAULT),
        ),
    },
];

/// Added to the seed and the unusual znodes.
const BAD: &[OddZnode] = &[
    (
        "/brokers/topics/twin-a",
        r#"{"version":3,"topic_id":"dHdpbi10b3BpY3MtaWQtMQ","partitions":{"0":[1]},"adding_replicas":{},"removing_replicas":{}}"#,
        "two topics with one id",
    ),
    (
        "/brokers/topics/twin-b",
        r#"{"version":3,"topic_id":"dHdpbi10b3BpY3MtaWQtMQ","partitions":{"0":[2]},"adding_replicas":{},"removing_replicas":{}}"#,
        "",
    ),
    ("/config/topics/no-partitions", "{", "no JSON"),
    (
        "/brokers/topics/lost-state",
        r#"{"version":3,"topic_id":"bG9zdC1zdGF0ZS10b3BpYw","partitions":{"0":[1,2],"1":[2,1]},"adding_replicas":{},"removing_replicas":{}}"#,
        "partition 1 has no state and partition 0 has one",
    ),
    ("/brokers/topics/lost-state/partitions", "", ""),
    ("/brokers/topics/lost-state/partitions/0", "", ""),
    (
        "/brokers/topics/lost-state/partitions/0/state",
        r#"{"controller_epoch":3,"leader":2,"version":1,"leader_epoch":7,"isr":[2]}"#,
        "",
    ),
    ("/brokers/topics/lost-state/partitions/1", "", ""),
    (
        "/config/users/<default>",
        r#"{"version":1,"config":{"consumer_byte_rate":"20971520","producer_byte_rate":"10485760","SCRAM-SHA-256":"salt=MWx2NHBkYnc0ZndxN25vdGN4bTB5eTFrN3E=,stored_key=mT0yyUUxnlJaC99HXgRTSYlbuqa4FSGtJCJfTMvjYCE=,server_key=8Yp0ZrWHhzKGBVnhZUVIdBaxZwLRlEyvKL1hvOKjpuU=,iterations=8192"}}"#,
        "the seed's quotas of the default user, and credentials",
    ),
];

/// The only znode that makes Kafka fail.
const NO_ID: &[OddZnode] =
    &[("/brokers/topics/no-id", r#"{"version":2,"partitions":{"0":[1]}}"#, "a topic of Kafka 2.7")];

/// `key-demo-password`, as Kafka 3.9.2's `kafka-configs` writes it with the seed's secret and
/// `password.encoder.cipher.algorithm=AES/GCM/NoPadding`.
const GCM: &[OddZnode] = &[(
    "/config/brokers/7",
    r#"{"version":1,"config":{"listener.name.external.ssl.key.password":"initializationVector:JlkGx8J38rKOdqN4,keyLength:128,salt:McHbDpDxg/crq6/IMbznnafhQ0/aHMts3US7rfwp2ecRdB9sfDz0OQwNovt3k2eJDxlMQzN4r3XUaO65wnPyxyjBoKamtYun6jQ9Dzb6E59Opf9/wmHEBf2luwdpowqaxc05/RYnzrIRti2bt5TG3/qZxQGdeIElWkQ8OS8jYKkRCX+6J+7E4rFxBlvayzFKyHOHD9t9KwLP1VGqWF5ClZNCvhQrrTsyHAw7m3SN929ogDI7CvqsU+R3wrshONgQpg62K552fGQWgA0jEw9YbY9/yrxraNQf55gOIaHtvksn3iFl1oWVxPVVub5igatn/QaiYkrYlooqV+v44peVZg==,keyFactoryAlgorithm:PBKDF2WithHmacSHA512,cipherAlgorithm:AES/GCM/NoPadding,authenticationTagLength:128,iterations:4096,passwordLength:17,encryptedPassword:TGBr4vRQO1oWc08Zyv1zW7h9cJHDrbths2H2RKuyvRtu"}}"#,
    "beside the seed's passwords in AES/CBC: no controller of Kafka's reads both",
)];

/// A record that only Kafka's log has.
fn missing(difference: &RecordDifference) -> Option<&MetadataRecord> {
    if difference.what != DifferenceKind::Missing {
        return None;
    }
    let kafka = difference.kafka.as_ref()?;
    Some(&kafka.record.record)
}

/// Tests all cases: both controllers must behave as described here. `ours` is our log of the same seed without them.
pub(super) async fn check_cases(
    lab: &InteropLab,
    kafka: &KafkaInstallation,
    seeded: SeedRecipe,
    ours: &MigrationLog,
    findings: &mut PartFindings,
) -> Result<(), Failure> {
    lab.note("content refused: much that we refuse, all at once");
    let bad = SeedRecipe { name: "refused", extra: BAD, secret: false, ..seeded };
    let content = ZooKeeperContent::seed(lab, bad).await?;
    let mut reasons = ours::refuse(lab, &content).await?;
    let kafkas = kafkas::start(lab, kafka, &content, ours.replicas()).await?.finish().await?;
    let differences = compare(&kafkas.log.copy, &ours.copy).differences;
    findings.count_checks("Kafka copies what we refuse in the way that is described", differences.len());
    for what in broken_outcomes(differences) {
        findings.add_problem(what);
    }

    for case in ONE_SIDED {
        let KafkaBehaviour::Fails { content: name, znodes, words } = case.outcome else { continue };
        lab.note(format_args!("content {name}: {}", case.what));
        let content = ZooKeeperContent::seed(lab, SeedRecipe { name, extra: znodes, ..seeded }).await?;
        match case.ours {
            OwnBehaviour::Refuse(_) => reasons.extend(ours::refuse(lab, &content).await?),
            OwnBehaviour::Migrate => drop(ours::migrate(lab, &content).await?),
        }
        let has_copied = kafkas::start(lab, kafka, &content, ours.replicas()).await?.fail(words).await?;
        let problem = format!("Kafka was to fail at {}, and copied it", case.what);
        findings.check("Kafka fails where it is said to", !has_copied, problem);
    }
    let refused = ONE_SIDED.iter().filter(|case| matches!(case.ours, OwnBehaviour::Refuse(_)));
    findings.count_checks("we name a znode that we refuse", refused.count());
    for what in broken_reasons(&reasons) {
        findings.add_problem(what);
    }
    findings.add_line(format!(
        "  tested: how both handle {} things that only one of them migrates, or neither",
        ONE_SIDED.len()
    ));
    Ok(())
}

/// Differences that don't match Kafka's behaviour as described here.
fn broken_outcomes(differences: Vec<RecordDifference>) -> Vec<String> {
    let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
    let mut rest = Vec::new();
    for difference in explain(differences).unexplained {
        let of = |case: &&OneSidedCase| matches!(case.outcome, KafkaBehaviour::Differs(_, is) if is(&difference));
        match ONE_SIDED.iter().find(of) {
            Some(case) => *counts.entry(case.what).or_default() += 1,
            None => rest.push(difference),
        }
    }
    let mut broken: Vec<String> = unexplained("refused", &rest).into_iter().collect();
    for case in ONE_SIDED {
        let KafkaBehaviour::Differs(expected, _) = case.outcome else { continue };
        let found = counts.get(case.what).copied().unwrap_or_default();
        if found != expected {
            let OneSidedCase { what, kafka_does, .. } = case;
            broken.push(format!("{what}: Kafka was seen {found} times instead of {expected} where it {kafka_does}"));
        }
    }
    broken
}

/// Paths that we did not refuse by name.
fn broken_reasons(reasons: &[String]) -> Vec<String> {
    let unnamed = ONE_SIDED.iter().filter_map(|case| match case.ours {
        OwnBehaviour::Refuse(path) if !reasons.iter().any(|reason| reason.contains(path)) => Some((case.what, path)),
        _ => None,
    });
    unnamed.map(|(what, path)| format!("we do not name {what} at {path}: {reasons:?}")).collect()
}

#[cfg(test)]
mod tests {
    use metadata_core::id::{LeaderEpoch, NodeId, TopicId};
    use metadata_core::record::{ConfigRecord, PartitionRecord, TopicRecord, UserScramCredentialRecord};

    use super::super::entry::ComparableRecord;
    use super::super::entry::tests::{entry, partition};
    use super::*;

    fn of(id: &str) -> TopicId {
        TopicId(id.parse().unwrap())
    }

    fn topic(name: &str, id: &str) -> ComparableRecord {
        entry(TopicRecord { name: name.into(), topic_id: of(id), ..Default::default() })
    }

    fn lost(id: i32, leader_epoch: i32) -> ComparableRecord {
        let isr = if leader_epoch == 0 { vec![NodeId(1), NodeId(2)] } else { vec![NodeId(2)] };
        let leader_epoch = LeaderEpoch(leader_epoch);
        entry(PartitionRecord { topic_id: of(LOST), isr, leader_epoch, ..partition(0, id) })
    }

    fn password(value: &str) -> ComparableRecord {
        let name = value.len().to_string();
        entry(ConfigRecord { resource_type: 4, name, value: Some(value.into()), ..Default::default() })
    }

    fn scram(name: &str) -> ComparableRecord {
        entry(UserScramCredentialRecord { name: name.into(), ..Default::default() })
    }

    /// The records that Kafka creates from everything that we refuse.
    fn kafkas() -> Vec<ComparableRecord> {
        let twin = |id| entry(PartitionRecord { topic_id: of(TWINS), ..partition(0, id) });
        vec![
            topic("twin-a", TWINS),
            topic("twin-b", TWINS),
            twin(0),
            twin(0),
            topic("lost-state", LOST),
            lost(0, 7),
            lost(1, 0),
            scram(DEFAULT),
        ]
    }

    /// The passwords, which both have, in Kafka's encoding and in ours.
    fn differences(mut kafka: Vec<ComparableRecord>) -> Vec<RecordDifference> {
        let mut ours = Vec::new();
        for text in ["keyFactoryAlgorithm:1", "keyFactoryAlgorithm:12"] {
            kafka.push(password(text));
            let mut clear = password(text);
            if let MetadataRecord::Config(config) = &mut clear.record.record {
                config.value = Some("clear".to_owned());
            }
            ours.push(clear);
        }
        compare(&kafka, &ours).differences
    }

    #[test]
    fn what_kafka_does_is_what_is_said() {
        assert_eq!(broken_outcomes(differences(kafkas())), Vec::<String>::new());
    }

    #[test]
    fn whatever_kafka_does_otherwise_is_noticed() {
        for at in 0..kafkas().len() {
            let mut fewer = kafkas();
            fewer.remove(at);
            assert_eq!(broken_outcomes(differences(fewer)).len(), 1, "{at}");
            let mut more = kafkas();
            more.push(more[at].clone());
            assert_eq!(broken_outcomes(differences(more)).len(), 1, "{at}");
        }
        for stranger in [lost(0, 0), lost(1, 7), scram("someone"), topic("other", "AAAAAAAAAAAAAAAAAAAAAQ")] {
            let mut more = kafkas();
            more.push(stranger);
            assert!(broken_outcomes(differences(more))[0].contains("nothing explains"));
        }
        let clear = vec![RecordDifference {
            what: DifferenceKind::Field("value"),
            kafka: Some(password("clear")),
            ours: Some(password("other")),
        }];
        let all = differences(kafkas()).into_iter().chain(clear).collect();
        assert!(broken_outcomes(all)[0].contains("nothing explains"));
    }

    #[test]
    fn each_case_must_name_its_path() {
        let paths = ONE_SIDED.iter().filter_map(|case| match case.ours {
            OwnBehaviour::Refuse(path) => Some(path),
            OwnBehaviour::Migrate => None,
        });
        let all: Vec<String> = paths.map(|path| format!("{path}: why")).collect();
        assert_eq!(broken_reasons(&all), Vec::<String>::new());
        for at in 0..all.len() {
            let mut fewer = all.clone();
            fewer.remove(at);
            assert_eq!(broken_reasons(&fewer).len(), 1, "{at}");
        }
    }
}
