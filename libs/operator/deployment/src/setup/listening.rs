//! Chooses where controllers listen whose machines resolve their own names to the loopback interface, as Debian's
//! installer arranges. A controller that binds such a name can't be reached from any other machine.
//!
//! | the brokers bind | the controllers get |
//! | --- | --- |
//! | all addresses | all addresses too |
//! | single addresses | the address that other machines have for the name. They also advertise it, because a broker on the same machine would look for the name on the loopback interface |
//! | single addresses, with Kerberos | nothing, because clients need the name. `check` then says what to do |

use std::net::Ipv4Addr;

use futures::future::join_all;
use metadata_core::shell_command;

use super::{BrokerMachine, ControllerDraft, MigrationFile};
use crate::hosts::ControllerHost;
use crate::machine::{RemoteMachine, ShellScript};

/// Sets `listen_host` or `ip_addresses` in `file`, and returns notes about that. A machine that can't be read is skipped,
/// because `check` reports it.
pub async fn choose_listening(
    file: &mut MigrationFile,
    broker: &BrokerMachine,
    draft: &ControllerDraft<'_>,
) -> Vec<String> {
    let hosts = ControllerHost::list_all(file).unwrap_or_default();
    let results = join_all(hosts.iter().map(ControllerHost::has_name_on_loopback)).await;
    let on_loopback = hosts.iter().zip(results).filter(|(_, result)| *result == Ok(true));
    let names = Vec::from_iter(on_loopback.map(|(host, _)| host.host().to_owned()));

    if let Some(name) = names.first()
        && draft.binds_all_addresses()
    {
        file.controllers.listen_host = Some("0.0.0.0".to_owned());
        return vec![format!(
            "{name} resolves its own name to the loopback interface, so the controllers will listen at all addresses, as the brokers do"
        )];
    }

    // The broker's machine is asked first. It may be the controller's own, and then the other controllers' machines know.
    let mut witnesses = vec![broker.machine.clone()];
    witnesses.extend(file.controllers.hosts.iter().filter_map(|host| RemoteMachine::new(&file.reach, host).ok()));
    let mut notes = Vec::new();
    for name in names {
        let address = if draft.uses_kerberos() { None } else { resolve_elsewhere(&name, &witnesses).await };
        let outcome = match address {
            Some(address) => format!("so its controller will listen and be reached at {address}"),
            None => "so no other machine would reach its controller: give that name the machine's address in /etc/hosts there".to_owned(),
        };
        notes.push(format!("{name} resolves its own name to the loopback interface, {outcome}"));
        file.controllers.ip_addresses.extend(address.map(|address| (name, address)));
    }
    notes
}

/// The first address outside the loopback interface that one of these machines has for `name`.
async fn resolve_elsewhere(name: &str, machines: &[RemoteMachine]) -> Option<Ipv4Addr> {
    let script = ShellScript::new("")
        .then(shell_command!("{{ getent ahostsv4 {} || true; }} | head -n 1 | cut -d ' ' -f 1 | emit address", name));
    for machine in machines {
        if let Ok(output) = machine.run("resolve the name of a controller's machine", &script).await
            && let Ok(address) = output.text("address").parse::<Ipv4Addr>()
            && !address.is_loopback()
            && !address.is_unspecified()
        {
            return Some(address);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use kafka_config::jaas::JaasSections;

    use super::*;
    use crate::setup::{BrokerIdentity, example_file};

    /// The machines `a` and `b` have their own names on the loopback interface. The broker is on `a`.
    const GETENT: &str = "#!/bin/sh
        case $1 in ahosts*) ;; *) exec /usr/bin/getent \"$@\" ;; esac
        case $2 in a) address=10.0.0.1 ;; b) address=10.0.0.2 ;; *) address=10.0.0.3 ;; esac
        if [ \"$2\" = \"$HOST\" ] && [ \"$2\" != c ]; then address=127.0.1.1; fi
        echo \"$address       STREAM $2\"";

    #[tokio::test]
    async fn controllers_listen_at_all_addresses_only_if_the_brokers_do() {
        let folder = tempfile::tempdir().unwrap();
        let getent = folder.path().join("getent");
        std::fs::write(&getent, GETENT).unwrap();
        std::fs::set_permissions(&getent, std::fs::Permissions::from_mode(0o755)).unwrap();
        let config = folder.path().join("server.properties");

        for (lines, expected) in [
            ("listeners=PLAINTEXT://:1", ["0.0.0.0:9093"; 3]),
            ("listeners=PLAINTEXT://10.0.0.1:1", ["10.0.0.1:9093", "10.0.0.2:9093", "c:9093"]),
            ("listeners=PLAINTEXT://:1,SASL_SSL://10.0.0.1:2", ["a:9093", "b:9093", "c:9093"]),
        ] {
            std::fs::write(&config, lines).unwrap();
            let mut file = example_file();
            file.reach = format!("env HOST={{host}} PATH={}:/usr/bin:/bin", folder.path().display());
            let machine = RemoteMachine::new(&file.reach, "a").unwrap();
            let broker = BrokerMachine::read(machine, BrokerIdentity::User(""), config.to_str()).await.unwrap();
            let jaas = JaasSections::new();
            let notes = choose_listening(&mut file, &broker, &ControllerDraft::of(&broker.config, &jaas)).await;
            let bound = Vec::from_iter(file.controllers.members().map(|(id, _)| file.bound_address("CONTROLLER", id)));
            assert_eq!(bound, expected, "{lines}: {notes:?}");
        }
    }
}
