//! The service at a relay for a listener whose clients the brokers name with a principal builder of their own.

use std::net::IpAddr;
use std::sync::Arc;

use async_trait::async_trait;
use decisions::named_users::as_login;
use kafka_common::KafkaError;
use kafka_wire::server::{HostBan, ListenerRefusal, Request, RequestCaller, RequestHandler, Response, error_response};

use super::BrokerService;

/// Never treats a client as the user named like its login, because the builder may give that name to another client.
pub(super) struct LoginService(pub(super) Arc<BrokerService>);

fn with_login_principal(caller: &RequestCaller) -> RequestCaller {
    RequestCaller { principal: as_login(&caller.principal), ..caller.clone() }
}

#[async_trait]
impl RequestHandler for LoginService {
    async fn answer(&self, caller: &RequestCaller, request: Request, version: i16) -> Response {
        match request {
            // It needs no right, and a broker would take the token's owner for the user of that name.
            Request::CreateDelegationToken(_) => {
                let answer = error_response(&request, KafkaError::DelegationTokenRequestNotAllowed, version);
                self.0.note_answer(&with_login_principal(caller), &request, version, &answer);
                answer
            }
            request => self.0.answer(&with_login_principal(caller), request, version).await,
        }
    }

    fn has_cluster_action(&self, caller: &RequestCaller) -> bool {
        self.0.has_cluster_action(&with_login_principal(caller))
    }

    async fn find_ban(&self, address: IpAddr, is_relay: bool) -> Option<HostBan> {
        self.0.find_ban(address, is_relay).await
    }

    fn note_refusal(&self, refusal: ListenerRefusal) {
        self.0.note_refusal(refusal);
    }
}
