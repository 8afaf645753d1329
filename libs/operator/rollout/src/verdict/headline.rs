//! What a roll call says first. Pure.

use control_protocol::verdict::{ClientAnswer, RollCall, RollCallRow, RowSubject};
use diagnostics::counted;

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
            let caveats = describe_caveats(roll_call, "; also, ");
            format!("no harm was seen at {brokers_counted} of {all} brokers, and the rest is not known{caveats}")
        }
        Headline::NoHarmSeen => format!("no harm was seen{}", describe_caveats(roll_call, ", but ")),
    }
}

/// What limits the words "no harm was seen", after `lead_in`. It is empty if nothing does.
fn describe_caveats(roll_call: &RollCall, lead_in: &str) -> String {
    let count_unasked = |subject: RowSubject| -> usize {
        let rows = roll_call.rows.iter().filter(|row| row.answer == ClientAnswer::NotAsked && row.subject == subject);
        rows.map(|row| row.things.count).sum()
    };
    let mut caveats = Vec::new();
    for (count, noun, predicate) in [
        (roll_call.groups_stalled, "group", "stalled"),
        (count_unasked(RowSubject::Topic), "topic", "not asked"),
        (count_unasked(RowSubject::Group), "group", "not asked"),
        (count_unasked(RowSubject::Broker), "broker", "not asked about groups"),
        (roll_call.logs_unread, "broker log", "not fully read"),
    ] {
        if count > 0 {
            let verb = if count == 1 { "was" } else { "were" };
            caveats.push(format!("{} {verb} {predicate}", counted(count, noun)));
        }
    }
    match caveats.split_last() {
        None => String::new(),
        Some((only, [])) => format!("{lead_in}{only}"),
        Some((last, others)) => format!("{lead_in}{} and {last}", others.join(", ")),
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

#[cfg(test)]
mod tests {
    use control_protocol::verdict::NameSample;

    use super::*;

    #[test]
    fn no_harm_is_claimed_only_for_what_was_covered() {
        let unasked = |subject, count| {
            RollCallRow::new(ClientAnswer::NotAsked, subject, NameSample { count, names: Vec::new() }, "")
        };
        let clean = || RollCall { brokers_counted: 2, ..RollCall::default() };
        let rows = vec![unasked(RowSubject::Topic, 1), unasked(RowSubject::Group, 3000)];
        for (roll_call, expected) in [
            (clean(), "no harm was seen"),
            (
                RollCall { rows, ..clean() },
                "no harm was seen, but 1 topic was not asked and 3000 groups were not asked",
            ),
            (
                RollCall { rows: vec![unasked(RowSubject::Broker, 1)], ..clean() },
                "no harm was seen, but 1 broker was not asked about groups",
            ),
            (RollCall { logs_unread: 2, ..clean() }, "no harm was seen, but 2 broker logs were not fully read"),
            (
                RollCall { groups_stalled: 1, brokers_uncounted: 1, ..clean() },
                "no harm was seen at 2 of 3 brokers, and the rest is not known; also, 1 group was stalled",
            ),
        ] {
            assert_eq!(summarize(&roll_call), expected);
        }
    }
}
