//! A StatefulSet goes half-way, back, and to the end, under a producer, while pods are deleted and its old manifests are applied.

use cluster::containers::{ChartKind, ContainerLab, KUBECTL, NEW_IMAGE, StatefulSetSite};
use cluster::{ClusterFixture as _, MessageCode, STEP_MAX, ScenarioRun, holds_within};
use diagnostics::Failure;

const CLIENT: &str = "--bootstrap-server kafka:9092 --topic orders";

pub(super) async fn start_producer(lab: &ContainerLab<'_>) -> Result<(), Failure> {
    let topic = "--create --if-not-exists --partitions 6 --replication-factor 3 --config min.insync.replicas=2";
    lab.wait_for(&format!(
        "{KUBECTL} exec client -- kafka-topics.sh {CLIENT} --command-config /tmp/client.properties {topic}"
    ))
    .await?;
    // This producer never retries by default.
    let settings = "{ cat /tmp/client.properties; printf \"%s\\n\" retries=1000 metadata.recovery.strategy=rebootstrap; } >/tmp/producer.properties";
    // Without keys it would stay with one partition for minutes, and a verdict on another broker could not see it.
    let pace = "--throughput 10 --repeating-keys 30";
    let producer =
        format!("kafka-verifiable-producer.sh {CLIENT} --producer.config /tmp/producer.properties --acks -1 {pace}");
    lab.require(&format!(
        "{KUBECTL} exec client -- sh -c '{settings}; {producer} >/tmp/produced 2>/tmp/producer.log & echo $! >/tmp/pid'"
    ))
    .await
    .map(drop)
}

/// The name, the image of the last container, and the uid of each broker's pod.
async fn list_pods(lab: &ContainerLab<'_>) -> Result<Vec<[String; 3]>, Failure> {
    let columns = "custom-columns=A:.metadata.name,B:.spec.containers[-1].image,C:.metadata.uid";
    let listed =
        lab.read(&format!("{KUBECTL} get pods --selector app=kafka --no-headers --output '{columns}'")).await?;
    Ok(listed
        .lines()
        .filter_map(|line| Vec::from_iter(line.split_whitespace().map(str::to_owned)).try_into().ok())
        .collect())
}

async fn check_images(lab: &ContainerLab<'_>, promise: &str, expected: [bool; 3]) -> Result<(), Failure> {
    let images = Vec::from_iter(list_pods(lab).await?.into_iter().map(|[_, image, _]| image));
    lab.run.check(promise, images.iter().map(|image| image == NEW_IMAGE).eq(expected), images.join(", "));
    Ok(())
}

pub(super) async fn delete_pod(site: &StatefulSetSite<'_>, pod: &str) -> Result<(), Failure> {
    site.lab.require(&format!("{KUBECTL} delete pod {pod}")).await?;
    site.lab.wait_for(&format!("{KUBECTL} wait --for condition=Ready pod/{pod}")).await?;
    site.wait_until_in_sync().await
}

/// A controller's address begins with the name of its pod.
async fn find_leading_pod(site: &StatefulSetSite<'_>) -> Result<String, Failure> {
    let quorum = site.require("status").await?.object()["quorum"].take();
    let leader = quorum["members"].as_array().into_iter().flatten().find(|member| member["id"] == quorum["leader"]);
    let pod = leader.and_then(|member| member["address"].as_str()?.split('.').next());
    pod.map(str::to_owned).ok_or_else(|| Failure::failed("no controller leads"))
}

async fn evict_pods(site: &StatefulSetSite<'_>) -> Result<(), Failure> {
    site.run().step("the pods of the leading controller, of a migrated broker and of another broker are deleted");
    let leader = find_leading_pod(site).await?;
    for pod in [&leader, "kafka-2", "kafka-0"] {
        delete_pod(site, pod).await?;
    }
    check_images(&site.lab, "each comes back as what it was", [false, false, true]).await
}

/// Nothing of ours is in the pod that follows, so the one that ends must leave its two disks fit for Kafka 2.8.
async fn replace_with_old_manifest(site: &StatefulSetSite<'_>) -> Result<(), Failure> {
    site.run().step("the old manifest replaces ours, and a migrated pod is deleted");
    site.lab.require(&format!("{KUBECTL} replace --filename $FILES/secured.yaml")).await?;
    delete_pod(site, "kafka-2").await?;
    check_images(&site.lab, "its broker is back on ZooKeeper, and in sync", [false, true, false]).await
}

/// Kubernetes replaces all three pods, and waits for no replica.
async fn upgrade_to_old_chart(site: &StatefulSetSite<'_>) -> Result<(), Failure> {
    site.run().step("every broker runs in KRaft mode, and the old chart is applied again");
    site.lab.require("helm --namespace streaming upgrade kafka $FILES/chart").await?;
    site.lab.require(&format!("{KUBECTL} rollout status --timeout 8m statefulset/kafka")).await?;
    site.wait_until_in_sync().await?;
    check_images(&site.lab, "all are back on ZooKeeper, and in sync", [false; 3]).await?;
    let migrate = site.attempt("migrate --yes").await?;
    let advises = migrate.has_failed_with(MessageCode::ManifestsMixed) && migrate.suggests("zk2kraft rollback");
    site.run().check("`migrate` restarts no broker, and advises `rollback`", advises, migrate);
    Ok(())
}

async fn check_rollback(site: &StatefulSetSite<'_>, before: &str) -> Result<(), Failure> {
    let lab = &site.lab;
    site.roll_back().await?;
    let now = lab.read(&describe_objects()).await?;
    lab.run.check(
        "the StatefulSet is as it was, and no object is left",
        now == before,
        now.lines().next().unwrap_or_default(),
    );
    let logs = lab.read(&format!("{KUBECTL} exec kafka-2 --container \"$(sed -n 's/^container = \"\\(.*\\)\"/\\1/p' zk2kraft.toml)\" -- find /var/lib/kafka -name '__cluster_metadata*'")).await?;
    lab.run.check("the broker has no metadata log", logs.is_empty(), logs);
    check_images(lab, "all brokers have their old image", [false; 3]).await
}

fn describe_objects() -> String {
    format!(
        "{KUBECTL} get pods,statefulsets,services,persistentvolumeclaims,poddisruptionbudgets,networkpolicies,secrets --output name | grep -v helm | xargs; {KUBECTL} get statefulset kafka --output jsonpath={{.spec}}"
    )
}

pub(super) async fn count_messages(lab: &ContainerLab<'_>) -> Result<(), Failure> {
    let written =
        "sed -n '/producer_send_success/s/.*\"value\":\"\\([0-9]*\\)\".*/\\1/p' produced | sort >acknowledged";
    lab.require(&format!(
        "{KUBECTL} exec client -- bash -c 'kill $(</tmp/pid); sleep 5; cat /tmp/produced' >produced; {written}"
    ))
    .await?;
    let consumer = format!(
        "kafka-console-consumer.sh {CLIENT} --consumer.config /tmp/client.properties --from-beginning --timeout-ms 20000"
    );
    lab.wait_for(&format!("{KUBECTL} exec client -- {consumer} 2>consumer.log | sort >consumed; [ -s consumed ]"))
        .await?;
    let lost = lab.read("comm -23 acknowledged consumed | wc -l").await?;
    let seen = lab
        .read(&format!("echo $(wc -l <acknowledged) acknowledged, {lost} lost, $(grep -c send_error produced) refused"))
        .await?;
    lab.run.check("no acknowledged message is lost", lost == "0" && !seen.starts_with("0 "), seen);
    Ok(())
}

/// Names the command that prints the operator's manifests.
pub(super) async fn set_source(lab: &ContainerLab<'_>, command: &str) -> Result<(), Failure> {
    let edit = format!("sed -i -e '/^source = /d' -e \"/^\\[statefulset]/a source = '{command}'\" zk2kraft.toml");
    lab.require(&edit).await.map(drop)
}

/// Puts a new certificate into the Secret from which the init container takes the stores.
async fn renew_certificate(lab: &ContainerLab<'_>) -> Result<(), Failure> {
    lab.run.step("the brokers' certificate is renewed in the team's own Secret");
    lab.require(&format!(
        "openssl x509 -x509toreq -in kafka.crt -key kafka.key -copy_extensions copy |
             openssl x509 -req -CA ca.pem -CAkey ca.key -copy_extensions copy -set_serial 2 -out renewed.crt
         openssl pkcs12 -export -in renewed.crt -inkey kafka.key -passout pass:store-secret -out stores/keystore.p12
         {KUBECTL} create secret generic stores --from-file stores --dry-run=client --output yaml | {KUBECTL} replace --filename -"
    ))
    .await
    .map(drop)
}

async fn check_certificate_is_served(lab: &ContainerLab<'_>) -> Result<(), Failure> {
    let connect = format!("{KUBECTL} exec client -- openssl s_client kafka-0.kafka:9092 </dev/null 2>/dev/null");
    let serial = lab.read(&format!("{{ {connect} || true; }} | openssl x509 -noout -serial")).await?;
    lab.run.check("a broker has the renewed certificate", serial == "serial=02", serial);
    Ok(())
}

pub(super) async fn run(run: &ScenarioRun, kind: ChartKind) -> Result<(), Failure> {
    let site = StatefulSetSite::start(run, kind).await?;
    let ids = Vec::from_iter(kind.broker_ids());
    let lab = &site.lab;
    start_producer(lab).await?;
    let before = lab.read(&describe_objects()).await?;
    site.init().await?;
    site.require("check").await?;
    if !run.quick {
        let first = site.require(&format!("migrate --yes --json --brokers {}", ids[2])).await?;
        // On a busy machine the producer may return to the restarted broker only after `migrate` has ended. The roll
        // call must then list its topic, or that broker's partitions, as not seen.
        let mut names = first.list_roll_call_names("served", "topic");
        names.extend(first.list_roll_call_names("not_seen", "topic"));
        names.extend(first.list_roll_call_names("not_seen", "partition"));
        names.extend(first.list_roll_call_names("not_asked", "topic"));
        let is_listed = names.iter().any(|name| name.starts_with("orders"));
        run.check("the roll call of `migrate` names the producer's topic", is_listed, &first);
        let has_seen_producer = async || {
            site.attempt("status").await.is_ok_and(|status| !status.list_roll_call_names("served", "topic").is_empty())
        };
        let is_seen = holds_within(STEP_MAX, has_seen_producer).await;
        run.check("the verdict has seen the producer", is_seen, site.attempt("status").await?);
        let unread = first.list_roll_call_names("not_seen", "broker");
        run.check("it has read the pod's metrics, and its log from the start", unread.is_empty(), &first);
        site.check_refusal(&format!("migrate --yes --brokers {}", ids[0]), MessageCode::BrokerOutOfOrder.about(ids[1]))
            .await?;
        evict_pods(&site).await?;
        if kind == ChartKind::Secured {
            site.migrate_broker(ids[1], "").await?;
            replace_with_old_manifest(&site).await?;
        } else {
            check_rollback(&site, &before).await?;
            site.check_refusal("migrate --yes", MessageCode::SourceUnknown).await?;
            upgrade_to_old_chart(&site).await?;
        }
        check_rollback(&site, &before).await?;
    }

    site.check_refusal("migrate --yes", MessageCode::SourceUnknown).await?;
    let migrated = list_pods(lab).await?;
    set_source(lab, kind.render_command()).await?;
    site.check_refusal("migrate --yes", MessageCode::SourceOutdated).await?;
    set_source(lab, "cat manifests/brokers.yaml").await?;
    site.migrate("").await?;
    let day_after = site.require("check").await?;
    let is_unused = day_after.object()["zookeeper"]["holds"].as_array().is_some_and(Vec::is_empty);
    run.check("`check` lets ZooKeeper go", is_unused, day_after);
    lab.require(&format!("{KUBECTL} apply --filename manifests")).await?;
    run.check(
        "no broker is restarted again, not even by the manifests",
        list_pods(lab).await? == migrated,
        format_args!("{migrated:?}"),
    );
    let secrets = "go-template={{range .items}}{{range .data}}{{base64decode .}}{{end}}{{end}}";
    let objects = format!(
        "{KUBECTL} get pods,statefulsets,services,configmaps --output yaml; {KUBECTL} get secrets --output '{secrets}'"
    );
    let ours = lab.read(&format!("{{ {objects}; {KUBECTL} exec kafka-controller-0 -- find /var/lib/kafka-controller; }} | {{ grep -ai 'zk2kraft\\|javaagent' || true; }}")).await?;
    run.check("nothing of ours is left", ours.is_empty(), format_args!("{ours:.300}"));

    if kind == ChartKind::Secured {
        renew_certificate(lab).await?;
    }
    run.step("ZooKeeper goes, and all pods of brokers and controllers are deleted at once");
    // If kubectl waits for several pods, it can mistake a replacement for the old pod, and never end (kubernetes/kubernetes#135562).
    let pods = "zookeeper kafka-{0,1,2} kafka-controller-{0,1,2}";
    lab.require(&format!("{KUBECTL} delete pod --wait=false {pods}")).await?;
    let list_terminating = format!("{KUBECTL} get pods --output 'jsonpath={{..metadata.deletionTimestamp}}'");
    lab.wait_for(&format!("terminating=$({list_terminating}) && test -z \"$terminating\"")).await?;
    lab.wait_for("zk2kraft check").await?;
    if kind == ChartKind::Secured {
        check_certificate_is_served(lab).await?;
    }
    count_messages(lab).await?;
    site.check_works().await
}
