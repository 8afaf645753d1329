//! A roll call as lines for the terminal, and as a refusal. Pure.

use control_protocol::verdict::{ClientAnswer, RollCall, RollCallRow};
use diagnostics::{Code, Failure, OperatorAction};

use super::rows::TOOL_WRITE_PREFIX;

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
pub(super) fn summarize(roll_call: &RollCall) -> String {
    match choose_headline(roll_call) {
        Headline::Harmed => "SOME ARE HARMED".to_owned(),
        Headline::HarmAhead => "some will be harmed at the end of the migration".to_owned(),
        Headline::HarmAccepted => "some are harmed, which you have accepted".to_owned(),
        Headline::SideEffects => "the migration itself has affected some".to_owned(),
        Headline::Unknown => "not known, because errors were looked for at no broker".to_owned(),
        Headline::PartlyKnown => {
            let RollCall { brokers_counted, brokers_uncounted, .. } = roll_call;
            let all = brokers_counted + brokers_uncounted;
            format!("no harm was seen at {brokers_counted} of {all} brokers, and the rest is not known")
        }
        Headline::NoHarmSeen => "no harm was seen".to_owned(),
    }
}

/// What a roll call says first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Headline {
    Harmed,
    HarmAhead,
    HarmAccepted,
    SideEffects,
    Unknown,
    PartlyKnown,
    NoHarmSeen,
}

pub(super) fn choose_headline(roll_call: &RollCall) -> Headline {
    let is_harmed = |row: &&RollCallRow| row.answer == ClientAnswer::Harmed && !row.is_caused_by_migration;
    let harmed = Vec::from_iter(roll_call.rows.iter().filter(is_harmed));
    if harmed.iter().any(|row| row.is_blocking()) {
        Headline::Harmed
    } else if harmed.iter().any(|row| !row.is_accepted) {
        Headline::HarmAhead
    } else if !harmed.is_empty() {
        Headline::HarmAccepted
    } else if roll_call.rows.iter().any(|row| row.is_caused_by_migration) {
        Headline::SideEffects
    } else if roll_call.brokers_counted == 0 {
        Headline::Unknown
    } else if roll_call.brokers_uncounted > 0 {
        Headline::PartlyKnown
    } else {
        Headline::NoHarmSeen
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
    let is_tool = |row: &RollCallRow| row.things.names.iter().any(|name| name.starts_with(TOOL_WRITE_PREFIX));
    let has_tool = blocking.iter().any(|row| is_tool(row));
    let will_be_refused = blocking
        .iter()
        .any(|row| !is_tool(row) && row.accept.iter().any(|acceptance| acceptance.code() == Code::KafkaWillRefuse));
    let what = if is_refused {
        "the cluster refuses clients in a new way"
    } else if will_be_refused {
        "clients send requests that Kafka 4 will refuse"
    } else if has_tool {
        "a tool still writes to ZooKeeper"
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

    if is_refused || will_be_refused {
        failure = failure.next("upgrade or correct those clients; docs/guides/troubleshooting.md has the usual causes. A count is a total, so it stops growing once that is done");
    }
    if has_tool {
        failure = failure.next("find the script or role that made those changes, and give its tool --bootstrap-server in place of ZooKeeper's address");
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
