use controller::BrokerModes;
use controller::roll::Schedule;
use kafka_config::SecurityProtocol;
use metadata_core::shell_command;

use super::*;
use crate::documents::assert_can_be_typed;

/// Brokers 1 and 2 may be restarted together, and 3 after them.
fn known() -> Known {
    let choices = Choices {
        controllers: vec![(3000, "a".to_owned()), (3001, "b".to_owned())],
        controllers_flags: shell_command!(" --data-dir a,b:/d"),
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
fn the_night_is_as_long_as_the_restarts_that_remain() {
    let under_way = Known { reached: Reached::DualWrite, ..known() };
    for (known, time) in [(known(), "51 min"), (under_way, "50 min"), (in_migration_mode(), "2 h 6 min")] {
        assert_eq!(Runbook::of(&known).parts()[1].1, format!("The night: about {time} to go"));
    }
}

#[test]
fn every_command_can_be_typed_and_the_ports_are_those_of_this_clusters_listeners() {
    let with_mtls = Known { with_mtls: ["CLIENTS".to_owned()].into(), ..known() };
    for (known, has_clients) in [(known(), true), (with_mtls, false), (in_migration_mode(), false)] {
        let commands = Runbook::of(&known).steps.into_iter().flat_map(|step| step.commands);
        commands.filter(|it| !it.starts_with("kafka-")).for_each(|command| assert_can_be_typed(&command));
        assert_eq!(known.ports().contains("9094 for clients of CLIENTS"), has_clients, "{}", known.ports());
    }
}

#[test]
fn a_name_from_zookeeper_is_never_shell_syntax() {
    let host = "a;echo injected;#'$(echo injected)";
    let known = Known { addresses: [(1, format!("{host}:9092"))].into(), ..known() };
    let commands = Runbook::of(&known).steps.into_iter().flat_map(|step| step.commands);
    let script: Vec<_> = commands.filter(|it| it.starts_with("zk2kraft")).map(|it| it.to_string()).collect();
    let script = format!("zk2kraft() {{ printf '%s\\n' \"$@\"; }}\n{}", script.join("\n"));
    let output = std::process::Command::new("sh").args(["-c", &script]).output().unwrap();
    let words = String::from_utf8(output.stdout).unwrap();
    assert_eq!(words.lines().filter(|word| word.contains("injected")).collect::<Vec<_>>(), [host]);
}
