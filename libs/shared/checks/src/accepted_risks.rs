//! What the operator has decided to live with. The rules don't report it, but others must be able to judge it.

use std::collections::BTreeSet;

use diagnostics::{Acceptance, AcceptedFindings};
use kafka_config::cluster_settings::ACCEPT_PREFIX;
use kafka_config::controller_config::keys;
use metadata_core::foreign_text::PrintableText;
use serde::Serialize;

use crate::rules::apply_all_rules;
use crate::{ClusterFacts, Finding, summarize_subjects};

/// One decision of the operator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct AcceptedRisk {
    /// `CODE:THING` as the operator has written it, or the key of a setting in the controllers' file.
    pub name: String,
    /// What it lets pass, in general.
    pub meaning: String,
    /// The blockers that it lets pass now. There are none for a setting, or for something that can only happen later.
    pub findings: Vec<Finding>,
}

impl AcceptedRisk {
    /// One line for a terminal.
    pub fn text(&self) -> String {
        let subjects = BTreeSet::from_iter(self.findings.iter().map(|finding| &finding.subject));
        let line = format!("accepted {}  {}", self.name, summarize_subjects(&subjects));
        PrintableText(line.trim_end()).to_string()
    }
}

/// Every acceptance, and every setting of the controllers that makes a rule pass on the operator's word.
pub fn list_accepted_risks(facts: &ClusterFacts) -> Vec<AcceptedRisk> {
    let has_acceptances = facts.accepted.iter().next().is_some();
    let mut accepted = if has_acceptances { apply_all_rules(facts) } else { Vec::new() };
    accepted.retain(|finding| finding.is_accepted(&facts.accepted));
    accepted.sort_unstable();
    accepted.dedup();

    let describe = |acceptance: &Acceptance| {
        let alone = AcceptedFindings::from_iter([acceptance.clone()]);
        let is_covered = |finding: &&Finding| finding.accept.iter().any(|needed| alone.includes(needed));
        AcceptedRisk {
            name: acceptance.to_string(),
            meaning: acceptance.code().meaning().to_owned(),
            findings: accepted.iter().filter(is_covered).cloned().collect(),
        }
    };
    facts.accepted.iter().map(describe).chain(list_in_settings(facts)).collect()
}

fn list_in_settings(ClusterFacts { controllers, accepted, .. }: &ClusterFacts) -> Vec<AcceptedRisk> {
    let mut risks = Vec::new();
    let mut add = |name: &str, meaning: String| {
        risks.push(AcceptedRisk { name: name.to_owned(), meaning, findings: Vec::new() });
    };
    for key in controllers.file.cluster.summary().keys() {
        if let Some(setting) = key.strip_prefix(ACCEPT_PREFIX) {
            add(key, format!("from the takeover on, the controllers need not apply the brokers' `{setting}`"));
        }
    }

    let firewalled = Vec::from_iter(controllers.firewalled.iter().map(String::as_str).filter(|name| !name.is_empty()));
    if !firewalled.is_empty() {
        let names = firewalled.join(", ");
        let meaning = format!(
            "a firewall is said to protect the controllers as it does {names} at the brokers. That was not tested"
        );
        add(keys::FIREWALLED_LISTENERS, meaning);
    }

    // With `zk2kraft.toml` this setting only repeats an acceptance.
    let code = diagnostics::Code::NamedUsersOnly;
    if controllers.accepts_named_users && !accepted.mentions(code) {
        add(keys::NAMED_USERS_ONLY, code.meaning().to_owned());
    }
    risks
}

#[cfg(test)]
mod tests {
    use diagnostics::MissingFact;
    use kafka_wire::client::BrokerSettings;
    use metadata_core::id::NodeId;

    use super::*;
    use crate::{MachineFacts, check_all};

    #[test]
    fn each_decision_is_listed_with_the_blockers_that_it_hides() {
        let unread = |id| MachineFacts {
            requests: Some(Err(MissingFact::new("no JMX"))),
            ..MachineFacts::new("b", Some(NodeId(id)))
        };
        let mut facts = ClusterFacts { machines: [1, 10, 2].map(unread).into(), ..ClusterFacts::default() };
        assert_eq!(list_accepted_risks(&facts), []);

        facts.accepted = "CLIENTS_UNKNOWN:1*,MESSAGES_LOST:*".parse().unwrap();
        facts.controllers.file = BrokerSettings::of([("zk2kraft.accept.num.partitions", "true")]);
        facts.controllers.firewalled = ["PLAINTEXT".to_owned()].into();
        let expected = [
            "accepted CLIENTS_UNKNOWN:1*  broker 1, broker 10",
            "accepted MESSAGES_LOST:*",
            "accepted zk2kraft.accept.num.partitions",
            "accepted zk2kraft.firewalled.listeners",
        ];
        assert_eq!(Vec::from_iter(list_accepted_risks(&facts).iter().map(AcceptedRisk::text)), expected);
        assert_eq!(Vec::from_iter(check_all(&facts).iter().map(Finding::format_code)), ["CLIENTS_UNKNOWN:2"]);
    }
}
