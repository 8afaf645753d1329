//! Which pod of a StatefulSet can change next, and how. Pure.
//!
//! A StatefulSet has two revisions: the current one, and that of its template. A deleted pod is recreated from the
//! template if its ordinal is at least `partition`, and otherwise from the current revision. Once all pods have the
//! template's revision, it becomes the current one. So only a pod next to the partition can be changed without
//! affecting others.

/// How a pod, or a revision, starts its broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PodLaunch {
    /// As the operator's manifests say.
    Own,
    /// With the new image, and with our script.
    Kraft,
    /// It has parts of both, because the operator's manifests were applied over ours. The broker runs in ZooKeeper
    /// mode.
    Mixed,
}

/// How a StatefulSet's pods, its template and its current revision start their brokers.
#[derive(Debug, Clone)]
pub(super) struct PodLine {
    /// By ordinal.
    pub(super) pods: Vec<PodLaunch>,
    pub(super) template: PodLaunch,
    pub(super) current: PodLaunch,
}

/// The template and the partition that the StatefulSet must have so that the pod `ordinal` changes, and no other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct LineMove {
    pub(super) ordinal: usize,
    pub(super) template: PodLaunch,
    pub(super) partition: usize,
}

impl PodLine {
    /// The next move towards `goal`; `None` if all pods have reached it.
    pub(super) fn plan_move(&self, goal: PodLaunch) -> Option<LineMove> {
        let is_due = |launch: &PodLaunch| *launch != goal;
        // In the middle of a migration the current revision is still the operator's. So a rollback keeps our template, and
        // raises the partition past the lowest migrated pod.
        let is_early_rollback =
            goal == PodLaunch::Own && self.template == PodLaunch::Kraft && self.current == PodLaunch::Own;
        if is_early_rollback {
            let ordinal = self.pods.iter().position(is_due)?;
            return Some(LineMove { ordinal, template: PodLaunch::Kraft, partition: ordinal + 1 });
        }

        // Otherwise the highest pod that is due gets the template, and the partition protects the lower ones that are
        // due.
        let ordinal = self.pods.iter().rposition(is_due)?;
        let partition = self.pods[..ordinal].iter().rposition(is_due).map_or(0, |lower| lower + 1);
        Some(LineMove { ordinal, template: goal, partition })
    }
}

#[cfg(test)]
mod tests {
    use super::PodLaunch::{Kraft, Mixed, Own};
    use super::*;

    /// Does what Kubernetes does, and checks that no other pod would change, whether it is evicted or not.
    fn make_move(line: &mut PodLine, goal: PodLaunch, is_ready: bool) -> Option<usize> {
        let LineMove { ordinal, template, partition } = line.plan_move(goal)?;
        let after_eviction = Vec::from_iter(
            (0..line.pods.len()).map(|ordinal| if ordinal >= partition { template } else { line.current }),
        );
        line.template = template;
        line.pods[ordinal] = goal;
        assert_eq!(after_eviction, line.pods);
        if is_ready && line.pods.iter().all(|pod| *pod == template) {
            line.current = template;
        }
        Some(ordinal)
    }

    #[test]
    fn one_pod_changes_at_a_time_however_often_the_direction_does() {
        for history in 0..1_u32 << 12 {
            let mut line = PodLine { pods: vec![Own; 3], template: Own, current: Own };
            for step in 0..6 {
                let [goes_back, is_ready] = [0, 1].map(|bit| history >> (2 * step + bit) & 1 == 1);
                let goal = if goes_back { Own } else { Kraft };
                // Only a rollback that is called off after its first pod leaves no order in which an eviction changes nothing.
                if goal == Kraft
                    && (line.template, line.current) == (Own, Kraft)
                    && line.pods.iter().filter(|pod| **pod == Own).count() > 1
                {
                    break;
                }
                let is_due = line.pods.iter().any(|pod| *pod != goal);
                assert_eq!(make_move(&mut line, goal, is_ready).is_some(), is_due, "{history:b}");
            }
        }
    }

    #[test]
    fn pods_that_a_chart_has_reverted_are_taken_one_by_one_in_either_direction() {
        let line = PodLine { pods: vec![Own, Mixed, Mixed], template: Mixed, current: Own };
        for goal in [Own, Kraft] {
            assert_eq!(line.plan_move(goal), Some(LineMove { ordinal: 2, template: goal, partition: 2 }));
        }
    }
}
