//! What an operator must change so that the monitoring of the brokers covers the controllers too. Pure.

use checks::MonitoringAdvice;
use launch::{JavaProcess, MetricsAccess};

use crate::file_names::POD_TEMPLATE_FILE;
use crate::setup::{ControllerPort, FILE_NAME, MigrationFile};

const PAGE: &str = "docs/reference/monitoring.md";

/// The ports at which Kafka's controllers can be monitored. They inherit two ports of our controllers, which are free
/// after the hand-over.
struct MonitoringPorts {
    /// The port at which our controllers replicate the log. Kafka's controllers use their own listener for that.
    jmx: u16,
    /// The port of our controllers' `/metrics`.
    http: u16,
}

impl MonitoringPorts {
    fn of(file: &MigrationFile) -> Self {
        Self { jmx: file.controllers.port(ControllerPort::Peers), http: file.controllers.port(ControllerPort::Metrics) }
    }
}

/// The advice to add `options`, which give Kafka's controllers this `access`, such as "JMX at port 9090". We never add
/// them ourselves, because a hostile broker could then open a port on the controllers' machines.
fn advise_on_options(file: &MigrationFile, access: &str, options: &[String]) -> String {
    if options.iter().all(|option| file.controllers.add_options.contains(option)) {
        return format!(
            "after the hand-over: move those alerts to {access}, which Kafka's controllers will have instead"
        );
    }
    let list = serde_json::json!(options);
    format!(
        "after the hand-over: Kafka's controllers have no /metrics. For {access}, put any file that these options name on their \
         machines, and write this under [controllers] in {FILE_NAME} now: add_options = {list}"
    )
}

/// What to do for Kafka's controllers, if the brokers have this `access`.
fn advise_on_kafkas_controllers(file: &MigrationFile, access: &MetricsAccess) -> String {
    if file.statefulset.is_some() {
        return format!(
            "after the hand-over: Kafka's controllers have only the ports, agents and sidecars in {POD_TEMPLATE_FILE}, so check now \
             that this file has those that your monitoring needs"
        );
    }

    let ports = MonitoringPorts::of(file);
    match access {
        MetricsAccess::Exporter => {
            "after the hand-over: Kafka's controllers serve metrics at the same addresses, if you have set \
             controllers.exporter to the checksum of the brokers' exporter"
                .to_owned()
        }
        MetricsAccess::JmxPort { options } => advise_on_options(file, &format!("JMX at port {}", ports.jmx), options),
        MetricsAccess::Jolokia { option } => {
            advise_on_options(file, &format!("Jolokia at port {}", ports.http), std::slice::from_ref(option))
        }
        MetricsAccess::OtherAgent(_) => format!(
            "after the hand-over: Kafka's controllers have no /metrics. If that agent monitors the brokers, write its option into \
             controllers.add_options in {FILE_NAME} now"
        ),
    }
}

fn name_access(access: &MetricsAccess) -> String {
    match access {
        MetricsAccess::Exporter => "Prometheus' JMX exporter".to_owned(),
        MetricsAccess::JmxPort { .. } => "a JMX port".to_owned(),
        MetricsAccess::Jolokia { .. } => "Jolokia".to_owned(),
        MetricsAccess::OtherAgent(jar) => format!("the agent {jar}"),
    }
}

/// The advice for a broker with this process.
pub(crate) fn advise_on_monitoring(file: &MigrationFile, process: &JavaProcess) -> Vec<MonitoringAdvice> {
    let ports = MonitoringPorts::of(file);
    let targets = Vec::from_iter(file.controllers.hosts.iter().map(|host| format!("{host}:{}", ports.http))).join(", ");
    let new_alerts = format!("before the takeover: alert on /metrics at {targets}, as in {PAGE}");

    let mut advice = Vec::new();
    for access in MetricsAccess::list(process, ports.jmx, ports.http) {
        let before_takeover = if access == MetricsAccess::Exporter {
            format!(
                "before the takeover: add {targets} to the job that scrapes the brokers, and sum over all targets, as in {PAGE}"
            )
        } else {
            new_alerts.clone()
        };
        let steps = vec![before_takeover, advise_on_kafkas_controllers(file, &access)];
        advice.push(MonitoringAdvice { found: name_access(&access), steps });
    }

    if advice.is_empty() {
        let found = "none, but a local program or a metrics reporter may read the metrics".to_owned();
        let afterwards =
            "after the hand-over: Kafka's controllers have no /metrics, so read them as you read the brokers";
        advice.push(MonitoringAdvice { found, steps: vec![new_alerts, afterwards.to_owned()] });
    }
    advice
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_line_for_a_jmx_port_is_advised_until_it_is_written_and_the_file_accepts_it() {
        let mut file = crate::setup::example_file();
        let process = JavaProcess::of_command_line(
            "java\0-Dcom.sun.management.jmxremote.port=9999\0-Djava.rmi.server.hostname=b1\0kafka.Kafka\0",
        );
        let remedy = advise_on_monitoring(&file, &process).remove(0).steps.remove(1);
        let list = remedy.split_once("add_options = ").unwrap().1;
        file.controllers.add_options = serde_json::from_str(list).unwrap();
        file.validate().unwrap();
        assert!(!advise_on_monitoring(&file, &process)[0].steps[1].contains("add_options"));
    }
}
