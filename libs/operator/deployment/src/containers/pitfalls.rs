//! What works with the old image, and may not with the new one. Pure.

use std::path::Path;

/// The `VOLUME` of `apache/kafka`. Docker and containerd mount an empty volume there, unless the container has a mount
/// at exactly that path.
pub(super) const IMAGE_VOLUME: &str = "/var/lib/kafka/data";

/// Whether [`IMAGE_VOLUME`] would hide a log directory, or appear inside it as a folder, which Kafka refuses.
pub(super) fn conflicts_with_image_volume(log_dir: &Path, mounts: &[String]) -> bool {
    let volume = Path::new(IMAGE_VOLUME);
    let has_own_mount =
        mounts.iter().map(Path::new).any(|mount| mount.starts_with(volume) && log_dir.starts_with(mount));
    let is_hidden = log_dir.starts_with(volume) && !has_own_mount;
    is_hidden || volume.parent() == Some(log_dir)
}

/// The programs that a probe or a hook calls. For a script after `sh -c`, this includes the first word of each of its
/// commands, if that is a plain word.
pub fn list_called_programs(command: &[&str]) -> Vec<String> {
    let is_shell = |word: &str| matches!(word.rsplit('/').next(), Some("sh" | "bash"));
    let script = match command {
        [shell, flags, script, ..] if is_shell(shell) && flags.starts_with('-') && flags.ends_with('c') => script,
        _ => "",
    };
    let unquoted = mask_quoted_text(script).replace("\\\n", " ");
    let is_plain = |word: &&str| {
        word.starts_with(|first: char| first == '/' || first.is_ascii_alphabetic())
            && word.chars().all(|character| character.is_ascii_alphanumeric() || "/._-".contains(character))
    };
    let first_words = unquoted.split(['|', '&', ';', '\n']).filter_map(|part| part.split_whitespace().next());

    let mut programs = Vec::new();
    if let Some(program) = command.first() {
        programs.push((*program).to_owned());
    }
    programs.extend(first_words.filter(is_plain).map(str::to_owned));
    programs
}

/// The script with `?` in the place of each quotation mark, and of each character between two of them.
fn mask_quoted_text(script: &str) -> String {
    let mut masked = String::new();
    let mut open_quote = None;
    for character in script.chars() {
        match open_quote {
            None if character == '"' || character == '\'' => {
                open_quote = Some(character);
                masked.push('?');
            }
            None => masked.push(character),
            Some(quote) => {
                if character == quote {
                    open_quote = None;
                }
                masked.push('?');
            }
        }
    }
    masked
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_directory_meets_the_volume_of_the_image_unless_a_mount_takes_its_place() {
        for (log_dir, mount, meets) in [
            ("/var/lib/kafka", "/var/lib/kafka", true),
            ("/var/lib/kafka/data/logs", "/var/lib/kafka", true),
            ("/var/lib/kafka/data/logs", "/var/lib/kafka/data/", false),
            ("/var/lib/kafka/data/0", "/var/lib/kafka/data/0", false),
            ("/var/lib/kafka/data-0", "/var/lib/kafka", false),
            ("/bitnami/kafka/data", "/bitnami/kafka", false),
        ] {
            assert_eq!(
                conflicts_with_image_volume(Path::new(log_dir), &[mount.to_owned()]),
                meets,
                "{log_dir} on {mount}"
            );
        }
    }

    #[test]
    fn programs_are_found_inside_a_shell_but_not_inside_quotes() {
        let rows: [(&[&str], &str); 4] = [
            (&["kcat", "-c", "x"], "kcat"),
            (&["sh", "-ec", "/usr/bin/jps | /bin/grep -q Kafka"], "sh /usr/bin/jps /bin/grep"),
            (&["/bin/bash", "-c", "A=1; nc a \\\n b 2>&1 | grep \"it's|x y\" && $B"], "/bin/bash nc grep"),
            (&[], ""),
        ];
        for (command, expected) in rows {
            assert_eq!(list_called_programs(command).join(" "), expected);
        }
    }
}
