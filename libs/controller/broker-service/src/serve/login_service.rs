//! The service at a relay listener where the brokers use a custom principal builder, which we can't run.

use std::net::IpAddr;
use std::sync::Arc;

use async_trait::async_trait;
use decisions::named_users::as_login;
use kafka_common::KafkaError;
use kafka_wire::server::{HostBan, ListenerRefusal, Request, RequestCaller, RequestHandler, Response, error_response};

use super::BrokerService;

/// Identifies a client only by its login. It is never treated as the user of the same name, because the brokers'
/// principal builder may give that name to another client.
pub(super) struct LoginService(pub(super) Arc<BrokerService>);

fn with_login_principal(caller: &RequestCaller) -> RequestCaller {
    RequestCaller { principal: as_login(&caller.principal), ..caller.clone() }
}

#[async_trait]
impl RequestHandler for LoginService {
    async fn answer(&self, caller: &RequestCaller, request: Request, version: i16) -> Response {
        match request {
            // Creating a token needs no permission, and brokers would take its owner for the user of that name.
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
