//! `zk2kraft preflight`: finds what would go wrong before the migration starts.

use std::path::{Path, PathBuf};

use broker_service::channel::ChannelSecurity;
use checks::{BrokerFacts, BrokerFile, Code, ControllerFacts, Finding, Group, Procedure, Severity, check_all, grouped};
use controller::failure::Failure;
use controller::words::counted;
use controller::{describe_controllers, read_client_security};
use kafka_config::BrokerConfig;
use metadata_core::id::NodeId;
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::shell_command;

use crate::backup;
use crate::cli::{Outcome, Shell, VerbResult, ZooKeeper, ZooKeeperArgs, channel_security, unusable_file};
use crate::plan::Choices;
use crate::preflight::{Cluster, gather};

/// How many groups are shown for a code; `--json` has all findings.
const SHOWN_MAX: usize = 10;

/// The arguments of `preflight` itself; other verbs share [`Args`].
#[derive(clap::Args)]
pub struct PreflightArgs {
    #[command(flatten)]
    pub(super) checks: Args,

    /// Explain this code of a finding, for example BROKER_ABSENT, and check nothing
    #[arg(long, value_name = "CODE", exclusive = true)]
    pub(super) explain: Option<String>,
}

#[derive(clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    pub(super) zookeeper: ZooKeeperArgs,

    /// Check this file, written by `backup` or `rehearse --dump`, instead of a live ZooKeeper
    #[arg(long, value_name = "FILE")]
    pub(super) from: Option<PathBuf>,

    /// The brokers' server.properties, to check their settings too, for example brokers/*.properties
    #[arg(long, value_name = "FILE", num_args = 1..)]
    broker_config: Vec<PathBuf>,

    #[command(flatten)]
    way: WayArgs,

    /// The ids that the controllers will have, unless their file has them; no broker may have one of them
    #[arg(long, value_name = "ID,..", value_delimiter = ',', default_values_t = [3000, 3001, 3002])]
    node_ids: Vec<i32>,

    /// The metadata version that the migration will start with, unless the controllers' file has it
    #[arg(long, value_name = "VERSION", default_value_t = MetadataVersion::LATEST_PRODUCTION)]
    metadata_version: MetadataVersion,
}

/// How to ask brokers for their settings, and what to check them for.
#[derive(clap::Args)]
pub(super) struct WayArgs {
    /// How to connect to brokers whose listener is not PLAINTEXT, to ask for their settings: a file with Kafka's client
    /// settings; by default the keys zk2kraft.client.* in the controllers' file
    #[arg(long, value_name = "FILE")]
    broker_client_config: Option<PathBuf>,

    /// The listener at which brokers will find the controllers, if you have chosen it; by default the brokers'
    /// inter-broker listener
    #[arg(long, value_name = "NAME")]
    inter_broker_listener: Option<String>,

    /// The brokers will get migration settings first, as in docs/migration-mode.md: leave out what matters only for
    /// brokers without them
    #[arg(long)]
    migration_mode: bool,
}

impl WayArgs {
    /// How to connect to brokers.
    ///
    /// # Errors
    /// A file can't be read or used.
    pub(super) fn security(&self, file: &ZooKeeperArgs) -> Result<ChannelSecurity, Failure> {
        match (&self.broker_client_config, &file.zookeeper_config) {
            (None, Some(path)) => read_client_security(&file.quorum()?).map_err(|error| unusable_file(path, &error)),
            (client, _) => channel_security(client.as_deref()),
        }
    }

    /// What is known of the controllers from their file, which may be unfinished or absent, and from these flags.
    ///
    /// # Errors
    /// The file can't be read, or a value in it can't be used.
    pub(super) fn controllers(&self, file: &ZooKeeperArgs) -> Result<ControllerFacts, Failure> {
        let unusable = |error| unusable_file(file.zookeeper_config.as_deref().unwrap_or(Path::new("")), &error);
        let mut facts = describe_controllers(&file.quorum()?).map_err(unusable)?;
        if let Some(name) = &self.inter_broker_listener {
            facts.inter_broker_listener = Some(name.to_uppercase());
        }
        if self.migration_mode || file.from_file.as_ref().is_some_and(|it| it.0.brokers.migration_mode) {
            facts.procedure = Procedure::MigrationMode;
        }
        let missing = file.from_file.iter().flat_map(|it| &it.1);
        facts.missing_files = missing.map(|(name, how)| (format!("secrets/{name}"), how.clone())).collect();
        Ok(facts)
    }
}

impl Args {
    pub(super) fn metadata_version(&self) -> MetadataVersion {
        self.metadata_version
    }

    pub(super) fn migration_mode(&self) -> bool {
        self.way.migration_mode
    }

    pub(super) fn node_ids(&self) -> &[i32] {
        &self.node_ids
    }

    /// What a plan has to know of these flags.
    ///
    /// # Errors
    /// The controllers' file can't be read.
    pub(super) fn choices(&self) -> Result<Choices, Failure> {
        let controllers = self.way.controllers(&self.zookeeper)?;
        Ok(Choices {
            file: self.zookeeper.from_file.as_ref().map(|it| it.0.clone()),
            inter_broker_listener: controllers.inter_broker_listener,
            migration_mode: controllers.procedure == Procedure::MigrationMode,
            files_flags: self.broker_config.iter().map(|file| shell_command!(" --broker-config {}", file)).collect(),
            ..Choices::default()
        })
    }

    /// The ZooKeeper, if the flags name a live one.
    pub(super) fn zookeeper(&self, shell: &Shell) -> Result<Option<ZooKeeper>, Failure> {
        self.zookeeper.named(shell)
    }

    /// The brokers' files, by name.
    ///
    /// # Errors
    /// One can't be read.
    pub(super) fn configs(&self) -> Result<Vec<BrokerFile>, Failure> {
        let unusable = |error| Failure::failed("a broker's configuration can't be used").because(&error);
        let read = |file: &PathBuf| {
            Ok(BrokerFile { name: file.display().to_string(), config: BrokerConfig::read(file).map_err(unusable)? })
        };
        self.broker_config.iter().map(read).collect()
    }
}

/// What was looked at, and what was found.
pub(super) struct Examined {
    pub(super) zookeeper: ZooKeeper,
    pub(super) cluster: Cluster,
    pub(super) findings: Vec<Finding>,
}

pub(super) async fn examine(args: &Args, shell: &Shell) -> Result<Examined, Failure> {
    let zookeeper = backup::live_or_kept(&args.zookeeper, args.from.as_deref(), shell)?;
    let mut controllers = args.way.controllers(&args.zookeeper)?;
    if controllers.ids.is_empty() {
        controllers.ids = args.node_ids.iter().copied().map(NodeId).collect();
    }
    controllers.metadata_version = args.zookeeper.quorum()?.metadata_version.unwrap_or(args.metadata_version);
    let cluster = gather(&zookeeper, &controllers, args.configs()?, &args.way.security(&args.zookeeper)?).await?;
    Ok(Examined { findings: check_all(&cluster.facts), zookeeper, cluster })
}

fn explain_code(asked: &str) -> VerbResult {
    let Some(code) = Code::ALL.iter().find(|code| code.name().eq_ignore_ascii_case(asked)) else {
        let codes: Vec<_> = Code::ALL.iter().map(|code| code.name()).collect();
        return Err(
            Failure::usage(format!("there is no finding {asked}")).next(format!("the codes are {}", codes.join(", ")))
        );
    };
    let (name, severity, meaning) = (code.name(), code.severity().name(), code.meaning());
    let outcome = Outcome::done().field("code", name).field("severity", severity).field("meaning", meaning);
    Ok(outcome.say(format!("{name}, a {severity}: {meaning}")))
}

/// What a verdict has to add if it does not hold for all brokers.
pub(super) fn mention_unasked_brokers(BrokerFacts { not_asked, running, .. }: &BrokerFacts) -> Option<String> {
    let (unasked, all) = (not_asked.len(), counted(running.len(), "broker"));
    (unasked > 0).then(|| format!("{unasked} of {all} could not be asked for their settings, which may hold blockers"))
}

pub(crate) async fn run(PreflightArgs { explain, checks: args }: PreflightArgs, shell: &Shell) -> VerbResult {
    if let Some(code) = &explain {
        return explain_code(code);
    }
    let Examined { cluster, findings, .. } = examine(&args, shell).await?;
    let groups = grouped(&findings);
    let blockers = findings.iter().filter(|finding| finding.severity == Severity::Blocker).count();
    let partitions = cluster.facts.image.as_ref().map(|image| image.topics().partition_count());
    let seen = &cluster.summary;
    let size = partitions.map(|partitions| format!(", {}", counted(partitions, "partition"))).unwrap_or_default();
    let summary = format!(
        "cluster {} at {}, {}, {}{size}; {}",
        seen.cluster_id,
        seen.place,
        counted(cluster.facts.brokers.running.len(), "broker"),
        counted(seen.topics, "topic"),
        match mention_unasked_brokers(&cluster.facts.brokers) {
            Some(unasked) if blockers == 0 => format!("not finished: {unasked}"),
            Some(unasked) => format!("{}; {unasked}", by_severity(&groups)),
            None => by_severity(&groups),
        }
    );
    let lines = shown(&groups);
    if blockers == 0 {
        let outcome = lines.into_iter().fold(Outcome::done(), Outcome::say).say(summary);
        let outcome = outcome.field("cluster_id", &seen.cluster_id).field("partitions", partitions);
        return Ok(outcome
            .field("blockers", 0)
            .field("unasked_brokers", cluster.facts.brokers.not_asked.len())
            .field("findings", findings));
    }
    lines.iter().for_each(|line| shell.say(line));
    Err(Failure::blocked("this cluster can't be migrated yet")
        .why(summary)
        .next("fix each blocker, then run the same command again; `zk2kraft preflight --explain CODE` explains a code")
        .field("cluster_id", &seen.cluster_id)
        .field("partitions", partitions)
        .field("blockers", blockers)
        .field("unasked_brokers", cluster.facts.brokers.not_asked.len())
        .field("findings", findings))
}

/// How many causes there are of each severity, for example "1 blocker, 2 warnings, 0 notes".
pub(super) fn by_severity(groups: &[Group<'_>]) -> String {
    let counted = [Severity::Blocker, Severity::Warning, Severity::Note].map(|severity| {
        let count = groups.iter().filter(|group| group.code.severity() == severity).count();
        counted(count, severity.name())
    });
    counted.join(", ")
}

/// The text of each group, but for at most [`SHOWN_MAX`] of each code.
fn shown(groups: &[Group<'_>]) -> Vec<String> {
    let of_code = groups.chunk_by(|one, next| one.code == next.code);
    let lines_of = |group: &Group<'_>| group.text().lines().map(str::to_owned).collect::<Vec<_>>();
    let lines = of_code.flat_map(|groups| {
        let more = groups.len().saturating_sub(SHOWN_MAX);
        let more = groups
            .first()
            .filter(|_| more > 0)
            .map(|group| format!("and {more} more causes of {}: --json has all", group.code.name()));
        groups.iter().take(SHOWN_MAX).flat_map(lines_of).chain(more)
    });
    lines.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_code_is_explain_code() {
        for code in Code::ALL {
            explain_code(&code.name().to_lowercase()).unwrap_or_else(|_| panic!("{}", code.name()));
        }
        assert!(explain_code("NO_SUCH").unwrap_err().steps()[0].contains("BROKER_ABSENT"));
    }
}
