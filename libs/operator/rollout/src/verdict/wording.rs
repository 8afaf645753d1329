//! A roll call as lines for the terminal, and as a refusal. Pure.

use control_protocol::verdict::{ClientAnswer, RollCall, RollCallRow, RowSubject};
use diagnostics::{Acceptance, Code, Failure, OperatorAction};
use metadata_core::foreign_text::abbreviate_list;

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

pub(super) fn format_row(row: &RollCallRow, names_max: usize) -> String {
    format!("  {:<9} {}", row.answer.label(), row.describe(names_max))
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
    let is_harmed = |row: &&&RollCallRow| row.answer == ClientAnswer::Harmed;
    let harm = Vec::from_iter(blocking.iter().filter(is_harmed).flat_map(|row| &row.accept).map(Acceptance::code));
    let is_refused = harm.contains(&Code::ClientsRefused) || harm.contains(&Code::ErrorFrequent);
    let may_be_away = has_code(Code::ClientNotServed) || (has_code(Code::ClientsRefused) && !is_refused);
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
    } else if may_be_away || has_code(Code::GroupStalled) {
        "some clients were not seen to work with the new release"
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
    if has_code(Code::ClientNotServed) {
        failure =
            failure.next("run those programs once, or wait until they have run, and then run the same command again");
    }
    if has_code(Code::GroupStalled) {
        failure = failure.next("look at the logs of those groups' members: this ends as soon as they commit again");
    }
    if has_code(Code::LogUnread) {
        failure = failure.next("search those brokers' logs yourself: see LOG_UNREAD in docs/guides/troubleshooting.md");
    }
    if has_code(Code::ClientsUnknown) {
        failure = failure.next("let those brokers offer JMX: see CLIENTS_UNKNOWN in docs/guides/troubleshooting.md");
    }
    if is_refused && rollback == RollbackOption::Available {
        failure = failure.next_by(OperatorAction::RollBack, "to have them served again at once, go back");
    }
    for row in blocking.iter().take(REASONS_MAX) {
        let name = abbreviate_list(&row.things.names, NAMES_MAX, row.things.count);
        let condition = match (row.answer, row.subject) {
            (ClientAnswer::Harmed, _) | (_, RowSubject::Request) => {
                format!("once {name} is corrected, or if it does no harm")
            }
            (_, RowSubject::Software) => format!("if you no longer use {name}, or know that it works"),
            _ => "if you know that no client is harmed".to_owned(),
        };
        failure = failure.next_by(OperatorAction::accept(row.accept.iter().cloned()), format!("{condition}, go on"));
    }
    Err(failure.with_codes(blocking.iter().flat_map(|row| &row.accept)).field("roll_call", roll_call))
}
