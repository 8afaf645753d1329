//! Derives from a broker's systemd service the drop-in with which it starts another release. Pure.
//!
//! Only the path of the start script changes. So the broker keeps its user, its options, and files that lie in the old release's folder.

/// Its name sorts last, because the last `ExecStart` counts.
pub(super) const DROP_IN: &str = "zz-kafka-release.conf";

const SCRIPTS: [&str; 2] = ["/kafka-server-start.sh", "/kafka-server-start"];

/// The lines of `systemctl cat`, without our own drop-in and without comments. Continued lines are joined.
fn read_lines(unit: &str) -> Vec<String> {
    let mut is_ours = false;
    let is_kept = |line: &&str| {
        if line.starts_with("# /") && line.contains(".service") {
            is_ours = line.ends_with(DROP_IN);
        }
        !is_ours && !line.starts_with(['#', ';'])
    };
    let text = unit.lines().map(str::trim).filter(is_kept).collect::<Vec<_>>().join("\n");
    text.replace("\\\n", " ").lines().map(str::to_owned).collect()
}

fn values_of<'a>(lines: &'a [String], key: &'a str) -> impl Iterator<Item = &'a str> {
    lines
        .iter()
        .filter_map(|line| line.split_once('='))
        .filter(move |(name, _)| name.trim() == key)
        .map(|(_, it)| it.trim())
}

/// The command of a service, and the path of Kafka's start script in it; `None` if it starts the broker in another way.
pub(crate) fn find_start_script(unit: &str) -> Option<(String, String)> {
    let command = values_of(&read_lines(unit), "ExecStart").last()?.to_owned();
    let words = command.split(|it: char| it.is_whitespace() || "'\";".contains(it));
    let script = words
        .map(|word| word.trim_start_matches(['-', '+']))
        .find(|word| SCRIPTS.iter().any(|it| word.ends_with(it)))?
        .to_owned();
    Some((command, script))
}

/// The drop-in that has a service start the release in this folder.
pub(super) fn make_drop_in(unit: &str, release: &str) -> Option<String> {
    let (command, script) = find_start_script(unit)?;
    let command = command.replace(&script, &format!("{release}/bin/kafka-server-start.sh"));
    // Java does not start if it can't write its logs, which by default are in the release's folder.
    let has_log_dir = values_of(&read_lines(unit), "Environment").any(|it| it.contains("LOG_DIR="));
    let home = script.strip_suffix("/bin/kafka-server-start.sh").filter(|home| !has_log_dir && home.starts_with('/'));
    let logs = home.map(|home| format!("Environment=LOG_DIR={home}/logs\n")).unwrap_or_default();
    Some(format!(
        "# The release that the broker runs in KRaft mode.\n[Service]\n{logs}ExecStart=\nExecStart={command}\n"
    ))
}

/// The keys of the settings on the command line in a drop-in.
pub(super) fn find_overridden_keys(drop_in: &str) -> impl Iterator<Item = &str> {
    let settings = drop_in
        .split("--override")
        .skip(1)
        .map(|rest| rest.trim_start_matches([' ', '\t', '\n', '\\', '=', '"', '\'']));
    settings.filter_map(|setting| setting.split(['=', ' ', '\n']).next())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_settings_on_a_command_line_are_found() {
        let line =
            "ExecStart=start file --override broker.id=1 --override=a=b \\\n --override \\\n 'super.users=User:A B'\n";
        assert_eq!(find_overridden_keys(line).collect::<Vec<_>>(), ["broker.id", "a", "super.users"]);
    }

    #[test]
    fn only_the_start_script_changes_and_the_logs_stay_where_they_are() {
        const NEW: &str = "ExecStart=\nExecStart=/new/bin/kafka-server-start.sh /opt/k/config/s.properties\n";
        let plain = "ExecStart=/opt/k/bin/kafka-server-start.sh /opt/k/config/s.properties";
        let with_logs = format!("Environment=LOG_DIR=/opt/k/logs\n{NEW}");
        let again = format!("{plain}\n# /etc/systemd/system/k.service.d/{DROP_IN}\n[Service]\n{with_logs}");
        for (unit, expected) in [
            (plain, Some(with_logs.as_str())),
            (&again, Some(&with_logs)),
            (&format!("Environment=\"A=b\" \"LOG_DIR=/var/log\"\n{plain}"), Some(NEW)),
            (&format!("ExecStart=/bin/false\nExecStart=\n{plain}\n#ExecStart=/bin/true"), Some(&with_logs)),
            ("ExecStart = /usr/bin/kafka-server-start\\\n  /opt/k/config/s.properties", Some(NEW)),
            (
                "Environment=LOG_DIR=/l\nExecStart=/bin/sh -c '/k/bin/kafka-server-start.sh /s > /k/log 2>&1'",
                Some("ExecStart=\nExecStart=/bin/sh -c '/new/bin/kafka-server-start.sh /s > /k/log 2>&1'\n"),
            ),
            ("ExecStart=/usr/local/bin/start-broker", None),
            ("", None),
        ] {
            let drop_in = make_drop_in(unit, "/new");
            assert_eq!(drop_in.as_deref().map(|it| it.split_once("[Service]\n").unwrap().1), expected, "{unit}");
        }
    }
}
