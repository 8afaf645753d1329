//! Checks that the controllers refuse requests from users without rights, whichever controllers they are, and however
//! they took over the cluster.

use diagnostics::Failure;
use kafka_common::KafkaError;
use kafka_config::split_address;
use kafka_protocol::messages::{AllocateProducerIdsRequest, BrokerId, UnregisterBrokerRequest};

use super::{MigrationPhase, OnlineMigration};
use crate::interop::controllers_login::{BETWEEN_BROKERS, CallerIdentity};

/// No broker has this id, so an accepted request does no harm.
const NO_BROKER: i32 = 999_999;

impl OnlineMigration<'_> {
    /// Requests what only brokers and operators may, as each kind of stranger, and for comparison as a super user: at the
    /// controllers' own listener, and where ours pass for brokers. Returns how many answers were
    /// judged, and those that are wrong.
    ///
    /// # Errors
    /// There are no certificates for the requests.
    pub(super) async fn probe_strangers(&self, phase: MigrationPhase) -> Result<(usize, Vec<String>), Failure> {
        let leader = self.wait_for_leader(None).await?;
        let controllers = &self.cluster.controllers;
        let unusable = || Failure::failed(format!("an address of controller {leader} has no port"));
        let own = split_address(&controllers.voters.0[&leader]).ok_or_else(unusable)?;
        let has_relay = self.options.one_restart && phase < MigrationPhase::HandedOver;
        let mut judged = 0;
        let mut wrong = Vec::new();
        for caller in [
            CallerIdentity::SuperUser,
            CallerIdentity::WithoutRights,
            CallerIdentity::Impostor,
            CallerIdentity::NotLoggedIn,
        ] {
            let mut judge = |what: &str, answer: Result<i16, Failure>, if_allowed: KafkaError| {
                let expected = match caller {
                    CallerIdentity::SuperUser => Some(if_allowed.code()),
                    CallerIdentity::WithoutRights => Some(KafkaError::ClusterAuthorizationFailed.code()),
                    CallerIdentity::Impostor | CallerIdentity::NotLoggedIn => None,
                };
                judged += 1;
                if answer.as_ref().ok() != expected.as_ref() {
                    let expected = expected.map_or("no answer".to_owned(), |code| format!("error {code}"));
                    wrong.push(format!(
                        "{caller:?} requested {what}: controller {leader} answered {answer:?} instead of {expected}"
                    ));
                }
            };
            let request = UnregisterBrokerRequest::default().with_broker_id(BrokerId(NO_BROKER));
            let answer = self.login.security(caller, &self.controllers_file)?.ask(own, &request, 0).await;
            judge("the removal of a broker", answer.map(|answer| answer.error_code), KafkaError::BrokerIdNotRegistered);
            if has_relay && let Some(security) = self.login.relay_endpoints(caller) {
                let port = split_address(&controllers.relay_address(BETWEEN_BROKERS)?).ok_or_else(unusable)?.1;
                let request = AllocateProducerIdsRequest::default().with_broker_id(BrokerId(NO_BROKER));
                let answer = security?.ask((own.0, port), &request, 0).await;
                judge(
                    "producer ids among the brokers",
                    answer.map(|answer| answer.error_code),
                    KafkaError::StaleBrokerEpoch,
                );
            }
        }
        Ok((judged, wrong))
    }
}
