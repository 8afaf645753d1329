//! Runs `examples/who_is_missing.rs`.

#[path = "../../examples/who_is_missing.rs"]
#[expect(dead_code, reason = "its main is for people")]
mod who_is_missing;

#[test]
fn it_names_both_brokers_and_is_ready_in_the_end() {
    let mut out = Vec::new();
    who_is_missing::run(&mut out).unwrap();
    let out = String::from_utf8(out).unwrap();
    let [first, second, last] = out.lines().collect::<Vec<_>>()[..] else { panic!("{out}") };
    assert!(first.starts_with("waiting: broker 1") && second.starts_with("waiting: broker 2"), "{out}");
    assert_eq!(last, "ready; 2 brokers will not be served");
}
