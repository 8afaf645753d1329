//! How a broker offers its metrics, and the options with which Kafka's controller would do the same.

use std::net::IpAddr;

use crate::{JavaProcess, MetricsExporter, file_name, redact_option};

const JMX_PREFIX: &str = "-Dcom.sun.management.jmxremote";
const RMI_HOST: &str = "-Djava.rmi.server.hostname=";

/// The endings of the options for JMX whose values are not secrets.
const PLAIN_JMX_OPTIONS: [&str; 3] = [".password.file", ".access.file", ".ssl.config.file"];

/// One way in which a broker offers its metrics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MetricsAccess {
    /// Prometheus' JMX exporter, as an agent.
    Exporter,
    /// A port for JMX.
    JmxPort {
        /// The options for Java that open the controller's port with the same protection. `{host}` stands for its
        /// machine.
        options: Vec<String>,
    },
    /// Jolokia, as an agent.
    Jolokia {
        /// The option for Java that does the same. A password in it is left out.
        option: String,
    },
    /// Another agent, by the name of its jar.
    OtherAgent(String),
}

fn is_loopback_name(host: &str) -> bool {
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

fn derive_jmx_options(process: &JavaProcess, port: u16) -> Vec<String> {
    let mut options = vec![format!("{JMX_PREFIX}.port={port}"), format!("{JMX_PREFIX}.rmi.port={port}")];
    for option in process.options() {
        let (name, value) = option.split_once('=').unwrap_or((option, ""));
        if !name.starts_with(JMX_PREFIX) || name == JMX_PREFIX || name.ends_with(".port") {
            continue;
        }
        if is_loopback_name(value) || PLAIN_JMX_OPTIONS.iter().any(|ending| name.ends_with(ending)) {
            options.push(option.to_owned());
        } else if !name.ends_with(".host") {
            options.push(redact_option(option));
        }
    }

    // A JMX client opens a second connection, to the host that this option names. Without the option Debian's Java
    // names 127.0.1.1.
    if let Some(name) = process.find_option(RMI_HOST) {
        let name = if is_loopback_name(name) { "127.0.0.1" } else { "{host}" };
        options.push(format!("{RMI_HOST}{name}"));
    }

    // If the broker does not set these, Java requires a login and TLS. They are spelled out for the controller, because
    // Kafka's script would turn both off.
    for name in ["authenticate", "ssl"] {
        if process.find_option(&format!("{JMX_PREFIX}.{name}=")).is_none() {
            options.push(format!("{JMX_PREFIX}.{name}=true"));
        }
    }
    options
}

fn derive_jolokia_option(jar: &str, arguments: &str, port: u16) -> String {
    let mut kept = vec![format!("port={port}")];
    for (name, value) in arguments.split(',').filter_map(|argument| argument.split_once('=')) {
        match name {
            "port" => {}
            "host" if !is_loopback_name(value) => kept.push("host=0.0.0.0".to_owned()),
            "host" | "config" | "policyLocation" | "protocol" => kept.push(format!("{name}={value}")),
            _ => kept.push(format!("{name}=...")),
        }
    }
    format!("-javaagent:{jar}={}", kept.join(","))
}

impl MetricsAccess {
    /// All the ways in which a process offers its metrics. The controller would have JMX at `jmx_port`, and Jolokia at
    /// `http_port`.
    pub fn list(process: &JavaProcess, jmx_port: u16, http_port: u16) -> Vec<Self> {
        let exporter = MetricsExporter::find(process);
        let mut found = Vec::new();
        if process.find_option(&format!("{JMX_PREFIX}.port=")).is_some() {
            found.push(Self::JmxPort { options: derive_jmx_options(process, jmx_port) });
        }
        for agent in process.options().into_iter().filter_map(|option| option.strip_prefix("-javaagent:")) {
            let (jar, arguments) = agent.split_once('=').unwrap_or((agent, ""));
            let jar = process.resolve(jar);
            if exporter.as_ref().is_some_and(|exporter| exporter.jar == jar) {
                found.push(Self::Exporter);
            } else if file_name(&jar).contains("jolokia") {
                found.push(Self::Jolokia { option: derive_jolokia_option(&jar, arguments, http_port) });
            } else {
                found.push(Self::OtherAgent(file_name(&jar).to_owned()));
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(options: &str) -> String {
        let words = format!("java {} kafka.Kafka ", options.replace("JMX", JMX_PREFIX)).replace(' ', "\0");
        format!("{:?}", MetricsAccess::list(&JavaProcess::of_command_line(&words), 1, 2)).replace(JMX_PREFIX, "JMX")
    }

    #[test]
    fn a_controller_gets_its_own_port_and_no_less_protection_than_the_broker() {
        for (options, expected) in [
            ("JMX=true JMX.authenticate=false JMX.ssl=false", "[]"),
            ("-javaagent:/a/metrics.jar=7071:/rules", "[Exporter]"),
            ("-javaagent:/a/vendor.jar=key=hush", r#"[OtherAgent("vendor.jar")]"#),
            (
                "JMX.port=9999 JMX.host=10.0.0.7 JMX.ssl=false JMX.password.file=/etc/jmx",
                r#"[JmxPort { options: ["JMX.port=1", "JMX.rmi.port=1", "JMX.ssl=false", "JMX.password.file=/etc/jmx", "JMX.authenticate=true"] }]"#,
            ),
            (
                "JMX.port=9999 JMX.ssl=false JMX.authenticate=false -Djava.rmi.server.hostname=b1",
                r#"[JmxPort { options: ["JMX.port=1", "JMX.rmi.port=1", "JMX.ssl=false", "JMX.authenticate=false", "-Djava.rmi.server.hostname={host}"] }]"#,
            ),
            (
                "-javaagent:/jolokia.jar=port=8778,host=b1,password=hush",
                r#"[Jolokia { option: "-javaagent:/jolokia.jar=port=2,host=0.0.0.0,password=..." }]"#,
            ),
        ] {
            assert_eq!(list(options), expected, "{options}");
        }
    }
}
