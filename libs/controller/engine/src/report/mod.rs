//! Fills the reports of `control_protocol` from a running controller.

pub(crate) mod chronicle;
pub(crate) mod client_requests;
pub(crate) mod health;
pub(crate) mod measured_store;
pub(crate) mod refusal;
pub(crate) mod served_brokers;
pub(crate) mod tool_requests;

use control_protocol::{CopyReport, HeldBackReport, StatusReport, WARNINGS_MAX};
use migration::MigrationStatus;
use znodes::import::{ImportProblem, ImportResult};

use crate::report::measured_store::CopyTimes;

/// The report of a copy; `None` when this process made none.
pub(crate) fn report_copy(
    status: &MigrationStatus,
    times: CopyTimes,
    imported: Option<ImportResult>,
    seconds: f64,
) -> Option<CopyReport> {
    let copy = &status.copy;
    if copy.batches == 0 {
        return None;
    }
    let ImportResult { manifest, warnings, warning_count, .. } = imported.unwrap_or_default();
    let read = times.read().as_secs_f64();
    let transform = times.transform.as_secs_f64();
    Some(CopyReport {
        records: copy.records,
        by_type: copy.by_type.iter().map(|(name, count)| ((*name).to_owned(), *count)).collect(),
        batches: copy.batches,
        seconds,
        read_seconds: read,
        transform_seconds: transform,
        // The time after the load also counts as appending, because the log then takes the last batches and the end of
        // the transaction.
        append_seconds: (seconds - read - transform).max(times.append.as_secs_f64()),
        zookeeper_requests: times.requests,
        znodes_read: times.znodes,
        bytes_read: times.bytes,
        pending_deletions: manifest.pending_deletions,
        warnings: warnings.iter().take(WARNINGS_MAX).map(ToString::to_string).collect(),
        warning_count,
    })
}

/// Adds to a status the znodes that brokers have written, and that can't be imported into the log.
pub(crate) fn add_held_back(status: &mut StatusReport, problems: &[ImportProblem]) {
    status.held_back_count = problems.len() as u64;
    let reports = problems.iter().take(WARNINGS_MAX).map(|ImportProblem { path, reason, remedy }| HeldBackReport {
        path: path.clone(),
        reason: reason.clone(),
        next: remedy.to_string(),
    });
    status.held_back = reports.collect();
}

/// The peak resident memory of this process, in bytes; `None` where the system doesn't report it.
pub fn peak_resident_bytes() -> Option<u64> {
    peak_resident_bytes_of(std::process::id())
}

/// The peak resident memory of another process, by its process id.
pub fn peak_resident_bytes_of(pid: u32) -> Option<u64> {
    parse_peak_resident_bytes(&std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?)
}

fn parse_peak_resident_bytes(status: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    let kib: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    kib.checked_mul(1024)
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn the_peak_is_read_where_linux_writes_it() {
        assert_eq!(parse_peak_resident_bytes("Name:\tx\nVmHWM:\t  12345 kB\nVmRSS:\t 1 kB\n"), Some(12_345 * 1024));
        for odd in ["", "VmHWM: x kB", "VmHWM: 12", "VmHWM: 99999999999999999999 kB"] {
            assert_eq!(parse_peak_resident_bytes(odd), None, "{odd}");
        }
    }
}
