//! Creates every kind of metadata that Kafka has, with Kafka's own tools in a running cluster.
//!
//! [`populate`] leaves a healthy cluster with all of it; [`leave_half_done`] then leaves a reassignment and a deletion
//! that can't complete.

mod acls;
mod calls;
mod created_metadata;
mod half_done;
mod plan;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cluster::{ClusterFixture as _, TestCluster, failed};
use diagnostics::Failure;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use testbed::kafka::{KafkaInstallation, TestedRelease};

use self::calls::{ToolAddresses, ToolInvocation};
pub use self::created_metadata::{
    AclGrant, CreatedAcl, CreatedMetadata, GrantPattern, GrantResource, PopulatedBrokerConfig, PopulatedQuota,
    PopulatedToken, PopulatedTopic, PopulatedUser, QuotaSubject,
};
pub use self::half_done::{PendingOperations, leave_half_done};
pub use self::plan::UNCLEAN_TOPIC;

/// Number of tools that run at the same time. Most of their time is the start of Java.
const TOOLS_AT_ONCE: usize = 3;

/// How often to try to authenticate, because brokers learn of a new user with a short delay.
const LOGINS_MAX: u32 = 10;
const LOGIN_PAUSE: Duration = Duration::from_secs(1);

/// The options of what to create.
#[derive(Debug, Clone, Copy)]
pub struct PopulateOptions {
    /// Number of partitions of the largest topic.
    pub partitions: i32,
    /// Whether to create settings for an absent broker, which is only possible through ZooKeeper.
    pub absent_broker: bool,
    /// Whether to create settings for single brokers. Brokers in migration mode forward these requests to the active
    /// controller, which refuses them if there is no KRaft controller yet.
    pub single_brokers: bool,
    /// Whether to create only a few items of each kind, because each takes a start of Java.
    pub is_sample: bool,
}

impl Default for PopulateOptions {
    fn default() -> Self {
        Self { partitions: 40, absent_broker: true, single_brokers: true, is_sample: false }
    }
}

/// Creates every kind of metadata that the cluster's release supports. All brokers of the cluster run, before and
/// after.
///
/// # Errors
/// A tool fails, or a consumer does not get the messages that were sent.
pub async fn populate(cluster: &TestCluster<'_>, options: &PopulateOptions) -> Result<CreatedMetadata, Failure> {
    let kafka = &cluster.old_kafka;
    cluster.run.step(format_args!("making every kind of metadata with the tools of Kafka {}", kafka.release()));
    let mut made = plan::plan(kafka.release(), &cluster.broker_ids(), options);
    if options.is_sample {
        plan::reduce_to_sample(&mut made);
    }
    let tools = ToolAddresses::of(cluster);
    run_all(kafka, tools.first(&made)).await?;
    run_all(kafka, tools.second(&made)).await?;
    consume_all(cluster, &made).await?;
    make_tokens(cluster, &tools, &mut made).await?;
    Ok(made)
}

/// The values of all messages of a topic, sorted, as a consumer of this group gets them.
///
/// # Errors
/// The consumer fails, or does not get all messages within a minute.
pub async fn consume(
    kafka: &KafkaInstallation,
    bootstrap: &str,
    topic: &str,
    group: &str,
    count: usize,
) -> Result<Vec<String>, Failure> {
    let call = calls::consumer(bootstrap, topic, group, count);
    let printed = run(kafka, &call).await?;
    let mut values: Vec<String> = printed.lines().map(str::to_owned).collect();
    values.sort();
    if values.len() == count {
        return Ok(values);
    }
    let got = values.len();
    Err(Failure::failed(format!("a consumer of {topic} got {got} messages of {count}")))
}

async fn run(kafka: &KafkaInstallation, call: &ToolInvocation) -> Result<String, Failure> {
    kafka.run(call.program, &call.arguments, &call.input).await.map_err(failed("one of Kafka's tools fails"))
}

/// Runs calls that do not depend on each other.
async fn run_all(kafka: &KafkaInstallation, calls: Vec<ToolInvocation>) -> Result<(), Failure> {
    let runs = calls.into_iter().map(|call| async move { run(kafka, &call).await.map(drop) });
    stream::iter(runs).buffer_unordered(TOOLS_AT_ONCE).try_collect().await
}

/// Consumes the messages of each topic with a separate group, whose offsets are kept.
async fn consume_all(cluster: &TestCluster<'_>, made: &CreatedMetadata) -> Result<(), Failure> {
    let bootstrap = cluster.bootstrap();
    for (topic, group) in &made.groups {
        let mut sent = made.messages.get(topic).cloned().unwrap_or_default();
        sent.sort();
        if consume(&cluster.old_kafka, &bootstrap, topic, group, sent.len()).await? != sent {
            return Err(Failure::failed(format!("a consumer of {topic} got other messages than were sent")));
        }
    }
    Ok(())
}

async fn make_tokens(
    cluster: &TestCluster<'_>,
    tools: &ToolAddresses,
    made: &mut CreatedMetadata,
) -> Result<(), Failure> {
    let logins: BTreeMap<_, _> = made.users.iter().map(|user| (user.name.clone(), user.password.clone())).collect();
    for wanted in plan::tokens(cluster.old_kafka.release()) {
        let user = wanted.requester;
        // A sample lacks some users.
        let Some(password) = logins.get(user) else { continue };
        let login = calls::ScramClientFile::write(&cluster.run.folder, user, password)
            .map_err(|error| Failure::failed(format!("can't write the login of {user}")).because(&error))?;
        let call = tools.create_token(&login, &wanted);
        let printed = run_logged_in(&cluster.old_kafka, &call).await?;
        let token = wanted.made(&printed).ok_or_else(|| {
            // The output is not shown, because it contains the token's secret.
            Failure::failed("the tool of delegation tokens printed no token")
        })?;
        if wanted.renewed {
            run_logged_in(&cluster.old_kafka, &tools.renew_token(&login, &token)).await?;
        }
        made.tokens.push(token);
    }
    Ok(())
}

/// Runs a tool for delegation tokens as a user that was created a moment ago. Brokers in migration mode forward the
/// request over their plaintext listener, where tokens are refused, unless they are the active controller. So the tool
/// must reach that broker.
async fn run_logged_in(kafka: &KafkaInstallation, call: &ToolInvocation) -> Result<String, Failure> {
    let mut tried = 1;
    loop {
        match run(kafka, call).await {
            Err(_) if tried < LOGINS_MAX => tokio::time::sleep(LOGIN_PAUSE).await,
            ended => return ended,
        }
        tried += 1;
    }
}

/// Whether a release's tools use ZooKeeper for users, client ids and topic configs.
fn over_zookeeper(release: TestedRelease) -> bool {
    release == TestedRelease::V2_4
}

/// The user that requests tokens.
pub fn first_user(made: &CreatedMetadata) -> Result<(String, String), Failure> {
    let user =
        made.users.first().ok_or_else(|| Failure::failed("no user was created, so authentication can't be tested"))?;
    Ok((user.name.clone(), user.password.clone()))
}

/// The owners of the delegation tokens.
pub fn owners(made: &CreatedMetadata) -> Vec<String> {
    let owners: BTreeSet<_> = made.tokens.iter().map(|token| token.owner.clone()).collect();
    owners.into_iter().collect()
}
