//! Totals of the requests that this controller has refused its clients, and of what will stop working at the end of the
//! migration: requests that Kafka 4 refuses, and tools that write to ZooKeeper.

mod assignments;
mod counter;
mod kafka_4;
mod tool_writes;

use std::collections::BTreeMap;
use std::net::IpAddr;

use control_protocol::RequestTally;
use kafka_common::KafkaPrincipal;
use metadata_core::foreign_text::{PrintableText, excerpt};

pub(crate) use self::counter::ClientRequestCounter;
pub(crate) use self::tool_writes::{ToolWriteWatch, list_tool_writes};

/// How many kinds of refusals are counted by name. There is a limit because any client can make up new kinds.
const KINDS_MAX: usize = 100;

/// The kind under which all further ones are counted.
const OTHER_KINDS: &str = "other";

/// How many clients are named for each kind.
const CLIENTS_MAX: usize = 5;

fn add_request(tallies: &mut BTreeMap<String, RequestTally>, kind: &str, client: &str, now_ms: i64) {
    let has_room = tallies.len() < KINDS_MAX || tallies.contains_key(kind);
    let kind = if has_room { kind } else { OTHER_KINDS };
    let tally = tallies.entry(kind.to_owned()).or_default();
    tally.count = tally.count.saturating_add(1);
    tally.last_at = now_ms;
    if tally.clients.len() < CLIENTS_MAX {
        tally.clients.insert(client.to_owned());
    }
}

fn describe_client(address: IpAddr, principal: Option<&KafkaPrincipal>) -> String {
    let address = address.to_canonical();
    match principal {
        Some(principal) if *principal != KafkaPrincipal::anonymous() => {
            format!("{} at {address}", excerpt(&PrintableText(principal).to_string()))
        }
        _ => address.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_of_kinds_and_clients_is_counted_in_bounded_memory() {
        let mut tallies = BTreeMap::new();
        for number in 0..1000 {
            add_request(&mut tallies, "login", &format!("client {number}"), number);
            add_request(&mut tallies, &format!("Request{number}.v0"), "client", number);
        }
        assert_eq!(tallies.len(), KINDS_MAX + 1);
        assert_eq!(tallies.values().map(|tally| tally.count).sum::<u64>(), 2000);
        let clients = (0..CLIENTS_MAX).map(|number| format!("client {number}")).collect();
        assert_eq!(tallies["login"], RequestTally { count: 1000, last_at: 999, clients });
    }

    #[test]
    fn a_client_is_named_briefly_and_printably() {
        let address = IpAddr::from([10, 0, 0, 7]);
        assert_eq!(describe_client(address, Some(&KafkaPrincipal::user("alice"))), "User:alice at 10.0.0.7");
        assert_eq!(describe_client(address, Some(&KafkaPrincipal::anonymous())), "10.0.0.7");
        let hostile = describe_client(address, Some(&KafkaPrincipal::user("\u{1b}".repeat(30_000))));
        assert!(hostile.len() < 400 && !hostile.contains('\u{1b}') && hostile.ends_with(" at 10.0.0.7"), "{hostile}");
    }
}
