//! The append and subtract operations of IncrementalAlterConfigs
//! (`ConfigurationControlManager.incrementalAlterConfigResource`).

use super::refusal::ShownValue;
use super::value::ConfigType;
use super::{ConfigDefs, ConfigRefusal};

impl ConfigDefs {
    /// Appends values to a list; those that it already contains stay where they are. `current` is the value set for
    /// this very resource. If there is none, the list starts from Kafka's own default, whatever the brokers or the
    /// cluster have set.
    ///
    /// The result must still be [checked](Self::check).
    ///
    /// # Errors
    /// The config is not a list, or is unknown.
    pub fn append(&self, name: &str, current: Option<&str>, values: &str) -> Result<String, ConfigRefusal> {
        let mut list = self.list(name, current)?;
        for value in split(values) {
            if !list.contains(&value) {
                list.push(value);
            }
        }
        Ok(list.join(","))
    }

    /// Removes each of the values from a list once; values that are not in it are ignored. `current` is as for
    /// [`append`](Self::append), and the result must be checked in the same way.
    ///
    /// # Errors
    /// The config is not a list, or is unknown.
    pub fn subtract(&self, name: &str, current: Option<&str>, values: &str) -> Result<String, ConfigRefusal> {
        let mut list = self.list(name, current)?;
        for value in split(values) {
            if let Some(at) = list.iter().position(|present| *present == value) {
                list.remove(at);
            }
        }
        Ok(list.join(","))
    }

    /// The list's current values. `name` is looked up exactly, so `listener.name.X.KEY` is refused as not a list, as in
    /// Kafka (`KafkaConfigSchema.isSplittable`).
    fn list<'a>(&self, name: &str, current: Option<&'a str>) -> Result<Vec<&'a str>, ConfigRefusal> {
        let def = self.get(name).filter(|def| def.config_type == ConfigType::List);
        let def = def.ok_or_else(|| ConfigRefusal::NotAList { name: ShownValue::name(name) })?;
        let list = current.or(def.default).unwrap_or_default();
        // White space is part of a value here; it is removed when the list is read.
        Ok(list.split(',').filter(|value| !value.is_empty()).collect())
    }
}

/// Splits the values of a change as Java's `String.split` does: empty values count, except at the end. An empty text is
/// one empty value.
fn split(values: &str) -> Vec<&str> {
    let kept = values.trim_end_matches(',');
    let nothing_left = kept.is_empty() && !values.is_empty();
    if nothing_left { Vec::new() } else { kept.split(',').collect() }
}
