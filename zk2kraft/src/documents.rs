//! Checks the reference against what verbs print.

use std::fs;
use std::path::Path;

/// Checks that docs/reference/cli.md, the pages behind it, or docs/guides/companion.md have the fields that a verb prints.
pub(crate) fn assert_fields_are_documented<'a>(fields: impl IntoIterator<Item = &'a str>) {
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs");
    let pages = fs::read_dir(docs.join("reference/cli")).unwrap().map(|page| page.unwrap().path());
    let text: String = pages
        .chain(["reference/cli.md", "guides/companion.md"].map(|page| docs.join(page)))
        .map(|page| fs::read_to_string(page).unwrap())
        .collect();
    for field in fields {
        assert!(text.contains(&format!("`{field}`")), "the reference does not have `{field}`");
    }
}

/// Checks that the program accepts a command line. Words may be in single quotes.
pub(crate) fn assert_command_line_parses(line: &str) {
    let parts = line.split('\'').enumerate();
    let words = parts.flat_map(|(at, part)| if at % 2 == 1 { vec![part] } else { part.split_whitespace().collect() });
    if let Err(error) = crate::program::command_line::<crate::ProgramVerb>("zk2kraft").try_get_matches_from(words) {
        panic!("{line}\n{error}");
    }
}
