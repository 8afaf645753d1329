//! Prints to stdout and stderr.

use std::fmt::Display;
use std::io::{self, Write};
use std::sync::LazyLock;
use std::time::Instant;

use diagnostics::{ExitStatus, FailureFields};
use indicatif::MultiProgress;
use metadata_core::foreign_text::PrintableText;

use super::progress::ProgressDisplay;
use super::{VerbResult, log};
use crate::wording::FailureText as _;

/// All progress bars of the process, so that other lines can be written beside them.
static BARS: LazyLock<MultiProgress> = LazyLock::new(MultiProgress::new);

/// Runs `write` while the progress bars are hidden.
pub(super) fn with_progress_bars_hidden<T>(write: impl FnOnce() -> T) -> T {
    BARS.suspend(write)
}

/// Prints what a verb reports. People read stdout; with `--json` a program does: then the last line there is one JSON
/// object and everything else goes to stderr.
#[derive(Debug, Clone)]
pub struct Shell {
    verb: String,
    json: bool,
    started: Instant,
}

impl Shell {
    /// The shell of one verb, which starts now.
    pub fn new(verb: impl Into<String>, json: bool) -> Self {
        Self { verb: verb.into(), json, started: Instant::now() }
    }

    /// Whether a program reads stdout.
    pub fn json(&self) -> bool {
        self.json
    }

    /// A line of the result, for people: on stdout, or on stderr with `--json`.
    pub fn print_line(&self, line: impl Display) {
        if self.json {
            self.note(line);
        } else {
            print(&mut io::stdout(), line);
        }
    }

    /// Like [`Self::print_line`], with the time of day in front.
    pub fn print_with_time(&self, line: impl Display) {
        self.print_line(format_args!("{}  {line}", chrono::Local::now().format("%H:%M:%S")));
    }

    /// Prints a progress message on stderr.
    pub fn note(&self, line: impl Display) {
        log::print_user_message(&line);
    }

    /// Reports an event or a warning to a calling program by its code, on stderr. Without `--json` it prints nothing.
    pub fn announce(&self, code: impl Display) {
        if self.json {
            print(&mut io::stderr(), serde_json::json!({ "code": code.to_string() }));
        }
    }

    /// Prints the JSON object of `--json` on stdout: these `fields`, plus `ok`, `verb` and `seconds`, which every
    /// object has. Without `--json` it prints nothing.
    pub fn print_object(&self, ok: bool, fields: FailureFields) {
        if self.json {
            print(&mut io::stdout(), build_object(&self.verb, ok, self.started.elapsed().as_secs_f64(), fields));
        }
    }

    /// A progress bar, or lines where there is no terminal. `total` is the number of `unit`s to do; 0 if it is unknown.
    pub fn progress(&self, label: &'static str, unit: &'static str, total: u64) -> ProgressDisplay {
        ProgressDisplay::start(&BARS, label, unit, total)
    }

    /// Prints how a verb ended.
    pub fn finish(&self, result: VerbResult) -> ExitStatus {
        match result {
            Ok(outcome) => {
                for line in outcome.text() {
                    self.print_line(line);
                }
                if let Some(fields) = outcome.into_fields() {
                    self.print_object(true, fields);
                }
                ExitStatus::Done
            }
            Err(failure) => {
                for line in failure.lines() {
                    log::print_failure(&line);
                }
                let exit = failure.exit();
                self.print_object(false, failure.to_object());
                exit
            }
        }
    }
}

/// Prints one line, with its control characters escaped, because it may quote names from ZooKeeper. A failed write is
/// ignored, because the reader may be gone (`xtask ... | head`).
///
/// It locks the progress bars first and the stream second, as the logger does, because two threads that lock them in
/// different orders could deadlock. So the caller must not have locked `stream`.
pub(super) fn print(stream: &mut impl Write, line: impl Display) {
    let line = format!("{}\n", PrintableText(line));
    let written = with_progress_bars_hidden(|| stream.write_all(line.as_bytes()).and_then(|()| stream.flush()));
    drop(written);
}

fn build_object(verb: &str, ok: bool, seconds: f64, mut fields: FailureFields) -> serde_json::Value {
    fields.insert("ok".to_owned(), ok.into());
    fields.insert("verb".to_owned(), verb.into());
    fields.insert("seconds".to_owned(), serde_json::json!((seconds * 1000.0).round() / 1000.0));
    fields.into()
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;
    use std::time::Duration;

    use diagnostics::Failure;

    use super::*;
    use crate::VerbOutcome;

    #[test]
    fn a_remark_and_a_line_of_the_log_do_not_wait_for_each_other() {
        let (done, is_done) = channel();
        // If they deadlock, the threads are left behind.
        std::thread::spawn(move || {
            with_progress_bars_hidden(|| {
                let (_begun, never) = channel::<()>();
                std::thread::spawn(|| Shell::new("test", false).note("a remark"));
                // Long enough for the other thread to reach the lock.
                _ = never.recv_timeout(Duration::from_millis(100));
                _ = io::stderr().write_all(b"a line of the log\n");
            });
            _ = done.send(());
        });
        assert!(is_done.recv_timeout(Duration::from_secs(30)).is_ok(), "they wait for each other");
    }

    #[test]
    fn a_name_can_neither_forge_a_line_nor_control_the_terminal() {
        let mut printed = Vec::new();
        print(&mut printed, "rack a\n$ b\x1b[2K");
        assert_eq!(printed, b"rack a\\n$ b\\u001b[2K\n");
    }

    #[test]
    fn every_object_has_ok_verb_and_seconds() {
        let fields = VerbOutcome::done().add_line("for people").field("topics", 7).into_fields().unwrap();
        let expected = serde_json::json!({"ok": true, "verb": "seed", "seconds": 1.235, "topics": 7});
        assert_eq!(build_object("seed", true, 1.23456, fields), expected);
    }

    #[test]
    fn the_exit_follows_the_result() {
        let shell = Shell::new("test", false);
        assert_eq!(shell.finish(Ok(VerbOutcome::done())), ExitStatus::Done);
        assert_eq!(shell.finish(Err(Failure::divergent("this is a test"))), ExitStatus::Divergent);
    }
}
