//! What a broker has counted since its start, from the output of Kafka's JmxTool. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use checks::{ClientSoftware, RequestCounts};
use diagnostics::MissingFact;
use metadata_core::foreign_text::{ShellCommand, excerpt};
use metadata_core::shell_command;
use rollout::port::{ClientCounters, ClientReading, FAILED_LOGIN};

use super::refusal_log::parse_summaries;
use crate::machine::ScriptOutput;

const BEANS: [&str; 6] = [
    "java.lang:type=Runtime",
    "kafka.network:type=RequestMetrics,name=RequestsPerSec,*",
    "kafka.network:type=RequestMetrics,name=DeprecatedRequestsPerSec,*",
    "kafka.network:type=RequestMetrics,name=ErrorsPerSec,*",
    "kafka.server:type=app-info,*",
    "kafka.server:type=socket-server-metrics,*",
];

const ATTRIBUTES: &str = "Uptime,Version,Count,FifteenMinuteRate,OneMinuteRate,connections,failed-authentication-total,\
    failed-authentication-rate,failed-reauthentication-total";

/// What a broker knows of its clients.
#[derive(Debug, Default, PartialEq)]
pub struct BrokerCounters {
    pub requests: RequestCounts,
    pub clients: ClientCounters,
}

/// The command that reports the broker's counters.
pub(crate) fn read_metrics() -> ShellCommand {
    let beans: ShellCommand = BEANS.iter().map(|bean| shell_command!(" --object-name {}", bean)).collect();
    shell_command!("read_metrics --attributes {}{}", ATTRIBUTES, beans)
}

/// Joins a broker's counters with the summaries of its logs. `output` is from a script that has called `read_refusals`.
pub(crate) fn assemble_reading(
    output: &ScriptOutput,
    counters: &Result<BrokerCounters, MissingFact>,
    summaries: &[String],
    own_addresses: &[String],
) -> ClientReading {
    ClientReading {
        process: output.text("process"),
        counters: counters.as_ref().map(|counters| counters.clients.clone()).map_err(Clone::clone),
        log: parse_summaries(summaries, own_addresses),
    }
}

impl BrokerCounters {
    /// # Errors
    /// Why the counters could not be read.
    pub(crate) fn of(output: &ScriptOutput) -> Result<Self, MissingFact> {
        if !output.has("metrics") {
            return Err(MissingFact::new("its Java process offers no JMX on its machine"));
        }
        Self::parse(&output.text("metrics"))
    }

    /// Each line has `DOMAIN:KEY=VALUE,..:ATTRIBUTE`, a tab, and a number.
    fn parse(text: &str) -> Result<Self, MissingFact> {
        let mut counters = Self::default();
        for line in text.lines() {
            _ = counters.add_line(line);
        }

        // Every broker has at least answered our own requests. So if there are no counts, the tool has failed.
        if counters.requests.by_version.is_empty() || counters.requests.uptime.is_zero() {
            let line = text.lines().find(|line| line.contains("Error") || line.contains("Exception"));
            let line = line.filter(|line| !line.contains('\t')).unwrap_or("it has no counts of requests");
            return Err(MissingFact::new(format!("Kafka's JmxTool has failed: {:.200}", line.trim())));
        }

        counters.clients.uptime = counters.requests.uptime;
        counters.clients.connections = counters.requests.connections.clone().into_iter().collect();
        Ok(counters)
    }

    /// Adds one line of the tool's output. Returns `None` if the line lacks a part that is needed.
    fn add_line(&mut self, line: &str) -> Option<()> {
        let (name, value) = line.split_once('\t')?;
        let (bean, attribute) = name.rsplit_once(':')?;
        let tags: BTreeMap<_, _> = bean.split_once(':')?.1.split(',').filter_map(|tag| tag.split_once('=')).collect();

        let tag = |key| tags.get(key).map(|value| value.trim_matches('"').to_owned());
        let request = || Some((tag("request")?, tag("version")?.parse().ok()?));
        // Sums are printed as `3.0` or `1.2E7`.
        let total = || format!("{:.0}", value.parse::<f64>().ok()?).parse::<u64>().ok();
        let error = || Some(format!("{}.{}", tag("request")?, tag("error").filter(|error| error != "NONE")?));
        let rate = || value.parse::<f64>().ok().filter(|rate| rate.is_finite());

        let by_version = &mut self.requests.by_version;
        let errors = &mut self.clients.errors;
        // Connections and failed logins are summed, because each network thread has its own bean for a listener.
        match (tags.get("name").copied(), attribute) {
            (None, "Uptime") => self.requests.uptime = Duration::from_millis(total()?),
            (None, "Version") => value.trim().clone_into(&mut self.clients.release),
            (None, "connections") => {
                let software = ClientSoftware {
                    listener: tag("listener")?,
                    name: excerpt(&tag("clientSoftwareName")?).to_owned(),
                    version: excerpt(&tag("clientSoftwareVersion")?).to_owned(),
                };
                let connections = self.requests.connections.entry(software).or_default();
                *connections = connections.saturating_add(total()?);
            }
            (None, "failed-authentication-total" | "failed-reauthentication-total") if total()? > 0 => {
                let logins = errors.entry(FAILED_LOGIN.to_owned()).or_default();
                logins.count = logins.count.saturating_add(total()?);
                self.clients.listeners_with_failed_logins.insert(tag("listener")?);
            }
            (None, "failed-authentication-rate") if rate()? > 0.0 => {
                errors.entry(FAILED_LOGIN.to_owned()).or_default().minute_rate += rate()?;
            }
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
            (Some("ErrorsPerSec"), "Count") => errors.entry(error()?).or_default().count = total()?,
            (Some("ErrorsPerSec"), "OneMinuteRate") => errors.entry(error()?).or_default().minute_rate = rate()?,
            (Some("ErrorsPerSec"), "FifteenMinuteRate") => {
                errors.entry(error()?).or_default().quarter_hour_rate = rate()?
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
kafka.network:type=RequestMetrics,name=ErrorsPerSec,request=Produce,error=INVALID_TIMESTAMP:OneMinuteRate\t0.5
kafka.server:type=app-info,id=1:Version\t3.9.2
kafka.server:type=socket-server-metrics,clientSoftwareName=a,clientSoftwareVersion=1.5,listener=A,networkProcessor=0:connections\t2
kafka.server:type=socket-server-metrics,clientSoftwareName=a,clientSoftwareVersion=1.5,listener=A,networkProcessor=1:connections\t1
kafka.server:type=socket-server-metrics,cipher=TLS_AES_256_GCM_SHA384,protocol=TLSv1.3,listener=A,networkProcessor=1:connections\t9
kafka.server:type=socket-server-metrics,listener=B,networkProcessor=2:failed-authentication-total\t0.0
kafka.server:type=socket-server-metrics,listener=A,networkProcessor=0:failed-authentication-total\t2.0
kafka.server:type=socket-server-metrics,listener=A,networkProcessor=1:failed-authentication-total\t1.0E7";

    #[test]
    fn counts_are_read_by_request_and_version() {
        let fetches = RequestCount { count: 12, rate: 1.5e-50, software: ["a 1.5".to_owned()].into() };
        let software = ClientSoftware { listener: "A".into(), name: "a".into(), version: "1.5".into() };
        let errors =
            [("Produce.INVALID_TIMESTAMP", 3, 0.5), ("login", 10_000_002, 0.0)].map(|(kind, count, minute_rate)| {
                (kind.to_owned(), rollout::port::ErrorCount { count, minute_rate, quarter_hour_rate: 0.0 })
            });
        let expected = BrokerCounters {
            requests: RequestCounts {
                uptime: Duration::from_secs(61),
                by_version: [(("Fetch".into(), 3), fetches)].into(),
                connections: [(software.clone(), 3)].into(),
            },
            clients: ClientCounters {
                uptime: Duration::from_secs(61),
                release: "3.9.2".to_owned(),
                errors: errors.into(),
                listeners_with_failed_logins: ["A".to_owned()].into(),
                connections: vec![(software, 3)],
            },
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
