//! What a switch does to a broker's log directories, whether we make it or the operator does.

use std::time::Duration;

use rollout::contract::BROKER;
use rollout::port::{SwitchOrder, SwitchOutcome, SwitchTarget};
use tokio::time::Instant;

use super::*;
use metadata_core::proof_topics::PROOF_TOPIC_PREFIX;

const METADATA_LOG: &str = "logs/__cluster_metadata-0";

fn run_with_both(case: impl AsyncFn(&LocalMachine<'_>) -> Result<(), Failure>) {
    for choice in [ChangerChoice::RootShell, ChangerChoice::Operator] {
        assert_eq!(run_with(choice, &case), Ok(()), "{choice:?}");
    }
}

fn append(file: &ConfigFile, line: &str) -> ConfigFile {
    ConfigFile::new([file.to_bytes(), format!("{line}\n").into_bytes()].concat())
}

pub(super) fn convert(file: &ConfigFile) -> ConfigFile {
    append(file, "process.roles=broker")
}

impl LocalMachine<'_> {
    fn write(&self, name: &str, text: &str) {
        let path = self.root.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.root.join(name)).unwrap()
    }

    fn has(&self, name: &str) -> bool {
        self.root.join(name).exists()
    }

    fn add_second_disk(&self) {
        run_shell(self.root, "mkdir more; echo log.dirs=$PWD/logs,$PWD/more >>broker.properties");
    }

    /// Returns whether the broker was launched.
    async fn switch(&self, target: SwitchTarget) -> Result<bool, Failure> {
        let state = self.brokers.read_state(BROKER).await?;
        let new_file = match (&target, &state.unused_file) {
            (SwitchTarget::ZooKeeperMode, Some(own)) => own.file.clone(),
            (_, Some(_)) => state.file.clone(),
            (_, None) => convert(&state.file),
        };
        let switch = self.brokers.prepare_switch(BROKER, SwitchOrder::new(target, &state, new_file)).await?;
        Ok(switch.run(Instant::now() + Duration::from_secs(600)).await? == SwitchOutcome::Launched)
    }

    async fn migrate(&self) -> Result<(), Failure> {
        assert!(self.switch(SwitchTarget::KraftMode { with_agent: false, replicas_to_check: [].into() }).await?);
        Ok(())
    }
}

#[test]
fn an_empty_replica_of_the_proof_that_was_set_aside_neither_stays_nor_blocks_the_way_back() {
    let proof = format!("logs/{PROOF_TOPIC_PREFIX}1-0.ID");
    for (replica, messages, is_kept, is_refused) in [
        (format!("{proof}-stray"), "", false, false),
        (format!("{proof}-stray"), "message", true, true),
        (proof.clone(), "", true, false),
        ("logs/orders-0.ID-stray".to_owned(), "", true, true),
    ] {
        run_with_both(async |machine| {
            machine.migrate().await?;
            machine.write(&format!("{replica}/0.log"), messages);
            let is_back = machine.switch(SwitchTarget::ZooKeeperMode).await?;
            assert_eq!((machine.has(&replica), !is_back), (is_kept, is_refused), "{replica} with {messages:?}");
            Ok(())
        });
    }
}

#[test]
fn such_a_replica_does_not_outlast_the_migration_either() {
    run_with_both(async |machine| {
        let strays = [PROOF_TOPIC_PREFIX, "orders"].map(|topic| format!("logs/{topic}1-0.ID-stray"));
        machine.migrate().await?;
        for stray in &strays {
            machine.write(&format!("{stray}/0.log"), "");
        }
        machine.brokers.tidy_up_after_migration(BROKER).await?;
        assert_eq!(strays.map(|stray| machine.has(&stray)), [false, true]);
        assert!(!machine.has("own-1/migration") && machine.has("own-1/server.properties"));
        Ok(())
    });
}

#[test]
fn a_broker_that_loses_a_topic_id_while_it_stops_keeps_its_old_file() {
    for (is_lost, replica, is_switched) in [(false, "a-0", true), (true, "a-0", false), (true, "b-0", true)] {
        run_with_both(async |machine| {
            machine.add_second_disk();
            machine.write("logs/a-0/partition.metadata", "id");
            if is_lost {
                machine.write("server", &format!("{SERVER}\nrm -f logs/a-0/partition.metadata"));
            }
            let target = SwitchTarget::KraftMode { with_agent: false, replicas_to_check: [replica.to_owned()].into() };
            assert_eq!(machine.switch(target).await?, is_switched, "{replica}");
            assert_eq!(machine.has("own-1/server.properties"), is_switched);
            Ok(())
        });
    }
}

#[test]
fn only_a_broker_in_kraft_mode_has_the_old_release_locked_out() {
    run_with_both(async |machine| {
        machine.write("logs/meta.properties", "broker.id=1\nversion=0\n");
        assert!(machine.brokers.lock_out_zookeeper_mode(BROKER).await.is_err());
        assert_eq!(machine.read("logs/meta.properties"), "broker.id=1\nversion=0\n");
        machine.migrate().await?;
        machine.brokers.lock_out_zookeeper_mode(BROKER).await?;
        assert_eq!(machine.read("logs/meta.properties"), "node.id=1\nversion=1\n");
        Ok(())
    });
}

#[test]
fn a_broker_that_zookeeper_would_not_serve_is_not_stopped_but_is_started_if_it_is_down() {
    run_with_both(async |machine| {
        machine.migrate().await?;
        machine.write("probe", "fails\tz:2181\tis down\n");
        assert!(!machine.switch(SwitchTarget::ZooKeeperMode).await?);
        assert_eq!((machine.count_stops(), machine.runs_new_release()), (1, true));

        run_shell(machine.root, "sh server stop broker");
        assert!(machine.switch(SwitchTarget::ZooKeeperMode).await?);
        Ok(())
    });
}

#[test]
fn a_broker_that_was_switched_before_gets_a_new_metadata_log() {
    run_with_both(async |machine| {
        machine.migrate().await?;
        machine.write(&format!("{METADATA_LOG}/0.log"), "");
        machine.migrate().await?;
        assert!(!machine.has(METADATA_LOG));
        Ok(())
    });
}

#[test]
fn a_way_back_leaves_the_same_meta_properties_on_every_disk_unless_the_broker_has_migration_settings() {
    for (has_migration_settings, expected) in [
        (false, ["broker.id=1\nversion=0\n"; 2]),
        (true, ["broker.id=1\ndirectory.id=0\nversion=0\n", "broker.id=1\ndirectory.id=1\nversion=0\n"]),
    ] {
        run_with_both(async |machine| {
            machine.add_second_disk();
            let flag = format!("zookeeper.metadata.migration.enable={has_migration_settings}");
            machine.write_file(&append(&machine.brokers.read_state(BROKER).await?.file, &flag));
            machine.migrate().await?;
            machine.write("logs/meta.properties", "broker.id=1\ndirectory.id=0\nversion=0\n");
            machine.write("more/meta.properties", "node.id=1\ndirectory.id=1\nversion=1\n");
            assert!(machine.switch(SwitchTarget::ZooKeeperMode).await?);
            assert_eq!(["logs", "more"].map(|disk| machine.read(&format!("{disk}/meta.properties"))), expected);
            Ok(())
        });
    }
}

#[test]
fn a_way_back_deletes_the_metadata_log_and_never_a_topic_of_that_name() {
    for (id, records, is_kept) in [
        (None, "", false),
        (None, "messages", true),
        (Some("AAAAAAAAAAAAAAAAAAAAAQ"), "metadata", false),
        (Some("px2T8tQaQtyku9b1moS7dQ"), "", true),
    ] {
        run_with_both(async |machine| {
            machine.migrate().await?;
            machine.write(&format!("{METADATA_LOG}/0.log"), records);
            if let Some(id) = id {
                machine.write(&format!("{METADATA_LOG}/partition.metadata"), &format!("version: 0\ntopic_id: {id}"));
            }
            assert!(machine.switch(SwitchTarget::ZooKeeperMode).await?);
            assert_eq!(machine.has(METADATA_LOG), is_kept, "{id:?}");
            Ok(())
        });
    }
}
