//! Whether `password.encoder.secret` is the one with which the cluster's passwords are encrypted.
//!
//! The log has passwords in clear text, and ZooKeeper has them encrypted. Before the copy a wrong secret is noticed,
//! because nothing can be read with it. After the copy everything could be written with it, and brokers would then find
//! passwords that they can't read.
//!
//! A controller checks this at its start. If ZooKeeper is unreachable then, [`DeferredSecretCheck`] checks it before the first
//! claim.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use diagnostics::{ExitStatus, Failure};
use kafka_config::is_password_key;
use metadata_core::error::{Error, ErrorKind, Result as StoreResult};
use metadata_core::image::{ConfigResource, ConfigResourceType, MetadataImage};
use metadata_core::log::MetadataLog;
use metadata_core::record::ZkMigrationState;
use tokio::time::timeout;
use zk_session::{ConnectError, ReadOutcome, ZkConnector, ZkRead, ZkSession};
use znodes::znode::config::ConfigZnode;
use znodes::znode::name::DEFAULT;
use znodes::znode::password::{PasswordSecret, decode};
use znodes::znode::path;

/// Znodes read in one request.
const READS_PER_REQUEST: usize = 500;

/// How long to wait for ZooKeeper. The other controllers may need this one, with or without ZooKeeper.
const CONNECT_MAX: Duration = Duration::from_secs(5);

/// The result of the check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SecretCheck {
    /// The secret is the right one, or none is needed.
    Passed,
    /// ZooKeeper is unreachable. Nothing may be written there before the secret is checked.
    Deferred,
}

/// The config keys of a log that are passwords, by the znode that has them encrypted.
type PasswordKeys<'a> = BTreeMap<String, Vec<&'a str>>;

/// Refuses to go on from a log in state MIGRATION that has passwords, if the secret is missing or wrong. Reads only.
///
/// # Errors
/// Blocked, with every password that the secret can't decrypt; or ZooKeeper can't be read.
pub(crate) async fn check_secret(
    image: &MetadataImage,
    secret: Option<&PasswordSecret>,
    connector: &dyn ZkConnector,
) -> Result<SecretCheck, Failure> {
    let passwords = find_password_keys(image);
    if image.zk_migration_state() != ZkMigrationState::Migration || passwords.is_empty() {
        return Ok(SecretCheck::Passed);
    }
    let Some(secret) = secret else {
        let names = passwords.iter().flat_map(|(path, keys)| keys.iter().map(move |key| format!("`{key}` of {path}")));
        return Err(Failure::blocked("the log holds passwords, and ZooKeeper must have them encrypted")
            .why("password.encoder.secret is not set")
            .whys(names)
            .next("set password.encoder.secret in the controllers' file to the brokers' own"));
    };

    let session = match timeout(CONNECT_MAX, connector.connect()).await {
        Ok(Ok(session)) => session,
        Err(_) | Ok(Err(ConnectError::Unreachable { .. })) => return Ok(SecretCheck::Deferred),
        Ok(Err(error)) => return Err(Failure::from(error).while_doing("can't check password.encoder.secret")),
    };
    let unreadable = find_unreadable(session.as_ref(), &passwords, secret).await;
    if let Err(error) = session.close().await {
        tracing::debug!("the session that read the passwords was not closed: {error}");
    }

    let unreadable = unreadable?;
    if unreadable.is_empty() {
        return Ok(SecretCheck::Passed);
    }
    Err(Failure::blocked("ZooKeeper's passwords are encrypted with another secret")
        .whys(unreadable)
        .next("set password.encoder.secret in the controllers' file to the brokers' own"))
}

/// Runs [`check_secret`] before the first claim, if ZooKeeper was unreachable when the controller started.
pub(crate) struct DeferredSecretCheck {
    pub(crate) log: Arc<dyn MetadataLog>,
    pub(crate) secret: Option<PasswordSecret>,
    pub(crate) connector: Arc<dyn ZkConnector>,
    pub(crate) has_passed: AtomicBool,
}

impl DeferredSecretCheck {
    pub(crate) async fn check(&self) -> StoreResult<()> {
        if self.has_passed.load(Ordering::Relaxed) {
            return Ok(());
        }
        match check_secret(&self.log.image(), self.secret.as_ref(), self.connector.as_ref()).await {
            Ok(SecretCheck::Passed) => {
                self.has_passed.store(true, Ordering::Relaxed);
                Ok(())
            }
            Ok(SecretCheck::Deferred) => {
                let place = self.connector.describe();
                let message =
                    format!("ZooKeeper at {place} is unreachable, and password.encoder.secret is still to be checked");
                Err(Error::not_applied(ErrorKind::Unavailable, message))
            }
            Err(failure) => {
                let kind =
                    if failure.exit() == ExitStatus::Blocked { ErrorKind::Invalid } else { ErrorKind::Unavailable };
                Err(Error::not_applied(kind, failure.to_string()))
            }
        }
    }
}

fn find_password_keys(image: &MetadataImage) -> PasswordKeys<'_> {
    let mut found = PasswordKeys::new();
    for (resource, entries) in image.configs() {
        let Some(znode) = znode_of(resource) else { continue };
        let keys: Vec<_> = entries.0.keys().map(String::as_str).filter(|key| is_password_key(key)).collect();
        if !keys.is_empty() {
            found.insert(znode, keys);
        }
    }
    found
}

fn znode_of(resource: &ConfigResource) -> Option<String> {
    match resource.resource_type {
        ConfigResourceType::Topic => Some(path::topic_config(&resource.name)),
        ConfigResourceType::Broker if resource.name.is_empty() => Some(path::broker_config(DEFAULT)),
        ConfigResourceType::Broker => Some(path::broker_config(&resource.name)),
        _ => None,
    }
}

/// The passwords that the secret can't decrypt; empty if it decrypts at least half of them. A single one may have been
/// written by hand, which is not a reason to stop.
async fn find_unreadable(
    session: &dyn ZkSession,
    passwords: &PasswordKeys<'_>,
    secret: &PasswordSecret,
) -> Result<Vec<String>, Failure> {
    let mut readable_count = 0;
    let mut unreadable = Vec::new();
    let all: Vec<_> = passwords.iter().collect();
    for chunk in all.chunks(READS_PER_REQUEST) {
        let reads = chunk.iter().map(|(path, _)| ZkRead::Data((*path).clone())).collect();
        let outcomes = session.multi_read(reads).await.map_err(Failure::from)?;
        for ((path, keys), outcome) in chunk.iter().zip(outcomes) {
            let ReadOutcome::Data(node) = outcome else { continue };
            let Ok(ConfigZnode(properties)) = ConfigZnode::decode(Some(&node.data)) else { continue };
            for key in *keys {
                let Some(encrypted) = properties.get(*key) else { continue };
                match decode(encrypted, secret) {
                    Ok(_) => readable_count += 1,
                    Err(reason) => unreadable.push(format!("`{key}` of {path}: {reason}")),
                }
            }
        }
    }

    if unreadable.len() <= readable_count {
        return Ok(Vec::new());
    }
    Ok(unreadable)
}

#[cfg(test)]
mod tests {
    use metadata_core::id::{Position, TimestampMs};
    use metadata_core::image::MetadataDelta;
    use metadata_core::record::{ConfigRecord, MetadataRecord};
    use zk_session::fake::FakeZooKeeper;
    use zk_session::{ZkAcl, ZkOp};
    use znodes::znode::password::encode;

    use super::*;

    const KEY: &str = "ssl.key.password";

    fn log(state: ZkMigrationState, key: &str) -> MetadataImage {
        let config = ConfigRecord {
            resource_type: ConfigResourceType::Broker.code(),
            resource_name: "1".into(),
            name: key.into(),
            value: Some("hunter2".into()),
            ..ConfigRecord::default()
        };
        let empty = MetadataImage::empty();
        let mut delta = MetadataDelta::new(&empty);
        delta.replay(&MetadataRecord::from(config)).unwrap();
        delta.replay(&MetadataRecord::from(state.to_record())).unwrap();
        delta.apply(Position::START, TimestampMs(0))
    }

    fn zookeeper(secret: &PasswordSecret) -> FakeZooKeeper {
        let zookeeper = FakeZooKeeper::new();
        let path = path::broker_config("1");
        let text = encode("hunter2", &path, KEY, secret);
        let data = ConfigZnode([(KEY.to_owned(), text)].into()).encode();
        let create = |path: &str, data: &[u8]| ZkOp::create(path, data.to_vec(), ZkAcl::world_all());
        let nodes = vec![create("/config", b""), create("/config/brokers", b""), create(&path, &data)];
        zookeeper.foreign(nodes).unwrap();
        zookeeper
    }

    #[tokio::test]
    async fn after_the_copy_the_secret_must_be_the_brokers() {
        let right = PasswordSecret::new("the brokers' own");
        let wrong = PasswordSecret::new("another");
        let zookeeper = zookeeper(&right);
        let connector = zookeeper.connector();
        let copied = log(ZkMigrationState::Migration, KEY);
        assert_eq!(check_secret(&copied, Some(&right), &connector).await.unwrap(), SecretCheck::Passed);
        for (secret, reason) in [(None, "is not set"), (Some(&wrong), "can't be decrypted")] {
            let failure = check_secret(&copied, secret, &connector).await.unwrap_err();
            assert_eq!(failure.exit(), ExitStatus::Blocked);
            let told = format!("{failure:#}");
            for part in [reason, KEY, "/config/brokers/1", "; set password.encoder.secret"] {
                assert!(told.contains(part), "{part}: {told}");
            }
            assert!(!told.contains("hunter2") && !told.contains("another\""), "{told}");
        }
    }

    #[tokio::test]
    async fn without_passwords_or_before_the_copy_it_does_not_matter_here() {
        let nobody = FakeZooKeeper::new();
        nobody.set_reachable(false);
        for image in [log(ZkMigrationState::Migration, "log.retention.ms"), log(ZkMigrationState::PreMigration, KEY)] {
            assert_eq!(check_secret(&image, None, &nobody.connector()).await.unwrap(), SecretCheck::Passed);
        }
    }

    #[tokio::test]
    async fn a_zookeeper_that_is_away_is_asked_later_but_a_missing_secret_is_told_at_once() {
        let right = PasswordSecret::new("the brokers' own");
        let zookeeper = zookeeper(&right);
        zookeeper.set_reachable(false);
        let copied = log(ZkMigrationState::Migration, KEY);
        let connector = zookeeper.connector();
        assert_eq!(check_secret(&copied, Some(&right), &connector).await.unwrap(), SecretCheck::Deferred);
        assert_eq!(check_secret(&copied, None, &connector).await.unwrap_err().exit(), ExitStatus::Blocked);
    }
}
