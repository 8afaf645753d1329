//! The rows of the roll call about the clients' software. Pure.

use std::collections::{BTreeMap, BTreeSet};

use checks::{ClientLogin, ClientSoftware, Kafka4Support, predict_kafka_4_support};
use control_protocol::verdict::ClientAnswer::{NotSeen, Served};
use control_protocol::verdict::{RollCallRow, RowSubject};

use super::rows::{ClientEvidence, RollCallOccasion};
use crate::port::{ClientCounters, FAILED_LOGIN};

type SoftwareSet<'a> = BTreeSet<&'a ClientSoftware>;

impl ClientEvidence {
    pub(super) fn judge_software(&self, occasion: RollCallOccasion) -> Vec<RollCallRow> {
        let make_row = |answer, software: SoftwareSet<'_>, detail: &str| {
            let names = software.iter().map(|software| self.name_software(software)).collect();
            RollCallRow::new(answer, RowSubject::Software, names, detail)
        };
        let logged_in = self.list_logged_in_software();
        let doubtful = self.list_doubtful_software();

        let mut served = SoftwareSet::new();
        let mut faulty = BTreeMap::<_, SoftwareSet<'_>>::new();
        for software in &logged_in {
            match self.find_fault_without_trace(software) {
                Some(reason) => faulty.entry(reason).or_default().insert(software),
                None => served.insert(software),
            };
        }

        let mut rows = vec![make_row(Served, served, "connected to the new release")];
        for (reason, software) in faulty {
            rows.push(make_row(NotSeen, software, &format!("connected, but {reason}, and no broker would show that")));
        }
        rows.push(make_row(NotSeen, doubtful.clone(), "at a listener where logins fail, and brokers don't say whose"));

        let (named, unnamed): (SoftwareSet<'_>, _) =
            self.baseline.software.iter().partition(|software| software.is_named());
        let mut missing = &named - &doubtful;

        if let RollCallOccasion::Restart(id) = occasion {
            missing.retain(|software| {
                self.baseline.connected.get(&id).is_some_and(|before| before.contains_key(software))
            });
            if let Some(broker) = self.brokers.get(&id) {
                missing.retain(|software| {
                    !broker.total.served.contains(software) && !broker.total.doubtful.contains(software)
                });
            }
            rows.push(make_row(
                NotSeen,
                missing,
                &format!("connected to broker {id} before its restart, and not since"),
            ));
        } else {
            rows.push(make_row(NotSeen, &missing - &logged_in, "connected to the old release, and not to the new one"));
            rows.push(make_row(NotSeen, unnamed, "it can't be tracked unless it is refused, and may be the brokers"));
        }
        rows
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

    fn name_software(&self, software: &ClientSoftware) -> String {
        if self.baseline.releases.iter().any(|release| software.is_java_of(release)) {
            format!("{software} (perhaps the old brokers)")
        } else if self.list_counters().any(|counters| software.is_java_of(&counters.release)) {
            format!("{software} (perhaps the new brokers)")
        } else {
            software.to_string()
        }
    }
}
