//! An operator who does what a refusal of `check` says.

use cluster::lab::{DESK, FOLDER, RolloutSite};
use cluster::{ClusterFixture as _, CommandOutput};
use diagnostics::Failure;

/// The table for the brokers of `without-units`.
const COMMANDS: &str = include_str!("commands.toml");

/// Types `check` until it passes, and counts the edits by hand. A refusal with other advice than is known here ends the
/// case.
pub(super) async fn satisfy_check(site: &RolloutSite<'_>) -> Result<(), Failure> {
    if site.cluster.layout.is_secured() {
        site.run.step("the controllers' certificates are signed");
        site.run_on(DESK, &format!("issue {FOLDER}/secrets")).await?;
    }
    let mut edits: Vec<_> = site.brokers().map(|broker| (broker, 0)).collect();
    let mut has_commands = false;
    loop {
        let output = site.attempt("check").await?;
        if output.succeeded() {
            name_exporter(site, &output).await?;
            break;
        }
        let names_zookeeper = output.was_refused() && output.mentions("zookeeper.service");
        let mut has_edited_unit = false;
        let mut adds_commands = false;
        for (broker, count) in &mut edits {
            if names_zookeeper && !broker.ask("drop-requirement").await?.is_empty() {
                site.run.step(format_args!("Requires= is removed from the unit of broker {}", broker.id));
                has_edited_unit = true;
                *count += 1;
            }
            let is_unfit = output.was_refused_with(format_args!("MACHINE_UNFIT:{}", broker.id));
            if is_unfit && output.mentions("docs/guides/machines.md") && !has_commands && !broker.has_service().await? {
                site.run.step(format_args!("broker {} gets commands in zk2kraft.toml", broker.id));
                adds_commands = true;
                *count += 1;
            }
        }
        if adds_commands {
            let insert = format!(r"sed -i '/^\[settings\]/e cat commands' {FOLDER}/zk2kraft.toml");
            site.run_on(DESK, &format!("cat >commands <<'END'\n{COMMANDS}END\n{insert}")).await?;
            has_commands = true;
        } else if !has_edited_unit {
            site.run.check("`check` passes, or has advice that helps", false, &output);
            return Err(Failure::failed("`check` has failed").why(output.to_string()));
        }
    }
    let counts: Vec<_> = edits.iter().map(|edit| edit.1).collect();
    let holds = counts.iter().all(|count| *count <= 1);
    site.run.check("`check` passes after at most one edit by hand for each broker", holds, format_args!("{counts:?}"));
    Ok(())
}

/// Writes the line that a warning proposes, if the brokers have an exporter.
pub(in crate::interop::rollout) async fn name_exporter(
    site: &RolloutSite<'_>,
    output: &CommandOutput,
) -> Result<(), Failure> {
    let screen = output.read_screen();
    let Some(checksum) =
        screen.split('"').find(|word| word.len() == 64 && word.chars().all(|character| character.is_ascii_hexdigit()))
    else {
        return Ok(());
    };
    site.run.step("the exporter is named in zk2kraft.toml");
    site.run_on(DESK, &format!("sed -i '/^first_id/i exporter = \"{checksum}\"' {FOLDER}/zk2kraft.toml"))
        .await
        .map(drop)
}
