//! A controller's own login at a broker.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::SystemTime;

use parking_lot::{Mutex, MutexGuard};
use rskrb5::client::{Principal, TgsRepSession};
use rskrb5::spnego::{
    CONTEXT_FLAG_INTEG, CONTEXT_FLAG_MUTUAL, GSS_TOKEN_FLAG_ACCEPTOR_SUBKEY, InitiatorContext, InitiatorContextOptions,
    Krb5MechToken, init_sec_context,
};

use super::accept::MUTUAL_REQUIRED;
use super::keys::{KeytabPrincipal, NAME_TYPE, format_principal};
use super::wrap::SecurityContext;
use super::{KerberosError, KeytabLogin, kdc};
use crate::error::ChannelError;

/// The client's side of logins.
pub(crate) struct LoginInitiator {
    keys: Arc<KeytabPrincipal>,
    /// Kafka's `sasl.kerberos.service.name`.
    service: String,
    /// The last ticket for each host.
    tickets: Mutex<BTreeMap<String, TgsRepSession>>,
}

/// Shows no tickets.
impl fmt::Debug for LoginInitiator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Initiator").field("principal", &format_principal(&self.keys.principal)).finish_non_exhaustive()
    }
}

impl LoginInitiator {
    pub(crate) fn new(login: &KeytabLogin, service: &str) -> Result<Self, KerberosError> {
        let keys = KeytabPrincipal::of(login)?;
        // Fail now, and not at the first login, if `krb5.conf` names no KDC.
        kdc::addresses(&keys)?;
        Ok(Self { keys: Arc::new(keys), service: service.to_owned(), tickets: Mutex::default() })
    }

    fn tickets(&self) -> MutexGuard<'_, BTreeMap<String, TgsRepSession>> {
        self.tickets.lock()
    }

    /// The first message for the service at `host`. Asks the KDC unless the last ticket is still good.
    pub(crate) async fn begin(&self, host: &str) -> Result<(Vec<u8>, PendingLogin), ChannelError> {
        let known = self.tickets().get(host).filter(|ticket| is_fresh(ticket, SystemTime::now())).cloned();
        let ticket = match known {
            Some(ticket) => ticket,
            None => {
                let keys = Arc::clone(&self.keys);
                let service = Principal::new(&keys.principal.realm, NAME_TYPE, [&self.service, &host.to_lowercase()]);
                let asking = tokio::task::spawn_blocking(move || kdc::request_ticket(&keys, service));
                let ticket = asking.await.map_err(|error| error.to_string())??;
                self.tickets().insert(host.to_owned(), ticket.clone());
                ticket
            }
        };
        Ok(PendingLogin::with(&ticket)?)
    }

    /// Drops the ticket for a host that has refused it, because the broker may have a new key.
    pub(crate) fn forget(&self, host: &str) {
        self.tickets().remove(host);
    }
}

/// Whether a ticket may still be used. It is replaced after four fifths of its lifetime
/// (`sasl.kerberos.ticket.renew.window.factor`).
pub(super) fn is_fresh(ticket: &TgsRepSession, now: SystemTime) -> bool {
    ticket.end_time.duration_since(ticket.start_time).is_ok_and(|lifetime| now < ticket.end_time - lifetime / 5)
}

/// A login whose first message was sent.
pub(crate) struct PendingLogin(InitiatorContext);

impl PendingLogin {
    pub(super) fn with(ticket: &TgsRepSession) -> Result<(Vec<u8>, Self), KerberosError> {
        let options = InitiatorContextOptions::new()
            .with_context_flags([CONTEXT_FLAG_MUTUAL, CONTEXT_FLAG_INTEG])
            .with_ap_option_bits(MUTUAL_REQUIRED);
        let begun =
            init_sec_context(ticket, options).and_then(|context| Ok((context.krb5_token.encode()?, Self(context))));
        begun.map_err(|error| KerberosError::new(format!("the ticket can't be used: {error}")))
    }

    /// Checks that the server could open the ticket, which proves that it is the service.
    pub(crate) fn check_reply(self, reply: &[u8]) -> Result<SecurityContext, KerberosError> {
        let reply = Krb5MechToken::decode(reply).and_then(|token| self.0.verify_ap_rep(&token.message));
        let reply = reply.map_err(|error| {
            KerberosError::new(format!("it could not prove that it is {}: {error}", format_principal(&self.0.service)))
        })?;
        let (key, flags) = match reply.subkey {
            Some(subkey) => (subkey, GSS_TOKEN_FLAG_ACCEPTOR_SUBKEY),
            None => (self.0.session_key, 0),
        };
        Ok(SecurityContext { key, flags, sequence_number: self.0.sequence_number.unwrap_or_default() })
    }
}
