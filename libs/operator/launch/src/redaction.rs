//! What may be shown of a command line. A value is hidden unless it is known not to be a secret.

use crate::JavaProcess;

const HIDDEN: &str = "...";

/// The endings of the names of properties that hold a path or a port.
const HARMLESS_PROPERTIES: [&str; 5] = [".dir", ".configuration", ".configurationFile", ".port", ".login.config"];

/// A shorter value would be found all over any text.
const SECRET_LENGTH_MIN: usize = 4;

fn find_secret(option: &str) -> Option<&str> {
    let (name, value) = option.split_once('=')?;
    let is_harmless = ["true", "false"].contains(&value)
        || name.starts_with("-X") && !name.starts_with("-XX:On")
        || HARMLESS_PROPERTIES.iter().any(|it| name.ends_with(it)) && !value.contains('@');
    (!is_harmless).then_some(value)
}

/// An option of Java as it may be shown, for example `-Djavax.net.ssl.keyStorePassword=...`.
pub fn redact_option(option: &str) -> String {
    find_secret(option)
        .and_then(|it| option.strip_suffix(it))
        .map_or_else(|| option.to_owned(), |name| format!("{name}{HIDDEN}"))
}

/// The output of a launch in the place of `process`, without stack traces, and without what Java or a script has
/// repeated of its options and variables.
pub fn redact_output(output: &str, process: &JavaProcess) -> String {
    let is_noise = |line: &str| {
        ["at ", "Picked up", "NOTE: Picked up", "DEPRECATED", "To use a Log4j", "You can also use"]
            .iter()
            .any(|it| line.starts_with(it))
    };
    let text = Vec::from_iter(output.lines().map(str::trim).filter(|it| !it.is_empty() && !is_noise(it))).join("\n");
    let is_telling = |name: &str| {
        ["PASS", "SECRET", "TOKEN", "KEY", "JAAS", "CRED"].iter().any(|it| name.to_uppercase().contains(it))
    };
    let variables = process.context.environment.iter().filter(|(name, _)| is_telling(name)).map(|(_, it)| it.as_str());
    let secrets = process.options().into_iter().filter_map(find_secret).chain(variables);
    secrets.filter(|it| it.len() >= SECRET_LENGTH_MIN).fold(text, |text, secret| text.replace(secret, HIDDEN))
}
