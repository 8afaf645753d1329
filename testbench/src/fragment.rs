//! Generated parts of the documents: the text between `<!-- name -->` and `<!-- /name -->`, each on its own line.

use std::fs;
use std::path::Path;

use clap::Arg;
use controller_engine::monitoring::{MetricFamily, MetricsReading};
use diagnostics::Failure;
use kafka_config::cluster_settings::{SettingOwner, SettingRole, roles};
use zk2kraft::program::{all_verbs, command_line};

use crate::interop::{SampleConfiguration, format_client_releases, load_configurations};

/// A part of a document that is generated from code.
pub(crate) struct GeneratedFragment {
    /// The document's path, relative to the root of the repository.
    pub(crate) document: String,
    /// The name in the markers.
    pub(crate) name: &'static str,
    /// Generates the content, given the root of the repository.
    content: FragmentGenerator,
}

type FragmentGenerator = Box<dyn Fn(&Path) -> Result<String, Failure>>;

pub(crate) fn fragments() -> Vec<GeneratedFragment> {
    let fragment = |document: &str, name, content: fn(&Path) -> Result<String, Failure>| GeneratedFragment {
        document: document.to_owned(),
        name,
        content: Box::new(content),
    };
    let mut fragments = vec![
        fragment("docs/design/driver.md", "driver-table", |_| Ok(migration::driver::as_markdown())),
        fragment("docs/design/driver.md", "decision-table", |_| Ok(migration::driver::decisions_as_markdown())),
        fragment("docs/design/driver.md", "gate-table", |_| Ok(migration::gate::as_markdown())),
        fragment("docs/design/claim.md", "rollback-table", |root| table_of(root, "fencing/src/rollback.rs")),
        fragment("docs/design/claim.md", "claim-table", |root| table_of(root, "fencing/src/claim.rs")),
        fragment("testbench/CONFIGURATIONS.md", "configurations", |_| configurations()),
        fragment("docs/reference/what-changes.md", "differences", |_| Ok(crate::twin::differences_as_markdown())),
        fragment("docs/reference/clients.md", "client-releases", format_client_releases),
        fragment("docs/reference/monitoring.md", "metrics", |_| Ok(metrics())),
        fragment("docs/reference/settings.md", "decisive-settings", |_| Ok(decisive_settings())),
        fragment("docs/reference/settings.md", "topic-defaults", |_| Ok(settings_with(SettingOwner::TopicDefault))),
        fragment("docs/reference/settings.md", "kafka-4-settings", |_| Ok(settings_with(SettingOwner::Kafka4))),
        fragment("docs/reference/settings.md", "own-settings", |_| Ok(settings_with(SettingOwner::Own))),
    ];
    let program = command_line::<zk2kraft::ProgramVerb>("zk2kraft");
    let shared = flags(program.get_arguments());
    fragments.push(GeneratedFragment {
        document: "docs/reference/cli.md".to_owned(),
        name: "shared-flags",
        content: Box::new(move |_| Ok(shared.clone())),
    });
    for (words, verb) in all_verbs(&program) {
        let (page, name) = match words[..] {
            ["controller", "run"] => ("controller", "flags"),
            ["controller", page @ ("status" | "rollback")] => (page, "controller-flags"),
            _ => (verb.get_name(), "flags"),
        };
        let usage = verb.clone().bin_name(format!("zk2kraft {}", words.join(" "))).render_usage().to_string();
        let usage = usage.trim_start_matches("Usage: ").trim();
        let content = format!("```text\n{usage}\n```\n\n{}", flags(verb.get_arguments()));
        fragments.push(GeneratedFragment {
            document: format!("docs/reference/cli/{page}.md"),
            name,
            content: Box::new(move |_| Ok(content.clone())),
        });
    }
    fragments
}

/// A table of flags and arguments, with the texts of `--help`; empty if there are none.
fn flags<'a>(arguments: impl Iterator<Item = &'a Arg>) -> String {
    let shown = arguments
        .filter(|argument| !argument.is_hide_set() && !matches!(argument.get_id().as_str(), "help" | "version"));
    let row = |argument: &Arg| {
        let help = argument.get_long_help().or(argument.get_help()).map(ToString::to_string).unwrap_or_default();
        let help = help.split("\n\n").map(|part| part.trim_end_matches('.')).collect::<Vec<_>>().join(". ");
        let value = argument.get_value_names().unwrap_or_default().join(" ");
        let takes_value = argument.get_action().takes_values();
        let name = match argument.get_long() {
            Some(long) if takes_value => format!("--{long} {value}"),
            Some(long) => format!("--{long}"),
            None => value,
        };
        let default: Vec<_> = argument.get_default_values().iter().map(|value| value.to_string_lossy()).collect();
        let default = if default.is_empty() || !takes_value || argument.is_hide_default_value_set() {
            String::new()
        } else {
            format!(" ({})", default.join(", "))
        };
        format!("| `{name}` | {}{default} |\n", help.replace('|', "\\|"))
    };
    let rows: String = shown.map(row).collect();
    if rows.is_empty() { rows } else { format!("| | |\n| --- | --- |\n{rows}") }
}

fn configurations() -> Result<String, Failure> {
    let shapes = load_configurations()?;
    let row = |shape: &SampleConfiguration| {
        let what = shape.what.replace('|', "\\|");
        let source = shape.source.replace('|', "\\|");
        format!("| `{}` | {what} | {source} |\n", shape.name)
    };
    Ok(format!(
        "| | what is special | where it is in use |\n| --- | --- | --- |\n{}",
        shapes.iter().map(row).collect::<String>()
    ))
}

fn decisive_settings() -> String {
    let rows = roles().filter_map(|SettingRole { name, role, decides }| {
        let remark = match role {
            SettingOwner::Controller => "",
            SettingOwner::Hidden => "[hidden](#values-that-brokers-hide)",
            SettingOwner::Plugin => "[Java class](#policies)",
            _ => return None,
        };
        Some(format!("| `{name}` | {decides} | {remark} |\n"))
    });
    format!("| setting | what it decides | |\n| --- | --- | --- |\n{}", rows.collect::<String>())
}

fn settings_with(role: SettingOwner) -> String {
    let names: Vec<_> = roles().filter(|row| row.role == role).map(|row| format!("`{}`", row.name)).collect();
    format!("{}.\n", names.join(",\n"))
}

fn metrics() -> String {
    let row = |family: &MetricFamily| {
        let total = if family.is_counter { "_total" } else { "" };
        format!("| `{}{total}` | {} |\n", family.name, family.help)
    };
    let rows: String = MetricsReading::default().families().iter().map(row).collect();
    format!("| metric | |\n| --- | --- |\n{rows}")
}

impl GeneratedFragment {
    /// Reads the document and returns it as it is and as it should be.
    ///
    /// # Errors
    /// The error names the document, and what is wrong with it or with the source of the content.
    pub(crate) fn present_and_fresh(&self, root: &Path) -> Result<(String, String), Failure> {
        let present = read(root, &self.document)?;
        let content = (self.content)(root)?;
        let Self { document, name, .. } = self;
        let fresh = replace(&present, name, &content).ok_or_else(|| {
            Failure::failed(format!("{document} lacks the lines <!-- {name} --> and <!-- /{name} -->, in this order"))
        })?;
        Ok((present, fresh))
    }
}

/// The first table in the documentation of a source file, where it is next to the code that it describes.
fn table_of(root: &Path, source: &str) -> Result<String, Failure> {
    let text = read(root, source)?;
    let lines =
        text.lines().map(|line| line.strip_prefix("//!").or(line.strip_prefix("///")).unwrap_or_default().trim());
    let is_row = |line: &&str| line.starts_with("| ");
    let rows = lines.skip_while(|line| !is_row(line)).take_while(is_row);
    let table: String = rows.flat_map(|row| [row, "\n"]).collect();
    if table.is_empty() {
        Err(Failure::failed(format!("the documentation of {source} has no table")))
    } else {
        Ok(table)
    }
}

fn read(root: &Path, file: &str) -> Result<String, Failure> {
    fs::read_to_string(root.join(file)).map_err(|error| Failure::failed(format!("{file} can't be read: {error}")))
}

/// The text with new content between the markers; `None` if a marker is missing.
fn replace(text: &str, name: &str, content: &str) -> Option<String> {
    let (before, rest) = text.split_once(&format!("<!-- {name} -->\n"))?;
    let end = format!("<!-- /{name} -->\n");
    let (_, after) = rest.split_once(&end)?;
    Some(format!("{before}<!-- {name} -->\n{content}{end}{after}"))
}

#[cfg(test)]
mod tests {
    use testbed::repository_root;

    use super::*;

    #[test]
    fn the_documents_hold_what_the_code_says() {
        for fragment in fragments() {
            let (present, fresh) = fragment.present_and_fresh(&repository_root()).unwrap();
            let GeneratedFragment { document, name, .. } = fragment;
            assert!(present == fresh, "{name} in {document} is stale: run `cargo xtask bless`");
        }
    }

    #[test]
    fn only_what_is_between_the_markers_changes() {
        let text = "a\n<!-- t -->\nold\n<!-- /t -->\nb\n";
        assert_eq!(replace(text, "t", "new\n").unwrap(), "a\n<!-- t -->\nnew\n<!-- /t -->\nb\n");
        assert_eq!(replace(text, "t", "old\n").unwrap(), text);
        for broken in ["", "<!-- t -->\n", "<!-- /t -->\n<!-- t -->\n"] {
            assert_eq!(replace(broken, "t", "new\n"), None, "{broken:?}");
        }
    }

    #[test]
    fn a_modules_table_is_read_without_the_text_around_it() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("a.rs"), "//! Text.\n//!\n//! | a |\n//! | - |\n//! More.\n\n//! | no |\n")
            .unwrap();
        assert_eq!(table_of(folder.path(), "a.rs").unwrap(), "| a |\n| - |\n");
        fs::write(folder.path().join("b.rs"), "//! Text.\n| Self::Pattern\n").unwrap();
        assert!(table_of(folder.path(), "b.rs").unwrap_err().to_string().contains("b.rs"));
        assert!(table_of(folder.path(), "c.rs").unwrap_err().to_string().contains("c.rs"));
    }
}
