//! Formats the list of the clients with their users and addresses, for the terminal and as a CSV file. Pure.

use std::collections::BTreeMap;

use checks::{ClientList, ConnectionOrigin, ListedClient, SeenClient};
use chrono::DateTime;
use diagnostics::Failure;
use metadata_core::foreign_text::{PrintableText, abbreviate_list};

/// How many clients the terminal shows, and how many characters of each cell.
const CLIENTS_SHOWN_MAX: usize = 30;
const CELL_WIDTH_MAX: usize = 48;

/// How many brokers a row on the terminal names.
const BROKERS_SHOWN_MAX: usize = 3;

const TIME_ON_SCREEN: &str = "%Y-%m-%d %H:%M";
const TIME_IN_FILE: &str = "%Y-%m-%dT%H:%M:%SZ";

const COLUMN_COUNT: usize = 8;
const SCREEN_HEADINGS: [&str; COLUMN_COUNT] =
    ["software", "user", "address", "listener", "client id", "brokers", "last seen (UTC)", ""];
const FILE_HEADINGS: [&str; COLUMN_COUNT] =
    ["software", "user", "address", "listener", "client_id", "brokers", "last_seen", "remark"];

/// The lines for the terminal.
pub fn format_client_list(list: &ClientList) -> Vec<String> {
    let mut lines = vec!["who runs the clients, as far as the brokers' agents have seen:".to_owned()];
    if !list.clients.is_empty() {
        let mut rows = vec![SCREEN_HEADINGS.map(str::to_owned)];
        rows.extend(list.clients.iter().take(CLIENTS_SHOWN_MAX).map(list_screen_cells));
        lines.extend(align_columns(&rows));
    }
    if let Some(left_out) = list.clients.get(CLIENTS_SHOWN_MAX..).filter(|left_out| !left_out.is_empty()) {
        let refused = left_out.iter().filter(|client| client.is_refused).count();
        lines.push(format!("  and {} more, {refused} of them refused: the CSV file has all", left_out.len()));
    }

    lines.extend(describe_coverage(list).iter().map(|line| format!("  {}", PrintableText(line))));
    if !list.watched_since_ms.is_empty() {
        lines.push(
            "  each broker keeps watching until it restarts, so run this again later to find jobs that run rarely"
                .to_owned(),
        );
    }
    lines
}

/// Says since when each broker has watched, and what the list lacks.
fn describe_coverage(list: &ClientList) -> Vec<String> {
    let mut by_time = BTreeMap::<String, Vec<String>>::new();
    for (id, since_ms) in &list.watched_since_ms {
        by_time.entry(format_time(*since_ms, TIME_ON_SCREEN)).or_default().push(id.to_string());
    }
    let mut lines = Vec::new();
    for (time, ids) in by_time {
        lines.push(format!("watched since {time} UTC: broker {}", ids.join(", ")));
    }
    lines.extend(list.unseen.iter().map(|gap| format!("not seen: {gap}")));
    lines
}

fn list_screen_cells(client: &ListedClient) -> [String; COLUMN_COUNT] {
    let seen = &client.seen;
    let remark = if client.is_refused { "REFUSED" } else { describe_origin(client.origin).unwrap_or_default() };
    [
        shorten(&seen.software.describe()),
        shorten(&seen.user),
        seen.address.to_string(),
        shorten(&seen.software.listener),
        shorten(&seen.client_id),
        abbreviate_list(&client.brokers, BROKERS_SHOWN_MAX, client.brokers.len()),
        format_time(seen.last_seen_ms, TIME_ON_SCREEN),
        remark.to_owned(),
    ]
}

fn describe_origin(origin: ConnectionOrigin) -> Option<&'static str> {
    match origin {
        ConnectionOrigin::Client => None,
        ConnectionOrigin::Broker => Some("probably a broker"),
        ConnectionOrigin::Zk2kraft => Some("probably zk2kraft"),
    }
}

fn shorten(text: &str) -> String {
    let printable = PrintableText(text).to_string();
    if printable.chars().count() <= CELL_WIDTH_MAX {
        return printable;
    }
    printable.chars().take(CELL_WIDTH_MAX - 2).chain("..".chars()).collect()
}

fn align_columns(rows: &[[String; COLUMN_COUNT]]) -> Vec<String> {
    let mut widths = [0_usize; COLUMN_COUNT];
    for row in rows {
        for (width, cell) in widths.iter_mut().zip(row) {
            *width = cell.chars().count().max(*width);
        }
    }
    let mut lines = Vec::new();
    for row in rows {
        let cells = Vec::from_iter(row.iter().zip(widths).map(|(cell, width)| format!("{cell:<width$}")));
        lines.push(format!("  {}", cells.join("  ").trim_end()));
    }
    lines
}

fn format_time(ms: i64, format: &str) -> String {
    DateTime::from_timestamp_millis(ms).unwrap_or_default().format(format).to_string()
}

/// The whole list as CSV. Its last rows have only a remark on what the list covers, because the file is passed on
/// without the screen.
///
/// # Errors
/// The library refuses a row, which would be a bug.
pub fn format_client_csv(list: &ClientList) -> Result<String, Failure> {
    let mut rows = vec![FILE_HEADINGS.map(str::to_owned)];
    rows.extend(list.clients.iter().map(list_file_cells));
    for remark in describe_coverage(list) {
        let mut row = <[String; COLUMN_COUNT]>::default();
        row[COLUMN_COUNT - 1] = keep_as_text(&remark);
        rows.push(row);
    }
    let bytes =
        write_rows(&rows).map_err(|error| Failure::failed("the clients can't be written as CSV").because(&error))?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn write_rows(rows: &[[String; COLUMN_COUNT]]) -> csv::Result<Vec<u8>> {
    let mut writer = csv::Writer::from_writer(Vec::new());
    for row in rows {
        writer.write_record(row)?;
    }
    writer.into_inner().map_err(|error| error.into_error().into())
}

/// The version shares a cell with the name, and the brokers are in brackets, because a spreadsheet would read `2.10` or
/// `1, 2` as a number or a date.
fn list_file_cells(client: &ListedClient) -> [String; COLUMN_COUNT] {
    let SeenClient { software, user, address, client_id, last_seen_ms } = &client.seen;
    let count = client.brokers.len();
    [
        keep_as_text(&software.describe()),
        keep_as_text(user),
        address.to_string(),
        keep_as_text(&software.listener),
        keep_as_text(client_id),
        format!("[{}]", abbreviate_list(&client.brokers, count, count)),
        format_time(*last_seen_ms, TIME_IN_FILE),
        describe_origin(client.origin).unwrap_or(client.outlook.as_str()).to_owned(),
    ]
}

/// Puts an apostrophe before text that does not begin with a letter, which a spreadsheet might take for a formula or a
/// number. In some languages it also begins a new cell after a semicolon.
fn keep_as_text(text: &str) -> String {
    let printable = PrintableText(text).to_string();
    let mut parts = Vec::new();
    for part in printable.split(';') {
        let is_plain = part.trim_start_matches(' ').chars().next().is_none_or(char::is_alphabetic);
        parts.push(if is_plain { part.to_owned() } else { format!("'{part}") });
    }
    parts.join(";")
}

#[cfg(test)]
mod tests {
    use checks::ClientSoftware;

    use super::*;

    fn list_of(count: usize, user: &str, client_id: &str) -> ClientList {
        let client = ListedClient {
            seen: SeenClient {
                software: ClientSoftware { listener: "OUTSIDE".into(), name: "kgo".into(), version: "2.10".into() },
                user: user.into(),
                address: [10, 0, 0, 7].into(),
                client_id: client_id.into(),
                last_seen_ms: 86_400_000,
            },
            brokers: [1, 2, 3, 4].into(),
            origin: ConnectionOrigin::Client,
            is_refused: false,
            outlook: "outlook".into(),
        };
        ClientList { clients: vec![client; count], ..ClientList::default() }
    }

    fn read_back(list: &ClientList) -> Vec<Vec<String>> {
        let text = format_client_csv(list).unwrap();
        let mut reader = csv::Reader::from_reader(text.as_bytes());
        reader.records().map(|record| record.unwrap().iter().map(str::to_owned).collect()).collect()
    }

    #[test]
    fn the_file_has_every_client_with_all_its_values() {
        let user = "User:CN=\"Zoë\",O=a";
        let rows = read_back(&list_of(100, user, "billing"));
        assert_eq!(rows.len(), 100);
        assert_eq!(
            rows[0],
            ["kgo 2.10", user, "10.0.0.7", "OUTSIDE", "billing", "[1, 2, 3, 4]", "1970-01-02T00:00:00Z", "outlook"]
        );
    }

    #[test]
    fn a_name_stays_text_in_a_spreadsheet() {
        for (name, cell) in [
            ("=1+1", "'=1+1"),
            ("+1", "'+1"),
            ("-1", "'-1"),
            ("@a", "'@a"),
            ("\t=1", "'\t=1"),
            ("\r=1", r"'\u000d=1"),
            (" =1", "' =1"),
            ("007", "'007"),
            ("a;=1", "a;'=1"),
            ("a; b=1", "a; b=1"),
            ("", ""),
        ] {
            let row = read_back(&list_of(1, name, name)).remove(0);
            assert_eq!([row[1].as_str(), row[4].as_str()], [cell, cell], "{name:?}");
        }
    }

    #[test]
    fn the_screen_is_bounded_and_printable() {
        let lines = format_client_list(&list_of(1000, &"é".repeat(300), "\x1b[2J\n"));
        assert!(lines.len() < 2 * CLIENTS_SHOWN_MAX);
        for line in lines {
            assert!(line.chars().count() < 200 && !line.contains(char::is_control), "{line:?}");
        }
    }

    #[test]
    fn the_screen_and_the_file_show_what_the_list_covers() {
        let list = ClientList {
            watched_since_ms: [(1, 86_400_000)].into(),
            unseen: vec!["a gap".to_owned()],
            ..ClientList::default()
        };
        for text in [format_client_list(&list).concat(), read_back(&list).concat().concat()] {
            assert!(text.contains("1970-01-02") && text.contains("a gap"), "{text}");
        }
    }
}
