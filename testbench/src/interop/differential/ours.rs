//! Migrates content with our own controller.

use std::collections::BTreeMap;
use std::path::PathBuf;

use cluster::{InteropLab, failed};
use diagnostics::{Failure, run_blocking};
use kafka_config::Properties;
use serde_json::Value;
use testbed::subprocess;
use tokio::process::Command;
use zk_servers::server::ZkServer;

use super::content::ZooKeeperContent;
use super::log::MigrationLog;

/// The exit code of `controller` if it must not continue.
const BLOCKED: i32 = 3;

/// The result of our migration.
pub(super) struct OurMigration {
    /// The log that our controller wrote.
    pub(super) log: MigrationLog,
    /// Time in state ZK_MIGRATION, in seconds.
    pub(super) seconds: f64,
    /// Number of records by type, as the controller counts them.
    pub(super) by_type: BTreeMap<String, u64>,
}

/// Runs `controller` on a copy of the content until both sides are equal.
pub(super) async fn migrate(lab: &InteropLab, content: &ZooKeeperContent) -> Result<OurMigration, Failure> {
    let (_server, data_dir, command) = prepare(lab, content).await?;
    let object = subprocess::run_to_success("our migration", command).await?;
    let (seconds, by_type) = account(&object)
        .ok_or_else(|| Failure::failed("our migration did not report what it copied").why(object.to_string()))?;
    Ok(OurMigration { log: read(data_dir).await?, seconds, by_type })
}

/// Runs `controller` on a copy of content that it must refuse, and returns its reasons.
pub(super) async fn refuse(lab: &InteropLab, content: &ZooKeeperContent) -> Result<Vec<String>, Failure> {
    let (_server, _, command) = prepare(lab, content).await?;
    let (status, object) = subprocess::run_for_output(command).await?;
    if status.code() != Some(BLOCKED) {
        return Err(Failure::failed(format!("our migration of {} was to be refused", content.name))
            .why(format!("it ended with {status}: {object}")));
    }
    let reasons = object.get("reasons").and_then(Value::as_array).into_iter().flatten();
    Ok(reasons.filter_map(|reason| reason.as_str().map(str::to_owned)).collect())
}

/// Starts a ZooKeeper with the content, and returns it with a new data directory and the command for the migration.
async fn prepare(lab: &InteropLab, content: &ZooKeeperContent) -> Result<(ZkServer, PathBuf, Command), Failure> {
    let server = content.thaw(lab, "our").await?;
    let folder = lab.create_folder(&format!("{}-our", content.name))?;
    let config = folder.join("zookeeper.properties");
    let settings = content.settings.clone();
    let settings = settings.with("zookeeper.connect", server.address()).with("zookeeper.session.timeout.ms", 60_000);
    settings
        .write(&config)
        .map_err(|error| Failure::failed(format!("can't write {}", config.display())).because(&error))?;
    let data_dir = folder.join("controller");
    let mut command = subprocess::controller_command(lab.program(), &config, &Properties::new(), &data_dir)?;
    command.args(["--unserved-brokers", "--until", "dual-write"]);
    Ok((server, data_dir, command))
}

fn account(object: &Value) -> Option<(f64, BTreeMap<String, u64>)> {
    let copy = object.get("copy")?;
    let counts = copy.get("by_type")?.as_object()?.iter();
    let by_type = counts.map(|(name, count)| Some((name.clone(), count.as_u64()?))).collect::<Option<_>>()?;
    Some((copy.get("seconds")?.as_f64()?, by_type))
}

/// Reads the log of a migration, outside the async threads.
pub(super) async fn read(data_dir: PathBuf) -> Result<MigrationLog, Failure> {
    let reading = move || MigrationLog::read(&data_dir).map_err(failed("the log of a migration can't be compared"));
    run_blocking("the log was not read", reading).await
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_account_of_a_copy_is_whole_or_none() {
        let object = json!({"copy": {"seconds": 0.5, "by_type": {"TOPIC_RECORD": 3}}});
        assert_eq!(account(&object), Some((0.5, [("TOPIC_RECORD".to_owned(), 3)].into())));
        assert_eq!(account(&json!({"copy": {"seconds": 0.5}})), None);
        assert_eq!(account(&json!({"copy": null})), None);
    }
}
