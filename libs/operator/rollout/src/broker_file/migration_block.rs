//! The settings for migration mode, as a block at the end of a broker's file. In a properties file the last line for a
//! key wins, so the operator's own lines can stay as they are, and a rollback only has to delete the block.

use diagnostics::Failure;
use kafka_config::Properties;
use kafka_config::kraft_mode::PROTOCOL_MAP;
use metadata_core::id::NodeId;

use crate::config_file::ConfigFile;

const ENABLE: &str = "zookeeper.metadata.migration.enable";
const FIRST_LINE: &str = "# Migration settings. A rollback removes these lines, so put your own changes below them.\n";
const LAST_LINE: &str = "# End of the migration settings, checksum ";

/// The settings that broker `id` needs in migration mode, in addition to its `old` ones: the flag that enables the
/// migration, and those settings from `in_kraft_mode` that tell it how to reach the controllers.
pub fn select_migration_settings(id: NodeId, old: &Properties, in_kraft_mode: &Properties) -> Properties {
    let listener =
        format!("listener.name.{}.", in_kraft_mode.get("controller.listener.names").unwrap_or_default().to_lowercase());
    let keys =
        ["controller.quorum.voters", "controller.listener.names", "sasl.mechanism.controller.protocol", PROTOCOL_MAP];
    let needed = in_kraft_mode.iter().filter(|(key, _)| keys.contains(key) || key.starts_with(&listener));

    let mut settings = Properties::new().with(ENABLE, true);
    for (key, value) in needed {
        settings = settings.with(key, value);
    }

    match old.get("broker.id").map(str::trim) {
        // In migration mode a broker needs its id before it has read meta.properties.
        None | Some("-1") => settings.with("broker.id", id).with("broker.id.generation.enable", false),
        Some(_) => settings,
    }
}

/// The CRC-32C checksum of `lines`, in hexadecimal.
pub(super) fn compute_checksum(lines: &str) -> String {
    format!("{:08x}", crc32c::crc32c(lines.as_bytes()))
}

/// Joins the text before and after the block, without the empty line that was added together with the block.
fn join_around_block(before: &str, after: &str) -> ConfigFile {
    let before = before.strip_suffix("\n\n").filter(|rest| after.is_empty() || rest.ends_with('\n')).unwrap_or(before);
    ConfigFile(format!("{before}{after}"))
}

impl ConfigFile {
    /// Whether a broker starts in migration mode with this file. The settings may be ours or the operator's.
    pub fn has_migration_settings(&self) -> bool {
        self.has_setting(ENABLE, |value| value.eq_ignore_ascii_case("true"))
    }

    /// Whether it has migration settings that we have added.
    pub fn has_migration_block(&self) -> bool {
        self.0.contains(FIRST_LINE)
    }

    pub(crate) fn with_migration_block(&self, settings: &Properties) -> Self {
        let lines = settings.text();
        self.with_lines(&format!("{FIRST_LINE}{lines}{LAST_LINE}{}\n", compute_checksum(&lines)))
    }

    /// The file without our migration settings, even if they were edited. It is unchanged if one of the two comments
    /// around them was deleted, because then they can't be told from the operator's own lines.
    pub fn cut_migration_block(&self) -> Self {
        let Some((before, rest)) = self.0.split_once(FIRST_LINE) else { return self.clone() };
        let Some((_, last_line)) = rest.split_once(LAST_LINE) else { return self.clone() };
        let (_checksum, after) = last_line.split_once('\n').unwrap_or((last_line, ""));
        join_around_block(before, after)
    }

    /// The file without our migration settings.
    ///
    /// # Errors
    /// The operator has edited the block. `location` names the file in the message.
    pub(crate) fn without_migration_block(&self, location: &str) -> Result<Self, Failure> {
        let Some((before, rest)) = self.0.split_once(FIRST_LINE) else { return Ok(self.clone()) };
        if let Some((lines, last_line)) = rest.split_once(LAST_LINE) {
            let (checksum, after) = last_line.split_once('\n').unwrap_or((last_line, ""));
            if lines.trim().is_empty() || compute_checksum(lines) == checksum {
                return Ok(join_around_block(before, after));
            }
        }
        Err(Failure::blocked(format!("the migration settings in {location} were edited, and a rollback would remove them"))
            .next("move what is to stay below them, and delete the other lines between their two comments; then run the same command again"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_block_comes_off_without_a_trace_unless_it_was_edited() {
        for text in [&b"a=\xff\n"[..], b"a=1", b"a=1\\", b""] {
            let added = ConfigFile::new(text).with_migration_block(&Properties::new().with(ENABLE, true));
            assert!(added.has_migration_settings() && added.has_migration_block());
            let remove = |text: String| ConfigFile(text).without_migration_block("file").ok();
            assert_eq!(remove(added.0.clone()).unwrap().to_bytes(), text);
            assert_eq!(remove(added.0.clone() + "b=2\n").unwrap().parse().unwrap().get("b"), Some("2"));
            assert_eq!(remove(added.0.replace("=true", "=true\nb=2")), None);
            assert_eq!(ConfigFile(added.0.replace("=true", "=true\nb=2")).cut_migration_block().to_bytes(), text);
            assert_eq!(remove(added.0.replace(&format!("{ENABLE}=true\n"), "")).unwrap().to_bytes(), text);
        }
    }
}
