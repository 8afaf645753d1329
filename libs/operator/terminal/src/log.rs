//! Logging, on stderr.

use std::fmt::Display;
use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, Ordering};

use clap::ValueEnum;
use metadata_core::foreign_text::PrintableText;
use tracing_subscriber::Layer as _;
use tracing_subscriber::field::MakeExt as _;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::fmt::{self, FormatFields, MakeWriter};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

use super::log_limit::SecurityLogLimit;
use super::shell;

/// The format of a line on stderr.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    /// A line of text
    #[default]
    Text,
    /// A JSON object with timestamp, level, target and message, also for messages to people
    Json,
}

/// The log target of messages to people, when those are log events. It is enabled whatever the filter says.
const USER_MESSAGE_TARGET: &str = "zk2kraft::remark";

/// Whether messages to people are printed as log events, which they are with JSON logging.
static MESSAGES_ARE_EVENTS: AtomicBool = AtomicBool::new(false);

/// Starts logging: warnings and allowed changes by default, more with `--verbose`, and exactly what `RUST_LOG` selects if it is set.
pub fn start(verbose: bool, format: LogFormat) {
    let wanted = std::env::var("RUST_LOG").ok().filter(|wanted| !wanted.is_empty());
    let (filter, parse_error) = parse_filter(wanted.as_deref(), verbose);
    let filter =
        if format == LogFormat::Json { filter.with_target(USER_MESSAGE_TARGET, LevelFilter::INFO) } else { filter };

    let lines = fmt::layer().with_writer(ProgressAwareWriter).with_ansi(io::IsTerminal::is_terminal(&io::stderr()));
    let lines = match format {
        LogFormat::Json => lines.with_ansi(false).json().flatten_event(true).boxed(),
        LogFormat::Text if verbose => lines.fmt_fields(printable_fields()).boxed(),
        // Without --verbose only people read the log, and need neither target nor time.
        LogFormat::Text => lines.fmt_fields(printable_fields()).with_target(false).without_time().boxed(),
    };

    let (limit, report_omitted) = SecurityLogLimit::new();
    let started = tracing_subscriber::registry().with(lines).with(limit).with(filter).try_init();
    if let Err(error) = std::thread::Builder::new().name("log-limit".to_owned()).spawn(report_omitted) {
        tracing::warn!(%error, "lines that are left out of the log won't be counted");
    }

    // `try_init` fails if logging has started already, which only happens in tests.
    MESSAGES_ARE_EVENTS.store(format == LogFormat::Json && started.is_ok(), Ordering::Relaxed);
    if let Some(parse_error) = parse_error {
        tracing::warn!("RUST_LOG is ignored ({parse_error}): use LEVEL or TARGET=LEVEL, separated by commas");
    }
}

/// Formats the fields of an event with control characters escaped, because they may quote clients and znodes.
fn printable_fields() -> impl for<'writer> FormatFields<'writer> {
    let fields = fmt::format::debug_fn(|writer, field, value| match field.name() {
        "message" => write!(writer, "{}", PrintableText(format_args!("{value:?}"))),
        name => write!(writer, "{name}={}", PrintableText(format_args!("{value:?}"))),
    });
    fields.delimited(" ")
}

/// Whether the log is in JSON, for a program to read.
pub(super) fn is_json() -> bool {
    MESSAGES_ARE_EVENTS.load(Ordering::Relaxed)
}

/// Prints a message to people, on stderr.
pub(super) fn print_user_message(line: &dyn Display) {
    if is_json() {
        tracing::info!(target: USER_MESSAGE_TARGET, "{line}");
    } else {
        shell::print(&mut io::stderr(), line);
    }
}

/// Prints a line of a failure, on stderr.
pub(super) fn print_failure(line: &dyn Display) {
    if is_json() {
        tracing::error!(target: USER_MESSAGE_TARGET, "{line}");
    } else {
        shell::print(&mut io::stderr(), line);
    }
}

/// Parses the filter in `wanted`. If that fails, it returns the default filter together with the error.
fn parse_filter(wanted: Option<&str>, verbose: bool) -> (Targets, Option<String>) {
    let parse = |text: &str| text.parse::<Targets>().map_err(|error| error.to_string());
    // The defaults can be parsed, which a test checks.
    let default = || parse(default_filter(verbose)).unwrap_or_default();
    match wanted.map(parse) {
        Some(Ok(filter)) => (filter, None),
        Some(Err(parse_error)) => (default(), Some(parse_error)),
        None => (default(), None),
    }
}

fn default_filter(verbose: bool) -> &'static str {
    if verbose {
        "info,zk2kraft=debug,deployment=debug,planning=debug,controller=debug,restart_control=debug,data_directory=debug,\
         migration=debug,store_zk=debug,zk_session=debug,store_kraft=debug,kafka_log=debug,broker_registry=debug,fencing=debug"
    } else {
        // The client logs each server that it tries, but the error at the end names them all. Raft logs each message
        // that a peer does not answer, but `status` shows which peers are silent. The changes that a controller allows
        // are logged because a site's audit trail would otherwise have a gap.
        "warn,authorizer=info,zookeeper_client=error,openraft=off"
    }
}

/// Writes lines above a progress bar instead of through it.
struct ProgressAwareWriter;

impl MakeWriter<'_> for ProgressAwareWriter {
    type Writer = LogLine;

    fn make_writer(&self) -> LogLine {
        LogLine
    }
}

struct LogLine;

impl Write for LogLine {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        shell::with_progress_bars_hidden(|| io::stderr().write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stderr().flush()
    }
}

#[cfg(test)]
mod tests {
    use tracing::Level;

    use super::*;

    #[test]
    fn what_is_logged_is_what_was_asked_for_or_the_default() {
        for (wanted, verbose, target, level, logged) in [
            (None, false, "migration", Level::WARN, true),
            (None, false, "migration", Level::INFO, false),
            (None, false, "authorizer", Level::INFO, true),
            (None, false, "openraft::core", Level::ERROR, false),
            (None, true, "store_zk::chain", Level::DEBUG, true),
            (None, true, "openraft::core", Level::DEBUG, false),
            (Some("debug"), false, "openraft::core", Level::DEBUG, true),
            (Some("info,openraft=trace"), false, "openraft::core", Level::TRACE, true),
            (Some("info,openraft=trace"), false, "migration", Level::DEBUG, false),
            (Some("openraft=loudly"), false, "migration", Level::WARN, true),
        ] {
            let (filter, misread) = parse_filter(wanted, verbose);
            assert_eq!(filter.would_enable(target, &level), logged, "{wanted:?}, {verbose}, {target} {level}");
            assert_eq!(misread.is_some(), wanted.is_some_and(|wanted| wanted.contains("loudly")));
        }
    }
}
