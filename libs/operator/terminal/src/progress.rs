//! Progress of long work, with rate and time left.

use std::fmt::Write;
use std::io::IsTerminal;
use std::time::{Duration, Instant};

use indicatif::{MultiProgress, ProgressBar, ProgressState, ProgressStyle};
use parking_lot::Mutex;

use super::log;

/// The shortest time between two lines if there is no terminal.
const LINE_INTERVAL: Duration = Duration::from_secs(2);

/// Work in progress: a bar on a terminal, a line now and then elsewhere, both on stderr. Dropping it removes the bar.
#[derive(Debug)]
pub struct ProgressDisplay(DisplayKind);

#[derive(Debug)]
enum DisplayKind {
    Hidden,
    Bar(ProgressBar),
    Lines(Mutex<LineReporter>),
}

impl ProgressDisplay {
    /// Shows nothing.
    pub fn hidden() -> Self {
        Self(DisplayKind::Hidden)
    }

    pub(super) fn start(bars: &MultiProgress, label: &'static str, unit: &'static str, total: u64) -> Self {
        if !std::io::stderr().is_terminal() || log::is_json() {
            return Self(DisplayKind::Lines(Mutex::new(LineReporter::new(label, unit, total))));
        }
        let template = if total == 0 { "{spinner} {line}" } else { "[{bar:20}] {line}" };
        // The template is valid; if it were not, the default bar would do.
        let style = ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_bar());
        let style = style.progress_chars("=> ").with_key("line", move |state: &ProgressState, text: &mut dyn Write| {
            _ = text.write_str(&format_line(label, unit, state.pos(), total, state.elapsed()));
        });
        let bar = bars.add(ProgressBar::new(total).with_style(style));
        bar.enable_steady_tick(Duration::from_millis(200));
        Self(DisplayKind::Bar(bar))
    }

    /// Records that `count` more units are done.
    pub fn advance(&self, count: u64) {
        match &self.0 {
            DisplayKind::Hidden => {}
            DisplayKind::Bar(bar) => bar.inc(count),
            DisplayKind::Lines(lines) => {
                let line = lines.lock().advance(count, Instant::now());
                if let Some(line) = line {
                    log::print_user_message(&line);
                }
            }
        }
    }
}

impl Drop for ProgressDisplay {
    fn drop(&mut self) {
        if let DisplayKind::Bar(bar) = &self.0 {
            bar.finish_and_clear();
        }
    }
}

/// Decides when a line is due and what it says.
#[derive(Debug)]
struct LineReporter {
    label: &'static str,
    unit: &'static str,
    total: u64,
    done: u64,
    started: Option<Instant>,
    last_line_at: Option<Instant>,
}

impl LineReporter {
    fn new(label: &'static str, unit: &'static str, total: u64) -> Self {
        Self { label, unit, total, done: 0, started: None, last_line_at: None }
    }

    /// The line that is due, if one is. Time starts with the first call.
    fn advance(&mut self, count: u64, now: Instant) -> Option<String> {
        self.done += count;
        let started = *self.started.get_or_insert(now);
        let since = now.saturating_duration_since(self.last_line_at.unwrap_or(started));
        if since < LINE_INTERVAL {
            return None;
        }
        self.last_line_at = Some(now);
        Some(format_line(self.label, self.unit, self.done, self.total, now.saturating_duration_since(started)))
    }
}

/// Formats a line of progress. If `done` exceeds `total`, the total was unknown or a bad estimate, so it is left out,
/// and so is the time left.
fn format_line(label: &str, unit: &str, done: u64, total: u64, elapsed: Duration) -> String {
    let left = total.checked_sub(done);
    let of_total = left.map(|_| format!(" of {}", group_digits(total))).unwrap_or_default();
    let mut parts = vec![format!("{label}: {}{of_total} {unit}", group_digits(done))];
    let seconds = elapsed.as_secs_f64();
    if seconds > 0.0 && done > 0 {
        let rate = done as f64 / seconds;
        parts.push(format!("{}/s", group_digits(rate as u64)));
        parts.extend(left.map(|left| format!("{} s left", group_digits((left as f64 / rate).ceil() as u64))));
    }
    parts.join(", ")
}

/// Digits in groups of three.
fn group_digits(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::with_capacity(digits.len() + digits.len() / 3);
    for (i, digit) in digits.chars().enumerate() {
        if i > 0 && (digits.len() - i).is_multiple_of(3) {
            text.push(' ');
        }
        text.push(digit);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_says_how_far_how_fast_and_how_long() {
        for (done, total, seconds, expected) in [
            (0, 10, 0, "seed: 0 of 10 znodes"),
            (50_000, 2_000_000, 2, "seed: 50 000 of 2 000 000 znodes, 25 000/s, 78 s left"),
            (999, 1000, 999, "seed: 999 of 1 000 znodes, 1/s, 1 s left"),
            (1200, 1000, 1, "seed: 1 200 znodes, 1 200/s"),
            (7, 0, 1, "seed: 7 znodes, 7/s"),
        ] {
            assert_eq!(format_line("seed", "znodes", done, total, Duration::from_secs(seconds)), expected);
        }
    }

    #[test]
    fn lines_come_at_most_every_two_seconds() {
        let start = Instant::now();
        let mut lines = LineReporter::new("seed", "znodes", 1000);
        let due: Vec<u64> =
            (0..100).filter(|i| lines.advance(1, start + Duration::from_millis(100 * i)).is_some()).collect();
        assert_eq!(due, [20, 40, 60, 80]);
    }
}
