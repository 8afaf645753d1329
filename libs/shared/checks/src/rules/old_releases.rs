//! Rules for the releases that brokers run, and for settings that only old releases obey
//! (`docs/guides/old-releases.md`).

use diagnostics::Code;
use kafka_config::controller_config::keys;
use kafka_config::{BrokerRelease, ProtocolVersion};
use kafka_wire::client::keys::{MESSAGE_FORMAT, PROTOCOL_VERSION};
use metadata_core::id::NodeId;
use metadata_core::image::ConfigResourceType;

use crate::{BrokerMode, ClusterFacts, Finding, FindingSubject, MigrationProcedure};

const EXPORT: &str = "or stop the cluster, and use `zk2kraft export`";

pub(super) fn unsupported_releases(ClusterFacts { brokers, controllers, .. }: &ClusterFacts) -> Vec<Finding> {
    let finding = |(id, release): (&NodeId, &BrokerRelease)| {
        let (cause, remedy) = match release {
            BrokerRelease::Before2_1 => (
                "which can replicate neither to Kafka 4 nor from it, and whose clients Kafka 4 may refuse",
                "upgrade to Kafka 3.9 by its upgrade notes, with a rolling restart each for the release, the protocol and the message format; \
                 then one more restart leads to Kafka 4"
                    .to_owned(),
            ),
            BrokerRelease::V2_1 => (
                "whose replicas have no topic ids, so Kafka 4 would set them aside, and beside which transactions would hang",
                format!(
                    "it takes three restarts of each broker: into Kafka 3.9 with its present {PROTOCOL_VERSION}, without that line, and into \
                     KRaft mode. `zk2kraft check --plan FILE` writes the plan; {EXPORT}"
                ),
            ),
            _ if release.needs_agent() && controllers.procedure != MigrationProcedure::OneRestart => {
                ("which has no migration mode that works", "leave out --migration-mode: one restart is enough".to_owned())
            }
            _ => return None,
        };
        Some(Finding::new(Code::BrokerTooOld, *id, format!("it runs {release}, {cause}"), remedy))
    };
    brokers.releases.iter().filter_map(finding).collect()
}

/// Reports releases from which brokers in KRaft mode can replicate only at a lower metadata version, or only with the
/// agent.
pub(super) fn releases_to_follow(ClusterFacts { brokers, controllers, .. }: &ClusterFacts) -> Vec<Finding> {
    let version = controllers.metadata_version;
    let agent_remedy = "new brokers run with a small Java agent until the end of the migration. docs/guides/old-releases.md explains what it changes, \
                 and how to migrate without it, which takes an upgrade to Kafka 3.9 first";
    let finding = |(id, release): (&NodeId, &BrokerRelease)| match release.highest_metadata_version() {
        Some(highest) if highest < version => Some(Finding::new(
            Code::MetadataVersion,
            *id,
            format!("brokers in KRaft mode could not replicate from this release at metadata version {version}"),
            format!("set {}={highest} in the controllers' file", keys::METADATA_VERSION),
        )),
        _ if release.is_migratable_with_agent() => Some(Finding::new(
            Code::OldRelease,
            *id,
            format!("it runs {release}, from which an unchanged broker in KRaft mode can't replicate"),
            agent_remedy,
        )),
        _ => None,
    };
    brokers.releases.iter().filter_map(finding).collect()
}

/// The cause and the remedy if a message format has no leader epochs. From protocol 3.0 on brokers ignore that setting.
pub(super) fn check_message_format(key: &str, format: &str) -> Option<(String, String)> {
    if ProtocolVersion::parse(format)? >= ProtocolVersion::WITH_LEADER_EPOCHS {
        return None;
    }
    let cause = format!("{key} is {format}, which has no leader epochs, so replicas could diverge unnoticed");
    let how = if key == MESSAGE_FORMAT {
        "from every broker's file, with one rolling restart"
    } else {
        "with kafka-configs.sh"
    };
    Some((cause, format!("make sure that no consumer is older than Kafka 0.11, then remove that setting {how}")))
}

pub(super) fn old_message_formats(ClusterFacts { brokers, image, .. }: &ClusterFacts) -> Vec<Finding> {
    const KEY: &str = "message.format.version";
    let mut on_zookeeper = brokers.running.iter().filter(|id| brokers.modes.get(*id) != Some(&BrokerMode::KRaft));
    let is_obeyed = on_zookeeper.any(|id| brokers.protocols.get(id).is_none_or(|protocol| protocol.is_before_3_0()));
    if !is_obeyed {
        return Vec::new();
    }

    let configs = image.iter().flat_map(|image| image.configs());
    let of_topics = configs.filter(|(resource, _)| resource.resource_type == ConfigResourceType::Topic);
    let found = of_topics.filter_map(|(topic, entries)| {
        let (cause, remedy) = check_message_format(KEY, entries.0.get(KEY)?)?;
        Some(Finding::new(Code::MessageFormat, FindingSubject::Topic(topic.name.to_string()), cause, remedy))
    });
    found.collect()
}

#[cfg(test)]
mod tests {
    use BrokerRelease::{Before2_1, V2_1, V2_8, V3_4, V3_5, V3_9};
    use metadata_core::id::{Position, TimestampMs};
    use metadata_core::image::{MetadataDelta, MetadataImage};
    use metadata_core::record::ConfigRecord;

    use super::*;
    use crate::{CheckOccasion, check};

    fn facts_with(release: BrokerRelease) -> ClusterFacts {
        let mut facts = ClusterFacts::default();
        facts.controllers.procedure = MigrationProcedure::OneRestart;
        facts.brokers.releases.insert(NodeId(1), release);
        facts
    }

    #[test]
    fn each_release_is_told_its_way_and_only_one_without_a_way_stops_the_takeover() {
        for (release, expected) in [
            (Before2_1, Some((Code::BrokerTooOld, "upgrade notes"))),
            (V2_1, Some((Code::BrokerTooOld, "three restarts"))),
            (V2_8, Some((Code::OldRelease, "agent"))),
            (V3_4, Some((Code::OldRelease, "agent"))),
            (V3_5, Some((Code::MetadataVersion, "3.7-IV3"))),
            (V3_9, None),
        ] {
            let facts = facts_with(release);
            let found = [unsupported_releases(&facts), releases_to_follow(&facts)].concat();
            assert!(found.iter().map(|finding| finding.code).eq(expected.map(|row| row.0)), "{release}: {found:?}");
            assert!(
                found.iter().zip(expected).all(|(finding, (_, words))| finding.remedy.contains(words)),
                "{found:?}"
            );
            let is_refused = check(CheckOccasion::Takeover, &facts).iter().any(|finding| found.contains(finding));
            assert_eq!(is_refused, release < V2_8, "{release}");
        }
        let mut with_migration_settings = facts_with(V3_4);
        with_migration_settings.controllers.procedure = MigrationProcedure::MigrationMode;
        assert_eq!(unsupported_releases(&with_migration_settings).len(), 1);
    }

    #[test]
    fn a_topics_old_format_matters_until_every_broker_is_known_to_ignore_it() {
        let name = "message.format.version".to_owned();
        let value = Some("0.10.2".to_owned());
        let config =
            ConfigRecord { resource_type: 2, resource_name: "t".into(), name, value, ..ConfigRecord::default() };
        let mut delta = MetadataDelta::new(&MetadataImage::empty());
        delta.replay(&config.into()).unwrap();
        let image = delta.apply(Position::START, TimestampMs(0));
        for (running, protocol, is_named) in [
            (vec![1], Some(ProtocolVersion(2, 8)), true),
            (vec![1], Some(ProtocolVersion(3, 0)), false),
            (vec![1], None, true),
            (vec![1, 2], Some(ProtocolVersion(3, 0)), true),
            (vec![], None, false),
        ] {
            let mut facts = ClusterFacts { image: Some(image.clone()), ..ClusterFacts::default() };
            facts.brokers.running = running.iter().copied().map(NodeId).collect();
            facts.brokers.protocols.extend(protocol.map(|version| (NodeId(1), version)));
            assert_eq!(!old_message_formats(&facts).is_empty(), is_named, "{running:?} {protocol:?}");
        }
    }
}
