//! Rust and the scripts agree on the names of results. A wrong name would read as an empty text, or as "no".
//!
//! Both sides are taken from the sources. A part of a name that is only known at run time, such as a number, is
//! written as `*`. A name is not traced to the one script that runs before it is read: any script may emit it.

mod rust;
mod shell;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use self::rust::{RustSource, list_reading_methods};
use self::shell::ShellCalls;

/// A name, or a part of one, that is computed at run time.
const COMPUTED: &str = "*";

/// A name of a result, and where it is read or emitted.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct NameUse {
    name: String,
    file: PathBuf,
    line: usize,
}

impl NameUse {
    fn agrees_with(&self, other: &Self) -> bool {
        if self.is_path() {
            // Such a name is a file's path. It says nothing, so at least the script must be a neighbour.
            return other.is_path() && self.file.parent() == other.file.parent();
        }
        self.without_number() == other.without_number()
    }

    /// Whether the name is computed as a whole, or is that of a file in a computed folder.
    fn is_path(&self) -> bool {
        self.name.split('/').next() == Some(COMPUTED)
    }

    /// The same for `log-0` as for `log-*`.
    fn without_number(&self) -> String {
        match self.name.rsplit_once('-') {
            Some((stem, number)) if number.parse::<u32>().is_ok() => format!("{stem}-{COMPUTED}"),
            _ => self.name.clone(),
        }
    }
}

/// What the product's sources read and emit.
struct ProductSources {
    reading_methods: BTreeSet<String>,
    reads: Vec<NameUse>,
    calls: ShellCalls,
}

impl ProductSources {
    fn new() -> Self {
        let reading_methods = list_reading_methods(include_str!("../../src/machine/script.rs"));
        Self { reading_methods, reads: Vec::new(), calls: ShellCalls::default() }
    }

    /// Returns the modules that the file declares, without those for tests.
    fn add_rust(&mut self, file: &Path, text: &str) -> Vec<String> {
        let source = RustSource::parse(file, text, &self.reading_methods);
        for (line, literal) in &source.literals {
            self.calls.add_literal(file, *line, literal);
        }
        self.reads.extend(source.reads);
        source.modules
    }

    /// Adds a module, and those that it declares, whose files are in `folder`.
    fn add_module(&mut self, file: &Path, folder: &Path) {
        for module in self.add_rust(file, &fs::read_to_string(file).unwrap()) {
            let folder = folder.join(module);
            let beside = folder.with_extension("rs");
            self.add_module(&if beside.exists() { beside } else { folder.join("mod.rs") }, &folder);
        }
    }

    fn add_scripts(&mut self, folder: &Path) {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                self.add_scripts(&path);
            } else if path.extension().is_some_and(|extension| extension == "sh") {
                self.calls.add_script(&path, &fs::read_to_string(&path).unwrap());
            }
        }
    }

    /// A line for each name that only one side knows.
    fn list_mismatches(&self) -> BTreeSet<String> {
        let emitted = self.calls.list_emitted();
        let reads = Vec::from_iter(self.reads.iter().cloned().chain(self.calls.list_recalled()));
        let mut mismatches = BTreeSet::new();
        for (names, others, complaint) in
            [(&reads, &emitted, "is read, and never emitted"), (&emitted, &reads, "is emitted, and never read")]
        {
            for used in names.iter().filter(|used| !others.iter().any(|other| used.agrees_with(other))) {
                mismatches.insert(format!("{}:{}: {} {complaint}", used.file.display(), used.line, used.name));
            }
        }
        mismatches
    }
}

#[test]
fn each_name_that_rust_reads_is_emitted_by_a_script_and_the_reverse() {
    let mut sources = ProductSources::new();
    sources.add_module(Path::new("src/lib.rs"), Path::new("src"));
    sources.add_scripts(Path::new("src"));
    assert!(!sources.reads.is_empty());
    let mismatches = sources.list_mismatches();
    assert!(mismatches.is_empty(), "{mismatches:#?}");
}

#[test]
fn a_misspelt_name_is_found_however_it_is_read_or_emitted() {
    const SCRIPT: &str = r#"
# We emit nothing in a comment.
emit_file() { cat "$2" | emit "$1"; }
describe() {
    emit_file "$1" "$2"
    stat "$2" | emit "$1-rights"
}
read_state() { [ -z "$pid" ] || emit running </dev/null; describe own "$config"; date | emit "log-$number"; }
"#;
    const RUST: &str = r#"
        fn parse(output: &ScriptOutput, name: &str) { (output.bytes(name), output.text(&format!("{name}-rights"))); }
        fn read() {
            shell_command!("read_state; emit_file copy-{} {}; {{ id; }} | emit user", number, path);
            let summary = format!("log-{number}");
            let get = |name| output.nested(name);
            (output.has("running"), parse(&output, "own"), output.text(&summary), get("user"));
            vec![output.bytes(&format!("copy-{}", number))];
        }
        #[cfg(test)]
        mod tests { fn test() { output.has("only-in-tests"); } }
    "#;
    let list_mismatches = |script: &str, rust: &str| {
        let mut sources = ProductSources::new();
        sources.calls.add_script(Path::new("a.sh"), script);
        sources.add_rust(Path::new("a.rs"), rust);
        Vec::from_iter(sources.list_mismatches()).join("\n")
    };
    assert_eq!(list_mismatches(SCRIPT, RUST), "");

    for (right, wrong, expected) in [
        (r#"has("running")"#, r#"has("runing")"#, "a.rs:7: runing is read, and never emitted"),
        (r#"has("running")"#, "has(name_of(state))", "a.rs:7: * is read"),
        ("emit running", "emit runing", "a.sh:8: runing is emitted, and never read"),
        (r#"&output, "own""#, r#"&output, "onw""#, "onw-rights is read"),
        ("{name}-rights", "{name}-right", "own-right is read"),
        ("$1-rights", "$1-right", "own-rights is read"),
        ("log-{number}", "logs-{number}", "logs-* is read"),
        (r#"get("user")"#, r#"get("users")"#, "users is read"),
        ("emit user", "emit users", "user is read"),
        (r#"format!("copy-{}""#, r#"format!("kopy-{}""#, "kopy-* is read"),
    ] {
        let found = list_mismatches(&SCRIPT.replace(right, wrong), &RUST.replace(right, wrong));
        assert!(found.contains(expected), "{wrong}: {found}");
    }
}
