//! Runs `examples/follow_leaders.rs`.

#[path = "../../examples/follow_leaders.rs"]
#[expect(dead_code, reason = "its main is for people")]
mod follow_leaders;

#[test]
fn it_reports_new_leaders_and_no_other_change() {
    let mut out = Vec::new();
    follow_leaders::run(&mut out).unwrap();
    let expected = "broker 1 leads orders-0\nbroker 2 leads orders-1\nbroker 2 leads orders-0\n";
    assert_eq!(String::from_utf8(out).unwrap(), expected);
}
