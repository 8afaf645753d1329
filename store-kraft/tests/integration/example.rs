//! Runs `examples/topic_log.rs`.

#[path = "../../examples/topic_log.rs"]
#[expect(dead_code, reason = "its main is for people")]
mod topic_log;

#[tokio::test]
async fn each_run_finds_the_topics_of_the_earlier_ones() {
    let folder = tempfile::tempdir().unwrap();
    for (topic, listed) in [("orders", "orders\n"), ("audit", "audit\norders\n"), ("orders", "audit\norders\n")] {
        let mut out = Vec::new();
        topic_log::run(&folder.path().join("log"), topic, &mut out).await.unwrap();
        assert_eq!(String::from_utf8(out).unwrap(), listed);
    }
}
