//! The audit log: which operator asked a controller for which step, when, and how it ended.
//!
//! Kafka's metadata log has no record for this, so each controller appends lines of JSON to a file of its own. The
//! operator's name is whatever the client claims. It is not authenticated, because the control socket trusts every
//! process that can open it.

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use control_protocol::roll::RollDirection;
use control_protocol::{AuditEntry, ControlRequest, ProgramBuild};
use data_directory::data_dir::AUDIT_FILE;
use data_directory::hand_over::SET_ASIDE_DIR;
use diagnostics::{Failure, run_blocking};
use metadata_core::id::TimestampMs;
use metadata_core::stored_format::{FormatVersion, UnreadableData};
use serde::de::IgnoredAny;

const FORMAT: FormatVersion = FormatVersion(1);

/// The path of a data directory's audit log, before or after a hand-over.
pub fn audit_log_path(data_dir: &Path) -> PathBuf {
    let moved = data_dir.join(SET_ASIDE_DIR).join(AUDIT_FILE);
    if moved.exists() { moved } else { data_dir.join(AUDIT_FILE) }
}

/// Reads the audit logs of several controllers, and merges them in chronological order. Blocks on the disk.
///
/// # Errors
/// A file can't be read, or is not an audit log.
pub fn read(files: &[PathBuf]) -> Result<Vec<AuditEntry>, Failure> {
    let mut entries = BTreeMap::new();
    for file in files {
        let unreadable = |why: &UnreadableData| {
            Failure::failed(format!("the audit log {} can't be read", file.display()))
                .because(why)
                .next(why.choose_step(format!("copy {AUDIT_FILE} from the controller's directory again")))
        };
        let bytes = fs::read(file).map_err(|error| unreadable(&UnreadableData::Inaccessible(error.to_string())))?;
        // After a power cut some file systems have zero bytes in place of what was last appended.
        for line in bytes.split(|byte| matches!(byte, b'\n' | b'\0')) {
            // The line is empty, or a crash or a full disk has cut it off.
            if serde_json::from_slice::<IgnoredAny>(line).is_err_and(|error| error.is_eof()) {
                continue;
            }
            let entry: AuditEntry = FORMAT.parse_json(line).map_err(|why| unreadable(&why))?;
            // A step is usually logged twice: without a result when it begins, and with one when it ends.
            let step = (entry.at_ms, entry.operator.clone(), entry.command.clone());
            let merged = entries.entry(step).or_insert_with(|| entry.clone());
            merged.result = merged.result.take().or(entry.result);
        }
    }
    Ok(entries.into_values().collect())
}

/// Describes a request in words, without any value that could be a secret; `None` if the request is not audited.
fn describe_request(request: &ControlRequest) -> Option<String> {
    let flag = |is_set: bool, name: &str| if is_set { format!(", {name}") } else { String::new() };
    let accepting = |accepted: &diagnostics::AcceptedFindings| {
        String::from_iter(accepted.iter().map(|acceptance| format!(", accepting {acceptance}")))
    };
    let description = match request {
        ControlRequest::TakeOver { order, .. } => {
            let without: String = order.without.iter().map(|id| format!(", without broker {id}")).collect();
            format!("take over{}{without}", flag(order.trial_seconds.is_some(), "on trial"))
        }
        ControlRequest::AllowRestart { question, .. } => format!(
            "restart{}{}",
            flag(question.direction == RollDirection::Back, "back to ZooKeeper mode"),
            accepting(&question.accepted)
        ),
        ControlRequest::Finalize { accepted, .. } => format!("finalize{}", accepting(accepted)),
        ControlRequest::Rollback { dry_run: false, despite_brokers, .. } => {
            format!("rollback{}", flag(*despite_brokers, "despite brokers"))
        }
        ControlRequest::HandOver { dry_run: false, release, accepted } => {
            format!("hand over to Kafka {release}{}", accepting(accepted))
        }
        ControlRequest::SetDirection { direction: RollDirection::Back } => "begin to go back".to_owned(),
        ControlRequest::SetDirection { direction: RollDirection::Forward } => "call off the rollback".to_owned(),
        ControlRequest::RetireBroker { broker } => format!("retire broker {broker}"),
        ControlRequest::Audition { .. } => format!("replace a controller, with zk2kraft {}", ProgramBuild::own()),
        ControlRequest::CallOffHandOver => "call off the hand-over".to_owned(),
        ControlRequest::Repair => "repair ZooKeeper".to_owned(),
        ControlRequest::AddVoter { id, .. } => format!("add voter {id}"),
        ControlRequest::RemoveVoter { id } => format!("remove voter {id}"),
        ControlRequest::Verify { show_secrets: true, .. } => "verify, with secrets".to_owned(),
        // The installed program does not have these.
        #[cfg(feature = "test-requests")]
        ControlRequest::Change { .. } | ControlRequest::Random { .. } => return None,
        ControlRequest::Status
        | ControlRequest::Health
        | ControlRequest::CheckTakeover { .. }
        | ControlRequest::CheckFinalize { .. }
        | ControlRequest::CheckRollback
        | ControlRequest::Roll(_)
        | ControlRequest::ReturnPermits { .. }
        | ControlRequest::ReserveRestart { .. }
        | ControlRequest::RenewPermits { .. }
        | ControlRequest::BeforeRestart { .. }
        | ControlRequest::ReadRecord { .. }
        | ControlRequest::WriteRecord { .. }
        | ControlRequest::Verify { show_secrets: false, .. }
        | ControlRequest::Rollback { dry_run: true, .. }
        | ControlRequest::HandOver { dry_run: true, .. } => return None,
    };
    Some(description)
}

/// The audit log of one controller, for writing.
#[derive(Debug, Clone)]
pub struct AuditLog(PathBuf);

impl AuditLog {
    /// The audit log of a data directory. The file is created with its first entry.
    pub fn of(data_dir: &Path) -> Self {
        Self(data_dir.join(AUDIT_FILE))
    }

    /// Awaits `work`, which carries out `request`, and records it.
    ///
    /// # Errors
    /// Those of `work`. An entry that can't be written is only logged, because a full disk must not prevent a rollback.
    pub async fn record_around<T>(
        &self,
        operator: Option<String>,
        request: &ControlRequest,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let Some(command) = describe_request(request) else { return work.await };
        let at_ms = TimestampMs::from(SystemTime::now()).0;
        let operator = operator.unwrap_or_else(|| "unknown".to_owned());
        let build = Some(ProgramBuild::own().clone());
        let entry = AuditEntry { at_ms, operator, command, brokers: Vec::new(), result: None, build, roll_call: None };
        if let ControlRequest::AllowRestart { question, .. } = request {
            // Refusals are not logged, because `migrate` asks twice a second until it gets the permit.
            let permit = work.await?;
            let brokers = question.among.iter().map(|id| id.0).collect();
            self.append(&AuditEntry { brokers, result: Some("permitted".to_owned()), ..entry }).await;
            return Ok(permit);
        }
        // The step may take effect even if this controller dies before it has a result.
        self.append(&entry).await;
        let ended = work.await;
        let result = match &ended {
            Ok(_) => "done".to_owned(),
            Err(failure) => failure.what().to_owned(),
        };
        self.append(&AuditEntry { result: Some(result), ..entry }).await;
        ended
    }

    async fn append(&self, entry: &AuditEntry) {
        // The leading line break ends the previous line, in case a crash or a full disk has cut that off.
        let path = self.0.clone();
        let line = format!("\n{}\n", serde_json::json!(FORMAT.stamp(entry)));
        let written = run_blocking("the audit log was not written", move || {
            let file = OpenOptions::new().create(true).append(true).mode(0o600).open(&path);
            file.and_then(|mut file| file.write_all(line.as_bytes()).and_then(|()| file.sync_data()))
                .map_err(Failure::unwritten(&path))
        });
        if let Err(failure) = written.await {
            tracing::warn!(?entry, "this entry could not be written to the audit log: {failure}");
        }
    }
}

#[cfg(test)]
mod on_files {
    use super::*;

    #[test]
    fn a_comparison_is_recorded_if_it_shows_secrets() {
        let recorded = |show_secrets| describe_request(&ControlRequest::Verify { differences_max: 9, show_secrets });
        assert_eq!((recorded(false), recorded(true)), (None, Some("verify, with secrets".to_owned())));
    }

    #[tokio::test]
    async fn a_step_is_recorded_before_it_begins_and_a_torn_line_costs_no_other() {
        let dir = tempfile::tempdir().unwrap();
        let files = [audit_log_path(dir.path())];
        fs::write(&files[0], r#"{"at_ms":17,"oper"#).unwrap();
        let results =
            || read(&files).unwrap().into_iter().map(|entry| (entry.command, entry.result)).collect::<Vec<_>>();
        let command = || "finalize, accepting BROKER_NOT_ASKED:1".to_owned();
        let work = async {
            assert_eq!(results(), [(command(), None)]);
            Err::<(), _>(Failure::blocked("not yet"))
        };
        AuditLog::of(dir.path())
            .record_around(
                None,
                &ControlRequest::Finalize { accepted: "BROKER_NOT_ASKED:1".parse().unwrap(), is_locked_out: false },
                work,
            )
            .await
            .unwrap_err();
        assert_eq!(results(), [(command(), Some("not yet".to_owned()))]);
        fs::write(&files[0], "broker.id=1").unwrap();
        read(&files).unwrap_err();
        fs::write(&files[0], r#"{"version":2}"#).unwrap();
        assert!(read(&files).unwrap_err().reasons()[0].contains("newer zk2kraft"));
    }

    #[tokio::test]
    async fn the_zero_bytes_that_a_power_cut_leaves_cost_no_other_entry() {
        let dir = tempfile::tempdir().unwrap();
        let files = [audit_log_path(dir.path())];
        fs::write(&files[0], "\0\0\0\n{\"at_ms\":17,\"oper\0\0\0").unwrap();
        AuditLog::of(dir.path()).record_around(None, &ControlRequest::Repair, async { Ok(()) }).await.unwrap();
        assert_eq!(read(&files).unwrap().len(), 1);
    }
}
