//! What a team does in the month after the migration, with Helm and the runbook's commands alone.

use cluster::containers::{ChartKind, KUBECTL, NEW_IMAGE, StatefulSetSite};
use cluster::{ClusterFixture as _, MessageCode, STEP_MAX, ScenarioRun, holds_within};
use diagnostics::Failure;

use super::stateful_set::{count_messages, start_producer};
use crate::interop::month_after::{
    ACTIVE, FIRED, Runbook, SEES_CONTROLLER, list_alerts, render_prometheus_file, render_query,
};

const READ_LOGIN: &str = "get secret kafka-controller --output 'go-template={{index .data \"controller-3001.properties\" | base64decode}}' | grep jaas";

struct Team<'a> {
    site: StatefulSetSite<'a>,
}

/// One of our examples, with the team's chart and its values.
fn fill_in(example: &str) -> String {
    let chart = testbed::repository_root().join("testbench/containers/public-chart");
    example.replace("CHART", &chart.to_string_lossy()).replace("YOURS.yaml", "production.yaml")
}

impl Team<'_> {
    async fn read_runbook(&self) -> Result<Runbook, Failure> {
        self.site.lab.read("cat manifests/README.md").await.map(Runbook)
    }

    /// Pastes the blocks of a section.
    async fn follow(&self, heading: &str) -> Result<(), Failure> {
        self.site.run().step(format_args!("the runbook: {heading}"));
        let runbook = self.read_runbook().await?;
        let blocks = runbook.list_blocks(heading, "bash")?;
        self.site.lab.require(&runbook.paste("manifests", &Vec::from_iter(blocks.iter().map(String::as_str)))?).await?;
        self.wait_for_brokers().await
    }

    async fn wait_for_brokers(&self) -> Result<(), Failure> {
        self.site.lab.require(&format!("{KUBECTL} rollout status --timeout 10m statefulset/kafka")).await?;
        self.site.wait_until_in_sync().await
    }

    async fn upgrade_release(&self) -> Result<(), Failure> {
        let commands = self.read_runbook().await?.list_blocks("First, change your chart", "text")?.concat();
        let upgrade = commands.lines().next().unwrap_or_default();
        self.site.run().step(upgrade);
        self.site.lab.require(&fill_in(upgrade)).await?;
        self.wait_for_brokers().await
    }

    async fn run_tool(&self, line: &str) -> Result<String, Failure> {
        self.site.lab.read(&format!("{KUBECTL} exec client -- {line}")).await
    }

    async fn query(&self, query: &str) -> Result<Vec<String>, Failure> {
        list_alerts(&self.site.lab.read_on_node(&format!("./promtool {}", render_query(query))).await?)
    }

    async fn check_alerts_are_quiet(&self, when: &str) {
        let is_quiet = async || {
            self.query(SEES_CONTROLLER).await.is_ok_and(|series| series.len() == 1)
                && self.query(ACTIVE).await.is_ok_and(|alerts| alerts.is_empty())
        };
        self.site.run().check(
            &format!("{when} Prometheus sees one active controller"),
            holds_within(STEP_MAX, is_quiet).await,
            "",
        );
    }

    async fn start_prometheus(&self) -> Result<(), Failure> {
        let mut targets = Vec::new();
        for number in 0..3 {
            targets.push(format!("kafka-{number}.kafka.streaming.svc.cluster.local:5556"));
            targets.extend(
                [9091, 5556].map(|port| {
                    format!("kafka-controller-{number}.kafka-controller.streaming.svc.cluster.local:{port}")
                }),
            );
        }
        let lab = &self.site.lab;
        lab.require(&format!("cat >prometheus.yml <<'END'\n{}END", render_prometheus_file(&targets))).await?;
        let flags = "--config.file prometheus.yml --storage.tsdb.path series --web.listen-address 127.0.0.1:9990";
        lab.read_on_node(&format!("setsid ./prometheus {flags} </dev/null >prometheus.log 2>&1 &")).await.map(drop)
    }

    async fn migrate(&self) -> Result<(), Failure> {
        let site = &self.site;
        site.init().await?;
        let checked = site.require("check").await?;
        let exposure = String::from_iter(
            checked.select_findings("CONTROLLERS_EXPOSED").iter().map(|finding| finding["cause"].to_string()),
        );
        site.run().check(
            "`check` warns of the node, and not of the policy that `migrate` will write",
            exposure.contains("node") && !exposure.contains("NetworkPolicy"),
            exposure,
        );
        site.lab.require("sed -i 's/team: streaming/team: edited/' controller-pod.yaml; touch production.yaml").await?;
        self.check_alerts_are_quiet("on ZooKeeper").await;

        let stopped = site.attempt("migrate --yes").await?;
        site.run().check(
            "`migrate` stops before the point of no return",
            stopped.was_refused_with(MessageCode::SourceUnknown),
            &stopped,
        );
        self.check_alerts_are_quiet("half-way").await;
        let example = stopped.object().to_string();
        let source = example.split("source = \\\"").nth(1).and_then(|rest| rest.split('\\').next()).unwrap_or_default();
        site.lab
            .require(&format!("sed -i \"/^\\[statefulset]/a source = '{}'\" zk2kraft.toml", fill_in(source)))
            .await?;
        site.migrate("").await?;
        self.check_alerts_are_quiet("at the end").await;

        let policy = format!("{KUBECTL} get networkpolicy kafka-controller-ingress --output name --ignore-not-found");
        let policy =
            site.lab.read(&format!("{policy}; grep -l kafka-controller-ingress kraft-objects.yaml || true")).await?;
        site.run().check(
            "the controllers have a NetworkPolicy, which the release adopts",
            policy.lines().count() == 2,
            policy,
        );

        let edited =
            site.lab.read(&format!("{KUBECTL} get pods --selector team=edited,!role --output name | wc -l")).await?;
        site.run().check(
            "the controllers have the edited label, and not that of the brokers' Service",
            edited == "3",
            edited,
        );
        let password = "$(cut -d '\"' -f 4 <(grep jaas secrets/controllers.properties | grep controller.plain))";
        let leaks =
            site.lab.read(&format!("grep -rl -e -secret -e \"{password}\" manifests kraft-*.yaml || true")).await?;
        site.run().check("what goes into Git has no password", leaks.is_empty(), leaks);
        Ok(())
    }

    /// One upgrade of the release changes a setting, revokes a user, adds a broker, and takes ZooKeeper out of the values.
    async fn change_values(&self) -> Result<(), Failure> {
        let site = &self.site;
        let lab = &site.lab;
        let module = "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"alice\" password=\"alice-secret\";";
        let login =
            format!("printf '%s\\n' security.protocol=SASL_PLAINTEXT sasl.mechanism=PLAIN 'sasl.jaas.config={module}'");
        lab.require(&format!("{login} | {KUBECTL} exec -i client -- tee /tmp/alice")).await?;
        let log_in = format!(
            "{KUBECTL} exec client -- kafka-topics.sh --bootstrap-server kafka-1.kafka:9094 --command-config /tmp/alice --list 2>&1"
        );
        lab.require(&log_in).await?;

        let remains = site.require("check").await?;
        let is_unused = remains.object()["zookeeper"]["holds"].as_array().is_some_and(Vec::is_empty);
        site.run().check("`check` finds no use of ZooKeeper", is_unused, remains);
        let without_zookeeper = self.read_runbook().await?.list_blocks("Remove ZooKeeper", "yaml")?.concat();
        lab.require(&format!(
            "sed -i s/log.retention.hours=168/log.retention.hours=999/ kraft-objects.yaml; {KUBECTL} delete pod zookeeper
             cat >production.yaml <<'END'\nusers: {{alice: null}}\nbroker: {{replicaCount: 4}}\n{without_zookeeper}END"
        ))
        .await?;
        self.upgrade_release().await?;

        let refused = lab.attempt(&log_in).await?;
        site.run().check(
            "a revoked user can't log in",
            !refused.succeeded() && refused.read_screen().contains("Authentication failed"),
            "",
        );
        let described = self.run_tool("kafka-configs.sh --bootstrap-server kafka-0.kafka:9092 --describe --all --entity-type brokers --entity-name 3").await?;
        let is_in_force =
            ["log.retention.hours=999 ", "broker.rack=zone-0 ", ":31093"].iter().all(|text| described.contains(text));
        site.run().check("the new broker has the changed setting, and its own rack and port", is_in_force, "");
        let images = lab
            .read(&format!(
                "{KUBECTL} get pods --selector app=kafka --output 'jsonpath={{..spec..image}}' | xargs -n 1 | sort -u"
            ))
            .await?;
        site.run().check("no broker's pod has the old image", images == NEW_IMAGE, images);
        Ok(())
    }

    async fn change_passwords(&self) -> Result<(), Failure> {
        let before = self.site.lab.read(&format!("{KUBECTL} {READ_LOGIN}")).await?;
        self.follow("Change the controllers' passwords").await?;
        let after = self.site.lab.read(&format!("{KUBECTL} {READ_LOGIN}")).await?;
        let is_replaced = before.split('"').skip(1).step_by(2).all(|old| !after.contains(old));
        self.site.run().check("the controllers know no old user and no old password", is_replaced, "");
        Ok(())
    }

    async fn restart_everything(&self) -> Result<(), Failure> {
        let site = &self.site;
        let fired = self.query(FIRED).await?;
        site.run().check("no alert has fired", fired.is_empty(), fired.join(", "));
        site.run().step("all pods of brokers and controllers are deleted at once");
        site.lab
            .require(&format!("{KUBECTL} delete pod --wait=false kafka-{{0,1,2,3}} kafka-controller-{{0,1,2}}"))
            .await?;
        let has_begun =
            holds_within(STEP_MAX, async || self.query(ACTIVE).await.is_ok_and(|alerts| !alerts.is_empty())).await;
        site.run().check("the condition of an alert holds", has_begun, "");
        self.check_alerts_are_quiet("afterwards").await;
        self.wait_for_brokers().await
    }
}

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let team = Team { site: StatefulSetSite::start(run, ChartKind::Public).await? };
    start_producer(&team.site.lab).await?;
    team.start_prometheus().await?;
    team.migrate().await?;
    team.change_values().await?;
    team.follow("Replace a broker's disk").await?;
    team.follow("Replace a controller's disk").await?;
    team.change_passwords().await?;
    team.restart_everything().await?;
    count_messages(&team.site.lab).await?;
    team.site.check_works().await
}
