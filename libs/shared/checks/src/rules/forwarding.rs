//! The rule for brokers without the forwarding agent, whose clients are sent to the controllers' relays.

use std::collections::{BTreeMap, BTreeSet};

use diagnostics::{Code, Failure, Severity};
use metadata_core::id::NodeId;

use super::machines::machine_subject;
use crate::{
    ClusterFacts, ControllerRoleHolder, Finding, FindingSubject, ForwardingFacts, MachineFacts, MachineFault,
    format_acceptances, refuse,
};

/// `docs/reference/limits.md` has the details.
const COST: &str = "Until the last restart its clients would see a controller as one more broker. Clients with mTLS then can't change topics, \
                    and others fail to now and then. Some fail even to read or to describe topics, such as ruby-kafka, and sarama with Kerberos \
                    or with an ACL for one host";

/// Why the broker on this machine would not get the agent. `None` if it would, or if it could not even be tried,
/// which another blocker reports.
fn find_obstacle(machine: &MachineFacts, forwarding: &ForwardingFacts) -> Option<String> {
    if forwarding.is_forbidden {
        return Some("brokers.forbid_agent is set".to_owned());
    }
    let is_unusable = machine.faults.iter().any(|fault| matches!(fault, MachineFault::Unusable { .. }));
    match &machine.agent_trial {
        Some(Ok(())) => None,
        Some(Err(reason)) => Some(reason.to_string()),
        None if is_unusable => None,
        None => Some("it was not tried".to_owned()),
    }
}

/// The brokers whose clients will be sent to the relays, whether or not the operator has accepted that.
pub fn list_relayed_brokers(facts: &ClusterFacts) -> BTreeSet<NodeId> {
    let Some(forwarding) = &facts.forwarding else { return BTreeSet::new() };
    let relayed = facts.machines.iter().filter(|machine| find_obstacle(machine, forwarding).is_some());
    relayed.filter_map(|machine| machine.broker).collect()
}

/// Whether every broker gets the agent, and gets it again after each restart.
pub(super) fn do_all_keep_agent(facts: &ClusterFacts) -> bool {
    let Some(forwarding) = &facts.forwarding else { return false };
    let brokers = Vec::from_iter(facts.machines.iter().filter(|machine| machine.broker.is_some()));
    let keeps_agent = |machine: &&MachineFacts| {
        find_obstacle(machine, forwarding).is_none() && matches!(machine.agent_service, Some(Ok(())))
    };
    !brokers.is_empty() && brokers.iter().all(keeps_agent)
}

/// The warning for a broker that gets the agent, but whose unit rules out the service that attaches it again.
fn warn_of_loss(machine: &MachineFacts) -> Option<Finding> {
    let why = machine.agent_service.as_ref()?.as_ref().err()?;
    let cause = format!("it would lose the forwarding agent if it restarts by itself, because {why}");
    let remedy = "after such a restart run `zk2kraft migrate --until controllers`, which attaches the agent again";
    let finding = Finding::new(Code::ClientsRelayed, machine_subject(machine), cause, remedy);
    Some(Finding { severity: Severity::Warning, accept: Vec::new(), ..finding })
}

fn report(subject: FindingSubject, obstacle: &str, addresses: &str) -> Finding {
    let cause = format!("it can't have the forwarding agent: {obstacle}. {COST}");
    let remedy = format!(
        "remove that obstacle, as in docs/guides/forwarding-agent.md. Or take migration mode, which restarts each broker twice. Or \
         accept this, and let every client reach {addresses}"
    );
    Finding::new(Code::ClientsRelayed, subject, cause, remedy)
}

pub(super) fn relayed_clients(facts: &ClusterFacts) -> Vec<Finding> {
    let Some(forwarding) = &facts.forwarding else { return Vec::new() };
    let relays = forwarding.relay_addresses.iter();
    let addresses = Vec::from_iter(relays.map(|(listener, all)| format!("{} for {listener}", all.join(", "))));
    let has_taken_over = matches!(facts.zookeeper.traces.role, Some(ControllerRoleHolder::KRaft(_)));

    let mut found = Vec::new();
    for machine in facts.machines.iter().filter(|machine| machine.broker.is_some()) {
        let Some(obstacle) = find_obstacle(machine, forwarding) else {
            found.extend(warn_of_loss(machine));
            continue;
        };
        let mut finding = report(machine_subject(machine), &obstacle, &addresses.join(", and "));
        // After the takeover the quickest way to end the harm is to go on.
        if has_taken_over {
            finding.severity = Severity::Warning;
        }
        found.push(finding);
    }
    found
}

/// Refuses a takeover because these brokers have refused the agent, each for its reason, although its trial had passed.
///
/// # Errors
/// Blocked, unless there are none.
pub fn refuse_relayed_brokers(refusals: &BTreeMap<NodeId, String>) -> Result<(), Failure> {
    let addresses = "the controllers' relays, whose ports are in the plan";
    let found = Vec::from_iter(refusals.iter().map(|(id, reason)| report((*id).into(), reason, addresses)));
    let needed = Vec::from_iter(found.iter().flat_map(|finding| finding.accept.iter().cloned()));
    refuse(&found, "the brokers were not taken over")
        .map_err(|failure| failure.next(format!("to accept it, add {}", format_acceptances(&needed))))
}

#[cfg(test)]
mod tests {
    use diagnostics::MissingFact;

    use super::*;
    use crate::check_all;

    fn describe_cluster(machine: MachineFacts, is_forbidden: Option<bool>) -> ClusterFacts {
        let relay_addresses = BTreeMap::from([("CLIENTS".to_owned(), vec!["c1:9094".to_owned()])]);
        ClusterFacts {
            machines: vec![machine, MachineFacts::new("c1", None)],
            forwarding: is_forbidden.map(|is_forbidden| ForwardingFacts { is_forbidden, relay_addresses }),
            ..ClusterFacts::default()
        }
    }

    #[test]
    fn a_broker_is_relayed_unless_the_agent_is_allowed_and_was_seen_to_work() {
        let untried = MachineFacts::new("b1", Some(NodeId(1)));
        let fit = MachineFacts { agent_trial: Some(Ok(())), ..untried.clone() };
        let unfit = MachineFacts { agent_trial: Some(Err(MissingFact::new("OpenJ9"))), ..untried.clone() };
        let down = untried.clone().with(MachineFault::Unusable { cause: String::new(), remedy: String::new() });
        for (what, machine, is_forbidden, is_relayed) in [
            ("it works", &fit, Some(false), false),
            ("it is forbidden", &fit, Some(true), true),
            ("it is refused", &unfit, Some(false), true),
            ("it was not tried", &untried, Some(false), true),
            ("the broker is down", &down, Some(false), false),
            ("the route has no agent", &unfit, None, false),
        ] {
            let facts = describe_cluster(machine.clone(), is_forbidden);
            let found = relayed_clients(&facts);
            assert_eq!([found.len(), list_relayed_brokers(&facts).len()], [usize::from(is_relayed); 2], "{what}");
            assert!(found.iter().all(|finding| finding.remedy.contains("c1:9094")), "{what}");
        }
    }

    #[test]
    fn it_blocks_only_before_the_takeover_and_unless_it_is_accepted() {
        for (role, accepted, expected) in [
            (ControllerRoleHolder::Broker(NodeId(1)), "CLIENTS_RELAYED:2", Some(Severity::Blocker)),
            (ControllerRoleHolder::Broker(NodeId(1)), "CLIENTS_RELAYED:1", None),
            (ControllerRoleHolder::KRaft(NodeId(3000)), "", Some(Severity::Warning)),
        ] {
            let mut facts = describe_cluster(MachineFacts::new("b1", Some(NodeId(1))), Some(true));
            facts.zookeeper.traces.role = Some(role);
            facts.accepted = accepted.parse().unwrap();
            let found = check_all(&facts).into_iter().find(|finding| finding.code == Code::ClientsRelayed);
            assert_eq!(found.map(|finding| finding.severity), expected, "{accepted}");
        }
    }

    #[test]
    fn a_broker_keeps_the_agent_only_with_its_service_and_a_unit_that_rules_that_out_is_a_warning() {
        let fit = MachineFacts { agent_trial: Some(Ok(())), ..MachineFacts::new("b1", Some(NodeId(1))) };
        for (agent_service, severity, keeps_agent) in [
            (Some(Ok(())), None, true),
            (Some(Err(MissingFact::new("DynamicUser"))), Some(Severity::Warning), false),
            (None, None, false),
        ] {
            let facts = describe_cluster(MachineFacts { agent_service, ..fit.clone() }, Some(false));
            let found = check_all(&facts).into_iter().find(|finding| finding.code == Code::ClientsRelayed);
            assert_eq!((found.map(|finding| finding.severity), do_all_keep_agent(&facts)), (severity, keeps_agent));
            assert!(list_relayed_brokers(&facts).is_empty());
        }
    }

    #[test]
    fn a_relay_without_the_clients_address_is_only_a_note_if_every_broker_keeps_the_agent() {
        let machine = MachineFacts {
            agent_trial: Some(Ok(())),
            agent_service: Some(Ok(())),
            ..MachineFacts::new("b1", Some(NodeId(1)))
        };
        let settings = kafka_wire::client::BrokerSettings::of([
            ("listeners", "PLAINTEXT://:9092,CLIENTS://:9094"),
            ("advertised.listeners", "PLAINTEXT://b1:9092,CLIENTS://balancer:19001"),
        ]);
        for (is_forbidden, expected) in [(false, Severity::Note), (true, Severity::Warning)] {
            let mut facts = describe_cluster(machine.clone(), Some(is_forbidden));
            facts.brokers.settings.insert(NodeId(1), settings.clone());
            facts.controllers.relays.insert("CLIENTS".to_owned(), kafka_config::SecurityProtocol::PLAINTEXT);
            let found = check_all(&facts).into_iter().find(|finding| finding.code == Code::RelayUntranslated);
            assert_eq!(found.map(|finding| finding.severity), Some(expected), "{is_forbidden}");
        }
    }
}
