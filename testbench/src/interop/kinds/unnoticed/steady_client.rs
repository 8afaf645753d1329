//! A client without retries that runs all the time. It asks the controller whether a topic could be created.

use std::cell::{Cell, RefCell};
use std::convert::Infallible;
use std::time::Duration;

use cluster::ScenarioRun;
use tokio::time::sleep;

use super::clients::{AdminClients, OK};
use super::secured::TOPIC_PREFIX;

const PAUSE: Duration = Duration::from_millis(300);

/// What any rolling restart causes, by the first word of the attempt's line: a broker stops or starts, and the role of
/// the controller passes to another broker.
pub(super) const AT_RESTART: &[&str] = &["unavailable", "no-controller"];
pub(super) const AT_TRIAL: &[&str] = &["not-controller", "no-controller"];
pub(super) const AT_ROLLBACK: &[&str] = &["unavailable", "not-controller", "no-controller"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum AttemptEnd {
    Succeeded,
    Tolerated,
    Failed,
}

fn judge(line: &str, tolerated: &[&str]) -> AttemptEnd {
    match line.split(' ').next().unwrap_or_default() {
        OK => AttemptEnd::Succeeded,
        kind if tolerated.contains(&kind) => AttemptEnd::Tolerated,
        _ => AttemptEnd::Failed,
    }
}

pub(super) struct SteadyClient<'a> {
    clients: &'a AdminClients<'a>,
    stage: RefCell<String>,
    tolerated: Cell<&'static [&'static str]>,
    avoided: Cell<Option<usize>>,
    /// How each attempt has ended, and its description.
    ends: RefCell<Vec<(AttemptEnd, String)>>,
}

impl<'a> SteadyClient<'a> {
    pub(super) fn new(clients: &'a AdminClients<'a>) -> Self {
        let tolerated = Cell::default();
        Self { clients, stage: RefCell::default(), tolerated, avoided: Cell::new(None), ends: RefCell::default() }
    }

    /// From now on only these errors are tolerated.
    pub(super) fn begin(&self, stage: &str, tolerated: &'static [&'static str]) {
        self.stage.replace(stage.to_owned());
        self.tolerated.set(tolerated);
    }

    /// No attempt begins at this broker. Without systemd, its new process lacks the agent until a command attaches it.
    pub(super) fn avoid(&self, broker: Option<usize>) {
        self.avoided.set(broker);
    }

    /// Goes through one broker after the other, until it is dropped.
    pub(super) async fn keep_trying(&self) -> Infallible {
        let topic = format!("{TOPIC_PREFIX}planned");
        loop {
            for broker in 0..self.clients.brokers.cluster.brokers.len() {
                if self.avoided.get() == Some(broker) {
                    continue;
                }
                let at_start = self.tolerated.get();
                let line = match self.clients.attempt(("terraform-plan", "scram"), &[broker], &topic).await {
                    Ok(lines) => lines.concat(),
                    Err(failure) => format!("failed {failure}"),
                };
                let end = judge(&line, &[at_start, self.tolerated.get()].concat());
                let description = format!("{}, through broker {broker}: {line}", self.stage.borrow());
                if end != AttemptEnd::Succeeded {
                    self.clients.brokers.cluster.run.transcribe(format_args!("{end:?}: {description}"));
                }
                self.ends.borrow_mut().push((end, description));
                sleep(PAUSE).await;
            }
        }
    }

    pub(super) fn check(&self, run: &ScenarioRun) {
        let ends = self.ends.borrow();
        let count = |wanted: AttemptEnd| ends.iter().filter(|(end, _)| *end == wanted).count();
        let [succeeded, tolerated, failed] =
            [AttemptEnd::Succeeded, AttemptEnd::Tolerated, AttemptEnd::Failed].map(count);
        let first = ends.iter().find(|(end, _)| *end == AttemptEnd::Failed).map(|(_, description)| description);
        run.check(
            "a client without retries meets only the errors of a plain rolling restart",
            succeeded > 0 && failed == 0,
            format_args!("{succeeded} succeeded, {tolerated} met such errors, {failed} others; the first: {first:?}"),
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_is_tolerated_only_where_a_rolling_restart_causes_it_too() {
        let cases: [(&str, &[&str], AttemptEnd); 7] = [
            ("ok", &[], AttemptEnd::Succeeded),
            ("unavailable EOF", &[], AttemptEnd::Failed),
            ("unavailable EOF", AT_RESTART, AttemptEnd::Tolerated),
            ("not-controller x", AT_RESTART, AttemptEnd::Failed),
            ("not-controller x", AT_TRIAL, AttemptEnd::Tolerated),
            ("failed at the firewall: unavailable", AT_ROLLBACK, AttemptEnd::Failed),
            ("", AT_ROLLBACK, AttemptEnd::Failed),
        ];
        for (line, tolerated, expected) in cases {
            assert_eq!(judge(line, tolerated), expected, "{line} with {tolerated:?}");
        }
    }
}
