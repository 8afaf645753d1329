//! Clients that are not known to work with the new release, although the operator has let the migration go on.

use control_protocol::verdict::{ClientAnswer, RollCall};
use diagnostics::Code;

use super::KeptRollCall;
use crate::Rollout;

fn has_unproven_row(roll_call: &RollCall) -> bool {
    let not_harmed = roll_call.rows.iter().filter(|row| row.answer != ClientAnswer::Harmed);
    let mut needed = not_harmed.flat_map(|row| &row.accept).map(|acceptance| acceptance.code());
    needed.any(|code| matches!(code, Code::ClientNotServed | Code::GroupStalled | Code::ClientsRefused))
}

impl Rollout<'_> {
    /// Whether the roll call before the finalization has such a client, accepted or not.
    pub(crate) fn has_unproven_clients(&self) -> bool {
        self.load_roll_call(KeptRollCall::BeforeFinalize).as_ref().is_some_and(has_unproven_row)
    }
}

#[cfg(test)]
mod tests {
    use control_protocol::verdict::{NameSample, RollCallRow, RowSubject};

    use super::*;

    #[test]
    fn a_client_that_may_be_harmed_is_unproven_even_if_accepted() {
        use ClientAnswer::{Harmed, NotSeen};
        for (answer, needed, expected) in [
            (NotSeen, None, false),
            (NotSeen, Some("LOG_UNREAD:1"), false),
            (Harmed, Some("CLIENTS_REFUSED:login@10.0.0.7"), false),
            (NotSeen, Some("CLIENTS_REFUSED:login@10.0.0.7"), true),
            (NotSeen, Some("CLIENT_NOT_SERVED:sarama-1.19"), true),
            (NotSeen, Some("GROUP_STALLED:billing"), true),
        ] {
            let mut row = RollCallRow::new(answer, RowSubject::Group, NameSample::default(), "");
            row.accept = Vec::from_iter(needed.map(|text| text.parse().unwrap()));
            row.is_accepted = true;
            let roll_call = RollCall { rows: vec![row], ..RollCall::default() };
            assert_eq!(has_unproven_row(&roll_call), expected, "{needed:?}");
        }
    }
}
