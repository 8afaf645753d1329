//! What a change board reads first: from where to where, what clients will notice, and when to abort.

use std::collections::BTreeSet;

use diagnostics::{Code, counted};
use metadata_core::foreign_text::abbreviate_list;
use rollout::wording::ADMIN_CLIENTS;

use super::steps::{PAUSE_IN_TESTS, format_minutes};
use super::{RunbookFacts, RunbookStep, RunbookSummary};

/// The findings that say something about what clients will notice.
pub(super) const CODES_ABOUT_CLIENTS: [Code; 8] = [
    Code::TooFewReplicas,
    Code::NamedUsersOnly,
    Code::ClientUnsupported,
    Code::OldClients,
    Code::ClientsUnknown,
    Code::ClientsCounted,
    Code::OffsetsFormat,
    Code::TopicsAutoCreated,
];

/// How many topics or clients a sentence names.
const NAMED_MAX: usize = 3;

impl RunbookFacts {
    pub(super) fn summarize(&self, steps: &[RunbookStep]) -> RunbookSummary {
        RunbookSummary {
            from: self.describe_origin(),
            to: self.describe_destination(steps),
            clients: self.list_client_effects(),
            abort: self.describe_abort(),
        }
    }

    fn describe_origin(&self) -> String {
        let releases = Vec::from_iter(self.releases.iter().map(ToString::to_string));
        let release = if releases.is_empty() { "An unknown release".to_owned() } else { releases.join(" and ") };
        let brokers = counted(self.racks.len() + self.down_brokers.len(), "broker");
        format!("{release} in ZooKeeper mode, on {brokers}.")
    }

    fn describe_destination(&self, steps: &[RunbookStep]) -> String {
        let release = match &self.new_release {
            Some(version) => format!("Kafka {version}"),
            None => "A release that was not inspected yet,".to_owned(),
        };
        let controllers = match &self.choices.file {
            Some(file) => format!(", with its controllers on {}", file.controllers.hosts.join(", ")),
            None => String::new(),
        };
        let restarts = counted(self.plan_upgrades().len() as u64 + self.count_rolls(), "restart");
        let window = format_minutes(steps.iter().map(|step| step.minutes).sum());
        format!(
            "{release} in KRaft mode{controllers}. That takes {restarts} of each broker, and a window of about {window}."
        )
    }

    /// How often the migration restarts each broker. A rollback after the last one takes as many restarts.
    fn count_rolls(&self) -> u64 {
        if self.choices.migration_mode { 2 } else { 1 }
    }

    fn describe_abort(&self) -> String {
        let time = format_minutes(self.count_rolls() * self.estimate_roll_minutes());
        format!(
            "If `zk2kraft status` reports harmed clients, or a restarted broker does not get back in sync, and you can't fix the \
             cause at once: run `zk2kraft rollback`. It takes up to about {time}. There is no way back to ZooKeeper after the \
             stage `finalize`."
        )
    }

    fn has_finding(&self, code: Code) -> bool {
        self.client_findings.iter().any(|finding| finding.code == code)
    }

    /// What the findings with this code are about; `None` if there are none.
    fn name_subjects(&self, code: Code) -> Option<String> {
        let findings = self.client_findings.iter().filter(|finding| finding.code == code);
        let subjects = BTreeSet::from_iter(findings.map(|finding| &finding.subject));
        if subjects.is_empty() { None } else { Some(abbreviate_list(&subjects, NAMED_MAX, subjects.len())) }
    }

    fn list_client_effects(&self) -> Vec<String> {
        let restarts = match self.name_subjects(Code::TooFewReplicas) {
            Some(topics) => format!("An outage of {topics} while a broker with one of its replicas restarts."),
            None => format!("The same as in any rolling restart; {PAUSE_IN_TESTS}."),
        };
        let mut effects =
            vec![restarts, "New topics and leader elections wait during the takeover and the hand-over.".to_owned()];
        effects.extend(self.list_refusals());
        if self.are_clients_relayed() {
            effects.push(ADMIN_CLIENTS.to_owned());
        }

        let others = [
            (Code::NamedUsersOnly, "Until the hand-over, only the users that you have named can change topics."),
            (
                Code::OffsetsFormat,
                "Older lag monitors that read `__consumer_offsets`, such as Burrow and KMinion, stop working unless they are upgraded.",
            ),
            (
                Code::TopicsAutoCreated,
                "A consumer of kafkajs fails if it subscribes to a topic that does not exist yet.",
            ),
        ];
        for (code, effect) in others {
            if self.has_finding(code) {
                effects.push(effect.to_owned());
            }
        }
        effects
    }

    /// Which clients Kafka 4 will refuse, and how much of that is known.
    fn list_refusals(&self) -> Vec<String> {
        let mut refusals = Vec::new();
        if let Some(software) = self.name_subjects(Code::ClientUnsupported) {
            refusals.push(format!("Unless it is upgraded, this software fails at each restarted broker: {software}."));
        }
        if self.has_finding(Code::OldClients) {
            refusals.push("Clients that still send old versions of requests fail at each restarted broker.".to_owned());
        }
        if self.has_finding(Code::ClientsUnknown) {
            refusals.push(
                "Kafka 4 refuses old clients, and it is not known whether every broker is free of them.".to_owned(),
            );
        }

        if refusals.is_empty() && !self.goes_to_3_9 {
            let coverage = if self.has_finding(Code::ClientsCounted) {
                "No client that Kafka 4 refuses was found. One that has not run since the brokers started is not covered."
            } else {
                "Kafka 4 refuses old clients, and they have not been looked for yet."
            };
            refusals.push(coverage.to_owned());
        }
        refusals
    }
}
