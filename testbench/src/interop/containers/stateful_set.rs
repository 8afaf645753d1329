//! A StatefulSet goes half-way, back, and to the end, under a producer, while pods are deleted. The operator has rights in one namespace,
//! which admits no pod with root.

use cluster::ScenarioRun;
use controller::failure::Failure;

use super::lab::{ContainerLab, NEW_IMAGE};

const KUBECTL: &str = "kubectl --namespace streaming";
const HELM: &str = "helm --namespace streaming upgrade --install kafka $FILES/chart";
const CLIENT: &str = "--bootstrap-server kafka:9092 --topic orders";

/// The company's authority, and the brokers' stores.
const MAKE_STORES: &str = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=authority -keyout ca.key -out ca.pem
    openssl req -newkey rsa:2048 -nodes -subj /CN=kafka -addext 'subjectAltName=DNS:kafka,DNS:*.kafka.streaming.svc.cluster.local' -keyout kafka.key |
        openssl x509 -req -CA ca.pem -CAkey ca.key -copy_extensions copy -out kafka.crt
    openssl pkcs12 -export -in kafka.crt -inkey kafka.key -passout pass:store-secret -out keystore.p12
    keytool -importcert -noprompt -file ca.pem -keystore truststore.jks -storetype JKS -storepass store-secret
    kubectl --namespace streaming create secret generic stores --from-file keystore.p12 --from-file truststore.jks
    printf '%s\\n' security.protocol=SASL_SSL sasl.mechanism=PLAIN ssl.truststore.type=PEM ssl.truststore.location=/tmp/ca.pem \
        'sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=\"kafka\" password=\"kafka-secret\";' >client.properties";

const SIGN_REQUESTS: &str = "for it in secrets/*.csr; do openssl x509 -req -in $it -CA ca.pem -CAkey ca.key -copy_extensions copy -out ${it%.csr}.crt; done";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ChartKind {
    /// `testbench/containers/chart`.
    Variables,
    /// `testbench/containers/secured.yaml`.
    Secured,
}

async fn start_cluster(lab: &ContainerLab<'_>, kind: ChartKind) -> Result<(), Failure> {
    lab.require(&format!("touch client.properties ca.pem; {KUBECTL} apply --filename $FILES/surroundings.yaml"))
        .await?;
    lab.require(&format!("{KUBECTL} wait --for condition=Ready --timeout 3m pod/zookeeper pod/client")).await?;
    match kind {
        ChartKind::Variables => lab.require(HELM).await?,
        ChartKind::Secured => {
            lab.require(&format!("{MAKE_STORES}\n{KUBECTL} apply --filename $FILES/secured.yaml")).await?
        }
    };
    lab.require(&format!("tar -c --mode 644 client.properties ca.pem | {KUBECTL} exec -i client -- tar -x -C /tmp"))
        .await?;
    lab.require(&format!("{KUBECTL} wait --for jsonpath={{.status.readyReplicas}}=3 --timeout 5m statefulset/kafka"))
        .await?;
    let topic = "--create --if-not-exists --partitions 6 --replication-factor 3 --config min.insync.replicas=2";
    lab.wait_for(&format!(
        "{KUBECTL} exec client -- kafka-topics.sh {CLIENT} --command-config /tmp/client.properties {topic}"
    ))
    .await?;
    // This producer never retries by default.
    let settings = "{ cat /tmp/client.properties; printf \"%s\\n\" retries=1000 metadata.recovery.strategy=rebootstrap; } >/tmp/producer.properties";
    let producer = format!(
        "kafka-verifiable-producer.sh {CLIENT} --producer.config /tmp/producer.properties --acks -1 --throughput 10"
    );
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
        .filter_map(|it| Vec::from_iter(it.split_whitespace().map(str::to_owned)).try_into().ok())
        .collect())
}

async fn check_images(lab: &ContainerLab<'_>, promise: &str, expected: [bool; 3]) -> Result<(), Failure> {
    let images = Vec::from_iter(list_pods(lab).await?.into_iter().map(|[_, image, _]| image));
    lab.run.check(promise, images.iter().map(|it| it == NEW_IMAGE).eq(expected), images.join(", "));
    Ok(())
}

async fn wait_until_calm(lab: &ContainerLab<'_>, migrated: usize) -> Result<(), Failure> {
    let is_calm = format!(
        "grep -q '\"in_kraft_mode\":\\[[0-9]*\\]' next.json && grep -q '\"waiting_for\":\\[\\]' next.json && grep -q ' {migrated} of 3' status"
    );
    lab.wait_for(&format!(
        "zk2kraft status >status && {{ zk2kraft step next --json >next.json || true; }} && {is_calm}"
    ))
    .await
}

async fn disturb(lab: &ContainerLab<'_>, kind: ChartKind) -> Result<(), Failure> {
    lab.run.step("the pods of the leading controller, of the migrated broker and of another broker are deleted");
    let leader = lab.read("zk2kraft status | grep -o 'kafka-controller-[0-9] (leads)' | cut -d ' ' -f 1").await?;
    for pod in [&leader, "kafka-2", "kafka-0"] {
        lab.require(&format!("{KUBECTL} delete pod {pod}")).await?;
        lab.wait_for(&format!("{KUBECTL} wait --for condition=Ready pod/{pod}")).await?;
        wait_until_calm(lab, 1).await?;
    }
    check_images(lab, "each comes back as what it was", [false, false, true]).await?;
    if kind == ChartKind::Variables {
        lab.run.step("the old chart is applied again");
        lab.require(HELM).await?;
        wait_until_calm(lab, 0).await?;
        check_images(lab, "the migrated broker is back on ZooKeeper, and in sync", [false; 3]).await?;
    }
    Ok(())
}

async fn check_rollback(lab: &ContainerLab<'_>, before: &str) -> Result<(), Failure> {
    lab.require("zk2kraft rollback --yes").await?;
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
        "{KUBECTL} get pods,statefulsets,services,persistentvolumeclaims,poddisruptionbudgets,secrets --output name | grep -v helm | xargs; {KUBECTL} get statefulset kafka --output jsonpath={{.spec}}"
    )
}

async fn count_messages(lab: &ContainerLab<'_>) -> Result<(), Failure> {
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

pub(super) async fn run(run: &ScenarioRun, kind: ChartKind) -> Result<(), Failure> {
    let (lab, last) = (ContainerLab::start(run, "kubernetes").await?, if kind == ChartKind::Secured { 102 } else { 2 });
    start_cluster(&lab, kind).await?;
    let before = lab.read(&describe_objects()).await?;
    lab.require(&format!("zk2kraft init --statefulset streaming/kafka --image {NEW_IMAGE}")).await?;
    if kind == ChartKind::Secured {
        lab.require(SIGN_REQUESTS).await?;
    }
    lab.require("zk2kraft check").await?;
    if !run.quick {
        lab.require(&format!("zk2kraft migrate --yes --brokers {last}")).await?;
        lab.check_refusal(
            &format!("zk2kraft migrate --yes --brokers {}", last - 2),
            &format!("broker {} is next", last - 1),
        )
        .await?;
        disturb(&lab, kind).await?;
        check_rollback(&lab, &before).await?;
    }

    lab.check_refusal("zk2kraft migrate --yes", "manifests/brokers.yaml").await?;
    let migrated = list_pods(&lab).await?;
    let set_source = |command: &str| {
        format!("sed -i -e '/^source = /d' -e \"/^\\[statefulset]/a source = '{command}'\" zk2kraft.toml")
    };
    lab.require(&set_source(if kind == ChartKind::Secured {
        "cat $FILES/secured.yaml"
    } else {
        "helm template kafka $FILES/chart"
    }))
    .await?;
    lab.check_refusal("zk2kraft migrate --yes", "does not have the image").await?;
    lab.require(&set_source("cat manifests/brokers.yaml")).await?;
    lab.require("zk2kraft migrate --yes").await?;
    lab.require(&format!("zk2kraft check && {KUBECTL} apply --filename manifests")).await?;
    run.check(
        "no broker is restarted again, not even by the manifests",
        list_pods(&lab).await? == migrated,
        format_args!("{migrated:?}"),
    );
    let secrets = "go-template={{range .items}}{{range .data}}{{base64decode .}}{{end}}{{end}}";
    let objects =
        format!("{KUBECTL} get pods,statefulsets,services --output yaml; {KUBECTL} get secrets --output '{secrets}'");
    let ours = lab.read(&format!("{{ {objects}; {KUBECTL} exec kafka-controller-0 -- find /var/lib/kafka-controller; }} | {{ grep -ai 'zk2kraft\\|javaagent' || true; }}")).await?;
    run.check("nothing of ours is left", ours.is_empty(), format_args!("{ours:.300}"));

    run.step("ZooKeeper goes, and all pods of brokers and controllers are deleted at once");
    lab.require(&format!("{KUBECTL} delete pod zookeeper kafka-{{0,1,2}} kafka-controller-{{0,1,2}}")).await?;
    lab.wait_for("zk2kraft check").await?;
    count_messages(&lab).await
}
