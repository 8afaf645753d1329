//! What works with the old image, and may not with the new one. Pure.

use std::path::Path;

/// The `VOLUME` of `apache/kafka`. Docker and containerd mount an empty one there, unless the container has one at exactly that path.
pub(super) const IMAGE_VOLUME: &str = "/var/lib/kafka/data";

/// Whether that volume would hide a log directory, or appear in it as a folder, which Kafka refuses.
pub(super) fn meets_image_volume(log_dir: &Path, mounts: &[String]) -> bool {
    let volume = Path::new(IMAGE_VOLUME);
    let is_hidden = log_dir.starts_with(volume)
        && !mounts.iter().map(Path::new).any(|it| it.starts_with(volume) && log_dir.starts_with(it));
    is_hidden || volume.parent() == Some(log_dir)
}

/// The programs that a probe or a hook calls. Of a script after `sh -c` these are the plain words with which its commands begin.
pub fn list_called_programs(command: &[&str]) -> Vec<String> {
    let is_shell = |word: &str| matches!(word.rsplit('/').next(), Some("sh" | "bash"));
    let script = match command {
        [shell, flags, script, ..] if is_shell(shell) && flags.starts_with('-') && flags.ends_with('c') => script,
        _ => "",
    };
    let mut open_quote = None;
    let unquoted = script.chars().map(|it| match open_quote {
        None if it != '"' && it != '\'' => it,
        _ => {
            open_quote = open_quote.or(Some(it)).filter(|quote| open_quote.is_none() || *quote != it);
            '?'
        }
    });
    let unquoted = String::from_iter(unquoted).replace("\\\n", " ");
    let is_plain = |word: &&str| {
        word.starts_with(|it: char| it == '/' || it.is_ascii_alphabetic())
            && word.chars().all(|it| it.is_ascii_alphanumeric() || "/._-".contains(it))
    };
    let called = unquoted.split(['|', '&', ';', '\n']).filter_map(|it| it.split_whitespace().next()).filter(is_plain);
    command.first().copied().into_iter().chain(called).map(str::to_owned).collect()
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
            assert_eq!(meets_image_volume(Path::new(log_dir), &[mount.to_owned()]), meets, "{log_dir} on {mount}");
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
