//! A runbook in words.

use super::{HALF_WAY, Need, Restart, Runbook, State, Step, When};

/// When steps are due, their heading, and the steps with their numbers.
type Part<'a> = (When, String, Vec<(usize, &'a Step)>);

impl Runbook {
    /// The steps with their numbers, under a heading for each time at which they are due.
    pub(crate) fn parts(&self) -> [Part<'_>; 3] {
        let headings =
            [(When::Before, "Days before"), (When::Night, "The night"), (When::Afterwards, "When you are sure")];
        headings.map(|(when, heading)| {
            let steps: Vec<_> = (1..).zip(&self.steps).filter(|(_, step)| step.when == when).collect();
            let heading = match steps.iter().map(|(_, step)| step.minutes).sum() {
                0 => heading.to_owned(),
                minutes => format!("{heading}: about {} to go", in_hours(minutes)),
            };
            (when, heading, steps)
        })
    }

    /// The runbook for a terminal. A step that lies behind has only its first line.
    pub fn lines(&self) -> Vec<String> {
        let mut lines: Vec<_> = self.needs.iter().map(|Need { thing, what }| format!("{thing}: {what}")).collect();
        for (when, heading, steps) in self.parts() {
            lines.extend([String::new(), heading]);
            for (number, step) in steps {
                lines.push(format!("{} {number}. {}", step.state.mark(), step.what));
                if step.is_ahead() {
                    lines.extend(step.notes().map(|(name, text)| format!("       {name}: {text}")));
                    lines.extend(step.commands.iter().map(|command| format!("       $ {command}")));
                }
            }
            if when == When::Night {
                lines.extend(self.restarts.iter().map(|restart| format!("       {}", restart.line())));
                lines.push(format!("       {HALF_WAY}"));
            }
        }
        lines.extend([String::new(), State::LEGEND.to_owned()]);
        lines
    }
}

impl Step {
    /// Whether there is still something to type.
    pub(crate) fn is_ahead(&self) -> bool {
        self.state != State::Done && !self.commands.is_empty()
    }

    /// What to know before it, each with a name.
    pub(crate) fn notes(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let notes = [("only if", &self.requires[..]), ("clients notice", self.clients), ("way back", &self.back)];
        notes.into_iter().filter(|(_, text)| !text.is_empty())
    }
}

impl Restart {
    pub(crate) fn line(&self) -> String {
        let ids: Vec<_> = self.brokers.iter().map(ToString::to_string).collect();
        let plural = if ids.len() == 1 { "" } else { "s" };
        format!("{} broker{plural} {}: {}", self.state.mark(), ids.join(", "), self.remark)
    }
}

impl State {
    pub(crate) const LEGEND: &str = "[x] done   [ ] to do   [!] blocked   [?] can't be seen from here";

    pub(crate) fn mark(self) -> &'static str {
        match self {
            Self::Done => "[x]",
            Self::Open => "[ ]",
            Self::Blocked => "[!]",
            Self::Unknown => "[?]",
        }
    }
}

/// Minutes in words, for example `5 h 20 min`.
pub(crate) fn in_hours(minutes: u64) -> String {
    match (minutes / 60, minutes % 60) {
        (0, minutes) => format!("{minutes} min"),
        (hours, 0) => format!("{hours} h"),
        (hours, minutes) => format!("{hours} h {minutes} min"),
    }
}
