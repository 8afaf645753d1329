//! A check as another program would call it.

#![cfg(test)]

use std::path::Path;

use diagnostics::Code;
use preflight::{CheckRequest, CheckSummary, backup, check_cluster};

const CAPTURED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../kafka/znodes/testdata/captured/kafka-3.9.2.jsonl");

#[tokio::test(start_paused = true)]
async fn a_backup_without_secrets_can_be_checked_and_its_defect_is_a_blocker() {
    let mut saved = backup::open(Path::new(CAPTURED)).unwrap().without_secrets();
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("zookeeper.backup");
    std::fs::write(&file, saved.to_text()).unwrap();
    let request = CheckRequest { backup_file: Some(file.clone()), ..CheckRequest::default() };
    let healthy = check_cluster(&request).await.unwrap();
    assert!(healthy.cluster.facts.image.is_some(), "{:#?}", healthy.findings);

    saved.znodes.get_mut("/brokers/topics/audit-log").unwrap().data = "odd".into();
    std::fs::write(&file, saved.to_text()).unwrap();
    let damaged = check_cluster(&request).await.unwrap();
    assert!(damaged.findings.iter().any(|finding| finding.code == Code::ZnodeUnreadable), "{:#?}", damaged.findings);
    assert!(CheckSummary::of(&damaged).refuse_blockers().is_err());
}
