//! The last two messages of a login, in which both sides agree that Kerberos does not protect what follows (RFC 4752,
//! 3.1). Kafka leaves that to TLS.

use rskrb5::keytab::EncryptionKey;
use rskrb5::spnego::{
    GSS_TOKEN_FLAG_SENT_BY_ACCEPTOR, GSSAPI_ACCEPTOR_SEAL_USAGE, GSSAPI_INITIATOR_SEAL_USAGE, WrapToken,
};

use super::KerberosError;

/// The length of a wrap token's header (RFC 4121, 4.2.6.2).
const WRAP_HEADER_BYTES: usize = 16;

/// The bit for "no security layer".
const NO_LAYER: u8 = 1;

/// One side's state after the ticket was accepted.
pub(crate) struct SecurityContext {
    pub(super) key: EncryptionKey,
    /// The flags of this side's tokens (RFC 4121, 4.2.2).
    pub(super) flags: u8,
    pub(super) sequence_number: u32,
}

/// The key usage number for the tokens of the server (the acceptor), or for those of the client.
fn key_usage(of_acceptor: bool) -> u32 {
    if of_acceptor { GSSAPI_ACCEPTOR_SEAL_USAGE } else { GSSAPI_INITIATOR_SEAL_USAGE }
}

impl SecurityContext {
    fn is_acceptor(&self) -> bool {
        self.flags & GSS_TOKEN_FLAG_SENT_BY_ACCEPTOR != 0
    }

    /// Builds this side's signed message, which says "no security layer".
    pub(super) fn build_no_layer_token(&self) -> Result<Vec<u8>, KerberosError> {
        let mut token = WrapToken::new(self.flags, self.sequence_number.into()).with_payload([NO_LAYER, 0, 0, 0]);
        let signed = token.set_checksum(&self.key, key_usage(self.is_acceptor())).and_then(|()| token.encode());
        signed.map_err(|error| KerberosError::new(format!("a message can't be signed: {error}")))
    }

    /// Checks the other side's message. A client may add a user that it wants to act for. That is ignored, as in Kafka
    /// (`SaslServerCallbackHandler`): only the ticket counts.
    pub(super) fn check(&self, message: &[u8]) -> Result<(), KerberosError> {
        let payload = self
            .unwrap_token(message)
            .map_err(|error| KerberosError::new(format!("its last message is not authentic: {error}")))?;
        // The payload begins with a bit mask of security layers, and three bytes for a buffer size.
        match payload[..] {
            [layers, _, _, _, ..] if layers & NO_LAYER != 0 => Ok(()),
            _ => Err(KerberosError::new("it asks for a security layer, which Kafka does not have")),
        }
    }

    /// Decrypts or verifies the other side's wrap token, and returns its payload.
    fn unwrap_token(&self, message: &[u8]) -> Result<Vec<u8>, rskrb5::spnego::Error> {
        let of_acceptor = !self.is_acceptor();
        let token = WrapToken::decode(message, of_acceptor)?;
        if token.is_sealed() {
            return token.decrypt_payload(&self.key, key_usage(of_acceptor));
        }

        // A sender may rotate what follows the header (RFC 4121, 4.2.5), and `rskrb5` undoes that only if it is sealed.
        let mut message = message.to_vec();
        if let Some(body) = message.get_mut(WRAP_HEADER_BYTES..).filter(|body| !body.is_empty()) {
            body.rotate_left(usize::from(token.rrc) % body.len());
        }
        let token = WrapToken::decode(&message, of_acceptor)?;
        if !token.verify(&self.key, key_usage(of_acceptor))? {
            return Err(rskrb5::spnego::Error::GssChecksumMismatch);
        }
        Ok(token.payload.unwrap_or_default())
    }

    /// Checks the server's offer, and returns the client's answer.
    pub(crate) fn choose(&self, offer: &[u8]) -> Result<Vec<u8>, KerberosError> {
        self.check(offer)?;
        self.build_no_layer_token()
    }
}
