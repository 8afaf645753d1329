//! The differences that are known and announced. docs/reference/what-changes.md is generated from this list.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use testbed::kafka::{PartitionMetadata, TestedRelease};

use super::answers::{CONNECTION_DROPPED, TIMED_OUT};
use super::difference::{ABSENT, AnswerDifference};
use super::history::{BROKERS, BrokerFault, TwinStage};
use super::raw_answers::{AUTOMATIC_CREATION, RAW_CLIENT};
use super::request::TwinRequest;

/// When a difference was found.
pub(super) struct DifferenceContext<'a> {
    pub(super) stage: TwinStage,
    pub(super) fault: Option<BrokerFault>,
    /// The request whose answers differ, or after which the clusters do.
    pub(super) request: Option<&'a TwinRequest>,
    /// The reference's partitions.
    pub(super) partitions: &'a [PartitionMetadata],
    /// Whether the brokers have a principal builder that is not Kafka's.
    pub(super) has_builder: bool,
    /// Whether a broker in ZooKeeper mode has lost the forwarding agent.
    pub(super) has_broker_without_agent: bool,
    pub(super) uses_migration_settings: bool,
    /// The reference's release.
    pub(super) from: TestedRelease,
}

/// The stages in which a difference exists.
#[derive(Clone, Copy)]
enum DifferencePeriod {
    UntilTheLastRestart,
    UntilFinalize,
    FromGo,
    WithKafka4,
    FromFinalize,
    FromTheHandOver,
    AfterTheUpgrade,
}

impl DifferencePeriod {
    fn stages(self) -> RangeInclusive<TwinStage> {
        let last_mixed = TwinStage::DualWrite(BROKERS - 1);
        match self {
            Self::UntilTheLastRestart => TwinStage::TAKEN_OVER..=last_mixed,
            Self::UntilFinalize => TwinStage::TAKEN_OVER..=TwinStage::DualWrite(BROKERS),
            Self::FromGo => TwinStage::TAKEN_OVER..=TwinStage::Upgraded,
            Self::WithKafka4 => TwinStage::FIRST_RESTART..=TwinStage::Upgraded,
            Self::FromFinalize => TwinStage::Finalized..=TwinStage::Upgraded,
            Self::FromTheHandOver => TwinStage::HandedOver..=TwinStage::Upgraded,
            Self::AfterTheUpgrade => TwinStage::Upgraded..=TwinStage::Upgraded,
        }
    }

    fn in_words(self) -> &'static str {
        match self {
            Self::UntilTheLastRestart => "from the takeover until the last broker's restart",
            Self::UntilFinalize => "from the takeover until `finalize`",
            Self::FromGo => "from the takeover on, for good",
            Self::WithKafka4 => "on brokers of Kafka 4, for good",
            Self::FromFinalize => "from `finalize` on, for good",
            Self::FromTheHandOver => "with Kafka 4's own controllers, for good",
            Self::AfterTheUpgrade => "once you have [raised `metadata.version`](cli/migrate.md) to Kafka 4's",
        }
    }
}

struct AnnouncedDifference {
    name: &'static str,
    period: DifferencePeriod,
    /// For operators: what is different, and what to do.
    text: &'static str,
    covers: fn(&AnswerDifference, &DifferenceContext<'_>) -> bool,
}

const EXPLANATIONS: &[AnnouncedDifference] = &[
    AnnouncedDifference {
        name: "a broker without the forwarding agent",
        period: DifferencePeriod::UntilTheLastRestart,
        text: "Only if a broker in ZooKeeper mode lacks [the agent](../guides/forwarding-agent.md): it lists the leading controller as one more \
               broker, and [some requests fail](limits.md#without-the-forwarding-agent).",
        covers: |difference, when| {
            when.has_broker_without_agent
                && (shows_our_controller(difference)
                    || must_be_repeated(difference)
                    || needs_named_user(difference, when))
        },
    },
    AnnouncedDifference {
        name: "requests of old tools",
        period: DifferencePeriod::UntilFinalize,
        text: "Deletions, reassignments and elections that a tool writes into ZooKeeper are not carried out. `status` names each, \
               with the command that does the same ([duties.md](../evidence/duties.md#requests-of-old-tools)).",
        covers: |difference, _| difference.question == "ZooKeeper: request" && difference.migrated == "named by status",
    },
    AnnouncedDifference {
        name: "delete /controller",
        period: DifferencePeriod::UntilFinalize,
        text: "`delete /controller` fails. To get another controller, restart the leading one ([claim.md](../design/claim.md#if-controller-was-deleted)).",
        covers: |difference, _| {
            difference.question == "ZooKeeper: delete /controller" && difference.migrated == "refused"
        },
    },
    AnnouncedDifference {
        name: "topics while a broker is down",
        period: DifferencePeriod::FromGo,
        text: "Replicas can be assigned to a broker that is down. New topics, new partitions and reassignments may use it, and then have a replica \
               that is out of sync until it is back: with three brokers, one of them down, a topic with three replicas used to be \
               refused. A deleted topic is gone at once, and if that broker runs in KRaft mode, its name can be used again too. A partition with no running replica at all is refused, where \
               it used to be created without a leader, and so is a replica on a broker that has never run.",
        covers: |difference, when| {
            let before =
                [TIMED_OUT, "INVALID_REPLICATION_FACTOR", "INVALID_REPLICA_ASSIGNMENT", "TOPIC_ALREADY_EXISTS"];
            let is_now = difference.migrated.starts_with("OK")
                || difference.reference == TIMED_OUT && difference.migrated == "INVALID_REPLICA_ASSIGNMENT";
            // A creation that is only validated does not wait for leaders, so it used to succeed.
            let has_single_replica = matches!(
                when.request,
                Some(TwinRequest::CreateTopic { assignment, validate_only: true, .. })
                    if assignment.iter().any(|replicas| replicas.len() == 1)
            );
            let is_refused_now = has_single_replica
                && difference.reference.starts_with("OK")
                && difference.migrated == "INVALID_REPLICA_ASSIGNMENT";
            when.fault.is_some()
                && when.request.is_some_and(TwinRequest::changes_partitions)
                && (before.contains(&difference.reference.as_str()) && is_now || is_refused_now)
        },
    },
    AnnouncedDifference {
        name: "topics that are created automatically",
        period: DifferencePeriod::FromGo,
        text: "A broker in KRaft mode or in migration mode answers `UNKNOWN_TOPIC_OR_PARTITION` while it creates a topic for a client. That used \
               to be `LEADER_NOT_AVAILABLE`. kafkajs 2.2 retries only after the old error, so a consumer that subscribes to a new topic \
               throws. Create such topics first, or subscribe again.",
        covers: |difference, when| {
            let is_asked = |id: &i32| difference.question == format!("broker {id}: {AUTOMATIC_CREATION}");
            let asks_controller = |id: i32| when.uses_migration_settings || when.stage.runs_in_kraft_mode(id);
            (0..BROKERS).find(is_asked).is_some_and(asks_controller)
                && difference.reference == "LeaderNotAvailable"
                && difference.migrated == "UnknownTopicOrPartition"
        },
    },
    AnnouncedDifference {
        name: "partitions during a reassignment",
        period: DifferencePeriod::FromGo,
        text: "Partitions can be added to a topic that is being reassigned. That used to fail with `REASSIGNMENT_IN_PROGRESS`.",
        covers: |difference, when| {
            matches!(when.request, Some(TwinRequest::AddPartitions { .. }))
                && difference.reference == "REASSIGNMENT_IN_PROGRESS"
                && (difference.migrated == "OK" || is_invalid(&difference.migrated))
        },
    },
    AnnouncedDifference {
        name: "zero or negative quotas",
        period: DifferencePeriod::FromGo,
        text: "A quota of zero or less is refused. To lift a quota, delete it.",
        covers: |difference, when| {
            matches!(when.request, Some(TwinRequest::AlterQuota { value: Some("-1"), .. }))
                && difference.migrated == "INVALID_REQUEST"
        },
    },
    AnnouncedDifference {
        name: "the reason for a refusal",
        period: DifferencePeriod::FromGo,
        text: "A request that was refused before is still refused, but KRaft checks it in a different order. For example, a topic with \
               too many replicas and an invalid config gets `INVALID_CONFIG` instead of `INVALID_REPLICATION_FACTOR`, \
               and adding to a list in a config that does not exist gets `INVALID_CONFIG` instead of `UNKNOWN_SERVER_ERROR`.",
        covers: |difference, when| {
            // A user without the right must not get as far as the other checks.
            let is_refused = is_invalid(&difference.migrated) || difference.migrated.ends_with("_AUTHORIZATION_FAILED");
            let edits_a_list =
                matches!(when.request, Some(TwinRequest::AlterConfig { operation: "APPEND" | "SUBTRACT", .. }));
            let was_internal_error = ["UNKNOWN_SERVER_ERROR", "UNKNOWN"].contains(&difference.reference.as_str());
            when.request.is_some() && is_invalid(&difference.reference) && is_refused
                || edits_a_list && was_internal_error && difference.migrated == "INVALID_CONFIG"
        },
    },
    AnnouncedDifference {
        name: "configs that come and go",
        period: DifferencePeriod::WithKafka4,
        text: "Topics no longer show `message.format.version`, `message.downconversion.enable` and \
               `message.timestamp.difference.max.ms`, and show some new configs with their defaults.",
        covers: |difference, _| {
            let removed =
                ["message.format.version", "message.downconversion.enable", "message.timestamp.difference.max.ms"];
            difference.about().strip_prefix("config ").is_some_and(|key| {
                removed.contains(&key) && difference.migrated == ABSENT
                    || difference.reference == ABSENT && difference.migrated.ends_with(" from DEFAULT_CONFIG")
            })
        },
    },
    AnnouncedDifference {
        name: "lists of transactions",
        period: DifferencePeriod::WithKafka4,
        text: "Clients can list and describe transactions, which Kafka 2.8 refuses as unsupported.",
        covers: |difference, when| {
            let is_new = difference.subject().starts_with("transaction ") && difference.reference == ABSENT;
            when.from == TestedRelease::V2_8 && (is_new || difference.question == "cluster: error for transactions")
        },
    },
    AnnouncedDifference {
        name: "the limit for timestamps",
        period: DifferencePeriod::WithKafka4,
        text: "Topics show the same limits as before, now as settings of the broker, so `kafka-topics.sh --describe` lists them. Its new file [keeps the old default](../guides/kafka-4.md#defaults) of \
               `log.message.timestamp.after.max.ms`, and has that and `log.message.timestamp.before.max.ms` in place of \
               `log.message.timestamp.difference.max.ms`.",
        covers: |difference, _| {
            let limits = ["config message.timestamp.before.max.ms", "config message.timestamp.after.max.ms"];
            // Releases before 3.6 have neither.
            let is_new = difference.reference == ABSENT
                && difference.migrated == format!("{} from STATIC_BROKER_CONFIG", i64::MAX);
            limits.contains(&difference.about())
                && (is_new
                    || difference.reference.replace("DEFAULT_CONFIG", "STATIC_BROKER_CONFIG") == difference.migrated)
        },
    },
    AnnouncedDifference {
        name: "tiny segments",
        period: DifferencePeriod::WithKafka4,
        text: "Kafka 4 does not start with a `log.segment.bytes` below 1 MiB, so `migrate` raises it to that. \
               A topic with such a `segment.bytes` is a blocker, and you must raise that yourself.",
        covers: |difference, _| {
            let before = difference
                .reference
                .strip_suffix(" from STATIC_BROKER_CONFIG")
                .and_then(|bytes| bytes.parse::<u32>().ok());
            difference.about() == "config segment.bytes"
                && difference.migrated == "1048576 from STATIC_BROKER_CONFIG"
                && before.is_some_and(|bytes| bytes < 1 << 20)
        },
    },
    AnnouncedDifference {
        name: "writes after a failed disk",
        period: DifferencePeriod::FromFinalize,
        text: "If a follower's disk fails and its broker goes on with other disks, writes with `acks=all` wait until \
               `replica.lag.time.max.ms` (30 seconds) has passed, because the leader still expects that follower back. Previously, \
               writes resumed immediately. A producer that gives up sooner, and whose application sends the message again, writes it twice.",
        covers: |difference, when| {
            fn without_repetitions(messages: &str) -> Vec<&str> {
                let mut seen = BTreeSet::new();
                messages.trim_matches(['[', ']']).split(", ").filter(|message| seen.insert(*message)).collect()
            }
            when.fault == Some(BrokerFault::FailedDisk)
                && matches!(when.request, Some(request @ TwinRequest::Produce { .. }) if request.subject() == difference.subject())
                && difference.about().starts_with("messages of")
                && without_repetitions(&difference.migrated) == without_repetitions(&difference.reference)
        },
    },
    AnnouncedDifference {
        name: "reassignments while a broker is down",
        period: DifferencePeriod::FromTheHandOver,
        text: "A reassignment can end, and remove the old replicas, while a replica that stays is out of sync; it used to wait for \
               that one. So don't move partitions while one of their brokers is down. Until it ends, a description of the \
               topic lists the replicas that leave by broker id, not in their former order.",
        covers: |difference, when| {
            let about_replicas = ["ISR of", "leader of", "reassignment of", "replicas "];
            when.fault.is_some()
                && matches!(when.request, Some(request @ TwinRequest::Reassign { .. }) if request.subject() == difference.subject())
                && about_replicas.iter().any(|start| difference.about().starts_with(start))
        },
    },
    AnnouncedDifference {
        name: "partitions for an uneven topic",
        period: DifferencePeriod::FromTheHandOver,
        text: "If the partitions of a topic have different numbers of replicas, new partitions must have as many replicas \
               as an arbitrary existing one; that used to be partition 0. Give all partitions the same number before you add some.",
        covers: |difference, when| {
            let Some(request @ TwinRequest::AddPartitions { topic, .. }) = when.request else { return false };
            let sizes = when
                .partitions
                .iter()
                .filter(|partition| partition.topic == *topic)
                .map(|partition| partition.replicas.len());
            let is_about_replicas = difference.about().starts_with("replicas ")
                || [&difference.reference, &difference.migrated]
                    .iter()
                    .any(|answer| *answer == "INVALID_REPLICA_ASSIGNMENT");
            request.subject() == difference.subject() && is_about_replicas && sizes.collect::<BTreeSet<_>>().len() > 1
        },
    },
    AnnouncedDifference {
        name: "min.insync.replicas becomes dynamic",
        period: DifferencePeriod::AfterTheUpgrade,
        text: "`min.insync.replicas` in the brokers' files no longer has any effect, and can't be set for single brokers \
               ([what to do](#mininsyncreplicas-in-kafka-4)).",
        covers: |difference, when| {
            if let Some(TwinRequest::AlterConfig { resource: "BROKER", name, operation, key, .. }) = when.request {
                let is_forbidden = match (name.is_empty(), *key == "min.insync.replicas") {
                    (true, true) => *operation == "DELETE",
                    (true, false) => *operation == "REPLACE",
                    (false, is_named) => is_named && *operation != "DELETE",
                };
                if is_forbidden && difference.about() == "answer" && difference.migrated == "INVALID_CONFIG" {
                    return true;
                }
            }
            let value = difference.migrated.strip_suffix("DYNAMIC_DEFAULT_BROKER_CONFIG");
            // The topics show whether the value is the same.
            let was_no_default =
                difference.reference == ABSENT || difference.reference.ends_with(" from DYNAMIC_BROKER_CONFIG");
            let is_same =
                |value| difference.reference.starts_with(value) || difference.subject() == "brokers" && was_no_default;
            difference.about().starts_with("config min.insync.replicas") && value.is_some_and(is_same)
        },
    },
    AnnouncedDifference {
        name: "empty ISRs",
        period: DifferencePeriod::AfterTheUpgrade,
        text: "A partition without a leader shows an empty ISR, where it used to show its last replica. Kafka remembers that one as an \
               eligible leader replica (KIP-966).",
        covers: |difference, when| {
            when.fault.is_some()
                && difference.about().starts_with("ISR of")
                && difference.migrated == "[]"
                && !difference.reference.contains(',')
        },
    },
];

fn shows_our_controller(difference: &AnswerDifference) -> bool {
    let is_list = difference.question == "cluster: brokers" || difference.about().starts_with("nodes in ");
    is_list && difference.migrated.replace(", 3000]", "]") == difference.reference
        || difference.about().starts_with("controller in ") && difference.migrated == "node 3000"
}

/// Whether a request has gone to a broker that does not forward it, or to a controller that the next broker does not list.
fn must_be_repeated(difference: &AnswerDifference) -> bool {
    difference.about() == "first answer" && difference.migrated == "NOT_CONTROLLER"
        || difference.asker == RAW_CLIENT && difference.migrated.contains("NotController")
        || difference.migrated == CONNECTION_DROPPED
}

/// Whether the controller has refused a client because it can't run the brokers' principal builder.
fn needs_named_user(difference: &AnswerDifference, when: &DifferenceContext<'_>) -> bool {
    let is_refused = match when.request {
        Some(TwinRequest::AlterConfig { .. } | TwinRequest::AlterAcl { .. }) => {
            difference.asker == "Librdkafka" && difference.migrated == TIMED_OUT
        }
        Some(request) if request.changes_partitions() || matches!(request, TwinRequest::AlterPassword { .. }) => {
            difference.migrated.ends_with("_AUTHORIZATION_FAILED")
        }
        _ => false,
    };
    when.has_builder && difference.about().ends_with("answer") && is_refused
}

/// Whether an answer says that the request itself is wrong.
fn is_invalid(answer: &str) -> bool {
    ["INVALID_", "UNKNOWN_TOPIC_", "NO_REASSIGNMENT_"].iter().any(|start| answer.starts_with(start))
}

/// The name of the explanation for a difference, if it has one.
pub(super) fn explain(difference: &AnswerDifference, circumstances: &DifferenceContext<'_>) -> Option<&'static str> {
    let applies = |announced: &&AnnouncedDifference| {
        announced.period.stages().contains(&circumstances.stage) && (announced.covers)(difference, circumstances)
    };
    EXPLANATIONS.iter().find(applies).map(|announced| announced.name)
}

/// The table of docs/reference/what-changes.md.
pub(crate) fn differences_as_markdown() -> String {
    let row = |announced: &AnnouncedDifference| {
        format!("| {} | {} | {} |\n", announced.name, announced.period.in_words(), announced.text)
    };
    format!(
        "| what | when | what is different |\n| --- | --- | --- |\n{}",
        EXPLANATIONS.iter().map(row).collect::<String>()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With the forwarding agent, and without a fault, partitions or a principal builder.
    fn at(stage: TwinStage, request: Option<&TwinRequest>) -> DifferenceContext<'_> {
        DifferenceContext {
            stage,
            fault: None,
            request,
            partitions: &[],
            has_builder: false,
            has_broker_without_agent: false,
            uses_migration_settings: false,
            from: TestedRelease::V3_9,
        }
    }

    #[test]
    fn only_a_principal_builder_explains_that_a_user_has_lost_a_right() {
        let creation = TwinRequest::creation("t", Vec::new());
        let deletion = TwinRequest::DeleteGroup { group: "g" };
        for (stage, request, has_builder, migrated, is_explained) in [
            (TwinStage::TAKEN_OVER, &creation, true, "TOPIC_AUTHORIZATION_FAILED", true),
            (TwinStage::TAKEN_OVER, &creation, false, "TOPIC_AUTHORIZATION_FAILED", false),
            (TwinStage::TAKEN_OVER, &creation, true, TIMED_OUT, false),
            (TwinStage::TAKEN_OVER, &deletion, true, "GROUP_AUTHORIZATION_FAILED", false),
            (TwinStage::Finalized, &creation, true, "TOPIC_AUTHORIZATION_FAILED", false),
        ] {
            let difference = AnswerDifference::between("Java", "topic t: answer", ["OK", migrated]).unwrap();
            let with_agent = DifferenceContext { has_builder, ..at(stage, Some(request)) };
            assert_eq!(explain(&difference, &with_agent), None, "{stage:?}, {request:?}: {difference}");
            let explained = explain(&difference, &DifferenceContext { has_broker_without_agent: true, ..with_agent });
            assert_eq!(explained.is_some(), is_explained, "{stage:?}, {request:?}: {difference}");
        }
    }

    #[test]
    fn only_a_broker_without_the_agent_explains_that_clients_meet_our_controller() {
        for (stage, question, answers, is_explained) in [
            (TwinStage::TAKEN_OVER, "cluster: brokers", ["[0, 1]", "[0, 1, 3000]"], true),
            (TwinStage::TAKEN_OVER, "cluster: brokers", ["[0, 1]", "[0, 3000]"], false),
            (TwinStage::Prepared, "cluster: brokers", ["[0, 1]", "[0, 1, 3000]"], false),
            (TwinStage::Finalized, "cluster: brokers", ["[0, 1]", "[0, 1, 3000]"], false),
            (TwinStage::TAKEN_OVER, "broker 1: nodes in Metadata", ["[0, 1]", "[0, 1, 3000]"], true),
            (TwinStage::TAKEN_OVER, "broker 1: controller in Metadata", ["a broker", "node 3000"], true),
            (TwinStage::TAKEN_OVER, "broker 1: controller in Metadata", ["a broker", "node -1"], false),
            (TwinStage::FIRST_RESTART, "broker 0: CreateTopics", ["OK", "NotController"], true),
            (TwinStage::FIRST_RESTART, "broker 0: CreateTopics", ["OK", "RequestTimedOut"], false),
            (TwinStage::FIRST_RESTART, "topic t: first answer", ["OK", "NOT_CONTROLLER"], true),
            (TwinStage::FIRST_RESTART, "topic t: answer", ["OK", "NOT_CONTROLLER"], false),
        ] {
            let difference = AnswerDifference::between(RAW_CLIENT, question, answers).unwrap();
            assert_eq!(explain(&difference, &at(stage, None)), None, "{stage:?}: {difference}");
            let circumstances = DifferenceContext { has_broker_without_agent: true, ..at(stage, None) };
            assert_eq!(explain(&difference, &circumstances).is_some(), is_explained, "{stage:?}: {difference}");
        }
    }

    #[test]
    fn a_new_topic_may_be_unknown_only_at_a_broker_that_leaves_its_creation_to_the_controller() {
        for (stage, uses_migration_settings, broker, migrated, is_explained) in [
            (TwinStage::FIRST_RESTART, false, 0, "UnknownTopicOrPartition", true),
            (TwinStage::FIRST_RESTART, false, 1, "UnknownTopicOrPartition", false),
            (TwinStage::TAKEN_OVER, true, 1, "UnknownTopicOrPartition", true),
            (TwinStage::Prepared, true, 1, "UnknownTopicOrPartition", false),
            (TwinStage::Upgraded, false, 2, "InvalidReplicationFactor", false),
        ] {
            let question = format!("broker {broker}: {AUTOMATIC_CREATION}");
            let difference =
                AnswerDifference::between(RAW_CLIENT, &question, ["LeaderNotAvailable", migrated]).unwrap();
            let circumstances = DifferenceContext { uses_migration_settings, ..at(stage, None) };
            assert_eq!(explain(&difference, &circumstances).is_some(), is_explained, "{stage:?}: {difference}");
        }
    }

    #[test]
    fn an_explanation_covers_no_more_than_it_says() {
        let creation = TwinRequest::creation("t", Vec::new());
        let min_isr = "topic t: config min.insync.replicas";
        for (stage, has_fault, question, answers, is_explained) in [
            (TwinStage::TAKEN_OVER, true, "topic t: answer", ["INVALID_REPLICATION_FACTOR", "OK"], true),
            (TwinStage::TAKEN_OVER, false, "topic t: answer", ["INVALID_REPLICATION_FACTOR", "OK"], false),
            (TwinStage::TAKEN_OVER, true, "topic t: answer", ["OK", "INVALID_REPLICA_ASSIGNMENT"], false),
            (TwinStage::TAKEN_OVER, true, "topic t: answer", ["TOPIC_AUTHORIZATION_FAILED", "OK"], false),
            (TwinStage::TAKEN_OVER, false, "topic t: answer", ["TOPIC_AUTHORIZATION_FAILED", "INVALID_CONFIG"], false),
            (
                TwinStage::Upgraded,
                false,
                min_isr,
                ["2 from STATIC_BROKER_CONFIG", "2 from DYNAMIC_DEFAULT_BROKER_CONFIG"],
                true,
            ),
            (
                TwinStage::Upgraded,
                false,
                min_isr,
                ["2 from STATIC_BROKER_CONFIG", "1 from DYNAMIC_DEFAULT_BROKER_CONFIG"],
                false,
            ),
            (
                TwinStage::Upgraded,
                false,
                "topic t: config retention.ms",
                ["-1 from DYNAMIC_TOPIC_CONFIG", ABSENT],
                false,
            ),
            (TwinStage::Upgraded, true, "topic t: ISR of partition 0", ["[0, 1]", "[]"], false),
            (TwinStage::Upgraded, true, "topic t: messages of partition 0", ["[1]", "[]"], false),
        ] {
            let difference = AnswerDifference::between("Java", question, answers).unwrap();
            let request = question.ends_with("answer").then_some(&creation);
            let explained = explain(
                &difference,
                &DifferenceContext { fault: has_fault.then_some(BrokerFault::Killed), ..at(stage, request) },
            );
            assert_eq!(explained.is_some(), is_explained, "{stage:?}: {difference}");
        }
    }

    #[test]
    fn an_internal_error_may_become_a_refusal_only_where_a_list_is_edited() {
        for (operation, answers, is_explained) in [
            ("APPEND", ["UNKNOWN_SERVER_ERROR", "INVALID_CONFIG"], true),
            ("SUBTRACT", ["UNKNOWN", "INVALID_CONFIG"], true),
            ("SET", ["UNKNOWN_SERVER_ERROR", "INVALID_CONFIG"], false),
            ("APPEND", ["UNKNOWN_SERVER_ERROR", "OK"], false),
        ] {
            let name = "t".to_owned();
            let key = "no.such.config";
            let request = TwinRequest::AlterConfig { resource: "TOPIC", name, operation, key, value: Some("1") };
            let difference = AnswerDifference::between("Java", "topic t: answer", answers).unwrap();
            let circumstances = at(TwinStage::Upgraded, Some(&request));
            assert_eq!(explain(&difference, &circumstances).is_some(), is_explained, "{operation}: {difference}");
        }
    }

    #[test]
    fn messages_may_be_repeated_after_a_failed_disk_but_never_lost_or_reordered() {
        let topic = "t".to_owned();
        let messages = vec![1, 2];
        let request = TwinRequest::Produce { topic, partition: 0, messages, transactional_id: None, abort: false };
        for (stage, fault, topic, migrated, is_explained) in [
            (TwinStage::Finalized, BrokerFault::FailedDisk, "t", "[1, 1, 2]", true),
            (TwinStage::Finalized, BrokerFault::FailedDisk, "t", "[1, 1]", false),
            (TwinStage::Finalized, BrokerFault::FailedDisk, "t", "[2, 1, 2]", false),
            (TwinStage::Finalized, BrokerFault::FailedDisk, "other", "[1, 1, 2]", false),
            (TwinStage::Finalized, BrokerFault::Killed, "t", "[1, 1, 2]", false),
            (TwinStage::DualWrite(BROKERS), BrokerFault::FailedDisk, "t", "[1, 1, 2]", false),
        ] {
            let question = format!("topic {topic}: messages of partition 0");
            let difference = AnswerDifference::between("Java", &question, ["[1, 2]", migrated]).unwrap();
            let circumstances = DifferenceContext { fault: Some(fault), ..at(stage, Some(&request)) };
            assert_eq!(
                explain(&difference, &circumstances).is_some(),
                is_explained,
                "{stage:?}, {fault:?}: {difference}"
            );
        }
    }

    #[test]
    fn new_partitions_may_be_refused_only_if_the_topic_is_uneven() {
        let request = TwinRequest::AddPartitions { topic: "t".to_owned(), total: 3, assignment: vec![vec![0, 1]] };
        let difference =
            AnswerDifference::between("Java", "topic t: answer", ["OK", "INVALID_REPLICA_ASSIGNMENT"]).unwrap();
        for (stage, second, is_explained) in [
            (TwinStage::HandedOver, vec![0], true),
            (TwinStage::HandedOver, vec![1, 0], false),
            (TwinStage::Finalized, vec![0], false),
        ] {
            let partitions = &[(0, vec![0, 1]), (1, second)].map(|(partition, replicas)| PartitionMetadata {
                topic: "t".to_owned(),
                partition,
                leader: None,
                replicas,
                isr: Vec::new(),
            });
            let circumstances = DifferenceContext { partitions, ..at(stage, Some(&request)) };
            assert_eq!(explain(&difference, &circumstances).is_some(), is_explained, "{stage:?}: {partitions:?}");
        }
    }

    #[test]
    fn only_partitions_may_be_added_during_a_reassignment() {
        let difference =
            AnswerDifference::between("Java", "topic t: answer", ["REASSIGNMENT_IN_PROGRESS", "OK"]).unwrap();
        let addition = TwinRequest::AddPartitions { topic: "t".to_owned(), total: 2, assignment: Vec::new() };
        for (request, is_explained) in [(addition, true), (TwinRequest::creation("t", Vec::new()), false)] {
            let circumstances = at(TwinStage::TAKEN_OVER, Some(&request));
            assert_eq!(explain(&difference, &circumstances).is_some(), is_explained, "{request:?}");
        }
    }
}
