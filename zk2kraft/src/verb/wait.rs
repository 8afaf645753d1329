//! `zk2kraft step wait`: waits until a broker that was restarted is back in KRaft mode and everything is in sync.

use std::time::Duration;

use checks::Code;
use control_protocol::ControlRequest;
use control_protocol::roll::{RollQuestion, RollReport};
use deployment::fleet::ControllersArgs;
use diagnostics::{ExitStatus, Failure, OperatorAction};
use rollout::roll::list_unmet_conditions;
use terminal::{Shell, VerbOutcome, VerbResult};
use tokio::time::{Instant, sleep};

use crate::cli::AcceptArgs;

/// The pause between two looks is at least `PAUSE`, and `PAUSE_TIMES` times as long as the last look, because the
/// controller goes through all under-replicated partitions for each.
const PAUSE: Duration = Duration::from_millis(200);
const PAUSE_TIMES: u32 = 10;

#[derive(clap::Args)]
pub struct WaitArgs {
    #[command(flatten)]
    pub(super) controllers: ControllersArgs,
    /// The broker that was restarted
    #[arg(long, value_name = "ID")]
    broker: i32,
    /// How long to wait, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 600)]
    within: u64,
    #[command(flatten)]
    accept: AcceptArgs,
}

pub(crate) async fn run(args: WaitArgs, shell: &Shell) -> VerbResult {
    let WaitArgs { controllers, broker, within, accept } = args;
    // What this very restart has lost is never accepted.
    let accepted = accept.with_file(controllers.from_file.as_deref()).without(Code::MessagesLost);
    let question = RollQuestion { accepted, ..RollQuestion::default() };
    let mut told = String::new();
    let deadline = Instant::now() + Duration::from_secs(within);
    loop {
        let looked = Instant::now();
        // There may be no leader for a moment, during an election.
        let seen = match controllers.find_leader().await {
            Ok(leader) => leader.ask::<RollReport>(&ControlRequest::Roll(question.clone())).await,
            Err(failure) => Err(failure),
        };
        let over = Instant::now() >= deadline;
        match seen {
            Ok(roll) => {
                let mut reasons = list_unmet_conditions(&roll, broker)?;
                roll.clients.check()?;
                if reasons.is_empty() {
                    reasons.clone_from(&roll.clients.awaited);
                }
                if reasons.is_empty() {
                    let back = format!("broker {broker} is back in KRaft mode, and everything is in sync");
                    let back = match roll.as_before.get(&broker).map(|listeners| listeners.join(", ")) {
                        Some(listeners) if !listeners.is_empty() => {
                            format!("{back}; its listeners answer as before the restart: {listeners}")
                        }
                        _ => format!(
                            "{back}; its listeners were not compared, because the active controller does not know how they were before"
                        ),
                    };
                    let outcome = roll
                        .renewed
                        .iter()
                        .chain(&roll.clients.remarks)
                        .cloned()
                        .chain(roll.clients.unseen.iter().map(|it| format!("not seen: {it}")))
                        .fold(VerbOutcome::done(), VerbOutcome::add_line)
                        .add_line(format!("clients: {}", roll.clients.summarize()))
                        .add_line(back)
                        .field("broker", broker)
                        .field("remaining", roll.remaining);
                    return Ok(outcome.field("as_before", roll.as_before.get(&broker)));
                }
                if over {
                    let failure = Failure::blocked(format!("broker {broker} is not back after {within} s"));
                    let failure = failure
                        .whys(reasons)
                        .with_codes(&roll.waiting_codes)
                        .next("check the broker's log; to keep waiting, run the same command again");
                    return Err(if roll.worse.is_empty() {
                        failure
                    } else {
                        failure.next("restart no other broker before clients can use those listeners again").next_by(
                            OperatorAction::accept_for(Code::ListenerChanged, &roll.worse_at),
                            "if they are meant to be like that, go on",
                        )
                    });
                }
            }
            Err(failure) if over || failure.exit() == ExitStatus::Usage => return Err(failure),
            Err(failure) => {
                let why = failure.to_string();
                if told != why {
                    shell.note(format_args!("still trying: {why}"));
                    told = why;
                }
            }
        }
        let pause = PAUSE.max(looked.elapsed() * PAUSE_TIMES);
        sleep(pause.min(deadline.saturating_duration_since(Instant::now()))).await;
    }
}
