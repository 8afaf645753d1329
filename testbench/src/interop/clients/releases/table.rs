//! The file with the results, and its form in the manual.

use std::fs;
use std::path::Path;

use diagnostics::Failure;

/// The table's path in the repository.
pub(super) const TABLE_FILE: &str = "libs/shared/checks/testdata/client-releases.tsv";

/// The logins, as the table and the clients' programs name them.
pub(super) const LOGINS: [&str; 4] = ["none", "plain", "scram", "mtls"];

/// What stands in a cell that has nothing to say.
pub(super) const EMPTY: &str = "-";

const HEADER: &str = "client\trelease\tsource\tset_to\tshipped_by\tsoftware\tserved_by_3_9\tserved_by_4";

/// A row of the table. The README beside the file explains the columns.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ClientRelease {
    pub(super) client: String,
    pub(super) release: String,
    pub(super) source: String,
    pub(super) set_to: String,
    pub(super) shipped_by: String,
    pub(super) software: String,
    pub(super) served_by_3_9: String,
    pub(super) served_by_4: String,
}

impl ClientRelease {
    /// For example `sarama 1.38.1, set to 2.8.0`.
    pub(super) fn describe(&self) -> String {
        let Self { client, release, set_to, .. } = self;
        if set_to == EMPTY { format!("{client} {release}") } else { format!("{client} {release}, set to {set_to}") }
    }
}

pub(super) fn read_table(root: &Path) -> Result<Vec<ClientRelease>, Failure> {
    let text = fs::read_to_string(root.join(TABLE_FILE))
        .map_err(|error| Failure::failed(format!("{TABLE_FILE} can't be read")).because(&error))?;
    let mut rows = Vec::new();
    for line in text.lines().skip(1) {
        let cells: Vec<String> = line.split('\t').map(str::to_owned).collect();
        let Ok([client, release, source, set_to, shipped_by, software, served_by_3_9, served_by_4]) =
            <[String; 8]>::try_from(cells)
        else {
            return Err(
                Failure::failed(format!("a row of {TABLE_FILE} does not have eight cells")).why(line.to_owned())
            );
        };
        rows.push(ClientRelease { client, release, source, set_to, shipped_by, software, served_by_3_9, served_by_4 });
    }
    Ok(rows)
}

pub(super) fn write_table(file: &Path, rows: &[ClientRelease]) -> Result<(), Failure> {
    let mut text = format!("{HEADER}\n");
    for row in rows {
        let ClientRelease { client, release, source, set_to, shipped_by, software, served_by_3_9, served_by_4 } = row;
        let cells = [client, release, source, set_to, shipped_by, software, served_by_3_9, served_by_4];
        text.push_str(&cells.map(String::as_str).join("\t"));
        text.push('\n');
    }
    fs::write(file, text).map_err(Failure::unwritten(file))
}

/// The table as `docs/reference/clients.md` has it.
pub(crate) fn format_client_releases(root: &Path) -> Result<String, Failure> {
    let mut text = "| client | no login | PLAIN | SCRAM | mTLS | the broker reports | from | shipped by |\n".to_owned();
    text.push_str("| --- | --- | --- | --- | --- | --- | --- | --- |\n");
    for row in read_table(root)? {
        let mut cells = vec![row.describe()];
        for login in LOGINS {
            let has_login = |served: &str| served.split(' ').any(|name| name == login);
            let result = match (has_login(&row.served_by_3_9), has_login(&row.served_by_4)) {
                (true, true) => "works",
                (true, false) => "**refused**",
                (false, true) => "only with 4",
                (false, false) => "never",
            };
            cells.push(result.to_owned());
        }
        cells.push(if row.software == EMPTY { "no name".to_owned() } else { format!("`{}`", row.software) });
        cells.push(row.source);
        cells.push(if row.shipped_by == EMPTY { String::new() } else { row.shipped_by });
        text.push_str(&format!("| {} |\n", cells.join(" | ")));
    }
    Ok(text)
}
