//! Faults and incidents, as they happen to one cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use cluster::wait_until;
use diagnostics::Failure;
use serde_json::{Value, json};
use testbed::kafka::PartitionMetadata;
use tokio::time::sleep;
use zk_session::{ZkAcl, ZkOp};

use super::history::{BROKERS, BrokerFault, TwinStage};
use super::request::TwinRequest;
use super::side::TwinCluster;

/// How long a broker in KRaft mode takes to tell its controller on which disk a replica is (`AssignmentsManager`).
const DISKS_REPORTED_WITHIN: Duration = Duration::from_millis(1_500);

/// A fault that has not been healed yet.
pub(super) struct ActiveFault {
    pub(super) broker: i32,
    pub(super) kind: BrokerFault,
    /// The replicas on a failed disk, as `TOPIC-PARTITION`.
    on_failed_disk: BTreeSet<String>,
}

impl ActiveFault {
    /// Whether clients are no longer to see this broker.
    pub(super) fn hides(&self, broker: i32) -> bool {
        self.broker == broker && self.kind != BrokerFault::FailedDisk
    }

    /// Whether this broker's replica of a partition is out of order.
    pub(super) fn affects(&self, broker: i32, partition: &PartitionMetadata) -> bool {
        self.hides(broker) || self.broker == broker && self.on_failed_disk.contains(&directory_name(partition))
    }
}

/// The lengths of a broker's segments at a moment when they count as synced.
pub(super) struct SyncedLogs(BTreeMap<PathBuf, u64>);

fn directory_name(partition: &PartitionMetadata) -> String {
    format!("{}-{}", partition.topic, partition.partition)
}

fn list_entries(folder: &Path) -> Result<Vec<PathBuf>, Failure> {
    let paths =
        fs::read_dir(folder).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect::<io::Result<_>>());
    paths.map_err(|error| Failure::failed(format!("can't read {}", folder.display())).because(&error))
}

/// Deletes what a log directory has, except for its identity.
fn empty_directory(log_dir: &Path) -> Result<(), Failure> {
    for path in list_entries(log_dir)?.iter().filter(|path| !path.ends_with("meta.properties")) {
        if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) }
            .map_err(Failure::unwritten(path))?;
    }
    Ok(())
}

impl TwinCluster<'_> {
    /// `assigned` are the partitions that have the same replicas in both clusters.
    pub(super) async fn begin_fault(
        &mut self,
        broker: i32,
        kind: BrokerFault,
        assigned: &[PartitionMetadata],
    ) -> Result<(), Failure> {
        let mut on_failed_disk = BTreeSet::new();
        match kind {
            BrokerFault::Stopped => self.broker(broker).stop().await?,
            BrokerFault::Killed | BrokerFault::Emptied => self.kill_broker(broker).await?,
            BrokerFault::Paused => self.broker(broker).signal("STOP")?,
            BrokerFault::CutOffFromZooKeeper => self.broker(broker).link.cut(),
            BrokerFault::CutOffOneWay => {
                // Otherwise each new connection would renew the session.
                self.broker(broker).link.proxy.set_refusing(true);
                self.broker(broker).link.proxy.set_holding_requests(true);
            }
            BrokerFault::FailedDisk => on_failed_disk = self.fail_disk(broker, assigned).await?,
        }
        self.has_lost_replicas |= matches!(kind, BrokerFault::Emptied | BrokerFault::FailedDisk);
        self.fault = Some(ActiveFault { broker, kind, on_failed_disk });
        Ok(())
    }

    pub(super) async fn heal(&mut self) -> Result<(), Failure> {
        let Some(ActiveFault { broker, kind, .. }) = self.fault.take() else { return Ok(()) };
        match kind {
            BrokerFault::Paused => return self.broker(broker).signal("CONT"),
            BrokerFault::CutOffFromZooKeeper | BrokerFault::CutOffOneWay => {
                let link = &self.broker(broker).link;
                link.proxy.cut_all();
                link.proxy.set_holding_requests(false);
                link.heal();
                return Ok(());
            }
            BrokerFault::Stopped | BrokerFault::Killed => {}
            BrokerFault::Emptied => {
                for dir in &self.broker(broker).log_dirs {
                    empty_directory(dir)?;
                }
            }
            BrokerFault::FailedDisk => {
                self.broker(broker).stop().await?;
                let disk = self.broker(broker).log_dirs[1].clone();
                let replaced = fs::remove_file(&disk).and_then(|()| fs::rename(disk.with_extension("failed"), &disk));
                replaced.map_err(Failure::unwritten(&disk))?;
                empty_directory(&disk)?;
            }
        }
        self.start_broker(broker).await
    }

    /// Whether a broker has lost its session, and will come back as the same process.
    pub(super) fn has_unreachable_broker(&self) -> bool {
        let kinds = [BrokerFault::Paused, BrokerFault::CutOffFromZooKeeper, BrokerFault::CutOffOneWay];
        self.fault.as_ref().is_some_and(|fault| kinds.contains(&fault.kind))
    }

    async fn kill_broker(&mut self, id: i32) -> Result<(), Failure> {
        self.cluster.brokers[id.cast_unsigned() as usize].kill(&self.cluster.zookeeper).await
    }

    /// Returns the replicas that were on the disk. Each broker distributes them in its own order, so they are moved
    /// first: those of even partitions to the second disk, which fails.
    async fn fail_disk(&mut self, broker: i32, assigned: &[PartitionMetadata]) -> Result<BTreeSet<String>, Failure> {
        let disks = self.broker(broker).log_dirs.clone();
        let mut wanted = Vec::new();
        for moved in assigned.iter().filter(|partition| partition.replicas.contains(&broker)) {
            let disk = &disks[usize::from(moved.partition % 2 == 0)];
            let topic = moved.topic.clone();
            let directory = disk.display().to_string();
            self.require(&TwinRequest::MoveReplica { topic, partition: moved.partition, broker, directory }).await?;
            wanted.push(disk.join(directory_name(moved)));
        }
        wait_until("the replicas are on their disks", async || wanted.iter().all(|dir| dir.exists())).await?;
        sleep(DISKS_REPORTED_WITHIN).await;
        let disk = &disks[1];
        let paths = list_entries(&disks[1])?;
        fs::rename(disk, disk.with_extension("failed"))
            .and_then(|()| fs::write(disk, ""))
            .map_err(Failure::unwritten(disk))?;
        let replicas = paths.iter().filter_map(|path| Some(path.file_name()?.to_str()?.to_owned()));
        Ok(replicas.collect())
    }

    fn list_segments(&mut self, broker: i32, of: &[PartitionMetadata]) -> Result<Vec<PathBuf>, Failure> {
        let mut files = Vec::new();
        for partition in of.iter().filter(|partition| partition.replicas.contains(&broker)) {
            files.extend(list_entries(&self.broker(broker).find_replica_dir(&directory_name(partition))?)?);
        }
        files.retain(|file| file.extension().is_some_and(|extension| extension == "log"));
        Ok(files)
    }

    pub(super) fn note_synced(&mut self, broker: i32, assigned: &[PartitionMetadata]) -> Result<SyncedLogs, Failure> {
        let length = |file: PathBuf| Ok((file.clone(), fs::metadata(&file).map_err(Failure::unwritten(&file))?.len()));
        Ok(SyncedLogs(self.list_segments(broker, assigned)?.into_iter().map(length).collect::<Result<_, Failure>>()?))
    }

    /// Kills a broker, cuts off what it has written since `synced`, and starts it again.
    pub(super) async fn cut_power(
        &mut self,
        broker: i32,
        assigned: &[PartitionMetadata],
        synced: SyncedLogs,
        is_unseen: bool,
    ) -> Result<(), Failure> {
        let is_unseen = is_unseen && self.stage >= TwinStage::TAKEN_OVER;
        if is_unseen {
            self.cluster.controllers.kill();
        }
        self.kill_broker(broker).await?;
        for segment in self.list_segments(broker, assigned)? {
            let length = synced.0.get(&segment).copied().unwrap_or(0);
            let file = fs::OpenOptions::new().write(true).open(&segment);
            file.and_then(|file| file.set_len(length)).map_err(Failure::unwritten(&segment))?;
        }
        self.launch_broker(broker)?;
        if is_unseen {
            if !self.stage.runs_in_kraft_mode(broker) {
                let znode = self.broker(broker).znode();
                wait_until("the broker is back in ZooKeeper", async || self.cluster.zookeeper.has(&znode).await)
                    .await?;
            }
            self.restart_controller(&[]).await?;
        }
        self.broker(broker).wait_until_started().await
    }

    /// Returns whether `/controller` could be deleted.
    pub(super) async fn replace_controller(&mut self) -> Result<bool, Failure> {
        let is_deleted = self.cluster.zookeeper.write(vec![ZkOp::delete("/controller", None)]).await.is_ok();
        if self.stage < TwinStage::TAKEN_OVER {
            self.wait_until_a_broker_is_controller().await?;
        } else {
            self.restart_controller(&[]).await?;
        }
        Ok(is_deleted)
    }

    pub(super) async fn force_election(&mut self) -> Result<(), Failure> {
        self.cluster.zookeeper.delete_controller().await?;
        self.wait_until_a_broker_is_controller().await
    }

    async fn wait_until_a_broker_is_controller(&self) -> Result<(), Failure> {
        let is_a_broker = async || self.cluster.is_governed_by_broker().await;
        wait_until("a broker is the controller", is_a_broker).await
    }

    /// Lets the sessions of the brokers from `first` on expire.
    pub(super) async fn expire_sessions(&mut self, first: i32) -> Result<(), Failure> {
        for id in first..BROKERS {
            self.broker(id).link.cut();
        }
        let are_gone = async || {
            let ids = self.cluster.zookeeper.list_children("/brokers/ids").await;
            ids.is_ok_and(|ids| (first..BROKERS).all(|id| !ids.contains(&id.to_string())))
        };
        wait_until("the sessions have expired", are_gone).await?;
        for id in first..BROKERS {
            self.broker(id).link.heal();
        }
        for id in first..BROKERS {
            let znode = self.broker(id).znode();
            wait_until("the brokers are back in ZooKeeper", async || self.cluster.zookeeper.has(&znode).await).await?;
        }
        Ok(())
    }

    /// Restarts a broker while ZooKeeper gets no request from the controllers.
    pub(super) async fn restart_while_controllers_are_cut_off(&mut self, broker: i32) -> Result<(), Failure> {
        self.cluster.controllers.link.proxy.set_holding_requests(true);
        self.broker(broker).stop().await?;
        self.start_broker(broker).await?;
        self.cluster.controllers.link.proxy.set_holding_requests(false);
        Ok(())
    }

    /// Writes a request into ZooKeeper. Returns its znode if only a controller in ZooKeeper mode carries it out.
    pub(super) async fn write_as_old_tool(&self, request: &TwinRequest) -> Result<Option<String>, Failure> {
        let create = |path: &str, data: Value| ZkOp::create(path, data.to_string(), ZkAcl::world_all());
        let (operations, ignored) = match request {
            TwinRequest::CreateTopic { topic, assignment, .. } => {
                let partitions: BTreeMap<_, _> =
                    (0..).zip(assignment).map(|(number, replicas)| (format!("{number}"), replicas)).collect();
                let config = create(&format!("/config/topics/{topic}"), json!({ "version": 1, "config": {} }));
                (
                    vec![
                        config,
                        create(&format!("/brokers/topics/{topic}"), json!({ "version": 1, "partitions": partitions })),
                    ],
                    None,
                )
            }
            TwinRequest::AlterConfig { name, key, value, .. } => {
                let config = json!({ "version": 1, "config": { *key: value } }).to_string();
                let change = json!({ "version": 2, "entity_path": format!("topics/{name}") }).to_string();
                let notification = stand_ins::in_memory_cluster::announce("/config/changes/config_change_", &change);
                (vec![ZkOp::set_data(format!("/config/topics/{name}"), config, None), notification], None)
            }
            TwinRequest::DeleteTopic { topic } => {
                let path = format!("/admin/delete_topics/{topic}");
                (vec![create(&path, Value::Null)], Some(format!("{path}:ignored")))
            }
            TwinRequest::Reassign { topic, partition, replicas } => {
                let path = "/admin/reassign_partitions";
                let moved = json!({ "topic": topic, "partition": partition, "replicas": replicas });
                (vec![create(path, json!({ "version": 1, "partitions": [moved] }))], Some(path.to_owned()))
            }
            _ => return Err(Failure::failed(format!("no old tool writes {request:?}"))),
        };
        self.cluster.zookeeper.write(operations).await.map(|()| ignored)
    }
}
