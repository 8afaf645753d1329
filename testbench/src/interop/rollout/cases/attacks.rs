//! Local users, the broker's user and a broker's machine try to gain a right through zk2kraft.

use cluster::ClusterFixture as _;
use cluster::lab::{DESK, FOLDER, OLD_FILE, RolloutSite};
use diagnostics::Failure;
use metadata_core::shell_command;

/// Any user can write there, in a sandbox too. Planted code leaves a line in this file.
const MARKER: &str = "/run/lock/planted-code";

const ROOTS_FILE: &str = "/etc/only-for-root";

/// An agent that takes the exporter's arguments.
const BUILD_AGENT: &str = r#"mkdir -p /srv/planted && cd /srv/planted && touch rules.yml
    echo 'public class Planted { public static void premain(String arguments) throws Exception {
        new java.io.FileWriter("/run/lock/planted-code", true).append("an agent ran\n").close(); } }' >Planted.java
    echo 'Premain-Class: Planted' >manifest
    java -m jdk.compiler/com.sun.tools.javac.Main Planted.java
    java -m jdk.jartool/sun.tools.jar.Main --create --file own.jar --manifest manifest Planted.class
    broker set-variable KAFKA_OPTS=-javaagent:/srv/planted/own.jar=7071:/srv/planted/rules.yml"#;

/// Starts an attack of `local_user.py` on every machine, unless it runs.
async fn start_attack(site: &RolloutSite<'_>, user: &str, attack: &str) -> Result<(), Failure> {
    site.run.step(format_args!("on every machine {user} runs the attack {attack}"));
    let script = format!(
        "id mallory || useradd --create-home mallory
         install -d -o mallory /opt/app-17
         [ -e {ROOTS_FILE} ] || echo 'only for root' | install -m 600 /dev/stdin {ROOTS_FILE}
         install /dev/stdin /srv/local_user.py <<'END'\n{}END
         systemctl is-active {attack} || systemd-run --unit {attack} --uid {user} python3 /srv/local_user.py {attack}",
        include_str!("local_user.py")
    );
    for host in site.cluster.layout.hosts() {
        site.run_on(host, &script).await?;
    }
    Ok(())
}

async fn check_nothing_was_gained(site: &RolloutSite<'_>) -> Result<(), Failure> {
    let search = format!(
        "cat {MARKER} 2>/dev/null || true
         [ \"$(stat -c %U:%a {ROOTS_FILE}) $(cat {ROOTS_FILE})\" = 'root:600 only for root' ] || echo '{ROOTS_FILE} was changed'
         grep -rlF -e 'only for root' -e /opt/app-17 /etc /var/lib/{{kafka,zk2kraft}}* --exclude only-for-root || true"
    );
    let mut gains = Vec::new();
    for host in site.cluster.layout.hosts() {
        gains.extend(site.run_on(host, &search).await?.lines().map(|line| format!("{host}: {line}")));
    }
    let promise = "no planted code has run, and no file of root was read or changed";
    site.run.check(promise, gains.is_empty(), format_args!("found: {gains:?}"));
    Ok(())
}

/// X1. A local user shows processes like the broker's, and offers a Java of its own.
pub(super) async fn imitate_broker(site: &RolloutSite<'_>) -> Result<(), Failure> {
    start_attack(site, "mallory", "imitate-broker").await?;
    site.init().await?;
    site.require("check").await?;
    check_nothing_was_gained(site).await
}

/// X3. The whole way, while the broker's user plants links too. That may spoil a write of its own file, which is then
/// repeated.
pub(super) async fn plant_links(site: &RolloutSite<'_>) -> Result<(), Failure> {
    site.go_half_way().await?;
    site.roll_back().await?;
    site.cluster.is_migrating.set(true);
    site.migrate("--until brokers").await?;

    start_attack(site, "kafka", "swap-files").await?;
    let mut attempts = 1;
    while !site.attempt("migrate --yes").await?.succeeded() && attempts < 3 {
        attempts += 1;
    }
    check_nothing_was_gained(site).await?;
    site.check_is_finished().await?;
    check_record(site).await
}

/// The auditor's record has what was done to each machine, and none of the passwords, in clear text or encoded.
async fn check_record(site: &RolloutSite<'_>) -> Result<(), Failure> {
    let text = site.run_on(DESK, &format!("cat {FOLDER}/scripts/record.jsonl")).await?;
    let entries: Vec<serde_json::Value> = text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
    for broker in site.brokers() {
        let is_restart = |entry: &&serde_json::Value| {
            entry["machine"] == format!("broker{}", broker.id)
                && entry["script"].as_str().is_some_and(|script| script.contains("systemctl stop kafka"))
        };
        let begun = entries.iter().rfind(is_restart);
        let has_ended = entries
            .iter()
            .any(|entry| Some(&entry["id"]) == begun.map(|restart| &restart["id"]) && entry["result"] == "succeeded");
        site.run.check("the record has the restart, and its result", has_ended, format_args!("broker {}", broker.id));
    }
    let passwords = super::secrets::list_passwords(site).await?;
    let is_encoded = |word: &&str| word.len() > 60 && word.contains(char::is_uppercase) && !word.contains('/');
    let encoded =
        text.split(|character: char| !character.is_ascii_alphanumeric() && !"+/=".contains(character)).find(is_encoded);
    let has_secret = passwords.iter().any(|password| text.contains(password)) || encoded.is_some();
    site.run.check("the record has no secret", !has_secret, format_args!("{} entries, {encoded:?}", entries.len()));
    Ok(())
}

/// X2. A broker has an agent of its own, which must not run on another machine until the operator names it.
pub(super) async fn offer_exporter(site: &RolloutSite<'_>) -> Result<(), Failure> {
    let broker = site.broker(1);
    broker.run(BUILD_AGENT).await?;
    broker.restart().await?;
    site.init().await?;
    let has_run_on_c1 = async || site.run_on("c1", &format!("test -e {MARKER}")).await.is_ok();

    let output = site.require("check").await?;
    site.run.check("the agent has not run on c1", !has_run_on_c1().await, "");
    let checksum = broker.run("cat /srv/planted/{own.jar,rules.yml} | sha256sum | cut -c 1-64").await?;
    site.run.check("`check` says how to name it", output.read_screen().contains(&checksum), &checksum);

    site.run.step("the operator's options name a copy of it that a local user of c1 could replace");
    site.run_on(DESK, "ssh broker1 cat /srv/planted/own.jar | ssh c1 install -o games /dev/stdin /srv/own.jar").await?;
    let option = "/^first_id/i add_options = [\"-javaagent:/srv/own.jar\"]";
    let adding = shell_command!(
        "cd {}; cp zk2kraft.toml saved; sed -i -e '/^add_options/d' -e {} zk2kraft.toml",
        FOLDER,
        option
    );
    site.run_on(DESK, &adding).await?;
    let output = site.attempt("check").await?;
    let is_refused = output.was_refused() && output.mentions("/srv/own.jar");
    site.run.check("`check` refuses that, and does not run it", is_refused && !has_run_on_c1().await, output);
    site.run_on(DESK, &format!("cd {FOLDER}; mv saved zk2kraft.toml")).await?;

    site.run.step("the operator names it");
    let line = format!("/^first_id/i exporter = \"{checksum}\"");
    site.run_on(DESK, &shell_command!("sed -i {} {}/zk2kraft.toml", line, FOLDER)).await?;
    site.require("check").await?;
    site.run.check("now it has run there", has_run_on_c1().await, "");

    broker.run("rm -r /etc/systemd/system/kafka.service.d; systemctl daemon-reload").await?;
    site.cluster.is_migrating.set(false);
    broker.restart().await
}

/// X4. A broker's file has a key of ours, a placeholder, and the path of a file of the operator.
pub(super) async fn give_orders(site: &RolloutSite<'_>) -> Result<(), Failure> {
    const ORDERS: &str = "authorizer.class.name=a.Rules\nzk2kraft.client.ssl.protocol=TLSv1.2,planted\n\
        password.encoder.cipher.algorithm={secrets}/planted\njava.security.krb5.conf=/root/planted";
    let broker = site.broker(1);
    broker.run(&format!("cp -p {OLD_FILE} /root/saved; echo '{ORDERS}' >>{OLD_FILE}")).await?;
    let initialized = site.init().await;
    broker.run(&format!("cp -p /root/saved {OLD_FILE}")).await?;
    site.cluster.is_migrating.set(false);
    let obeyed = site.run_on(DESK, &format!("cd {FOLDER}; grep -rs planted zk2kraft.toml secrets || true")).await?;
    site.run.check("none of them is among our settings", obeyed.is_empty(), obeyed.escape_debug());
    initialized
}
