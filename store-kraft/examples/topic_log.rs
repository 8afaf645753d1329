//! Adds a topic to a metadata log on disk, and lists all that the log has: `topic_log DIRECTORY TOPIC`.
//!
//! The first run formats the directory. Kafka's `kafka-dump-log.sh --cluster-metadata-decoder` can read the files in it.

use std::error::Error;
use std::io::Write;
use std::path::Path;

use metadata_core::id::{NodeId, TopicId};
use metadata_core::log::{AppendRequest, MetadataLog as _};
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::{TopicRecord, VersionedRecord, ZkMigrationState};
use metadata_core::store::TransactionPart;
use metadata_core::uuid::Uuid;
use store_kraft::{KraftLog, KraftLogOptions};

const NODE: NodeId = NodeId(3000);
const CLUSTER: &str = "ZcQrXrnVQj-xXqg6iQ0pGg";
const VERSION: MetadataVersion = MetadataVersion::V3_9_IV0;

pub(crate) async fn run(directory: &Path, topic: &str, out: &mut dyn Write) -> Result<(), Box<dyn Error>> {
    if KraftLog::properties(directory)?.is_none() {
        KraftLog::format(directory, NODE, CLUSTER, VERSION)?;
    }
    // The only voter leads as soon as its log is open. For several, set `KraftLogOptions::peers`.
    let log = KraftLog::open(KraftLogOptions::new(directory, NODE, CLUSTER)).await?;
    if log.image().features().metadata_version().is_none() {
        log.bootstrap(VERSION, ZkMigrationState::None).await?;
    }

    // A change is decided on an image, and refused unless the log still ends there.
    let epoch = log.wait_for_leadership(None).await?.epoch;
    let image = log.image();
    if image.topics().id(topic).is_none() {
        let end_offset = image.position().end_offset;
        // Unique in this log, which is enough here. A real controller draws a random id.
        let topic_id = TopicId(Uuid::from_u64_pair(1, end_offset.0.try_into()?));
        let records =
            vec![VersionedRecord::new(TopicRecord { name: topic.to_owned(), topic_id, ..Default::default() }, 0)];
        log.append(AppendRequest { epoch, expected: Some(end_offset), txn: TransactionPart::None, records }).await?;
    }

    for (name, _) in log.image().topics().iter_by_name() {
        writeln!(out, "{name}")?;
    }
    Ok(log.shutdown().await?)
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [directory, topic] = arguments.as_slice() else { return Err("usage: topic_log DIRECTORY TOPIC".into()) };
    run(directory.as_ref(), topic, &mut std::io::stdout()).await
}
