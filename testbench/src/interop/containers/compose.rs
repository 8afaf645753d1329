//! The commands of `docs/guides/containers.md`, word for word, but for the names of the services and of the image.

use cluster::containers::{ContainerLab, NEW_IMAGE};
use cluster::{MessageCode, ScenarioRun};
use diagnostics::Failure;
use metadata_core::shell_command;
use serde_json::Value;

const MESSAGES: usize = 100;

/// Runs one of Kafka's tools in a new container.
const TOOL: &str = "docker compose run --rm --no-deps -T --entrypoint";

fn read_commands(services: &[&str]) -> Result<Vec<String>, Failure> {
    let page = std::fs::read_to_string(testbed::repository_root().join("docs/guides/containers.md"))
        .map_err(Failure::from_error)?;
    let blocks = page.split("```text\n").skip(1).filter_map(|block| block.split("```").next());
    let adapt = |line: &str| match line.split_once(" kafka --image ") {
        Some((verb, _)) => format!("{verb} {} --image {NEW_IMAGE} --yes", services.join(" ")),
        None => line.to_owned(),
    };
    Ok(blocks.flat_map(str::lines).map(adapt).collect())
}

async fn count_messages(lab: &ContainerLab<'_>, when: &str) -> Result<(), Failure> {
    let flags = format!(
        "--bootstrap-server kafka1:9092 --topic orders --from-beginning --max-messages {MESSAGES} --timeout-ms 120000"
    );
    let count = lab
        .read(&format!("{TOOL} kafka-console-consumer.sh zookeeper {flags} 2>consumer.log | sort -u | wc -l"))
        .await?;
    lab.run.check(
        &format!("{when} all messages can be read"),
        count == MESSAGES.to_string(),
        format_args!("{count} of {MESSAGES}"),
    );
    Ok(())
}

async fn start_cluster(lab: &ContainerLab<'_>, file: &str, services: &[&str]) -> Result<(), Failure> {
    lab.require(&format!("cp $FILES/compose/{file}.yaml compose.yaml; tail -n +2 $FILES/compose/zookeeper.yaml | sed -i '/^services:/r /dev/stdin' compose.yaml")).await?;
    if file == "anonymous" {
        lab.require("mv compose.yaml stack.yml; echo COMPOSE_FILE=stack.yml >.env").await?;
    }
    if file == "named" {
        let variables = "COMPOSE_FILE=stack.yml COMPOSE_PROJECT_NAME=shop COMPOSE_PROFILES=streaming";
        lab.require(&format!("mv compose.yaml stack.yml; printf '%s\\n' {variables} >.env")).await?;
    }
    lab.make_stores(services).await?;
    lab.require("docker compose up --detach").await?;
    let topic = format!(
        "--bootstrap-server kafka1:9092 --topic orders --create --if-not-exists --partitions 4 --replication-factor {}",
        services.len()
    );
    lab.wait_for(&format!("{TOOL} kafka-topics.sh zookeeper {topic} --config max.message.bytes=7777")).await?;
    lab.require(&format!("{TOOL} kafka-verifiable-producer.sh zookeeper --bootstrap-server kafka1:9092 --topic orders --max-messages {MESSAGES}")).await?;
    let right = "kafka.admin.AclCommand --bootstrap-server kafka1:9092 --add --allow-principal User:alice --operation Read --topic private";
    if file == "one" {
        lab.require(&format!("{TOOL} kafka-run-class.sh zookeeper {right}")).await?;
    }
    count_messages(lab, "on ZooKeeper").await
}

/// Follows both remedies for a log directory that the new container would not see.
async fn follow_advice_on_data(lab: &ContainerLab<'_>, convert: &str) -> Result<(), Failure> {
    let require_refusal = async |remedy: &str| {
        let refusal = lab.attempt(convert).await?;
        lab.run.check(
            &format!("it refuses, and advises {remedy}"),
            !refusal.succeeded() && refusal.read_screen().contains(remedy),
            refusal,
        );
        Ok::<_, Failure>(())
    };
    require_refusal("troubleshooting.md").await?;
    let page = std::fs::read_to_string(testbed::repository_root().join("docs/guides/troubleshooting.md"))
        .map_err(Failure::from_error)?;
    let commands = page.lines().filter(|line| line.starts_with("docker "));
    for command in commands {
        lab.require(&format!("{command} ").replace(" kafka ", " kafka1 ").replace(" kafka)", " kafka1)")).await?;
    }
    lab.require(
        "sed -i 's|volumes: .*|volumes: [./kafka-logs:/tmp/kafka-logs]|' compose.yaml; docker compose up --detach",
    )
    .await?;
    count_messages(lab, "in the copy").await?;

    lab.run.step("the volume is mounted above the one of the new image");
    lab.require("sed -i 's|/tmp/kafka-logs|/var/lib/kafka|' compose.yaml; docker compose up --detach").await?;
    count_messages(lab, "there").await?;
    require_refusal("at /data").await?;
    lab.require("sed -i 's|/var/lib/kafka\\([],]\\)|/data\\1|' compose.yaml; docker compose up --detach").await?;
    count_messages(lab, "at /data").await
}

/// The compose file is the last write, so with the old one the folder is that of a conversion that was interrupted at its end.
async fn resume_conversion(lab: &ContainerLab<'_>, convert: &str) -> Result<(), Failure> {
    lab.require("cp compose.yaml converted.yaml; cp original.yaml compose.yaml").await?;
    let refusal = lab.attempt(&format!("{convert} --dry-run")).await?;
    lab.run.check(
        "after an interruption, a dry run says that the brokers are stopped",
        refusal.was_refused() && refusal.read_screen().contains("the brokers are stopped"),
        refusal,
    );
    lab.require(convert).await?;
    lab.require("cmp compose.yaml converted.yaml").await.map(drop)
}

/// A service that inherits from a broker's would get the new image too. Leaves the file as it was, and as `original.yaml`.
async fn refuse_shared_edit(lab: &ContainerLab<'_>, convert: &str) -> Result<(), Failure> {
    lab.require("cp compose.yaml original.yaml; sed -i 's/^configs:/  tools: {<<: *broker, profiles: [tools]}\\n&/' compose.yaml").await?;
    let refusal = lab.attempt(convert).await?;
    let is_named = refusal.read_screen().contains("services.tools.");
    lab.run.check("an edit that would change another service is refused", !refusal.succeeded() && is_named, refusal);
    lab.require("cp original.yaml compose.yaml").await.map(drop)
}

async fn undo_after_edit(lab: &ContainerLab<'_>) -> Result<(), Failure> {
    let refusal = lab.attempt("echo '# mine' >>compose.yaml; zk2kraft compose --undo").await?;
    let is_kept =
        lab.attempt("grep '^# mine' compose.yaml && cmp original.yaml kraft/conversion/original.yaml").await?;
    lab.run.check("`--undo` does not overwrite a later edit", !refusal.succeeded() && is_kept.succeeded(), refusal);
    lab.require("cp converted.yaml compose.yaml").await?;
    lab.require("zk2kraft compose --undo").await?;
    let compared = lab.attempt("cmp original.yaml compose.yaml").await?;
    lab.run.check("otherwise it puts the file back", compared.succeeded(), compared);
    Ok(())
}

pub(super) async fn run(run: &ScenarioRun, file: &str, services: &[&str]) -> Result<(), Failure> {
    let lab = ContainerLab::start(run, "").await?;
    let commands = read_commands(services)?;
    let [convert, start, verify] = commands.as_slice() else {
        return Err(Failure::failed("the guide does not have its three commands"));
    };
    start_cluster(&lab, file, services).await?;
    if file == "unmounted" {
        follow_advice_on_data(&lab, convert).await?;
    }
    if services.len() > 1 {
        lab.check_refusal(&convert.replace(" kafka2", ""), MessageCode::BrokerUnnamed.about(2)).await?;
        refuse_shared_edit(&lab, convert).await?;
        lab.require(convert).await?;
        resume_conversion(&lab, convert).await?;
        undo_after_edit(&lab).await?;
        lab.require(start).await?;
        count_messages(&lab, "after --undo").await?;
    }
    lab.require(convert).await?;
    lab.require(start).await?;
    let verify = format!("{verify} --json");
    let verified = lab.attempt(&verify).await?;
    run.check("the cluster is as before", verified.succeeded(), &verified);
    lab.check_refusal("zk2kraft compose --undo", MessageCode::MetadataLogUsed).await?;

    run.step("the features are raised, ZooKeeper goes, and all containers are replaced");
    lab.wait_for(verified.object()["upgrade"].as_str().unwrap_or("false")).await?;
    lab.require(&format!("docker compose down --timeout 30 && docker compose up --detach {}", services.join(" ")))
        .await?;
    count_messages(&lab, "in new containers").await?;
    let listener = lab.read("grep -o 'CONTROLLER[\\]*:[A-Z_]\\+' kraft/kafka1/kafka1.properties").await?;
    let protocol = match file {
        "two" => "SASL_SSL",
        "one" => "SASL_PLAINTEXT",
        _ => ":PLAINTEXT",
    };
    run.check(&format!("the controllers' listener has {protocol}"), listener.ends_with(protocol), listener);
    let exposed = lab.read("find kraft -maxdepth 0 -perm /077").await?;
    run.check("no other user can enter the folder with the passwords", exposed.is_empty(), exposed);

    run.step("a setting is lost");
    lab.require("sed -i /^log.retention.hours/d kraft/kafka1/kafka1.properties && docker compose restart kafka1")
        .await?;
    let changed = lab.attempt(&verify).await?;
    run.check(
        "`--verify` names it",
        changed.object()["exit_code"] == 4 && changed.blames("log.retention.hours"),
        changed,
    );
    Ok(())
}

/// The operator names the file, the project and a profile, and another project has its `compose.yaml` in the same folder. The
/// image names its log directory after the container, so a new container of it would start an empty broker.
pub(super) async fn run_with_named_file(run: &ScenarioRun) -> Result<(), Failure> {
    let usual_start = "docker compose -f stack.yml -p shop --profile streaming up --detach";
    let lab = ContainerLab::start(run, "").await?;
    start_cluster(&lab, "named", &["kafka1"]).await?;
    lab.require("mv .env saved; echo 'services: {other: {image: none}}' >compose.yaml").await?;

    let converted = lab.attempt(&format!("zk2kraft compose kafka1 --image {NEW_IMAGE} --yes --json")).await?;
    run.check("it converts at the first try", converted.succeeded(), &converted);
    let services = lab.read("docker compose config --services").await?;
    run.check("the other project is as it was", services == "other", services);
    lab.require(converted.object()["start"].as_str().unwrap_or("false")).await?;
    let verified = lab.attempt("zk2kraft compose --verify --json").await?;
    run.check("after the printed command the cluster is as before", verified.succeeded(), &verified);

    run.step("the operator types the usual command");
    lab.require(&format!("{usual_start} --force-recreate")).await?;
    let image = lab.read("docker ps --filter name=shop-kafka1 --format '{{.Image}}'").await?;
    run.check("it starts the new image", image == NEW_IMAGE, image);
    lab.require("mv saved .env").await?;
    count_messages(&lab, "afterwards").await
}

/// The image of `cargo xtask dist` has only the static program, so that must find names in DNS by itself.
pub(super) async fn run_own_image(run: &ScenarioRun) -> Result<(), Failure> {
    run.step("cargo xtask dist");
    let built =
        run.run_shell(&shell_command!("cd {} && cargo xtask dist --json", testbed::repository_root()).to_string())?;
    let built: Value = serde_json::from_str(built.lines().last().unwrap_or_default()).map_err(Failure::from_error)?;
    let lab = ContainerLab::start(run, "").await?;
    let copying = shell_command!("cp -a {} dist", built["folder"].as_str().unwrap_or_default());
    lab.require(&format!("{copying} && docker build --tag zk2kraft dist")).await?;
    start_cluster(&lab, "one", &["kafka1"]).await?;
    let network = "$(docker network ls --quiet --filter label=com.docker.compose.network)";
    let locked = format!("--rm --read-only --tmpfs /tmp --cap-drop ALL --network {network}");
    let output = lab.attempt(&format!("docker run {locked} zk2kraft check --zookeeper zookeeper:2181 --json")).await?;
    run.check(
        "`check` reads the cluster from there, without root",
        output.object()["partitions"].as_u64() >= Some(4),
        output,
    );
    Ok(())
}
