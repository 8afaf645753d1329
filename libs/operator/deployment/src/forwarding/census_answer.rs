//! Parses the agent's list of clients, which `ClientCensus.java` writes. Pure.

use std::net::IpAddr;

use checks::{BrokerCensus, ClientSoftware, SeenClient};
use chrono::DateTime;
use diagnostics::MissingFact;
use metadata_core::foreign_text::excerpt;

/// The agent stops at about half as many, so this only bounds what a broken one can send.
const CLIENTS_MAX: usize = 20_000;

/// # Errors
/// The lines are not a list of clients.
pub(super) fn parse_census(lines: &[String]) -> Result<BrokerCensus, MissingFact> {
    let mut census = BrokerCensus::default();
    let mut since_ms = None;
    for line in lines {
        let (kind, rest) = line.split_once('\t').unwrap_or((line.as_str(), ""));
        match kind {
            "since" | "full-since" => {
                since_ms = parse_time(rest);
                census.is_full |= kind == "full-since";
            }
            "connections-unread" => census.unread_connections = Some(excerpt(rest).to_owned()),
            "client" if census.clients.len() >= CLIENTS_MAX => census.is_full = true,
            "client" => match parse_client(rest) {
                Some(client) => census.clients.push(client),
                None => census.unreadable_lines += 1,
            },
            _ => census.unreadable_lines += 1,
        }
    }
    census.since_ms = since_ms.ok_or_else(|| MissingFact::new("its agent's answer is not a list of clients"))?;
    Ok(census)
}

fn parse_client(text: &str) -> Option<SeenClient> {
    let mut fields = text.split('\t').map(excerpt);
    let listener = fields.next()?.to_uppercase();
    let address = parse_address(fields.next()?)?;
    let user = fields.next()?.to_owned();
    let name = fields.next()?.to_owned();
    let version = fields.next()?.to_owned();
    let last_seen_ms = parse_time(fields.next()?)?;
    // The answer was trimmed, so its last line lacks an empty client id.
    let client_id = fields.next().unwrap_or_default().to_owned();
    if fields.next().is_some() {
        return None;
    }
    Some(SeenClient { software: ClientSoftware { listener, name, version }, user, address, client_id, last_seen_ms })
}

/// Java may add the network interface to an IPv6 address, after a `%`.
fn parse_address(text: &str) -> Option<IpAddr> {
    text.split('%').next()?.parse().ok()
}

/// Milliseconds since 1970 that can be shown as a date.
fn parse_time(text: &str) -> Option<i64> {
    Some(DateTime::from_timestamp_millis(text.parse().ok()?)?.timestamp_millis())
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLIENT: &str = "client\tOUTSIDE\t10.0.0.7\tUser:alice\tlibrdkafka\t2.0.2\t2000";

    fn parse(text: &str) -> Result<BrokerCensus, MissingFact> {
        parse_census(&Vec::from_iter(text.lines().map(str::to_owned)))
    }

    #[test]
    fn a_client_is_read_with_or_without_its_id() {
        for (ending, client_id) in [("\tbilling", "billing"), ("\t", ""), ("", "")] {
            let client = SeenClient {
                software: ClientSoftware {
                    listener: "OUTSIDE".into(),
                    name: "librdkafka".into(),
                    version: "2.0.2".into(),
                },
                user: "User:alice".into(),
                address: [10, 0, 0, 7].into(),
                client_id: client_id.into(),
                last_seen_ms: 2000,
            };
            let expected = BrokerCensus { since_ms: 1000, clients: vec![client], ..BrokerCensus::default() };
            assert_eq!(parse(&format!("since\t1000\n{CLIENT}{ending}")), Ok(expected));
        }
        assert_eq!(parse_address("fe80:0:0:0:0:0:0:1%eth0"), "fe80::1".parse().ok());
    }

    #[test]
    fn what_the_agent_has_missed_is_kept() {
        let census = parse("connections-unread\tstarting\nfull-since\t5").unwrap();
        assert_eq!(
            (census.since_ms, census.is_full, census.unread_connections.as_deref()),
            (5, true, Some("starting"))
        );
    }

    #[test]
    fn a_line_that_can_not_be_understood_is_counted() {
        for line in [
            "client".to_owned(),
            "news\t1".to_owned(),
            format!("{CLIENT}\tid\tmore"),
            CLIENT.replace("\t2000", ""),
            CLIENT.replace("2000", &i64::MAX.to_string()),
            CLIENT.replace("10.0.0.7", "=1+1"),
        ] {
            let census = parse(&format!("since\t1\n{line}\n{CLIENT}")).unwrap();
            assert_eq!((census.unreadable_lines, census.clients.len()), (1, 1), "{line}");
        }
    }

    #[test]
    fn an_answer_without_its_beginning_is_not_taken_for_no_clients() {
        for text in ["", "since", "since\tyesterday", CLIENT] {
            assert!(parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn an_endless_answer_is_cut_and_counts_as_full() {
        let long_id = "x".repeat(10_000);
        let text = format!("since\t1\n{CLIENT}\t{long_id}") + &format!("\n{CLIENT}").repeat(CLIENTS_MAX);
        let census = parse(&text).unwrap();
        assert_eq!((census.is_full, census.clients.len()), (true, CLIENTS_MAX));
        assert!(census.clients[0].client_id.len() < long_id.len());
    }
}
