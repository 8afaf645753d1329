//! Runs `examples/deposed_leader.rs`.

#[path = "../../examples/deposed_leader.rs"]
#[expect(dead_code, reason = "its main is for people")]
mod deposed_leader;

#[test]
fn the_deposed_leader_can_neither_write_nor_claim() {
    let mut out = Vec::new();
    deposed_leader::run(&mut out).unwrap();
    let out = String::from_utf8(out).unwrap();
    assert!(out.starts_with("write refused: ") && out.contains("\nclaim refused: "), "{out}");
    assert!(out.ends_with("the value is from 3001\n"), "{out}");
}
