//! Logins with tickets that are made here, as a KDC or an attacker would make them.

use std::assert_matches;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use proptest::prelude::*;
use rasn_kerberos::{
    Authenticator, Checksum, EncTicketPart, KerberosFlags, KerberosString, KerberosTime, PrincipalName, Ticket,
    TicketFlags, TransitedEncoding,
};
use rskrb5::ap_req::{ap_options_from_bits, encode_build_ap_req};
use rskrb5::client::{self, TgsRepSession};
use rskrb5::keytab::{self, EncryptionKey, Entry, Keytab};
use rskrb5::spnego::{GSSAPI_INITIATOR_SEAL_USAGE, Krb5MechToken, WrapToken};
use tempfile::TempDir;

use super::initiate::{PendingLogin, is_fresh};
use super::*;

/// The bytes of the keys: the service's, that of another service in the same keytab, and the session's.
const OWN: u8 = 1;
const OTHER: u8 = 2;
const SESSION: u8 = 3;

fn key(byte: u8) -> EncryptionKey {
    EncryptionKey { etype: 18, value: vec![byte; 32] }
}

fn write_keytab(service: &KerberosService, keys: &[(&str, u8)]) {
    let mut keytab = Keytab::new();
    for (name, byte) in keys {
        let principal = keytab::Principal::new("A.COM", 1, name.split('/'));
        keytab.entries_mut().push(Entry {
            principal,
            timestamp: 0,
            kvno8: *byte,
            key: key(*byte),
            kvno: (*byte).into(),
        });
    }
    keytab.save(&service.login.keytab).unwrap();
}

fn service() -> (KerberosService, TempDir) {
    let folder = tempfile::tempdir().unwrap();
    let keytab = folder.path().join("keytab");
    let config = folder.path().join("krb5.conf");
    std::fs::write(&config, "[libdefaults]\ndefault_realm = A.COM\n").unwrap();
    let login = KeytabLogin { principal: "kafka/one.a.com".into(), keytab, krb5_conf: Some(config) };
    let service = KerberosService { login, rules: "DEFAULT".into() };
    write_keytab(&service, &[("kafka/one.a.com", OWN), ("HTTP/one.a.com", OTHER)]);
    (service, folder)
}

fn text(text: &str) -> KerberosString {
    text.to_owned().try_into().unwrap()
}

fn name(name: &str) -> PrincipalName {
    PrincipalName { r#type: 1, string: name.split('/').map(text).collect() }
}

/// This many minutes from now.
fn time(minutes: i64) -> KerberosTime {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs().cast_signed();
    KerberosTime(chrono::DateTime::from_timestamp(now + 60 * minutes, 0).unwrap().fixed_offset())
}

/// The parts of a first message.
struct Login {
    service: &'static str,
    service_key: u8,
    session_key: u8,
    ticket: EncTicketPart,
    authenticator: Authenticator,
}

impl Login {
    fn of_alice() -> Self {
        let ticket = EncTicketPart {
            flags: TicketFlags(KerberosFlags::from_slice(&[0; 4])),
            key: rasn_kerberos::EncryptionKey { r#type: 18, value: vec![SESSION; 32].into() },
            crealm: text("A.COM"),
            cname: name("alice"),
            transited: TransitedEncoding { r#type: 1, contents: Vec::new().into() },
            auth_time: time(-60),
            start_time: None,
            end_time: time(60),
            renew_till: None,
            caddr: None,
            authorization_data: None,
        };
        let authenticator = Authenticator {
            authenticator_vno: 5.into(),
            crealm: text("A.COM"),
            cname: name("alice"),
            cksum: Some(Checksum { r#type: 0x8003, checksum: vec![0; 24].into() }),
            cusec: 0.into(),
            ctime: time(0),
            subkey: None,
            seq_number: Some(7),
            authorization_data: None,
        };
        Self { service: "kafka/one.a.com", service_key: OWN, session_key: SESSION, ticket, authenticator }
    }

    fn ticket(&self) -> Ticket {
        rskrb5::ticket::build_ticket(text("A.COM"), name(self.service), &self.ticket, &key(self.service_key), Some(1))
            .unwrap()
    }

    fn message(&self) -> Vec<u8> {
        let options = ap_options_from_bits(0);
        let key = key(self.session_key);
        let request = encode_build_ap_req(self.ticket(), options, &self.authenticator, &key, 11, None).unwrap();
        Krb5MechToken::ap_req(request).encode().unwrap()
    }
}

fn last_message(payload: &[u8], key: &EncryptionKey) -> Vec<u8> {
    let mut token = WrapToken::new(0, 7).with_payload(payload);
    token.set_checksum(key, GSSAPI_INITIATOR_SEAL_USAGE).unwrap();
    token.encode().unwrap()
}

/// The user, or why there is none.
fn outcome(service: &KerberosService, first: &[u8], last: impl FnOnce(&[u8]) -> Vec<u8>) -> String {
    let accepted = TicketAcceptor::new(service).unwrap().accept(first, SystemTime::now());
    let user = accepted.and_then(|(messages, accepted)| accepted.finish(&last(&messages[0])));
    match user {
        Ok(user) => user.to_string(),
        Err(why) => why.to_string(),
    }
}

fn honest(_: &[u8]) -> Vec<u8> {
    last_message(&[1, 0, 0, 0], &key(SESSION))
}

#[test]
fn only_a_valid_ticket_for_this_service_in_the_hands_of_its_owner_is_accepted() {
    type Change = fn(&mut Login);
    let (service, _folder) = service();
    let rows: [(Change, &str); 18] = [
        (|_| {}, "User:alice"),
        (|login| login.authenticator.ctime = time(4), "User:alice"),
        (|login| login.service_key = 9, "opens the ticket"),
        (
            |login| {
                login.service = "HTTP/one.a.com";
                login.service_key = OTHER;
            },
            "the ticket is for \"HTTP/one.a.com@A.COM\"",
        ),
        // The name of the service is not encrypted, so a client can replace it.
        (|login| login.service_key = OTHER, "opens the ticket"),
        (|login| login.session_key = 9, "session key"),
        (|login| login.authenticator.cname = name("admin"), "another principal"),
        // A user of a trusted realm claims to be her namesake in ours.
        (|login| login.ticket.crealm = text("B.COM"), "another principal"),
        (
            |login| {
                login.ticket.crealm = text("B.COM");
                login.authenticator.crealm = text("B.COM");
            },
            "gives \"alice@B.COM\" a name",
        ),
        (
            |login| {
                login.ticket.cname = name("a@b");
                login.authenticator.cname = name("a@b");
            },
            "a name",
        ),
        (|login| login.authenticator.cksum = None, "another protocol"),
        (|login| login.authenticator.ctime = time(-6), "clock"),
        (|login| login.authenticator.ctime = time(20), "clock"),
        (|login| login.ticket.end_time = time(-6), "expired"),
        (|login| login.ticket.start_time = Some(time(20)), "not valid yet"),
        (|login| login.ticket.flags = TicketFlags(KerberosFlags::from_slice(&[1, 0, 0, 0])), "not valid yet"),
        (|login| login.ticket.key.r#type = 23, "only AES"),
        (
            |login| {
                login.authenticator.subkey = Some(rasn_kerberos::EncryptionKey { r#type: 18, value: vec![1].into() })
            },
            "can't be signed",
        ),
    ];
    for (row, (change, expected)) in rows.into_iter().enumerate() {
        let mut login = Login::of_alice();
        change(&mut login);
        let outcome = outcome(&service, &login.message(), honest);
        assert!(outcome.contains(expected), "row {row}: {outcome}");
    }
}

#[test]
fn a_recorded_login_is_refused_at_every_listener() {
    let (service, _folder) = service();
    let message = Login::of_alice().message();
    assert_eq!(outcome(&service, &message, honest), "User:alice");
    assert_eq!(outcome(&service, &message, honest), "the message is a replay");
}

#[test]
fn the_last_message_must_be_the_clients_own_and_can_not_change_the_user() {
    type Last = fn(&[u8]) -> Vec<u8>;
    let (service, _folder) = service();
    let rotated: Last = |offer| {
        let mut message = honest(offer);
        message[7] = 12;
        message[16..].rotate_right(12);
        message
    };
    let rows: [(Last, &str); 8] = [
        (|_| last_message(b"\x01\0\0\0admin", &key(SESSION)), "User:alice"),
        (rotated, "User:alice"),
        (|_| WrapToken::new_initiator_sealed([1, 0, 0, 0], &key(SESSION)).unwrap().encode().unwrap(), "User:alice"),
        (|_| last_message(&[1, 0, 0, 0], &key(9)), "not authentic"),
        (<[u8]>::to_vec, "not authentic"),
        (|_| Vec::new(), "not authentic"),
        (|_| [&[5, 4, 0, 255][..], &[0; 12], &[1, 0, 0, 0]].concat(), "not authentic"),
        (|_| last_message(&[4, 0, 0, 0], &key(SESSION)), "security layer"),
    ];
    for (row, (last, expected)) in rows.into_iter().enumerate() {
        let outcome = outcome(&service, &Login::of_alice().message(), last);
        assert!(outcome.contains(expected), "row {row}: {outcome}");
    }
}

#[test]
fn a_new_keytab_counts_without_a_restart() {
    let (service, _folder) = service();
    let acceptor = TicketAcceptor::new(&service).unwrap();
    let accepts =
        |service_key| acceptor.accept(&Login { service_key, ..Login::of_alice() }.message(), SystemTime::now()).is_ok();
    assert_eq!([accepts(OWN), accepts(9)], [true, false]);
    write_keytab(&service, &[("kafka/one.a.com", OWN), ("kafka/one.a.com", 9)]);
    assert_eq!([accepts(OWN), accepts(9)], [true, true]);
    write_keytab(&service, &[("kafka/one.a.com", 9)]);
    assert_eq!([accepts(OWN), accepts(9)], [false, true]);
}

/// Alice's ticket as she keeps it, for the first 100 seconds of 1970.
fn session() -> TgsRepSession {
    TgsRepSession {
        client: client::Principal::user("A.COM", "alice"),
        service: client::Principal::new("A.COM", 1, ["kafka", "one.a.com"]),
        session_key: key(SESSION),
        ticket: rskrb5::ticket::encode_ticket(&Login::of_alice().ticket()).unwrap(),
        ticket_flags: [0; 4],
        auth_time: UNIX_EPOCH,
        start_time: UNIX_EPOCH,
        end_time: UNIX_EPOCH + Duration::from_secs(100),
        renew_till: None,
        key_expiration: None,
    }
}

#[test]
fn a_controller_believes_only_the_reply_to_its_own_login() {
    let (service, _folder) = service();
    let (first, begun) = PendingLogin::with(&session()).unwrap();
    let (messages, accepted) = TicketAcceptor::new(&service).unwrap().accept(&first, SystemTime::now()).unwrap();
    let last = begun.check_reply(&messages[0]).unwrap().choose(&messages[1]).unwrap();
    assert_eq!(accepted.finish(&last), Ok(KafkaPrincipal::user("alice")));
    for reply in [&messages[0], &first, &Vec::new()] {
        let why = PendingLogin::with(&session()).unwrap().1.check_reply(reply).err().unwrap();
        assert!(why.to_string().contains("could not prove that it is kafka/one.a.com@A.COM"), "{why}");
    }
}

#[test]
fn a_service_finds_out_whether_it_can_open_its_own_tickets() {
    let (service, _folder) = service();
    let acceptor = TicketAcceptor::new(&service).unwrap();
    assert_eq!(acceptor.check_decryptable(&session().ticket), Ok(()));
    write_keytab(&service, &[("kafka/one.a.com", 9)]);
    assert_matches!(acceptor.check_decryptable(&session().ticket), Err(ChannelError::Refused(why)) if why.contains("key version 1"));
    assert!(service.try_own_ticket().unwrap_err().to_string().contains("names no KDC"), "without a KDC it is unknown");
}

#[test]
fn a_ticket_is_replaced_before_it_expires() {
    let good = [0, 79, 80, 101].map(|seconds| is_fresh(&session(), UNIX_EPOCH + Duration::from_secs(seconds)));
    assert_eq!(good, [true, true, false, false]);
}

#[test]
fn files_that_can_not_work_are_refused_when_they_are_read() {
    let (KerberosService { login, .. }, _folder) = service();
    for (login, part) in [
        (KeytabLogin { principal: "kafka/two".into(), ..login.clone() }, "no AES key of kafka/two@A.COM"),
        (KeytabLogin { keytab: "/not/there".into(), ..login.clone() }, "keytab /not/there can't be read"),
        (KeytabLogin { krb5_conf: Some("/dev/null".into()), ..login.clone() }, "no default_realm"),
        (login, "names no KDC of A.COM"),
    ] {
        let why = LoginInitiator::new(&login, "kafka").unwrap_err();
        assert!(why.to_string().contains(part), "{why}");
    }
}

#[test]
fn a_principal_is_for_one_host() {
    let (service, _folder) = service();
    let hosts = ["one.a.com", "ONE", "10.0.0.1", "two.a.com", "on"];
    assert_eq!(hosts.map(|host| service.is_at(host)), [true, true, true, false, false]);
}

proptest! {
    /// Parts of the message are not protected, so a replay must be recognized whatever was changed.
    #[test]
    fn a_recorded_login_is_refused_with_any_byte_changed(at: prop::sample::Index, byte: u8) {
        let ((service, _folder), mut message) = (service(), Login::of_alice().message());
        prop_assert_eq!(outcome(&service, &message, honest), "User:alice");
        *at.get_mut(&mut message) = byte;
        prop_assert!(!outcome(&service, &message, honest).starts_with("User:"));
    }
}
