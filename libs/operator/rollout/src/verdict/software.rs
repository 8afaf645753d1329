//! The rows of the roll call about the clients' software. Pure.

use std::collections::{BTreeMap, BTreeSet};

use checks::{ClientLogin, ClientSoftware, Kafka4Support, predict_kafka_4_support};
use control_protocol::verdict::ClientAnswer::{NotSeen, Served};
use control_protocol::verdict::{NameSample, RollCallRow, RowSubject};
use diagnostics::{Acceptance, Code};

use super::error_class::is_refused_version;
use super::rows::{ClientEvidence, RollCallOccasion};
use crate::port::{ClientCounters, FAILED_LOGIN};
use crate::record::RECORDED_CLIENTS_MAX;

type SoftwareSet<'a> = BTreeSet<&'a ClientSoftware>;

impl ClientEvidence {
    pub(super) fn judge_software(&self, occasion: RollCallOccasion) -> Vec<RollCallRow> {
        let make_row = |answer, mut software: SoftwareSet<'_>, detail: &str| {
            software.retain(|software| !self.is_brokers_software(software));
            let names = software.iter().map(ToString::to_string).collect();
            let mut row = RollCallRow::new(answer, RowSubject::Software, names, detail);
            if answer == NotSeen && occasion == RollCallOccasion::Finalization {
                let things = BTreeSet::from_iter(software.iter().map(|one| format!("{}-{}", one.name, one.version)));
                row.accept = things.iter().map(|thing| Acceptance::new(Code::ClientNotServed, thing)).collect();
            }
            row
        };
        let logged_in = self.list_logged_in_software();
        let served = self.list_served_software();
        let mut rows = vec![make_row(Served, served.clone(), "connected to the new release")];

        let mut faulty = BTreeMap::<_, SoftwareSet<'_>>::new();
        for software in &logged_in {
            if let Some(reason) = self.find_fault_without_trace(software) {
                faulty.entry(reason).or_default().insert(software);
            }
        }
        for (reason, software) in faulty {
            rows.push(make_row(NotSeen, software, &format!("connected, but {reason}, and no broker would show that")));
        }

        let unproven = |software: SoftwareSet<'_>| -> Vec<ClientSoftware> {
            let is_open =
                |software: &&ClientSoftware| !served.contains(software) && !self.earlier.served.contains(software);
            software.into_iter().filter(is_open).cloned().collect()
        };
        let doubtful = self.list_doubtful_software();
        let gone = &self.list_gone_beside_refused_versions() - &self.earlier.served.iter().collect();
        let at_failing_listeners = unproven(doubtful.clone());
        let detail = "at a listener where logins fail, and brokers don't say whose";
        rows.push(make_row(NotSeen, at_failing_listeners.iter().collect(), detail));
        let detail = "came and went at a broker that has refused a version, and brokers don't say whose";
        rows.push(make_row(NotSeen, &gone - &served, detail));

        let mut missing = SoftwareSet::from_iter(self.baseline.software.iter().chain(&self.earlier.seen));
        missing.retain(|software| software.is_named() && !logged_in.contains(software) && !doubtful.contains(software));
        if let RollCallOccasion::Restart(id) = occasion {
            missing.retain(|software| {
                self.baseline.connected.get(&id).is_some_and(|before| before.contains_key(software))
            });
            let detail = format!("connected to broker {id} before its restart, and not since");
            rows.push(make_row(NotSeen, missing, &detail));
        } else {
            let missing = unproven(missing);
            rows.push(make_row(
                NotSeen,
                missing.iter().collect(),
                "has used this cluster, and the new release has not served it",
            ));
            if self.earlier.are_some_left_out {
                let detail = format!("clients beyond the {RECORDED_CLIENTS_MAX} that the record can name");
                let mut row = RollCallRow::new(NotSeen, RowSubject::Other, NameSample::default(), detail);
                if occasion == RollCallOccasion::Finalization {
                    row.accept = vec![Acceptance::new(Code::ClientNotServed, "unrecorded")];
                }
                rows.push(row);
            }
        }
        rows
    }

    /// The software that the new release is known to serve in this attempt.
    pub(super) fn list_served_software(&self) -> SoftwareSet<'_> {
        let gone = self.list_gone_beside_refused_versions();
        let mut served = self.list_logged_in_software();
        served.retain(|software| self.find_fault_without_trace(software).is_none());
        served.retain(|software| !gone.contains(software) || self.earlier.served.contains(software));
        served
    }

    /// The software that has no connection left, and has been at a broker that has newly refused a version. A broker closes the
    /// connection of such a client, and logs only its address.
    fn list_gone_beside_refused_versions(&self) -> SoftwareSet<'_> {
        let mut refused = self.list_new_refusals();
        refused.retain(|kind, _| is_refused_version(kind));
        let mut gone = SoftwareSet::new();
        for broker in self.brokers.values() {
            if refused.keys().any(|kind| broker.total.errors.contains_key(kind)) {
                gone.extend(broker.total.served.iter().filter(|software| self.count_connections(software) == 0));
            }
        }
        gone
    }

    /// What gets no row, because it can't be told from the brokers' own connections.
    pub(super) fn describe_unlisted_software(&self) -> Option<String> {
        let at_new_brokers =
            self.brokers.values().flat_map(|broker| broker.total.served.iter().chain(&broker.total.doubtful));
        let all = self.baseline.software.iter().chain(at_new_brokers);
        let unlisted = all.filter(|software| !software.is_named() || self.is_brokers_software(software));
        let names = Vec::from_iter(BTreeSet::from_iter(unlisted.map(ClientSoftware::describe)));
        if names.is_empty() {
            return None;
        }
        Some(format!("not listed, because the brokers connect like that too: {}", names.join(", ")))
    }

    /// Describes the software at these listeners that may be the one being refused, in two lists with their
    /// headings: that which has lost connections to the migrated brokers, and that which has come and gone, as a job does.
    pub(super) fn describe_suspect_software(&self, listeners: &BTreeSet<String>) -> [(&'static str, Vec<String>); 2] {
        let mut lost = Vec::new();
        let mut gone = Vec::new();
        for software in
            self.list_doubtful_software().into_iter().filter(|software| listeners.contains(&software.listener))
        {
            let before: u64 = self.brokers.keys().filter_map(|id| self.baseline.connected.get(id)?.get(software)).sum();
            let now = self.count_connections(software);
            if now < before {
                lost.push(format!("{} (from {before} to {now})", software.describe()));
            } else if now == 0 {
                gone.push(software.describe());
            }
        }
        [("Software that has lost connections there", lost), ("Software that has come there and gone", gone)]
    }

    fn list_counters(&self) -> impl Iterator<Item = &ClientCounters> {
        self.brokers.values().filter_map(|broker| broker.reading.as_ref().ok()?.counters.as_ref().ok())
    }

    fn count_connections(&self, software: &ClientSoftware) -> u64 {
        let all = self.list_counters().flat_map(|counters| &counters.connections);
        all.filter(|(connected, _)| connected == software).map(|(_, count)| count).sum()
    }

    /// The software that is known to have logged in. At a listener where logins have always failed, as those of a
    /// health check do, an open connection is taken as proof of a login.
    fn list_logged_in_software(&self) -> SoftwareSet<'_> {
        let newly_failing = self.list_new_refusals().remove(FAILED_LOGIN).unwrap_or_default().listeners;
        let mut logged_in = SoftwareSet::new();
        for broker in self.brokers.values() {
            logged_in.extend(&broker.total.served);
            for software in &broker.total.doubtful {
                let with_scram = predict_kafka_4_support(&software.name, &software.version, ClientLogin::Scram);
                let is_suspect =
                    newly_failing.contains(&software.listener) || matches!(with_scram, Kafka4Support::Refused { .. });
                if !is_suspect && self.count_connections(software) > 0 {
                    logged_in.insert(software);
                }
            }
        }
        logged_in
    }

    /// The software that has connected to a listener where some logins fail, and was never seen to get past the login.
    fn list_doubtful_software(&self) -> SoftwareSet<'_> {
        let connected: SoftwareSet<'_> = self.brokers.values().flat_map(|broker| &broker.total.doubtful).collect();
        &connected - &self.list_logged_in_software()
    }

    /// Why this software fails with Kafka 4, if it is known to. No broker would show that: a client that sees that its
    /// request version is unsupported never sends the request, so it fails without a refusal.
    fn find_fault_without_trace(&self, software: &ClientSoftware) -> Option<&'static str> {
        if self.list_counters().any(|counters| counters.release.starts_with("3.")) {
            return None;
        }
        match predict_kafka_4_support(&software.name, &software.version, ClientLogin::None) {
            Kafka4Support::Refused { reason, .. } => Some(reason),
            Kafka4Support::Served | Kafka4Support::NotMeasured => None,
        }
    }

    /// Whether it is the Java client of the old or the new release. Kafka 4 serves both.
    fn is_brokers_software(&self, software: &ClientSoftware) -> bool {
        let new_releases = self.list_counters().map(|counters| &counters.release);
        self.baseline.releases.iter().chain(new_releases).any(|release| software.is_java_of(release))
    }
}
