//! Certificates for these tests.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, OnceLock};

use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::{ClientConfig, ServerConfig};
use tokio_rustls::{TlsAcceptor, TlsConnector};

fn openssl(dir: &Path, arguments: &[&str]) {
    let run = Command::new("openssl").args(arguments).current_dir(dir).output();
    let output = run.unwrap_or_else(|error| panic!("this test needs the program openssl: {error}"));
    assert!(output.status.success(), "openssl {arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
}

const KEY: [&str; 5] = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"];

/// Two authorities, `ours` and `stranger`. Each has certificates `-here` for loopback, and `ours` also has one
/// `-elsewhere` for another host. All of them are for `CN=broker-1,OU=x,O=y`.
fn folder() -> &'static Path {
    static MADE: OnceLock<tempfile::TempDir> = OnceLock::new();
    let made = MADE.get_or_init(|| {
        let made = tempfile::tempdir().unwrap();
        let dir = made.path();
        for authority in ["ours", "stranger"] {
            let subject = format!("/CN={authority}");
            let key = format!("{authority}-ca.key");
            let out = format!("{authority}-ca.pem");
            let rest = ["-x509", "-days", "2", "-subj", &subject, "-keyout", &key, "-out", &out];
            openssl(dir, &[&["req"], &KEY[..], &rest].concat());
        }
        for (authority, owner, host) in [
            ("ours", "ours-here", "IP:127.0.0.1,DNS:localhost"),
            ("ours", "ours-elsewhere", "DNS:elsewhere.example"),
            ("stranger", "stranger-here", "IP:127.0.0.1,DNS:localhost"),
        ] {
            std::fs::write(dir.join("extensions"), format!("subjectAltName={host}\n")).unwrap();
            let [key, request, out] = ["key", "csr", "crt"].map(|suffix| format!("{owner}.{suffix}"));
            let rest = ["-subj", "/O=y/OU=x/CN=broker-1", "-keyout", &key, "-out", &request];
            openssl(dir, &[&["req"], &KEY[..], &rest].concat());
            let ca = format!("{authority}-ca.pem");
            let ca_key = format!("{authority}-ca.key");
            let signing = ["x509", "-req", "-in", &request, "-CA", &ca, "-CAkey", &ca_key, "-CAcreateserial"];
            let rest = ["-days", "2", "-extfile", "extensions", "-out", &out];
            openssl(dir, &[&signing[..], &rest].concat());
            let [key, out] = [key, out].map(|file| std::fs::read_to_string(dir.join(file)).unwrap());
            std::fs::write(dir.join(format!("{owner}.pem")), format!("{key}{out}")).unwrap();
        }
        made
    });
    made.path()
}

/// `ours-ca` or `stranger-ca`; or for example `ours-here`, with key and certificate in one file.
pub(crate) fn file(name: &str) -> PathBuf {
    folder().join(format!("{name}.pem"))
}

/// A client that trusts our authority, with or without a certificate.
pub(crate) fn connector(shown: Option<&str>) -> TlsConnector {
    let config = ClientConfig::builder_with_provider(pem_files::provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(pem_files::read_authorities(&file("ours-ca")).unwrap());
    let config = match shown.map(file) {
        None => config.with_no_client_auth(),
        Some(file) => config
            .with_client_auth_cert(
                pem_files::read_certificates(&file).unwrap(),
                pem_files::read_private_key(&file).unwrap(),
            )
            .unwrap(),
    };
    TlsConnector::from(Arc::new(config))
}

/// A server with this certificate, which may require a client certificate from our authority.
pub(crate) fn acceptor(shown: &str, demanding: bool) -> TlsAcceptor {
    let verifier = if demanding {
        let roots = pem_files::read_authorities(&file("ours-ca")).unwrap();
        WebPkiClientVerifier::builder_with_provider(roots, pem_files::provider()).build().unwrap()
    } else {
        WebPkiClientVerifier::no_client_auth()
    };
    let file = file(shown);
    let config = ServerConfig::builder_with_provider(pem_files::provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_client_cert_verifier(verifier)
        .with_single_cert(pem_files::read_certificates(&file).unwrap(), pem_files::read_private_key(&file).unwrap())
        .unwrap();
    TlsAcceptor::from(Arc::new(config))
}
