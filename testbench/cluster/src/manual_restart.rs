//! The restart of a broker into KRaft mode without `migrate`, by the same rules and with the same permit.

use std::path::{Path, PathBuf};

use async_trait::async_trait;
use checks::{MachineFacts, MachineFault};
use control_protocol::ControlRequest;
use control_protocol::roll::{RestartBaseline, RollQuestion, RollReport};
use deployment::restart::disks::BrokerDisks;
use deployment::restart::prepare::{BrokerInspector, RestartGate};
use deployment::setup::example_file;
use diagnostics::{Acceptance, AcceptedFindings, Code, ExitStatus, Failure};
use kafka_config::{BrokerConfig, Properties};
use kafka_log::BrokerDir;
use metadata_core::id::NodeId;
use testbed::ask_leader;

use crate::{STEP_MAX, holds_within};

/// The holder of the permits.
const OPERATOR: &str = "an operator";

/// The restart of one broker on this machine. The scenario stops and starts it.
pub struct ManualRestart {
    controllers: PathBuf,
    file: PathBuf,
    broker: NodeId,
    accepted: Vec<Acceptance>,
}

impl ManualRestart {
    /// For the broker with this file. `controllers` is the data directory of a controller, or the parent of several.
    ///
    /// # Errors
    /// The file can't be read, or neither it nor the broker's log directories have the id.
    pub fn new(controllers: &Path, file: &Path) -> Result<Self, Failure> {
        let config = BrokerConfig::read(file)?;
        let broker = config.id().or_else(|| BrokerDisks::inspect(&config.log_dirs()).ok()?.broker);
        let broker = broker.ok_or_else(|| Failure::failed(format!("{} belongs to no broker", file.display())))?;
        // It may be the only broker.
        let accepted = vec![Acceptance::new(Code::TooFewReplicas, '*')];
        Ok(Self { controllers: controllers.to_owned(), file: file.to_owned(), broker, accepted })
    }

    /// Accepts the findings with this code too.
    pub fn accept(&mut self, code: Code) {
        self.accepted.push(Acceptance::new(code, '*'));
    }

    fn list_accepted(&self) -> AcceptedFindings {
        self.accepted.iter().cloned().collect()
    }

    /// Has the leader note how the broker is now, and returns its settings for KRaft mode.
    ///
    /// # Errors
    /// The leader does not answer, or the broker's file or disks break a rule.
    pub async fn convert_file(&self) -> Result<Properties, Failure> {
        let request = ControlRequest::BeforeRestart { broker: self.broker };
        let baseline: RestartBaseline = ask_leader(&self.controllers, &request).await?;
        let config = BrokerConfig::read(&self.file)?;
        let host = LocalBroker { restart: self, log_dirs: config.log_dirs() };
        let accepted = self.list_accepted();
        // The gate takes from zk2kraft.toml only the target release, and addresses that this host does not try.
        let prepared = RestartGate::new(self.broker, &baseline, &accepted)
            .pass_on_machine(&example_file(), &host, &config)
            .await?;
        Ok(prepared.new)
    }

    pub(crate) async fn ask_for_permit(&self) -> Result<(), Failure> {
        let question = RollQuestion {
            among: [self.broker].into(),
            min_in_sync: BrokerConfig::read(&self.file)?.min_in_sync(),
            accepted: self.list_accepted(),
            ..RollQuestion::default()
        };
        let request = ControlRequest::AllowRestart { question, by: OPERATOR.to_owned(), valid_for: None };
        ask_leader(&self.controllers, &request).await
    }

    /// Returns the settings for KRaft mode, once the leader has permitted the restart. A refusal is not final, because
    /// the controllers need a moment to see a change, and to look at the clients.
    ///
    /// # Errors
    /// As [`Self::convert_file`], or there is no permit within three minutes.
    pub async fn prepare(&self) -> Result<Properties, Failure> {
        let attempt = async || {
            let settings = self.convert_file().await?;
            self.ask_for_permit().await?;
            Ok::<_, Failure>(settings)
        };
        let mut result = Ok(Properties::new());
        holds_within(STEP_MAX, async || {
            result = attempt().await;
            !result.as_ref().is_err_and(|failure| failure.exit() == ExitStatus::Blocked)
        })
        .await;
        result.map_err(|failure| failure.while_doing(format!("broker {} can't be restarted", self.broker)))
    }

    /// Waits until the broker runs in KRaft mode with all its messages, everything is in sync, and no client is held up.
    /// Returns its listeners that answer as before.
    ///
    /// # Errors
    /// That is not so within three minutes.
    pub async fn wait_until_back(&self) -> Result<Vec<String>, Failure> {
        let mut result = Ok(Vec::new());
        holds_within(STEP_MAX, async || {
            result = self.check_is_back().await;
            result.is_ok()
        })
        .await;
        result.map_err(|failure| failure.while_doing(format!("broker {} is not back", self.broker)))
    }

    async fn check_is_back(&self) -> Result<Vec<String>, Failure> {
        let roll = read_roll(&self.controllers).await?;
        check_is_calm(&roll)?;
        if !roll.place_of(self.broker).is_migrated() {
            return Err(Failure::failed("it has not registered in KRaft mode"));
        }
        // A listener that is worse would be an obstacle.
        let compared = roll.brokers.get(&self.broker).and_then(|broker| broker.listeners.clone());
        Ok(compared.unwrap_or_default().into_keys().collect())
    }

    /// The codes of what the leader waits for.
    ///
    /// # Errors
    /// It does not answer.
    pub async fn list_waiting_codes(&self) -> Result<Vec<String>, Failure> {
        Ok(read_roll(&self.controllers).await?.list_obstacle_codes())
    }
}

/// Shows the gate a broker's log directories. Its process and its new release are the scenario's business.
struct LocalBroker<'a> {
    restart: &'a ManualRestart,
    log_dirs: Vec<PathBuf>,
}

impl LocalBroker<'_> {
    fn read_usable_dirs(&self) -> Vec<BrokerDir> {
        self.log_dirs.iter().filter_map(|dir| BrokerDir::inspect(dir).ok()).collect()
    }
}

#[async_trait(?Send)]
impl BrokerInspector for LocalBroker<'_> {
    async fn inspect(&self, _: Option<&Properties>, _: &[String]) -> (MachineFacts, Vec<BrokerDir>) {
        let mut facts = MachineFacts::new("localhost", Some(self.restart.broker));
        let troubles = match BrokerDisks::inspect(&self.log_dirs) {
            Ok(disks) => disks.list_unformatted_dirs(),
            Err(error) => vec![(error.to_string(), "repair it".to_owned())],
        };
        for (cause, remedy) in troubles {
            facts.faults.push(MachineFault::LogDirectory { cause, remedy });
        }
        (facts, self.read_usable_dirs())
    }

    async fn list_log_directories(&self) -> Result<Vec<BrokerDir>, Failure> {
        Ok(self.read_usable_dirs())
    }

    fn runs_on_zookeeper(&self) -> bool {
        true
    }

    fn config_location(&self) -> String {
        self.restart.file.display().to_string()
    }
}

/// Whether this broker could be restarted now, without any acceptance. It waits for a verdict on the clients that is due.
pub(crate) async fn can_spare(controllers: &Path, broker: NodeId) -> bool {
    let mut is_ready = false;
    holds_within(STEP_MAX, async || {
        let roll = read_roll(controllers).await.ok().filter(|roll| roll.list_ready().contains(&broker));
        is_ready = roll.as_ref().is_some_and(|roll| check_is_calm(roll).is_ok());
        let awaits_verdict =
            roll.is_some_and(|roll| roll.clients.faults.is_empty() && !roll.clients.awaited.is_empty());
        !awaits_verdict
    })
    .await;
    is_ready
}

async fn read_roll(controllers: &Path) -> Result<RollReport, Failure> {
    ask_leader(controllers, &ControlRequest::Roll(RollQuestion::default())).await
}

fn check_is_calm(roll: &RollReport) -> Result<(), Failure> {
    roll.check_nothing_lost()?;
    roll.clients.check()?;
    let mut reasons: Vec<_> = roll.list_obstacles().iter().map(ToString::to_string).collect();
    reasons.extend(roll.clients.awaited.iter().map(ToString::to_string));
    if reasons.is_empty() { Ok(()) } else { Err(Failure::failed("the leader still waits").whys(reasons)) }
}
