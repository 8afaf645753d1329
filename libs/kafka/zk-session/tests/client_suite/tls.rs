//! TLS connections to a real server, with certificates that are generated for the test.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use tempfile::TempDir;
use zk_servers::server::{ServerOptions, ServerTls, ZkServer};
use zk_session::config::{TlsFiles, ZkClientConfig};
use zk_session::real::ZooKeeperConnector;
use zk_session::{ConnectError, ZkConnector};

use crate::{config, connect, node, open_long_session, own_server, run};

/// Two authorities; the first one has signed certificates for a server (with the name "localhost") and a client.
struct Certificates {
    folder: TempDir,
}

impl Certificates {
    fn make() -> Self {
        let folder = TempDir::new().unwrap();
        let at = folder.path();
        for authority in ["ca", "stranger"] {
            let subject = format!("/CN={authority}");
            let key = format!("{authority}.key");
            let out = format!("{authority}.pem");
            openssl(
                at,
                &[
                    "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", &subject, "-keyout", &key,
                    "-out", &out,
                ],
            );
        }
        std::fs::write(at.join("extensions"), "subjectAltName=DNS:localhost\n").unwrap();
        for owner in ["server", "client"] {
            let subject = format!("/CN={owner}");
            let [key, request, certificate] = ["key", "csr", "crt"].map(|suffix| format!("{owner}.{suffix}"));
            openssl(
                at,
                &["req", "-newkey", "rsa:2048", "-nodes", "-subj", &subject, "-keyout", &key, "-out", &request],
            );
            openssl(
                at,
                &[
                    "x509",
                    "-req",
                    "-in",
                    &request,
                    "-CA",
                    "ca.pem",
                    "-CAkey",
                    "ca.key",
                    "-CAcreateserial",
                    "-days",
                    "2",
                    "-extfile",
                    "extensions",
                    "-out",
                    &certificate,
                ],
            );
            let [key, certificate] = [key, certificate].map(|file| std::fs::read_to_string(at.join(file)).unwrap());
            std::fs::write(at.join(format!("{owner}.pem")), format!("{key}{certificate}")).unwrap();
        }
        Self { folder }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    async fn server(&self, client_auth: bool) -> ZkServer {
        let tls = ServerTls { keystore: self.file("server.pem"), truststore: self.file("ca.pem"), client_auth };
        own_server(ServerOptions { tls: Some(tls), ..ServerOptions::default() }).await
    }

    fn config(&self, address: &str, truststore: &str, keystore: Option<&str>) -> ZkClientConfig {
        ZkClientConfig {
            tls: Some(TlsFiles { truststore: self.file(truststore), keystore: keystore.map(|name| self.file(name)) }),
            ..config(address)
        }
    }

    fn connector(&self, address: &str, truststore: &str, keystore: Option<&str>) -> ZooKeeperConnector {
        ZooKeeperConnector::new(self.config(address, truststore, keystore))
    }
}

fn openssl(folder: &Path, arguments: &[&str]) {
    let run = Command::new("openssl").args(arguments).current_dir(folder).output();
    let output = run.unwrap_or_else(|error| panic!("this test needs the program openssl: {error}"));
    assert!(output.status.success(), "openssl {arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
}

/// The client keeps trying until its limit, so the limit is short here.
async fn refusal(config: ZkClientConfig, seconds: u64) -> String {
    let connector =
        ZooKeeperConnector::new(ZkClientConfig { connection_timeout: Duration::from_secs(seconds), ..config });
    match connector.connect().await {
        Err(error @ ConnectError::Unreachable { .. }) => error.to_string(),
        other => panic!("{:?}", other.map(|_| ())),
    }
}

#[test]
fn a_trusted_server_is_spoken_to_with_tls_and_no_other() {
    run(async {
        let certificates = Certificates::make();
        let mut server = certificates.server(false).await;
        let address = server.secure_address();
        let s = open_long_session(certificates.config(&address, "ca.pem", None)).await;
        s.multi(vec![node("/a")]).await.unwrap();

        for (address, truststore) in [
            // An authority that did not sign the server's certificate.
            (address.clone(), "stranger.pem"),
            // A name that is not in the certificate.
            (address.replace("localhost", "127.0.0.1"), "ca.pem"),
            // The port without TLS.
            (server.address().replace("127.0.0.1", "localhost"), "ca.pem"),
        ] {
            let text = refusal(certificates.config(&address, truststore, None), 5).await;
            assert!(text.contains("does it speak TLS on this port"), "{text}");
        }
        let text = refusal(config(&address), 1).await;
        assert!(text.contains("does the port want TLS?"), "{text}");

        server.restart().await.unwrap();
        assert!(s.resume().await.unwrap().exists("/a").await.unwrap().is_some());
    });
}

#[test]
fn a_server_that_demands_a_certificate_gets_ours() {
    run(async {
        let certificates = Certificates::make();
        let server = certificates.server(true).await;
        let address = server.secure_address();
        refusal(certificates.config(&address, "ca.pem", None), 5).await;
        let s = connect(&certificates.connector(&address, "ca.pem", Some("client.pem"))).await;
        s.multi(vec![node("/a")]).await.unwrap();

        let on_one_line = std::fs::read_to_string(certificates.file("client.pem")).unwrap().replace('\n', " ");
        std::fs::write(certificates.file("one-line.pem"), on_one_line).unwrap();
        connect(&certificates.connector(&address, "ca.pem", Some("one-line.pem"))).await;
    });
}

#[test]
fn stores_that_are_no_usable_pem_are_refused_with_the_remedy() {
    run(async {
        let certificates = Certificates::make();
        openssl(
            certificates.folder.path(),
            &["pkcs12", "-export", "-in", "client.pem", "-out", "client.p12", "-passout", "pass:secret"],
        );
        openssl(
            certificates.folder.path(),
            &["pkcs8", "-topk8", "-in", "client.key", "-out", "encrypted.pem", "-passout", "pass:secret"],
        );
        std::fs::write(certificates.file("damaged.pem"), "-----BEGIN PRIVATE KEY aHVudGVyMg==").unwrap();
        for (truststore, keystore, remedy) in [
            ("damaged.pem", None, "damaged.pem: it is not a well-formed PEM file"),
            ("ca.pem", Some("damaged.pem"), "damaged.pem: it is not a well-formed PEM file"),
            ("client.p12", None, "openssl pkcs12"),
            ("ca.key", None, "no valid tls trust anchor"),
            ("ca.pem", Some("client.p12"), "openssl pkcs12"),
            ("ca.pem", Some("encrypted.pem"), "openssl pkcs8"),
        ] {
            let error = certificates.connector("localhost:1", truststore, keystore).connect().await.map(|_| ());
            let Err(ConnectError::Config(text)) = error else { panic!("{error:?}") };
            assert!(text.contains(remedy), "{text}");
        }
    });
}
