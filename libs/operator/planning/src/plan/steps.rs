//! The steps of a migration. Times and memory are rounded up from the measurements in `docs/evidence/proof.md`.

use diagnostics::Code;
use kafka_config::{BrokerRelease, ProtocolVersion};
use metadata_core::foreign_text::ShellCommand;
use metadata_core::shell_command;
use rollout::wording::ADMIN_CLIENTS;
use rollout::{MigrationRoute, StageName};

use super::{RestartGroup, Runbook, RunbookFacts, RunbookPrerequisite, RunbookStep};

pub(crate) const PAUSE_NOTE: &str = "You can stop after any broker and go on days later, as long as ZooKeeper and the \
                                   controllers keep running.";
pub(crate) const WORST_CASE: &str = "If most of the controllers fail, brokers keep serving clients, but no partition \
                                     gets a new leader and topics can't be changed until the controllers are back.";
pub(crate) const ROLLBACK: &str = "`zk2kraft rollback`, and a broker is the controller again within seconds";
pub(crate) const RETURN_BROKERS: &str = "`zk2kraft rollback` restarts each broker as it was before";
pub(super) const PAUSE_IN_TESTS: &str = "in our tests no partition paused for more than 5 s";

const TAKEOVER_CLIENT_IMPACT: &str =
    "messages keep flowing; new topics and leader elections wait while the metadata is copied";

/// Minutes in words, for example `5 h 20 min`.
pub fn format_minutes(minutes: u64) -> String {
    match (minutes / 60, minutes % 60) {
        (0, minutes) => format!("{minutes} min"),
        (hours, 0) => format!("{hours} h"),
        (hours, minutes) => format!("{hours} h {minutes} min"),
    }
}

impl Runbook {
    /// The runbook of a cluster.
    pub fn of(facts: &RunbookFacts) -> Self {
        let restarts = facts.list_restarts();
        let route = MigrationRoute { uses_migration_mode: facts.choices.migration_mode, ..MigrationRoute::default() };
        let stage_steps = StageName::list_on(&route).flat_map(|stage| match stage {
            StageName::Controllers => facts.plan_preparation(),
            StageName::MigrationMode => vec![facts.plan_migration_mode()],
            StageName::Takeover => facts.plan_takeover_and_first_restart(),
            StageName::Brokers => vec![facts.plan_rolling_restart(&restarts), plan_dry_run()],
            // This stage and the next two take one command, and no maintenance window.
            StageName::Finalize => vec![facts.plan_last_stages()],
            StageName::HandOver | StageName::CleanUp => Vec::new(),
            StageName::Finish => vec![plan_raising()],
        });

        let mut steps = facts.plan_upgrades();
        steps.extend(stage_steps);
        Self { summary: facts.summarize(&steps), needs: facts.list_prerequisites(), steps, restarts }
    }
}

fn plan_dry_run() -> RunbookStep {
    let what =
        "Once your least frequent jobs have run: compare ZooKeeper with the log, and read the roll call of the clients";
    RunbookStep::new(what, shell_command!("zk2kraft migrate --dry-run"))
}

impl RunbookStep {
    /// A step that changes nothing in the cluster.
    fn new(what: &str, command: ShellCommand) -> Self {
        Self {
            what: what.to_owned(),
            command,
            clients: "nothing".to_owned(),
            back: "nothing was changed".to_owned(),
            minutes: 0,
        }
    }
}

impl RunbookFacts {
    fn forbids_agent(&self) -> bool {
        self.choices.file.as_ref().is_some_and(|file| file.brokers.forbid_agent)
    }

    fn uses_forwarding_agent(&self) -> bool {
        !self.choices.migration_mode && !self.forbids_agent()
    }

    /// Whether some brokers will send their clients to the controllers.
    pub(super) fn are_clients_relayed(&self) -> bool {
        let is_accepted = self.accepted_blockers.contains(&Code::ClientsRelayed);
        !self.choices.migration_mode && (is_accepted || !self.uses_forwarding_agent())
    }

    fn describe_takeover_impact(&self) -> String {
        if self.accepted_blockers.contains(&Code::NamedUsersOnly) {
            return format!("{TAKEOVER_CLIENT_IMPACT}. As accepted, only named users can then change topics");
        }
        TAKEOVER_CLIENT_IMPACT.to_owned()
    }

    fn describe_restart_impact(&self) -> String {
        let pause = if self.accepted_blockers.contains(&Code::TooFewReplicas) {
            "as accepted, topics with too few replicas stop for as long as one of their brokers is down"
        } else {
            PAUSE_IN_TESTS
        };
        format!("the same as in any restart of a broker; {pause}")
    }

    fn describe_new_release_impact(&self) -> String {
        let is_accepted = |code| self.accepted_blockers.contains(&code);
        let old_clients = if is_accepted(Code::OldClients) || is_accepted(Code::ClientUnsupported) {
            "As accepted, the old clients that were seen fail at each restarted broker, unless they have been upgraded"
        } else if is_accepted(Code::ClientsUnknown) {
            "Kafka 4 refuses old clients, and as accepted, it is not known whether there are any"
        } else {
            "Kafka 4 refuses old clients, which `check` looks for on the brokers' machines"
        };
        let relayed = if self.are_clients_relayed() { format!(". {ADMIN_CLIENTS}") } else { String::new() };
        format!("{}. {old_clients}{relayed}", self.describe_restart_impact())
    }

    fn list_prerequisites(&self) -> Vec<RunbookPrerequisite> {
        let hosts = match &self.choices.file {
            Some(file) => file.controllers.hosts.join(", "),
            None => "three".to_owned(),
        };
        // 4 GiB for every 250,000 partitions. Apache Kafka's controllers took 3.1 GiB for 200,000 partitions, nine
        // times as much as ours.
        let memory = 4 * self.partitions.div_ceil(250_000).max(1);
        let machines = format!(
            "{hosts}, each with 2 cores, {memory} GiB of memory and 20 GiB of disk. Apache Kafka's own controllers run there afterwards. These and \
             the brokers' machines need the new release, and Java 17 for Kafka 4"
        );

        let mut accounts = vec!["`ssh` and `sudo` on all machines for the operator"];
        if self.listeners.values().any(|protocol| protocol.tls) {
            accounts
                .push("a certificate for each controller, which brokers and clients trust: `init` writes the requests");
        }

        let needs = [("Machines", machines), ("Ports", self.describe_ports()), ("Accounts", accounts.join("; "))];
        needs.map(|(thing, what)| RunbookPrerequisite { thing, what }).into()
    }

    /// How long it takes to restart all brokers, one after the other.
    pub(super) fn estimate_roll_minutes(&self) -> u64 {
        self.choices.restart_minutes * self.racks.len() as u64
    }

    /// The rolling restarts on ZooKeeper that the operator does first, because the cluster can't be taken over as it is.
    pub(super) fn plan_upgrades(&self) -> Vec<RunbookStep> {
        let plan_roll = |what: &str, back: &str| RunbookStep {
            clients: self.describe_restart_impact(),
            back: back.to_owned(),
            ..RunbookStep::new(
                &format!(
                    "Weeks before, in {}: restart each broker {what}. After each, wait until this finds nothing under-replicated",
                    format_minutes(self.estimate_roll_minutes())
                ),
                shell_command!("zk2kraft check"),
            )
        };

        let is_too_old = self.old_release.is_some_and(|release| release < BrokerRelease::OLDEST_SUPPORTED);
        let mut steps = Vec::new();
        if is_too_old {
            let present = match self.protocol {
                Some(protocol) => protocol.to_string(),
                None => "its present value".to_owned(),
            };
            let what =
                format!("with Kafka 3.9, on ZooKeeper, and with `inter.broker.protocol.version` set to {present}");
            steps.push(plan_roll(&what, "restart each broker with its old release"));
        }
        if is_too_old || self.protocol.is_some_and(|protocol| protocol < ProtocolVersion::OLDEST_SUPPORTED) {
            let what =
                "with `inter.broker.protocol.version` set to that of its release, so that its replicas get topic ids";
            steps.push(plan_roll(what, "there is none to the older protocol"));
        }
        if self.old_release == Some(BrokerRelease::Before2_1) {
            steps.push(plan_roll("without `log.message.format.version`, if its file has that", "there is none"));
        }
        steps
    }

    fn needs_agent(&self) -> bool {
        self.old_release.is_some_and(BrokerRelease::is_migratable_with_agent)
    }

    fn plan_preparation(&self) -> Vec<RunbookStep> {
        let broker = self.addresses.values().find_map(|address| Some(address.rsplit_once(':')?.0)).unwrap_or("BROKER");
        let mut init = shell_command!(
            "zk2kraft init --broker {} --controllers ONE,TWO,THREE --kafka /opt/kafka_2.13-4.4.0",
            broker
        );
        if self.choices.migration_mode {
            init += shell_command!(" --migration-mode");
        }

        let mut steps = Vec::new();
        if self.choices.file.is_none() {
            steps.push(RunbookStep::new("Weeks before: let the cluster describe itself", init));
            steps.push(RunbookStep::new("Check every machine", shell_command!("zk2kraft check")));
        }
        let back = "`zk2kraft rollback` removes the controllers".to_owned();
        if self.choices.migration_mode {
            let what = "Days before: start the controllers. They only read";
            steps.push(RunbookStep {
                back,
                ..RunbookStep::new(what, shell_command!("zk2kraft migrate --until controllers"))
            });
        } else {
            let mut what =
                "Days before, in working hours: start the controllers, and try the takeover for a minute".to_owned();
            if self.uses_forwarding_agent() {
                what += ". For that time the forwarding agent of docs/guides/forwarding-agent.md is on in each running broker";
            }
            steps.push(RunbookStep {
                clients: self.describe_takeover_impact(),
                back: format!("it goes back by itself; {back}"),
                ..RunbookStep::new(&what, shell_command!("zk2kraft migrate --trial"))
            });
        }
        steps
    }

    fn plan_migration_mode(&self) -> RunbookStep {
        let what = "The night: restart each broker with migration settings. After the last one the controllers take over by themselves";
        RunbookStep {
            clients: self.describe_restart_impact(),
            back: "`zk2kraft rollback` restarts each broker without these settings, which takes as long again"
                .to_owned(),
            minutes: self.estimate_roll_minutes(),
            ..RunbookStep::new(what, shell_command!("zk2kraft migrate --until migration-mode"))
        }
    }

    /// One command does both, unless the controllers take over by themselves.
    fn plan_takeover_and_first_restart(&self) -> Vec<RunbookStep> {
        let takeover = self.plan_takeover();
        let Some(first) = self.schedule.groups.iter().flatten().next() else { return vec![takeover] };
        let restart = self.plan_first_restart(*first);
        if self.choices.migration_mode {
            return vec![takeover, restart];
        }
        vec![RunbookStep {
            what: format!("{}. {}", takeover.what, restart.what),
            clients: format!("{}. Then {}", takeover.clients, restart.clients),
            minutes: takeover.minutes + restart.minutes,
            ..restart
        }]
    }

    fn plan_takeover(&self) -> RunbookStep {
        let copy_minutes = 1 + self.partitions as u64 / 500_000;
        let agent =
            if self.uses_forwarding_agent() { "attach the forwarding agent to each running broker, and " } else { "" };
        let what = format!(
            "The night: {agent}take over. The metadata is copied, and from then on every change goes to ZooKeeper and to the log"
        );
        RunbookStep {
            clients: self.describe_takeover_impact(),
            back: ROLLBACK.to_owned(),
            minutes: copy_minutes,
            ..RunbookStep::new(&what, shell_command!("zk2kraft migrate --until takeover"))
        }
    }

    /// The restarts, in order. No broker has to be restarted last, because none of them is the controller after the
    /// takeover.
    fn list_restarts(&self) -> Vec<RestartGroup> {
        let restart =
            |brokers: &[i32], remark: &str| RestartGroup { brokers: brokers.to_vec(), remark: remark.to_owned() };
        let mut restarts = vec![restart(&self.down_brokers, "down: start or replace it first, as its finding says")];
        for group in &self.schedule.groups {
            let rack = group.iter().find_map(|id| self.racks.get(id)?.as_ref()).map(|rack| format!("rack {rack}"));
            let mut places = Vec::from_iter(rack);
            places.extend(group.iter().filter_map(|id| self.addresses.get(id).cloned()));
            restarts.push(restart(group, &places.join(", ")));
        }
        restarts.push(restart(
            &self.schedule.held_back,
            "can't be restarted safely, because partitions have too few replicas",
        ));
        restarts.retain(|restart| !restart.brokers.is_empty());
        restarts
    }

    fn plan_first_restart(&self, id: i32) -> RunbookStep {
        let what = format!("Restart only broker {id} in KRaft mode. Then watch your clients with `zk2kraft status`");
        RunbookStep {
            clients: self.describe_new_release_impact(),
            back: format!("{RETURN_BROKERS}: {}", format_minutes(self.choices.restart_minutes)),
            minutes: self.choices.restart_minutes,
            ..RunbookStep::new(&what, shell_command!("zk2kraft migrate --brokers {}", id.to_string()))
        }
    }

    fn plan_rolling_restart(&self, restarts: &[RestartGroup]) -> RunbookStep {
        let all: usize = restarts.iter().map(|restart| restart.brokers.len()).sum();
        let rounds =
            usize::from(!self.down_brokers.is_empty()) + self.schedule.groups.len() + self.schedule.held_back.len();
        // If the first broker has a round to itself, the step before has counted that.
        let rounds_done = usize::from(self.schedule.groups.first().is_some_and(|group| group.len() == 1));
        let minutes = |restarts: usize| self.choices.restart_minutes * restarts as u64;
        let mut command = shell_command!("zk2kraft migrate --until brokers");
        if self.choices.at_once > 1 {
            command += shell_command!(" --at-once {}", self.choices.at_once);
        }

        let agent = if self.needs_agent() { " and the agent of docs/guides/old-releases.md" } else { "" };
        RunbookStep {
            clients: self.describe_new_release_impact(),
            back: format!("{RETURN_BROKERS}: {} after the last broker", format_minutes(minutes(all))),
            minutes: minutes(rounds - rounds_done),
            ..RunbookStep::new(
                &format!(
                    "Restart each remaining broker in KRaft mode, with the new release{agent}. Each gets its partitions back, and the next waits for the verdict on the clients"
                ),
                command,
            )
        }
    }

    /// The step that runs the stages `finalize`, `hand-over` and `clean-up`.
    fn plan_last_stages(&self) -> RunbookStep {
        let mut what = "When you are sure: compare every znode with the log, leave ZooKeeper, start Kafka's own controllers, write \
                        the runbook, and remove zk2kraft"
            .to_owned();
        let mut clients = "new topics and leader elections wait until Kafka's controllers run".to_owned();
        if self.has_authorizer && self.forbids_agent() {
            clients += ". Admin requests may fail with `UNKNOWN_SERVER_ERROR` while those load their ACLs, because \
                        `forbid_agent` forbids the retry jar too";
        } else if self.has_authorizer {
            what += ". Kafka's controllers start with the retry jar of docs/guides/security.md";
        }
        let back = "none to ZooKeeper. From Kafka 4, the runbook leads back to Kafka 3.9 in KRaft mode".to_owned();
        RunbookStep { clients, back, ..RunbookStep::new(&what, shell_command!("zk2kraft migrate --until clean-up")) }
    }
}

/// The step that runs the stage `finish`.
fn plan_raising() -> RunbookStep {
    let what = "Once your rarest job has run: take the roll call again, and raise `metadata.version` and Kafka's other features";
    RunbookStep {
        clients: "they meet the new features when they reconnect".to_owned(),
        back: "there is none".to_owned(),
        ..RunbookStep::new(what, shell_command!("zk2kraft migrate"))
    }
}
