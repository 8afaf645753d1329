//! What an operator must change so that the monitoring of the brokers covers the controllers too. Pure.

use checks::MonitoringAdvice;
use launch::{JavaProcess, MetricsAccess};

use crate::kubernetes::POD_TEMPLATE_FILE;
use crate::setup::{ControllerPort, FILE_NAME, MigrationFile};

const PAGE: &str = "docs/reference/monitoring.md";

/// A hostile broker could otherwise open a port on the controllers' machines, so only the operator adds options.
fn advise_on_options(file: &MigrationFile, options: &[String]) -> String {
    if options.iter().all(|it| file.controllers.add_options.contains(it)) {
        return "Kafka's controllers will have that too".to_owned();
    }
    let list = serde_json::json!(options);
    format!(
        "to give Kafka's controllers the same, write add_options = {list} under [controllers] in {FILE_NAME}, and put any file \
         that it names on their machines"
    )
}

/// The advice for a broker with this process.
pub(crate) fn advise_on_monitoring(file: &MigrationFile, process: &JavaProcess) -> Vec<MonitoringAdvice> {
    let jmx_port = file.controllers.port(ControllerPort::Peers);
    let http_port = file.controllers.port(ControllerPort::Metrics);
    let targets = Vec::from_iter(file.controllers.hosts.iter().map(|host| format!("{host}:{http_port}"))).join(", ");
    let until_hand_over = format!(
        "until the hand-over the controllers have only /metrics for Prometheus, at {targets}: alert on that, as in {PAGE}"
    );

    let mut advice = Vec::new();
    for access in MetricsAccess::list(process, jmx_port, http_port) {
        let (found, for_kafkas) = match &access {
            MetricsAccess::Exporter => ("Prometheus' JMX exporter".to_owned(), String::new()),
            MetricsAccess::JmxPort { options } => ("a JMX port".to_owned(), advise_on_options(file, options)),
            MetricsAccess::Jolokia { option } => {
                ("Jolokia".to_owned(), advise_on_options(file, std::slice::from_ref(option)))
            }
            MetricsAccess::OtherAgent(jar) => (
                format!("the agent {jar}"),
                format!(
                    "if that agent monitors them, give it to Kafka's controllers with controllers.add_options in {FILE_NAME}"
                ),
            ),
        };
        let remedy = if file.statefulset.is_some() {
            format!(
                "{until_hand_over}. Afterwards they have only what {POD_TEMPLATE_FILE} gives them, so see that it has the same"
            )
        } else if access == MetricsAccess::Exporter {
            format!(
                "before the takeover, add {targets} to the job that scrapes the brokers, and sum over all targets, as in {PAGE}"
            )
        } else {
            format!("{until_hand_over}; {for_kafkas}")
        };
        advice.push(MonitoringAdvice { found, remedy });
    }
    if advice.is_empty() {
        let found = "no JMX port and no agent, but a local program or a metrics reporter may read them".to_owned();
        advice.push(MonitoringAdvice { found, remedy: until_hand_over });
    }
    advice
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_line_for_a_jmx_port_is_advised_until_it_is_written_and_the_file_accepts_it() {
        let mut file = crate::setup::example_file();
        let process = JavaProcess::of_command_line("java\0-Dcom.sun.management.jmxremote.port=9999\0kafka.Kafka\0");
        let remedy = advise_on_monitoring(&file, &process).remove(0).remedy;
        let list = remedy.split_once("add_options = ").unwrap().1.split_once(" under ").unwrap().0;
        file.controllers.add_options = serde_json::from_str(list).unwrap();
        file.validate().unwrap();
        assert!(!advise_on_monitoring(&file, &process)[0].remedy.contains("add_options"));
    }
}
