//! Requests to the KDC, over TCP. They block.

use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs as _};
use std::time::{Duration, SystemTime};

use rskrb5::client::{
    AsReqOptions, Error, KdcTransport, Principal, TgsRepSession, TgsReqOptions, build_tgs_req, exchange_tgs_req,
    login_tgt_with_keytab,
};

use super::KerberosError;
use super::keys::{AES, KeytabPrincipal, format_principal};
use crate::error::ChannelError;

/// A KDC that takes longer is passed over for the next one.
const ANSWERED_WITHIN: Duration = Duration::from_secs(3);

/// No ticket is nearly as large.
const ANSWER_BYTES_MAX: u32 = 1 << 20;

// The error codes of RFC 4120, 7.5.9.
const KDC_ERR_C_PRINCIPAL_UNKNOWN: i32 = 6;
const KDC_ERR_S_PRINCIPAL_UNKNOWN: i32 = 7;
const KDC_ERR_ETYPE_NOSUPP: i32 = 14;
const KDC_ERR_CLIENT_REVOKED: i32 = 18;
const KDC_ERR_PREAUTH_FAILED: i32 = 24;
const KRB_AP_ERR_BAD_INTEGRITY: i32 = 31;
const KRB_AP_ERR_SKEW: i32 = 37;

/// The KDCs of the principal's realm, as `host:port`.
pub(super) fn addresses(keys: &KeytabPrincipal) -> Result<Vec<String>, KerberosError> {
    let realm = &keys.principal.realm;
    let file = keys.config_file.display();
    keys.config.configured_kdcs(realm).map(<[String]>::to_vec).map_err(|_| {
        KerberosError::new(format!(
            "{file} names no KDC of {realm}, and DNS is not asked: add `kdc = HOST` to that realm in [realms]"
        ))
    })
}

/// Logs in with the keytab, and gets a ticket for `service`. A ticket lasts for hours, so the login is not kept.
pub(super) fn request_ticket(keys: &KeytabPrincipal, service: Principal) -> Result<TgsRepSession, ChannelError> {
    let mut kdcs = KdcList(addresses(keys)?);

    // Log in with the keys of the newest version only.
    let mut keytab = keys.read()?;
    let newest = keytab.entries().first().map(|entry| entry.kvno);
    keytab.entries_mut().retain(|entry| Some(entry.kvno) == newest);
    let usable: Vec<i32> =
        AES.into_iter().filter(|etype| keytab.entries().iter().any(|entry| entry.key.etype == *etype)).collect();

    // `rskrb5` would refuse a KDC that lacks the extension FAST, which is not used here anyway.
    let options =
        AsReqOptions::new(SystemTime::now(), generate_nonce()?).with_etypes(usable).with_fast_negotiation(false);
    let login = login_tgt_with_keytab(&mut kdcs, keys.principal.clone(), &keytab, options).map_err(|error| {
        explain_kdc_error(error).with_context(&format!("can't log in as {}", format_principal(&keys.principal)))
    })?;

    let context = format!("no ticket for {}", format_principal(&service));
    build_tgs_req(&login, service, TgsReqOptions::new(SystemTime::now(), generate_nonce()?).with_etypes(AES))
        .and_then(|request| exchange_tgs_req(&mut kdcs, &request, &login.session_key))
        .map_err(|error| explain_kdc_error(error).with_context(&context))
}

/// A random nonce. It has only 31 bits, because some KDCs read it as a signed number.
fn generate_nonce() -> Result<u32, KerberosError> {
    getrandom::u32()
        .map(|nonce| nonce >> 1)
        .map_err(|error| KerberosError::new(format!("no random number is available: {error}")))
}

/// Turns a KDC's error into advice for the operator.
fn explain_kdc_error(error: Error) -> ChannelError {
    const OTHER_KEY: &str = "the KDC has another key than the keytab: export the keytab again";
    let reason = match error {
        Error::Transport(reason) => return ChannelError::Transient(reason),
        Error::Crypto(_) => OTHER_KEY.to_owned(),
        Error::Kdc(error) => match error.error_code {
            KDC_ERR_C_PRINCIPAL_UNKNOWN => {
                "the KDC does not know this principal: check `principal` in sasl.jaas.config".to_owned()
            }
            KDC_ERR_S_PRINCIPAL_UNKNOWN => {
                "the KDC does not know this principal: check sasl.kerberos.service.name, and that the broker \
                 advertises the host name in its principal"
                    .to_owned()
            }
            KDC_ERR_ETYPE_NOSUPP => "the KDC has no AES key for it: enable AES for the principal".to_owned(),
            KDC_ERR_CLIENT_REVOKED => "the KDC has locked this principal: unlock it there".to_owned(),
            KDC_ERR_PREAUTH_FAILED | KRB_AP_ERR_BAD_INTEGRITY => OTHER_KEY.to_owned(),
            KRB_AP_ERR_SKEW => "this machine's clock differs too much from the KDC's: set it".to_owned(),
            code => format!("the KDC answers with error {code} of RFC 4120: its log has the reason"),
        },
        other => other.to_string(),
    };
    ChannelError::Refused(reason)
}

/// The KDCs of a realm, beginning with the one that answered last.
struct KdcList(Vec<String>);

impl KdcTransport for KdcList {
    fn send(&mut self, _: &str, request: &[u8]) -> Result<Vec<u8>, Error> {
        let mut reasons = Vec::new();
        for (index, kdc) in self.0.iter().enumerate() {
            match ask_any_address(kdc, request) {
                Ok(answer) => {
                    self.0.rotate_left(index);
                    return Ok(answer);
                }
                Err(error) => reasons.push(format!("{kdc}: {error}")),
            }
        }
        Err(Error::Transport(format!("no KDC answers over TCP ({})", reasons.join(", "))))
    }
}

/// Tries each address of a KDC until one answers. If none does, the error is that of the last one.
fn ask_any_address(kdc: &str, request: &[u8]) -> io::Result<Vec<u8>> {
    let mut last_error = io::Error::from(io::ErrorKind::AddrNotAvailable);
    for address in kdc.to_socket_addrs()? {
        match ask(address, request) {
            Ok(answer) => return Ok(answer),
            Err(error) => last_error = error,
        }
    }
    Err(last_error)
}

/// Sends one request to a KDC, and reads the answer. Each message is preceded by its length (RFC 4120, 7.2.2).
fn ask(address: SocketAddr, request: &[u8]) -> io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect_timeout(&address, ANSWERED_WITHIN)?;
    stream.set_read_timeout(Some(ANSWERED_WITHIN))?;
    stream.set_write_timeout(Some(ANSWERED_WITHIN))?;

    let mut length = u32::try_from(request.len()).map_err(io::Error::other)?.to_be_bytes();
    stream.write_all(&[&length, request].concat())?;

    stream.read_exact(&mut length)?;
    let length = u32::from_be_bytes(length);
    if length > ANSWER_BYTES_MAX {
        return Err(io::Error::other(format!("it announces {length} bytes")));
    }
    let mut answer = vec![0; length as usize];
    stream.read_exact(&mut answer).map(|()| answer)
}
