//! `cargo xtask bless`: regenerates the files that tests compare with. Review the diff before you commit it.

use std::fs;

use diagnostics::Failure;
use terminal::{VerbOutcome, VerbResult};
use testbed::repository_root;

use crate::fragment::fragments;

#[derive(clap::Args)]
pub(crate) struct BlessArgs {
    /// Write nothing; fail if a file is out of date
    #[arg(long)]
    check: bool,
}

pub(crate) fn run(args: &BlessArgs) -> VerbResult {
    let root = repository_root();
    let mut outcome = VerbOutcome::done();
    let mut written = Vec::new();
    for fragment in fragments() {
        let (present, fresh) = fragment.present_and_fresh(&root)?;
        let name = format!("{} in {}", fragment.name, fragment.document);
        if present == fresh {
            outcome = outcome.add_line(format!("{name} is up to date"));
            continue;
        }
        if args.check {
            return Err(Failure::failed(format!("{name} is out of date")).next("run `cargo xtask bless`"));
        }
        let file = root.join(&fragment.document);
        fs::write(&file, fresh)
            .map_err(|error| Failure::failed(format!("{} can't be written", file.display())).because(&error))?;
        outcome = outcome.add_line(format!("{name} written"));
        written.push(name);
    }
    Ok(outcome.field("written", written))
}
