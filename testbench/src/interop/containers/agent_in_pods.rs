//! The list of clients, the forwarding agent and the retry jar, on a StatefulSet's shortest way to the end.

use std::fs;

use cluster::containers::{ChartKind, ContainerLab, KUBECTL, StatefulSetSite};
use cluster::{ClusterFixture as _, REACTION_MAX, ScenarioRun, holds_within};
use diagnostics::Failure;
use kafka_protocol::messages::CreateTopicsRequest;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use testbed::kafka::{check_codes, topic_name};

use super::stateful_set::{count_messages, delete_pod, set_source, start_producer};

const RELAYED: &str = "CLIENTS_RELAYED";
const TIMEOUT_MS: i32 = 20_000;

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let site = StatefulSetSite::start(run, ChartKind::Secured).await?;
    let lab = &site.lab;
    start_producer(lab).await?;
    site.init().await?;
    set_source(lab, "cat manifests/brokers.yaml").await?;

    // If the agent is refused, the rest still shows whether the retry jar works.
    let mut accepted = String::new();
    if !check_before_takeover(&site).await? {
        accepted = site.broker_ids().iter().map(|id| format!(" --accept {RELAYED}:{id}")).collect();
    }

    site.migrate(&format!("--until takeover{accepted}")).await?;
    site.wait_until_in_sync().await?;
    for id in site.broker_ids() {
        check_forwarding(&site, id, "taken-over").await;
    }
    lose_and_restore_agent(&site, &accepted).await?;

    site.migrate(&format!("--until hand-over{accepted}")).await?;
    for pod in ["kafka-controller-0", "kafka-controller-1", "kafka-controller-2"] {
        let opened = find_first_jar(lab, pod).await;
        let has_jar = opened.as_ref().is_ok_and(|jar| jar.ends_with("-retry.jar"));
        run.check(&format!("Kafka's controller in {pod} has the retry jar first"), has_jar, format_args!("{opened:?}"));
    }
    site.migrate(&accepted).await?;
    count_messages(lab).await
}

/// Returns whether every broker can have the agent.
async fn check_before_takeover(site: &StatefulSetSite<'_>) -> Result<bool, Failure> {
    let lab = &site.lab;
    lab.wait_for(&format!("{KUBECTL} exec client -- grep -q producer_send_success /tmp/produced")).await?;
    let address = lab.read(&format!("{KUBECTL} get pod client --output 'jsonpath={{.status.podIP}}'")).await?;
    lab.run.step("check --list-clients");
    let check = site.attempt("check --rehearse=false --list-clients clients.csv").await?;
    lab.run.check("`check` finds no blocker", check.succeeded(), &check);

    let list = fs::read_to_string(lab.run.folder.join("clients.csv")).unwrap_or_default();
    let user_and_address = format!(",User:kafka,{address},");
    let row = list.lines().find(|row| row.starts_with("apache-kafka-java") && row.contains(&user_and_address));
    lab.run.check("it lists the producer with its software, user and address", row.is_some(), row.unwrap_or(&list));
    Ok(!check.has_finding(RELAYED))
}

/// `stage` becomes part of a topic's name.
async fn check_forwarding(site: &StatefulSetSite<'_>, id: i32, stage: &str) {
    let expected = (site.broker_ids(), Some(id));
    let mut listed = Ok((Vec::new(), None));
    let lists_only_brokers = holds_within(REACTION_MAX, async || {
        let metadata = site.client().read_metadata(id).await;
        listed = metadata.map(|seen| (Vec::from_iter(seen.brokers.into_keys()), seen.controller));
        listed.as_ref().is_ok_and(|nodes| *nodes == expected)
    })
    .await;
    let promise = format!("{stage}: broker {id} lists only brokers, and names itself as the controller");
    site.run().check(&promise, lists_only_brokers, format_args!("{listed:?}"));

    let topic = CreatableTopic::default().with_name(topic_name(&format!("{stage}-{id}")));
    let topic = topic.with_num_partitions(1).with_replication_factor(3);
    let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(TIMEOUT_MS);
    let answer = site.client().ask(id, &request, 5).await;
    let created = answer.and_then(|answer| check_codes(answer.topics.iter().map(|topic| topic.error_code)));
    let promise = format!("{stage}: broker {id} creates a topic at the first attempt");
    site.run().check(&promise, created.is_ok(), format_args!("{created:?}"));
}

async fn lose_and_restore_agent(site: &StatefulSetSite<'_>, accepted: &str) -> Result<(), Failure> {
    let run = site.run();
    let id = site.pick_broker()?;
    let warning = format!("{RELAYED}:{id}");
    run.step(format_args!("the pod of broker {id} is deleted"));
    delete_pod(site, "kafka-0").await?;
    let controller = site.client().read_metadata(id).await.map(|seen| seen.controller);
    let is_relayed = matches!(controller, Ok(Some(named)) if !site.broker_ids().contains(&named));
    run.check("it comes back without the agent, and names our controller", is_relayed, format_args!("{controller:?}"));
    check_warning(site, &format!("`status` warns of {warning}"), &warning, true).await;

    let migrate = site.attempt(&format!("migrate --yes --until controllers{accepted}")).await?;
    run.check("the command that `status` advises succeeds", migrate.succeeded(), migrate);
    check_forwarding(site, id, "attached-again").await;
    check_warning(site, "`status` no longer warns", &warning, false).await;
    Ok(())
}

/// The leader asks such a broker only every ten seconds.
async fn check_warning(site: &StatefulSetSite<'_>, promise: &str, code: &str, is_due: bool) {
    let mut codes = String::new();
    let holds = holds_within(2 * REACTION_MAX, async || {
        let Ok(status) = site.attempt("status").await else { return false };
        let object = status.object();
        codes = object["warning_codes"].to_string();
        object["warning_codes"].is_array() && status.warns_of(code) == is_due
    })
    .await;
    site.run().check(promise, holds, codes);
}

/// The first entry of the class path of a pod's first process. It fails unless Java has that file open, because Java
/// ignores one that is missing.
async fn find_first_jar(lab: &ContainerLab<'_>, pod: &str) -> Result<String, Failure> {
    let words = format!("{KUBECTL} exec {pod} -- cat /proc/1/cmdline | tr '\\0' '\\n'");
    let jar = lab.read(&format!("{words} | sed -n '/^-cp$/{{n;s/:.*//p;}}'")).await?;
    let open_files = lab.read(&format!("{KUBECTL} exec {pod} -- ls -l /proc/1/fd/")).await?;
    if open_files.contains(&jar) { Ok(jar) } else { Err(Failure::failed(format!("Java has not opened {jar}"))) }
}
