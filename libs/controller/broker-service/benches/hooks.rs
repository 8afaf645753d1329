//! Changes a second through the writer and a log on disk, without hooks and with a placer, a policy and a feed.
//!
//! `cargo bench -p zk2kraft-broker-service --bench hooks [-- SECONDS]`. Short rounds of both kinds alternate on the same log,
//! so that a disk or a machine whose speed varies affects both alike. The log is in the temporary folder.

#![expect(clippy::print_stdout, reason = "the figures are its result")]

use std::error::Error;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use broker_service::hooks::WriteHooks;
use broker_service::write::{MetadataWriter, WriteLocks, WriteRequest};
use decisions::ControllerResult;
use decisions::alter_configs::{ConfigAlteration, ConfigOp, alter_configs};
use decisions::create_topics::{NewTopic, TopicDefaults, create_topics};
use decisions::delete_topics::delete_topics;
use decisions::elections::ClusterFitness;
use decisions::mutation_quota::charge_nothing;
use decisions::review::DecisionReview;
use decisions::testkit::broker;
use kafka_common::{ApiError, KafkaPrincipal};
use kafka_config::definitions::is_sensitive;
use kafka_wire::server::RequestCaller;
use metadata_core::hooks::{Change, PlacementRequest, Placer as _, Requester, StripedPlacer, UsableBroker, Veto};
use metadata_core::id::{NodeId, TopicId};
use metadata_core::image::{ConfigResource, MetadataImage};
use metadata_core::log::MetadataLog as _;
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::ZkMigrationState;
use metadata_core::uuid::Uuid;
use migration::feed::ChangeFeed;
use migration::gate::{DivergenceBudget, Gate, WriteClass};
use store_kraft::{KraftLog, KraftLogOptions};
use tokio::task::JoinSet;

type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

const CLUSTER: &str = "ZcQrXrnVQj-xXqg6iQ0pGg";
const OWN: NodeId = NodeId(3000);
const ROUND: Duration = Duration::from_millis(250);
const SECONDS_DEFAULT: u64 = 40;
/// A broker forwards one request at a time, so these are also numbers of brokers.
const CLIENT_COUNTS: [usize; 2] = [1, 8];

#[derive(Default)]
struct Throughput {
    changes: usize,
    time: Duration,
}

impl Throughput {
    fn per_second(&self) -> f64 {
        self.changes as f64 / self.time.as_secs_f64()
    }
}

#[tokio::main]
async fn main() -> Result<()> {
    let seconds = std::env::args().find_map(|argument| argument.parse().ok()).unwrap_or(SECONDS_DEFAULT);
    let folder = tempfile::tempdir()?;
    KraftLog::format(folder.path(), OWN, CLUSTER, MetadataVersion::V3_9_IV0)?;
    let log = Arc::new(KraftLog::open(KraftLogOptions::new(folder.path(), OWN, CLUSTER)).await?);
    log.bootstrap(MetadataVersion::V3_9_IV0, ZkMigrationState::None).await?;

    let gate = Gate::over(&log.image(), DivergenceBudget::default());
    let plain = MetadataWriter::new(Arc::<KraftLog>::clone(&log), gate, WriteLocks::default());
    let hooked = plain.clone().with_hooks(hooks());
    let brokers: Vec<_> = (1..=6).map(|id| broker(id).into()).collect();
    write(&plain, WriteClass::BrokerLifecycle, |_, _| ControllerResult {
        records: brokers.clone(),
        answer: vec![Ok(())],
    })
    .await?;

    println!("clients  without hooks  with hooks  ratio");
    for clients in CLIENT_COUNTS {
        let mut without = Throughput::default();
        let mut with = Throughput::default();
        while without.time + with.time < Duration::from_secs(seconds) / CLIENT_COUNTS.len() as u32 {
            run_round(&plain, clients, &mut without).await?;
            run_round_with_feed(&log, &hooked, clients, &mut with).await?;
            run_round_with_feed(&log, &hooked, clients, &mut with).await?;
            run_round(&plain, clients, &mut without).await?;
        }
        let ratio = with.per_second() / without.per_second();
        println!("{clients:7}  {:11.0}/s  {:8.0}/s  {ratio:.3}", without.per_second(), with.per_second());
    }
    Ok(log.shutdown().await?)
}

fn hooks() -> WriteHooks {
    let mut hooks = WriteHooks::default();
    hooks.set_placer(Arc::new(|topic: &PlacementRequest, brokers: &[UsableBroker]| {
        let others: Vec<_> = brokers.iter().filter(|broker| broker.id() != NodeId(1)).cloned().collect();
        StripedPlacer::new().place(topic, &others)
    }));
    hooks.add_policy(Arc::new(|change: &Change, _: &Requester| match change {
        Change::CreateTopic(topic) if topic.replicas() < 3 => Err(Veto::new("three replicas")),
        _ => Ok(()),
    }));
    hooks
}

/// [`run_round`], while a feed follows it. It fails unless the feed delivers every change.
async fn run_round_with_feed(
    log: &Arc<KraftLog>,
    writer: &MetadataWriter,
    clients: usize,
    total: &mut Throughput,
) -> Result<()> {
    let start = log.extent().end_offset.0;
    let mut feed = ChangeFeed::new(Arc::<KraftLog>::downgrade(log), start).hiding_configs(is_sensitive);
    let (delivered, mut seen) = tokio::sync::watch::channel(0);
    let mut following = JoinSet::new();
    following.spawn(async move {
        while let Ok(committed) = feed.next().await {
            delivered.send_modify(|count| *count += committed.changes().len());
        }
    });
    let changes = run_round(writer, clients, total).await?;
    tokio::time::timeout(Duration::from_secs(60), seen.wait_for(|count| *count == changes)).await??;
    Ok(())
}

/// Adds one round to `total`, and returns the number of its changes.
async fn run_round(writer: &MetadataWriter, clients: usize, total: &mut Throughput) -> Result<usize> {
    let start = Instant::now();
    let mut running = JoinSet::new();
    for _ in 0..clients {
        running.spawn(run_client(writer.clone(), start));
    }
    let changes = running.join_all().await.into_iter().sum::<Result<usize>>()?;
    total.changes += changes;
    total.time += start.elapsed();
    Ok(changes)
}

/// Creates a topic, changes a config, and deletes it, until the round is over. Returns the number of changes.
async fn run_client(writer: MetadataWriter, start: Instant) -> Result<usize> {
    static TOPICS: AtomicU64 = AtomicU64::new(1);
    let defaults = TopicDefaults::default();
    let mut changes = 0;
    while start.elapsed() < ROUND {
        let number = TOPICS.fetch_add(1, Ordering::Relaxed);
        let name = format!("topic-{number}");
        let id = TopicId(Uuid::from_u64_pair(1, number));
        let ops = vec![("retention.ms".to_owned(), ConfigOp::Set("60000".to_owned()))];
        let configs = [ConfigAlteration { resource: ConfigResource::topic(&*name), ops, replaces_all: false }];
        let topics =
            [NewTopic { name, id, partitions: 3, replication_factor: 3, assignments: Vec::new(), configs: Vec::new() }];

        write(&writer, WriteClass::Administrative, |image, review| {
            create_topics(&ClusterFitness { image, in_zookeeper: None }, &defaults, &topics, &charge_nothing, review)
        })
        .await?;
        write(&writer, WriteClass::Settings, |image, review| {
            alter_configs(image, &defaults, &Default::default(), &configs, review)
        })
        .await?;
        write(&writer, WriteClass::Administrative, |image, review| {
            delete_topics(image, &[id], &charge_nothing, review)
        })
        .await?;
        changes += 3;
    }
    Ok(changes)
}

async fn write<A>(
    writer: &MetadataWriter,
    class: WriteClass,
    decide: impl Fn(&MetadataImage, &dyn DecisionReview) -> ControllerResult<Vec<std::result::Result<A, ApiError>>>,
) -> Result<()> {
    let caller = RequestCaller {
        address: (Ipv4Addr::LOCALHOST, 0).into(),
        principal: KafkaPrincipal::user("alice"),
        token_authenticated: false,
        client_id: String::new(),
    };
    let request = WriteRequest::new(class, Some(&caller));
    for outcome in writer.try_write(request, |image, review| Ok(decide(image, review))).await?.answer {
        outcome?;
    }
    Ok(())
}
