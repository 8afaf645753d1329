//! The flags by which a controller passes for a broker, at the brokers' own listeners.

use std::collections::BTreeMap;

use broker_service::channel::ChannelSecurity;
use broker_service::serve::{AdvertisedListener, AmongBrokers, ListenerAmongBrokers};
use broker_service::settings::BrokersListener;
use broker_service::wire::{ClientCertificates, ListenerFiles, ListenerSecurity};
use controller::failure::Failure;
use kafka_config::{ListenerVoters, SecurityProtocol, Voters};
use metadata_core::id::NodeId;
use metadata_core::image::Endpoint;

use super::brokers::{BrokersArgs, every_controller, reachable, with_kerberos, with_tls};
use super::zookeeper::ZooKeeperArgs;

impl BrokersArgs {
    /// Where controller `own` passes for a broker, if it does.
    ///
    /// # Errors
    /// As [`Self::serve`], and if clients at a listener of their own authenticate with mTLS.
    pub(super) fn among_brokers(
        &self,
        own: NodeId,
        quorum: Option<&Voters>,
        file: &ZooKeeperArgs,
        channel: &ChannelSecurity,
    ) -> Result<Option<AmongBrokers>, Failure> {
        let Some(voters) = &self.one_restart else { return Ok(None) };
        let inter_broker_listener = self.inter_broker_listener.to_uppercase();
        let mut listeners = BTreeMap::new();
        let others = self.client_listener.iter().map(|ListenerVoters { listener, voters }| (listener, voters));
        for (listener, voters) in [(&inter_broker_listener, voters)].into_iter().chain(others) {
            let there = self.listener_among_brokers(listener, voters, own, quorum, file)?;
            if listeners.insert(listener.clone(), there).is_some() {
                return Err(Failure::usage(format!("the flags name listener {listener} twice"))
                    .why(format!(
                        "--one-restart is for {inter_broker_listener}, and each --client-listener must name another listener"
                    ))
                    .next(format!("leave out one --client-listener {listener}=..")));
            }
        }
        Ok(Some(AmongBrokers { inter_broker_listener, listeners, channel: channel.clone() }))
    }

    /// The listener at which controller `own` passes for a broker, in place of the brokers' listener of this name.
    /// `voters` has the addresses of all controllers there.
    fn listener_among_brokers(
        &self,
        listener: &str,
        voters: &Voters,
        own: NodeId,
        quorum: Option<&Voters>,
        file: &ZooKeeperArgs,
    ) -> Result<ListenerAmongBrokers, Failure> {
        let BrokersListener { protocol, by_certificate, asks_for_certificates, is_optional, kerberos } =
            file.brokers_listener(listener)?;
        let protocol = protocol.unwrap_or(SecurityProtocol::PLAINTEXT);
        let for_clients = self.client_listener.iter().any(|clients| clients.listener == listener);
        let why = || format!("ssl.client.auth asks for certificates at {listener}");
        if by_certificate && for_clients {
            let what = "clients that authenticate with mTLS can't be served among the brokers";
            let next = "leave out that --client-listener, and restart the first broker right after `go`";
            return Err(Failure::usage(what).why(why()).next(next));
        }
        let clients = match (asks_for_certificates, self.broker_listener_ca.clone()) {
            (false, _) => ClientCertificates::NotAsked,
            (true, Some(authorities)) if is_optional => ClientCertificates::Requested(authorities),
            (true, Some(authorities)) => ClientCertificates::Required(authorities),
            (true, None) => {
                return Err(Failure::usage("the brokers' certificates could not be checked")
                    .why(why())
                    .next("add --broker-listener-ca FILE, with the authorities that signed them"));
            }
        };
        let security = match (protocol.tls, &self.broker_listener_cert, &self.broker_listener_key) {
            (false, ..) => ListenerSecurity::default(),
            (true, Some(certificate), Some(key)) => with_tls(
                ListenerSecurity::default(),
                ListenerFiles {
                    certificate: certificate.clone(),
                    key: key.clone(),
                    clients,
                    principal_rules: if by_certificate { file.principal_rules(listener)? } else { None },
                },
            )?,
            (true, ..) => {
                return Err(Failure::usage("brokers and clients would try TLS with this controller, and fail")
                    .why(format!(
                        "listener.security.protocol.map has {listener}:{}, but there is no certificate",
                        protocol.name()
                    ))
                    .next("add --broker-listener-cert FILE and --broker-listener-key FILE"));
            }
        };
        let quorum = quorum.cloned().unwrap_or_else(|| Voters([(own, String::new())].into()));
        let flag = if for_clients { "--client-listener" } else { "--one-restart" };
        every_controller(&voters.0, &quorum, own, flag)?;
        reachable(&voters.0, flag)?;
        let at = voters.0.get(&own).and_then(|address| self.advertised(address));
        let AdvertisedListener { host, port, .. } =
            at.ok_or_else(|| Failure::usage(format!("controller {own} has no address at {listener}")))?;
        let security = with_kerberos(security, kerberos.as_ref(), listener, &host)?;
        let endpoint = Endpoint { host, port, security_protocol: protocol.number() };
        Ok(ListenerAmongBrokers { endpoint, security, by_certificate })
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    /// Where controller 1 is found, by listener, or why it is not.
    fn found(map: &str, clients: &[&str]) -> Result<BTreeMap<String, Endpoint>, String> {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        writeln!(file, "zookeeper.connect=z:1\nlistener.security.protocol.map={map}").unwrap();
        let file = ZooKeeperArgs { zookeeper_config: Some(file.path().to_owned()), ..ZooKeeperArgs::default() };
        let args = BrokersArgs {
            inter_broker_listener: "inside".into(),
            one_restart: Some("1@a:1,2@b:1".parse().unwrap()),
            client_listener: clients.iter().map(|clients| clients.parse().unwrap()).collect(),
            ..BrokersArgs::default()
        };
        let quorum = "1@a:9,2@b:9".parse().unwrap();
        let among = args.among_brokers(NodeId(1), Some(&quorum), &file, &ChannelSecurity::default());
        among.map(|among| among.unwrap().endpoints()).map_err(|failure| format!("{failure:?}"))
    }

    #[test]
    fn a_controller_is_found_at_each_listener_that_is_named() {
        let at = |port, security_protocol| Endpoint { host: "a".into(), port, security_protocol };
        assert_eq!(found("INSIDE:PLAINTEXT", &[]).unwrap(), [("INSIDE".to_owned(), at(1, 0))].into());
        let both = found("INSIDE:PLAINTEXT,OUTSIDE:SASL_PLAINTEXT", &["outside=1@a:2,2@b:2"]).unwrap();
        assert_eq!(both, [("INSIDE".to_owned(), at(1, 0)), ("OUTSIDE".to_owned(), at(2, 2))].into());
        for (map, clients, why) in [
            ("", &["inside=1@a:2,2@b:2"][..], "INSIDE twice"),
            ("", &["X=1@a:2,2@b:2", "x=1@a:3,2@b:3"], "X twice"),
            ("", &["X=1@a:2"], "--client-listener"),
            ("", &["X=1@0.0.0.0:2,2@b:2"], "--client-listener"),
            (
                "INSIDE:SASL_PLAINTEXT\nlistener.name.inside.gssapi.sasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule \
                 required useKeyTab=true storeKey=true keyTab=\"/k\" principal=\"kafka/b@A.COM\";",
                &[],
                "ticket for kafka/a",
            ),
            ("X:SSL", &["X=1@a:2,2@b:2"], "--broker-listener-cert"),
            ("X:SSL\nssl.client.auth=required", &["X=1@a:2,2@b:2"], "leave out that --client-listener"),
            ("INSIDE:SSL\nssl.client.auth=required", &[], "--broker-listener-ca"),
            ("X:SASL_SSL\nlistener.name.x.ssl.client.auth=required", &["X=1@a:2,2@b:2"], "--broker-listener-ca"),
            ("X:SASL_SSL\nssl.client.auth=required", &["X=1@a:2,2@b:2"], "--broker-listener-cert"),
        ] {
            let told = found(map, clients).unwrap_err();
            assert!(told.contains(why), "{map}, {clients:?}: {told}");
        }
    }
}
