//! The flags by which a controller serves Kafka's brokers.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, ToSocketAddrs as _};
use std::path::{Path, PathBuf};

use broker_service::channel::{ChannelSecurity, ControllerSettings};
use broker_service::kerberos::KerberosService;
use broker_service::serve::{AdvertisedListener, AmongBrokers};
use broker_service::settings::ListenerSettings;
use broker_service::wire::{ClientCertificates, ListenerFiles, ListenerSecurity};
use clap::{Args, ValueEnum};
use controller::ServeBrokers;
use controller::failure::Failure;
use controller::hand_over::{OwnListener, Successor};
use kafka_config::cluster_settings::ClusterSettings;
use kafka_config::{BrokerConfig, ListenerVoters, SecurityProtocol, Voters, address_of};
use metadata_core::id::NodeId;

use super::zookeeper::ZooKeeperArgs;

/// The usual name of the controllers' own listener.
pub(crate) const CONTROLLER: &str = "CONTROLLER";

/// How brokers are served.
#[derive(Debug, Clone, Default, Args)]
pub struct BrokersArgs {
    /// Serve brokers: listen for them here
    ///
    /// Without TLS or authentication, unless you set --broker-listener-cert, or SASL for this listener in the file of
    /// --zookeeper-config. The brokers' controller.quorum.voters must name this controller.
    #[arg(long, value_name = "HOST:PORT", value_parser = address_of, conflicts_with = "unserved_brokers",
          help_heading = "Brokers")]
    pub broker_listener: Option<String>,

    /// The addresses of all controllers for brokers, as in the brokers' controller.quorum.voters; by default only this
    /// one
    ///
    /// Required with --quorum-voters, and must name the same controllers. With --controllers it also sets where each of
    /// them listens for brokers.
    #[arg(long, value_name = "ID@HOST:PORT,..", conflicts_with = "unserved_brokers", help_heading = "Brokers")]
    pub broker_voters: Option<Voters>,

    /// The brokers' name for that listener: the first of their controller.listener.names
    #[arg(long, default_value = CONTROLLER, value_name = "NAME", help_heading = "Brokers")]
    pub controller_listener_name: String,

    /// The listener at which to reach brokers in ZooKeeper mode: their inter.broker.listener.name
    #[arg(long, default_value = "PLAINTEXT", value_name = "NAME", help_heading = "Brokers")]
    pub inter_broker_listener: String,

    /// Take over brokers as they are, without migration settings, so that each needs only one restart, into KRaft mode
    ///
    /// The value has the addresses of all controllers for these brokers and their clients, at the listener of
    /// --inter-broker-listener. Each controller listens there, with the certificate of --broker-listener-cert if these
    /// brokers use TLS. Nothing is taken over before you run `zk2kraft go`.
    #[arg(long, value_name = "ID@HOST:PORT,..", conflicts_with = "unserved_brokers", help_heading = "Brokers")]
    pub one_restart: Option<Voters>,

    /// With --one-restart: the addresses of all controllers for clients that use another listener; can be given once
    /// for each listener
    ///
    /// The security protocol is that of NAME in listener.security.protocol.map, in the file of --zookeeper-config.
    /// Clients of a listener without controllers can't create or delete topics, add partitions, or move them, until a
    /// broker runs in KRaft mode.
    #[arg(long, value_name = "NAME=ID@HOST:PORT,..", requires = "one_restart", help_heading = "Brokers")]
    pub client_listener: Vec<ListenerVoters>,

    /// Serve brokers over TLS with this certificate (PEM), which must name the host that brokers connect to
    #[arg(long, value_name = "FILE", requires = "broker_listener_key", help_heading = "Brokers")]
    pub broker_listener_cert: Option<PathBuf>,

    /// The private key of that certificate (PEM)
    #[arg(long, value_name = "FILE", requires = "broker_listener_cert", help_heading = "Brokers")]
    pub broker_listener_key: Option<PathBuf>,

    /// The authorities that signed the brokers' certificates (PEM)
    #[arg(long, value_name = "FILE", requires = "broker_listener_cert", help_heading = "Brokers")]
    pub broker_listener_ca: Option<PathBuf>,

    /// Whether brokers must present a certificate, as in Kafka's ssl.client.auth; by default required with
    /// --broker-listener-ca, otherwise none
    #[arg(long, value_name = "AUTH", requires = "broker_listener_cert", help_heading = "Brokers")]
    pub broker_listener_client_auth: Option<ClientAuth>,

    /// How to connect to brokers in ZooKeeper mode whose listener is not PLAINTEXT: a file with Kafka's client settings
    /// (sasl.*, ssl.truststore.*, ssl.keystore.*)
    #[arg(long, value_name = "FILE", help_heading = "Brokers")]
    pub broker_client_config: Option<PathBuf>,

    /// A copy of any one broker's configuration file, to compare the settings that running brokers hide, such as
    /// super.users. If they have such settings, it is required until the takeover
    #[arg(long, value_name = "FILE", help_heading = "Brokers")]
    pub broker_config: Option<PathBuf>,
}

/// Kafka's `ssl.client.auth`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum ClientAuth {
    /// Brokers without a certificate are refused
    Required,
    /// Brokers without a certificate are anonymous
    Requested,
    /// Brokers are not asked for a certificate
    None,
}

impl ClientAuth {
    /// Kafka's name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Required => "required",
            Self::Requested => "requested",
            Self::None => "none",
        }
    }
}

impl BrokersArgs {
    /// How Apache Kafka would start in place of controller `own`. `None` if it serves no brokers, because then the
    /// addresses of the controllers are unknown.
    ///
    /// # Errors
    /// The configuration file can't be read or used.
    pub fn successor(&self, own: NodeId, data_dir: &Path, file: &ZooKeeperArgs) -> Result<Option<Successor>, Failure> {
        let Some(listen) = &self.broker_listener else { return Ok(None) };
        let listener = OwnListener {
            name: &self.controller_listener_name,
            listen,
            voters: self.voters(own),
            files: self.listener_files(file)?,
            authorities: self.broker_listener_ca.as_deref(),
            settings: file.listener(&self.controller_listener_name)?,
            file: file.written()?,
        };
        Ok(Some(Successor::of(own, data_dir, listener)))
    }

    /// The certificate for brokers, and whether they must present one; `None` without TLS.
    fn listener_files(&self, file: &ZooKeeperArgs) -> Result<Option<ListenerFiles>, Failure> {
        let (Some(certificate), Some(key)) = (self.broker_listener_cert.clone(), self.broker_listener_key.clone())
        else {
            return Ok(None);
        };
        let name = &self.controller_listener_name;
        let clients = match (self.broker_listener_client_auth, self.broker_listener_ca.clone()) {
            (None, None) if file.brokers_listener(name)?.asks_for_certificates => {
                return Err(Failure::usage(format!("clients without a certificate could use the listener {name}"))
                    .why("ssl.client.auth in the controllers' file asks for one, but no flag names the authorities")
                    .next("add --broker-listener-ca FILE, with the authorities that signed the brokers' certificates")
                    .next("or, if brokers need no certificate there, add --broker-listener-client-auth none"));
            }
            (Some(ClientAuth::None), _) | (None, None) => ClientCertificates::NotAsked,
            (Some(ClientAuth::Required) | None, Some(authorities)) => ClientCertificates::Required(authorities),
            (Some(ClientAuth::Requested), Some(authorities)) => ClientCertificates::Requested(authorities),
            (Some(auth), None) => {
                let name = auth.name();
                return Err(Failure::usage(format!("--broker-listener-client-auth {name} needs authorities"))
                    .why("without them no broker's certificate could be checked")
                    .next("name the file with their certificates: --broker-listener-ca FILE"));
            }
        };
        // Names come from certificates only where clients show them, and have no SASL user.
        let by_certificate = clients != ClientCertificates::NotAsked;
        let by_certificate = by_certificate && file.listener(name)?.mechanism().is_none();
        let principal_rules = if by_certificate { file.principal_rules(name)? } else { None };
        Ok(Some(ListenerFiles { certificate, key, clients, principal_rules }))
    }

    /// Whether brokers are served, by this controller or by those that it starts.
    pub fn serves(&self) -> bool {
        self.broker_listener.is_some() || self.broker_voters.is_some()
    }

    /// Whether brokers authenticate at the listener: with SASL, or with certificates, which may be optional.
    ///
    /// # Errors
    /// As [`Self::serve`].
    pub fn knows_brokers(&self, file: &ZooKeeperArgs) -> Result<bool, Failure> {
        let certificates =
            self.broker_listener_ca.is_some() && self.broker_listener_client_auth != Some(ClientAuth::None);
        Ok(certificates || file.listener(&self.controller_listener_name)?.mechanism().is_some())
    }

    /// The files that were given, with their flags.
    pub fn files(&self) -> impl Iterator<Item = (&'static str, &Path)> {
        let all = [
            ("--broker-listener-cert", &self.broker_listener_cert),
            ("--broker-listener-key", &self.broker_listener_key),
            ("--broker-listener-ca", &self.broker_listener_ca),
            ("--broker-client-config", &self.broker_client_config),
            ("--broker-config", &self.broker_config),
        ];
        all.into_iter().filter_map(|(flag, file)| Some((flag, file.as_deref()?)))
    }

    /// The value for the brokers' `controller.quorum.voters`, by the flags of controller `own`.
    pub fn voters(&self, own: NodeId) -> String {
        let alone = || self.broker_listener.as_ref().map(|listen| format!("{own}@{listen}")).unwrap_or_default();
        self.broker_voters.as_ref().map_or_else(alone, Voters::to_string)
    }

    /// The security protocol that brokers must use, by Kafka's name.
    ///
    /// # Errors
    /// As [`Self::serve`].
    pub fn security(&self, file: &ZooKeeperArgs) -> Result<&'static str, Failure> {
        let sasl = file.listener(&self.controller_listener_name)?.mechanism().is_some();
        Ok(SecurityProtocol { tls: self.broker_listener_cert.is_some(), sasl }.name())
    }

    /// How controller `own` serves brokers, if it does. Reads the files of the flags; `file` has the users that may
    /// authenticate.
    ///
    /// # Errors
    /// Brokers would not find every controller, because one is missing or has an address that they can't connect to;
    /// there are voters, but no listener; a file can't be read or used; TLS is set without a certificate, or in a
    /// program that was built without it.
    pub fn serve(
        &self,
        own: NodeId,
        quorum: Option<&Voters>,
        file: &ZooKeeperArgs,
    ) -> Result<Option<ServeBrokers>, Failure> {
        let Some(listen) = self.broker_listener.clone() else {
            return match self.broker_voters.as_ref().or(self.one_restart.as_ref()) {
                None => Ok(None),
                Some(_) => Err(Failure::usage("--broker-voters alone serves no brokers")
                    .next("add --broker-listener HOST:PORT, or --controllers N for all of them on this machine")),
            };
        };
        let voters = match &self.broker_voters {
            Some(Voters(voters)) => voters.clone(),
            None => BTreeMap::from([(own, listen.clone())]),
        };
        if !voters.contains_key(&own) {
            return Err(Failure::usage("this controller can't serve brokers")
                .why(format!("--broker-voters does not name controller {own}"))
                .next("set it to the brokers' controller.quorum.voters, with all controllers"));
        }
        if let Some(quorum) = quorum {
            every_controller(&voters, quorum, own, "--broker-voters")?;
        }
        reachable(&voters, "--broker-voters")?;
        let host = voters.get(&own).and_then(|address| self.advertised(address)).map(|it| it.host).unwrap_or_default();
        let advertised = voters.into_iter().filter_map(|(id, address)| Some((id, self.advertised(&address)?)));
        let channel = channel_security(self.broker_client_config.as_deref())?;
        let among_brokers = self.among_brokers(own, quorum, file, &channel)?;
        let inter_broker_listener = self.inter_broker_listener.to_uppercase();
        self.as_closed_as_the_brokers(file)?;
        let agreed = ControllerSettings {
            inter_broker_listener: inter_broker_listener.clone(),
            listeners: among_brokers.iter().flat_map(protocols).collect(),
            own_listener: self.controller_listener_name.to_uppercase(),
            hosts: self.resolve_hosts_among_brokers(),
            broker_file: self.broker_file()?,
            ..file.controller_settings()?
        };
        Ok(Some(ServeBrokers {
            listen,
            advertised: advertised.collect(),
            security: self.listener_security(file, &host)?,
            inter_broker_listener,
            among_brokers,
            agreed,
            channel,
        }))
    }

    /// A name that can't be resolved has no addresses, and is then only compared as it is written.
    fn resolve_hosts_among_brokers(&self) -> BTreeMap<String, Vec<IpAddr>> {
        let addresses = self.one_restart.iter().flat_map(|Voters(all)| all.values());
        let resolve = |AdvertisedListener { host, port, .. }| {
            let found = (host.as_str(), port).to_socket_addrs().into_iter().flatten();
            (host, found.map(|it| it.ip().to_canonical()).collect())
        };
        addresses.filter_map(|address| self.advertised(address)).map(resolve).collect()
    }

    fn broker_file(&self) -> Result<ClusterSettings, Failure> {
        let Some(path) = &self.broker_config else { return Ok(ClusterSettings::default()) };
        let file = BrokerConfig::read(path).map_err(|error| {
            Failure::failed("the broker's configuration can't be read")
                .because(&error)
                .next("check --broker-config; after the takeover you can leave it out")
        })?;
        // The controllers' own file would always agree with itself.
        if ["broker.id", "log.dirs", "log.dir"].iter().all(|key| file.get(key).is_none()) {
            return Err(Failure::usage(format!("{} is not a broker's file", path.display()))
                .why("it has neither broker.id nor log.dirs")
                .next("give --broker-config a copy of the server.properties of any broker"));
        }
        Ok(ClusterSettings::of_file(file.all()))
    }

    /// Refuses to be the open door of a cluster whose brokers authenticate to each other, unless the file asks for it.
    fn as_closed_as_the_brokers(&self, file: &ZooKeeperArgs) -> Result<(), Failure> {
        let (own, theirs) = (&self.controller_listener_name, &self.inter_broker_listener);
        if self.one_restart.is_none() || self.knows_brokers(file)? || file.listener(own)?.protocol.is_some() {
            return Ok(());
        }
        let brokers = file.brokers_listener(theirs)?;
        if !brokers.by_certificate && !brokers.protocol.is_some_and(|it| it.sasl) {
            return Ok(());
        }
        let open = self.security(file)?;
        Err(Failure::usage(format!("any client that reaches the listener {own} could use it without a login"))
            .why(format!("brokers authenticate at {theirs}, but the controllers' file sets no security for {own}"))
            .next("give it SASL, with passwords as in docs/crossing.md, or with Kerberos as in docs/secured.md")
            .next(format!(
                "or, if only brokers and controllers can reach that port, write {own}:{open} into \
                 listener.security.protocol.map"
            )))
    }

    fn listener_security(&self, file: &ZooKeeperArgs, host: &str) -> Result<ListenerSecurity, Failure> {
        let name = &self.controller_listener_name;
        let ListenerSettings { protocol, users, kerberos, .. } = file.listener(name)?;
        let security = match users {
            Some(users) => ListenerSecurity::default().with_users(users),
            None => with_kerberos(ListenerSecurity::default(), kerberos.as_ref(), name, host)?,
        };
        let Some(files) = self.listener_files(file)? else {
            return match protocol.filter(|protocol| protocol.tls) {
                None => Ok(security),
                Some(protocol) => Err(Failure::usage(format!("brokers would try {} and fail", protocol.name()))
                    .why(format!(
                        "listener.security.protocol.map has {name}:{}, but there is no certificate",
                        protocol.name()
                    ))
                    .next("add --broker-listener-cert FILE and --broker-listener-key FILE")),
            };
        };
        if let Some(protocol) = protocol.filter(|protocol| !protocol.tls) {
            return Err(Failure::usage("brokers would not use TLS with this controller")
                .why(format!(
                    "listener.security.protocol.map has {name}:{}, but there is a certificate",
                    protocol.name()
                ))
                .next(format!("write {name}:{} there", SecurityProtocol { tls: true, ..protocol }.name())));
        }
        with_tls(security, files)
    }

    pub(super) fn advertised(&self, address: &str) -> Option<AdvertisedListener> {
        let (host, port) = address.rsplit_once(':')?;
        let host = host.trim_start_matches('[').trim_end_matches(']').to_owned();
        Some(AdvertisedListener { listener: self.controller_listener_name.clone(), host, port: port.parse().ok()? })
    }
}

/// How to connect to brokers, by the file of `--broker-client-config`, if there is one.
pub(crate) fn channel_security(file: Option<&Path>) -> Result<ChannelSecurity, Failure> {
    let security = file.map(broker_service::settings::channel_security).transpose().map_err(|error| {
        Failure::failed("the file of --broker-client-config can't be used").because(&error).next("correct the file")
    })?;
    Ok(security.unwrap_or_default())
}

/// The security protocol of each broker listener at which the controller is found.
fn protocols(among: &AmongBrokers) -> impl Iterator<Item = (String, SecurityProtocol)> {
    let listeners = among.listeners.iter();
    listeners.filter_map(|(name, at)| Some((name.clone(), SecurityProtocol::of_number(at.endpoint.security_protocol)?)))
}

pub(super) fn with_tls(security: ListenerSecurity, files: ListenerFiles) -> Result<ListenerSecurity, Failure> {
    security.with_tls(&files).map_err(|error| {
        Failure::failed("brokers can't be served over TLS").because(&error).next("check the --broker-listener flags")
    })
}

/// Adds Kerberos, if there is a `service`, to a listener that its clients reach at `host`.
pub(super) fn with_kerberos(
    security: ListenerSecurity,
    service: Option<&KerberosService>,
    listener: &str,
    host: &str,
) -> Result<ListenerSecurity, Failure> {
    let Some(service) = service else { return Ok(security) };
    let what = format!("listener {listener} could not accept Kerberos tickets");
    let key = format!("listener.name.{}.gssapi.sasl.jaas.config", listener.to_lowercase());
    if !service.is_at(host) {
        let (name, principal) = (service.name(), &service.login.principal);
        return Err(Failure::usage(what)
            .why(format!("its clients would come with a ticket for {name}/{host}, but its principal is {principal}"))
            .next(format!("name this host's principal and keytab in {key}")));
    }
    security
        .with_kerberos(service)
        .map_err(|why| Failure::failed(what).why(why).next(format!("compare {key} with docs/kerberos.md")))
}

/// Refuses voters that are not the whole quorum, because brokers that know only some controllers lose the cluster with
/// them, and Apache Kafka's controllers, which get the same list, would elect several leaders. `own` may still wait to
/// be added. `flag` has the voters.
pub(super) fn every_controller(
    voters: &BTreeMap<NodeId, String>,
    quorum: &Voters,
    own: NodeId,
    flag: &str,
) -> Result<(), Failure> {
    let there: BTreeSet<NodeId> = quorum.0.keys().copied().chain([own]).collect();
    if voters.keys().eq(&there) {
        return Ok(());
    }
    let ids = |ids: &mut dyn Iterator<Item = &NodeId>| ids.map(NodeId::to_string).collect::<Vec<_>>().join(", ");
    let (told, there) = (ids(&mut voters.keys()), ids(&mut there.iter()));
    Err(Failure::usage("brokers must know every controller of the quorum")
        .why(format!("they would know {told}, but the quorum has {there}"))
        .next(format!("name each controller with its address in {flag}, the same on all controllers")))
}

/// Refuses addresses to listen at that brokers can't connect to, such as 0.0.0.0. `flag` has the voters.
pub(super) fn reachable(voters: &BTreeMap<NodeId, String>, flag: &str) -> Result<(), Failure> {
    let host = |address: &str| address.rsplit_once(':').map(|(host, _)| host.trim_matches(['[', ']']).to_owned());
    let nowhere = |address: &&String| {
        host(address).and_then(|host| host.parse::<IpAddr>().ok()).is_some_and(|host| host.is_unspecified())
    };
    let Some((id, address)) = voters.iter().find(|(_, address)| nowhere(address)) else { return Ok(()) };
    Err(Failure::usage(format!("brokers can't connect to controller {id} at {address}"))
        .why("that address stands for all interfaces of a machine")
        .next(format!("set the address for brokers in {flag}: {id}@HOST:PORT")))
}

#[cfg(test)]
mod tests {
    use controller::failure::Exit;

    use super::*;

    #[test]
    fn brokers_are_served_by_controllers_that_they_know() {
        let args = BrokersArgs {
            broker_listener: Some("c:9093".into()),
            controller_listener_name: "CONTROLLER".into(),
            inter_broker_listener: "internal".into(),
            ..BrokersArgs::default()
        };
        let alone = args.serve(NodeId(3000), None, &ZooKeeperArgs::default()).unwrap().unwrap();
        assert_eq!((alone.advertised.len(), &alone.inter_broker_listener[..]), (1, "INTERNAL"));
        let voters = "3000@a:1,3001@[::1]:2".parse().unwrap();
        let all = BrokersArgs { broker_voters: Some(voters), ..args.clone() };
        let advertised = all.serve(NodeId(3001), None, &ZooKeeperArgs::default()).unwrap().unwrap().advertised;
        assert_eq!((&advertised[&NodeId(3001)].host[..], advertised[&NodeId(3001)].port), ("::1", 2));
        assert_eq!(all.serve(NodeId(7), None, &ZooKeeperArgs::default()).unwrap_err().exit(), Exit::Usage);
        assert!(
            BrokersArgs { broker_listener: None, ..args }
                .serve(NodeId(7), None, &ZooKeeperArgs::default())
                .unwrap()
                .is_none()
        );
    }

    /// A controller that doesn't know the others would send brokers only its own address.
    #[test]
    fn brokers_are_told_of_every_controller_where_it_can_be_reached() {
        let quorum: Voters = "3000@a:1,3001@b:1".parse().unwrap();
        let refused = |listener: &str, voters: Option<&str>| {
            let args = BrokersArgs {
                broker_listener: Some(listener.into()),
                broker_voters: voters.map(|voters| voters.parse().unwrap()),
                ..BrokersArgs::default()
            };
            let served = args.serve(NodeId(3000), Some(&quorum), &ZooKeeperArgs::default());
            served.err().map(|failure| (failure.exit(), failure.to_string()))
        };
        assert_eq!(refused("a:2", Some("3000@a:2,3001@b:2")), None);
        assert_eq!(refused("0.0.0.0:2", Some("3000@a:2,3001@b:2")), None, "it may listen everywhere");
        for (listener, voters, why) in [
            ("a:2", None, "they would know 3000, but the quorum has 3000, 3001"),
            ("a:2", Some("3000@a:2"), "they would know 3000,"),
            ("a:2", Some("3000@a:2,3001@b:2,3002@c:2"), "they would know 3000, 3001, 3002"),
            ("a:2", Some("3000@0.0.0.0:2,3001@b:2"), "controller 3000 at 0.0.0.0:2"),
            ("a:2", Some("3000@a:2,3001@[::]:2"), "controller 3001 at [::]:2"),
        ] {
            let (exit, told) = refused(listener, voters).unwrap();
            assert_eq!(exit, Exit::Usage, "{told}");
            assert!(told.contains(why), "{why}: {told}");
        }
    }

    #[test]
    fn beside_brokers_with_a_login_the_controllers_listener_is_open_only_on_purpose() {
        let args = parse("--one-restart 1@a:2 --inter-broker-listener IN").unwrap();
        for (map, is_refused) in
            [("IN:PLAINTEXT", false), ("IN:SASL_PLAINTEXT", true), ("IN:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT", false)]
        {
            let config = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&config, format!("zookeeper.connect=z:1\nlistener.security.protocol.map={map}")).unwrap();
            let file = ZooKeeperArgs { zookeeper_config: Some(config.path().to_owned()), ..ZooKeeperArgs::default() };
            let refused =
                args.serve(NodeId(1), None, &file).err().map(|failure| failure.what().contains("without a login"));
            assert_eq!(refused, is_refused.then_some(true), "{map}");
        }
    }

    #[test]
    fn certificates_that_the_file_asks_for_are_not_dropped_in_silence() {
        let config = tempfile::NamedTempFile::new().unwrap();
        let text = "listener.security.protocol.map=CONTROLLER:SSL\nlistener.name.controller.ssl.client.auth=required";
        std::fs::write(&config, text).unwrap();
        let file = ZooKeeperArgs { zookeeper_config: Some(config.path().to_owned()), ..ZooKeeperArgs::default() };
        for (more, expected) in [
            ("", None),
            ("--broker-listener-ca a", Some(ClientCertificates::Required("a".into()))),
            ("--broker-listener-client-auth none", Some(ClientCertificates::NotAsked)),
        ] {
            let args = parse(&format!("--broker-listener-cert c --broker-listener-key k {more}")).unwrap();
            assert_eq!(args.listener_files(&file).ok().map(|files| files.unwrap().clients), expected, "{more}");
        }
    }

    #[derive(clap::Parser)]
    struct Command {
        #[command(flatten)]
        args: BrokersArgs,
        /// One of the verb's own, which excludes these.
        #[arg(long)]
        unserved_brokers: bool,
    }

    #[test]
    fn the_controllers_own_file_does_not_pass_for_a_brokers() {
        for (text, is_taken) in [("super.users=User:admin", false), ("super.users=User:admin\nlog.dirs=/d", true)] {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, text).unwrap();
            let args = BrokersArgs { broker_config: Some(file.path().to_owned()), ..BrokersArgs::default() };
            assert_eq!(args.broker_file().is_ok_and(|it| it.has_hidden()), is_taken, "{text}");
        }
    }

    fn parse(line: &str) -> Result<BrokersArgs, clap::Error> {
        let words = format!("x --broker-listener a:1 {line}");
        <Command as clap::Parser>::try_parse_from(words.split_whitespace()).map(|command| {
            assert!(!command.unserved_brokers);
            command.args
        })
    }

    #[test]
    fn a_listener_with_tls_takes_all_of_its_files() {
        for incomplete in [
            "--broker-listener-cert c",
            "--broker-listener-key k",
            "--broker-listener-ca a",
            "--broker-listener-client-auth none",
            "--broker-listener-cert c --broker-listener-key k --broker-listener-client-auth perhaps",
        ] {
            assert!(parse(incomplete).is_err(), "{incomplete}");
        }
        let tls = "--broker-listener-cert /not/c.pem --broker-listener-key /not/k.pem";
        for auth in ["required", "requested"] {
            let args = parse(&format!("{tls} --broker-listener-client-auth {auth}")).unwrap();
            let failure = args.serve(NodeId(1), None, &ZooKeeperArgs::default()).unwrap_err();
            assert_eq!(failure.exit(), Exit::Usage, "{failure}");
            assert!(failure.what().contains(auth), "{failure}");
        }
        for (line, file) in [
            (format!("{tls} --broker-listener-ca /not/a.pem"), "/not/a.pem"),
            (format!("{tls} --broker-listener-ca /not/a.pem --broker-listener-client-auth none"), "/not/c.pem"),
            (tls.to_owned(), "/not/c.pem"),
        ] {
            let failure = parse(&line).unwrap().serve(NodeId(1), None, &ZooKeeperArgs::default()).unwrap_err();
            let reason = if cfg!(feature = "tls") { file } else { "feature \"tls\"" };
            assert!(failure.reasons()[0].contains(reason), "{line}: {failure}");
        }
    }
}
