//! Finds features and configs that other distributions of Kafka have put into the metadata, and that Apache Kafka
//! doesn't know.
//!
//! | in ZooKeeper | for Apache Kafka | here |
//! | --- | --- | --- |
//! | `confluent.tier.enable=true` | older messages are in an object store, which its brokers can't read | problem |
//! | `confluent.placement.constraints` | they mean nothing, so replicas are placed by other rules | problem |
//! | observers of a partition | they are ordinary replicas, and restarts wait until they are in sync | problem |
//! | any other config that no release has | brokers ignore it, and a topic that has one can't be changed | warning |
//!
//! Each is reported once, however many topics have it. The first three are described in Confluent's documentation
//! ("Tiered Storage", "Multi-Region Clusters"). The format in which a znode lists observers is not documented, so any
//! key that ends in `observers` counts, unless its value is empty.
//!
//! Only the import of a whole cluster looks for these, because after that import it is too late to refuse the
//! migration.

use std::collections::BTreeMap;

use kafka_config::definitions::ConfigDefs;
use kafka_config::kraft_mode::removed::advice;
use metadata_core::image::ConfigResourceType;

use super::ImportRemedy;
use super::findings::{ImportFault, ImportFindings};

/// A feature of Confluent Server without which a cluster loses messages or availability.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum VendorFeature {
    /// Older messages are in an object store.
    TieredStorage,
    /// Rules for the brokers on which replicas and observers are placed.
    PlacementConstraints,
    /// Replicas that don't join the in-sync replicas.
    Observers,
}

impl VendorFeature {
    fn description(self) -> &'static str {
        match self {
            Self::TieredStorage => {
                "`confluent.tier.enable` is true, so older messages may be in an object store, where Apache Kafka's \
                 brokers can't read them"
            }
            Self::PlacementConstraints => {
                "`confluent.placement.constraints` is set, which Apache Kafka ignores: it would place replicas \
                 elsewhere, and wait for observers to be in sync"
            }
            Self::Observers => {
                "partitions have observers, which Apache Kafka takes for ordinary replicas: they are not in sync, so \
                 no broker could be restarted"
            }
        }
    }

    /// How to do without it.
    pub(super) fn remedy(self) -> &'static str {
        match self {
            Self::TieredStorage => {
                "copy the messages of such topics into topics without tiered storage, then delete the old ones; or, to \
                 stay with Confluent Platform, migrate with Confluent's own controllers"
            }
            Self::PlacementConstraints | Self::Observers => {
                "while the brokers are still Confluent Server, give such topics ordinary replicas in place of \
                 observers, and remove `confluent.placement.constraints` with kafka-configs; or, to stay with \
                 Confluent Platform, migrate with Confluent's own controllers"
            }
        }
    }
}

/// Something that Apache Kafka doesn't know.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum VendorFinding {
    Feature(VendorFeature),
    UnknownTopicConfig(String),
    UnknownBrokerConfig(String),
}

impl VendorFinding {
    /// The finding for a config, or `None` if Apache Kafka knows the config.
    fn from_config(resource: ConfigResourceType, name: &str, value: &str) -> Option<Self> {
        let value = value.trim();
        match name {
            // As a broker config, this turns tiering on for new topics, so it counts too.
            "confluent.tier.enable" if value.eq_ignore_ascii_case("true") => {
                return Some(Self::Feature(VendorFeature::TieredStorage));
            }
            "confluent.placement.constraints" if !value.is_empty() => {
                return Some(Self::Feature(VendorFeature::PlacementConstraints));
            }
            _ => {}
        }
        if ConfigDefs::of(resource)?.resolve_name(name).is_some() {
            return None;
        }
        match resource {
            ConfigResourceType::Topic => Some(Self::UnknownTopicConfig(name.to_owned())),
            // Brokers resolve references such as `${file:..}` in their other dynamic configs with these.
            _ if name.starts_with("config.providers") => None,
            // A broker setting that earlier releases of Apache Kafka had.
            _ if advice(name, value).is_some() => None,
            _ => Some(Self::UnknownBrokerConfig(name.to_owned())),
        }
    }
}

/// Each finding, with the path of the first znode that has it, and the number of further znodes that have it.
#[derive(Debug, Default)]
pub(super) struct VendorFindings(BTreeMap<VendorFinding, (String, u64)>);

impl VendorFindings {
    pub(super) fn check_config(&mut self, resource: ConfigResourceType, znode_path: &str, name: &str, value: &str) {
        if let Some(finding) = VendorFinding::from_config(resource, name, value) {
            self.add(finding, znode_path);
        }
    }

    pub(super) fn note_observers(&mut self, znode_path: &str) {
        self.add(VendorFinding::Feature(VendorFeature::Observers), znode_path);
    }

    fn add(&mut self, finding: VendorFinding, znode_path: &str) {
        self.0.entry(finding).and_modify(|(_, more)| *more += 1).or_insert_with(|| (znode_path.to_owned(), 0));
    }

    pub(super) fn report(self, findings: &mut ImportFindings) {
        for (finding, (path, more)) in self.0 {
            let places = match more {
                0 => String::new(),
                1 => "here and in 1 more znode: ".to_owned(),
                more => format!("here and in {more} more znodes: "),
            };
            match finding {
                VendorFinding::Feature(feature) => {
                    let reason = format!("{places}{}", feature.description());
                    findings.add_problem(path, ImportFault { reason, remedy: ImportRemedy::StopUsingFeature(feature) });
                }
                VendorFinding::UnknownTopicConfig(name) => findings.warn_unsupported(
                    path,
                    format!(
                        "{places}no release of Apache Kafka has the topic config `{name}`: it is copied, and brokers \
                         ignore it, but no config of such a topic can be changed in KRaft mode until kafka-configs.sh \
                         --delete-config has removed it"
                    ),
                ),
                VendorFinding::UnknownBrokerConfig(name) => findings.warn_unsupported(
                    path,
                    format!(
                        "{places}no release of Apache Kafka has the broker config `{name}`: it is copied, and ignored \
                         unless a plugin of the brokers reads it"
                    ),
                ),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_apache_kafka_lacks_is_told_from_what_it_has() {
        use ConfigResourceType::{Broker, Topic};
        let feature = |feature| Some(VendorFinding::Feature(feature));
        let topics = |name: &str| Some(VendorFinding::UnknownTopicConfig(name.to_owned()));
        let brokers = |name: &str| Some(VendorFinding::UnknownBrokerConfig(name.to_owned()));
        let constraints = r#"{"version":1,"replicas":[{"count":2,"constraints":{"rack":"east"}}]}"#;
        for (resource, name, value, expected) in [
            (Topic, "confluent.tier.enable", "true", feature(VendorFeature::TieredStorage)),
            (Broker, "confluent.tier.enable", " TRUE", feature(VendorFeature::TieredStorage)),
            (Topic, "confluent.tier.enable", "false", topics("confluent.tier.enable")),
            (Topic, "confluent.placement.constraints", constraints, feature(VendorFeature::PlacementConstraints)),
            (Topic, "confluent.placement.constraints", "", topics("confluent.placement.constraints")),
            (Topic, "confluent.value.schema.validation", "true", topics("confluent.value.schema.validation")),
            (Topic, "retention.ms", "1", None),
            (Topic, "leader.replication.throttled.replicas", "*", None),
            (Topic, "message.format.version", "2.4", None),
            (Topic, "log.retention.ms", "1", topics("log.retention.ms")),
            (Broker, "log.retention.ms", "1", None),
            (Broker, "leader.replication.throttled.rate", "1", None),
            (Broker, "listener.name.internal.ssl.keystore.location", "/k", None),
            (Broker, "listener.name.internal.scram-sha-256.sasl.jaas.config", "x", None),
            (Broker, "advertised.host.name", "a", None),
            (Broker, "confluent.balancer.enable", "true", brokers("confluent.balancer.enable")),
        ] {
            assert_eq!(VendorFinding::from_config(resource, name, value), expected, "{name}={value}");
        }
    }

    #[test]
    fn many_topics_give_one_line() {
        let mut vendors = VendorFindings::default();
        for topic in 0..5000 {
            let path = format!("/config/topics/{topic}");
            vendors.check_config(ConfigResourceType::Topic, &path, "confluent.tier.enable", "true");
            vendors.check_config(ConfigResourceType::Topic, &path, "team", "billing");
        }
        vendors.note_observers("/brokers/topics/0");
        let mut findings = ImportFindings::default();
        vendors.report(&mut findings);
        let [tiered, observers] = findings.problems() else { panic!("{findings:?}") };
        assert_eq!(tiered.path, "/config/topics/0");
        assert!(tiered.reason.starts_with("here and in 4999 more znodes: `confluent.tier.enable`"), "{tiered}");
        assert!(observers.reason.starts_with("partitions have observers"), "{observers}");
        let [warning] = findings.warnings() else { panic!("{findings:?}") };
        assert!(warning.reason.contains("4999 more") && warning.reason.contains("`team`"), "{warning}");
    }
}
