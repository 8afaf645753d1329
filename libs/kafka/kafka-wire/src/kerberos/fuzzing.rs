//! Variations of a login that a real client has made with a ticket of a real KDC.
//!
//! Random changes to encrypted data never pass its checksum. But a hostile user has the session key, and the KDC of a
//! trusted realm controls what is in a ticket. So the fuzzer varies the clear text of those parts, and encrypts them
//! again.

use std::error::Error;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rasn_kerberos::{ApReq, EncryptedData};
use rskrb5::ap_req::{decode_ap_req, encode_ap_req};
use rskrb5::client::AP_REQ_AUTHENTICATOR_USAGE;
use rskrb5::crypto::KerberosEtype;
use rskrb5::keytab::EncryptionKey;
use rskrb5::spnego::{GSS_TOKEN_FLAG_SENT_BY_ACCEPTOR, Krb5MechToken};

use super::keys::KeytabPrincipal;
use super::wrap::SecurityContext;
use super::{KerberosService, TicketAcceptor};

/// The key usage of a ticket's encrypted part (RFC 4120, 7.5.1).
const TICKET_USAGE: u32 = 2;

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// A client's first message, and the service that can open it.
#[derive(Debug)]
pub struct CapturedLogin {
    acceptor: TicketAcceptor,
    request: ApReq,
    service_key: EncryptionKey,
    session_key: EncryptionKey,
    time: SystemTime,
}

impl CapturedLogin {
    /// Opens `message` with the newest key of `service`.
    ///
    /// # Errors
    /// A file can't be read, or the message is not for this service.
    pub fn open(service: &KerberosService, message: &[u8]) -> Result<Self> {
        let request = decode_ap_req(Krb5MechToken::decode(message)?.ap_req_bytes().ok_or("it is not a request")?)?;
        let service_key =
            KeytabPrincipal::of(&service.login)?.read()?.entries().first().ok_or("there is no key")?.key.clone();
        let ticket = rskrb5::ticket::decrypt_ticket_enc_part(&request.ticket, &service_key)?;
        let session_key = EncryptionKey { etype: ticket.key.r#type, value: ticket.key.value.to_vec() };
        let time = UNIX_EPOCH + Duration::from_secs(ticket.auth_time.0.timestamp().try_into()?);
        Ok(Self { acceptor: TicketAcceptor::new(service)?, request, service_key, session_key, time })
    }

    /// The ticket and the authenticator in clear text.
    ///
    /// # Errors
    /// One of them can't be decrypted.
    pub fn decrypt(&self) -> Result<[Vec<u8>; 2]> {
        let decrypt = |part: &EncryptedData, key: &EncryptionKey, usage| -> Result<_> {
            Ok(cipher_of(key)?.decrypt_message(&key.value, &part.cipher, usage)?)
        };
        Ok([
            decrypt(&self.request.ticket.enc_part, &self.service_key, TICKET_USAGE)?,
            decrypt(&self.request.authenticator, &self.session_key, AP_REQ_AUTHENTICATOR_USAGE)?,
        ])
    }

    /// The first message with another ticket and authenticator, both given in clear text.
    ///
    /// # Errors
    /// It can't be encoded.
    pub fn encrypt(&self, ticket: &[u8], authenticator: &[u8]) -> Result<Vec<u8>> {
        let encrypt = |text: &[u8], key: &EncryptionKey, usage| -> Result<_> {
            let cipher = cipher_of(key)?;
            // A new confounder each time, or the second use of an input would only reach the check for replays.
            let mut confounder = vec![0; cipher.confounder_len()];
            getrandom::fill(&mut confounder).map_err(|error| error.to_string())?;
            Ok(cipher.encrypt_message_with_confounder(&key.value, text, usage, &confounder)?.into())
        };
        let mut request = self.request.clone();
        request.ticket.enc_part.cipher = encrypt(ticket, &self.service_key, TICKET_USAGE)?;
        request.authenticator.cipher = encrypt(authenticator, &self.session_key, AP_REQ_AUTHENTICATOR_USAGE)?;
        Ok(Krb5MechToken::ap_req(encode_ap_req(&request)?).encode()?)
    }

    /// Whether a first message is accepted at the time of the capture.
    pub fn accepts(&self, message: &[u8]) -> bool {
        self.acceptor.accept(message, self.time).is_ok()
    }

    /// A valid last message of a client.
    ///
    /// # Errors
    /// It can't be signed.
    pub fn last_message(&self) -> Result<Vec<u8>> {
        Ok(self.context(0).build_no_layer_token()?)
    }

    /// Whether a last message is accepted.
    pub fn finishes(&self, message: &[u8]) -> bool {
        self.context(GSS_TOKEN_FLAG_SENT_BY_ACCEPTOR).check(message).is_ok()
    }

    fn context(&self, flags: u8) -> SecurityContext {
        SecurityContext { key: self.session_key.clone(), flags, sequence_number: 0 }
    }
}

fn cipher_of(key: &EncryptionKey) -> Result<KerberosEtype> {
    Ok(KerberosEtype::from_etype_id(key.etype).ok_or("the encryption type is unknown")?)
}
