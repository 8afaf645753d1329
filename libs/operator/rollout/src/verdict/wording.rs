//! A roll call as lines for the terminal, and as a refusal. Pure.

use control_protocol::verdict::{ClientAnswer, RollCall, RollCallRow};
use diagnostics::{Code, Failure, OperatorAction};

/// How many rows an error message spells out.
const REASONS_MAX: usize = 10;

/// How many names it shows for each of those rows.
const NAMES_MAX: usize = 3;

/// Whether an error message may advise a rollback.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RollbackOption {
    Available,
    /// The migration is finalized.
    Gone,
}

/// The result in a few words. It never says that all is well, because some clients may not have been seen.
pub(super) fn summarize(roll_call: &RollCall) -> &'static str {
    let harmed = Vec::from_iter(roll_call.rows.iter().filter(|row| row.answer == ClientAnswer::Harmed));
    if harmed.is_empty() {
        "no harm was seen"
    } else if harmed.iter().any(|row| row.is_blocking()) {
        "SOME ARE HARMED"
    } else if harmed.iter().all(|row| row.is_accepted) {
        "some are harmed, which you have accepted"
    } else {
        "some will be harmed after the hand-over"
    }
}

pub(super) fn format_row(row: &RollCallRow, names_max: usize) -> String {
    format!("  {:<8}  {}", row.answer.label(), row.describe(names_max))
}

/// Fails if the roll call has a blocking row that the operator has not accepted.
///
/// # Errors
/// Blocked, with each row that must be accepted. Each gets its own flag, so that accepting one does not accept all.
pub(super) fn refuse_unaccepted(roll_call: &RollCall, rollback: RollbackOption) -> Result<(), Failure> {
    let blocking = Vec::from_iter(roll_call.rows.iter().filter(|row| row.is_blocking()));
    if blocking.is_empty() {
        return Ok(());
    }

    let has_code = |code| blocking.iter().flat_map(|row| &row.accept).any(|acceptance| acceptance.code() == code);
    let is_refused = has_code(Code::ClientsRefused) || has_code(Code::ErrorFrequent);
    let what = if is_refused {
        "the cluster refuses clients in a new way"
    } else if has_code(Code::KafkaWillRefuse) {
        "clients send requests that Kafka 4 will refuse"
    } else {
        "it is not known whether clients are refused"
    };
    let mut failure = Failure::blocked(what);

    for row in blocking.iter().take(REASONS_MAX) {
        failure = failure.why(row.describe(NAMES_MAX));
    }
    if blocking.len() > REASONS_MAX {
        failure = failure.why(format!("and {} more, which `zk2kraft status --json` has", blocking.len() - REASONS_MAX));
    }

    if is_refused || has_code(Code::KafkaWillRefuse) {
        failure = failure.next("upgrade or correct those clients; docs/guides/troubleshooting.md has the usual causes. A count is a total, so it stops growing once that is done");
    }
    if has_code(Code::ClientsUnknown) {
        failure = failure.next("let those brokers offer JMX: see CLIENTS_UNKNOWN in docs/guides/troubleshooting.md");
    }
    if is_refused && rollback == RollbackOption::Available {
        failure = failure.next_by(OperatorAction::RollBack, "to have them served again at once, go back");
    }
    for row in blocking.iter().take(REASONS_MAX) {
        let name = row.things.names.join(", ");
        let action = OperatorAction::accept(row.accept.iter().cloned());
        failure = failure.next_by(action, format!("once {name} is corrected, or if it does no harm, go on"));
    }
    Err(failure.with_codes(blocking.iter().flat_map(|row| &row.accept)).field("roll_call", roll_call))
}
