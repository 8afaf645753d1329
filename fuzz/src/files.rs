//! Files that operators and their tools write.

use kafka_config::kraft_mode::{find_refusals, in_kraft_mode};
use kafka_config::{BrokerConfig, Properties, jaas};
use metadata_core::id::NodeId;
use store_zk::backup::plan_restore;
use znodes::backup::ZkBackup;

use crate::FuzzTarget;
use crate::captures::read_files;

fn configurations() -> Vec<Vec<u8>> {
    read_files("testbench/configurations", "properties")
}

/// The input is a broker's configuration, which is also converted to KRaft mode.
pub(crate) const PROPERTIES: FuzzTarget = FuzzTarget {
    name: "properties",
    decode: |input| {
        let Ok(properties) = Properties::from_latin1(input) else { return };
        let text = properties.text();
        // Otherwise a value could add a setting to the file that `migrate` writes.
        assert!(
            Properties::from_latin1(text.as_bytes()).is_ok_and(|again| again.iter().eq(properties.iter())),
            "{text}"
        );
        let controller = Properties::new()
            .with("controller.quorum.voters", "3000@localhost:9093")
            .with("controller.listener.names", "CONTROLLER");
        if let Ok(config) = BrokerConfig::parse(&text) {
            drop((config.log_dirs(), config.min_in_sync(), config.advice()));
            drop(
                in_kraft_mode(config.id().unwrap_or(NodeId(1)), &config, &controller).map(|file| find_refusals(&file)),
            );
        }
    },
    seeds: configurations,
};

/// The input is a value of `sasl.jaas.config`.
pub(crate) const JAAS: FuzzTarget = FuzzTarget {
    name: "jaas",
    decode: |input| drop(str::from_utf8(input).map(jaas::parse)),
    seeds: || {
        let files = configurations().into_iter().flat_map(|file| Properties::from_latin1(&file));
        let values = |file: Properties| -> Vec<_> {
            file.iter().filter(|(key, _)| key.ends_with("sasl.jaas.config")).map(|(_, value)| value.into()).collect()
        };
        files.flat_map(values).collect()
    },
};

/// The input is a file of `zk2kraft tool backup`.
pub(crate) const BACKUPS: FuzzTarget = FuzzTarget {
    name: "backups",
    decode: |input| {
        let Some(backup) = str::from_utf8(input).ok().and_then(|text| ZkBackup::parse(text).ok()) else { return };
        assert!(ZkBackup::parse(&backup.to_text()).is_ok_and(|again| again == backup), "the backup has changed");
        let empty = ZkBackup { origin: backup.origin.clone(), znodes: Default::default() };
        drop((plan_restore(&backup, &empty, &[]), plan_restore(&empty, &backup, &[])));
        drop(backup.without_secrets());
    },
    seeds: || {
        let excerpts = |file: Vec<u8>| -> Vec<_> {
            let lines: Vec<_> = file.split_inclusive(|byte| *byte == b'\n').collect();
            lines[1..].chunks(8).map(|chunk| [&lines[..1], chunk].concat().concat()).collect()
        };
        read_files("libs/kafka/znodes/testdata/captured", "jsonl").into_iter().flat_map(excerpts).collect()
    },
};
