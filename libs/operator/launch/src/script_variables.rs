//! Works backwards from a command line to the variables from which `kafka-run-class.sh` builds it.

use std::collections::BTreeMap;

use crate::class_path::list_added_entries;
use crate::java_options::{is_for_gc_log, translate_option};
use crate::shell_word::VariableName;
use crate::{JavaProcess, LaunchTarget, ProcessContext};

const HEAP: &str = "KAFKA_HEAP_OPTS";
const PERFORMANCE: &str = "KAFKA_JVM_PERFORMANCE_OPTS";
const GC_LOG: &str = "KAFKA_GC_LOG_OPTS";
const JMX: &str = "KAFKA_JMX_OPTS";
const LOGGING: &str = "KAFKA_LOG4J_OPTS";
pub(crate) const OTHER: &str = "KAFKA_OPTS";

/// The variables with options, in their order on the command line.
pub(crate) const OPTION_VARIABLES: [&str; 6] = [HEAP, PERFORMANCE, GC_LOG, JMX, LOGGING, OTHER];

const LOG_DIR_OPTION: &str = "-Dkafka.logs.dir=";
const JMX_OPTION: &str = "-Dcom.sun.management.jmxremote";
const LOGGING_OPTION: &str = "-Dlog4j.configuration=";

/// The beginnings of the SHA-256 of `config/log4j.properties` as Apache ships it: in 2.8 to 3.2, and in 3.3 to 3.9.
const UNEDITED_LOGGING: [&str; 2] = ["4337fa21e7d748ce", "0c5e8124cf9f8bc1"];

/// The beginnings of the names of variables that describe one login or one start, or that only Kafka's scripts use.
const TRANSIENT_PREFIXES: &str = "SSH_ SUDO_ XDG_ DBUS_ SYSTEMD_ SUPERVISOR_ MEMORY_PRESSURE_ WATCHDOG_ LISTEN_ LESS \
    HIST TMUX TERM BASH_ MOTD_ ANSIBLE_ SELINUX_ SCALA_";
/// The whole names of further such variables.
const TRANSIENT_NAMES: &str = "_ PWD OLDPWD SHLVL SHELL HOME USER USERNAME LOGNAME MAIL LS_COLORS DISPLAY STY WINDOW PS1 \
    INVOCATION_ID JOURNAL_STREAM NOTIFY_SOCKET PIDFILE MAINPID CREDENTIALS_DIRECTORY RUNTIME_DIRECTORY";

/// Whether a variable of the old process is passed on to the new one.
fn is_carried(name: &str) -> bool {
    VariableName::parse(name).is_some()
        && !TRANSIENT_NAMES.split(' ').any(|transient| transient == name)
        && !TRANSIENT_PREFIXES.split(' ').any(|prefix| name.starts_with(prefix))
}

/// Whether Kafka's start script reads a variable, so that an edited one may set it.
pub(crate) fn is_for_script(name: &str) -> bool {
    OPTION_VARIABLES.contains(&name)
        || ["LOG_DIR", "JMX_PORT", "CLASSPATH", "EXTRA_ARGS", "DAEMON_MODE", "KAFKA_DEBUG"].contains(&name)
}

fn choose_variable(option: &str) -> &'static str {
    let kinds: [(_, &[&str]); 4] = [
        (HEAP, &["-Xmx", "-Xms", "-Xmn", "-XX:MaxHeapSize", "-XX:MaxRAM", "-XX:InitialRAM"]),
        (PERFORMANCE, &["-X", "-server", "-Djava.awt.headless"]),
        (JMX, &[JMX_OPTION]),
        (LOGGING, &["-Dlog4j.configuration", "-Dlog4j2.configuration"]),
    ];
    if is_for_gc_log(option) {
        return GC_LOG;
    }
    for (variable, beginnings) in kinds {
        if beginnings.iter().any(|beginning| option.starts_with(beginning)) {
            return variable;
        }
    }
    OTHER
}

/// How an option has reached the command line.
#[derive(Clone, Copy, PartialEq, Eq)]
struct OptionOrigin {
    variable: &'static str,
    /// Whether the service has supplied the option in that variable.
    is_supplied: bool,
}

/// Gives `origin` to the last occurrence of `word` that has none yet.
fn assign_last(options: &mut [(&str, Option<OptionOrigin>)], word: &str, origin: OptionOrigin) {
    if let Some((_, assigned)) = options.iter_mut().rfind(|(option, assigned)| *option == word && assigned.is_none()) {
        *assigned = Some(origin);
    }
}

/// Assigns each option on the command line to a variable.
fn assign_options<'a>(process: &'a JavaProcess, supplied: &ProcessContext) -> Vec<(&'a str, OptionOrigin)> {
    let mut options: Vec<(&'a str, Option<OptionOrigin>)> =
        process.options().into_iter().map(|option| (option, None)).collect();

    // Match the options with the service's variables first.
    for variable in OPTION_VARIABLES.into_iter().rev() {
        for word in supplied.variable(variable).split_whitespace() {
            assign_last(&mut options, word, OptionOrigin { variable, is_supplied: true });
        }
    }

    // Then match them with the process's own KAFKA_OPTS, except for what the service has put there.
    let from_service = OptionOrigin { variable: OTHER, is_supplied: true };
    for word in process.context.variable(OTHER).split_whitespace() {
        if !options.contains(&(word, Some(from_service))) {
            assign_last(&mut options, word, OptionOrigin { variable: OTHER, is_supplied: false });
        }
    }

    // Any other option gets the variable that is usual for its kind, unless the script itself makes it from LOG_DIR or
    // JMX_PORT.
    let ports = ["port", "rmi.port"].map(|name| format!("{JMX_OPTION}.{name}={}", find_jmx_port(process)));
    let mut assigned = Vec::new();
    for (word, origin) in options {
        let is_made_by_script = word.starts_with(LOG_DIR_OPTION) || ports.iter().any(|port| port.as_str() == word);
        if let Some(origin) = origin {
            assigned.push((word, origin));
        } else if !is_made_by_script {
            assigned.push((word, OptionOrigin { variable: choose_variable(word), is_supplied: false }));
        }
    }
    assigned
}

/// `JMX_PORT`, if that has reached the command line.
fn find_jmx_port(process: &JavaProcess) -> &str {
    let port = process.context.variable("JMX_PORT");
    if process.options().contains(&format!("{JMX_OPTION}.port={port}").as_str()) { port } else { "" }
}

/// The Log4j 1 file that the new release has to read. `None` if the broker has none, or uses the unedited default that
/// the old start script chose.
pub(crate) fn find_own_logging_file(process: &JavaProcess) -> Option<String> {
    let path = process.find_option(LOGGING_OPTION)?.trim_start_matches("file://").trim_start_matches("file:");
    let is_default = path.contains("/../config/")
        && UNEDITED_LOGGING.iter().any(|checksum| process.logging_checksum.starts_with(checksum));
    if is_default { None } else { Some(process.resolve(path)) }
}

/// Whether these options are the old start script's defaults for the variable `name`. If so, the new script may apply
/// its own defaults.
fn is_default(name: &str, options: &[&str], process: &JavaProcess) -> bool {
    let text = options.join(" ");
    match name {
        HEAP => text == "-Xmx1G -Xms1G",
        PERFORMANCE => {
            text == "-server -XX:+UseG1GC -XX:MaxGCPauseMillis=20 -XX:InitiatingHeapOccupancyPercent=35 \
                     -XX:+ExplicitGCInvokesConcurrent -XX:MaxInlineLevel=15 -Djava.awt.headless=true"
        }
        GC_LOG => {
            let log_dir = process.find_option(LOG_DIR_OPTION);
            let has_default_file = log_dir.is_some_and(|dir| text.contains(&format!("{dir}/kafkaServer-gc.log")));
            process.context.variable(GC_LOG).is_empty() && has_default_file
        }
        JMX => text.replace(JMX_OPTION, "").trim_start_matches("=true") == " .authenticate=false .ssl=false",
        LOGGING => options.len() == 1 && text.starts_with(LOGGING_OPTION) && find_own_logging_file(process).is_none(),
        _ => false,
    }
}

/// The value that each variable must have for the new start script. An empty value means that the script uses its
/// default.
pub(crate) fn derive_variables(
    process: &JavaProcess,
    supplied: &ProcessContext,
    target: &LaunchTarget<'_>,
) -> BTreeMap<String, String> {
    let mut variables = process.context.environment.clone();
    variables.retain(|name, _| is_carried(name));
    let mut set = |name: &str, value: &str| drop(variables.insert(name.to_owned(), value.to_owned()));

    let assigned = assign_options(process, supplied);
    let has_gc_file = process.find_option("-Xloggc:").is_some();
    for name in OPTION_VARIABLES {
        let mut old_options: Vec<&str> = Vec::new();
        let mut new_options: Vec<String> = Vec::new();
        for &(word, origin) in &assigned {
            if origin.variable != name || target.drops(word) {
                continue;
            }
            old_options.push(word);
            let pinned = if origin.is_supplied { word.to_owned() } else { process.pin_to_release(word) };
            new_options.extend(translate_option(&pinned, target.java.version, has_gc_file));
        }
        if name == OTHER {
            new_options.extend_from_slice(target.added_options);
        }

        let given = supplied.variable(name);
        let joined = new_options.join(" ");
        let value = if given.is_empty() && is_default(name, &old_options, process) {
            String::new()
        } else if !given.is_empty() && given.split_whitespace().eq(&new_options) {
            given.to_owned()
        } else if joined.is_empty() && name != OTHER {
            // A space keeps the script from adding its default, such as a second collector or a heap of 1 GiB.
            " ".to_owned()
        } else {
            joined
        };
        set(name, &value);
    }

    if let Some(folder) = process.find_option(LOG_DIR_OPTION) {
        let log_dir = if folder == supplied.variable("LOG_DIR") { folder.to_owned() } else { process.resolve(folder) };
        set("LOG_DIR", &log_dir);
    }
    set("JMX_PORT", find_jmx_port(process));
    set("CLASSPATH", &list_added_entries(process, target.jars).join(":"));
    // Without a JAVA_HOME the script takes `java` from the PATH, which is carried over.
    if !target.java.is_the_brokers || process.words.first().is_some_and(|program| program != "java") {
        set("JAVA_HOME", &target.java.home);
    }
    // `-daemon` and DAEMON_MODE would send Java into the background. KAFKA_DEBUG's options are already carried over.
    set("EXTRA_ARGS", process.context.variable("EXTRA_ARGS").replace("-daemon", "").trim());
    set("DAEMON_MODE", "");
    set("KAFKA_DEBUG", "");
    variables
}

/// The variables that the service sets, although the process does not run with those values.
pub(crate) fn list_overruled<'a>(process: &JavaProcess, supplied: &'a ProcessContext) -> Vec<&'a str> {
    let options = process.options();
    let is_overruled = |name: &str, value: &str| {
        if OPTION_VARIABLES.contains(&name) {
            value.split_whitespace().any(|option| !options.contains(&option))
        } else {
            !["PATH", "LANG", "JAVA_HOME"].contains(&name) && !process.context.variable(name).contains(value)
        }
    };
    let overruled = supplied.environment.iter().filter(|(name, value)| is_carried(name) && is_overruled(name, value));
    overruled.map(|(name, _)| name.as_str()).collect()
}
