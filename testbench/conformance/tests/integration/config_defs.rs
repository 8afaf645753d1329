//! Checks that the configs in `libs/kafka/kafka-config/data/config-defs.tsv`, which the controller validates, are those of Kafka
//! 3.9. The documentation that Kafka's own classes print is the reference.

use std::collections::{BTreeMap, BTreeSet};

use checks::OLDEST_VERSIONS;
use kafka_config::kraft_mode::changed_defaults::CHANGED_DEFAULTS;
use kafka_config::kraft_mode::in_metadata::DROPPED_TOPIC_CONFIGS;
use kafka_config::kraft_mode::removed::{REMOVED, advice};
use testbed::kafka::{KafkaInstallation, KafkaProgram, TestedRelease};

const TABLE: &str = include_str!("../../../../libs/kafka/kafka-config/data/config-defs.tsv");

/// The end of each value in the documentation.
const ROW_END: &str = "</td></tr>";

/// A config in the documentation: name, type, default, valid values, and the first synonym.
type DocumentedConfig = [String; 5];

async fn print_documentation(release: TestedRelease, program: KafkaProgram) -> String {
    let kafka =
        tokio::task::spawn_blocking(move || KafkaInstallation::find(release, &|line| eprintln!("{line}")).unwrap());
    kafka.await.unwrap().run::<&str>(program, &[], "").await.unwrap()
}

/// The configs in the documentation of this program, sorted by name.
async fn documented(release: TestedRelease, program: KafkaProgram) -> Vec<DocumentedConfig> {
    let printed = print_documentation(release, program).await;
    // Each config has a heading, and a table with a row for each property.
    let mut told: Vec<DocumentedConfig> = printed.split("<h4><a id=\"").skip(1).map(config).collect();
    told.sort();
    told
}

fn config(html: &str) -> DocumentedConfig {
    let (name, rest) = html.split_once('"').unwrap();
    let row = |title: &str| {
        let row = rest.split_once(&format!("<tr><th>{title}:</th><td>"));
        row.map(|(_, rest)| rest.split_once(ROW_END).unwrap().0).unwrap_or_default()
    };
    // Numbers are followed by the same value in other units, in brackets.
    let default = row("Default").split(" (").next().unwrap();
    let synonym = match row("Server Default Property") {
        "null" => "",
        synonym => synonym,
    };
    [name, &row("Type").to_uppercase(), default, row("Valid Values"), synonym].map(str::to_owned)
}

/// The same configs in our table, sorted by name.
fn in_table(resource: &str) -> Vec<DocumentedConfig> {
    let mut told = Vec::new();
    for line in TABLE.lines().skip(1) {
        let columns: Vec<&str> = line.split('\t').collect();
        let &[of, name, config_type, default, valid, synonyms, mark] = columns.as_slice() else { panic!("{line}") };
        if of == resource && mark.is_empty() {
            let synonym = synonyms.split(',').next().unwrap();
            told.push([name, config_type, default, valid, synonym].map(str::to_owned));
        }
    }
    told.sort();
    told
}

/// Compares both line by line.
fn assert_same(documented: &[DocumentedConfig], in_table: &[DocumentedConfig]) {
    let differ = |these: &[DocumentedConfig], those: &[DocumentedConfig]| -> Vec<DocumentedConfig> {
        these.iter().filter(|told| !those.contains(told)).cloned().collect()
    };
    let [only_kafka, only_table] = [differ(documented, in_table), differ(in_table, documented)];
    assert!(only_kafka.is_empty() && only_table.is_empty(), "Kafka: {only_kafka:#?}, the table: {only_table:#?}");
    assert_eq!(documented.len(), in_table.len());
}

#[tokio::test]
async fn configs_of_topics_are_those_that_kafka_documents() {
    let documented = documented(TestedRelease::V3_9, KafkaProgram::TopicConfigs).await;
    assert_eq!(documented.len(), 36);
    assert_same(&documented, &in_table("topic"));
}

#[tokio::test]
async fn configs_of_brokers_are_those_that_kafka_documents() {
    let documented = documented(TestedRelease::V3_9, KafkaProgram::BrokerConfigs).await;
    assert_eq!(documented.len(), 315);
    assert_same(&documented, &in_table("broker"));
}

/// If this fails for a new release, find the replacement of the removed setting in the release notes, and add it to the
/// table.
#[tokio::test]
async fn what_kafka_4_no_longer_knows_is_named_with_what_takes_its_place() {
    let [old, new] =
        [TestedRelease::V3_9, TestedRelease::V4].map(|release| documented(release, KafkaProgram::BrokerConfigs));
    let names = |configs: Vec<DocumentedConfig>| configs.into_iter().map(|[name, ..]| name).collect::<BTreeSet<_>>();
    let old = names(old.await);
    let new = names(new.await);
    let unnamed: Vec<_> = old.difference(&new).filter(|name| advice(name, "").is_none()).collect();
    assert!(unnamed.is_empty(), "Kafka 4 does not know these, and the table has nothing of them: {unnamed:#?}");
    // It still accepts the old name of the id.
    let known = REMOVED.iter().map(|removed| removed.name).filter(|name| *name != "broker.id" && new.contains(*name));
    let known: Vec<_> = known.collect();
    assert!(known.is_empty(), "according to the table Kafka 4 does not know these, but it does: {known:#?}");
}

#[tokio::test]
async fn the_dropped_topic_configs_are_those_that_kafka_4_no_longer_documents() {
    let new = documented(TestedRelease::V4, KafkaProgram::TopicConfigs).await;
    let mut dropped = Vec::new();
    for [name, ..] in in_table("topic") {
        if !new.iter().any(|row| row[0] == name) {
            dropped.push(name);
        }
    }
    assert_eq!(dropped, DROPPED_TOPIC_CONFIGS);
}

/// If this fails for a new release, decide whether the new default takes anything away, and add it to the table.
#[tokio::test]
async fn every_default_that_kafka_4_has_changed_is_kept_or_explained() {
    let [old, new] =
        [TestedRelease::V3_9, TestedRelease::V4].map(|release| documented(release, KafkaProgram::BrokerConfigs));
    let (old, new) = tokio::join!(old, new);
    let changed = old.iter().filter_map(|[name, _, before, ..]| {
        let [_, _, now, ..] = new.iter().find(|row| row[0] == *name)?;
        (before != now).then_some([name.as_str(), before, now])
    });
    assert_eq!(changed.collect::<Vec<_>>(), CHANGED_DEFAULTS.map(|default| [default.name, default.old, default.new]));
}

#[tokio::test]
async fn the_versions_that_kafka_4_refuses_are_those_that_it_no_longer_documents() {
    let oldest_versions = async |release| {
        let printed = print_documentation(release, KafkaProgram::Protocol).await;
        let mut oldest = BTreeMap::new();
        for (before, after) in printed.lines().filter_map(|line| line.split_once(" Request (Version: ")) {
            let version: i16 = after.split(')').next().unwrap().parse().unwrap();
            oldest.entry(before.rsplit('>').next().unwrap().to_owned()).or_insert(version);
        }
        oldest
    };
    let (old, new) = tokio::join!(oldest_versions(TestedRelease::V3_9), oldest_versions(TestedRelease::V4));
    // Share groups were a preview in 3.9, which brokers on ZooKeeper never served.
    let raised = new
        .iter()
        .filter(|(name, version)| old.get(*name).is_some_and(|former| former < version) && !name.starts_with("Share"));
    assert_eq!(raised.map(|(name, version)| (name.as_str(), *version)).collect::<Vec<_>>(), OLDEST_VERSIONS);
}
