//! Asks the operator before a step that matters.

use std::io::{IsTerminal as _, stdin};

use diagnostics::{Failure, run_blocking};
use metadata_core::message_code::MessageCode;

use super::Shell;

/// Prints the question, and waits for the answer.
///
/// # Errors
/// `not_done`, if the answer is not `yes`, or there is no terminal.
pub async fn confirm(question: &str, not_done: &'static str, shell: &Shell) -> Result<(), Failure> {
    if !stdin().is_terminal() {
        return Err(Failure::usage(not_done).why("there is no terminal to ask for confirmation").next("add --yes"));
    }
    shell.note(question);
    shell.announce(MessageCode::Question);
    match run_blocking(not_done, || Ok(stdin().lines().next())).await? {
        Some(Ok(answer)) if answer.trim() == "yes" => Ok(()),
        _ => Err(Failure::failed(not_done).why("the answer was not yes").next("run this again when you are ready")),
    }
}
