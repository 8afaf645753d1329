//! The flags by which a controller finds the others of its quorum.

use std::net::SocketAddr;

use clap::Args;
use controller::failure::Failure;
use kafka_config::{Voters, address_of};
use metadata_core::id::NodeId;
use store_kraft::{PeerOptions, PeerSecurity};

/// How a controller connects to the others.
#[derive(Debug, Clone, Default, Args)]
pub struct QuorumArgs {
    /// All controllers of the quorum, this one included, as in Kafka's controller.quorum.voters
    ///
    /// Give the same list to all of them. It forms a new quorum; from then on the log has the voters, and the list only
    /// provides their addresses. A controller that is not in the list waits to be added.
    #[arg(long, value_name = "ID@HOST:PORT,..", help_heading = "Quorum")]
    pub quorum_voters: Option<Voters>,

    /// Where to listen for the other controllers, if not at the address in --quorum-voters
    #[arg(long, value_name = "HOST:PORT", value_parser = address_of, help_heading = "Quorum")]
    pub listen: Option<String>,

    /// Encrypt the connections between controllers: the authorities that signed their certificates (PEM)
    #[cfg(feature = "tls")]
    #[arg(long, value_name = "FILE", requires_all = ["quorum_certificate", "quorum_key"], help_heading = "Quorum")]
    pub quorum_authorities: Option<std::path::PathBuf>,

    /// This controller's certificate, valid for servers and clients (PEM)
    #[cfg(feature = "tls")]
    #[arg(long, value_name = "FILE", requires = "quorum_authorities", help_heading = "Quorum")]
    pub quorum_certificate: Option<std::path::PathBuf>,

    /// The private key of that certificate (PEM)
    #[cfg(feature = "tls")]
    #[arg(long, value_name = "FILE", requires = "quorum_authorities", help_heading = "Quorum")]
    pub quorum_key: Option<std::path::PathBuf>,

    /// Connect the controllers without TLS although brokers must log in: only if no other machine can reach that port
    #[arg(long, help_heading = "Quorum")]
    pub quorum_plaintext: bool,
}

impl QuorumArgs {
    /// How controller `own` connects to the others; `None` without these flags.
    ///
    /// # Errors
    /// Wrong usage: no flag has the address to listen at.
    pub fn peers(&self, own: NodeId) -> Result<Option<PeerOptions>, Failure> {
        if self.quorum_voters.is_none() && self.listen.is_none() {
            return Ok(None);
        }
        let voters = self.quorum_voters.clone().unwrap_or_default().0;
        let listen = self.listen.as_ref().or_else(|| voters.get(&own)).cloned().ok_or_else(|| {
            Failure::usage(format!("controller {own} is not among --quorum-voters, so it waits to be added"))
                .next("set its address with --listen HOST:PORT; or check --node-id and --quorum-voters")
        })?;
        #[cfg_attr(not(feature = "tls"), expect(unused_mut, reason = "only TLS changes it"))]
        let mut peers = PeerOptions::new(listen, voters);
        #[cfg(feature = "tls")]
        if let (Some(authorities), Some(certificate), Some(key)) =
            (&self.quorum_authorities, &self.quorum_certificate, &self.quorum_key)
        {
            let (authorities, certificate, key) = (authorities.clone(), certificate.clone(), key.clone());
            peers.security = PeerSecurity::Tls(store_kraft::PeerTls { authorities, certificate, key });
        }
        Ok(Some(peers))
    }

    /// Refuses to leave the port for the other controllers open to the network. Call it if brokers must log in, because
    /// their login protects nothing while any client can pose as a controller.
    ///
    /// # Errors
    /// Wrong usage: as [`Self::peers`]; or there is no TLS, and the operator has not asked for that.
    pub fn check_closed(&self, own: NodeId) -> Result<(), Failure> {
        let Some(PeerOptions { listen, security, .. }) = self.peers(own)? else { return Ok(()) };
        let is_local =
            listen.starts_with("localhost:") || listen.parse().is_ok_and(|it: SocketAddr| it.ip().is_loopback());
        if is_local || self.quorum_plaintext || !matches!(security, PeerSecurity::Plaintext) {
            return Ok(());
        }
        Err(Failure::usage(format!("any client that reaches {listen} could read the log, and pose as a controller"))
            .why("brokers must log in at the controllers, but the controllers would not authenticate to each other")
            .next("add --quorum-certificate FILE, --quorum-key FILE and --quorum-authorities FILE")
            .next("or, if only the controllers can reach that port, add --quorum-plaintext"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_controller_listens_where_the_others_look_for_it_unless_it_is_told_otherwise() {
        let voters = || Some("1@a:1,2@b:2".parse().unwrap());
        let args = |quorum_voters, listen: Option<&str>| QuorumArgs {
            quorum_voters,
            listen: listen.map(str::to_owned),
            ..QuorumArgs::default()
        };
        let listens = |args: &QuorumArgs, own| args.peers(NodeId(own)).map(|peers| peers.map(|peers| peers.listen));
        assert_eq!(listens(&args(None, None), 1).unwrap(), None);
        assert_eq!(listens(&args(voters(), None), 2).unwrap().as_deref(), Some("b:2"));
        assert_eq!(listens(&args(voters(), Some("0.0.0.0:7")), 2).unwrap().as_deref(), Some("0.0.0.0:7"));
        assert_eq!(listens(&args(None, Some("c:3")), 3).unwrap().as_deref(), Some("c:3"));
        assert!(listens(&args(voters(), None), 3).unwrap_err().to_string().contains("waits to be added"));
    }

    #[test]
    fn a_port_without_tls_is_open_to_other_machines_only_on_purpose() {
        let at = |listen: &str| QuorumArgs { listen: Some(listen.to_owned()), ..QuorumArgs::default() };
        for (args, is_allowed) in [
            (QuorumArgs::default(), true),
            (at("localhost:1"), true),
            (at("127.0.0.2:1"), true),
            (at("[::1]:1"), true),
            (at("one:1"), false),
            (at("0.0.0.0:1"), false),
            (QuorumArgs { quorum_plaintext: true, ..at("one:1") }, true),
            #[cfg(feature = "tls")]
            (
                QuorumArgs {
                    quorum_authorities: Some("a".into()),
                    quorum_certificate: Some("c".into()),
                    quorum_key: Some("k".into()),
                    ..at("one:1")
                },
                true,
            ),
        ] {
            assert_eq!(args.check_closed(NodeId(1)).is_ok(), is_allowed, "{args:?}");
        }
    }
}
