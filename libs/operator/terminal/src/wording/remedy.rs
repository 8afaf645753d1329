//! The commands for what a controller advises.

use std::path::Path;

use checks::format_acceptances;
use diagnostics::{NextStep, OperatorAction};
use metadata_core::foreign_text::ShellArgument as _;

/// How an operator asks for an action.
pub enum ActionUsage {
    /// By running `zk2kraft` with these arguments.
    Run(String),
    /// By adding this flag to any of these verbs.
    Add(&'static str, &'static [&'static str]),
    /// By repeating the refused command with this flag.
    Repeat(String),
}

/// What an operator types for `action`.
pub fn find_usage(action: &OperatorAction) -> ActionUsage {
    let run = |arguments: &str| ActionUsage::Run(arguments.to_owned());
    let run_on = |arguments: &str, path: &Path| ActionUsage::Run(format!("{arguments} {}", path.quoted()));
    match action {
        OperatorAction::ShowStatus => run("status"),
        OperatorAction::ShowStatusOf(path) => run_on("controller status --data-dir", path),
        OperatorAction::DumpLog(path) => run_on("tool dump-log", path),
        OperatorAction::TakeOver => run("migrate --until takeover"),
        OperatorAction::CheckCluster => run("check"),
        OperatorAction::AwaitBroker => run("status --follow"),
        OperatorAction::Verify => run("tool verify"),
        OperatorAction::Repair => run("tool verify --repair"),
        OperatorAction::Finalize => run("migrate --until finalize"),
        OperatorAction::HandOver => run("migrate --until hand-over"),
        OperatorAction::CallOffHandOver => run("controller hand-over --undo --data-dir DIR"),
        OperatorAction::TakeBack(path) => run_on("controller hand-over --undo --data-dir", path),
        OperatorAction::Migrate => run("migrate"),
        OperatorAction::CancelRollback => run("migrate --cancel-rollback"),
        OperatorAction::RollBack => run("rollback"),
        OperatorAction::RollBackWith(path) => run_on("controller rollback --data-dir", path),
        OperatorAction::PlanRollback => ActionUsage::Add("--dry-run", &["rollback"]),
        OperatorAction::Accept(all) => ActionUsage::Repeat(format_acceptances(all)),
        OperatorAction::OverruleZooKeeper => ActionUsage::Add("--overrule-zk-governed", &["controller run"]),
        OperatorAction::ServeNoBrokers => ActionUsage::Add("--unserved-brokers", &["controller run"]),
        OperatorAction::LogInAtBrokers => ActionUsage::Add("--broker-client-config FILE", &["controller hand-over"]),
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
        assert_eq!(describe_remedy(&remedy), "finish it: `zk2kraft controller rollback --data-dir '/my data'`");
    }
}
