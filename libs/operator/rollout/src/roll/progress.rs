//! What a roll prints about the brokers that it has restarted.

use std::collections::BTreeSet;

use control_protocol::roll::{ListenerOutcome, RollReport};
use diagnostics::format_duration;
use metadata_core::id::NodeId;
use metadata_core::message_code::MessageCode;
use tokio::time::Instant;

use super::RollGoal;
use super::pace::RestartPace;
use super::situation::RollSituation;
use crate::port::OperatorConsole;
use crate::wording::name_brokers_with_verb;

/// The times of one roll, and what it has printed. No decision depends on them.
pub(super) struct RollProgress<'a> {
    console: &'a dyn OperatorConsole,
    /// When the first broker of the present turn was stopped.
    stopped_at: Instant,
    /// When a broker last came back. A turn is timed from here, so that the pace includes the checks between two
    /// brokers.
    pub(super) last_return: Option<Instant>,
    pace: RestartPace,
    /// The listeners whose new certificates were announced.
    new_certificates: BTreeSet<(NodeId, String)>,
}

impl<'a> RollProgress<'a> {
    pub(super) fn new(console: &'a dyn OperatorConsole) -> Self {
        Self {
            console,
            stopped_at: Instant::now(),
            last_return: None,
            pace: RestartPace::default(),
            new_certificates: BTreeSet::new(),
        }
    }

    pub(super) fn begin_turn(&mut self) {
        self.stopped_at = Instant::now();
    }

    /// Warns once of each listener that has another certificate than before its broker's restart.
    pub(super) fn warn_of_new_certificates(&mut self, report: &RollReport) {
        for (id, broker) in &report.brokers {
            for (listener, outcome) in broker.listeners.iter().flatten() {
                if *outcome == ListenerOutcome::NewCertificate && self.new_certificates.insert((*id, listener.clone()))
                {
                    self.console.print_event(&format!(
                        "WARNING: listener {listener} of broker {id} presents another certificate than before the \
                         restart: check that its clients trust it"
                    ));
                }
            }
        }
    }

    /// Prints that these brokers are back, and how many more this run will restart.
    pub(super) fn announce_return(&mut self, ids: &BTreeSet<NodeId>, situation: &RollSituation) {
        let turn_began = self.last_return.replace(Instant::now()).unwrap_or(self.stopped_at);
        self.pace.add(ids.len(), turn_began.elapsed());

        let remaining = situation.list_remaining().len();
        let estimate = self
            .pace
            .estimate_time_left(remaining)
            .map(|time| format!("; {remaining} to go, in {} at this pace", format_duration(time)));
        let time = format_duration(self.stopped_at.elapsed());
        self.console.print_event(&format!(
            "{} back after {time}{}",
            name_brokers_with_verb(ids),
            estimate.unwrap_or_default()
        ));
        for id in ids {
            self.console.announce(&MessageCode::BrokerBack.about(id));
        }

        let as_before =
            situation.cluster.report.select(|broker| broker.listeners.is_some() && !broker.has_worse_listener());
        if situation.goal == RollGoal::Kraft && !ids.is_subset(&as_before) {
            self.console.print_event(
                "the listeners were not compared, because the active controller did not see them before the restart",
            );
        }
    }
}
