//! The refusals in a broker's logs, from the summaries that `refusal_log.sh` makes of them. Pure.

use std::collections::BTreeMap;

use diagnostics::MissingFact;
use metadata_core::foreign_text::excerpt;
use rollout::port::{FAILED_LOGIN, RefusalLog, RefusedClient};

use crate::machine::ScriptOutput;

/// The summaries that a script has reported.
pub(crate) fn list_summaries(output: &ScriptOutput) -> Vec<String> {
    let numbers = (0..).take_while(|number| output.has(&format!("log-{number}")));
    numbers.map(|number| output.text(&format!("log-{number}"))).collect()
}

/// Merges the summaries of one broker's logs. The same line may be in several logs, for example in a file and in the
/// standard output, so the highest count is taken. A client at one of the broker's `own_addresses` counts as local,
/// because a pod's address changes.
///
/// # Errors
/// There is no summary.
pub(crate) fn parse_summaries(summaries: &[String], own_addresses: &[String]) -> Result<RefusalLog, MissingFact> {
    if summaries.is_empty() {
        return Err(MissingFact::new("its log is neither in a file that it has open, nor in the journal"));
    }

    let mut log = RefusalLog::default();
    let mut counts = BTreeMap::<&str, u64>::new();
    for line in summaries.iter().flat_map(|summary| summary.lines()) {
        if line == "start" {
            log.reaches_start = true;
        }
        if let Some((count, fragment)) = line.split_once('\t') {
            let highest = counts.entry(fragment).or_default();
            *highest = count.parse::<u64>().unwrap_or(1).max(*highest);
        }
    }

    for (fragment, count) in counts {
        let refusal = parse_login(fragment).or_else(|| parse_denial(fragment)).or_else(|| parse_version(fragment));
        let Some((kind, mut client)) = refusal else { continue };
        if own_addresses.contains(&client.address) {
            client.address = "127.0.0.1".to_owned();
        }
        log.refusals.entry(kind).or_default().push((client, count));
    }
    Ok(log)
}

fn make_client(address: &str) -> RefusedClient {
    RefusedClient { address: excerpt(address).to_owned(), ..RefusedClient::default() }
}

/// Parses `Failed authentication with NAME/ADDRESS`, from Kafka's `Selector`.
fn parse_login(fragment: &str) -> Option<(String, RefusedClient)> {
    let (_, peer) = fragment.strip_prefix("Failed ")?.split_once(" with ")?;
    let in_handshake = peer.strip_suffix(" in the handshake");
    let address = in_handshake.unwrap_or(peer).rsplit('/').next()?;
    let client = RefusedClient { is_in_handshake: in_handshake.is_some(), ..make_client(address) };
    Some((FAILED_LOGIN.to_owned(), client))
}

/// Parses `Principal = USER is Denied .. from host = ADDRESS on resource = TYPE:PATTERN:NAME for request = REQUEST`,
/// from Kafka's authorizers.
fn parse_denial(fragment: &str) -> Option<(String, RefusedClient)> {
    let (user, rest) = fragment.strip_prefix("Principal = ")?.split_once(" is Denied ")?;
    let (address, rest) = rest.split_once(" from host = ")?.1.split_once(" on resource = ")?;
    let (resource, request) = rest.rsplit_once(" for request = ")?;
    let (resource_type, rest) = resource.split_once(':')?;
    let (_, name) = rest.split_once(':')?;
    let error = match resource_type {
        "Topic" => "TOPIC",
        "Group" => "GROUP",
        "TransactionalId" => "TRANSACTIONAL_ID",
        "DelegationToken" | "User" => "DELEGATION_TOKEN",
        _ => "CLUSTER",
    };
    let client = RefusedClient {
        user: if user == "User:ANONYMOUS" { None } else { Some(excerpt(user).to_owned()) },
        resource: Some(format!("{resource_type} {}", excerpt(name))),
        ..make_client(address)
    };
    Some((format!("{request}.{error}_AUTHORIZATION_FAILED"), client))
}

/// Parses `Closing socket for BROKER:PORT-ADDRESS`, from Kafka's `Processor`, followed by the request and its version
/// from the exception below that line.
fn parse_version(fragment: &str) -> Option<(String, RefusedClient)> {
    let (connection, reason) = fragment.strip_prefix("Closing socket for ")?.split_once(' ')?;
    let (_, address) = connection.split_once('-')?;
    let (_, version) = reason.rsplit_once(' ')?;
    let request = match reason.strip_prefix('(') {
        Some(rest) => rest.split_once(')')?.0.to_owned(),
        None => {
            let rest = reason.strip_prefix("apiKey: ").or_else(|| reason.strip_prefix("api key "))?;
            convert_to_camel_case(rest.split([',', ' ']).next()?)
        }
    };
    Some((format!("{request}.v{version}"), make_client(address)))
}

/// `LIST_OFFSETS` becomes `ListOffsets`.
fn convert_to_camel_case(name: &str) -> String {
    let mut converted = String::new();
    for word in name.split('_') {
        let (first, rest) = word.split_at_checked(1).unwrap_or_default();
        converted += first;
        converted += &rest.to_ascii_lowercase();
    }
    converted
}

#[cfg(test)]
mod on_files {
    use std::fs::{self, File};
    use std::io::Write as _;
    use std::path::Path;

    use metadata_core::shell_command;

    use super::*;
    use crate::hosts::broker::FUNCTIONS;
    use crate::machine::{RemoteMachine, ShellScript};

    const START: &str = "[..] INFO Registered signal handlers for TERM, INT, HUP\n";

    fn fail_login(address: &str) -> String {
        format!("[..] INFO [SocketServer] Failed authentication with /{address} (invalid credentials)\n")
    }

    /// Reads the log of a process that has this file open.
    async fn read(file: &Path) -> Result<(bool, Vec<String>), MissingFact> {
        let output = File::options().append(true).open(file).unwrap();
        let mut sleep = tokio::process::Command::new("sleep");
        let broker =
            sleep.arg("60").stdout(output).stderr(std::process::Stdio::null()).kill_on_drop(true).spawn().unwrap();
        let script = ShellScript::new(FUNCTIONS).with("pid", broker.id().unwrap().to_string());
        let script = script.then(shell_command!("read_refusals"));
        let output = RemoteMachine::new("env", "b1").unwrap().run("test", &script).await.unwrap();
        let log = parse_summaries(&list_summaries(&output), &["10.9.9.9".to_owned()])?;
        let mut refusals = Vec::new();
        for (kind, clients) in &log.refusals {
            refusals.extend(clients.iter().map(|(client, count)| format!("{count} {kind} {}", client.describe())));
        }
        Ok((log.reaches_start, refusals))
    }

    #[tokio::test]
    async fn the_lines_of_every_release_are_understood() {
        let denial = "4 Metadata.TOPIC_AUTHORIZATION_FAILED User:alice at 127.0.0.1 for Topic t";
        for release in ["2.8.2", "3.9.2", "4.4.0"] {
            let folder = tempfile::tempdir().unwrap();
            let log = folder.path().join("server.log");
            fs::copy(Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("testdata/refusals-{release}.txt")), &log)
                .unwrap();
            let (reaches_start, refusals) = read(&log).await.unwrap();
            assert!(reaches_start, "{release}");
            for expected in [denial, "3 login 127.0.0.1", "1 Metadata.v99 127.0.0.1", "1 ListOffsets.v0 127.0.0.1"] {
                assert!(refusals.iter().any(|refusal| refusal == expected), "{release}: {expected}: {refusals:?}");
            }
            assert_eq!(refusals.iter().any(|refusal| refusal == "1 Produce.v2 127.0.0.1"), release == "4.4.0");
        }
    }

    #[tokio::test]
    async fn rotated_and_compressed_files_count_from_the_last_start_on() {
        let folder = tempfile::tempdir().unwrap();
        let at = |name| folder.path().join(name);
        fs::write(at("server.log.1"), [START, &fail_login("10.0.0.1"), START, &fail_login("10.0.0.2")].concat())
            .unwrap();
        fs::write(at("server-2.log"), fail_login("10.0.0.2")).unwrap();
        fs::write(at("server.log"), fail_login("10.9.9.9")).unwrap();
        fs::write(at("other.log"), fail_login("10.0.0.4")).unwrap();
        let rotate = "gzip server-2.log; touch -d '-20 seconds' server.log.1";
        assert!(
            std::process::Command::new("sh").args(["-ec", rotate]).current_dir(&folder).status().unwrap().success()
        );
        assert_eq!(
            read(&at("server.log")).await,
            Ok((true, vec!["2 login 10.0.0.2".into(), "1 login 127.0.0.1".into()]))
        );
    }

    #[tokio::test]
    async fn of_a_huge_log_only_the_end_is_read_and_that_is_said() {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("server.log");
        let mut file = File::options().append(true).create(true).open(&log).unwrap();
        file.write_all([START, &fail_login("10.0.0.1")].concat().as_bytes()).unwrap();
        // Holes take no space. Each ends a line.
        for mebibytes in 1..=4096 {
            file.set_len(mebibytes << 20).and_then(|()| file.write_all(b"\n")).unwrap();
        }
        file.write_all(fail_login("10.0.0.2").as_bytes()).unwrap();
        assert_eq!(read(&log).await, Ok((false, vec!["1 login 10.0.0.2".into()])));
    }

    #[tokio::test]
    async fn a_failed_handshake_is_told_from_wrong_credentials() {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("server.log");
        let mut text = fail_login("10.0.0.1");
        for reason in [
            "SSL handshake failed",
            "Unsupported SASL mechanism PLAIN",
            "Unexpected Kafka request of type METADATA during SASL handshake.",
        ] {
            text += &fail_login("10.0.0.1").replace("invalid credentials", reason);
        }
        fs::write(&log, text).unwrap();
        let (_, refusals) = read(&log).await.unwrap();
        assert_eq!(refusals, ["1 login 10.0.0.1", "3 login 10.0.0.1 in the handshake"]);
    }

    #[tokio::test]
    async fn no_log_is_not_taken_for_no_refusals() {
        assert!(read(Path::new("/dev/null")).await.is_err());
    }
}
