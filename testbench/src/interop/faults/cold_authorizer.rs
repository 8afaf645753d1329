//! An ordinary user has a new topic validated all through the hand-over of a cluster with an authorizer.
//!
//! The broker holds the request, and sends it to one of Kafka's controllers as soon as that listens, which is before it
//! has loaded its ACLs. Without the retry jar the answer is `UNKNOWN_SERVER_ERROR`, which no client retries.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use cluster::{ClusterFixture as _, ClusterSetup, ScenarioRun, TestCluster, wait_until};
use diagnostics::Failure;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::CreateTopicsRequest;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use testbed::kafka::{KafkaConnection, topic_name};
use tokio::time::sleep;

const PAUSE: Duration = Duration::from_millis(50);
const NO_ERROR: i16 = 0;

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    // The fixture's user is not a super user, because those need no ACLs.
    let setup = ClusterSetup::brokers(1)
        .controllers(3)
        .broker_setting("authorizer.class.name", "kafka.security.authorizer.AclAuthorizer")
        .broker_setting("allow.everyone.if.no.acl.found", "true");
    let cluster = TestCluster::start(run, setup).await?;
    cluster.fill_topic("orders", &[&[0]], 10).await?;
    cluster.migrate("--until finalize").await?;

    run.step("the hand-over, while a client asks for a topic");
    let broker = &cluster.brokers[0].address;
    let mut answers = BTreeMap::new();
    tokio::select! {
        ended = cluster.migrate("--until hand-over") => ended?,
        _ = count_answers(broker, &mut answers) => {}
    }
    wait_until("Kafka's controller validates the topic", async || {
        let code = validate_topic(broker).await;
        *answers.entry(code).or_default() += 1;
        code == Some(NO_ERROR)
    })
    .await?;

    let super_users = run.run_shell("grep -h '^super.users' etc/controller-*.properties")?;
    run.check(
        "the client is an ordinary user at Kafka's controllers",
        !super_users.contains("ANONYMOUS"),
        &super_users,
    );

    // Clients retry after no answer, and after these errors.
    let retried = [ResponseError::RequestTimedOut.code(), ResponseError::NotController.code()];
    let is_harmless = answers.keys().flatten().all(|code| *code == NO_ERROR || retried.contains(code));
    run.check("no request fails for good", is_harmless, format_args!("answers by error code: {answers:?}"));

    cluster.require("migrate --yes").await?;
    let left = run.run_shell("find etc -name '*.jar'")?;
    run.check("no jar is left", left.is_empty(), format_args!("left: {left:?}"));
    cluster.check_works().await
}

async fn count_answers(broker: &str, answers: &mut BTreeMap<Option<i16>, u32>) -> Infallible {
    loop {
        let code = validate_topic(broker).await;
        *answers.entry(code).or_default() += 1;
        sleep(PAUSE).await;
    }
}

/// The error code of the answer; `None` if there is no answer.
async fn validate_topic(broker: &str) -> Option<i16> {
    let topic =
        CreatableTopic::default().with_name(topic_name("new")).with_num_partitions(1).with_replication_factor(1);
    let request =
        CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000).with_validate_only(true);
    let mut connection = KafkaConnection::open(broker).await.ok()?;
    let response = connection.ask(&request, 5).await.ok()?;
    response.topics.first().map(|topic| topic.error_code)
}
