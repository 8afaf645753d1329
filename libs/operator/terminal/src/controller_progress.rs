//! Shows the progress of a controller's work.

use std::pin::pin;

use control_protocol::RequestProgress;
use tokio::sync::mpsc;

use crate::{ProgressDisplay, Shell};

/// A progress bar that appears with the first report from the controller.
pub struct ShownProgress<'a> {
    shell: &'a Shell,
    label: &'static str,
    unit: &'static str,
    bar: Option<ProgressDisplay>,
    done: u64,
}

impl<'a> ShownProgress<'a> {
    /// Shows nothing yet. `label` names the work, `unit` what is counted.
    pub fn new(shell: &'a Shell, label: &'static str, unit: &'static str) -> Self {
        Self { shell, label, unit, bar: None, done: 0 }
    }

    /// Applies a report. A late or duplicate one does not move the bar back.
    pub fn update(&mut self, progress: &RequestProgress) {
        let Self { shell, label, unit, .. } = *self;
        let total = progress.total.unwrap_or_default();
        let bar = self.bar.get_or_insert_with(|| shell.progress(label, unit, total));
        bar.advance(progress.done.saturating_sub(self.done));
        self.done = self.done.max(progress.done);
    }

    /// How much is done, according to the reports.
    pub fn done(&self) -> u64 {
        self.done
    }
}

/// Runs `work`, and shows its reports meanwhile.
pub async fn show_while<T>(
    work: impl Future<Output = T>,
    mut reports: mpsc::Receiver<RequestProgress>,
    mut shown: ShownProgress<'_>,
) -> T {
    let mut work = pin!(work);
    loop {
        tokio::select! {
            biased;
            done = &mut work => return done,
            Some(report) = reports.recv() => shown.update(&report),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn work_is_done_while_its_reports_are_heard() {
        let shell = Shell::new("test", true);
        let (reporter, reports) = mpsc::channel(16);
        // More than the channel holds, because the work must not wait for the listener.
        let work = async {
            for done in 0..100 {
                drop(reporter.try_send(RequestProgress { done, total: Some(100), unit: "changes".to_owned() }));
                tokio::task::yield_now().await;
            }
            7
        };
        assert_eq!(show_while(work, reports, ShownProgress::new(&shell, "x", "changes")).await, 7);
        let mut shown = ShownProgress::new(&shell, "x", "changes");
        for (done, expected) in [(5, 5), (3, 5), (9, 9)] {
            shown.update(&RequestProgress { done, total: None, unit: "changes".to_owned() });
            assert_eq!(shown.done(), expected);
        }
    }
}
