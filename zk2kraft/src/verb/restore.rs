//! `zk2kraft tool restore`: puts parts of a backup back into ZooKeeper.

use std::path::PathBuf;

use diagnostics::Failure;
use store_zk::backup::{RestorePlan, SkipReason, SkippedZnode, plan_restore};
use terminal::{Shell, VerbOutcome, VerbResult};
use zk_session::ZkOp;
use znodes::backup::ZkBackup;
use znodes::znode::controller::ControllerZnode;
use znodes::znode::path;
use znodes::znode::path::ZnodeKind;

use crate::backup;
use crate::cli::ZooKeeperArgs;

#[derive(clap::Args)]
pub struct RestoreArgs {
    #[command(flatten)]
    pub(super) zookeeper: ZooKeeperArgs,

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
    let kept = backup::open(&args.from)?;
    let zookeeper = args.zookeeper.open(shell)?;
    let present = backup::read_without_access_lists(&zookeeper).await?;
    let blocked = blockers(&kept, &present, args.despite_brokers);
    if !blocked.is_empty() {
        let failure = Failure::blocked("nothing was put back");
        return Err(blocked.into_iter().fold(failure, |failure, (reason, step)| failure.why(reason).next(step)));
    }
    let paths: Vec<_> = args.paths.iter().map(|path| format!("/{}", path.trim_matches('/'))).collect();
    if let Some(unknown) = paths.iter().find(|path| *path != "/" && !kept.znodes.contains_key(*path)) {
        return Err(Failure::failed(format!("{} has no {unknown}", args.from.display()))
            .next("look for the path in that file, which has one znode per line"));
    }
    let plan = plan_restore(&kept, &present, &paths);
    let outcome = conclude(&plan, args.dry_run);
    if !args.dry_run {
        let session = zookeeper.connector.connect().await?;
        plan.carry_out(session.as_ref()).await.map_err(|error| {
            Failure::from(error)
                .while_doing("not everything was put back")
                .next("run the same command again: it does the rest")
        })?;
        if let Err(error) = session.close().await {
            tracing::debug!("the session of a restoration was not closed: {error}");
        }
    }
    Ok(outcome)
}

/// Describes a plan: what was written or, in a dry run, what would be.
fn conclude(plan: &RestorePlan, dry_run: bool) -> VerbOutcome {
    let RestorePlan { ops, warnings, left } = plan;
    let written: Vec<_> = ops.iter().map(described).collect();
    let outcome = written.iter().fold(VerbOutcome::done(), |outcome, line| outcome.add_line(format!("  {line}")));
    let outcome = left.iter().fold(outcome, |outcome, SkippedZnode { path, why }| {
        outcome.add_line(format!("  left as it is: {path}, {}", explain_skip_reason(*why)))
    });
    // At the end, where they are seen after hundreds of lines.
    let mut outcome = warnings.iter().fold(outcome, |outcome, warning| outcome.add_line(format!("warning: {warning}")));
    let there = left.iter().filter(|left| left.why == SkipReason::AlreadyExists);
    let replaceable: Vec<_> = there.map(|left| left.path.clone()).collect();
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
        .field("left", left.iter().map(|left| &left.path).collect::<Vec<_>>())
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

fn described(op: &ZkOp) -> String {
    let what = if matches!(op, ZkOp::Create { .. }) { "make" } else { "set" };
    format!("{what} {}", op.path())
}

/// The reasons against writing, each with what to do about it.
fn blockers(kept: &ZkBackup, present: &ZkBackup, despite_brokers: bool) -> Vec<(String, &'static str)> {
    let mut reasons = Vec::new();
    if kept.origin.without_secrets {
        let reason = "the file has no secrets, because `tool rehearse --dump` wrote it: users could not authenticate";
        reasons.push((reason.to_owned(), "name a file written by `tool backup`"));
    }
    let cluster = |backup: &ZkBackup| backup.znodes.get(path::CLUSTER_ID).map(|znode| znode.data.clone());
    if let (Some(kept), Some(present)) = (cluster(kept), cluster(present))
        && kept != present
    {
        let reason = "the file belongs to another cluster: /cluster/id differs";
        reasons.push((reason.to_owned(), "check --from and --zookeeper"));
    }
    let holder = present.znodes.get(path::CONTROLLER).and_then(|znode| ControllerZnode::decode(&znode.data).ok());
    if let Some(holder) = holder.filter(ControllerZnode::is_kraft) {
        let reason = format!("KRaft controller {} is active, and its log decides what ZooKeeper contains", holder.id);
        reasons.push((
            reason,
            "make the change with Kafka's own tools; `tool verify --mend` makes ZooKeeper equal to the log",
        ));
    }
    let alive: Vec<_> = present
        .znodes
        .iter()
        .filter_map(|(path, znode)| match ZnodeKind::of(path) {
            ZnodeKind::BrokerId(id) if znode.ephemeral => Some(id),
            _ => None,
        })
        .collect();
    if !alive.is_empty() && !despite_brokers {
        reasons.push((
            format!("brokers {} are alive, and work with the metadata that they have in memory", alive.join(", ")),
            "stop the brokers first, or use Kafka's own tools; use --despite-brokers if you will restart them afterwards",
        ));
    }
    reasons
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_written_under_a_cluster_that_works_or_is_another() {
        let kept =
            ZkBackup::parse(include_str!("../../../libs/kafka/znodes/testdata/captured/kafka-3.9.2.jsonl")).unwrap();
        let stopped = ZkBackup {
            znodes: kept
                .znodes
                .iter()
                .filter(|(_, it)| !it.ephemeral)
                .map(|(path, it)| (path.clone(), it.clone()))
                .collect(),
            ..kept.clone()
        };
        assert_eq!(blockers(&kept, &stopped, false), []);
        assert_eq!(blockers(&kept, &kept, true), []);
        assert!(blockers(&kept, &kept, false)[0].0.contains("are alive"));
        let told = |backup: ZkBackup| blockers(&kept, &backup, true).remove(0).0;
        let mut governed = kept.clone();
        governed.znodes.get_mut(path::CONTROLLER).unwrap().data =
            r#"{"version":2,"brokerid":3000,"timestamp":"1","kraftControllerEpoch":4}"#.into();
        assert!(told(governed).contains("KRaft controller 3000"));
        let mut other = kept.clone();
        other.znodes.get_mut(path::CLUSTER_ID).unwrap().data = r#"{"version":"1","id":"x"}"#.into();
        assert!(told(other).contains("another cluster"));
        assert!(blockers(&kept.clone().without_secrets(), &stopped, false)[0].0.contains("no secrets"));
    }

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
