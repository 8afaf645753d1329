//! A broker's log directory, from what `list_log_directory` reports of it.

use std::collections::BTreeMap;
use std::path::Path;

use kafka_config::{ConfigError, Properties};
use kafka_log::{BrokerDir, MetaProperties};
use metadata_core::id::TopicId;

use crate::machine::ScriptOutput;

/// The directory that was listed under this number.
///
/// # Errors
/// Why its `meta.properties` can't be used.
pub(crate) fn read_log_directory(output: &ScriptOutput, number: usize, path: &Path) -> Result<BrokerDir, ConfigError> {
    let parse = |bytes| {
        MetaProperties::of(&Properties::from_latin1(bytes).map_err(ConfigError::new)?).map_err(ConfigError::new)
    };
    let properties = output.bytes(&format!("meta-{number}")).map(parse).transpose();
    let properties = properties
        .map_err(|why| ConfigError::new(format!("{}/meta.properties can't be used: {why}", path.display())))?;

    let names = output.text(&format!("directories-{number}"));
    let ids = output.text(&format!("topic-ids-{number}"));
    let parse_topic_id = |line| {
        let (name, id) = str::strip_prefix(line, "./")?.split_once("/partition.metadata:topic_id:")?;
        Some((name, TopicId(id.trim().parse().ok()?)))
    };
    let ids: BTreeMap<_, _> = ids.lines().filter_map(parse_topic_id).collect();
    let names = names.lines().filter_map(|line| line.strip_prefix("./"));
    Ok(BrokerDir::of_listing(path, properties, names.map(|name| (name, ids.get(name).copied()))))
}

/// Whether a reboot may empty a directory. `place` is the type of its file system, a space, and its path without links.
pub(crate) fn is_volatile(place: &str) -> bool {
    let (file_system, path) = place.split_once(' ').unwrap_or_default();
    ["tmpfs", "ramfs"].contains(&file_system) || Path::new(path).starts_with("/tmp")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_in_memory_or_below_tmp_is_volatile() {
        let places = ["xfs /tmp/kafka-logs", "tmpfs /data", "xfs /tmpdata", "ext2/ext3 /var/lib/kafka"];
        assert_eq!(places.map(is_volatile), [true, true, false, false]);
    }
}

#[cfg(test)]
mod on_files {
    use std::fs;

    use metadata_core::shell_command;

    use super::*;
    use crate::machine::{RemoteMachine, ShellScript};

    #[tokio::test]
    async fn a_listing_shows_the_same_as_a_look_on_that_machine() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path();
        for name in ["a-b-7", "a-b-8", "old-0.x-delete", "__cluster_metadata-0", "lost+found"] {
            fs::create_dir(path.join(name)).unwrap();
        }
        fs::write(path.join("a-b-7/partition.metadata"), "version: 0\ntopic_id: px2T8tQaQtyku9b1moS7dQ").unwrap();
        fs::write(path.join("meta.properties"), "version=0\nbroker.id=1\ncluster.id=c\n").unwrap();
        let script =
            ShellScript::new(super::super::broker::FUNCTIONS).then(shell_command!("list_log_directory 0 {}", path));
        let output = RemoteMachine::new("env", "b1").unwrap().run("test", &script).await.unwrap();
        assert_eq!(read_log_directory(&output, 0, path), Ok(BrokerDir::inspect(path).unwrap()));
    }
}
