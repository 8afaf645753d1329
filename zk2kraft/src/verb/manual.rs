//! What a package installs beside the program: completions for shells, and the manual page. Both are generated from the
//! command line.

use std::io::{self, Write as _};

use clap::Command;
use clap_complete::Shell as ShellKind;
use clap_mangen::Man;
use clap_mangen::roff::{Roff, bold, roman};
use diagnostics::Failure;
use terminal::{VerbOutcome, VerbResult};

use super::ProgramVerb;
use super::help::{DOCUMENTS, examples};
use crate::program::{VerbSet as _, all_verbs, command_line};

/// The name under which the program is installed.
const NAME: &str = "zk2kraft";

#[derive(clap::Args)]
pub struct CompletionsArgs {
    /// The shell to print completions for
    shell: ShellKind,
}

/// The command line without its hidden verbs, which the generators would offer like any other.
fn build_shown_command_line() -> Command {
    let whole = command_line::<ProgramVerb>(NAME);
    let shown_verbs = whole.get_subcommands().filter(|verb| !verb.is_hide_set());
    Command::new(NAME)
        .about(ProgramVerb::ABOUT)
        .version(env!("CARGO_PKG_VERSION"))
        .after_help(whole.get_after_help().cloned().unwrap_or_default())
        .args(whole.get_arguments().cloned())
        .subcommands(shown_verbs.cloned())
        .subcommand_required(true)
        .disable_help_subcommand(true)
}

pub(crate) fn completions(args: &CompletionsArgs) -> VerbResult {
    let mut text = Vec::new();
    clap_complete::generate(args.shell, &mut build_shown_command_line(), NAME, &mut text);
    print(&text)
}

pub(crate) fn manual() -> VerbResult {
    print(&render_page().map_err(|error| Failure::failed("the manual page can't be written").because(&error))?)
}

/// There is only one page, so each verb gets a section. clap's own list of verbs would refer to a page for each.
fn render_page() -> io::Result<Vec<u8>> {
    let mut text = Vec::new();
    let command = build_shown_command_line();
    let page = Man::new(command.clone());
    page.render_title(&mut text)?;
    page.render_name_section(&mut text)?;
    page.render_synopsis_section(&mut text)?;
    page.render_options_section(&mut text)?;

    for ((words, verb), (_, example)) in all_verbs(&command).zip(examples()) {
        let about = verb.get_about().cloned().unwrap_or_default();
        section(&format!("{NAME} {}", words.join(" ")), &format!("{about}. For example:"))
            .control("IP", [])
            .text([bold(example)])
            .to_writer(&mut text)?;
        let mut options = Vec::new();
        Man::new(verb.clone()).render_options_section(&mut options)?;
        text.extend(String::from_utf8_lossy(&options).replace("\n.SH ", "\n.SS ").bytes());
    }

    section("exit status", &command.get_after_help().cloned().unwrap_or_default().to_string()).to_writer(&mut text)?;
    section("see also", DOCUMENTS).to_writer(&mut text)?;
    Ok(text)
}

fn section(heading: &str, text: &str) -> Roff {
    let mut section = Roff::new();
    section.control("SH", [heading.to_uppercase().as_str()]).text([roman(text)]);
    section
}

fn print(text: &[u8]) -> VerbResult {
    io::stdout().write_all(text).map_err(|error| Failure::failed("can't write to standard output").because(&error))?;
    Ok(VerbOutcome::printed())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_has_a_section_for_each_verb_and_refers_to_no_other_page() {
        let page = String::from_utf8(render_page().unwrap()).unwrap();
        assert_eq!(page.matches("\n.SH \"ZK2KRAFT ").count(), all_verbs(&build_shown_command_line()).count());
        assert!(!page.contains("ZK2KRAFT CONTROLLER"), "{page}");
        assert!(page.contains(".SH \"EXIT STATUS\"") && !page.contains("(1)"), "{page}");
    }

    #[test]
    fn only_the_shown_verbs_are_completed() {
        for shell in [ShellKind::Bash, ShellKind::Zsh, ShellKind::Fish] {
            let mut text = Vec::new();
            let mut command = build_shown_command_line();
            clap_complete::generate(shell, &mut command, NAME, &mut text);
            let text = String::from_utf8(text).unwrap();
            assert!(!text.contains("left-behind"), "{shell}");
            for verb in command.get_subcommands() {
                assert!(text.contains(verb.get_name()), "{shell}: {}", verb.get_name());
            }
        }
    }
}
