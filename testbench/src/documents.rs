//! Checks the documents at the root against the code.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use clap::Subcommand as _;
use testbed::{PROGRAM_NAME, reference, repository_root};
use zk2kraft::program::command_line;

use crate::dispatch::TestbenchVerb;
use crate::interop::InteropPart;

/// Each document, by name, with its text.
fn documents() -> Vec<(String, String)> {
    let root = repository_root();
    let folders = [
        "",
        "docs",
        "docs/guides",
        "docs/reference",
        "docs/reference/cli",
        "docs/design",
        "docs/evidence",
        "testbench",
    ];
    let entries = folders.into_iter().flat_map(|folder| fs::read_dir(root.join(folder)).unwrap());
    let files = entries
        .map(|entry| entry.unwrap().path())
        .filter(|file| file.extension().is_some_and(|extension| extension == "md"));
    let documents: Vec<_> =
        files.map(|file| (file.display().to_string(), fs::read_to_string(&file).unwrap())).collect();
    assert!(documents.len() >= 4, "README, ARCHITECTURE, CONTRIBUTING and CHANGELOG are there");
    documents
}

/// The words that follow `cargo xtask` and `zk2kraft` in the text.
fn verbs_named(text: &str) -> impl Iterator<Item = &str> {
    let anywhere = ["cargo xtask ", "`zk2kraft ", "    zk2kraft "].into_iter().map(move |typed| (text, typed));
    // Outside code, a line may begin with the program's name and continue as a sentence.
    let in_blocks = text.split("```").skip(1).step_by(2).map(|block| (block, "\nzk2kraft "));
    let found = anywhere.chain(in_blocks).flat_map(|(text, typed)| text.match_indices(typed).map(move |at| (text, at)));
    found.filter_map(|(text, (at, typed))| {
        let rest = text.get(at + typed.len()..)?;
        let word = rest.split(|c: char| !c.is_ascii_lowercase() && c != '-').next()?;
        (!word.is_empty() && !word.starts_with('-')).then_some(word)
    })
}

/// Files of the repository that are named between backticks: the path starts with a crate, or the file is at the root.
fn files_named(text: &str) -> impl Iterator<Item = &str> {
    let quoted = text.lines().flat_map(|line| line.split('`').skip(1).step_by(2));
    // That one is the operator's.
    quoted.filter(|word| *word != "zk2kraft.toml").filter(|word| {
        let in_a_crate = word.split_once('/').is_some_and(|(first, _)| {
            first == "libs" || !first.is_empty() && repository_root().join(first).join("Cargo.toml").exists()
        });
        in_a_crate || (!word.contains('/') && [".md", ".toml"].iter().any(|end| word.ends_with(end)))
    })
}

#[test]
fn every_verb_that_the_documents_name_exists() {
    let mut known: BTreeSet<String> =
        command_line::<TestbenchVerb>(PROGRAM_NAME).get_subcommands().map(|verb| verb.get_name().to_owned()).collect();
    // Package `xtask` checks its own verbs against that table.
    let tools = reference::read_sections().into_iter().find(|(heading, _)| heading == "Verbs").unwrap().1;
    let rows = tools.lines().filter_map(|line| line.strip_prefix("| `")?.split(['`', ' ']).next());
    known.extend(rows.map(str::to_owned));
    for (document, text) in documents() {
        for verb in verbs_named(&text) {
            assert!(known.contains(verb), "{document} names the verb {verb}, which does not exist");
        }
    }
}

#[test]
fn every_run_that_proves_a_promise_exists() {
    let read = |page| fs::read_to_string(repository_root().join(page)).unwrap();
    let text = read("testbench/PROMISES.md") + &read("docs/evidence/duties.md");
    let rows = text.lines().filter(|line| line.starts_with('|'));
    let parts = rows.flat_map(|row| row.split("`interop ").skip(1)).filter_map(|rest| rest.split('`').next());
    assert!(parts.clone().count() > 0);
    for part in parts {
        assert!(InteropPart::has_subcommand(part), "a promise or a duty names `interop {part}`, which does not exist");
    }
}

#[test]
fn the_reference_has_every_verb_and_every_flag() {
    reference::assert_verbs_are_documented::<TestbenchVerb>();
}

#[test]
fn every_file_that_the_documents_name_exists() {
    for (document, text) in documents() {
        for file in files_named(&text) {
            assert!(repository_root().join(file).exists(), "{document} names {file}, which does not exist");
        }
    }
}

/// The targets of a document's links, without those into the web.
fn links(text: &str) -> impl Iterator<Item = &str> {
    text.split("](").skip(1).filter_map(|rest| rest.split(')').next()).filter(|target| !target.contains("://"))
}

/// The anchors that GitHub and mdBook give a document's headings.
fn anchors(text: &str) -> BTreeSet<String> {
    let prose = text.split("```").step_by(2).flat_map(str::lines);
    let headings = prose.filter(|line| line.starts_with('#')).map(|line| line.trim_start_matches('#').trim());
    let keep = |character: &char| character.is_alphanumeric() || " -_".contains(*character);
    headings.map(|heading| heading.to_lowercase().chars().filter(keep).collect::<String>().replace(' ', "-")).collect()
}

#[test]
fn every_link_leads_to_a_file_and_to_a_heading_that_exist() {
    let mut broken = Vec::new();
    for (document, text) in documents() {
        for link in links(&text) {
            let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
            let file =
                if path.is_empty() { document.clone().into() } else { Path::new(&document).with_file_name(path) };
            let has_anchor = || fs::read_to_string(&file).is_ok_and(|text| anchors(&text).contains(anchor));
            broken
                .extend((!file.exists() || !anchor.is_empty() && !has_anchor()).then(|| format!("{document}: {link}")));
        }
    }
    assert_eq!(broken, Vec::<String>::new());
}

/// mdBook copies only `docs`, so such a link would work in the repository alone.
#[test]
fn no_link_leaves_the_book() {
    let docs = repository_root().join("docs");
    for (document, text) in documents() {
        let Ok(page) = Path::new(&document).strip_prefix(&docs) else { continue };
        for link in links(&text) {
            assert!(link.matches("../").count() < page.iter().count(), "{document}: {link}");
        }
    }
}

#[test]
fn every_page_is_in_the_table_of_contents() {
    let docs = repository_root().join("docs");
    let contents = fs::read_to_string(docs.join("SUMMARY.md")).unwrap();
    let listed: BTreeSet<_> = links(&contents).chain(["SUMMARY.md"]).map(|link| docs.join(link)).collect();
    for (document, _) in documents().iter().filter(|(document, _)| Path::new(document).starts_with(&docs)) {
        assert!(listed.contains(Path::new(document)), "docs/SUMMARY.md lacks {document}");
    }
}

#[test]
fn what_the_documents_name_is_found() {
    let text = "`zk2kraft status` `cargo xtask test`, cargo xtask --help, cargo xtask ci [STAGE..]\n`fencing/src/lib.rs` `a/b` `/migration` `LICENSE` `deny.toml`";
    assert_eq!(verbs_named(text).collect::<BTreeSet<_>>(), BTreeSet::from(["ci", "status", "test"]));
    assert_eq!(files_named(text).collect::<Vec<_>>(), ["fencing/src/lib.rs", "deny.toml"]);
}
