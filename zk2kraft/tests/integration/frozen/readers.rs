//! The product's readers, with their results in a form that a test can spell out.

use std::fs;
use std::path::{Path, PathBuf};

use async_trait::async_trait;
use controller_engine::testkit::{StoppedLog, read_takeover_order};
use deployment::controller_client::ControllerClient;
use deployment::ports::ServerPorts;
use deployment::setup::{MigrationFolder, MigrationSetup};
use diagnostics::Failure;
use metadata_core::id::{Position, TimestampMs};
use metadata_core::image::{MetadataDelta, MetadataImage};
use metadata_core::metadata_version::MetadataVersion;
use preflight::SetupInspector;
use restart_control::roll::RollLedger;
use rollout::port::OperatorConsole;
use rollout::{MigrationRoute, Rollout, RolloutOptions, RolloutPorts};
use serde_json::Value;
use znodes::backup::ZkBackup;
use znodes::import::{ImportContext, import_tree};

use super::FrozenCopy;
use super::answers::assert_fields_are_kept;

/// A line for each topic, config, ACL, SCRAM credential and quota. ACLs and mechanisms have Kafka's codes.
pub(super) fn describe_metadata(image: &MetadataImage) -> Vec<String> {
    let mut lines = Vec::new();
    for (name, id) in image.topics().iter_by_name() {
        lines.push(format!("topic {name}: {} partitions", image.topics().partitions(id).count()));
    }
    for (resource, entries) in image.configs() {
        lines.extend(entries.0.iter().map(|(key, value)| format!("config of {}: {key}={value}", resource.name)));
    }
    for (_, entry) in image.acls().iter() {
        let pattern = &entry.pattern;
        let codes = [pattern.resource_type, pattern.pattern_type, entry.operation, entry.permission_type];
        lines.push(format!("ACL on {}: {} at {}, {codes:?}", pattern.name, entry.principal, entry.host));
    }
    for (key, credential) in image.scram() {
        lines.push(format!(
            "SCRAM user {}: mechanism {}, {} iterations",
            key.user, key.mechanism, credential.iterations
        ));
    }
    for (entity, quotas) in image.quotas() {
        lines.extend(quotas.iter().map(|(key, value)| format!("quota of {:?}: {key}={}", entity.0, value.0)));
    }
    lines
}

/// A line for each partition of a topic.
pub(super) fn describe_partitions(image: &MetadataImage, topic: &str) -> Vec<String> {
    let id = image.topics().id(topic).unwrap();
    let mut lines = Vec::new();
    for (number, partition) in image.topics().partitions(id) {
        let [replicas, isr] =
            [&partition.replicas, &partition.isr].map(|ids| Vec::from_iter(ids.iter().map(|id| id.0)));
        let leader = partition.leader.unwrap();
        lines
            .push(format!("{id}-{number}: {replicas:?}, ISR {isr:?}, leader {leader} in {}", partition.leader_epoch.0));
    }
    lines
}

/// A backup, and the metadata that a migration would copy from it.
pub(super) fn import_backup(file: &Path) -> (ZkBackup, MetadataImage) {
    let backup = preflight::backup::open(file).unwrap();
    let context = ImportContext { secret: None, metadata_version: MetadataVersion::V3_9_IV0 };
    let (records, _) = import_tree(&backup.znodes(), context).unwrap();
    let mut delta = MetadataDelta::new(&MetadataImage::empty());
    for record in &records {
        delta.replay(&record.record).unwrap();
    }
    (backup, delta.apply(Position::START, TimestampMs(0)))
}

/// Each different order to take over that the quorum has had, oldest first.
pub(super) fn list_orders(log: &StoppedLog) -> Vec<Value> {
    let orders = log.memberships.iter().filter_map(|quorum| quorum.order.as_ref());
    let mut orders = Vec::from_iter(orders.map(|order| read_takeover_order(order).unwrap()));
    orders.dedup();
    orders
}

/// Each different state of the permits that the quorum has had, oldest first.
pub(super) fn list_permits(log: &StoppedLog) -> Vec<String> {
    let mut states = Vec::new();
    for text in log.memberships.iter().filter_map(|quorum| quorum.ledger.as_ref()) {
        let ledger = RollLedger::parse(text.as_str().as_bytes()).unwrap();
        let holders = ledger.holders().into_iter().map(|(id, holder)| format!("broker {id} for {holder}"));
        states.push(format!("{:?}: {}", ledger.direction(), Vec::from_iter(holders).join(", ")));
    }
    states.dedup();
    states
}

/// A line for each step in an audit log.
pub(super) fn describe_audit_log(file: PathBuf) -> Vec<String> {
    let entries = controller_engine::audit::read(&[file]).unwrap().into_iter();
    entries
        .map(|step| format!("{}: {} {:?}, {}", step.operator, step.command, step.brokers, step.result.unwrap()))
        .collect()
}

/// Opens an operator's folder as every command does.
pub(super) fn open_setup(path: &Path) -> MigrationSetup {
    let folder = MigrationFolder::at(path);
    let file = folder.read().unwrap().unwrap();
    MigrationSetup { missing: folder.complete_secrets(&file).unwrap(), folder, file }
}

/// The entries of the record that a command makes of the operator's folder. No machine is contacted.
pub(super) fn read_record_entries(setup: &MigrationSetup) -> Result<Vec<Value>, Failure> {
    let servers = ServerPorts::of(setup);
    let ports = RolloutPorts {
        brokers: &*servers.brokers,
        controllers: &*servers.controllers,
        leader: &ControllerClient::new(&setup.file),
        cluster: &SetupInspector::new(setup),
        console: &RecordFolder(&setup.folder),
    };
    let record = Rollout::new(MigrationRoute::default(), RolloutOptions::default(), ports).read_folder_record()?;
    let file: Value = serde_json::from_slice(&record.to_json()?).unwrap();
    Ok(file["entries"].as_array().unwrap().clone())
}

/// Checks that these entries have all that is in the files of the folder `clients`.
pub(super) fn assert_clients_are_kept(entries: &[Value], copy: &FrozenCopy, clients: &str) {
    let find = |kind: &str, keys: &[(&str, Value)]| {
        let mut of_kind = entries.iter().map(|entry| &entry[kind]);
        of_kind.find(|entry| keys.iter().all(|(key, value)| entry[key] == *value)).unwrap_or(&Value::Null)
    };
    for path in fs::read_dir(copy.open_in(clients, &[])).unwrap().map(|file| file.unwrap().path()) {
        let name = path.file_stem().unwrap().to_str().unwrap();
        let frozen = copy.read_json(&format!("{clients}/{name}.json"));
        match Vec::from_iter(name.split('-'))[..] {
            ["broker", id, "before"] => {
                for moment in ["first", "last"] {
                    let entry = find("baseline", &[("broker", id.parse().unwrap()), ("moment", moment.into())]);
                    assert_fields_are_kept(&frozen[moment], &entry["reading"]);
                }
            }
            // That broker has not been read in KRaft mode.
            ["broker", _, "after"] if frozen["process"] == "" => {
                assert_eq!(frozen["current"]["counted_for"]["secs"], 0)
            }
            ["broker", id, "after"] => {
                let entry = find("tally", &[("broker", id.parse().unwrap()), ("process", frozen["process"].clone())]);
                assert_fields_are_kept(&frozen["current"], &entry["tally"]);
            }
            _ => {
                for (host, counts) in frozen.as_object().unwrap() {
                    assert_fields_are_kept(
                        counts,
                        &find("controller_counts", &[("host", host.as_str().into())])["counts"],
                    );
                }
            }
        }
    }
}

/// A console that has nothing but the files of the folder.
struct RecordFolder<'a>(&'a MigrationFolder);

#[async_trait(?Send)]
impl OperatorConsole for RecordFolder<'_> {
    fn read_folder_file(&self, name: &str) -> Result<Option<Vec<u8>>, Failure> {
        self.0.read_nested(name)
    }

    fn name_run(&self) -> String {
        self.name_operator()
    }

    fn name_operator(&self) -> String {
        "test".to_owned()
    }

    fn read_clock(&self) -> TimestampMs {
        TimestampMs(0)
    }

    fn print(&self, line: &str) {
        panic!("reading has printed {line}");
    }

    fn print_event(&self, line: &str) {
        self.print(line);
    }

    async fn confirm(&self, question: &str, _: &'static str) -> Result<(), Failure> {
        panic!("reading has asked {question}");
    }

    async fn wait_for_interrupt(&self) {
        std::future::pending().await
    }

    fn save_report(&self, _: &str) -> Result<String, Failure> {
        panic!("reading has saved a report");
    }

    fn save_audit_log(&self, _: &[u8]) -> Result<(), Failure> {
        panic!("reading has saved an audit log");
    }

    fn save_folder_file(&self, name: &str, _: &[u8]) -> Result<(), Failure> {
        panic!("reading has saved {name}");
    }
}
