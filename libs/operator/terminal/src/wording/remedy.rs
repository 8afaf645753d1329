//! The commands for what a controller advises.

use std::path::Path;

use checks::Acceptance;
use diagnostics::{NextStep, OperatorAction};
use metadata_core::foreign_text::ShellArgument as _;

/// How an operator asks for an action.
pub enum ActionUsage {
    /// With these arguments.
    Run(String),
    /// With this flag, at any of these verbs.
    Add(&'static str, &'static [&'static str]),
    /// With this flag, at whichever verb was refused.
    Repeat(String),
}

/// What an operator types for `action`.
pub fn find_usage(action: &OperatorAction) -> ActionUsage {
    let run = |arguments: &str| ActionUsage::Run(arguments.to_owned());
    let run_on = |arguments: &str, path: &Path| ActionUsage::Run(format!("{arguments} {}", path.quoted()));
    match action {
        OperatorAction::ShowStatus => run("status"),
        OperatorAction::ShowStatusOf(path) => run_on("status --data-dir", path),
        OperatorAction::DumpLog(path) => run_on("tool dump-log", path),
        OperatorAction::TakeOver => run("step takeover"),
        OperatorAction::TakeOverWithoutBroker => run("step takeover --without-broker ID"),
        OperatorAction::AwaitBroker => run("step wait --broker ID"),
        OperatorAction::Verify => run("step verify"),
        OperatorAction::Mend => run("step verify --mend"),
        OperatorAction::Finalize => run("step finalize"),
        OperatorAction::HandOver => run("step hand-over --to RELEASE"),
        OperatorAction::CallOffHandOver => run("step hand-over --undo"),
        OperatorAction::TakeBack(path) => run_on("step hand-over --undo --data-dir", path),
        OperatorAction::HandOverLeftBehind(path) => run_on("step hand-over --left-behind --data-dir", path),
        OperatorAction::Migrate => run("migrate"),
        OperatorAction::CancelRollback => run("migrate --cancel-rollback"),
        OperatorAction::RollBack => run("rollback"),
        OperatorAction::RollBackWith(path) => run_on("rollback --data-dir", path),
        OperatorAction::PlanRollback => ActionUsage::Add("--dry-run", &["rollback"]),
        OperatorAction::Accept(all) => ActionUsage::Repeat(Acceptance::format_flag(all)),
        OperatorAction::OverruleZooKeeper => ActionUsage::Add("--overrule-zk-governed", &["step controller"]),
        OperatorAction::ServeNoBrokers => ActionUsage::Add("--unserved-brokers", &["step controller"]),
        OperatorAction::LogInAtBrokers => ActionUsage::Add("--broker-client-config FILE", &["step hand-over"]),
    }
}

/// A next step, with its command.
pub fn describe_remedy(remedy: &NextStep) -> String {
    match remedy.action.as_ref().map(find_usage) {
        None => remedy.text.clone(),
        Some(ActionUsage::Run(arguments)) => format!("{}: `zk2kraft {arguments}`", remedy.text),
        Some(ActionUsage::Repeat(flag)) => format!("{}, with {flag}", remedy.text),
        Some(ActionUsage::Add(flag, verbs)) => format!("{}: add {flag} to `{}`", remedy.text, verbs.join("` or `")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_one_word_of_the_command() {
        let remedy = NextStep::by(OperatorAction::RollBackWith("/my data".into()), "finish it");
        assert_eq!(describe_remedy(&remedy), "finish it: `zk2kraft rollback --data-dir '/my data'`");
    }
}
