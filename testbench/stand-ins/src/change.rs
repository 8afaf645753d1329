//! Changes metadata at a controller's socket, for clusters without a broker that could forward a request.

use std::path::Path;

use control_protocol::{ChangeReport, ControlRequest};
use controller_engine::change::{MetadataChange, QuotaOwner};
use diagnostics::Failure;
use testbed::ask_leader;
use testbed::subprocess::RUN_MAX;
use tokio::time::timeout;

/// Makes a change, and returns once the log has it. `data_dir` is a controller's, or the folder of several.
pub async fn make_change(data_dir: &Path, change: MetadataChange) -> Result<ChangeReport, Failure> {
    send(data_dir, &ControlRequest::from(change)).await
}

/// Makes changes of every kind, many at a time.
pub async fn make_random_changes(data_dir: &Path, count: u64, seed: u64) -> Result<ChangeReport, Failure> {
    send(data_dir, &ControlRequest::Random { count, seed }).await
}

async fn send(data_dir: &Path, request: &ControlRequest) -> Result<ChangeReport, Failure> {
    let answer = timeout(RUN_MAX, ask_leader(data_dir, request)).await;
    answer.map_err(|_| Failure::failed("a change was never answered"))?
}

/// The change that sets a user's quota, or deletes it.
pub fn quota_change(user: &str, key: &str, value: Option<u32>) -> MetadataChange {
    let owner = QuotaOwner { user: Some(Some(user.to_owned())), ..QuotaOwner::default() };
    match value {
        Some(value) => MetadataChange::SetQuotas { owner, values: [(key.to_owned(), value.into())].into() },
        None => MetadataChange::DeleteQuotas { owner, keys: [key.to_owned()].into() },
    }
}

/// The change that creates a topic; -1 stands for the controller's default, as in Kafka's request.
pub fn topic_creation(name: &str, partitions: i32, replication_factor: i16) -> MetadataChange {
    MetadataChange::CreateTopic { name: name.to_owned(), partitions, replication_factor, configs: [].into() }
}
