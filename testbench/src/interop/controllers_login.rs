//! The security of a cluster's servers. At the controllers' listener everyone authenticates with SASL PLAIN, optionally
//! over TLS. With TLS, brokers use the same among themselves, or certificates, or a [`CredentialIssuer`], which clients
//! then use too. Controllers that `init` has set up keep the brokers' Kerberos or mTLS.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use cluster::broker_mode::SECURITY_PROTOCOLS;
use cluster::{ClusterSetup, HOSTS, SUPER_USERS, TestCluster, enable_every_feature};
use control_protocol::explain_store_error;
use diagnostics::Failure;
use kafka_config::jaas::{self, PLAIN_MODULE};
use kafka_wire::client::{BrokerFiles, ChannelSecurity, IdentityFiles, SaslCredentials, SaslMechanism};
use kafka_wire::server as wire;
use metadata_core::secret::Secret;
use testbed::kafka::{ControllersSecurity, Properties, TestedRelease, write_private};

use super::issuer::{ADMIN as USER, CredentialIssuer, GUEST, IMPOSTOR};

/// The super user's password. It protects nothing.
const PASSWORD: &str = "controllers-secret";

/// That of the brokers' keystore. It protects nothing.
const STORE_PASSWORD: &str = "changeit";

const PROTOCOL_MAP: &str = "listener.security.protocol.map";
const USERS_AT_CONTROLLERS: &str = "listener.name.controller.plain.sasl.jaas.config";
const TRUSTSTORE_AT_CONTROLLERS: &str = "listener.name.controller.ssl.truststore.location";

/// The name of the inter-broker listener, if it is secured.
pub(super) const BETWEEN_BROKERS: &str = "BROKERS";

const GUESTS_PASSWORD: &str = "guests-secret";

/// The identity of a client that sends a request to a controller.
#[derive(Debug, Clone, Copy)]
pub(super) enum CallerIdentity {
    SuperUser,
    /// It is authenticated, and no ACL allows it anything.
    WithoutRights,
    /// It claims to be the super user, with credentials that must be refused.
    Impostor,
    NotLoggedIn,
}

#[derive(Debug, Clone, Default)]
pub(super) struct ControllersLogin {
    /// The folder of the certificates, if TLS is used.
    certificates: Option<PathBuf>,
    /// Whether brokers authenticate to each other with mTLS, in place of passwords.
    by_certificate: bool,
    issuer: Option<Arc<CredentialIssuer>>,
}

impl ControllersLogin {
    /// TLS, with new certificates in this folder.
    ///
    /// # Errors
    /// There is no `openssl`, or it fails.
    pub(super) fn set_up_tls(folder: &Path) -> Result<Self, Failure> {
        let key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";
        run_openssl(folder, &format!("req -x509 {key} -days 30 -subj /CN=authority -keyout ca.key -out ca.pem"))?;
        run_openssl(folder, &format!("req {key} -subj /CN=localhost -keyout own.key -out own.csr"))?;
        let unwritten = |error| Failure::failed(format!("can't write into {}", folder.display())).because(&error);
        let names = format!("subjectAltName=DNS:localhost,IP:127.0.0.1,IP:{}\n", HOSTS.join(",IP:"));
        std::fs::write(folder.join("extensions"), names).map_err(unwritten)?;
        run_openssl(
            folder,
            "x509 -req -in own.csr -CA ca.pem -CAkey ca.key -CAcreateserial -days 30 -extfile extensions -out own.crt",
        )?;
        let read = |name: &str| std::fs::read_to_string(folder.join(name)).map_err(unwritten);
        let own = format!("{}{}", read("own.key")?, read("own.crt")?);
        write_private(&folder.join("own.pem"), &own).map_err(unwritten)?;
        run_openssl(folder, &format!("pkcs12 -export -in own.pem -out own.p12 -passout pass:{STORE_PASSWORD}"))?;
        Ok(Self { certificates: Some(folder.to_owned()), ..Self::default() })
    }

    /// The same, but brokers authenticate to each other with mTLS.
    pub(super) fn by_certificate(self) -> Self {
        Self { by_certificate: true, ..self }
    }

    /// The same, but brokers and clients authenticate with what `issuer` gives them.
    ///
    /// # Errors
    /// The settings of clients can't be written.
    pub(super) fn with_issuer(self, issuer: CredentialIssuer) -> Result<Self, Failure> {
        let authorities = self.authorities().unwrap_or_default();
        for user in [USER, GUEST, IMPOSTOR] {
            let client = issuer
                .client(user)
                .with("ssl.truststore.type", "PEM")
                .with("ssl.truststore.location", authorities.display());
            let file = self.client_file(user);
            client.write(&file).map_err(Failure::unwritten(&file))?;
        }
        Ok(Self { issuer: Some(Arc::new(issuer)), ..self })
    }

    pub(super) fn issuer(&self) -> Option<&CredentialIssuer> {
        self.issuer.as_deref()
    }

    /// If the brokers use Kerberos, so does the controllers' listener, which then knows no passwords.
    fn uses_kerberos(&self) -> bool {
        matches!(self.issuer(), Some(CredentialIssuer::Kdc(_)))
    }

    fn client_file(&self, user: &str) -> PathBuf {
        self.file(&format!("{user}.properties")).unwrap_or_default()
    }

    fn file(&self, name: &str) -> Option<PathBuf> {
        self.certificates.as_ref().map(|folder| folder.join(name))
    }

    /// The file with a server's certificate and key, if TLS is used.
    pub(super) fn own(&self) -> Option<PathBuf> {
        self.file("own.pem")
    }

    /// The file with the certificate authority, if TLS is used.
    pub(super) fn authorities(&self) -> Option<PathBuf> {
        self.file("ca.pem")
    }

    fn protocol(&self) -> &'static str {
        if self.certificates.is_some() { "SASL_SSL" } else { "SASL_PLAINTEXT" }
    }

    fn protocols(&self) -> String {
        let protocols = SECURITY_PROTOCOLS.replace("CONTROLLER:PLAINTEXT", &format!("CONTROLLER:{}", self.protocol()));
        let between = if self.by_certificate { "SSL" } else { "SASL_SSL" };
        if self.certificates.is_some() { format!("{protocols},{BETWEEN_BROKERS}:{between}") } else { protocols }
    }

    /// Gives the brokers a secured listener for each other, if TLS is used.
    pub(super) fn secure_brokers(&self, setup: ClusterSetup, release: TestedRelease) -> ClusterSetup {
        if self.certificates.is_none() {
            return setup;
        }
        let mut properties = enable_every_feature(release);
        // Brokers know each controller by the name in its certificate.
        let controllers = HOSTS.map(|host| format!(";User:CN={host}")).concat();
        properties.set("super.users", format!("{SUPER_USERS}{}", if self.by_certificate { &controllers } else { "" }));
        properties.set("inter.broker.listener.name", BETWEEN_BROKERS);
        let protocols = self.protocols();
        let known: Vec<_> = protocols.split(',').filter(|entry| !entry.starts_with("CONTROLLER:")).collect();
        properties.set(PROTOCOL_MAP, known.join(","));
        let mechanism = self.issuer().map_or(wire::PLAIN, CredentialIssuer::mechanism);
        properties.set("sasl.mechanism.inter.broker.protocol", mechanism);
        if let Some(issuer) = self.issuer() {
            let others = properties.get("sasl.enabled.mechanisms").unwrap_or_default();
            properties.set("sasl.enabled.mechanisms", format!("{others},{mechanism}"));
            for listener in [BETWEEN_BROKERS, "SASL_PLAINTEXT"] {
                issuer.set_at(listener, &mut properties);
            }
        }
        let mut set = |key: &str, value: &str| {
            properties.set(&format!("listener.name.{}.{key}", BETWEEN_BROKERS.to_lowercase()), value);
        };
        if self.by_certificate {
            set("ssl.client.auth", "required");
        } else {
            set("sasl.enabled.mechanisms", mechanism);
            set("plain.sasl.jaas.config", &users());
        }
        self.set_stores_at(BETWEEN_BROKERS, &mut properties);
        setup.listener(BETWEEN_BROKERS).broker_settings(&properties)
    }

    /// Gives a broker's listener its certificate and the authority. The keystore is not PEM, because Kafka 2.8 wants an encrypted key there.
    pub(super) fn set_stores_at(&self, listener: &str, properties: &mut Properties) {
        let Some(folder) = &self.certificates else { return };
        let prefix = format!("listener.name.{}.ssl", listener.to_lowercase());
        properties.set(&format!("{prefix}.keystore.type"), "PKCS12");
        properties.set(&format!("{prefix}.keystore.location"), folder.join("own.p12").display());
        properties.set(&format!("{prefix}.keystore.password"), STORE_PASSWORD);
        properties.set(&format!("{prefix}.truststore.type"), "PEM");
        properties.set(&format!("{prefix}.truststore.location"), folder.join("ca.pem").display());
    }

    /// Does what `init` leaves to the operator of such a cluster, and gives the guest a password at the controllers.
    ///
    /// # Errors
    /// A certificate or a keytab can't be made, or the files of `init` are not as expected.
    pub(super) fn complete_init(&self, cluster: &TestCluster<'_>) -> Result<(), Failure> {
        let secrets = cluster.run.folder.join("secrets");
        let path = secrets.join("controllers.properties");
        let key = USERS_AT_CONTROLLERS;
        let mut lines = Properties::read(&path)?;
        if !self.uses_kerberos() {
            let users = lines.get(key).unwrap_or_default().trim_end_matches(';');
            lines.set(key, format!("{users} user_{GUEST}=\"{GUESTS_PASSWORD}\";"));
            lines.write(&path).map_err(Failure::unwritten(&path))?;
        }
        let Some(folder) = &self.certificates else { return Ok(()) };
        for host in HOSTS {
            sign_request(folder, &secrets.join(format!("{host}.csr")))?;
            if let Some(CredentialIssuer::Kdc(kdc)) = self.issuer() {
                kdc.add_server(host, &secrets.join(format!("{host}.keytab")))?;
            }
        }
        if let Some(CredentialIssuer::Kdc(kdc)) = self.issuer() {
            kdc.name_realm_in(cluster)?;
        }
        // Kafka's tools use the listener without a login, for which `init` makes no relay beside secured ones.
        let with_login = r#""SASL_PLAINTEXT" = "SASL_PLAINTEXT""#;
        cluster.edit_file(with_login, &format!(r#""PLAINTEXT" = "PLAINTEXT", {with_login}"#)).map(drop)
    }

    /// The settings of a broker; also those of a controller, except for its certificate.
    pub(super) fn set_in(&self, properties: &mut Properties) {
        properties.set(PROTOCOL_MAP, self.protocols());
        properties.set("sasl.mechanism.controller.protocol", wire::PLAIN);
        properties.set("listener.name.controller.sasl.enabled.mechanisms", wire::PLAIN);
        properties.set(USERS_AT_CONTROLLERS, users());
        if let Some(authorities) = self.file("ca.pem") {
            properties.set("listener.name.controller.ssl.truststore.type", "PEM");
            properties.set(TRUSTSTORE_AT_CONTROLLERS, authorities.display());
        }
    }

    /// The settings of one of Kafka's controllers.
    pub(super) fn set_in_controller(&self, properties: &mut Properties) {
        self.set_in(properties);
        if let Some(own) = self.file("own.pem") {
            properties.set("listener.name.controller.ssl.keystore.type", "PEM");
            properties.set("listener.name.controller.ssl.keystore.location", own.display());
        }
    }

    /// The settings for requests to controllers with this identity. Their super user is the one in a controller's
    /// `file`.
    ///
    /// # Errors
    /// That file has no such user.
    pub(super) fn security(&self, caller: CallerIdentity, file: &Properties) -> Result<ControllersSecurity, Failure> {
        if self.uses_kerberos() && file.get(USERS_AT_CONTROLLERS).is_none() {
            return self.by_issuer(caller);
        }
        let module = jaas::parse(file.get(USERS_AT_CONTROLLERS).unwrap_or_default()).map_err(Failure::from_error)?;
        let [user, password] = ["username", "password"].map(|key| module.options.get(key).map_or("", String::as_str));
        // To protect the passwords, `init` gives that listener TLS even if the brokers have none.
        let authorities = self.authorities().or_else(|| file.get(TRUSTSTORE_AT_CONTROLLERS).map(PathBuf::from));
        self.by_password(caller, (user, password), authorities)
    }

    /// As [`Self::security`], for the listener between brokers; `None` if that has no SASL.
    pub(super) fn relay_endpoints(&self, caller: CallerIdentity) -> Option<Result<ControllersSecurity, Failure>> {
        let has_sasl = self.certificates.is_some() && !self.by_certificate;
        has_sasl.then(|| {
            if self.issuer.is_some() {
                self.by_issuer(caller)
            } else {
                self.by_password(caller, (USER, PASSWORD), self.authorities())
            }
        })
    }

    fn by_issuer(&self, caller: CallerIdentity) -> Result<ControllersSecurity, Failure> {
        let user = match caller {
            CallerIdentity::SuperUser => USER,
            CallerIdentity::WithoutRights => GUEST,
            CallerIdentity::Impostor => IMPOSTOR,
            CallerIdentity::NotLoggedIn => return self.by_password(caller, (USER, PASSWORD), self.authorities()),
        };
        let channel = kafka_wire::settings::channel_security(&self.client_file(user))?;
        Ok(ControllersSecurity { channel, protocol: kafka_config::SecurityProtocol { tls: true, sasl: true }.number() })
    }

    /// With `authorities` the connection uses TLS.
    fn by_password(
        &self,
        caller: CallerIdentity,
        super_user: (&str, &str),
        authorities: Option<PathBuf>,
    ) -> Result<ControllersSecurity, Failure> {
        let user = match caller {
            CallerIdentity::Impostor => Some((super_user.0, GUESTS_PASSWORD)),
            CallerIdentity::SuperUser => Some(super_user),
            CallerIdentity::WithoutRights => Some((GUEST, GUESTS_PASSWORD)),
            CallerIdentity::NotLoggedIn => None,
        };
        let mut channel = ChannelSecurity::default();
        if let Some((user, password)) = user {
            let user = user.to_owned();
            let password = Secret::new(password);
            channel = channel.with_sasl(SaslCredentials { mechanism: SaslMechanism::Plain, user, password });
        }
        let has_tls = authorities.is_some();
        if let Some(authorities) = authorities {
            // If the brokers require certificates of each other, the controllers' listener requires one too.
            let own = if self.by_certificate { self.own() } else { None };
            let identity = own.map(|file| IdentityFiles { certificate: file.clone(), key: file });
            channel = channel
                .with_tls(&BrokerFiles { authorities, identity, verify_host: true })
                .map_err(explain_store_error)?;
        }
        // Kafka's numbers: PLAINTEXT, SSL, and the two SASL protocols.
        let protocol = i16::from(has_tls) + if user.is_some() { 2 } else { 0 };
        Ok(ControllersSecurity { channel, protocol })
    }
}

/// The users that can authenticate, and the credentials of brokers and controllers.
fn users() -> String {
    let users = format!("user_{USER}=\"{PASSWORD}\" user_{GUEST}=\"{GUESTS_PASSWORD}\"");
    format!("{PLAIN_MODULE} required username=\"{USER}\" password=\"{PASSWORD}\" {users};")
}

/// Has the authority in `folder` sign a request that `init` has written, and puts the certificate beside it.
pub(super) fn sign_request(folder: &Path, request: &Path) -> Result<(), Failure> {
    let files = format!("-in {} -out {}", request.display(), request.with_extension("crt").display());
    run_openssl(folder, &format!("x509 -req {files} -CA ca.pem -CAkey ca.key -days 30 -copy_extensions copy")).map(drop)
}

/// Runs `openssl`, and returns its output.
pub(super) fn run_openssl(folder: &Path, line: &str) -> Result<Vec<u8>, Failure> {
    let failed = || Failure::failed("no certificates can be made").next("install openssl");
    let output = Command::new("openssl").args(line.split(' ')).current_dir(folder).output();
    let output = output.map_err(|error| failed().because(&error))?;
    if output.status.success() {
        return Ok(output.stdout);
    }
    Err(failed().why(String::from_utf8_lossy(&output.stderr).trim().to_owned()))
}
