//! `zk2kraft tool restore`: puts parts of a backup back into ZooKeeper.

use std::path::PathBuf;

use offline::restore::{RestoreRequest, plan_restoration, restore};
use store_zk::backup::{RestorePlan, SkipReason, SkippedZnode};
use terminal::{Shell, VerbOutcome, VerbResult};
use zk_session::ZkOp;

use crate::cli::ZooKeeperArgs;

#[derive(clap::Args)]
pub struct RestoreArgs {
    #[command(flatten)]
    zookeeper: ZooKeeperArgs,

    /// A file written by `backup`
    #[arg(long, value_name = "FILE")]
    from: PathBuf,

    /// What to put back, with everything below it, for example /config/users/alice; / for everything. An existing znode
    /// is replaced only if you give its exact path
    #[arg(value_name = "PATH", required = true)]
    paths: Vec<String>,

    /// Print what would be written, and write nothing
    #[arg(long)]
    dry_run: bool,

    /// Write even if brokers are alive; they may not notice before they are restarted
    #[arg(long)]
    despite_brokers: bool,
}

pub(crate) async fn run(args: RestoreArgs, shell: &Shell) -> VerbResult {
    let zookeeper = args.zookeeper.open(shell)?;
    let request = RestoreRequest { backup_file: args.from, paths: args.paths, despite_brokers: args.despite_brokers };
    let plan = plan_restoration(&request, &zookeeper).await?;
    let outcome = conclude(&plan, args.dry_run);
    if !args.dry_run {
        restore(plan, &zookeeper).await?;
    }
    Ok(outcome)
}

/// Describes a plan: what was written or, in a dry run, what would be.
fn conclude(plan: &RestorePlan, dry_run: bool) -> VerbOutcome {
    let RestorePlan { ops, warnings, left } = plan;
    let written: Vec<_> = ops.iter().map(describe_write).collect();

    let mut outcome = VerbOutcome::done();
    for line in &written {
        outcome = outcome.add_line(format!("  {line}"));
    }
    for SkippedZnode { path, why } in left {
        outcome = outcome.add_line(format!("  left as it is: {path}, {}", explain_skip_reason(*why)));
    }
    // The warnings come last, so that they are not lost above hundreds of lines.
    for warning in warnings {
        outcome = outcome.add_line(format!("warning: {warning}"));
    }

    let existing = left.iter().filter(|znode| znode.why == SkipReason::AlreadyExists);
    let replaceable: Vec<_> = existing.map(|znode| znode.path.clone()).collect();
    if let Some(first) = replaceable.first() {
        outcome = outcome.add_line(format!(
            "{} existing znodes that differ from the backup stay as they are: to replace one, give its exact path, for example {first}",
            replaceable.len()
        ));
    }

    let done = if dry_run { "would be written; nothing was" } else { "were written" };
    outcome
        .add_line(format!("{} znodes {done}", written.len()))
        .field("dry_run", dry_run)
        .field("written", written)
        .field("warnings", warnings)
        .field("left", left.iter().map(|znode| &znode.path).collect::<Vec<_>>())
        .field("replaced_if_named", replaceable)
}

fn explain_skip_reason(why: SkipReason) -> &'static str {
    match why {
        SkipReason::AlreadyExists => "because it exists",
        SkipReason::MustNotRegress => "because it exists, and must not go back to an older value",
        SkipReason::Transient => "which was only valid at that time",
        SkipReason::TopicMismatch => "because the topic was created again, or has other partitions or brokers now",
    }
}

fn describe_write(op: &ZkOp) -> String {
    let what = if matches!(op, ZkOp::Create { .. }) { "make" } else { "set" };
    format!("{what} {}", op.path())
}

#[cfg(test)]
mod tests {
    use store_zk::backup::plan_restore;
    use znodes::backup::ZkBackup;

    use super::*;

    #[test]
    fn a_topic_that_has_grown_stays_and_what_it_would_lose_is_said() {
        const TOPIC: &str = "/brokers/topics/__consumer_offsets";
        let kept =
            ZkBackup::parse(include_str!("../../../libs/kafka/znodes/testdata/captured/kafka-3.9.2.jsonl")).unwrap();
        let mut grown = kept.clone();
        let znode = grown.znodes.get_mut(TOPIC).unwrap();
        let text = std::str::from_utf8(&znode.data).unwrap().replace(r#""2":[2]"#, r#""2":[2],"3":[0]"#);
        znode.data = text.into();
        let said = |path: &str| {
            let outcome = conclude(&plan_restore(&kept, &grown, &[path.to_owned()]), true);
            (outcome.text().join("\n"), outcome.into_fields().unwrap())
        };
        let (text, fields) = said("/");
        assert!(text.contains(&format!("left as it is: {TOPIC}, because it exists")), "{text}");
        assert!(
            text.contains(&format!("give its exact path, for example {TOPIC}\n0 znodes would be written")),
            "{text}"
        );
        assert_eq!(fields["replaced_if_named"], serde_json::json!([TOPIC]));
        let (text, fields) = said(TOPIC);
        assert!(
            text.contains(&format!("set {TOPIC}\nwarning: topic __consumer_offsets loses the partitions")),
            "{text}"
        );
        assert_eq!(fields["warnings"].as_array().unwrap().len(), 1);
    }
}
