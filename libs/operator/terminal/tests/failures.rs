//! Failures as lines and as JSON.

#![cfg(test)]

use diagnostics::{Failure, OperatorAction, failure_of_object};
use serde_json::Value;
use terminal::wording::*;

#[test]
fn a_failure_says_what_why_and_the_next_step() {
    let failure = Failure::blocked("can't seed zk:2181").why("it holds brokers").why("and config\nand more");
    let failure = failure.next_by(OperatorAction::ShowStatus, "look");
    assert_eq!(
        failure.lines(),
        [
            "blocked: can't seed zk:2181",
            "  why: it holds brokers",
            "  why: and config",
            "       and more",
            "  next: look: `zk2kraft status`"
        ]
    );
    assert_eq!(failure_of_object(&failure.to_object()).lines(), failure.lines());
    assert_eq!(failure_of_object(&failure.clone().with_code("A:1").to_object()).list_codes(), ["A:1"]);
    let expected = serde_json::json!({
        "error": "can't demo: can't seed zk:2181; it holds brokers; and config\nand more", "exit_code": 3,
        "what": "can't demo", "next": ["look: `zk2kraft status`"], "n": 7,
        "reasons": ["can't seed zk:2181", "it holds brokers", "and config\nand more"],
    });
    assert_eq!(Value::from(failure.while_doing("can't demo").field("n", 7).to_object()), expected);
}
