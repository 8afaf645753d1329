//! Reads all of ZooKeeper's metadata as records, for the copy. The kinds of metadata come in the same order as in
//! Kafka's migration, and the records of each topic stay together.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use metadata_core::brokers::AssignedTopic;
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::{NodeId, PartitionId, TopicId};
use metadata_core::store::RecordSink;
use znodes::import::{ImportResult, TopicZnodes, ZnodeImporter, is_prefixed_acl_directory, is_resource_type};
use znodes::znode::acl::{PatternType, ResourceType};
use znodes::znode::topic::TopicZnode;
use znodes::znode::{Znode, path};

use super::{BulkReader, READS_PER_REQUEST, ZnodesFuture};

/// How many topics are read together, without their partitions.
const TOPICS_PER_CHUNK: usize = 100;

/// How many partitions are read together, or those of one topic if it has more. Multiplied by [`CHUNKS_IN_FLIGHT`],
/// this limits how much of the tree is in memory at a time.
const PARTITIONS_PER_CHUNK: usize = 5000;

/// How many chunks are in progress: the next ones are read while one is converted to records.
const CHUNKS_IN_FLIGHT: usize = 3;

/// Reads everything and passes it on as records.
///
/// # Errors
/// `Invalid` with every problem, after everything was read. None of the records that the sink has received may be used
/// then.
pub(crate) async fn load(
    reader: &BulkReader,
    mut importer: ZnodeImporter,
    sink: &mut (dyn RecordSink + Send),
) -> Result<ImportResult> {
    load_topics(reader, &mut importer, sink).await?;
    load_children(reader, path::BROKER_CONFIGS, &mut importer, sink).await?;
    let with_clients = load_users(reader, &mut importer, sink).await?;
    load_children(reader, path::CLIENTS, &mut importer, sink).await?;
    load_user_clients(reader, &with_clients, &mut importer, sink).await?;
    load_children(reader, path::IPS, &mut importer, sink).await?;

    let single_znodes = [path::PRODUCER_IDS, path::REASSIGNMENTS].map(str::to_owned).into();
    load_nodes(reader, single_znodes, &mut importer, sink).await?;

    load_acl_directories(reader, path::EXTENDED_ACLS, is_prefixed_acl_directory, &mut importer).await?;
    for pattern in PatternType::ALL {
        load_acl_directories(reader, path::acl_root(pattern), is_resource_type, &mut importer).await?;
        for resource in ResourceType::ALL {
            load_children(reader, &path::acl_directory(pattern, resource), &mut importer, sink).await?;
        }
    }

    load_children(reader, path::TOKENS, &mut importer, sink).await?;
    importer
        .finish()
        .map_err(|problems| Error::not_applied(ErrorKind::Invalid, problems.to_string()).with_source(problems))
}

/// A chunk of topics whose own znodes were read, and whose partitions are being read.
struct TopicChunk {
    topics: Vec<TopicRead>,
    states: ZnodesFuture,
}

/// A topic's own znodes, and the partitions that it lists.
struct TopicRead {
    name: String,
    topic: Option<Znode>,
    topic_id: Option<TopicId>,
    config: Option<Znode>,
    partitions: Vec<PartitionId>,
}

async fn load_topics(
    reader: &BulkReader,
    importer: &mut ZnodeImporter,
    sink: &mut (dyn RecordSink + Send),
) -> Result<()> {
    let pending = importer.select_pending_deletions(reader.children(path::PENDING_DELETIONS).await?);
    let (being_deleted, names): (Vec<_>, Vec<_>) =
        reader.children(path::TOPICS).await?.into_iter().partition(|name| pending.contains(name));
    for name in being_deleted {
        importer.note_pending_deletion(&name);
    }
    load_named_topics(reader, &names, importer, sink).await
}

/// Imports the topics with these names.
pub(crate) async fn load_named_topics(
    reader: &BulkReader,
    names: &[String],
    importer: &mut ZnodeImporter,
    sink: &mut (dyn RecordSink + Send),
) -> Result<()> {
    // A pipeline: the topics' own znodes are requested, then decoded, then the states of their partitions are
    // requested, and finally each chunk is imported.
    let mut unrequested = names.chunks(TOPICS_PER_CHUNK);
    let mut topics_in_flight: VecDeque<(&[String], ZnodesFuture)> = VecDeque::new();
    let mut decoded: VecDeque<TopicRead> = VecDeque::new();
    let mut states_in_flight: VecDeque<TopicChunk> = VecDeque::new();
    loop {
        while topics_in_flight.len() < CHUNKS_IN_FLIGHT
            && let Some(names) = unrequested.next()
        {
            let paths = names.iter().flat_map(|name| [path::topic(name), path::topic_config(name)]).collect();
            topics_in_flight.push_back((names, reader.nodes(paths)));
        }
        while states_in_flight.len() < CHUNKS_IN_FLIGHT {
            if decoded.is_empty() {
                let Some((names, nodes)) = topics_in_flight.pop_front() else { break };
                decoded.extend(decode_topics(names, nodes.await?));
            }
            states_in_flight.push_back(request_partition_states(reader, &mut decoded));
        }
        let Some(chunk) = states_in_flight.pop_front() else { return Ok(()) };
        import_chunk(reader, chunk, importer, sink).await?;
    }
}

/// Pairs each name with its two `nodes`: the topic's znode and its config.
fn decode_topics(names: &[String], nodes: Vec<Option<Znode>>) -> Vec<TopicRead> {
    let mut nodes = nodes.into_iter();
    let topics = names.iter().map(|name| {
        let topic = nodes.next().flatten();
        let config = nodes.next().flatten();
        // The importer reports topics that can't be decoded.
        let decoded = topic.as_ref().and_then(decode_topic).unwrap_or_default();
        let partitions = decoded.partitions.into_keys().collect();
        TopicRead { name: name.clone(), topic, topic_id: decoded.topic_id, config, partitions }
    });
    topics.collect()
}

fn decode_topic(znode: &Znode) -> Option<TopicZnode> {
    TopicZnode::decode(znode.content()?).ok()
}

/// Requests the states of the partitions of as many topics as fit into a chunk.
fn request_partition_states(reader: &BulkReader, decoded: &mut VecDeque<TopicRead>) -> TopicChunk {
    let mut paths = Vec::new();
    let mut topics = Vec::new();
    while let Some(topic) =
        decoded.pop_front_if(|topic| paths.is_empty() || paths.len() + topic.partitions.len() <= PARTITIONS_PER_CHUNK)
    {
        paths.extend(topic.partitions.iter().map(|partition| path::partition_state(&topic.name, *partition)));
        topics.push(topic);
    }
    TopicChunk { topics, states: reader.nodes(paths) }
}

/// What happened to a topic with partitions that have no state.
enum TopicRecheck {
    /// The topic exists. `new_states` were created since the first read, and `stateless` are the partitions that have a
    /// znode but no state.
    Alive { new_states: BTreeMap<PartitionId, Znode>, stateless: BTreeSet<PartitionId> },
    /// It is being deleted.
    BeingDeleted,
    /// It was deleted.
    Deleted,
    /// It was deleted and created again.
    Recreated,
}

async fn import_chunk(
    reader: &BulkReader,
    chunk: TopicChunk,
    importer: &mut ZnodeImporter,
    sink: &mut (dyn RecordSink + Send),
) -> Result<()> {
    let mut found = chunk.states.await?.into_iter();
    for topic in chunk.topics {
        let mut states: BTreeMap<PartitionId, Znode> = topic
            .partitions
            .iter()
            .zip(found.by_ref())
            .filter_map(|(partition, state)| Some((*partition, state?)))
            .collect();

        let stateless = match recheck_topic(reader, &topic, &states).await? {
            TopicRecheck::Alive { new_states, stateless } => {
                states.extend(new_states);
                stateless
            }
            // The importer ignores the mark, so the topic is imported as it is.
            TopicRecheck::BeingDeleted if importer.select_pending_deletions([topic.name.clone()]).is_empty() => {
                BTreeSet::new()
            }
            TopicRecheck::BeingDeleted => {
                importer.note_pending_deletion(&topic.name);
                continue;
            }
            TopicRecheck::Deleted => {
                importer.note_deleted_meanwhile(&topic.name);
                continue;
            }
            TopicRecheck::Recreated => {
                importer.note_recreated_meanwhile(&topic.name);
                continue;
            }
        };

        let TopicRead { name, topic, config, .. } = &topic;
        let topic = topic.as_ref();
        let config = config.as_ref();
        let records =
            importer.import_topic(&TopicZnodes { name, topic, config, states: &states, stateless: &stateless });
        sink.accept(records).await?;
    }
    Ok(())
}

/// Reads a topic once more if some of its partitions have no state, because a deletion removes the states first, and a
/// creation writes them last. The topic itself is read last, so that everything read before belongs to the topic that
/// exists.
async fn recheck_topic(
    reader: &BulkReader,
    topic: &TopicRead,
    states: &BTreeMap<PartitionId, Znode>,
) -> Result<TopicRecheck> {
    let lacking_state: Vec<PartitionId> =
        topic.partitions.iter().copied().filter(|partition| !states.contains_key(partition)).collect();
    if lacking_state.is_empty() {
        return Ok(TopicRecheck::Alive { new_states: BTreeMap::new(), stateless: BTreeSet::new() });
    }

    let name = &topic.name;
    let paths = lacking_state.iter().flat_map(|id| [path::partition(name, *id), path::partition_state(name, *id)]);
    let paths = paths.chain([path::pending_deletion(name), path::topic(name)]).collect();
    let mut found = reader.nodes(paths).await?.into_iter();

    let mut new_states = BTreeMap::new();
    let mut stateless = BTreeSet::new();
    for partition in lacking_state {
        let partition_znode = found.next().flatten();
        let state = found.next().flatten();
        if let Some(state) = state {
            new_states.insert(partition, state);
        } else if partition_znode.is_some() {
            stateless.insert(partition);
        }
    }

    let deletion_mark = found.next().flatten();
    let reread = found.next().flatten();
    let recheck = match reread {
        None => TopicRecheck::Deleted,
        Some(_) if deletion_mark.is_some() => TopicRecheck::BeingDeleted,
        Some(reread) if decode_topic(&reread).is_some_and(|reread| reread.topic_id != topic.topic_id) => {
            TopicRecheck::Recreated
        }
        Some(_) => TopicRecheck::Alive { new_states, stateless },
    };
    Ok(recheck)
}

/// Imports users. Returns the parents of the client ids, for users that have some.
async fn load_users(
    reader: &BulkReader,
    importer: &mut ZnodeImporter,
    sink: &mut (dyn RecordSink + Send),
) -> Result<Vec<String>> {
    let mut with_clients = Vec::new();
    let names = reader.children(path::USERS).await?;
    for chunk in names.chunks(READS_PER_REQUEST) {
        let paths = chunk.iter().map(|name| path::user(name)).collect();
        for (name, node) in chunk.iter().zip(reader.nodes_with_children(paths).await?) {
            let Some((znode, has_children)) = node else { continue };
            if has_children {
                with_clients.push(path::user_clients(name));
            }
            import_into_sink(&path::user(name), &znode, importer, sink).await?;
        }
    }
    Ok(with_clients)
}

/// Imports the quotas of user and client id pairs. `parents` are the users' `clients` znodes, which are listed in bulk.
async fn load_user_clients(
    reader: &BulkReader,
    parents: &[String],
    importer: &mut ZnodeImporter,
    sink: &mut (dyn RecordSink + Send),
) -> Result<()> {
    for chunk in parents.chunks(READS_PER_REQUEST) {
        let names = reader.children_of(chunk.to_vec()).await?;
        let paths = chunk
            .iter()
            .zip(names)
            .flat_map(|(parent, names)| names.into_iter().flatten().map(move |name| format!("{parent}/{name}")));
        let paths: Vec<String> = paths.collect();
        for chunk in paths.chunks(READS_PER_REQUEST) {
            load_nodes(reader, chunk.to_vec(), importer, sink).await?;
        }
    }
    Ok(())
}

async fn load_acl_directories(
    reader: &BulkReader,
    parent: &str,
    is_known: fn(&str) -> bool,
    importer: &mut ZnodeImporter,
) -> Result<()> {
    let names = reader.children(parent).await?;
    importer.note_acl_directories(parent, names.iter().map(String::as_str), is_known);
    Ok(())
}

async fn load_children(
    reader: &BulkReader,
    parent: &str,
    importer: &mut ZnodeImporter,
    sink: &mut (dyn RecordSink + Send),
) -> Result<()> {
    let names = reader.children(parent).await?;
    for chunk in names.chunks(READS_PER_REQUEST) {
        let paths = chunk.iter().map(|name| format!("{parent}/{name}")).collect();
        load_nodes(reader, paths, importer, sink).await?;
    }
    Ok(())
}

/// Imports znodes that never have children in Kafka.
async fn load_nodes(
    reader: &BulkReader,
    paths: Vec<String>,
    importer: &mut ZnodeImporter,
    sink: &mut (dyn RecordSink + Send),
) -> Result<()> {
    for (path, node) in paths.iter().zip(reader.nodes_with_children(paths.clone()).await?) {
        let Some((znode, has_children)) = node else { continue };
        if has_children {
            importer.note_unexpected_children(path);
        }
        import_into_sink(path, &znode, importer, sink).await?;
    }
    Ok(())
}

async fn import_into_sink(
    path: &str,
    znode: &Znode,
    importer: &mut ZnodeImporter,
    sink: &mut (dyn RecordSink + Send),
) -> Result<()> {
    let records = importer.import_znode(path, znode);
    if records.is_empty() { Ok(()) } else { sink.accept(records).await }
}

/// Counts the replicas of each broker in the assignments of all topics. Topics that are being deleted are left out if
/// deletions are enabled.
///
/// # Errors
/// `Invalid` names the first topic that is malformed.
pub(crate) async fn count_assigned_replicas(
    reader: &BulkReader,
    deletes_topics: bool,
) -> Result<BTreeMap<NodeId, u64>> {
    let mut counts = BTreeMap::new();
    let count = |_: &str, topic: TopicZnode| {
        for replica in topic.partitions.values().flat_map(|assignment| &assignment.replicas) {
            *counts.entry(*replica).or_default() += 1;
        }
    };
    visit_assignments(reader, deletes_topics, count).await?;
    Ok(counts)
}

/// Lists the topics, each with its id and the brokers of its partitions. Topics that are being deleted are left out if
/// deletions are enabled.
///
/// # Errors
/// The same as for [`count_assigned_replicas`].
pub(crate) async fn list_assigned_topics(reader: &BulkReader, deletes_topics: bool) -> Result<Vec<AssignedTopic>> {
    let mut topics = Vec::new();
    let add_topic = |name: &str, topic: TopicZnode| {
        let replicas = topic.partitions.into_iter().map(|(partition, assignment)| (partition, assignment.replicas));
        topics.push(AssignedTopic { name: name.to_owned(), id: topic.topic_id, replicas: replicas.collect() });
    };
    visit_assignments(reader, deletes_topics, add_topic).await?;
    Ok(topics)
}

async fn visit_assignments(
    reader: &BulkReader,
    deletes_topics: bool,
    mut visit: impl FnMut(&str, TopicZnode),
) -> Result<()> {
    let mut names = reader.children(path::TOPICS).await?;
    if deletes_topics {
        let pending: BTreeSet<String> = reader.children(path::PENDING_DELETIONS).await?.into_iter().collect();
        names.retain(|name| !pending.contains(name));
    }
    for chunk in names.chunks(READS_PER_REQUEST) {
        let paths: Vec<_> = chunk.iter().map(|name| path::topic(name)).collect();
        for ((name, path), znode) in chunk.iter().zip(&paths).zip(reader.nodes(paths.clone()).await?) {
            let Some(znode) = znode else { continue };
            let topic = TopicZnode::decode(znode.content().unwrap_or_default())
                .map_err(|reason| crate::error::malformed(reason.at(path)))?;
            visit(name, topic);
        }
    }
    Ok(())
}
