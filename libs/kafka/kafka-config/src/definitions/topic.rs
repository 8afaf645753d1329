//! Checks all configs of a topic together (`LogConfig.validate`).

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::value::ParsedValue;
use super::{ConfigDefs, ConfigRefusal, InheritedConfigs, check_total_size};

/// In `local.retention.ms` and `local.retention.bytes`: "the same as the total retention".
const SAME_AS_TOTAL_RETENTION: i64 = -2;

/// Means "unlimited" in retentions.
const UNBOUNDED: i64 = -1;

const REMOTE: &str = "remote.storage.enable";
const COPY_DISABLE: &str = "remote.log.copy.disable";
const DELETE_ON_DISABLE: &str = "remote.log.delete.on.disable";
const MIN_LAG: &str = "min.compaction.lag.ms";
const MAX_LAG: &str = "max.compaction.lag.ms";

/// Whether the cluster can keep logs in remote storage (`remote.log.storage.system.enable`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RemoteStorage {
    /// It can.
    Enabled,
    /// It can't: topics may not ask for it.
    Disabled,
}

/// Whether a topic may have these configs: all that it would have after a change, including those that the change does
/// not touch. For example, a topic with an unknown config can't be changed until that config is deleted. `before` has
/// the topic's current configs and is empty for a new topic. Where nothing is set, the inherited value applies.
///
/// # Errors
/// The reason, for the client.
pub fn check_topic_configs(
    before: &BTreeMap<String, String>,
    after: &BTreeMap<String, String>,
    inherited: &InheritedConfigs<'_>,
    remote_storage: RemoteStorage,
) -> Result<(), ConfigRefusal> {
    let defs = ConfigDefs::topic();
    for (name, value) in after {
        defs.check(name, value)?;
    }
    check_total_size(after)?;

    let topic = EffectiveConfigs { defs, configs: after, inherited };
    let min_lag = topic.integer(MIN_LAG);
    let max_lag = topic.integer(MAX_LAG);
    if min_lag > max_lag {
        return refuse_conflict(
            format!("{MIN_LAG} is {min_lag}, which is more than {MAX_LAG}, which is {max_lag}"),
            "lower the first or raise the second",
        );
    }

    if topic.boolean(REMOTE) {
        return topic.check_remote(remote_storage);
    }
    // Kafka reads the previous value with `Boolean.parseBoolean`, which does not ignore white space.
    let was_remote = before.get(REMOTE).is_some_and(|value| value.eq_ignore_ascii_case("true"));
    if was_remote && !topic.boolean(DELETE_ON_DISABLE) {
        return refuse_conflict(
            format!("{REMOTE} changes from true to false, which would leave data behind in remote storage"),
            "set remote.log.delete.on.disable=true to delete it, or keep remote.storage.enable=true and set \
             remote.log.copy.disable=true to keep it",
        );
    }
    Ok(())
}

/// Whether brokers in ZooKeeper mode can have a topic with these configs
/// (`LogConfig.validateNoInvalidRemoteStorageConfigsInZK`). If they can't, they ignore every change of its configs, and
/// don't start again.
///
/// # Errors
/// The reason, for the client.
pub fn check_topic_in_zookeeper_mode(configs: &BTreeMap<String, String>) -> Result<(), ConfigRefusal> {
    for name in [COPY_DISABLE, DELETE_ON_DISABLE] {
        if configs.get(name).is_some_and(|value| value.trim().eq_ignore_ascii_case("true")) {
            return refuse_conflict(
                format!("{name} is true, but brokers in ZooKeeper mode don't support that"),
                "set it after the migration has been finalized",
            );
        }
    }
    Ok(())
}

/// A topic's configs, including the inherited ones.
struct EffectiveConfigs<'a> {
    defs: &'static ConfigDefs,
    configs: &'a BTreeMap<String, String>,
    inherited: &'a InheritedConfigs<'a>,
}

impl EffectiveConfigs<'_> {
    fn check_remote(&self, remote_storage: RemoteStorage) -> Result<(), ConfigRefusal> {
        if remote_storage == RemoteStorage::Disabled {
            return refuse_conflict(
                format!("{REMOTE} is true, but this cluster has no remote storage"),
                "leave it false, or set remote.log.storage.system.enable=true for the cluster",
            );
        }
        if self.is_compacted() {
            return refuse_conflict(
                format!(
                    "{REMOTE} is true and cleanup.policy contains compact, but compacted logs can't be in remote storage"
                ),
                "set cleanup.policy=delete, or leave remote storage off",
            );
        }

        let bytes = RetentionLimits::of(self, "bytes");
        let ms = RetentionLimits::of(self, "ms");
        bytes.check_local_within_total()?;
        ms.check_local_within_total()?;
        if self.boolean(COPY_DISABLE) {
            bytes.check_local_equals_total()?;
            ms.check_local_equals_total()?;
        }
        Ok(())
    }

    /// Parses the topic's own value, or else the inherited one, and passes it to `convert`.
    fn read<T>(&self, name: &str, convert: impl FnOnce(ParsedValue<'_>) -> Option<T>) -> Option<T> {
        let def = self.defs.get(name)?;
        let own = self.configs.get(name).map(|value| Cow::Borrowed(value.as_str()));
        let value = own.or_else(|| self.inherited.value(def).0)?;
        convert(def.config_type.parse(&value)?)
    }

    /// The value of a numeric config. Every config that is read here has a default, and set values have been checked.
    fn integer(&self, name: &str) -> i64 {
        let number =
            |value: ParsedValue<'_>| if let ParsedValue::Integer(number) = value { Some(number) } else { None };
        self.read(name, number).unwrap_or_default()
    }

    fn boolean(&self, name: &str) -> bool {
        self.read(name, |value| Some(value == ParsedValue::Boolean(true))).unwrap_or_default()
    }

    fn is_compacted(&self) -> bool {
        let compacted = |value: ParsedValue<'_>| {
            if let ParsedValue::List(policies) = value { Some(policies.contains(&"compact")) } else { None }
        };
        self.read("cleanup.policy", compacted).unwrap_or_default()
    }
}

/// How much of a log is kept: in total, and on the brokers.
struct RetentionLimits {
    unit: &'static str,
    total: i64,
    local: i64,
}

impl RetentionLimits {
    fn of(topic: &EffectiveConfigs<'_>, unit: &'static str) -> Self {
        let total = topic.integer(&format!("retention.{unit}"));
        // For milliseconds, brokers take any negative number as "unlimited" (`KafkaConfig.logRetentionTimeMillis`).
        let total = if unit == "ms" { total.max(UNBOUNDED) } else { total };
        Self { unit, total, local: topic.integer(&format!("local.retention.{unit}")) }
    }

    /// Checks that the local retention does not exceed the total one. Any negative total means unlimited.
    fn check_local_within_total(&self) -> Result<(), ConfigRefusal> {
        let Self { unit, total, local } = self;
        let is_total_bounded = *total > UNBOUNDED;
        let exceeds_total = *local == UNBOUNDED || local > total;
        if is_total_bounded && *local != SAME_AS_TOTAL_RETENTION && exceeds_total {
            return refuse_conflict(
                format!("local.retention.{unit} is {local}, which is more than retention.{unit}, which is {total}"),
                "lower the first or raise the second; a local retention of -2 follows the other, and -1 has no bound",
            );
        }
        Ok(())
    }

    /// Checks that both retentions are equal, as they must be once nothing is copied to remote storage any longer.
    fn check_local_equals_total(&self) -> Result<(), ConfigRefusal> {
        let Self { unit, total, local } = self;
        if *local != SAME_AS_TOTAL_RETENTION && local != total {
            return refuse_conflict(
                format!("{COPY_DISABLE} is true, local.retention.{unit} is {local}, and retention.{unit} is {total}"),
                "set both retentions to the same, because nothing is copied to remote storage any longer",
            );
        }
        Ok(())
    }
}

fn refuse_conflict(conflict: String, remedy: &'static str) -> Result<(), ConfigRefusal> {
    Err(ConfigRefusal::Conflict { conflict, remedy })
}
