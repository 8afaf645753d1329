//! The conditions that a program which embeds the controller sets for each stage.
//!
//! | stage | its gates are asked | but not |
//! | --- | --- | --- |
//! | takeover | before an order, in its dry run, and before a controller without relays claims ZooKeeper | once a takeover is under way or done |
//! | restart | before a permit on the way to KRaft mode, and for the report of the roll | for a broker that is down, or a permit that was granted already |
//! | finalization | before it, in its dry run, and when the migration flag is removed | once it is done |
//! | hand-over | before it, and in its dry run | once it has begun |
//!
//! A rollback asks no gate.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use broker_service::hooks::HookThreads;
use checks::{Finding, FindingSubject, refuse};
use diagnostics::{Code, Failure};
use futures::future::join_all;
use metadata_core::id::NodeId;
use tokio::runtime::Handle;

/// How long a gate may take. An operator waits 30 s for a permit, which has other work to do as well.
const ANSWERED_WITHIN: Duration = Duration::from_secs(5);

/// A stage that a gate can hold back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum GatedStage {
    /// The controller role is taken from the brokers, permanently or on trial.
    Takeover,
    /// Running brokers are restarted on their way to KRaft mode.
    Restart,
    /// The migration is finalized, which can't be undone.
    Finalize,
    /// The log is handed over to Apache Kafka's controllers.
    HandOver,
}

impl GatedStage {
    fn describe(self) -> &'static str {
        match self {
            Self::Takeover => "the takeover",
            Self::Restart => "the restart",
            Self::Finalize => "the finalization",
            Self::HandOver => "the hand-over",
        }
    }
}

/// What a gate is asked to allow.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct GateContext {
    /// The stage.
    pub stage: GatedStage,
    /// The brokers that would be taken over or restarted; for the later stages all that are registered.
    pub brokers: BTreeSet<NodeId>,
}

/// Allows a stage, or returns the reason why it must wait. It is called on a thread of its own, so it may block. A call
/// does not mean that the stage follows, because dry runs and reports ask too, and one request may ask twice.
///
/// If it panics, or takes more than five seconds, it counts as closed for that request.
pub type StageGate = Arc<dyn Fn(&GateContext) -> Result<(), String> + Send + Sync>;

#[derive(Clone)]
struct RegisteredGate {
    stage: GatedStage,
    gate: StageGate,
    /// Not shared, so that a gate that hangs closes no other.
    threads: Arc<HookThreads>,
}

impl RegisteredGate {
    /// Returns the reason if the gate is closed.
    async fn ask(&self, context: GateContext) -> Result<(), String> {
        let gate = Arc::clone(&self.gate);
        let runtime = Handle::current();
        let call = move |context: &GateContext| {
            let _runtime = runtime.enter();
            gate(context)
        };
        let question: Arc<[GateContext]> = [context].into();
        for answer in self.threads.ask_each(ANSWERED_WITHIN, &question, call).await {
            answer.map_err(|failure| format!("it {failure}"))??;
        }
        Ok(())
    }
}

/// The program's gates. By default there are none.
#[derive(Clone, Default)]
pub struct StageGates {
    gates: Vec<RegisteredGate>,
}

impl fmt::Debug for StageGates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.gates.iter().map(|gate| gate.stage)).finish()
    }
}

impl StageGates {
    /// Adds a gate. A stage begins only if all of its gates allow it. Only the active controller asks them, so give
    /// every controller of a quorum the same ones.
    pub fn add(&mut self, stage: GatedStage, gate: StageGate) {
        self.gates.push(RegisteredGate { stage, gate, threads: Arc::default() });
    }

    pub(crate) fn has_gate(&self, stage: GatedStage) -> bool {
        self.gates.iter().any(|gate| gate.stage == stage)
    }

    /// Asks the gates of a stage, and returns a finding for each that is closed.
    pub(crate) async fn find_closed(&self, stage: GatedStage, brokers: BTreeSet<NodeId>) -> Vec<Finding> {
        let context = GateContext { stage, brokers };
        let mut asking = Vec::new();
        for gate in self.gates.iter().filter(|gate| gate.stage == stage) {
            asking.push(gate.ask(context.clone()));
        }

        let mut closed = Vec::new();
        for reason in join_all(asking).await.into_iter().filter_map(Result::err) {
            let subject = FindingSubject::Other(format!("the gate before {}", stage.describe()));
            let remedy = "ask again once the program that runs the controllers allows it";
            closed.push(Finding::new(Code::GateClosed, subject, reason, remedy));
        }
        closed
    }

    /// Asks the gates of a stage.
    ///
    /// # Errors
    /// Blocked, with the reason of each gate that is closed.
    pub(crate) async fn check(&self, stage: GatedStage, brokers: BTreeSet<NodeId>) -> Result<(), Failure> {
        refuse(&self.find_closed(stage, brokers).await, &format!("{} is not allowed now", stage.describe()))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use diagnostics::ExitStatus;

    use super::*;

    fn with_gate(gate: impl Fn(&GateContext) -> Result<(), String> + Send + Sync + 'static) -> StageGates {
        let mut gates = StageGates::default();
        gates.add(GatedStage::Restart, Arc::new(gate));
        gates
    }

    async fn ask(gates: &StageGates) -> Result<(), Failure> {
        gates.check(GatedStage::Restart, [NodeId(2)].into()).await
    }

    #[tokio::test]
    async fn a_stage_needs_all_of_its_gates_and_no_others() {
        let mut gates = with_gate(|_| Ok(()));
        gates.add(GatedStage::Finalize, Arc::new(|_| Err("never".to_owned())));
        ask(&gates).await.unwrap();

        gates.add(GatedStage::Restart, Arc::new(|context| Err(format!("{:?}\nis busy", context.brokers.first()))));
        gates.add(GatedStage::Restart, Arc::new(|_| Err("it is Friday".to_owned())));
        let refusal = ask(&gates).await.unwrap_err();
        assert_eq!((refusal.exit(), refusal.list_codes()), (ExitStatus::Blocked, vec!["GATE_CLOSED".to_owned()]));
        let text = refusal.to_string();
        assert!(text.contains("2))") && text.contains("is busy") && text.contains("it is Friday"), "{text}");
        assert!(!text.contains("never") && !text.contains('\n'), "{text}");
    }

    #[tokio::test]
    async fn a_gate_that_panics_or_hangs_is_closed_for_that_request_only() {
        let calls = AtomicUsize::new(0);
        let release = Arc::new(Barrier::new(2));
        let hang = Arc::clone(&release);
        let gates = with_gate(move |_| {
            match calls.fetch_add(1, Ordering::SeqCst) {
                0 => panic!("a secret"),
                1 => _ = hang.wait(),
                _ => {}
            }
            Ok(())
        });
        for case in ["a panic", "no answer"] {
            let refusal = ask(&gates).await.unwrap_err();
            assert!(refusal.has_code("GATE_CLOSED") && !refusal.to_string().contains("a secret"), "{case}: {refusal}");
        }
        ask(&gates).await.unwrap();
        release.wait();
    }
}
