//! What a program learns from a failure without reading its words.

use std::error::Error as _;
use std::io;

use diagnostics::Recovery::{AskOperator, GiveUp, Wait};
use diagnostics::{Failure, FailureCode, describe_error_chain};

#[test]
fn every_failure_has_a_code_and_a_recovery() {
    let blocked = || Failure::blocked("no");
    for (failure, code, recovery) in [
        (Failure::failed("no"), "FAILED", AskOperator),
        (Failure::usage("no"), "WRONG_USAGE", GiveUp),
        (blocked(), "BLOCKED", AskOperator),
        (Failure::divergent("no"), "DIVERGENT", AskOperator),
        (Failure::damaged("no"), "DAMAGED", GiveUp),
        (Failure::awaiting_operator("no"), "AWAITS_OPERATOR", AskOperator),
        (blocked().temporary(), "BLOCKED", Wait),
        (blocked().with_code(""), "BLOCKED", AskOperator),
        (blocked().with_code("BROKER_UNFIT:1"), "BROKER_UNFIT", AskOperator),
        (blocked().with_codes(["A:1", "ACCESS_DENIED", "TOPIC_ID_MISSING:t"]), "TOPIC_ID_MISSING", AskOperator),
        (blocked().classify(FailureCode::TooEarly).with_code("BROKER_ABSENT:1"), "TOO_EARLY", Wait),
        (blocked().classify(FailureCode::NotLeader).while_doing("more"), "NOT_LEADER", Wait),
        (blocked().temporary().classify(FailureCode::ControllerStopped), "CONTROLLER_STOPPED", GiveUp),
        (blocked().classify(FailureCode::StoreConflict).with_recovery(AskOperator), "STORE_CONFLICT", AskOperator),
    ] {
        assert_eq!((failure.code().as_str(), failure.recovery()), (code, recovery), "{failure:?}");
        assert!(failure.has_code(code), "{failure:?}");
    }
}

#[test]
fn an_owned_cause_is_the_source_and_changes_no_text() {
    let error = || io::Error::new(io::ErrorKind::AddrInUse, "taken");
    let owning = Failure::failed("can't listen").because_of(error()).while_doing("not started");
    let borrowing = Failure::failed("can't listen").because(&error()).while_doing("not started");
    assert_eq!(owning, borrowing);
    assert_eq!(describe_error_chain(&owning), ["not started: can't listen; taken"]);

    let clone = owning.clone();
    let source = clone.source().and_then(|source| source.downcast_ref::<io::Error>());
    assert_eq!(source.map(io::Error::kind), Some(io::ErrorKind::AddrInUse));
}

#[test]
fn debug_output_does_not_look_into_the_source() {
    #[derive(Debug, thiserror::Error)]
    #[error("a login has failed")]
    struct LoginError(&'static str);

    let failure = Failure::failed("no").because_of(LoginError("hunter2"));
    assert!(!format!("{failure:?} {failure:#}").contains("hunter2"), "{failure:?}");
}
