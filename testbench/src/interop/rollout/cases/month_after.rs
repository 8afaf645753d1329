//! What a team does in the month after the migration, with its own role of Ansible and the runbook's commands alone.

use cluster::lab::{DESK, FOLDER, RolloutSite, new_release};
use cluster::{ClusterFixture as _, MessageCode, STEP_MAX, holds_within};
use diagnostics::Failure;

use crate::interop::month_after::{
    ACTIVE, FIRED, Runbook, SEES_CONTROLLER, list_alerts, render_prometheus_file, render_query,
};
use crate::interop::rollout::installations::advice::name_exporter;

const PLAYBOOK: &str = include_str!("../../../../lab/role/playbook.yml");
const TEMPLATE: &str = "/root/role/server.properties.j2";
const RUN_ROLE: &str =
    "env -C /root/role LC_ALL=C.UTF-8 ANSIBLE_PIPELINING=true ansible-playbook -i inventory playbook.yml";
const LOGIN: &str = "listener.name.controller.plain.sasl.jaas.config";

/// The team has accepted that its unit waits for ZooKeeper.
const ACCEPTED: &str = "--accept LAUNCH_UNCERTAIN:1 --accept LAUNCH_UNCERTAIN:2 --accept LAUNCH_UNCERTAIN:3";

const TAKE_ROLE_FROM_BROKER: &str = r#"
    ssh broker1 cat /etc/kafka/server.properties |
        sed 's/^broker.id=1/broker.id={{ id }}/; s/^broker.rack=.*/broker.rack={{ rack }}/; s|//broker1:|//{{ inventory_hostname }}:|g' >server.properties.j2
    ssh broker1 cat /etc/systemd/system/kafka.service >kafka.service
    printf 'broker%s\n' '1 id=1 rack=a' '2 id=2 rack=b' '3 id=3 rack=c' >inventory
    printf '%s\n' 'settings_file: /etc/kafka/server.properties' 'files:' '- [kafka.service, /etc/systemd/system/]' \
        '- [/srv/lab/exporter.yml, /etc/kafka/]' >vars.yml"#;

struct Team<'a> {
    site: &'a RolloutSite<'a>,
}

impl Team<'_> {
    /// Types a script at the operator's desk.
    async fn type_in(&self, script: &str) -> Result<String, Failure> {
        // Ansible refuses the pipes that it would get here, and the failure should show the end of the output.
        let logged = format!(
            "exec 4>&1 5>&2 >/root/typed 2>&1; trap 'cat /root/typed >&4; tail -n 40 /root/typed >&5' EXIT\n{script}"
        );
        let output = self.site.run_on(DESK, &logged).await?;
        self.site.run.transcribe(&output);
        Ok(output)
    }

    async fn read_runbook(&self) -> Result<Runbook, Failure> {
        self.site.run_on(DESK, &format!("cat {FOLDER}/installation/README.md")).await.map(Runbook)
    }

    /// Pastes the blocks of a section. `arrange` adapts them, and adds what the team does in between.
    async fn follow(&self, heading: &str, arrange: impl Fn(Vec<String>) -> Vec<String>) -> Result<(), Failure> {
        self.site.run.step(format_args!("the runbook: {heading}"));
        let runbook = self.read_runbook().await?;
        let texts = arrange(runbook.list_blocks(heading, "bash")?);
        self.type_in(
            &runbook.paste(&format!("{FOLDER}/installation"), &Vec::from_iter(texts.iter().map(String::as_str)))?,
        )
        .await?;
        self.site.cluster.wait_until_in_sync().await
    }

    async fn run_tool(&self, name: &str, arguments: &str) -> Result<String, Failure> {
        self.type_in(&format!("{}/bin/kafka-{name}.sh {arguments}", new_release())).await
    }

    async fn query(&self, query: &str) -> Result<Vec<String>, Failure> {
        list_alerts(&self.site.run_on(DESK, &format!("promtool {}", render_query(query))).await?)
    }

    async fn check_alerts_are_quiet(&self, when: &str) -> Result<(), Failure> {
        let is_quiet = async || {
            self.query(SEES_CONTROLLER).await.is_ok_and(|series| series.len() == 1)
                && self.query(ACTIVE).await.is_ok_and(|alerts| alerts.is_empty())
        };
        self.site.run.check(
            &format!("{when} Prometheus sees one active controller"),
            holds_within(STEP_MAX, is_quiet).await,
            "",
        );
        Ok(())
    }

    async fn check_alert_begins(&self, alert: &str) {
        let is_active = async || self.query(ACTIVE).await.is_ok_and(|alerts| alerts.iter().any(|name| name == alert));
        self.site.run.check(&format!("the condition of {alert} holds"), holds_within(STEP_MAX, is_active).await, "");
    }

    async fn migrate(&self) -> Result<(), Failure> {
        let site = self.site;
        self.type_in(&format!(
            "mkdir /root/role; cd /root/role; cat >playbook.yml <<'END'\n{PLAYBOOK}END\n{TAKE_ROLE_FROM_BROKER}"
        ))
        .await?;
        self.type_in(&format!("{RUN_ROLE} -e restart=false")).await?;
        self.run_tool(
            "configs",
            "--bootstrap-server broker1:9094 --alter --user alice --add-config 'SCRAM-SHA-512=[password=hers]'",
        )
        .await?;
        site.init().await?;
        site.check_refusal("check", "LAUNCH_UNCERTAIN:1").await?;
        let checked = site.require(&format!("check {ACCEPTED}")).await?;
        name_exporter(site, &checked).await?;

        let findings = checked.select_findings("MONITORING_CHANGES");
        let advice = findings.first().map(|finding| finding["remedy"].to_string()).unwrap_or_default();
        let mut targets = Vec::from_iter(
            advice.split([' ', ',']).filter(|word| word.starts_with("broker") && word.contains(':')).map(str::to_owned),
        );
        site.run.check("`check` names the three targets to add", targets.len() == 3, &advice);
        targets.extend((1..=4).map(|id| format!("broker{id}:7071")));
        self.type_in(&format!(
            "cat >/srv/lab/prometheus.yml <<'END'\n{}END\n\
             systemd-run --unit watch prometheus --config.file /srv/lab/prometheus.yml --web.listen-address 127.0.0.1:9990",
            render_prometheus_file(&targets)
        ))
        .await?;
        self.check_alerts_are_quiet("on ZooKeeper").await?;
        site.migrate(&format!("{ACCEPTED} --brokers 1")).await?;
        self.check_alerts_are_quiet("half-way").await?;
        site.migrate(ACCEPTED).await?;
        self.check_alerts_are_quiet("at the end").await
    }

    async fn change_template(&self) -> Result<(), Failure> {
        let site = self.site;
        site.run.step("the template for ZooKeeper writes the new file");
        let redirect = "sed -i 's|^settings_file: .*|settings_file: /etc/kafka-broker-{{ id }}/server.properties|' /root/role/vars.yml";
        self.type_in(&format!("{redirect}; {RUN_ROLE} -e restart=false --limit broker1")).await?;
        let status = site.attempt("status").await?;
        site.run.check(
            "`status` says that the broker would not start",
            status.warns_of(MessageCode::StartRefused.about(1)),
            status,
        );

        let runbook = self.read_runbook().await?;
        let copy = site
            .run_on(DESK, &format!("cat {FOLDER}/installation/broker1/etc/kafka-broker-1/server.properties"))
            .await?;
        let diffs = runbook.list_blocks("First, change your template", "diff")?;
        site.run.check("one diff serves all brokers", diffs.len() == 1, diffs.concat());
        let password = copy
            .lines()
            .find(|line| line.starts_with(LOGIN))
            .and_then(|line| line.rsplit('"').nth(1))
            .unwrap_or_default();
        site.run.check(
            "the runbook has no password",
            !runbook.0.contains(password) && !runbook.0.contains("kafka-secret"),
            "",
        );

        let mut lines = Vec::from_iter(site.run_on(DESK, &format!("cat {TEMPLATE}")).await?.lines().map(str::to_owned));
        for line in diffs.concat().lines() {
            if let Some(key) = line.strip_prefix("- ") {
                lines.retain(|line| !line.starts_with(&format!("{key}=")));
            } else if let Some(start) = line.strip_circumfix("+ ", "<from the copy>") {
                lines.extend(copy.lines().find(|line| line.starts_with(start)).map(str::to_owned));
            } else if let Some(added) = line.strip_prefix("+ ") {
                lines.push(added.replace("<id>", "{{ id }}").replace("<host>", "{{ inventory_hostname }}"));
            }
        }
        // Ansible writes a boolean with a capital letter.
        lines.extend(
            ["log.retention.hours=999", "num.partitions=6", "delete.topic.enable={{ true }}"].map(str::to_owned),
        );
        self.type_in(&format!("cat >{TEMPLATE} <<'END'\n{}\nEND\n{RUN_ROLE} -e restart=false", lines.join("\n")))
            .await?;
        let status = site.attempt("status").await?;
        let is_right =
            !status.warns_of(MessageCode::StartRefused.about(1)) && status.warns_of(MessageCode::EditIgnored);
        site.run.check(
            "now it would start, and `status` says that the controllers lack num.partitions",
            is_right,
            status,
        );
        let remains = site.attempt("check").await?;
        site.run.check("that does not keep `check` from answering", remains.succeeded(), remains);
        self.follow("Change a setting", |blocks| blocks).await?;
        let status = site.require("status").await?;
        site.run.check("`status` has no warning", status.object()["warning_codes"] == serde_json::json!([]), status);
        Ok(())
    }

    /// The unit waits for ZooKeeper, and a link leads into the old release.
    async fn release_old_world(&self) -> Result<(), Failure> {
        let site = self.site;
        // ZooKeeper closes a connection without a session after ten seconds.
        site.run_on(DESK, "systemd-run --unit reader bash -c 'while cat </dev/tcp/zk1/2181; do :; done'").await?;
        let remains = site.require("check").await?.object();
        let on_zookeeper = remains["zookeeper"]["holds"].to_string();
        let is_found = on_zookeeper.contains("wait-for") && on_zookeeper.contains("zk1:2181");
        site.run.check("`check` finds the wait for ZooKeeper, and a client on another machine", is_found, on_zookeeper);
        let on_release = remains["old_release"]["holds"].to_string();
        site.run.check(
            "it finds the link into the old release",
            on_release.contains("/etc/kafka/log4j.properties"),
            on_release,
        );
        self.type_in(
            "systemctl stop reader; cd /root/role; sed -i /^ExecStartPre=/d kafka.service
             cp /opt/kafka/config/log4j.properties .; echo '- [log4j.properties, /etc/kafka/log4j.properties]' >>vars.yml
             for id in 1 2 3; do ssh broker$id rm /etc/kafka/log4j.properties; done",
        )
        .await
        .map(drop)
    }

    /// Its restart also brings the changed settings into force.
    async fn change_passwords(&self) -> Result<(), Failure> {
        let read_login = format!("grep ^{LOGIN} /etc/kafka-controller/controller-3001.properties");
        let before = self.site.run_on("broker2", &read_login).await?;
        let by_role = format!(
            "sed -i /^{LOGIN}=/d {TEMPLATE} && cat ../secrets/brokers-login.properties >>{TEMPLATE} && {RUN_ROLE} &&
            for next in $BROKERS; do choose $next && fetch_files; done"
        );
        self.follow("Change the controllers' passwords", |mut blocks| {
            blocks.insert(1, by_role.clone());
            blocks
        })
        .await?;
        let after = self.site.run_on("broker2", &read_login).await?;
        let is_replaced = before.split('"').skip(1).step_by(2).all(|old| !after.contains(old));
        self.site.run.check("the controllers know no old user and no old password", is_replaced, "");
        let described = self
            .run_tool(
                "configs",
                "--bootstrap-server broker1:9094 --describe --all --broker 2 | grep ' log.retention.hours='",
            )
            .await?;
        self.site.run.check(
            "the changed setting is in force",
            described.contains("log.retention.hours=999 "),
            format_args!("{described:.40}"),
        );
        Ok(())
    }

    async fn revoke_user(&self) -> Result<(), Failure> {
        let module =
            "org.apache.kafka.common.security.scram.ScramLoginModule required username=\"alice\" password=\"hers\";";
        self.type_in(&format!("printf '%s\\n' security.protocol=SASL_PLAINTEXT sasl.mechanism=SCRAM-SHA-512 'sasl.jaas.config={module}' >alice")).await?;
        let log_in =
            async || self.run_tool("topics", "--bootstrap-server broker2:9092 --command-config alice --list").await;
        log_in().await?;
        self.run_tool("configs", "--bootstrap-server broker1:9094 --alter --user alice --delete-config SCRAM-SHA-512")
            .await?;
        let is_refused =
            log_in().await.is_err_and(|failure| failure.reasons().concat().contains("Authentication failed"));
        self.site.run.check("a revoked user can't log in", is_refused, "");
        Ok(())
    }

    async fn replace_hardware(&self) -> Result<(), Failure> {
        for (heading, folder, owner) in [
            ("Replace a broker's disk", "/var/lib/kafka", "kafka"),
            ("Replace a controller's disk", "/var/lib/kafka-controller", "root"),
        ] {
            self.follow(heading, |mut blocks| {
                blocks.insert(1, format!("ssh $host 'rm -r {folder} && install -d -o {owner} {folder}'"));
                blocks
            })
            .await?;
        }
        self.site.run.step("the machine of broker 3 and controller 3002 is replaced");
        self.site.cluster.machines.replace("broker3").await?;
        self.type_in(&format!("{RUN_ROLE} -e restart=false --limit broker3")).await?;
        self.follow("Replace a broker's machine", |blocks| vec![blocks.concat().replace("choose 1", "choose 3")])
            .await?;
        self.follow("Replace a controller's machine", |blocks| {
            vec![blocks.concat().replace("choose 3000", "choose 3002")]
        })
        .await
    }

    async fn upgrade_and_grow(&self) -> Result<(), Failure> {
        let site = self.site;
        site.cluster.machines.power_on(&["broker4"]).await?;
        self.type_in(&format!(
            "for id in 1 2 3 4; do ssh broker$id ln -s {} /opt/kafka_2.13-next; done",
            new_release()
        ))
        .await?;
        self.follow("Upgrade Kafka", |blocks| {
            vec![blocks[0].replace("VERSION", "next"), blocks[1].replace("=VERSION", "=4.4")]
        })
        .await?;
        self.type_in(&format!(
            "echo broker4 id=4 rack=a >>/root/role/inventory; {RUN_ROLE} -e restart=false --limit broker4"
        ))
        .await?;
        self.follow("Add a broker", |blocks| vec![blocks.concat().replace("=NAME", "=broker4")]).await?;
        let has_joined =
            holds_within(STEP_MAX, async || site.cluster.client.create_topic(1, "lonely", &[&[4]]).await.is_ok()).await;
        site.run.check("broker 4 gets a partition", has_joined, "");
        self.type_in(&format!("sed -i '/^3 = /a 4 = \"broker4\"' {FOLDER}/zk2kraft.toml")).await.map(drop)
    }

    async fn remove_old_world(&self) -> Result<(), Failure> {
        let site = self.site;
        let remains = site.require("check").await?;
        let object = remains.object();
        let lists =
            ["zookeeper", "old_release"].map(|subject| [&object[subject]["holds"], &object[subject]["unjudged"]]);
        let can_go = lists.iter().flatten().all(|list| list.as_array().is_some_and(Vec::is_empty));
        site.run.check("`check` lets ZooKeeper and the old release go", can_go, remains);
        let fired = self.query(FIRED).await?;
        site.run.check("no alert has fired", fired.is_empty(), fired.join(", "));

        site.run.step("both are removed, and a broker with an only replica stops");
        self.type_in("systemctl stop zookeeper; for id in 1 2 3 4; do ssh broker$id rm -r /opt/kafka /opt/kafka_2.13-3.9.2; done").await?;
        site.run_on("broker4", "systemctl stop kafka").await?;
        self.check_alert_begins("KafkaOfflinePartitions").await;

        site.run.step("all machines are rebooted at once");
        let hosts = ["broker1", "broker2", "broker3", "broker4"];
        site.cluster.machines.power_off(&hosts).await?;
        self.check_alert_begins("KafkaNoActiveController").await;
        site.cluster.machines.power_on(&hosts).await?;
        site.cluster.wait_until_in_sync().await?;
        site.check_has_controller().await;
        self.check_alerts_are_quiet("afterwards").await
    }
}

pub(super) async fn follow_runbook(site: &RolloutSite<'_>) -> Result<(), Failure> {
    let team = Team { site };
    team.migrate().await?;
    team.change_template().await?;
    team.release_old_world().await?;
    team.change_passwords().await?;
    team.revoke_user().await?;
    team.replace_hardware().await?;
    team.upgrade_and_grow().await?;
    team.remove_old_world().await
}
