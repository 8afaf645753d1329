//! What may be shown of a command line. A value is hidden unless it is known not to be a secret.

use crate::JavaProcess;

const HIDDEN: &str = "...";

/// The endings of the names of properties that hold a path or a port.
const HARMLESS_PROPERTIES: [&str; 5] = [".dir", ".configuration", ".configurationFile", ".port", ".login.config"];

/// Shorter values are not redacted in output, because they would match all over any text.
const SECRET_LENGTH_MIN: usize = 4;

fn find_secret(option: &str) -> Option<&str> {
    let (name, value) = option.split_once('=')?;
    let is_boolean = ["true", "false"].contains(&value);
    let is_tuning = name.starts_with("-X") && !name.starts_with("-XX:On");
    let is_path_or_port = HARMLESS_PROPERTIES.iter().any(|ending| name.ends_with(ending)) && !value.contains('@');
    if is_boolean || is_tuning || is_path_or_port { None } else { Some(value) }
}

/// An option of Java as it may be shown, for example `-Djavax.net.ssl.keyStorePassword=...`.
pub fn redact_option(option: &str) -> String {
    match find_secret(option).and_then(|secret| option.strip_suffix(secret)) {
        Some(name) => format!("{name}{HIDDEN}"),
        None => option.to_owned(),
    }
}

/// Makes the output of a launch safe to show. It removes stack traces, and hides any secrets from the options and
/// variables of `process` that Java or a script has echoed.
pub fn redact_output(output: &str, process: &JavaProcess) -> String {
    let is_noise = |line: &str| {
        ["at ", "Picked up", "NOTE: Picked up", "DEPRECATED", "To use a Log4j", "You can also use"]
            .iter()
            .any(|prefix| line.starts_with(prefix))
    };
    let mut text =
        Vec::from_iter(output.lines().map(str::trim).filter(|line| !line.is_empty() && !is_noise(line))).join("\n");

    let suggests_secret = |name: &str| {
        ["PASS", "SECRET", "TOKEN", "KEY", "JAAS", "CRED"].iter().any(|word| name.to_uppercase().contains(word))
    };
    let variables =
        process.context.environment.iter().filter(|(name, _)| suggests_secret(name)).map(|(_, value)| value.as_str());
    let secrets = process.options().into_iter().filter_map(find_secret).chain(variables);
    for secret in secrets.filter(|secret| secret.len() >= SECRET_LENGTH_MIN) {
        text = text.replace(secret, HIDDEN);
    }
    text
}
