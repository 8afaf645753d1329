//! The watch on `/brokers/ids`, and on the failures of log directories that these brokers report.
//!
//! It uses only one-shot watches, because persistent ones don't survive a reconnect with the client library. One watch
//! is on the children and one on the data of each child, because a broker may replace its registration. When a watch
//! fires, everything is read again *together with* setting the next watches, so no change can fall between the two. The
//! same happens after a lost connection or session, because a watch doesn't report what changed while it was
//! disconnected.
//!
//! Kafka's controller deletes a report in `/log_dir_event_notification` once it has read it. We leave it there, so that
//! every later leader finds it too. It counts until the broker that reported it restarts.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::future::select_all;
use metadata_core::brokers::{BrokerIds, BrokerIncarnation, BrokerPresence};
use metadata_core::error::Result;
use metadata_core::id::NodeId;
use zk_session::{UnknownCause, WatchFuture, ZkCode, ZkConnector, ZkError, ZkSession, watch_children};
use znodes::znode::broker::{BrokerIdZnode, is_controller};
use znodes::znode::notification::decode_log_dir_event;
use znodes::znode::path;

use crate::error::{connect_error, zk_error};

/// How long to wait before retrying while `/brokers/ids` does not exist or ZooKeeper can't be reached.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// Watches `/brokers/ids` over a session of its own.
pub struct ZkBrokerIds {
    connector: Arc<dyn ZkConnector>,
    session: Option<Arc<dyn ZkSession>>,
    watch: Option<WatchFuture>,
    /// The brokers that were last returned; `None` before the first read, and after an error.
    last_reported: Option<BTreeMap<NodeId, BrokerPresence>>,
}

impl ZkBrokerIds {
    /// Creates a watch that has not read anything yet.
    #[doc(hidden)]
    pub fn new(connector: Arc<dyn ZkConnector>) -> Self {
        Self { connector, session: None, watch: None, last_reported: None }
    }

    async fn ensure_session(&mut self) -> Result<Arc<dyn ZkSession>> {
        if let Some(session) = &self.session {
            return Ok(Arc::clone(session));
        }
        let session = self.connector.connect().await.map_err(connect_error)?;
        self.session = Some(Arc::clone(&session));
        Ok(session)
    }

    /// Reads the current state and sets a watch for the next change.
    async fn read_and_watch(&mut self) -> Result<BTreeMap<NodeId, BrokerPresence>> {
        let session = self.ensure_session().await?;
        let result = read_and_watch(&session).await;
        match result {
            Ok((brokers, watch)) => {
                self.watch = Some(watch);
                Ok(brokers)
            }
            Err(error) => {
                if let ZkError::Unknown { cause, .. } = &error {
                    self.session = match cause {
                        UnknownCause::ConnectionLost => session.resume().await.ok(),
                        _ => None,
                    };
                }
                Err(zk_error("watch on /brokers/ids", error))
            }
        }
    }
}

async fn read_and_watch(
    session: &Arc<dyn ZkSession>,
) -> std::result::Result<(BTreeMap<NodeId, BrokerPresence>, WatchFuture), ZkError> {
    let (ids, ids_watch) = watch_children(session, path::BROKER_IDS).await?;
    let (mut brokers, mut watches) = read_registrations(session, &ids).await?;
    let (events, events_watch) = watch_children(session, path::LOG_DIR_EVENTS).await?;
    count_log_dir_failures(session, &events, &mut brokers).await?;
    watches.extend([ids_watch, events_watch]);
    Ok((brokers, Box::pin(async move { select_all(watches).await.0 })))
}

/// Reads the children of `/log_dir_event_notification` with these `names`, and counts each report for the broker that
/// made it. Reports from before that broker's current registration are ignored.
async fn count_log_dir_failures(
    session: &Arc<dyn ZkSession>,
    names: &[String],
    brokers: &mut BTreeMap<NodeId, BrokerPresence>,
) -> std::result::Result<(), ZkError> {
    let reads: Vec<_> =
        names.iter().map(|name| session.get_data(&format!("{}/{name}", path::LOG_DIR_EVENTS))).collect();
    for read in reads {
        let (reporter, reported_at) = match read.await {
            Ok(node) => (decode_log_dir_event(&node.data), node.stat.czxid),
            // A controller in ZooKeeper mode has handled it.
            Err(ZkError::Definite { code: ZkCode::NoNode, .. }) => continue,
            Err(error) => return Err(error),
        };
        match reporter.map(|id| brokers.get_mut(&id)) {
            Ok(Some(broker)) => {
                let is_from_this_incarnation =
                    matches!(broker.incarnation, BrokerIncarnation::Znode { czxid } if czxid < reported_at);
                if is_from_this_incarnation {
                    broker.log_dir_failures += 1;
                }
            }
            Ok(None) => {}
            Err(reason) => tracing::warn!(%reason, "a report in /log_dir_event_notification names no broker"),
        }
    }
    Ok(())
}

/// Reads the children of `/brokers/ids` with these `names`, and sets a watch on each. A controller's entry is watched,
/// but not returned as a broker.
async fn read_registrations(
    session: &Arc<dyn ZkSession>,
    names: &[String],
) -> std::result::Result<(BTreeMap<NodeId, BrokerPresence>, Vec<WatchFuture>), ZkError> {
    let id_paths = names.iter().filter_map(|name| match name.parse() {
        Ok(id) => Some((NodeId(id), path::broker(NodeId(id)))),
        Err(_) => {
            tracing::warn!(znode = name, "a child of /brokers/ids is not a broker id and is ignored");
            None
        }
    });
    // All reads are issued before the first answer is awaited.
    let reads: Vec<_> = id_paths.map(|(id, path)| (id, session.watch_data(&path))).collect();

    let mut brokers = BTreeMap::new();
    let mut watches = Vec::new();
    for (id, read) in reads {
        match read.await {
            Ok((node, watch)) if is_controller(&node.data) => watches.push(watch),
            Ok((node, watch)) => {
                brokers.insert(id, decode_presence(&node.data, node.stat.czxid));
                watches.push(watch);
            }
            // A broker that left between the two reads no longer has data; the watch on the children reports that it
            // left.
            Err(ZkError::Definite { code: ZkCode::NoNode, .. }) => {}
            Err(ZkError::Definite { code, .. }) => {
                brokers.insert(id, unreadable_presence(0, code.to_string()));
            }
            Err(error) => return Err(error),
        }
    }
    Ok((brokers, watches))
}

fn unreadable_presence(czxid: i64, reason: String) -> BrokerPresence {
    let mut presence = BrokerPresence::in_zookeeper(czxid);
    presence.malformed = Some(reason);
    presence
}

fn decode_presence(data: &[u8], czxid: i64) -> BrokerPresence {
    match BrokerIdZnode::decode(data) {
        Ok(broker) => {
            let mut presence = BrokerPresence::in_zookeeper(czxid);
            presence.metadata_versions = broker.metadata_versions();
            presence.endpoints = broker.endpoints.into_iter().map(Into::into).collect();
            presence.rack = broker.rack;
            presence.cluster_id = broker.cluster_id;
            presence
        }
        Err(reason) => unreadable_presence(czxid, reason.to_string()),
    }
}

#[async_trait]
impl BrokerIds for ZkBrokerIds {
    async fn next_brokers(&mut self) -> Result<BTreeMap<NodeId, BrokerPresence>> {
        loop {
            if let Some(watch) = &mut self.watch {
                watch.await;
                self.watch = None;
            }

            match self.read_and_watch().await {
                Ok(brokers) if self.last_reported.as_ref() != Some(&brokers) => {
                    self.last_reported = Some(brokers.clone());
                    return Ok(brokers);
                }
                Ok(_) => {}
                Err(error) => {
                    // The caller saw the error, so it must also learn that the error is over, even if no broker came or
                    // went.
                    self.last_reported = None;
                    tokio::time::sleep(RETRY_PAUSE).await;
                    return Err(error);
                }
            }
        }
    }
}
