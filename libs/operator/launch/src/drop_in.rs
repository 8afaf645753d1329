//! The drop-in with which a service runs the new launch as its main process.

use crate::LaunchConcern::{Change, Doubt, Obstacle};
use crate::unit::name_program;
use crate::{
    BrokerService, DROP_IN, JAVA_EXIT_ON_SIGTERM, JavaProcess, LaunchFinding, LaunchTarget, ProcessContext, UnitLine,
    file_name, is_plain,
};

const HOOKS: [&str; 6] = ["ExecCondition", "ExecStartPre", "ExecStartPost", "ExecReload", "ExecStop", "ExecStopPost"];

/// Programs that don't care which release runs.
const HARMLESS_PROGRAMS: [&str; 12] =
    ["mkdir", "chown", "chmod", "install", "touch", "sleep", "echo", "logger", "true", "test", "mountpoint", "sysctl"];

const ZOOKEEPER_WORDS: [&str; 4] = ["zookeeper", "zkcli", "zkserver", "2181"];

/// Matches both kafka-server-start and kafka-server-stop.
const START_OR_STOP_SCRIPT: &str = "kafka-server-st";

/// A shorter timeout for a stop is reported, because a broker that is killed while it stops has to recover its logs.
const STOP_SECONDS_MIN: u64 = 30;

/// What we make of a hook, that is, of one of the service's commands other than `ExecStart`.
enum HookKind {
    Harmless,
    /// It is removed, because systemd does its work, or because there is nothing left for it to do.
    Needless,
    /// It may kill processes. It is removed too, but with a finding, because it may have done other things as well.
    StopScript,
    NeedsZooKeeper,
    EditsOldFile,
    Unknown,
}

/// A command followed by the text of its script, without comments, and with the service's variables expanded. The
/// result must not be shown, because those variables may be secrets.
fn expand(command: &str, service: &BrokerService) -> String {
    let command = service.supplied.expand(command);
    let script = service.scripts.get(&name_program(&command)).map_or("", String::as_str);
    let mut lines = vec![command];
    for line in script.lines().filter(|line| !line.trim_start().starts_with('#')) {
        lines.push(service.supplied.expand(line));
    }
    lines.join("\n")
}

/// The commands that a service runs around each start, as in "ExecStartPre /usr/local/bin/wait-for".
#[derive(Debug, Default, PartialEq, Eq)]
pub struct StartHooks {
    /// Those that mention ZooKeeper.
    pub needing_zookeeper: Vec<String>,
    /// Those whose effect is not known.
    pub unknown: Vec<String>,
}

/// Judges a service's start hooks after the migration. `zookeeper_servers` are the cluster's, as `HOST:PORT`.
pub fn judge_start_hooks(service: &BrokerService, zookeeper_servers: &[String]) -> StartHooks {
    let servers = Vec::from_iter(zookeeper_servers.iter().map(String::as_str));
    let mut hooks = StartHooks::default();
    for key in ["ExecCondition", "ExecStartPre", "ExecStartPost"] {
        for command in service.unit.list(key) {
            let name = format!("{key} {}", name_program(command));
            let text = expand(command, service);
            if is_harmless(command) {
                continue;
            }
            if mentions(&text, &ZOOKEEPER_WORDS) || mentions(&text, &servers) {
                hooks.needing_zookeeper.push(name);
            } else {
                hooks.unknown.push(name);
            }
        }
    }
    hooks
}

fn is_harmless(command: &str) -> bool {
    let redirects = command.contains(['>', '&']);
    HARMLESS_PROGRAMS.contains(&file_name(&name_program(command))) && !has_several_commands(command) && !redirects
}

fn has_several_commands(command: &str) -> bool {
    mentions(command, &[";", "&&", "|", "$(", "`"])
}

/// Whether a command does nothing but call one of Kafka's scripts, or `program` with one word, as in `kafka.sh stop`.
/// With more words `program` may be one like `su`, which can run anything.
fn is_plain_stop(command: &str, program: &str) -> bool {
    let arguments = command.split_once(program).map_or(command, |(_, arguments)| arguments);
    let has_one_argument = arguments.split_whitespace().count() <= 1;
    (command.contains(START_OR_STOP_SCRIPT) || has_one_argument) && !has_several_commands(command)
}

fn mentions(text: &str, words: &[&str]) -> bool {
    let text = text.to_lowercase();
    words.iter().any(|word| text.contains(&word.to_lowercase()))
}

fn may_kill(text: &str) -> bool {
    let mut words = text.split(|character: char| !character.is_alphabetic());
    text.contains(START_OR_STOP_SCRIPT) || words.any(|word| ["kill", "pkill", "killall", "killproc"].contains(&word))
}

fn may_edit(text: &str, config: &str) -> bool {
    let writes = ["sed ", "envsubst", "tee ", "cp ", "echo ", "cat ", "template"];
    text.lines()
        .any(|line| line.contains(file_name(config)) && mentions(line, &writes) && !line.contains("kafka-server-start"))
}

fn judge_hook(key: &str, command: &str, service: &BrokerService, old_config: &str) -> HookKind {
    let program = name_program(command);
    let text = expand(command, service);
    let stops = key.starts_with("ExecStop") || key == "ExecReload";
    let starts = key.starts_with("ExecStart") || key == "ExecCondition";

    let runs_start_or_stop_script = command.contains(START_OR_STOP_SCRIPT) || program == service.unit.start_program();
    let signals_main_process = file_name(&program) == "kill" && command.contains("MAINPID");
    let kills_at_stop = stops && may_kill(&text);
    let kills_before_start = key == "ExecStartPre" && may_kill(command);

    if stops && runs_start_or_stop_script {
        if is_plain_stop(command, &program) { HookKind::Needless } else { HookKind::StopScript }
    } else if is_harmless(command) || signals_main_process {
        HookKind::Harmless
    } else if kills_at_stop || kills_before_start {
        HookKind::StopScript
    } else if starts && may_edit(&text, old_config) {
        HookKind::EditsOldFile
    } else if starts && mentions(&text, &ZOOKEEPER_WORDS) {
        HookKind::NeedsZooKeeper
    } else {
        HookKind::Unknown
    }
}

/// The drop-in's lines that remove hooks from a service. systemd can only clear all commands of a key, so the hooks
/// that stay are then repeated.
fn derive_hooks(
    service: &BrokerService,
    target: &LaunchTarget<'_>,
    findings: &mut Vec<LaunchFinding>,
) -> Vec<UnitLine> {
    let mut lines = Vec::new();
    for key in HOOKS {
        let commands = service.unit.list(key);
        let mut kept = Vec::new();
        for command in &commands {
            let kind = judge_hook(key, command, service, target.old_config);
            let hook = format!("{key} of its service, {},", name_program(command));
            let finding = match kind {
                HookKind::Harmless | HookKind::Needless => None,
                HookKind::StopScript => Some(Change.about(
                    format!("{hook} will no longer run, because it might stop a controller too; systemd signals the broker itself"),
                    "if it does more than that, give the rest a command of its own",
                )),
                HookKind::NeedsZooKeeper => Some(Doubt.about(
                    format!("{hook} mentions ZooKeeper, so the broker may not start once that is gone"),
                    "take that out, and run `systemctl daemon-reload`; the broker need not be restarted",
                )),
                HookKind::EditsOldFile => Some(report_file_edit(&hook, target)),
                HookKind::Unknown => Some(Change.about(
                    format!("{hook} stays as it is, and was not tried with the new release"),
                    "make sure that it needs neither ZooKeeper nor the old release",
                )),
            };
            findings.extend(finding);
            if !matches!(kind, HookKind::Needless | HookKind::StopScript) {
                kept.push(UnitLine::repeat(key, command));
            }
        }
        if kept.len() < commands.len() {
            lines.push(UnitLine::new(key, ""));
            lines.append(&mut kept);
        }
    }
    lines
}

/// The finding for a command that seems to write the broker's old file at each start.
fn report_file_edit(subject: &str, target: &LaunchTarget<'_>) -> LaunchFinding {
    Doubt.about(
        format!(
            "{subject} seems to write {} at each start, and the new file will keep today's values",
            target.old_config
        ),
        "if those can change, such as an address, have an ExecStartPre write them into the new file too",
    )
}

/// The unit's lines that replace what a wrapper script did as root, such as `su` and `ulimit`.
pub(crate) fn derive_privileges(process: &ProcessContext, from_systemd: &ProcessContext) -> Vec<UnitLine> {
    let mut lines = Vec::new();
    if (&process.user, &process.group) != (&from_systemd.user, &from_systemd.group) {
        lines.extend([
            UnitLine::new("User", &process.user),
            UnitLine::new("Group", &process.group),
            // The hooks keep running as root.
            UnitLine::new("PermissionsStartOnly", "yes"),
        ]);
    }
    for (name, limit) in &process.limits {
        if from_systemd.limits.get(name).is_some_and(|given| given >= limit) {
            continue;
        }
        let line = if *limit == u64::MAX { UnitLine::new(name, "infinity") } else { UnitLine::new(name, limit) };
        lines.push(line);
    }
    lines
}

/// The lines that make Java the main process, which systemd stops with the signal for an orderly shutdown.
fn derive_supervision(BrokerService { unit, .. }: &BrokerService) -> Vec<UnitLine> {
    // Each key, the value that it needs, and other values that work too.
    let resets: [(_, _, &[&str]); 6] = [
        ("Type", "simple", &["exec", "idle"]),
        ("PIDFile", "", &[]),
        ("RemainAfterExit", "no", &["false"]),
        ("WatchdogSec", "0", &[]),
        ("KillMode", "control-group", &["mixed", "process"]),
        ("KillSignal", "SIGTERM", &["TERM", "15"]),
    ];
    let mut lines = Vec::new();
    for (key, wanted, also_accepted) in resets {
        if let Some(value) = unit.get(key)
            && value != wanted
            && !also_accepted.contains(&value)
        {
            lines.push(UnitLine::new(key, wanted));
        }
    }
    if !unit.list("SuccessExitStatus").concat().contains(JAVA_EXIT_ON_SIGTERM) {
        lines.push(UnitLine::new("SuccessExitStatus", JAVA_EXIT_ON_SIGTERM));
    }

    // The journal names its lines after the program in ExecStart.
    let program = unit.get("ExecStart").and_then(|command| command.split_whitespace().next()).map(file_name);
    let name = program.filter(|program| *program != "sh" && is_plain(program));
    if let Some(name) = name
        && unit.get("SyslogIdentifier").is_none()
    {
        lines.push(UnitLine::new("SyslogIdentifier", name));
    }
    lines
}

fn inspect_service(service: &BrokerService, target: &LaunchTarget<'_>) -> Vec<LaunchFinding> {
    let unit = &service.unit;
    let program = service.unit.start_program();
    let mut findings = Vec::new();
    if let Some(file) = unit.find_later_drop_in() {
        findings.push(Obstacle.about(
            format!("its drop-in {file} sets ExecStart, and would overrule {DROP_IN}"),
            "give it a name that sorts before that, and run `systemctl daemon-reload`",
        ));
    }
    if unit.list("ExecStart").len() > 1 {
        findings.push(Obstacle.about(
            "its service has several lines with ExecStart",
            "change those that don't start the broker to ExecStartPre, and run `systemctl daemon-reload`",
        ));
    }

    if unit.find_start_script().is_none() && file_name(&program) != "java" {
        findings.push(Change.about(
            format!("{program} will no longer start it. Its options, variables, user and limits are carried over as they are today"),
            "if it does more, such as fetching a password or pinning CPUs, move that into the service. From then on start and stop the broker only with systemctl",
        ));
        if may_edit(&expand(unit.get("ExecStart").unwrap_or_default(), service), target.old_config) {
            findings.push(report_file_edit(&program, target));
        }
    }
    if unit.get("ExecStart").is_some_and(|command| mentions(&command.replace("2>&1", ""), &["|", ";", "&&", "2>"])) {
        findings.push(Change.about(
            "its ExecStart has a pipe, further commands or a file for errors, and only the broker itself is carried over",
            "if you need those, give them an ExecStartPre or a StandardOutput",
        ));
    }

    if service.has_neighbours
        && unit.list("ExecStop").iter().any(|command| expand(command, service).contains("kafka-server-stop"))
    {
        findings.push(Obstacle.about(
            "its service stops it with kafka-server-stop.sh, which would stop the other Kafka on its machine too",
            "take that ExecStop out, and run `systemctl daemon-reload`; the broker need not be restarted",
        ));
    }
    if let Some(seconds) = service.stop_timeout_seconds.filter(|seconds| (1..STOP_SECONDS_MIN).contains(seconds)) {
        findings.push(Change.about(
            format!("its service kills it {seconds} s after a stop begins, and then it must recover its logs"),
            "raise TimeoutStopSec to 180, and run `systemctl daemon-reload`; the broker need not be restarted",
        ));
    }
    findings
}

/// The settings in the drop-in.
pub(crate) fn derive_drop_in(
    process: &JavaProcess,
    service: &BrokerService,
    target: &LaunchTarget<'_>,
    findings: &mut Vec<LaunchFinding>,
) -> Vec<UnitLine> {
    findings.extend(inspect_service(service, target));

    let is_redirected_by_systemd = match service.unit.get("StandardOutput") {
        Some("null") => process.output.as_ref().is_some_and(|output| output.path == "/dev/null"),
        // For example `file:PATH` or `append:PATH`.
        Some(destination) => destination.contains(':'),
        None => false,
    };
    let redirection = match &process.output {
        Some(output) if !is_redirected_by_systemd && is_plain(&output.path) => {
            let operator = if output.appends { ">>" } else { ">" };
            format!(" {operator}{} 2>&1", output.path)
        }
        _ => String::new(),
    };
    let start = format!(
        "/bin/sh -c '. {} && exec {} {}{redirection}'",
        target.environment_file,
        target.start_script(),
        target.config
    );

    let mut lines = vec![UnitLine::new("ExecStart", ""), UnitLine::new("ExecStart", start)];
    lines.extend(derive_hooks(service, target, findings));
    lines.extend(derive_supervision(service));
    lines.extend(derive_privileges(&process.context, &service.supplied));
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ServiceUnit;

    #[test]
    fn a_command_is_judged_with_its_variables_and_its_script_and_an_unknown_one_is_named() {
        for (command, script, needs_zookeeper, is_unknown) in [
            ("/bin/mkdir -p /var/lib/zookeeper-like", "", false, false),
            ("/bin/bash -c 'echo $(zkCli.sh ls /)'", "", true, false),
            ("/bin/wait-for ${ZK}", "", true, false),
            ("/bin/wait-for ${CAPITAL}", "", true, false),
            ("/bin/wait-for", "until nc -z $ZK; do sleep 1; done", true, false),
            ("/bin/wait-for $ZKX", "# No longer for ZooKeeper.", false, true),
        ] {
            let service = BrokerService {
                unit: ServiceUnit::parse("kafka.service", &format!("[Service]\nExecStartPre={command}")),
                supplied: ProcessContext::parse("ZK=z1:12000\0CAPITAL=Z2:12000", ""),
                scripts: [("/bin/wait-for".to_owned(), script.to_owned())].into(),
                stop_timeout_seconds: None,
                has_neighbours: false,
            };
            let hooks = judge_start_hooks(&service, &["z1:12000".to_owned(), "Z2:12000".to_owned()]);
            assert_eq!(!hooks.needing_zookeeper.is_empty(), needs_zookeeper, "{command}");
            assert_eq!(!hooks.unknown.is_empty(), is_unknown, "{command}");
        }
    }
}
