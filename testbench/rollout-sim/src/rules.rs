//! What must never happen.

use rollout::port::DataDirState;

use crate::world::{LogPhase, ProcessMode, SimWorld};

/// A promise of `migrate`, `rollback` and `status`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RolloutRule {
    /// An operator who follows the advice reaches an end.
    EndIsReached,
    /// What a command reports as a success was true when it looked.
    SuccessIsTrue,
    /// No broker is stopped while another is down or catching up by our doing.
    OneBrokerAtATime,
    /// No file and no edit of the operator is lost.
    NoEditIsLost,
    /// No broker is restarted into a mode that has no controller, and no log is removed that brokers depend on.
    NoBrokerIsStranded,
    /// After a hand-over, machines that run start Kafka's controllers by themselves.
    ControllerStartsByItself,
    /// A broker that can have the forwarding agent has it at the takeover, and none gets it if it is forbidden.
    AgentIsAsChosen,
    /// A command says what it waits for.
    NoSilence,
}

/// The first rule that a history has broken.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RuleViolation {
    /// The rule.
    pub rule: RolloutRule,
    /// What happened.
    pub how: String,
}

/// What a command can report as a success.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SuccessClaim {
    HasController,
    IsMigrated,
    IsRolledBack,
}

impl SuccessClaim {
    pub(crate) const ALL: [Self; 3] = [Self::HasController, Self::IsMigrated, Self::IsRolledBack];

    /// This reads the world itself, and shares nothing with the survey.
    pub(crate) fn is_true(self, world: &SimWorld) -> bool {
        let mut brokers = world.brokers.values().filter(|broker| broker.is_listed);
        let mut controllers = world.quorum.machines.values();
        match self {
            Self::HasController => world.has_controller(),
            Self::IsMigrated => {
                brokers.all(|broker| {
                    broker.mode() == Some(ProcessMode::Kraft)
                        && broker.has_new_release
                        && broker.is_locked_out
                        && broker.state.kraft_file.is_none()
                        && !broker.is_shut_out
                        && !broker.state.has_watcher
                }) && controllers.all(|machine| machine.data_dir == DataDirState::KafkaInCharge && !machine.has_program)
                    && world.quorum.are_features_raised
            }
            Self::IsRolledBack => {
                world.quorum.phase == LogPhase::Waiting
                    && brokers.all(|broker| {
                        broker.mode() == Some(ProcessMode::Plain)
                            && !broker.has_new_release
                            && broker.state.zookeeper_file.is_none()
                            && !broker.state.has_original_file
                            && !broker.state.has_leftovers
                            && (world.has_had_colleague || (!broker.is_forwarding() && !broker.state.has_watcher))
                    })
                    && controllers.all(|machine| machine.data_dir == DataDirState::Absent && !machine.has_program)
            }
        }
    }
}
