//! The steps of a migration. Times and memory are rounded up from the measurements in `docs/proof.md`.

use metadata_core::foreign_text::ShellCommand;
use metadata_core::shell_command;

use super::{Known, Need, Reached, Restart, Runbook, State, Step, When, in_hours};

pub(crate) const HALF_WAY: &str = "You can stop after any broker and go on days later, as long as ZooKeeper and the \
                                   controllers keep running.";
pub(crate) const WORST_CASE: &str = "If most of the controllers fail, brokers keep serving clients, but no partition \
                                     gets a new leader and topics can't be changed until the controllers are back.";
pub(crate) const ROLLBACK: &str = "`zk2kraft rollback`, and a broker is the controller again within seconds";
pub(crate) const RETURN_BROKERS: &str = "stop each broker that is in KRaft mode, delete its `__cluster_metadata-0`, and \
                                         start it with its old release and configuration; then `zk2kraft rollback`";

const OF_A_RESTART: &str = "the same as in any restart of a broker; in our tests no partition paused for more than 5 s";
const OF_A_TAKEOVER: &str = "messages keep flowing; new topics and leader elections wait while the metadata is copied";

impl Runbook {
    /// The runbook of a cluster.
    pub fn of(known: &Known) -> Self {
        let restarts = known.restarts();
        let mut steps = [known.before(), known.takeover(), vec![known.rolling(&restarts)], known.afterwards()].concat();
        for step in steps.iter_mut().filter(|step| step.state == State::Done) {
            step.minutes = 0;
        }
        Self { needs: if known.reached == Reached::Nothing { known.needs() } else { Vec::new() }, steps, restarts }
    }
}

impl Step {
    /// A step that changes nothing in the cluster.
    fn new(when: When, state: State, what: impl Into<String>, commands: Vec<ShellCommand>) -> Self {
        let back = "nothing was changed".to_owned();
        Self { when, what: what.into(), requires: String::new(), commands, clients: "nothing", back, minutes: 0, state }
    }
}

impl Known {
    fn state(&self, result: Reached) -> State {
        if self.reached >= result { State::Done } else { State::Open }
    }

    /// The commands of a step before the takeover. Afterwards they are of no use, and ZooKeeper no longer has the listeners.
    fn early(&self, commands: Vec<ShellCommand>) -> Vec<ShellCommand> {
        if self.reached < Reached::DualWrite { commands } else { Vec::new() }
    }

    fn needs(&self) -> Vec<Need> {
        let hosts: Vec<_> = self.choices.controllers.iter().map(|(_, host)| host.as_str()).collect();
        // Apache Kafka's controllers took 2.9 GiB for 200,000 partitions, nine times as much as ours.
        let memory = 4 * self.partitions.div_ceil(250_000).max(1);
        let machines = format!(
            "{}, each with 2 cores, {memory} GiB of memory and 20 GiB of disk. Apache Kafka's own controllers run there afterwards",
            hosts.join(", ")
        );
        let mut accounts = vec!["`ssh` and `sudo` on all machines for the operator"];
        if self.has_tls() {
            accounts
                .push("a certificate for each controller, which brokers and clients trust: `init` writes the requests");
        }
        if self.listeners.values().any(|protocol| protocol.sasl) {
            accounts.push("with Kerberos, a keytab for each controller");
        }
        let needs = [("Machines", machines), ("Ports", self.ports()), ("Accounts", accounts.join("; "))];
        needs.map(|(thing, what)| Need { thing, what }).into()
    }

    fn before(&self) -> Vec<Step> {
        let step = |state, what: &str, commands| Step::new(When::Before, state, what, self.early(commands));
        let (checked, check) = match (self.blockers, &self.inter_broker_listener) {
            _ if self.reached >= Reached::DualWrite => (State::Done, "Check the cluster"),
            (1.., _) => (State::Blocked, "Check the cluster, and fix its blockers"),
            (0, None) => {
                (State::Blocked, "Check the cluster: no broker has said which listener is the one between them")
            }
            (0, Some(_)) => (State::Done, "Check the cluster"),
        };
        let start = "Start a controller on each machine. They read ZooKeeper, and write nothing";
        let requires = "the machines and ports are there, and have the package (docs/install.md). This prints the commands for each".to_owned();
        let started = if self.reached == Reached::Controllers && self.lacks_controllers {
            State::Open
        } else {
            self.state(Reached::Controllers)
        };
        vec![
            step(checked, check, self.preflight()),
            step(
                State::Unknown,
                "Rehearse the migration and the way back, in memory",
                vec![shell_command!("zk2kraft rehearse")],
            ),
            Step { requires, back: "stop the controllers".to_owned(), ..step(started, start, vec![Self::render()]) },
        ]
    }

    fn takeover(&self) -> Vec<Step> {
        let state = if self.is_taking_over { State::Open } else { self.state(Reached::DualWrite) };
        let backup = shell_command!("zk2kraft backup --to zookeeper.backup");
        let copy_minutes = 1 + self.partitions as u64 / 500_000;
        if self.choices.migration_mode {
            let what = "Restart each broker with migration settings (docs/migration-mode.md). After the last one the \
                        controllers take over";
            return vec![Step {
                requires: "before each restart, every replica is in sync".to_owned(),
                clients: OF_A_RESTART,
                back: "`zk2kraft rollback`, then restart the brokers without these settings, which takes as long again"
                    .to_owned(),
                minutes: copy_minutes + self.choices.restart_minutes * self.racks.len() as u64,
                ..Step::new(
                    When::Night,
                    state,
                    what,
                    self.early(vec![backup, self.asking(&shell_command!("watch --until dual-write"))]),
                )
            }];
        }
        let requires = "every broker runs, and `go --dry-run` finds nothing in the way";
        let trial = "Try the takeover for a minute, during working hours. Then start the controllers again";
        let what = "Take over: the metadata is copied, and from then on every change goes to ZooKeeper and to the log";
        vec![
            Step {
                requires: requires.to_owned(),
                clients: OF_A_TAKEOVER,
                back: "it goes back by itself".to_owned(),
                ..Step::new(
                    When::Before,
                    State::Unknown,
                    trial,
                    self.early(vec![self.asking(&shell_command!("go --trial 60"))]),
                )
            },
            Step {
                requires: requires.to_owned(),
                clients: OF_A_TAKEOVER,
                back: ROLLBACK.to_owned(),
                minutes: copy_minutes,
                ..Step::new(
                    When::Night,
                    state,
                    what,
                    self.early(vec![
                        backup,
                        self.asking(&shell_command!("go --dry-run")),
                        self.asking(&shell_command!("go")),
                    ]),
                )
            },
        ]
    }

    /// No broker has to be the last one, because none of them is the controller after the takeover.
    fn restarts(&self) -> Vec<Restart> {
        let restart = |brokers: &[i32], state, remark: &str| Restart {
            brokers: brokers.to_vec(),
            remark: remark.to_owned(),
            state,
        };
        let (down, back): (Vec<i32>, Vec<i32>) =
            self.modes.in_kraft_mode.iter().partition(|id| self.modes.fenced.contains(id));
        let mut restarts = vec![
            restart(&back, State::Done, "in KRaft mode"),
            restart(&down, State::Blocked, "in KRaft mode, but down or still starting"),
            restart(&self.away, State::Open, "down, and therefore first"),
        ];
        for group in &self.schedule.groups {
            let rack = group.iter().find_map(|id| self.racks.get(id)?.as_ref()).map(|rack| format!("rack {rack}"));
            let places: Vec<_> =
                rack.into_iter().chain(group.iter().filter_map(|id| self.addresses.get(id).cloned())).collect();
            restarts.push(restart(group, State::Open, &places.join(", ")));
        }
        let needed = "can't be spared, because partitions have too few replicas: `preflight` names the topics";
        restarts.push(restart(&self.schedule.held_back, State::Blocked, needed));
        restarts.retain(|restart| !restart.brokers.is_empty());
        restarts
    }

    fn rolling(&self, restarts: &[Restart]) -> Step {
        let in_state = |state| restarts.iter().filter(|restart| restart.state == state).count();
        let state = match (in_state(State::Blocked), in_state(State::Open)) {
            (1.., _) => State::Blocked,
            (0, 1..) => State::Open,
            (0, 0) => self.state(Reached::DualWrite),
        };
        let minutes = |restarts: usize| self.choices.restart_minutes * restarts as u64;
        let all = restarts.iter().map(|restart| restart.brokers.len()).sum();
        let now = match self.modes.in_kraft_mode.len() {
            0 => String::new(),
            done => format!("{} now, and ", in_hours(minutes(done))),
        };
        let what = format!("Restart each of the {all} brokers in KRaft mode, as Kafka 4");
        Step {
            requires: format!(
                "each broker's machine has `restart-in-kraft-mode` (docs/cli/roll.md), and the new release in `{}`. \
                 For another folder, or for Kafka 3.9, change the command. `roll` checks that every replica is in sync",
                self.release()
            ),
            clients: OF_A_RESTART,
            back: format!(
                "{RETURN_BROKERS}. One by one that takes {now}{} after the last broker",
                in_hours(minutes(all))
            ),
            minutes: minutes(in_state(State::Open) + self.schedule.held_back.len()),
            ..Step::new(When::Night, state, what, vec![shell_command!("{} --dry-run", self.roll()), self.roll()])
        }
    }

    fn afterwards(&self) -> Vec<Step> {
        let step = |state, what: &str, commands| Step::new(When::Afterwards, state, what, commands);
        let dirs = || self.choices.controllers.iter().map(|(id, _)| (*id, self.data_dir(*id)));
        let start = dirs().map(|(_, dir)| shell_command!("kafka-server-start.sh {}/kafka.properties", dir));
        let check = dirs().take(1).map(|(id, dir)| {
            shell_command!(
                "zk2kraft hand-over --to 4.4 --wait 120 --data-dir {} --broker-client-config {}",
                dir,
                self.controller_file(id)
            )
        });
        let finalize = "Compare every znode with the log, and end the migration. ZooKeeper can then be shut down";
        let clients = "new topics and leader elections wait until Kafka's controllers run";
        let has_started = if self.reached == Reached::HandedOver { State::Unknown } else { State::Open };
        vec![
            Step {
                requires: "every broker runs in KRaft mode, and you no longer want to go back".to_owned(),
                back: "there is none".to_owned(),
                ..step(self.state(Reached::Finalized), finalize, vec![self.asking(&shell_command!("finalize"))])
            },
            Step {
                requires: "Kafka 4 is installed on the controllers' machines".to_owned(),
                clients,
                back: "`hand-over --undo` on each machine, then start the controllers again: a minute".to_owned(),
                ..step(
                    self.state(Reached::HandedOver),
                    "Hand the log over. zk2kraft stops",
                    vec![self.asking(&shell_command!("hand-over --to 4.4"))],
                )
            },
            Step {
                requires: "Kafka's user owns the directories: `chown -R kafka: /var/lib/zk2kraft /etc/zk2kraft`"
                    .to_owned(),
                back: "there is none".to_owned(),
                ..step(
                    has_started,
                    "Start Kafka's controller on each machine right away, check them, and remove zk2kraft",
                    start.chain(check).collect(),
                )
            },
        ]
    }
}
