//! The result of a verb: lines for people, and a JSON object for programs.

use std::io::{self, Write as _};
use std::process::ExitCode;
use std::time::Instant;

use serde::Serialize;
use serde_json::{Map, Value, json};
use tokio::signal::unix::{SignalKind, signal};

/// The result of a verb.
#[derive(Debug, Default)]
pub(crate) struct TaskOutcome {
    /// The text for people.
    pub(crate) lines: Vec<String>,
    /// The fields of the JSON object.
    pub(crate) fields: Map<String, Value>,
    /// What failed, if anything.
    pub(crate) failure: Option<String>,
}

impl TaskOutcome {
    /// A successful result with these lines of text.
    pub(crate) fn from_lines(lines: Vec<String>) -> Self {
        Self { lines, ..Self::default() }
    }

    /// Adds a line of text.
    pub(crate) fn add_line(mut self, line: impl Into<String>) -> Self {
        self.lines.push(line.into());
        self
    }

    /// Adds a field to the JSON object.
    pub(crate) fn field(mut self, name: &str, value: impl Serialize) -> Self {
        self.fields.insert(name.to_owned(), serde_json::to_value(value).unwrap_or_default());
        self
    }

    /// Marks the result as a failure.
    pub(crate) fn failed(mut self, what: String) -> Self {
        self.failure = Some(what);
        self
    }
}

/// Prints a message while a verb is running.
pub(crate) fn note(line: impl std::fmt::Display) {
    eprintln!("{line}");
}

/// Returns once this process receives a signal to stop.
pub(crate) async fn wait_for_signal() {
    let signals = [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup()].map(signal);
    let waiting = signals.into_iter().flatten().map(|mut signal| {
        Box::pin(async move {
            signal.recv().await;
        })
    });
    futures::future::select_all(waiting).await;
}

/// Prints the result of `verb`, and returns the exit code of the process.
pub(crate) fn finish(verb: &str, started: Instant, result: anyhow::Result<TaskOutcome>, as_json: bool) -> ExitCode {
    let outcome = result.unwrap_or_else(|error| {
        let reasons: Vec<String> = error.chain().skip(1).map(ToString::to_string).collect();
        let lines = reasons.iter().map(|why| format!("  why: {why}")).collect();
        TaskOutcome::from_lines(lines).field("reasons", &reasons).failed(error.to_string())
    });

    let TaskOutcome { lines, mut fields, failure } = outcome;
    if let Some(what) = &failure {
        note(format_args!("error: {what}"));
        fields.insert("error".to_owned(), what.as_str().into());
        fields.insert("exit_code".to_owned(), 1.into());
        for list in ["reasons", "next"] {
            fields.entry(list).or_insert_with(|| json!([]));
        }
    }

    let mut text = lines.join("\n");
    if as_json {
        note(&text);
        fields.insert("ok".to_owned(), failure.is_none().into());
        fields.insert("verb".to_owned(), verb.into());
        fields.insert("seconds".to_owned(), started.elapsed().as_secs_f64().into());
        text = Value::Object(fields).to_string();
    }

    // Ignore errors, because stdout may be closed.
    drop(writeln!(io::stdout(), "{text}"));
    if failure.is_none() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
