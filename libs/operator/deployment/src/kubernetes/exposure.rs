//! Judges whether a single failure can take down two controllers, and whether other pods can reach them. Pure.

use std::collections::BTreeSet;

use checks::MachineFault;
use serde_json::{Value, json};

use super::controller_pod::{NODE_KEY, ZONE_KEY};
use super::network_policy::find_unmatched;
use super::{list, text};
use crate::file_names::POD_TEMPLATE_FILE;

const GUIDE: &str = "docs/guides/kubernetes.md";

/// What the API server shows of the controllers' surroundings.
pub(super) struct ControllerSurroundings<'a> {
    /// The template of their pods, with all labels.
    pub(super) template: &'a Value,
    /// Their pods, once they exist.
    pub(super) pods: &'a [Value],
    /// The nodes that those pods run on; `None` without the permission to read nodes.
    pub(super) nodes: Option<&'a [Value]>,
    /// The NetworkPolicies to judge them by.
    pub(super) policies: &'a [Value],
    /// The labels of the brokers' pods.
    pub(super) broker_labels: &'a Value,
}

fn describe_exposure(cause: impl Into<String>, remedy: impl Into<String>) -> MachineFault {
    MachineFault::ControllersExposed { cause: cause.into(), remedy: remedy.into() }
}

impl ControllerSurroundings<'_> {
    /// Whether the scheduler is required to keep the controllers apart by this node label.
    fn is_kept_apart(&self, key: &str) -> bool {
        let spec = &self.template["spec"];
        let required = list(&spec["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]);
        let spread = list(&spec["topologySpreadConstraints"])
            .filter(|constraint| constraint["whenUnsatisfiable"] == "DoNotSchedule" && constraint["maxSkew"] == 1);
        required.chain(spread).any(|rule| rule["topologyKey"] == key)
    }

    /// Judges where the scheduler may put pods that are not on a node yet.
    fn judge_scheduling_rules(&self) -> Option<MachineFault> {
        if self.is_kept_apart(ZONE_KEY) {
            return None;
        }
        let place = if self.is_kept_apart(NODE_KEY) { "a zone" } else { "a node or a zone" };
        Some(describe_exposure(
            format!("two controllers may come to share {place}, and their volumes would keep them there"),
            format!("if you have three of each, require that they are apart in {POD_TEMPLATE_FILE}, as in {GUIDE}"),
        ))
    }

    /// Judges where the pods run, once each is on a node.
    fn judge_placement(&self) -> Option<MachineFault> {
        let remedy = format!("the cluster stops if that fails. Move one of them, as in {GUIDE}");
        let names = BTreeSet::from_iter(self.pods.iter().map(|pod| text(&pod["spec"]["nodeName"])));
        if names.len() < self.pods.len() {
            return Some(describe_exposure("two controllers share a node", remedy));
        }
        let Some(nodes) = self.nodes else {
            let what = "whether two controllers share a zone, because that needs the right to get nodes";
            return Some(MachineFault::NotChecked(what.to_owned()));
        };
        let zones = Vec::from_iter(nodes.iter().filter_map(|node| node["metadata"]["labels"][ZONE_KEY].as_str()));
        if BTreeSet::from_iter(&zones).len() < zones.len() {
            return Some(describe_exposure("two controllers share a zone", remedy));
        }
        if zones.len() < self.pods.len() {
            let what = format!("whether two controllers share a zone, because a node lacks the label {ZONE_KEY}");
            return Some(MachineFault::NotChecked(what));
        }
        None
    }

    fn judge_policies(&self) -> Option<MachineFault> {
        let brokers = json!({"metadata": {"labels": self.broker_labels}});
        let policy = find_unmatched(self.policies, &brokers, self.template)?;
        Some(describe_exposure(
            format!(
                "the NetworkPolicy {} protects the brokers, and none protects the controllers",
                text(&policy["metadata"]["name"])
            ),
            format!("add one for them, as in {GUIDE}"),
        ))
    }

    pub(super) fn judge(&self) -> Vec<MachineFault> {
        let has_pending_pod = self.pods.iter().any(|pod| text(&pod["spec"]["nodeName"]).is_empty());
        let placement = if self.pods.is_empty() || has_pending_pod {
            self.judge_scheduling_rules()
        } else {
            self.judge_placement()
        };
        placement.into_iter().chain(self.judge_policies()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each place is a pod's node, which is empty while the pod is pending, and its zone, which is empty if it has none.
    fn judge(places: &[(&str, &str)], may_read_nodes: bool, selectors: &[Value]) -> String {
        let pods = Vec::from_iter(places.iter().map(|(node, _)| json!({"spec": {"nodeName": node}})));
        let mut nodes = Vec::new();
        for (_, zone) in places {
            let labels = if zone.is_empty() { json!({}) } else { json!({ZONE_KEY: zone}) };
            nodes.push(json!({"metadata": {"labels": labels}}));
        }
        let policies = Vec::from_iter(
            selectors.iter().map(|selector| json!({"spec": {"policyTypes": ["Ingress"], "podSelector": selector}})),
        );
        let surroundings = ControllerSurroundings {
            template: &json!({"metadata": {"labels": {"app": "controller"}}}),
            pods: &pods,
            nodes: may_read_nodes.then_some(&nodes),
            policies: &policies,
            broker_labels: &json!({"app": "broker"}),
        };
        format!("{:?}", surroundings.judge())
    }

    #[test]
    fn controllers_pass_only_if_they_are_seen_to_be_apart_and_protected() {
        let apart = [("n1", "a"), ("n2", "b")];
        let of_brokers = json!({"matchExpressions": [{"key": "app", "operator": "In", "values": ["broker"]}]});
        assert_eq!(judge(&apart, true, &[of_brokers.clone(), json!({})]), "[]");
        assert!(judge(&apart, true, &[of_brokers]).contains("none protects"));
        assert!(judge(&apart, false, &[]).contains("NotChecked"));
        assert!(judge(&[("n1", "a"), ("n2", "a")], true, &[]).contains("share a zone"));
        assert!(judge(&[("n1", "a"), ("n1", "a")], false, &[]).contains("share a node"));
        assert!(judge(&[], true, &[]).contains("may come to share"));
    }

    #[test]
    fn a_node_without_a_zone_is_reported_as_not_checked() {
        assert!(judge(&[("n1", ""), ("n2", "")], true, &[]).contains("NotChecked"));
        assert!(judge(&[("n1", "a"), ("n2", "")], true, &[]).contains("NotChecked"));
        assert!(judge(&[("n1", "a"), ("n2", "a"), ("n3", "")], true, &[]).contains("share a zone"));
    }

    #[test]
    fn pending_pods_are_judged_by_the_scheduling_rules() {
        assert!(judge(&[("", ""), ("", "")], false, &[]).contains("may come to share"));
        assert!(judge(&[("n1", "a"), ("", "")], true, &[]).contains("may come to share"));
    }
}
