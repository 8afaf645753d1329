//! Whether a client's ticket is accepted (RFC 4120, 3.2.3), and whose it is.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use kafka_common::KafkaPrincipal;
use parking_lot::Mutex;
use rasn_kerberos::{Authenticator, EncApRepPart, EncTicketPart, PrincipalName, Realm, Ticket};
use rskrb5::ap_req::{ap_options_to_bits, decode_ap_req, decrypt_ap_req_authenticator};
use rskrb5::client::{self, AP_REQ_AUTHENTICATOR_USAGE};
use rskrb5::keytab::EncryptionKey;
use rskrb5::spnego::{GSS_TOKEN_FLAG_SENT_BY_ACCEPTOR, Krb5MechToken};

use super::keys::{AES, KeytabPrincipal, NAME_TYPE, format_principal};
use super::names::NameRules;
use super::replay::ReplayCache;
use super::wrap::SecurityContext;
use super::{KerberosError, KerberosService, kdc};
use crate::error::ChannelError;

/// The option with which a client asks the server to prove its identity too (RFC 4120, 5.5.1).
pub(super) const MUTUAL_REQUIRED: u32 = 0x2000_0000;

/// The position of the flag that marks a postdated ticket that the KDC has not validated yet (RFC 4120, 5.3).
const INVALID_FLAG: usize = 7;

/// The type of checksum that marks an authenticator as one for GSS-API (RFC 4121, 4.1.1).
const FOR_GSS_API: i32 = 0x8003;

/// Active Directory's tickets, which list a user's groups, are the largest, and stay below this.
const MESSAGE_BYTES_MAX: usize = 64 << 10;

/// All listeners share one replay cache, because they have the same principal: a login that was recorded at one
/// listener would be valid at the others.
static REPLAYS: Mutex<ReplayCache> = Mutex::new(ReplayCache::new());

/// The server's side of logins.
#[derive(Debug)]
pub(crate) struct TicketAcceptor {
    keys: KeytabPrincipal,
    rules: NameRules,
}

/// A login whose ticket was accepted, and whose last message is still to come.
pub(crate) struct AcceptedLogin {
    user: KafkaPrincipal,
    context: SecurityContext,
    ticket_end: Option<SystemTime>,
}

impl AcceptedLogin {
    /// When the ticket is no longer accepted; `None` if that is too far away to be represented.
    pub(crate) fn ticket_end(&self) -> Option<SystemTime> {
        self.ticket_end
    }

    /// Checks the client's last message.
    pub(crate) fn finish(self, message: &[u8]) -> Result<KafkaPrincipal, KerberosError> {
        self.context.check(message).map(|()| self.user)
    }
}

impl TicketAcceptor {
    pub(crate) fn new(service: &KerberosService) -> Result<Self, KerberosError> {
        let keys = KeytabPrincipal::of(&service.login)?;
        let rules = NameRules::parse(&service.rules, &keys.config.libdefaults.default_realm)?;
        Ok(Self { keys, rules })
    }

    pub(crate) fn own_user(&self) -> Result<KafkaPrincipal, KerberosError> {
        self.map_to_user(&self.keys.principal)
    }

    /// Gets a ticket for this service, as a client would, and opens it. This blocks.
    pub(crate) fn try_own_ticket(&self) -> Result<(), ChannelError> {
        self.check_decryptable(&kdc::request_ticket(&self.keys, self.keys.principal.clone())?.ticket)
    }

    pub(super) fn check_decryptable(&self, ticket: &[u8]) -> Result<(), ChannelError> {
        let ticket = rskrb5::ticket::decode_ticket(ticket).map_err(ChannelError::refused)?;
        self.decrypt_ticket(&ticket).map(drop).map_err(ChannelError::refused)
    }

    fn map_to_user(&self, principal: &client::Principal) -> Result<KafkaPrincipal, KerberosError> {
        self.rules.name_of(&principal.components, &principal.realm).map(KafkaPrincipal::user).ok_or_else(|| {
            KerberosError::new(format!(
                "none of sasl.kerberos.principal.to.local.rules gives {:?} a name",
                format_principal(principal)
            ))
        })
    }

    /// Checks a client's first message. Returns the messages to send, each of which the client answers.
    pub(crate) fn accept(
        &self,
        message: &[u8],
        now: SystemTime,
    ) -> Result<(Vec<Vec<u8>>, AcceptedLogin), KerberosError> {
        let token = if message.len() <= MESSAGE_BYTES_MAX { Krb5MechToken::decode(message).ok() } else { None };
        let request = token.and_then(|token| decode_ap_req(token.ap_req_bytes()?).ok());
        let request = request.ok_or_else(|| KerberosError::new("the message has no Kerberos ticket"))?;
        let ticket = self.decrypt_ticket(&request.ticket)?;
        let session_key = convert_aes_key(&ticket.key)?;
        let authenticator = decrypt_ap_req_authenticator(&request, &session_key, AP_REQ_AUTHENTICATOR_USAGE)
            .map_err(|_| KerberosError::new("the client does not have the ticket's session key"))?;

        let seconds = |time: Duration| i64::try_from(time.as_secs()).unwrap_or(i64::MAX);
        let now = now.duration_since(UNIX_EPOCH).map_or(0, seconds);
        let skew = seconds(self.keys.config.libdefaults.clockskew);
        check_ticket(&ticket, &authenticator, now, skew).map_err(KerberosError::new)?;
        let client = decode_principal(&ticket.cname, &ticket.crealm).map_err(KerberosError::new)?;
        let user = self.map_to_user(&client)?;

        let valid_until = authenticator.ctime.0.timestamp().saturating_add(skew);
        let mut replays = REPLAYS.lock();
        replays
            .remember(&format_principal(&client), &request.authenticator.cipher, valid_until, now)
            .map_err(KerberosError::new)?;
        drop(replays);

        let Authenticator { ctime, cusec, subkey, seq_number, .. } = authenticator;
        // Without mutual authentication the client expects us to use its sequence number, so we always use that one.
        let sequence_number = seq_number.unwrap_or_default();
        let mut messages = Vec::new();
        if ap_options_to_bits(&request.ap_options) & MUTUAL_REQUIRED != 0 {
            let reply = EncApRepPart { ctime, cusec, subkey: None, seq_number: Some(sequence_number) };
            let reply = rskrb5::ap_rep::encode_build_ap_rep(&reply, &session_key, None).map_err(KerberosError::new)?;
            messages.push(Krb5MechToken::ap_rep(reply).encode().map_err(KerberosError::new)?);
        }

        let key = match &subkey {
            Some(subkey) => convert_aes_key(subkey)?,
            None => session_key,
        };
        let context = SecurityContext { key, flags: GSS_TOKEN_FLAG_SENT_BY_ACCEPTOR, sequence_number };
        messages.push(context.build_no_layer_token()?);
        let end = ticket.end_time.0.timestamp().saturating_add(skew).try_into().unwrap_or_default();
        Ok((messages, AcceptedLogin { user, context, ticket_end: UNIX_EPOCH.checked_add(Duration::from_secs(end)) }))
    }

    /// Decrypts a ticket. Only this principal's keys are tried, even if the keytab has others. All key versions are
    /// tried, because tools for Active Directory often write a wrong version number.
    fn decrypt_ticket(&self, ticket: &Ticket) -> Result<EncTicketPart, KerberosError> {
        let own_principal = format_principal(&self.keys.principal);
        let ticket_service =
            format_principal(&decode_principal(&ticket.sname, &ticket.realm).map_err(KerberosError::new)?);
        if !ticket_service.eq_ignore_ascii_case(&own_principal) {
            let ticket_service: String = ticket_service.chars().take(200).collect();
            return Err(KerberosError::new(format!(
                "the ticket is for {ticket_service:?}, but this listener is {own_principal}"
            )));
        }

        let keytab = self.keys.read()?;
        let mut keys = keytab.entries().iter();
        keys.find_map(|entry| rskrb5::ticket::decrypt_ticket_enc_part(ticket, &entry.key).ok()).ok_or_else(|| {
            let version = ticket.enc_part.kvno.unwrap_or_default();
            let kind = ticket.enc_part.etype;
            KerberosError::new(format!(
                "no AES key of {own_principal} in the keytab opens the ticket (key version {version}, encryption type {kind})"
            ))
        })
    }
}

/// Checks the decrypted ticket and authenticator against each other and against the clock. Times are in seconds.
fn check_ticket(
    ticket: &EncTicketPart,
    authenticator: &Authenticator,
    now: i64,
    skew: i64,
) -> Result<(), &'static str> {
    let around_now = now.saturating_sub(skew)..=now.saturating_add(skew);
    let start = ticket.start_time.as_ref().unwrap_or(&ticket.auth_time).0.timestamp();
    if authenticator.cname.string != ticket.cname.string || authenticator.crealm != ticket.crealm {
        Err("the ticket belongs to another principal than the client claims to be")
    } else if authenticator.cksum.as_ref().is_none_or(|checksum| checksum.r#type != FOR_GSS_API) {
        Err("the authenticator was made for another protocol")
    } else if !around_now.contains(&authenticator.ctime.0.timestamp()) {
        Err("the client's clock differs from this machine's by more than clockskew")
    } else if start > *around_now.end() || ticket.flags.0.get(INVALID_FLAG).is_some_and(|flag| *flag) {
        Err("the ticket is not valid yet")
    } else if ticket.end_time.0.timestamp() < *around_now.start() {
        Err("the ticket has expired")
    } else {
        Ok(())
    }
}

fn decode_principal(name: &PrincipalName, realm: &Realm) -> Result<client::Principal, &'static str> {
    let decode = |part: &Realm| str::from_utf8(part.as_bytes()).map(str::to_owned).map_err(|_| "a name is not UTF-8");
    let components = name.string.iter().map(decode).collect::<Result<Vec<_>, _>>()?;
    Ok(client::Principal::new(decode(realm)?, NAME_TYPE, components))
}

/// Converts a session key, and refuses it unless it is an AES key.
fn convert_aes_key(key: &rasn_kerberos::EncryptionKey) -> Result<EncryptionKey, KerberosError> {
    match key.r#type {
        etype if AES.contains(&etype) => Ok(EncryptionKey { etype, value: key.value.to_vec() }),
        etype => {
            Err(KerberosError::new(format!("the session key has encryption type {etype}, and only AES is supported")))
        }
    }
}
