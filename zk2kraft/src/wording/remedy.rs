//! The commands for what a controller advises.

use std::path::Path;

use controller::failure::{Action, Remedy};
use metadata_core::foreign_text::ShellArgument as _;

/// How an operator asks for an action.
enum Usage {
    /// With these arguments.
    Run(String),
    /// With this flag, at any of these verbs.
    Add(&'static str, &'static [&'static str]),
}

fn find_usage(action: &Action) -> Usage {
    let run = |arguments: &str| Usage::Run(arguments.to_owned());
    let run_on = |arguments: &str, path: &Path| Usage::Run(format!("{arguments} {}", path.quoted()));
    match action {
        Action::ShowStatus => run("status"),
        Action::ShowStatusOf(path) => run_on("status --data-dir", path),
        Action::DumpLog(path) => run_on("tool dump-log", path),
        Action::TakeOver => run("step go"),
        Action::TakeOverWithoutBroker => run("step go --without-broker ID"),
        Action::AwaitBroker => run("step wait --broker ID"),
        Action::Mend => run("step verify --mend"),
        Action::Finalize => run("step finalize"),
        Action::HandOver => run("step hand-over --to RELEASE"),
        Action::CallOffHandOver => run("step hand-over --undo"),
        Action::TakeBack(path) => run_on("step hand-over --undo --data-dir", path),
        Action::HandOverLeftBehind(path) => run_on("step hand-over --left-behind --data-dir", path),
        Action::RollBack => run("rollback"),
        Action::RollBackWith(path) => run_on("rollback --data-dir", path),
        Action::PlanRollback => run("rollback --dry-run"),
        Action::AcceptLoss => Usage::Add("--despite-loss", &["migrate", "step roll", "step next"]),
        Action::SkipBrokers => Usage::Add("--despite-brokers", &["migrate", "step finalize", "step hand-over"]),
        Action::OverruleZooKeeper => Usage::Add("--overrule-zk-governed", &["step controller"]),
        Action::ServeNoBrokers => Usage::Add("--unserved-brokers", &["step controller"]),
        Action::LogInAtBrokers => Usage::Add("--broker-client-config FILE", &["step hand-over"]),
    }
}

/// A next step, with its command.
pub fn describe_remedy(remedy: &Remedy) -> String {
    match remedy.action.as_ref().map(find_usage) {
        None => remedy.text.clone(),
        Some(Usage::Run(arguments)) => format!("{}: `zk2kraft {arguments}`", remedy.text),
        Some(Usage::Add(flag, verbs)) => format!("{}: add {flag} to `{}`", remedy.text, verbs.join("` or `")),
    }
}

#[cfg(test)]
mod tests {
    use clap::Subcommand as _;

    use super::*;
    use crate::Verb;

    #[test]
    fn the_command_for_each_action_exists() {
        use Action::*;
        let path = || "/data".into();
        #[rustfmt::skip]
        let actions = [
            ShowStatus, ShowStatusOf(path()), DumpLog(path()), TakeOver, TakeOverWithoutBroker, AwaitBroker, Mend, Finalize, HandOver,
            CallOffHandOver, TakeBack(path()), HandOverLeftBehind(path()), RollBack, RollBackWith(path()), PlanRollback, AcceptLoss,
            SkipBrokers, OverruleZooKeeper, ServeNoBrokers, LogInAtBrokers,
        ];
        let required = |verb: &str| match verb {
            "step controller" => " FILE",
            "step hand-over" => " --to 4.4 --wait 1",
            _ => "",
        };
        for action in actions {
            let lines = match find_usage(&action) {
                Usage::Run(arguments) => vec![arguments],
                Usage::Add(flag, verbs) => {
                    verbs.iter().map(|verb| format!("{verb}{} {flag}", required(verb))).collect()
                }
            };
            for line in lines {
                let line = line.replace("ID", "1").replace("RELEASE", "4.4");
                let program = Verb::augment_subcommands(clap::Command::new("zk2kraft").no_binary_name(true));
                program.try_get_matches_from(line.split(' ')).unwrap_or_else(|error| panic!("{line}: {error}"));
            }
        }
    }

    #[test]
    fn a_path_is_one_word_of_the_command() {
        let remedy = Remedy::by(Action::RollBackWith("/my data".into()), "finish it");
        assert_eq!(describe_remedy(&remedy), "finish it: `zk2kraft rollback --data-dir '/my data'`");
    }
}
