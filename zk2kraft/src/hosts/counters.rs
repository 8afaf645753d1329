//! What a broker has counted since its start, from the output of Kafka's JmxTool. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use checks::{MissingFact, RequestCounts};
use metadata_core::foreign_text::ShellCommand;
use metadata_core::shell_command;

use crate::machine::ScriptOutput;

const BEANS: [&str; 6] = [
    "java.lang:type=Runtime",
    "kafka.network:type=RequestMetrics,name=RequestsPerSec,*",
    "kafka.network:type=RequestMetrics,name=DeprecatedRequestsPerSec,*",
    "kafka.network:type=RequestMetrics,name=ErrorsPerSec,*",
    "kafka.server:type=ReplicaManager,name=LeaderCount",
    "kafka.server:type=socket-server-metrics,*",
];

const ATTRIBUTES: &str = "Uptime,Count,FifteenMinuteRate,Value,failed-authentication-total";

/// What a broker knows of its clients.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct BrokerCounters {
    pub(crate) requests: RequestCounts,
    /// By the names of the request and of the error.
    pub(crate) errors: BTreeMap<(String, String), u64>,
    /// `None` without JmxReporter.
    pub(crate) failed_logins: Option<u64>,
    pub(crate) led_partitions: u64,
}

/// The call that reports them.
pub(super) fn read_metrics() -> ShellCommand {
    let beans: ShellCommand = BEANS.iter().map(|bean| shell_command!(" --object-name {}", bean)).collect();
    shell_command!("read_metrics --attributes {}{}", ATTRIBUTES, beans)
}

impl BrokerCounters {
    /// # Errors
    /// Why they were not read.
    pub(super) fn of(output: &ScriptOutput) -> Result<Self, MissingFact> {
        match output.has("metrics") {
            true => Self::parse(&output.text("metrics")),
            false => Err(MissingFact::new("its Java process offers no JMX on its machine")),
        }
    }

    /// Each line has `DOMAIN:KEY=VALUE,..:ATTRIBUTE`, a tab, and a number.
    fn parse(text: &str) -> Result<Self, MissingFact> {
        let mut counters = Self::default();
        text.lines().for_each(|line| _ = counters.add_line(line));
        // Every broker has answered our own requests, so without any nothing was read.
        if counters.requests.by_version.is_empty() || counters.requests.uptime.is_zero() {
            let line = text.lines().find(|line| line.contains("Error") || line.contains("Exception"));
            let line = line.filter(|line| !line.contains('\t')).unwrap_or("it has no counts of requests");
            return Err(MissingFact::new(format!("Kafka's JmxTool has failed: {:.200}", line.trim())));
        }
        Ok(counters)
    }

    fn add_line(&mut self, line: &str) -> Option<()> {
        let (name, value) = line.split_once('\t')?;
        let (bean, attribute) = name.rsplit_once(':')?;
        let tags: BTreeMap<_, _> = bean.split_once(':')?.1.split(',').filter_map(|tag| tag.split_once('=')).collect();
        let tag = |key| tags.get(key).map(|value| value.trim_matches('"').to_owned());
        let request = || Some((tag("request")?, tag("version")?.parse().ok()?));
        // Sums are printed as `3.0` or `1.2E7`.
        let total = || format!("{:.0}", value.parse::<f64>().ok()?).parse::<u64>().ok();
        let by_version = &mut self.requests.by_version;
        match (tags.get("name").copied(), attribute) {
            (None, "Uptime") => self.requests.uptime = Duration::from_millis(total()?),
            (None, "failed-authentication-total") => {
                self.failed_logins = Some(self.failed_logins.unwrap_or(0).saturating_add(total()?));
            }
            (Some("LeaderCount"), "Value") => self.led_partitions = total()?,
            (Some("RequestsPerSec"), "Count") => by_version.entry(request()?).or_default().count = total()?,
            (Some("RequestsPerSec"), "FifteenMinuteRate") => {
                by_version.entry(request()?).or_default().rate = value.parse().ok()?;
            }
            (Some("DeprecatedRequestsPerSec"), "Count") => {
                // Clients from before Kafka 2.4 send no name.
                let name = tag("clientSoftwareName").filter(|name| name != "unknown")?;
                let software = format!("{name} {}", tag("clientSoftwareVersion")?);
                by_version.entry(request()?).or_default().software.insert(software);
            }
            (Some("ErrorsPerSec"), "Count") => {
                self.errors.insert((tag("request")?, tag("error").filter(|error| error != "NONE")?), total()?);
            }
            _ => {}
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use checks::RequestCount;

    use super::*;

    const OUTPUT: &str = "Trying to connect to JMX url: service:jmx:rmi://127.0.0.1/stub/rO0A
time\t1798557000000
java.lang:type=Runtime:Uptime\t61000
kafka.network:type=RequestMetrics,name=RequestsPerSec,request=Fetch,version=3:Count\t12
kafka.network:type=RequestMetrics,name=RequestsPerSec,request=Fetch,version=3:FifteenMinuteRate\t1.5E-50
kafka.network:type=RequestMetrics,name=DeprecatedRequestsPerSec,request=Fetch,version=3,clientSoftwareName=a,clientSoftwareVersion=1.5:Count\t5
kafka.network:type=RequestMetrics,name=DeprecatedRequestsPerSec,request=Fetch,version=3,clientSoftwareName=unknown,clientSoftwareVersion=unknown:Count\t7
kafka.network:type=RequestMetrics,name=ErrorsPerSec,request=Fetch,error=NONE:Count\t9
kafka.network:type=RequestMetrics,name=ErrorsPerSec,request=Produce,error=INVALID_TIMESTAMP:Count\t3
kafka.server:type=ReplicaManager,name=LeaderCount:Value\t4
kafka.server:type=socket-server-metrics,listener=A,networkProcessor=0:failed-authentication-total\t2.0
kafka.server:type=socket-server-metrics,listener=A,networkProcessor=1:failed-authentication-total\t1.0E7";

    #[test]
    fn counts_are_read_by_request_and_version() {
        let fetches = RequestCount { count: 12, rate: 1.5e-50, software: ["a 1.5".to_owned()].into() };
        let expected = BrokerCounters {
            requests: RequestCounts {
                uptime: Duration::from_secs(61),
                by_version: [(("Fetch".into(), 3), fetches)].into(),
            },
            errors: [(("Produce".into(), "INVALID_TIMESTAMP".into()), 3)].into(),
            failed_logins: Some(10_000_002),
            led_partitions: 4,
        };
        assert_eq!(BrokerCounters::parse(OUTPUT), Ok(expected));
    }

    #[test]
    fn nothing_read_is_not_taken_for_no_old_clients() {
        for (text, expected) in [
            ("", "no counts"),
            ("java.lang:type=Runtime:Uptime\t61000", "no counts"),
            ("Trying\njava.lang.SecurityException: Credentials required\n at x", "Credentials required"),
        ] {
            assert!(BrokerCounters::parse(text).unwrap_err().to_string().contains(expected), "{text}");
        }
    }
}
