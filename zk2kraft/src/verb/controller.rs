//! `zk2kraft controller`: a controller that serves Kafka's brokers, to try it with your own cluster.
//!
//! It is `migrate`, but it always serves brokers, and first prints the settings that they need.

use std::sync::Arc;

use broker_service::wire::PLAIN;
use controller::Interceptor;
use controller::failure::Failure;
use kafka_config::jaas::PLAIN_MODULE;
use kafka_config::kraft_mode::STANDARD_AUTHORIZER;

use super::migrate;
use crate::cli::{Shell, VerbResult};

pub(crate) async fn run(args: migrate::Args, interceptor: Option<Arc<dyn Interceptor>>, shell: &Shell) -> VerbResult {
    let brokers = args.brokers();
    if !brokers.serves() {
        return Err(Failure::usage("`controller` needs an address at which to serve brokers")
            .next("add --broker-listener HOST:PORT, where brokers reach it"));
    }
    // Check the flags before printing settings from them; with --controllers N each controller checks its own.
    if brokers.broker_listener.is_some() {
        args.serve()?;
    }
    let security = brokers.security(args.zookeeper())?;
    let kerberos = args.zookeeper().listener(&brokers.controller_listener_name)?.kerberos.is_some();
    for line in settings(&brokers.voters(args.node_id()), &brokers.controller_listener_name, security, kerberos) {
        shell.note(line);
    }
    migrate::run(args, interceptor, shell).await
}

/// The settings that brokers need to work with this controller.
fn settings(voters: &str, listener: &str, security: &str, kerberos: bool) -> Vec<String> {
    let lines = |head: &str, settings: &[String]| {
        let settings = settings.iter().map(|setting| format!("  {setting}"));
        std::iter::once(head.to_owned()).chain(settings).collect::<Vec<_>>()
    };
    let mut found = vec![
        format!("controller.quorum.voters={voters}"),
        format!("controller.listener.names={listener}"),
        format!("listener.security.protocol.map=..., {listener}:{security}"),
    ];
    if kerberos {
        found.push("sasl.mechanism.controller.protocol=GSSAPI".to_owned());
        found.push(format!("listener.name.{}.gssapi.sasl.jaas.config=the broker's keytab", listener.to_lowercase()));
    } else if security.starts_with("SASL_") {
        found.push(format!("sasl.mechanism.controller.protocol={PLAIN}"));
        found.push(format!(
            "listener.name.{}.plain.sasl.jaas.config={PLAIN_MODULE} required username=\"..\" password=\"..\";",
            listener.to_lowercase()
        ));
    }
    let migrating = [
        "zookeeper.metadata.migration.enable=true".to_owned(),
        "inter.broker.protocol.version=3.9".to_owned(),
        "broker.id.generation.enable=false".to_owned(),
    ];
    let kraft = [
        "process.roles=broker".to_owned(),
        "node.id=the broker.id".to_owned(),
        format!("authorizer.class.name={STANDARD_AUTHORIZER}   if the broker has an authorizer"),
    ];
    [
        lines("every broker needs, in both modes:", &found),
        lines("and in ZooKeeper mode, to take part in the migration:", &migrating),
        lines(
            "and in KRaft mode, once the state is DUAL_WRITE, in place of broker.id, every zookeeper.* and the three above:",
            &kraft,
        ),
    ]
    .concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn brokers_are_told_where_the_controllers_are() {
        let told = settings("3000@a:9093,3001@b:9093", "CTRL", "SSL", false);
        for setting in [
            "controller.quorum.voters=3000@a:9093,3001@b:9093",
            "controller.listener.names=CTRL",
            "CTRL:SSL",
            "zookeeper.metadata.migration.enable=true",
            "process.roles=broker",
            "StandardAuthorizer",
        ] {
            assert!(told.iter().any(|line| line.contains(setting)), "{setting}: {told:?}");
        }
        assert!(!told.concat().contains("sasl"), "{told:?}");
        let logins = settings("3000@a:9093", "CTRL", "SASL_SSL", false).concat();
        assert!(logins.contains("listener.name.ctrl.plain.sasl.jaas.config="), "{logins}");
    }
}
