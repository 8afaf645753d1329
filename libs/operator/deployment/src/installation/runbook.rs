//! The page in the folder `installation`. It has no secret. Pure.

use kafka_config::Properties;
use kafka_wire::client::{BrokerSettings, keys};
use launch::ControllerLaunch;
use metadata_core::foreign_text::ShellCommand;
use metadata_core::id::NodeId;
use metadata_core::shell_command;

use super::difference::{BrokerSettingsPair, group_differences};
use super::page::fill_runbook;
use crate::hosts::{kafka_service, locate_kafka_unit, locate_starter};
use crate::machine::is_shell_safe;
use crate::setup::{ControllerPort, ControllersSection, MigrationFile};

const BROKERS_LOGIN: &str =
    "Put the line in `secrets/brokers-login.properties` into your template, and restart one broker at a time.
Renew the copy of each with `choose ID && fetch_files`.";

/// A file that stays on a machine.
pub(super) struct StayingFile {
    pub(super) path: String,
    pub(super) owner: String,
    pub(super) group: String,
    pub(super) mode: String,
}

/// A broker or a controller, as its machine has shown it.
pub(super) struct InstalledServer {
    pub(super) id: NodeId,
    pub(super) host: String,
    pub(super) user: String,
    pub(super) java_home: String,
    pub(super) settings: Properties,
    /// A broker's settings on ZooKeeper.
    pub(super) old_settings: Properties,
    /// Whether a controller's file for Log4j 2 has it record the operations that it allows.
    pub(super) logs_allowed_operations: bool,
    pub(super) files: Vec<StayingFile>,
}

/// One server's branch in the runbook's shell function `choose`. Every value is quoted, because an operator pastes that
/// function into a shell.
fn render_case(server: &InstalledServer, service: &str, paths: &ShellCommand) -> String {
    let values =
        shell_command!("host={} user={} service={} java={}", server.host, server.user, service, server.java_home);
    format!("    {}) {values}\n        {paths} ;;", server.id)
}

/// The variables with which the runbook's `ask_broker` reaches a broker, as the other brokers do. They pass through a
/// second shell, so a value that would need quoting there is left empty.
fn render_broker_login(broker: &InstalledServer) -> ShellCommand {
    let settings = BrokerSettings::of(broker.settings.iter());
    let listener = settings.inter_broker_listener();
    let entries = [keys::ADVERTISED_LISTENERS, keys::LISTENERS].into_iter().filter_map(|key| settings.get(key));
    let found = entries
        .flat_map(|list| list.split(','))
        .filter_map(|entry| entry.trim().split_once("://"))
        .find(|(name, _)| name.eq_ignore_ascii_case(&listener));
    let written = found.map_or(":9092", |(_, address)| address);
    let address = if written.starts_with(':') { format!("{}{written}", broker.host) } else { written.to_owned() };

    let protocol = settings.protocol_of(&listener).map(|protocol| protocol.to_string()).unwrap_or_default();
    let mechanism = settings.get(keys::INTER_BROKER_MECHANISM).unwrap_or("GSSAPI");
    let plain = |text: &str| if is_shell_safe(text, "._-:[]") { text.to_owned() } else { String::new() };
    shell_command!(
        "address={} listener={} protocol={} mechanism={}",
        plain(&address),
        plain(&listener.to_lowercase()),
        protocol,
        plain(mechanism)
    )
}

fn render_differences(brokers: &[InstalledServer]) -> String {
    let mut pairs = Vec::new();
    for broker in brokers {
        pairs.push(BrokerSettingsPair {
            id: broker.id,
            host: &broker.host,
            old: &broker.old_settings,
            new: &broker.settings,
        });
    }
    let mut blocks = Vec::new();
    for (diff, ids) in group_differences(&pairs) {
        let noun = if ids.len() == 1 { "broker" } else { "brokers" };
        blocks.push(format!("For {noun} {}:\n\n```diff\n{diff}```", join_ids(ids, ", ")));
    }
    blocks.join("\n\n")
}

/// Describes how the controllers are monitored. Their options are not shown, because one may contain a password.
fn describe_monitoring(controllers: &ControllersSection) -> String {
    let mut sentences = Vec::new();
    if controllers.exporter.is_some() {
        sentences
            .push(format!("They have Prometheus' exporter at port {}.", controllers.port(ControllerPort::Metrics)));
    }
    if !controllers.add_options.is_empty() {
        sentences.push("Their services have your options, such as a JMX port, in `KAFKA_OPTS`.".to_owned());
    }
    if sentences.is_empty() {
        return "**The migration gave them no exporter and no JMX port.** Add one to `KAFKA_OPTS` in their services, and restart one at a time."
            .to_owned();
    }
    sentences.join(" ")
}

fn join_ids(ids: impl IntoIterator<Item = NodeId>, separator: &str) -> String {
    Vec::from_iter(ids.into_iter().map(|id| id.to_string())).join(separator)
}

/// The whole page.
pub(super) fn render_runbook(
    file: &MigrationFile,
    brokers: &[InstalledServer],
    controllers: &[InstalledServer],
) -> String {
    let mut cases = Vec::new();
    for broker in brokers {
        let id = broker.id;
        let paths = shell_command!(
            "file={} launch={}\n        {}",
            file.brokers.kraft_config_of(id),
            locate_starter(file, id),
            render_broker_login(broker)
        );
        cases.push(render_case(broker, &file.brokers.service_of(id).unwrap_or_default(), &paths));
    }
    for controller in controllers {
        let id = controller.id;
        let section = &file.controllers;
        let paths = shell_command!(
            "file={} launch={} data={}",
            section.kafka_file(id),
            locate_kafka_unit(id),
            section.data_dir(id)
        );
        cases.push(render_case(controller, &kafka_service(id), &paths));
    }

    let mut rows = Vec::new();
    for server in brokers.iter().chain(controllers) {
        for StayingFile { path, owner, group, mode } in &server.files {
            rows.push(format!("| {} | {} | {path} | {owner} | {group} | {mode} |", server.id, server.host));
        }
    }

    let first_broker = brokers.first().map(|broker| broker.id);
    let next_broker = brokers.last().map(|broker| NodeId(broker.id.0.saturating_add(1)));
    let logs_allowed_operations = controllers.iter().any(|controller| controller.logs_allowed_operations);
    let on_kafka_3_9 = ControllerLaunch { has_log4j_2: false, logs_allowed_operations, ..ControllerLaunch::default() };
    let values = vec![
        ("reach", file.reach.replace("{host}", "\"$host\"")),
        ("brokers", join_ids(brokers.iter().map(|broker| broker.id), " ")),
        ("broker", join_ids(first_broker, "")),
        ("next broker", join_ids(next_broker, "")),
        ("directory", file.brokers.directory.replace("{id}", "<id>")),
        ("folder of", file.brokers.directory.replace("{id}", "")),
        ("cases", cases.join("\n")),
        ("files", rows.join("\n")),
        ("differences", render_differences(brokers)),
        ("monitoring", describe_monitoring(&file.controllers)),
        ("controller folder", file.controllers.directory.clone()),
        ("old logging", on_kafka_3_9.render_logging().1),
        ("brokers login", BROKERS_LOGIN.to_owned()),
    ];
    let mechanism =
        controllers.first().and_then(|controller| controller.settings.get("sasl.mechanism.controller.protocol"));
    fill_runbook(include_str!("runbook.md"), file, mechanism, values)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_has_no_secret_and_no_open_place_and_a_machine_adds_no_command_to_it() {
        let server = |id, text: &str| InstalledServer {
            id: NodeId(id),
            host: "b1".to_owned(),
            user: "kafka".to_owned(),
            java_home: "/a; touch planted".to_owned(),
            settings: Properties::parse(text).unwrap(),
            old_settings: Properties::parse("ssl.key.password=hush").unwrap(),
            logs_allowed_operations: false,
            files: Vec::new(),
        };
        let login = "sasl.mechanism.controller.protocol=PLAIN\nlistener.name.controller.plain.sasl.jaas.config=hush";
        let page = render_runbook(&crate::setup::example_file(), &[server(1, login)], &[server(3000, login)]);
        let has_open_place = page.lines().any(|line| line.contains('%') && !line.starts_with("log4j."));
        assert!(!page.contains("hush") && !has_open_place, "{page}");

        let functions = page.split("```bash\n").nth(1).unwrap().split("```").next().unwrap();
        let script = format!("{functions}\nchoose 1; echo \"$java\"");
        let output = std::process::Command::new("bash").args(["-ec", &script]).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout), "/a; touch planted\n");
    }

    #[test]
    fn a_broker_is_asked_where_the_other_brokers_reach_it() {
        let secured = "listeners=OUT://:9092,IN://:9091\nadvertised.listeners=OUT://x:9092,IN://y:9091\ninter.broker.listener.name=IN\n\
            listener.security.protocol.map=OUT:SSL,IN:SASL_SSL\nsasl.mechanism.inter.broker.protocol=PLAIN";
        for (text, expected) in [
            ("listeners=PLAINTEXT://:9095", "b1:9095 plaintext PLAINTEXT GSSAPI\n"),
            (secured, "y:9091 in SASL_SSL PLAIN\n"),
            ("listeners=PLAINTEXT://$(echo a):1", " plaintext PLAINTEXT GSSAPI\n"),
        ] {
            let broker = InstalledServer {
                id: NodeId(1),
                host: "b1".to_owned(),
                user: String::new(),
                java_home: String::new(),
                settings: Properties::parse(text).unwrap(),
                old_settings: Properties::new(),
                logs_allowed_operations: false,
                files: Vec::new(),
            };
            let script = format!("{}; echo \"$address $listener $protocol $mechanism\"", render_broker_login(&broker));
            let output = std::process::Command::new("bash").args(["-ec", &script]).output().unwrap();
            assert_eq!(String::from_utf8_lossy(&output.stdout), expected);
        }
    }

    #[test]
    fn no_section_formats_the_only_controller() {
        let stubs = "choose() { id=$1; }; as_root() { cat >/dev/null; }; put_files() { :; }; await_controllers() { :; }
            format_and_start() { echo formatted; }; join_quorum() { :; }";
        for (count, expected) in [(1, ""), (3, "formatted\n")] {
            let mut file = crate::setup::example_file();
            file.controllers.hosts.truncate(count);
            let page = render_runbook(&file, &[], &[]);
            let blocks = Vec::from_iter(page.split("```bash\n").skip(1).filter_map(|rest| rest.split("```").next()));
            let replacements = blocks.iter().filter(|block| block.contains("format_and_start && join_quorum"));
            let replacements = Vec::from_iter(replacements);
            assert_eq!(replacements.len(), 2, "one for a disk, and one for a machine");

            for block in replacements {
                let script = format!("{}\n{stubs}\nchoose 3000\n{block}", blocks[0]);
                let output = std::process::Command::new("bash").args(["-c", &script]).output().unwrap();
                assert_eq!(String::from_utf8_lossy(&output.stdout), expected, "{count} controllers: {block}");
            }
        }
    }

    #[test]
    fn a_znode_adds_no_command_on_the_operators_machine_or_on_a_server() {
        let mut file = crate::setup::example_file();
        file.cluster = "a $(echo b)'".to_owned();
        let page = render_runbook(&file, &[], &[]);
        let functions = page.split("```bash\n").nth(1).unwrap().split("```").next().unwrap();
        let script =
            format!("{functions}\nRELEASE=echo\\ ; as_server() {{ sh; }}; as_root() {{ cat; }}; format_and_start");
        let output = std::process::Command::new("bash").args(["-ec", &script]).output().unwrap();
        let printed = String::from_utf8_lossy(&output.stdout);
        assert!(printed.contains("--cluster-id=a $(echo b)' "), "{printed}");
    }
}
