//! Lists a cluster's under-replicated partitions, straight from its ZooKeeper: `under_replicated HOST:PORT[/chroot] [SECRET]`.
//!
//! SECRET is the brokers' `password.encoder.secret`, which it takes to read their dynamic passwords. Nothing is written.

use std::error::Error;
use std::io::Write;

use fencing::QuorumIdentity;
use metadata_core::id::{NodeId, TimestampMs};
use metadata_core::image::{MetadataDelta, MetadataImage};
use metadata_core::store::MetadataStore as _;
use store_zk::{ZkConnection, ZkStore, ZkStoreOptions};

pub(crate) async fn run(connection: &ZkConnection, out: &mut dyn Write) -> Result<(), Box<dyn Error>> {
    // Only a claim uses the quorum.
    let quorum = QuorumIdentity { cluster_id: String::new(), log_id: String::new() };
    let store = ZkStore::connect(connection, ZkStoreOptions::new(quorum, [NodeId(3000)].into())).await?;

    let mut records = Vec::new();
    let position = store.load(&mut records).await?;
    let mut delta = MetadataDelta::new(&MetadataImage::empty());
    delta.replay_all(&records)?;
    let image = delta.apply(position, TimestampMs(0));

    for (topic, topic_id) in image.topics().iter_by_name() {
        for (id, partition) in image.topics().partitions(topic_id) {
            if partition.isr.len() < partition.replicas.len() {
                writeln!(
                    out,
                    "{topic}-{}: {} of {} replicas are in sync",
                    id.0,
                    partition.isr.len(),
                    partition.replicas.len()
                )?;
            }
        }
    }
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let address = std::env::args().nth(1).ok_or("usage: under_replicated HOST:PORT[/chroot] [SECRET]")?;
    let mut connection = ZkConnection::from_connect_string(&address)?;
    if let Some(secret) = std::env::args().nth(2) {
        connection = connection.with_password_secret(&secret);
    }
    run(&connection, &mut std::io::stdout()).await
}
