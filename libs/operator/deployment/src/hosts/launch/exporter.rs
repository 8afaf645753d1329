//! Finds what Kafka's controllers inherit from the brokers' monitoring: the exporter, and the log of allowed
//! operations.

use diagnostics::Failure;
use kafka_config::Properties;
use launch::{JavaProcess, MetricsExporter, logs_allowed_operations};
use metadata_core::id::NodeId;
use metadata_core::shell_command;

use crate::hosts::{BrokerHost, ControllerHost};
use crate::machine::checksum;
use crate::setup::FILE_NAME;

/// A broker's exporter with its jar and its rules. Both count as code, because rules can make old exporters run
/// anything.
pub(super) struct FoundExporter {
    pub(super) exporter: MetricsExporter,
    /// The machine and the path of its jar.
    pub(super) origin: String,
    jar: Vec<u8>,
    rules: Vec<u8>,
}

impl FoundExporter {
    /// As `cat JAR RULES | sha256sum` prints it.
    pub(super) fn checksum(&self) -> String {
        checksum(&[self.jar.as_slice(), &self.rules].concat())
    }

    /// The exporter's files by name, but only if `named`, the checksum in `zk2kraft.toml`, matches them. No other code
    /// is ever copied from a broker's machine.
    pub(super) fn files_if_approved(&self, named: Option<&str>) -> Option<[(&'static str, Vec<u8>); 2]> {
        if named != Some(&self.checksum()) {
            return None;
        }
        let rules = MetricsExporter::adapt_rules(&String::from_utf8_lossy(&self.rules));
        Some([("exporter.jar", self.jar.clone()), ("exporter.yml", rules.into_bytes())])
    }
}

/// How a broker is monitored.
#[derive(Default)]
pub(super) struct BrokerMonitoring {
    pub(super) exporter: Option<FoundExporter>,
    pub(super) logs_allowed_operations: bool,
    /// Why each broker that was asked before this one could not be read.
    pub(super) read_failures: Vec<String>,
}

impl BrokerHost<'_> {
    async fn read_monitoring(&self) -> Result<BrokerMonitoring, Failure> {
        let Some(process) = self.read_old_process().await? else { return Ok(BrokerMonitoring::default()) };
        let exporter = MetricsExporter::find(&process);

        let mut reading = shell_command!(":");
        if let Some(MetricsExporter { jar, rules, .. }) = &exporter {
            reading +=
                shell_command!("; emit_servers_file jar {} || true; emit_servers_file rules {} || true", jar, rules);
        }
        if let Some(path) = locate_logging_file(&process) {
            reading += shell_command!("; emit_servers_file logging {} || true", path);
        }
        let output = self.call("read the broker's exporter and its settings for logging", reading).await?;

        let read = |name| output.bytes(name).unwrap_or_default().to_vec();
        Ok(BrokerMonitoring {
            exporter: exporter.map(|exporter| FoundExporter {
                origin: format!("{}:{}", self.host(), exporter.jar),
                exporter,
                jar: read("jar"),
                rules: read("rules"),
            }),
            logs_allowed_operations: logs_allowed_operations(
                &Properties::from_latin1(&read("logging")).unwrap_or_default(),
            ),
            read_failures: Vec::new(),
        })
    }
}

fn locate_logging_file(process: &JavaProcess) -> Option<String> {
    let path = process.find_option("-Dlog4j.configuration=")?;
    Some(process.resolve(path.strip_prefix("file:").unwrap_or(path)))
}

impl ControllerHost<'_> {
    /// The monitoring of the first broker that can be read, beginning with the one on this machine. If `zk2kraft.toml`
    /// names an exporter, only brokers that have that exporter count.
    pub(super) async fn find_monitoring(&self) -> Result<BrokerMonitoring, Failure> {
        let named = self.file.controllers.exporter.as_deref();
        let mut brokers = Vec::from_iter(&self.file.brokers.hosts);
        brokers.sort_by_key(|(_, host)| *host != self.host());

        let mut others = Vec::new();
        let mut read_failures = Vec::new();
        for (id, _) in brokers {
            let reading = async { BrokerHost::read(self.file, NodeId(*id)).await?.read_monitoring().await };
            let found = match reading.await {
                Ok(found) => found,
                Err(failure) => {
                    read_failures.push(format!("broker {id}: {failure}"));
                    continue;
                }
            };
            let checksum = found.exporter.as_ref().map(FoundExporter::checksum);
            if named.is_none() || checksum.as_deref() == named {
                return Ok(BrokerMonitoring { read_failures, ..found });
            }
            others.extend(found.exporter.map(|other| format!("{} has {}", other.origin, other.checksum())));
        }

        if named.is_none() {
            return Err(Failure::failed("no broker can be read, to see how Kafka's controllers must be monitored")
                .whys(read_failures.into_iter().take(3))
                .next("fix that, then run the same command again"));
        }
        Err(Failure::blocked(format!("no broker has the exporter that {FILE_NAME} names"))
            .whys(others.into_iter().take(3))
            .whys(read_failures.into_iter().take(3))
            .next("if you have changed its jar or its rules, write the new checksum in controllers.exporter"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exporter_leaves_its_machine_only_with_the_checksum_of_its_jar_and_its_rules() {
        let process = JavaProcess::of_command_line("java\0-javaagent:/a.jar=7071:/rules\0kafka.Kafka\0");
        let found = |rules: &str| FoundExporter {
            exporter: MetricsExporter::find(&process).unwrap(),
            origin: String::new(),
            jar: b"code".to_vec(),
            rules: rules.into(),
        };
        let named = checksum(b"coderules");
        assert!(found("rules").files_if_approved(Some(&named)).is_some());
        assert!(found("other rules").files_if_approved(Some(&named)).is_none());
        assert!(found("rules").files_if_approved(None).is_none());
    }
}
