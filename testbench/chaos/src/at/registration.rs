//! Live brokers that then leave: each is registered once and fenced once, no matter which controller dies in between.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use control_protocol::explain_store_error;
use data_directory::on_disk::LogOnDisk;
use diagnostics::Failure;
use kafka_log::{DumpItem, LogDump, RecordContent};
use metadata_core::id::NodeId;
use metadata_core::record::MetadataRecord;
use stand_ins::seed::{ClusterBlueprint, HeldBrokers};
use testbed::subprocess::{RUN_MAX, end};
use tokio::process::Child;
use zk_session::config::ZkSettings;

use super::life::{ClusterLife, LifeEnd};
use crate::ChaosArgs;
use crate::end_state::EndState;

/// Pause between two polls of the log.
const POLL: Duration = Duration::from_millis(50);

impl ClusterLife {
    /// Registers the seed's brokers in ZooKeeper, as if they were running.
    pub(super) async fn hold_brokers(&mut self, args: &ChaosArgs) -> Result<(), Failure> {
        let blueprint = ClusterBlueprint::new(args.cluster()).map_err(|error| Failure::usage(error.to_string()))?;
        let settings = ZkSettings::load(&self.cluster.config)
            .map_err(|error| Failure::failed("the configuration can't be used").because(&error))?;
        let connector = settings.client.connector()?;
        let brokers = blueprint.brokers().collect();
        self.held = Some(HeldBrokers::register(connector.as_ref(), brokers, settings.secure_acls).await?);
        Ok(())
    }

    /// Removes the brokers once they are registered, if they are still there, and waits until the controller has fenced
    /// them. Fails when the controller dies.
    pub(super) async fn fence(&mut self, controller: &mut Child) -> Result<(), Failure> {
        if let Some(held) = self.held.take() {
            let registered = self.wait_for_all_brokers(controller, false).await;
            held.release().await;
            registered?;
        }
        self.wait_for_all_brokers(controller, true).await
    }

    /// Waits until the log has brokers, and all of them are fenced, or none of them is.
    async fn wait_for_all_brokers(&self, controller: &mut Child, fenced: bool) -> Result<(), Failure> {
        let deadline = Instant::now() + RUN_MAX;
        loop {
            let image = LogOnDisk::read(&self.cluster.data_dir, None)?.image;
            let mut brokers = image.cluster().brokers().peekable();
            if brokers.peek().is_some() && brokers.all(|(_, broker)| broker.fenced == fenced) {
                return Ok(());
            }
            let ended =
                controller.try_wait().map_err(|error| Failure::failed("can't watch migrate").because(&error))?;
            if let Some(status) = ended {
                return Err(Failure::failed("migrate ended unexpectedly").why(status.to_string()));
            }
            if Instant::now() > deadline {
                let what =
                    if fenced { "stopped brokers are never fenced" } else { "live brokers are never registered" };
                return Err(Failure::failed(what));
            }
            tokio::time::sleep(POLL).await;
        }
    }

    pub(super) async fn end_fenced(&mut self) -> Result<LifeEnd, Failure> {
        let mut controller = self.cluster.start_and_compare().await?;
        let fenced = self.fence(&mut controller).await;
        let counts = match fenced {
            Ok(()) => self.cluster.verify().await,
            Err(failure) => Err(failure),
        };
        end(&mut controller).await;
        let counts = counts?;
        let state = EndState::read(&self.cluster.config, &self.cluster.data_dir).await?;
        let written = RegistrationCounts::read(&self.cluster.data_dir)?;
        Ok(LifeEnd { broken: written.broken(state.image().cluster().brokers().map(|(id, _)| id)), state, counts })
    }
}

/// How often the log registers and fences each broker.
#[derive(Debug, Default)]
struct RegistrationCounts(BTreeMap<NodeId, (u32, u32)>);

impl RegistrationCounts {
    fn read(data_dir: &Path) -> Result<Self, Failure> {
        let mut written = Self::default();
        for item in LogDump::open(&data_dir.join("__cluster_metadata-0")).map_err(explain_store_error)? {
            if let DumpItem::Batch(batch) = item.map_err(explain_store_error)? {
                for record in &batch.records {
                    if let Ok(RecordContent::Metadata(record)) = &record.content {
                        written.count(&record.record);
                    }
                }
            }
        }
        Ok(written)
    }

    fn count(&mut self, record: &MetadataRecord) {
        match record {
            MetadataRecord::RegisterBroker(registration) => self.0.entry(registration.broker_id).or_default().0 += 1,
            MetadataRecord::FenceBroker(fencing) => self.0.entry(fencing.id).or_default().1 += 1,
            MetadataRecord::BrokerRegistrationChange(change) if change.fenced == 1 => {
                self.0.entry(change.broker_id).or_default().1 += 1;
            }
            _ => {}
        }
    }

    /// Every broker in the image must have been registered once and fenced once.
    fn broken(&self, brokers: impl Iterator<Item = NodeId>) -> Vec<String> {
        let counted = brokers.map(|id| (id, self.0.get(&id).copied().unwrap_or_default()));
        let broken = counted.filter(|(_, times)| *times != (1, 1));
        broken
            .map(|(id, (registered, fenced))| {
                format!("broker {id} was registered {registered} times and fenced {fenced} times instead of once each")
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::record::{FenceBrokerRecord, RegisterBrokerRecord};

    use super::*;

    #[test]
    fn a_broker_that_is_registered_twice_or_never_fenced_is_named() {
        let mut written = RegistrationCounts::default();
        let register = |id| RegisterBrokerRecord { broker_id: NodeId(id), ..Default::default() }.into();
        let fence = |id| FenceBrokerRecord { id: NodeId(id), ..Default::default() }.into();
        for record in [register(1), fence(1), register(2), register(2), fence(2), register(3)] {
            written.count(&record);
        }
        let broken = written.broken([1, 2, 3].map(NodeId).into_iter());
        assert_eq!(broken.len(), 2, "{broken:?}");
        assert!(broken[0].starts_with("broker 2 was registered 2 times") && broken[1].contains("fenced 0 times"));
    }
}
