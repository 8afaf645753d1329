//! `zk2kraft check`: finds what would go wrong before the migration starts.

use std::path::{Path, PathBuf};

use checks::{ClientInventory, Code};
use deployment::setup::MigrationSetup;
use diagnostics::Failure;
use planning::report::page;
use rollout::RolloutOptions;
use terminal::wording::counted;
use terminal::{InterruptSignal, Shell, VerbOutcome, VerbResult};

use super::output::OutputTarget;
use super::report::{NightArgs, build_pre_migration_report};
use crate::cli::ZooKeeperArgs;
use crate::installation::report_remains;
use crate::ports::MachinePorts;
use crate::preflight::{CheckArgs, CheckSummary, format_inventory, save_remedies};

/// Where the plan is written beside `zk2kraft.toml`.
const PLAN: &str = "plan.html";

#[derive(clap::Args)]
pub struct CheckVerbArgs {
    #[command(flatten)]
    pub(super) checks: CheckArgs,
    /// Rehearse the migration in memory too, and write the plan into this HTML file. With zk2kraft.toml that is done
    /// anyway, into plan.html
    #[arg(long, value_name = "FILE")]
    plan: Option<PathBuf>,
    /// Whether the plan gets a rehearsal; by default up to 100,000 partitions, because above that it takes minutes
    #[arg(long, value_name = "BOOL")]
    rehearse: Option<bool>,
    #[command(flatten)]
    night: NightArgs,
    /// Explain this code of a finding, for example BROKER_ABSENT, and check nothing
    #[arg(long, value_name = "CODE", exclusive = true)]
    pub(super) explain: Option<String>,
}

fn explain_code(asked: &str) -> VerbResult {
    let Some(code) = Code::ALL.iter().find(|code| code.name().eq_ignore_ascii_case(asked)) else {
        let codes: Vec<_> = Code::ALL.iter().map(|code| code.name()).collect();
        return Err(
            Failure::usage(format!("there is no finding {asked}")).next(format!("the codes are {}", codes.join(", ")))
        );
    };
    let (name, severity, meaning) = (code.name(), code.severity().name(), code.meaning());
    let outcome = VerbOutcome::done().field("code", name).field("severity", severity).field("meaning", meaning);
    let thing = Code::ACCEPTABLE.iter().find(|(it, _)| it == code).map(|(_, thing)| thing);
    let acceptance = thing.map(|thing| format!(". `--accept {name}:{thing}` accepts it")).unwrap_or_default();
    Ok(outcome.add_line(format!("{name}, a {severity}: {meaning}{acceptance}")))
}

pub(crate) async fn run(args: CheckVerbArgs, shell: &Shell) -> VerbResult {
    match &args.explain {
        Some(code) => explain_code(code),
        None => InterruptSignal::listen()?.run_unless_requested(check_before_or_after(args, shell)).await,
    }
}

/// After the migration ZooKeeper may be gone, so the controllers' machines are asked first.
async fn check_before_or_after(mut args: CheckVerbArgs, shell: &Shell) -> VerbResult {
    if args.checks.from.is_none()
        && !args.checks.zookeeper.is_named()
        && let Some(setup) = MigrationSetup::find()?.map(|it| args.checks.accept.add_to(it))
    {
        let ports = MachinePorts::new(&setup, InterruptSignal::never(), shell);
        let rollout = ports.begin(RolloutOptions::default());
        if rollout.survey_controllers().await.can_be_undone() == Some(false) {
            let survey = rollout.survey().await;
            rollout.describe(&survey).iter().for_each(|line| shell.print_line(line));
            survey.require_controller()?;
            survey.require_brokers_in_kraft_mode()?;
            return report_remains(&setup, shell).await;
        }
        args.checks.zookeeper = ZooKeeperArgs::of_setup(&setup).await?;
    }
    check(&args, shell).await
}

async fn check(args: &CheckVerbArgs, shell: &Shell) -> VerbResult {
    let has_setup = args.checks.zookeeper.setup.is_some();
    let output = args
        .plan
        .as_deref()
        .or(has_setup.then_some(Path::new(PLAN)))
        .map(|to| OutputTarget::begin(to, shell))
        .transpose()?;
    let examined = args.checks.examine(shell).await?;
    let (verdict, cluster) = (CheckSummary::of(&examined), &examined.cluster);
    let clients = ClientInventory::of(&cluster.facts);
    examined
        .changes
        .iter()
        .chain(&format_inventory(&clients))
        .chain(&verdict.lines)
        .chain(&save_remedies(&examined.findings))
        .for_each(|line| shell.print_line(line));
    if verdict.notes > 0 {
        let place = if output.is_some() { "see the plan" } else { "--plan FILE writes a page with all findings" };
        shell.print_line(format_args!("{} with nothing to decide: {place}", counted(verdict.notes, "note")));
    }
    let mut outcome = VerbOutcome::done()
        .field("cluster_id", &cluster.summary.cluster_id)
        .field("partitions", cluster.facts.image.as_ref().map(|image| image.topics().partition_count()))
        .field("blockers", verdict.blockers)
        .field("unasked_brokers", cluster.facts.brokers.query_failures.len())
        .field("findings", &examined.findings)
        .field("clients", &clients)
        .field("changes", &examined.changes)
        .field("deferred", &examined.deferred);
    if let Some(output) = output {
        let rehearses = args.rehearse.unwrap_or(!examined.is_large()) && verdict.blockers == 0;
        let report = build_pre_migration_report(&args.checks, &args.night, &examined, rehearses, shell).await?;
        let written = format!("the plan is {output}");
        output.write(&page(&report), VerbOutcome::done(), shell)?;
        match &report.rehearsal {
            Some(rehearsal) if rehearsal.divergent > 0 => {
                return Err(Failure::divergent(format!(
                    "{} znodes differ from what they should be in the rehearsal",
                    rehearsal.divergent
                ))
                .next("this is a bug: report it, with a file written by `zk2kraft tool rehearse --dump FILE`"));
            }
            Some(_) => shell
                .print_line("the migration and the way back were rehearsed on a copy in memory, and nothing was lost"),
            None if verdict.blockers == 0 => {
                shell.print_line("the migration was not rehearsed: --rehearse true does that")
            }
            None => {}
        }
        shell.print_line(written);
        outcome = outcome.field("plan", &report.plan);
    }
    if let Err(failure) = verdict.refuse_blockers() {
        return Err(failure.fields(outcome.into_fields().unwrap_or_default()));
    }
    let next = match has_setup {
        true => "next: zk2kraft migrate --trial; or without --trial, when the time has come",
        false => {
            "no machine was looked at, so clients that Kafka 4 refuses were not looked for: after `zk2kraft init`, `check` does both"
        }
    };
    Ok(outcome.add_line(verdict.summary).add_line(next))
}

#[cfg(test)]
mod tests {
    use terminal::wording::FailureText as _;

    use super::*;

    #[test]
    fn every_code_is_explained() {
        for code in Code::ALL {
            explain_code(&code.name().to_lowercase()).unwrap_or_else(|_| panic!("{}", code.name()));
        }
        assert!(explain_code("NO_SUCH").unwrap_err().steps()[0].contains("BROKER_ABSENT"));
    }
}
