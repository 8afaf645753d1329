//! Size limits for what clients set.

use std::collections::BTreeMap;

use metadata_core::codec::STRING_BYTES_MAX;

use super::ConfigRefusal;
use super::refusal::ShownValue;

/// The longest name, in bytes. Kafka has no limit; its longest name has 60 bytes, and names of plugins and listeners
/// are far shorter than this.
pub const NAME_BYTES_MAX: usize = 1000;

/// The longest value, in bytes, because the log can't hold longer ones (KAFKA-18907, KAFKA-18908). ZooKeeper can, so
/// brokers in ZooKeeper mode accept longer ones.
pub const VALUE_BYTES_MAX: usize = STRING_BYTES_MAX;

/// The largest total size of a resource's configs, in bytes of JSON. During dual-write they are stored in one znode,
/// and ZooKeeper accepts no request of more than 1,048,575 bytes (`jute.maxbuffer`). A larger one would block every
/// write after it.
pub const WHOLE_BYTES_MAX: usize = 1_000_000;

/// The JSON overhead of a name and its value: four quotation marks, a colon and a comma.
const PAIR_BYTES: usize = 6;

pub(super) fn check_entry_size(name: &str, value: &str) -> Result<(), ConfigRefusal> {
    if name.is_empty() {
        return Err(ConfigRefusal::NoName);
    }
    if name.len() > NAME_BYTES_MAX {
        return Err(ConfigRefusal::NameTooLong { bytes: name.len() });
    }
    if value.len() > VALUE_BYTES_MAX {
        return Err(ConfigRefusal::ValueTooLong { name: ShownValue::name(name), bytes: value.len() });
    }
    Ok(())
}

/// Checks that all configs that a resource would have fit into its znode.
///
/// # Errors
/// They don't fit.
pub fn check_total_size(configs: &BTreeMap<String, String>) -> Result<(), ConfigRefusal> {
    let pairs = configs.iter().map(|(name, value)| json_bytes(name) + json_bytes(value) + PAIR_BYTES);
    let bytes = pairs.sum();
    if bytes > WHOLE_BYTES_MAX { Err(ConfigRefusal::TotalTooLarge { bytes }) } else { Ok(()) }
}

/// An upper bound for the size of a text in JSON, in bytes.
fn json_bytes(text: &str) -> usize {
    let bytes = text.bytes().map(|byte| match byte {
        b'"' | b'\\' => 2,
        // A control character is written as `\u00XX`.
        0..b' ' => 6,
        _ => 1,
    });
    bytes.sum()
}
