//! Kafka's part of a ZooKeeper as a file: what `backup` writes, and `restore` and `check --from` read.

use std::fs;
use std::path::Path;
use std::sync::Arc;

pub use controller_engine::cluster_check::backup::{read, read_until_stable, read_without_access_lists};
use diagnostics::Failure;
use kafka_config::Properties;
use zk_session::config::{PasswordEncoderSettings, ZkSettings};
use zk_session::fake::FakeZooKeeper;
use znodes::backup::ZkBackup;

use crate::{ZooKeeperSource, ZooKeeperTarget};

/// Reads a backup file.
///
/// # Errors
/// It can't be read, or is not a backup. In the second case the error names the line.
pub fn open(file: &Path) -> Result<ZkBackup, Failure> {
    let unusable = || Failure::failed(format!("{} can't be used", file.display()));
    let next = "name a file that `zk2kraft tool backup` has written";
    let text = fs::read_to_string(file).map_err(|error| unusable().because(&error).next(next))?;
    ZkBackup::parse(&text).map_err(|reason| unusable().because(&reason).next(next))
}

/// Loads a backup file into an in-memory ZooKeeper. It gets the settings of `source`, or, if that has none, the minimal
/// settings that are needed to read the backup.
///
/// # Errors
/// The backup, or the settings file of `source`, can't be used.
pub fn load_in_memory(file: &Path, source: &ZooKeeperSource) -> Result<ZooKeeperTarget, Failure> {
    let backup = open(file)?;
    let settings = match source.read_settings()? {
        Some(settings) => settings,
        None => {
            let placeholder = Properties::parse("zookeeper.connect=localhost:2181")?;
            let mut settings = ZkSettings::from_properties(&placeholder, &|_| Ok(String::new()))?;
            let secret = backup.origin.password_encoder_secret.as_str();
            settings.password_encoder =
                if secret.is_empty() { None } else { Some(PasswordEncoderSettings::new(secret)) };
            settings
        }
    };
    let connector = FakeZooKeeper::holding(&backup).connector().as_superuser().called(file.display().to_string());
    Ok(ZooKeeperTarget { settings, connector: Arc::new(connector) })
}

#[cfg(test)]
mod on_files {
    use znodes::backup::BackupOrigin;

    use super::*;

    #[test]
    fn a_file_that_is_not_a_backup_is_refused_with_the_line() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("kafka.jsonl");
        let backup = ZkBackup { origin: BackupOrigin::live("x"), znodes: [].into() };
        fs::write(&file, backup.to_text()).unwrap();
        assert_eq!(open(&file).unwrap(), backup);
        fs::write(&file, "{}\nodd").unwrap();
        let failure = open(&file).unwrap_err();
        assert!(failure.reasons()[0].starts_with("line 1"), "{failure}");
    }
}
