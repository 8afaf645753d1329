//! Rules for limits that a broker applies now, and would no longer apply after its restart. Clients can set such a limit
//! at any time, so each permit for a restart checks them again.

use diagnostics::Code;
use kafka_config::BrokerRelease;
use kafka_config::kraft_mode::in_metadata::{TranslatedConfig, is_unlimited, translate_all_configs};
use kafka_wire::client::keys::{CONSUMER_QUOTA, PRODUCER_QUOTA};
use metadata_core::foreign_text::ShellCommand;
use metadata_core::image::{ConfigResource, ConfigResourceType, MetadataImage, QuotaEntity};
use metadata_core::shell_command;

use super::metadata::{advise_on_tools, config_resource_subject, image_for_kafka_4};
use crate::remedies::{KafkaTools, write_script};
use crate::{ClusterFacts, Finding};

/// The name of the brokers' dynamic default in an acceptance.
const ALL_BROKERS: &str = "all-brokers";

/// Whether brokers refuse messages because of this config, and Kafka 4 knows it only under other names.
pub(super) fn is_lapsing_limit(image: &MetadataImage, config: &TranslatedConfig) -> bool {
    if !config.is_renamed() || config.original.value.as_deref().is_some_and(is_unlimited) {
        return false;
    }
    // A topic whose brokers set the timestamps does not check those of its producers (`LogValidator.validateTimestamp`).
    let resource = ConfigResource {
        resource_type: ConfigResourceType::from_code(config.original.resource_type),
        name: config.original.resource_name.as_str().into(),
    };
    let timestamp_type = image.config(&resource).and_then(|entries| entries.get("message.timestamp.type"));
    timestamp_type.is_none_or(|name| name.trim() != "LogAppendTime")
}

/// Reports each dynamic `message.timestamp.difference.max.ms` whose replacements are not set (KIP-937).
pub(super) fn timestamp_limits(facts: &ClusterFacts) -> Vec<Finding> {
    let Some(image) = image_for_kafka_4(facts) else { return Vec::new() };
    let mut limits = translate_all_configs(image);
    limits.retain(|config| is_lapsing_limit(image, config));
    let tools = KafkaTools::of(facts);
    let script = write_script("rename-configs.sh", limits.iter().map(|config| set_replacements(&tools, config)));

    let (remedy, files) = match facts.brokers.releases.values().min() {
        // The new names came with Kafka 3.6, which we can't tell from 3.5.
        Some(oldest) if *oldest >= BrokerRelease::V3_7 => {
            (format!("to keep the limit, set them now: `sh {}`", script.path), vec![script])
        }
        Some(_) => {
            let remedy = format!(
                "brokers before 3.6 refuse the new names, but the controllers take them. To keep the limit, accept this \
                 only for `zk2kraft migrate --until takeover`, and then run `sh {}`. After a rollback, delete them \
                 again (docs/guides/kafka-4.md)",
                script.path
            );
            (remedy, vec![script])
        }
        // A controller that is asked for a permit has no folder for a script.
        None => {
            let remedy = "to keep the limit, give them the same value with kafka-configs.sh (docs/guides/kafka-4.md), or \
                          else accept CONFIG_RENAMED";
            (remedy.to_owned(), Vec::new())
        }
    };

    let mut found = Vec::new();
    for TranslatedConfig { original, replacements, .. } in &limits {
        let kind = ConfigResourceType::from_code(original.resource_type);
        let names = Vec::from_iter(replacements.iter().map(|new| new.name.as_str())).join(" and ");
        let cause = format!(
            "Kafka 4 ignores {}. The hand-over sets {names} in its place; until then restarted brokers have no such limit",
            original.name
        );
        let subject = config_resource_subject(kind, &original.resource_name);
        let thing = if original.resource_name.is_empty() { ALL_BROKERS } else { original.resource_name.as_str() };
        let finding = Finding::new(Code::ConfigRenamed, subject, cause, format!("{}{remedy}", advise_on_tools(kind)));
        found.push(Finding { files: files.clone(), ..finding.accepted_for([thing]) });
    }
    found
}

fn set_replacements(tools: &KafkaTools, config: &TranslatedConfig) -> ShellCommand {
    let kind = ConfigResourceType::from_code(config.original.resource_type);
    let entity = match (kind, config.original.resource_name.as_str()) {
        (ConfigResourceType::Broker, "") => shell_command!("--entity-type brokers --entity-default"),
        (ConfigResourceType::Broker, id) => shell_command!("--entity-type brokers --entity-name {}", id),
        (_, topic) => shell_command!("--entity-type topics --entity-name {}", topic),
    };
    let pairs =
        config.replacements.iter().map(|new| format!("{}={}", new.name, new.value.as_deref().unwrap_or_default()));
    tools.alter_configs(&entity, &shell_command!("--add-config {}", Vec::from_iter(pairs).join(",")))
}

/// Reports the default quotas in the files of Kafka 2.8, unless a dynamic default takes precedence over them.
pub(super) fn static_quotas(facts: &ClusterFacts) -> Vec<Finding> {
    let brokers = &facts.brokers;
    let tools = KafkaTools::of(facts);
    let mut found = Vec::new();
    for (subject, id, settings) in brokers.known_settings() {
        // A file without an id belongs to one of the brokers that have answered.
        let is_repeated = id.is_none() && !brokers.settings.is_empty();
        if is_repeated || settings.release.or(brokers.old_release()) != Some(BrokerRelease::V2_8) {
            continue;
        }
        for (key, quota) in [(PRODUCER_QUOTA, "producer_byte_rate"), (CONSUMER_QUOTA, "consumer_byte_rate")] {
            let Some(rate) = settings.get(key) else { continue };
            if is_unlimited(rate) || facts.image.as_ref().is_some_and(|image| has_default_quota(image, quota)) {
                continue;
            }
            let command = tools.alter_configs(
                &shell_command!("--entity-type clients --entity-default"),
                &shell_command!("--add-config {}", format!("{quota}={rate}")),
            );
            let cause = format!("only Kafka 2 obeys {key}, so its clients will have no such quota after its restart");
            let remedy = format!("to keep the quota, run `{command}`, or else accept QUOTA_LAPSES");
            found.push(Finding::new(Code::QuotaLapses, subject.clone(), cause, remedy));
        }
    }
    found
}

/// Whether a dynamic default gives every client this quota (`DefaultQuotaCallback.quotaLimit`).
fn has_default_quota(image: &MetadataImage, quota: &str) -> bool {
    let defaults: [&[&str]; 3] = [&["client-id"], &["user"], &["user", "client-id"]];
    defaults.into_iter().any(|kinds| {
        let entity = QuotaEntity(kinds.iter().map(|kind| ((*kind).into(), None)).collect());
        image.quotas().get(&entity).is_some_and(|quotas| quotas.contains_key(quota))
    })
}

#[cfg(test)]
mod tests {
    use kafka_config::BrokerConfig;
    use kafka_config::kraft_mode::TargetRelease;
    use kafka_wire::client::BrokerSettings;
    use metadata_core::id::{NodeId, Position, TimestampMs};
    use metadata_core::image::MetadataDelta;
    use metadata_core::record::{ClientQuotaRecord, QuotaEntityData};

    use super::*;
    use crate::rules::partitions::tests::facts_with;
    use crate::{BrokerFile, CheckOccasion, FactSource, check_all, check_part};

    const OLD: &str = "message.timestamp.difference.max.ms";
    const BEFORE: &str = "message.timestamp.before.max.ms";
    const AFTER: &str = "message.timestamp.after.max.ms";
    const NO_LIMIT: &str = "9223372036854775807";

    /// The acceptances without which no broker is restarted.
    fn list_needed_acceptances(facts: &ClusterFacts) -> Vec<String> {
        let found = check_part(CheckOccasion::Permit, &[FactSource::Metadata], facts);
        assert!(found.iter().all(|finding| !finding.accept.is_empty()), "{found:?}");
        found.iter().flat_map(|finding| &finding.accept).map(ToString::to_string).collect()
    }

    #[test]
    fn a_limit_for_timestamps_holds_restarts_back_until_both_sides_have_their_own() {
        let limit = ("t1", OLD, "9");
        let of_brokers = "log.message.timestamp.difference.max.ms";
        for (configs, expected) in [
            (vec![limit], Some("CONFIG_RENAMED:t1")),
            (vec![limit, ("t1", BEFORE, "9")], Some("CONFIG_RENAMED:t1")),
            (vec![limit, ("t1", BEFORE, "9"), ("t1", AFTER, NO_LIMIT)], Some("CONFIG_RENAMED:t1")),
            (vec![limit, ("t1", BEFORE, "9"), ("t1", AFTER, "9")], None),
            (vec![limit, ("t1", "message.timestamp.type", "LogAppendTime")], None),
            (vec![("t1", OLD, NO_LIMIT)], None),
            (vec![("1", of_brokers, "9")], Some("CONFIG_RENAMED:1")),
            (vec![("", of_brokers, "9")], Some("CONFIG_RENAMED:all-brokers")),
            (vec![("", of_brokers, NO_LIMIT)], None),
        ] {
            let mut facts = facts_with(&[(&[1], &[1])], &configs);
            assert_eq!(list_needed_acceptances(&facts), Vec::from_iter(expected), "{configs:?}");
            let has_note = check_all(&facts).iter().any(|finding| finding.code == Code::ConfigGone);
            assert_eq!(has_note, expected.is_none(), "{configs:?}");

            facts.accepted = expected.unwrap_or_default().parse().unwrap();
            assert_eq!(list_needed_acceptances(&facts), [""; 0], "accepted: {configs:?}");
        }

        let mut facts = facts_with(&[(&[1], &[1])], &[limit]);
        facts.controllers.target = TargetRelease::Kafka3_9;
        assert_eq!(list_needed_acceptances(&facts), [""; 0], "Kafka 3.9 knows the old name");
    }

    #[test]
    fn old_releases_get_the_new_names_only_after_the_takeover() {
        for (release, words, scripts) in [
            (Some(BrokerRelease::V2_8), "--until takeover", 1),
            (Some(BrokerRelease::V3_5), "--until takeover", 1),
            (Some(BrokerRelease::V3_7), "set them now", 1),
            (None, "with kafka-configs.sh", 0),
        ] {
            let mut facts = facts_with(&[(&[1], &[1])], &[("t1", OLD, "9")]);
            facts.brokers.releases.extend(release.map(|release| (NodeId(1), release)));
            let Finding { remedy, files, .. } = timestamp_limits(&facts).remove(0);
            assert!(remedy.contains(words), "{remedy}");
            assert_eq!(files.len(), scripts, "{release:?}");
            assert!(files.iter().all(|file| file.text.contains(&format!("{BEFORE}=9,{AFTER}=9"))));
        }
    }

    #[test]
    fn a_quota_in_the_file_holds_restarts_back_while_it_is_the_one_that_applies() {
        use BrokerRelease::{V2_8, V3_0};
        for (release, rate, dynamic, blocks) in [
            (V2_8, "1000", None, true),
            (V2_8, NO_LIMIT, None, false),
            (V3_0, "1000", None, false),
            (V2_8, "1000", Some(("client-id", "producer_byte_rate")), false),
            (V2_8, "1000", Some(("user", "producer_byte_rate")), false),
            (V2_8, "1000", Some(("client-id", "consumer_byte_rate")), true),
        ] {
            let mut delta = MetadataDelta::new(&MetadataImage::empty());
            if let Some((kind, key)) = dynamic {
                let entity =
                    vec![QuotaEntityData { entity_type: kind.to_owned(), entity_name: None, ..Default::default() }];
                let record = ClientQuotaRecord { entity, key: key.to_owned(), value: 5.0, ..Default::default() };
                delta.replay(&record.into()).unwrap();
            }
            let image = Some(delta.apply(Position::START, TimestampMs(0)));
            let config = BrokerConfig::parse(&format!("broker.id=1\n{PRODUCER_QUOTA}={rate}")).unwrap();

            let mut by_answer = ClusterFacts { image, ..ClusterFacts::default() };
            let mut by_file = by_answer.clone();
            let mut settings = BrokerSettings::of(config.all());
            settings.release = Some(release);
            by_answer.brokers.settings.insert(NodeId(1), settings);
            by_file.brokers.releases.insert(NodeId(2), release);
            by_file.brokers.files.push(BrokerFile { name: "file".into(), config });

            for facts in [by_answer, by_file] {
                let expected = if blocks { vec!["QUOTA_LAPSES:1"] } else { Vec::new() };
                assert_eq!(list_needed_acceptances(&facts), expected, "{release} {rate} {dynamic:?}");
                assert!(static_quotas(&facts).iter().all(|finding| finding.remedy.contains("producer_byte_rate=1000")));
            }
        }
    }
}
