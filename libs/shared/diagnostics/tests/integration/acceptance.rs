//! How an operator accepts a finding.

use diagnostics::{Acceptance, AcceptedFindings, Code};

#[test]
fn an_acceptance_holds_for_its_own_code_and_thing_alone() {
    let accepted: AcceptedFindings = "TOO_FEW_REPLICAS:tmp-*,TOO_FEW_REPLICAS:a,FILE_CHANGED:1".parse().unwrap();
    for (code, thing, expected) in [
        (Code::TooFewReplicas, "a", true),
        (Code::TooFewReplicas, "ab", false),
        (Code::TooFewReplicas, "tmp-7", true),
        (Code::TooFewReplicas, "1", false),
        (Code::FileChanged, "1", true),
        (Code::FileChanged, "10", false),
        (Code::MessagesLost, "1", false),
    ] {
        assert_eq!(accepted.covers(code, thing), expected, "{code:?} {thing}");
    }
    let each = |ids: &[i32]| accepted.covers_each(Code::FileChanged, ids);
    assert_eq!([each(&[1]), each(&[1, 2]), each(&[])], [true, false, false]);
}

#[test]
fn a_text_without_a_thing_or_with_a_code_that_must_be_repaired_is_refused() {
    for (text, words) in [("FILE_CHANGED", "FILE_CHANGED:BROKER"), ("BROKER_ABSENT:4", "can't be accepted")] {
        assert!(text.parse::<Acceptance>().unwrap_err().to_string().contains(words), "{text}");
    }
}
