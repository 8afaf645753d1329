//! The steps of the plan for different clusters.

#![cfg(test)]

mod pages;

use kafka_config::SecurityProtocol;
use planning::plan::*;
use restart_control::roll::RestartSchedule;

/// Brokers 1 and 2 may be restarted together, and 3 after them.
fn known() -> RunbookFacts {
    let choices = OperatorChoices { restart_minutes: 25, at_once: 2, ..OperatorChoices::default() };
    let tls = SecurityProtocol { tls: true, sasl: false };
    RunbookFacts {
        choices,
        listeners: [("CLIENTS".to_owned(), tls), ("INTERNAL".to_owned(), SecurityProtocol::PLAINTEXT)].into(),
        inter_broker_listener: Some("INTERNAL".to_owned()),
        racks: [(1, None), (2, None), (3, None)].into(),
        schedule: RestartSchedule { groups: vec![vec![1, 2], vec![3]], held_back: vec![] },
        ..RunbookFacts::default()
    }
}

fn in_migration_mode() -> RunbookFacts {
    RunbookFacts { choices: OperatorChoices { migration_mode: true, ..known().choices }, ..known() }
}

#[test]
fn the_night_is_as_long_as_its_restarts() {
    for (known, time) in [(known(), "1 h 16 min"), (in_migration_mode(), "2 h 31 min")] {
        assert_eq!(format_minutes(Runbook::of(&known).steps.iter().map(|step| step.minutes).sum()), time);
    }
}

#[test]
fn the_plan_promises_nothing_that_an_accepted_risk_contradicts() {
    use diagnostics::Code;
    for (code, promise) in [
        (Code::TooFewReplicas, "no partition paused"),
        (Code::OldClients, "`check` looks for"),
        (Code::ClientUnsupported, "`check` looks for"),
        (Code::ClientsUnknown, "`check` looks for"),
    ] {
        let is_promised = |facts| Runbook::of(&facts).steps.iter().any(|step| step.clients.contains(promise));
        assert!(is_promised(in_migration_mode()), "{code:?}");
        assert!(!is_promised(RunbookFacts { accepted_blockers: [code].into(), ..in_migration_mode() }), "{code:?}");
    }
}

#[test]
fn the_plan_names_the_agent_and_what_clients_pay_without_it() {
    let accepted = RunbookFacts { accepted_blockers: [diagnostics::Code::ClientsRelayed].into(), ..known() };
    for (facts, expected) in [(known(), [true, false]), (accepted, [true, true]), (in_migration_mode(), [false, false])]
    {
        let steps = Runbook::of(&facts).steps;
        let names_agent = steps.iter().any(|step| step.what.contains("forwarding-agent.md"));
        let names_cost = steps.iter().any(|step| step.clients.contains("NOT_CONTROLLER"));
        assert_eq!([names_agent, names_cost], expected, "{steps:#?}");
    }
}

#[test]
fn with_an_authorizer_the_plan_names_the_retry_jar_or_what_clients_pay_without_it() {
    for (has_authorizer, is_forbidden, expected) in
        [(true, false, [true, false]), (true, true, [false, true]), (false, false, [false, false])]
    {
        let mut file = deployment::setup::example_file();
        file.brokers.forbid_agent = is_forbidden;
        let choices = OperatorChoices { file: Some(file), ..known().choices };
        let steps = Runbook::of(&RunbookFacts { choices, has_authorizer, ..known() }).steps;
        let last = steps.iter().find(|step| step.command.contains("clean-up")).unwrap();
        let named = [last.what.contains("retry jar"), last.clients.contains("UNKNOWN_SERVER_ERROR")];
        assert_eq!(named, expected, "{last:#?}");
    }
}

#[test]
fn an_old_cluster_has_a_step_for_each_of_its_restarts() {
    use kafka_config::BrokerRelease::{Before2_1, V2_1, V2_8};
    for (old_release, protocol, restarts) in [
        (None, (2, 8), 1),
        (None, (2, 7), 2),
        (Some(V2_8), (2, 8), 1),
        (Some(V2_1), (2, 4), 3),
        (Some(Before2_1), (1, 1), 4),
    ] {
        let protocol = Some(kafka_config::ProtocolVersion(protocol.0, protocol.1));
        let known = RunbookFacts { old_release, protocol, ..known() };
        let steps = Runbook::of(&known).steps;
        assert_eq!(steps.iter().filter(|step| step.what.contains("estart each")).count(), restarts, "{steps:#?}");
    }
}

#[test]
fn the_ports_are_those_of_this_clusters_listeners() {
    let with_mtls = RunbookFacts { mtls_listeners: ["CLIENTS".to_owned()].into(), ..known() };
    for (known, has_clients) in [(known(), true), (with_mtls, false), (in_migration_mode(), false)] {
        assert_eq!(
            known.describe_ports().contains("9094 for clients of CLIENTS"),
            has_clients,
            "{}",
            known.describe_ports()
        );
    }
    let control = RunbookFacts {
        mtls_listeners: ["CLIENTS".to_owned()].into(),
        control_plane_listener: Some("CLIENTS".into()),
        ..known()
    };
    assert!(control.describe_ports().contains("9094 for brokers, in place of CLIENTS"), "{}", control.describe_ports());
}

#[test]
fn a_name_from_zookeeper_is_never_shell_syntax() {
    let host = "a;echo injected;#'$(echo injected)";
    let known = RunbookFacts { addresses: [(1, format!("{host}:9092"))].into(), ..known() };
    let commands = Runbook::of(&known).steps.into_iter().map(|step| step.command);
    let script: Vec<_> = commands.map(|command| command.to_string()).collect();
    let script = format!("zk2kraft() {{ printf '%s\\n' \"$@\"; }}\n{}", script.join("\n"));
    let output = std::process::Command::new("sh").args(["-c", &script]).output().unwrap();
    let words = String::from_utf8(output.stdout).unwrap();
    assert_eq!(words.lines().filter(|word| word.contains("injected")).collect::<Vec<_>>(), [host]);
}
