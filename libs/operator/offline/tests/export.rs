//! An export as another program would call it.

#![cfg(test)]

use std::path::Path;

use offline::export::{ExportRequest, count_records_by_type, plan_export, write_export};
use offline::log_dump::dump_log;
use preflight::{ZooKeeperSource, backup};

const CAPTURED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../kafka/znodes/testdata/captured/kafka-3.9.2.jsonl");

#[tokio::test]
async fn a_cluster_is_exported_only_once_it_is_stopped_and_the_log_has_its_topics() {
    let folder = tempfile::tempdir().unwrap();
    let data_dir = folder.path().join("controller");
    let request = ExportRequest { data_dir: Some(data_dir.clone()), ..ExportRequest::default() };
    let running = backup::load_in_memory(Path::new(CAPTURED), &ZooKeeperSource::default()).unwrap();
    assert!(plan_export(&request, &running).await.is_err());

    let mut saved = backup::open(Path::new(CAPTURED)).unwrap();
    saved.znodes.retain(|_, znode| !znode.ephemeral);
    let file = folder.path().join("stopped.backup");
    std::fs::write(&file, saved.to_text()).unwrap();
    let stopped = backup::load_in_memory(&file, &ZooKeeperSource::default()).unwrap();
    let plan = plan_export(&request, &stopped).await.unwrap();
    write_export(&request, &plan, &|_| {}).unwrap();

    let mut lines = Vec::new();
    let summary = dump_log(&data_dir, false, false, &mut lines).unwrap();
    assert!(summary.records >= count_records_by_type(&plan).values().sum::<u64>());
    assert!(String::from_utf8(lines).unwrap().contains(r#""name":"audit-log""#));
}
