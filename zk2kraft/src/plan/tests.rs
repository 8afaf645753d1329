use std::collections::BTreeSet;

use controller::BrokerModes;
use controller::roll::Schedule;
use kafka_config::SecurityProtocol;
use kafka_config::controller_config::{ControllerConfig, keys};
use metadata_core::shell_command;

use super::*;
use crate::documents::assert_can_be_typed;

/// Brokers 1 and 2 may be restarted together, and 3 after them.
fn known() -> Known {
    let choices = Choices {
        controllers: vec![(3000, "a".to_owned()), (3001, "b".to_owned())],
        controllers_flags: shell_command!(" --data-dir a,b:/d"),
        zookeeper_flags: shell_command!(" --zookeeper z:2181/kafka"),
        zookeeper: Some("z:2181/kafka".to_owned()),
        client_flag: shell_command!(" --broker-client-config c"),
        version_flag: shell_command!(" --metadata-version 3.8"),
        files_flags: shell_command!(" --broker-config 1.properties"),
        restart_minutes: 25,
        ..Choices::default()
    };
    let tls = SecurityProtocol { tls: true, sasl: false };
    Known {
        choices,
        listeners: [("CLIENTS".to_owned(), tls), ("INTERNAL".to_owned(), SecurityProtocol::PLAINTEXT)].into(),
        inter_broker_listener: Some("INTERNAL".to_owned()),
        racks: [(1, None), (2, None), (3, None)].into(),
        schedule: Schedule { groups: vec![vec![1, 2], vec![3]], held_back: vec![] },
        ..Known::default()
    }
}

fn in_migration_mode() -> Known {
    Known { choices: Choices { migration_mode: true, ..known().choices }, ..known() }
}

#[test]
fn a_step_is_done_only_if_the_cluster_shows_it() {
    use Reached::{Controllers, DualWrite, Finalized, HandedOver};
    let restarted = |reached, fenced: &[i32]| Known {
        reached,
        modes: BrokerModes { in_kraft_mode: vec![1, 2, 3], remaining: vec![], fenced: fenced.to_vec() },
        schedule: Schedule::default(),
        ..known()
    };
    let needed = Schedule { groups: vec![], held_back: vec![1] };
    for (what, known, expected) in [
        ("a blocker", Known { blockers: 1, ..known() }, "!? ?     "),
        ("no broker answered", Known { inter_broker_listener: None, ..known() }, "!? ?     "),
        ("a broker can't be spared", Known { schedule: needed, ..known() }, "x? ? !   "),
        ("the controllers run", Known { reached: Controllers, ..known() }, "x?x?     "),
        ("one of them does not", Known { reached: Controllers, lacks_controllers: true, ..known() }, "x? ?     "),
        ("a trial", Known { reached: DualWrite, is_taking_over: true, ..known() }, "x?x?     "),
        ("its own migration is no blocker", Known { reached: DualWrite, blockers: 1, ..known() }, "x?x?x    "),
        ("one was down all the time", Known { away: vec![4], ..restarted(DualWrite, &[]) }, "x?x?x    "),
        ("one died after its restart", restarted(DualWrite, &[2]), "x?x?x!   "),
        ("all are restarted", restarted(DualWrite, &[]), "x?x?xx   "),
        ("finalized", restarted(Finalized, &[]), "x?x?xxx  "),
        ("handed over", restarted(HandedOver, &[]), "x?x?xxxx?"),
    ] {
        let marks: String = Runbook::of(&known).steps.iter().map(|step| &step.state.mark()[1..2]).collect();
        assert_eq!(marks, expected, "{what}");
    }
}

#[test]
fn controllers_are_not_started_with_a_file_that_they_would_refuse() {
    for (map, lacking) in [
        ("CLIENTS:SSL,CONTROLLER:SASL_SSL", None),
        ("CLIENTS:SSL,CONTROLLER:PLAINTEXT", None),
        ("CLIENTS:SSL", Some("CONTROLLER:SSL,INTERNAL:PLAINTEXT,CLIENTS:SSL`")),
        ("CONTROLLER:SASL_SSL", Some("CONTROLLER:SASL_SSL,INTERNAL:PLAINTEXT,CLIENTS:SSL`")),
    ] {
        let choices = Choices { protocol_map: Some(map.to_owned()), ..known().choices };
        let start = Runbook::of(&Known { choices, ..known() }).steps.swap_remove(2);
        assert_eq!(start.state, if lacking.is_some() { State::Blocked } else { State::Open }, "{map}");
        assert!(lacking.is_none_or(|line| start.requires.contains(line)), "{}", start.requires);
    }
}

#[test]
fn controllers_are_given_a_brokers_file_only_if_the_brokers_hide_settings() {
    for has_hidden_settings in [false, true] {
        let known = Known { choices: Choices { has_hidden_settings, ..known().choices }, ..known() };
        let start = Runbook::of(&known).steps.swap_remove(2);
        let with_file = start.commands.iter().filter(|command| command.contains(keys::BROKER_FILE)).count();
        assert_eq!(with_file, if has_hidden_settings { 2 } else { 0 }, "{:?}", start.commands);
    }
}

#[test]
fn the_night_is_as_long_as_the_restarts_that_remain() {
    let under_way = Known { reached: Reached::DualWrite, ..known() };
    for (known, time) in [(known(), "51 min"), (under_way, "50 min"), (in_migration_mode(), "2 h 6 min")] {
        assert_eq!(Runbook::of(&known).parts()[1].1, format!("The night: about {time} to go"));
    }
}

/// Runs the commands of a plan with `zk2kraft` printing its arguments, and `/etc/zk2kraft` replaced. Returns what was printed, and the
/// file of controller 3001.
fn run_commands(known: Known) -> (String, ControllerConfig) {
    let folder = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| {
        std::fs::write(folder.path().join(name), text).unwrap();
        Some(folder.path().join(name))
    };
    let (file, client_file) = (write("shared", "num.partitions=4"), write("client", "# a login\nsasl.mechanism=PLAIN"));
    let known = Known { choices: Choices { file, client_file, ..known.choices.clone() }, ..known };
    let commands = Runbook::of(&known).steps.into_iter().flat_map(|step| step.commands);
    let script: Vec<_> = commands.filter(|it| !it.starts_with("kafka-")).map(|it| it.to_string()).collect();
    let script = script.join("\n").replace("/etc/zk2kraft", folder.path().to_str().unwrap());
    let script = format!("zk2kraft() {{ printf '%s\\n' \"$@\"; }}\n{script}");
    let output = std::process::Command::new("sh").args(["-ec", &script]).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    (String::from_utf8(output.stdout).unwrap(), ControllerConfig::read(&folder.path().join("3001.properties")).unwrap())
}

#[test]
fn every_command_can_be_typed_and_the_controllers_get_the_listeners_of_this_cluster() {
    let with_mtls = Known { with_mtls: ["CLIENTS".to_owned()].into(), ..known() };
    for (known, relays) in
        [(known(), &["CLIENTS", "INTERNAL"][..]), (with_mtls, &["INTERNAL"]), (in_migration_mode(), &[])]
    {
        let commands = Runbook::of(&known).steps.into_iter().flat_map(|step| step.commands);
        commands.filter(|it| it.starts_with("zk2kraft")).for_each(|command| assert_can_be_typed(&command));
        let (_, ControllerConfig { listener, quorum, .. }) = run_commands(known);
        assert_eq!((listener.as_deref(), quorum.inter_broker_listener()), (Some("b:9093"), "INTERNAL"));
        assert_eq!(quorum.relays.keys().collect::<Vec<_>>(), relays);
        assert_eq!(quorum.client().iter().collect::<Vec<_>>(), [("sasl.mechanism", "PLAIN")]);
        assert_eq!(
            ["num.partitions", "zookeeper.connect"].map(|key| quorum.properties.get(key)),
            [Some("4"), Some("z:2181/kafka")]
        );
    }
}

#[test]
fn a_listeners_name_is_never_shell_syntax() {
    let (between, clients) = ("A;ECHO INJECTED;#".to_owned(), "B'$(ECHO INJECTED)\nNODE.ID=7");
    let listeners = [&between, clients].map(|name| (name.to_owned(), SecurityProtocol::PLAINTEXT)).into();
    let (words, config) = run_commands(Known { listeners, inter_broker_listener: Some(between.clone()), ..known() });
    assert_eq!(
        words.lines().filter(|word| word.contains("INJECTED")).collect::<BTreeSet<_>>(),
        [between.as_str()].into()
    );
    assert_eq!(config.quorum.relays.keys().collect::<Vec<_>>(), [&between, clients]);
}
