//! The systemd service of Kafka's own controller, and the sandbox that it shares with zk2kraft's controller.

use std::net::IpAddr;

use kafka_config::Properties;
use kafka_config::controller_config::size_controller_heap;
use metadata_core::foreign_text::ShellCommand;
use metadata_core::shell_command;

use crate::{JAVA_EXIT_ON_SIGTERM, JavaProcess, UnitLine, file_name, render_lines, render_unit};

/// No controller needs these system calls. They are listed by name, because systemd has groups only from version 231
/// on, and `@system-service` from 239 on.
const DENIED_CALLS: &str = "~acct add_key bpf chroot clock_settime delete_module finit_module init_module kexec_load keyctl \
    mount open_by_handle_at perf_event_open pivot_root process_vm_readv process_vm_writev ptrace reboot request_key setns \
    settimeofday swapoff swapon umount2 unshare userfaultfd";

/// The sandbox of a controller that writes only to these folders. It uses only settings that systemd 219 has, which is
/// the version in RHEL 7 and Amazon Linux 2.
pub fn list_sandbox_lines(writable_folders: &[&str]) -> Vec<UnitLine> {
    let mut lines = vec![
        UnitLine::new("UMask", "0027"),
        UnitLine::new("NoNewPrivileges", "yes"),
        UnitLine::new("CapabilityBoundingSet", ""),
        UnitLine::new("ProtectSystem", "full"),
        UnitLine::new("ProtectHome", "read-only"),
        UnitLine::new("PrivateDevices", "yes"),
        UnitLine::new("PrivateTmp", "yes"),
        // The C library asks the kernel for the machine's addresses before it resolves a name.
        UnitLine::new("RestrictAddressFamilies", "AF_INET AF_INET6 AF_UNIX AF_NETLINK"),
        UnitLine::new("SystemCallArchitectures", "native"),
        UnitLine::new("SystemCallFilter", DENIED_CALLS),
        UnitLine::new("SystemCallErrorNumber", "EPERM"),
    ];
    lines.extend(writable_folders.iter().map(|folder| UnitLine::new("ReadWriteDirectories", folder)));
    lines
}

/// Whether a broker with this file for Log4j 1 records the operations that its authorizer allows.
pub fn logs_allowed_operations(logging: &Properties) -> bool {
    let loggers = ["logger.kafka.authorizer.logger", "logger.kafka.authorizer", "logger.kafka", "rootLogger"];
    let find_level = |logger: &str| {
        let level = logging.get(&format!("log4j.{logger}"))?.split(',').next()?.trim().to_uppercase();
        if level.is_empty() { None } else { Some(level) }
    };
    loggers.into_iter().find_map(find_level).is_some_and(|level| ["DEBUG", "TRACE", "ALL"].contains(&level.as_str()))
}

/// The addresses at which an exporter listens. The original text is not kept, because it comes from another machine and
/// must not end up in a unit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ExporterBinding {
    Any,
    Localhost,
    Loopback(IpAddr),
    /// One address or name of its machine.
    Machine,
}

impl ExporterBinding {
    /// `None` if the text is neither an address nor a name.
    fn parse(host: &str) -> Option<Self> {
        let address = host.strip_circumfix('[', ']').unwrap_or(host);
        match address.parse::<IpAddr>() {
            Ok(address) if address.is_unspecified() => Some(Self::Any),
            Ok(address) if address.is_loopback() => Some(Self::Loopback(address)),
            Ok(_) => Some(Self::Machine),
            Err(_) if !host.chars().all(|character| character.is_ascii_alphanumeric() || "._-".contains(character)) => {
                None
            }
            // Java also reads short forms, such as 127.1.
            Err(_) if host == "localhost" || host.starts_with("127.") => Some(Self::Localhost),
            Err(_) => Some(Self::Machine),
        }
    }
}

/// Prometheus' JMX exporter, as a broker runs it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MetricsExporter {
    /// The absolute path of its jar.
    pub jar: String,
    binding: ExporterBinding,
    /// The absolute path of its rules.
    pub rules: String,
}

impl MetricsExporter {
    /// Looks for an agent with the exporter's arguments, `[HOST:]PORT:FILE`, because its jar is often renamed.
    pub fn find(process: &JavaProcess) -> Option<Self> {
        process.options().into_iter().find_map(|option| {
            let (jar, arguments) = option.strip_prefix("-javaagent:")?.split_once('=')?;
            let (address, rules) = arguments.rsplit_once(':')?;
            let (binding, port) = match address.rsplit_once(':') {
                Some((host, port)) => (ExporterBinding::parse(host)?, port),
                None => (ExporterBinding::Any, address),
            };
            if port.parse::<u16>().is_err() || file_name(jar).contains("jolokia") {
                return None;
            }
            Some(Self { jar: process.resolve(jar), binding, rules: process.resolve(rules) })
        })
    }

    /// The Java option that runs a copy of the exporter from `folder` on the machine `host`. The copy is no more widely
    /// reachable than the broker's exporter.
    pub fn render_option(&self, folder: &str, host: &str, port: u16) -> String {
        let bound = match self.binding {
            ExporterBinding::Any => String::new(),
            ExporterBinding::Localhost => "localhost:".to_owned(),
            ExporterBinding::Loopback(IpAddr::V4(address)) => format!("{address}:"),
            ExporterBinding::Loopback(IpAddr::V6(address)) => format!("[{address}]:"),
            ExporterBinding::Machine => format!("{host}:"),
        };
        format!("-javaagent:{folder}/exporter.jar={bound}{port}:{folder}/exporter.yml")
    }

    /// The rules for the controller's copy. `hostPort` and `jmxUrl` are removed, or it would report the broker's
    /// metrics.
    pub fn adapt_rules(text: &str) -> String {
        text.split_inclusive('\n').filter(|line| !line.starts_with("hostPort") && !line.starts_with("jmxUrl")).collect()
    }
}

const UPGRADE_COMMENT: &str = "For an upgrade, change this folder.";

/// How one of Kafka's controllers is started. Every path is absolute, and needs no quoting.
#[derive(Debug, Clone, Default)]
pub struct ControllerLaunch<'a> {
    /// Its id.
    pub id: i32,
    /// Its user.
    pub user: &'a str,
    /// The folder of its release.
    pub release: &'a str,
    /// Whether the release is Kafka 4, which uses Log4j 2, and not 3.9.
    pub has_log4j_2: bool,
    /// The folder of its Java.
    pub java_home: &'a str,
    /// The path of its configuration file.
    pub config: &'a str,
    /// The folder for [`Self::render_logging`].
    pub folder: &'a str,
    /// Its data directory.
    pub data_dir: &'a str,
    /// The result of [`MetricsExporter::render_option`], if the brokers have an exporter.
    pub exporter: Option<String>,
    /// The operator's further options for Java. None has a space, a quotation mark, `%`, `$` or a backslash.
    pub added_options: &'a [String],
    /// Its `krb5.conf`, if that is not the machine's.
    pub kerberos_config: Option<&'a str>,
    /// Whether it records the operations that it allows, as the brokers do.
    pub logs_allowed_operations: bool,
    /// The number of partitions in the cluster.
    pub partitions: u64,
    /// The memory that is available on its machine.
    pub available_mib: u64,
}

impl ControllerLaunch<'_> {
    /// The name and the text of the controller's Log4j file. Unlike Kafka's sample, it keeps at most 550 MB of logs,
    /// not counting the log of allowed operations.
    pub fn render_logging(&self) -> (&'static str, String) {
        let (name, general, authorizer) = if self.has_log4j_2 {
            (
                "log4j2.properties",
                include_str!("controller/log4j2.properties"),
                include_str!("controller/authorizer.log4j2.properties"),
            )
        } else {
            (
                "log4j.properties",
                include_str!("controller/log4j.properties"),
                include_str!("controller/authorizer.log4j.properties"),
            )
        };
        let mut text = general.to_owned();
        if self.logs_allowed_operations {
            text.push_str(authorizer);
        }
        (name, text)
    }

    /// The folder of its logs.
    pub fn locate_logs(id: i32) -> String {
        format!("/var/log/kafka-controller-{id}")
    }

    /// Its variables as `NAME=VALUE`.
    fn list_variables(&self) -> Vec<String> {
        // A broker on the same machine depends on the page cache, so the heap is half of the available memory, within
        // bounds.
        let (heap_min_mib, heap_max_mib) = size_controller_heap(self.partitions).into_inner();
        let logging = if self.has_log4j_2 { "log4j2.configurationFile=" } else { "log4j.configuration=file:" };
        let mut variables = vec![
            format!("JAVA_HOME={}", self.java_home),
            format!("KAFKA_HEAP_OPTS=-Xmx{}m", (self.available_mib / 2).clamp(heap_min_mib, heap_max_mib)),
            format!("LOG_DIR={}", Self::locate_logs(self.id)),
            format!("KAFKA_LOG4J_OPTS=-D{logging}{}/{}", self.folder, self.render_logging().0),
        ];

        let mut options = Vec::from_iter(self.exporter.clone());
        options.extend(self.kerberos_config.map(|path| format!("-Djava.security.krb5.conf={path}")));
        options.extend_from_slice(self.added_options);
        if !options.is_empty() {
            variables.push(format!("KAFKA_OPTS={}", options.join(" ")));
        }
        variables
    }

    /// The command that gives a shell the variables of its service.
    pub fn export_variables(&self) -> ShellCommand {
        let variables: ShellCommand =
            self.list_variables().iter().map(|variable| shell_command!(" {}", variable)).collect();
        shell_command!("export{}", variables)
    }

    /// The command with which both the service and its smoke test start the `release`. It goes through a shell, because
    /// under SELinux systemd itself may only run files with certain labels, which a release in `/data` does not have.
    pub fn render_start(release: &str, arguments: &str) -> ShellCommand {
        shell_command!("/bin/sh -c {}", format!("exec {release}/bin/kafka-server-start.sh {arguments}"))
    }

    fn list_start_lines(release: &str, config: &str) -> [UnitLine; 3] {
        [
            UnitLine::comment(UPGRADE_COMMENT),
            UnitLine::new("ExecStart", Self::render_start(release, config)),
            // The journal would name its lines after the shell.
            UnitLine::new("SyslogIdentifier", "kafka-server-start.sh"),
        ]
    }

    /// Makes a unit that zk2kraft 0.1.0 has written start the release through a shell. Returns `None` for any other
    /// unit, such as the operator's own.
    pub fn update_unit(unit: &str, release: &str, config: &str) -> Option<String> {
        let direct_start = format!("# {UPGRADE_COMMENT}\nExecStart={release}/bin/kafka-server-start.sh {config}\n");
        let (before, after) = unit.split_once(&direct_start)?;
        Some(format!("{before}{}{after}", render_lines(&Self::list_start_lines(release, config))))
    }

    /// The text of its service.
    pub fn render_unit(&self) -> String {
        let Self { id, user, release, config, data_dir, .. } = *self;
        let unit = [
            UnitLine::new("Description", format!("Apache Kafka controller {id}")),
            UnitLine::new("Wants", "network-online.target"),
            UnitLine::new("After", "network-online.target"),
            UnitLine::new("RequiresMountsFor", format!("{data_dir} {release}")),
        ];

        let mut service = vec![UnitLine::new("User", user)];
        for variable in self.list_variables() {
            let word = if variable.contains(' ') { format!("\"{variable}\"") } else { variable };
            service.push(UnitLine::new("Environment", word));
        }
        service.extend(Self::list_start_lines(release, config));
        service.extend([
            UnitLine::comment(
                "If root runs kafka-server-stop.sh for a broker on this machine, that ends this process too.",
            ),
            UnitLine::new("Restart", "always"),
            UnitLine::new("RestartSec", 2),
            UnitLine::new("TimeoutStopSec", 180),
            UnitLine::new("SuccessExitStatus", JAVA_EXIT_ON_SIGTERM),
            UnitLine::new("LimitNOFILE", 100_000),
        ]);
        service.extend(list_sandbox_lines(&[data_dir]));

        let install = [UnitLine::new("WantedBy", "multi-user.target")];
        render_unit(&[("Unit", &unit), ("Service", &service), ("Install", &install)])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn systemd_starts_a_shell_even_if_an_earlier_release_wrote_the_unit() {
        let [release, config] = ["/data/kafka_2.13-4.4.0+a@b", "/etc/c.properties"];
        let unit = ControllerLaunch { release, config, ..ControllerLaunch::default() }.render_unit();
        let start = format!("ExecStart=/bin/sh -c 'exec {release}/bin/kafka-server-start.sh {config}'\n");
        assert!(unit.contains(&start), "{unit}");

        let direct_start = format!("ExecStart={release}/bin/kafka-server-start.sh {config}\n");
        let earlier = unit.replace(&start, &direct_start).replace("SyslogIdentifier=kafka-server-start.sh\n", "");
        let operators = format!("[Service]\n{direct_start}");
        for (found, expected) in [(&earlier, Some(&unit)), (&unit, None), (&operators, None)] {
            assert_eq!(ControllerLaunch::update_unit(found, release, config).as_ref(), expected, "{found}");
        }
    }

    #[test]
    fn the_nearest_logger_decides_whether_allowed_operations_are_logged() {
        for (text, expected) in [
            ("log4j.rootLogger=INFO, a\nlog4j.logger.kafka.authorizer.logger=debug, b", true),
            ("log4j.rootLogger=DEBUG, a\nlog4j.logger.kafka.authorizer.logger=INFO, b", false),
            ("log4j.logger.kafka=TRACE\nlog4j.logger.kafka.authorizer.logger=, b", true),
            ("", false),
        ] {
            assert_eq!(logs_allowed_operations(&Properties::parse(text).unwrap()), expected, "{text}");
        }
    }
}
