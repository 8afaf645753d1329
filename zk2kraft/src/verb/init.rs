//! `zk2kraft init`: asks the cluster how it is set up, and writes `zk2kraft.toml`.

use std::collections::BTreeMap;

use deployment::setup::{FILE_NAME, MigrationFile, MigrationFolder};
use diagnostics::{Failure, counted};
use preflight::{SetupOrigin, SetupRequest, WrittenSetup, write_setup};
use terminal::{InterruptSignal, Shell, VerbOutcome, VerbResult, confirm};

#[derive(clap::Args)]
pub struct InitArgs {
    /// The machine of any one running broker, whose configuration is read
    #[arg(long, value_name = "HOST", required_unless_present = "statefulset")]
    broker: Option<String>,

    /// The machines of the controllers, usually three, by the names that brokers and clients reach them at
    #[arg(long, value_name = "HOST,..", value_delimiter = ',', required_unless_present = "statefulset")]
    controllers: Vec<String>,

    /// The folder on all machines with the release of Kafka that the cluster will run
    #[arg(long, value_name = "DIR", required_unless_present = "statefulset")]
    kafka: Option<String>,

    /// In place of those three: the brokers' StatefulSet, which is reached with kubectl
    #[arg(long, value_name = "NAMESPACE/NAME", requires = "image", conflicts_with_all = ["broker", "controllers", "kafka", "java", "reach", "broker_config", "migration_mode", "restarts_by_operator"])]
    statefulset: Option<String>,

    /// With --statefulset: the image of Kafka 4 that brokers and controllers will run
    #[arg(long, value_name = "IMAGE", requires = "statefulset")]
    image: Option<String>,

    /// The folder on all machines with the Java for that release; by default one is looked for on each
    #[arg(long, value_name = "DIR")]
    java: Option<String>,

    /// How to run a command as root on the machine {host}, without a password
    #[arg(long, value_name = "COMMAND", default_value = "ssh {host} sudo")]
    reach: String,

    /// The path of the broker's file there, if several brokers run on that machine, or none
    #[arg(long, value_name = "FILE")]
    broker_config: Option<String>,

    /// Where the controllers reach ZooKeeper, if not where the brokers do, as with an observer for Kerberos
    #[arg(long, value_name = "HOST:PORT[,..][/chroot]")]
    zookeeper: Option<String>,

    /// The brokers will get migration settings first, as in docs/guides/migration-mode.md
    #[arg(long)]
    migration_mode: bool,

    /// Don't ask whether the machines that the brokers have registered are yours
    #[arg(long)]
    yes: bool,

    /// Never change a machine: `migrate` and `rollback` write the files into this folder, and tell you what to do
    #[arg(long)]
    restarts_by_operator: bool,
}

pub(crate) async fn run(args: InitArgs, shell: &Shell) -> VerbResult {
    let has_pods = args.statefulset.is_some();
    let request = SetupRequest {
        broker: args.broker.unwrap_or_default(),
        controllers: args.controllers,
        kafka: args.kafka.unwrap_or_default(),
        reach: args.reach,
        statefulset: args.statefulset.zip(args.image),
        java: args.java,
        broker_config: args.broker_config,
        zookeeper: args.zookeeper,
        migration_mode: args.migration_mode,
        restarts_by_operator: args.restarts_by_operator,
    };

    let ask = async |file: &MigrationFile, origin: &SetupOrigin| {
        // The operator has named the pods of a StatefulSet, so those need no confirmation.
        let mut is_confirmed = args.yes || has_pods;
        if let SetupOrigin::Controllers { orders } = origin {
            print_recovered_settings(file, orders, shell);
            // Recovered lines that run a command or open a file must be confirmed, even for pods.
            if !orders.is_empty() {
                is_confirmed = args.yes;
            }
        }
        confirm_machines(&file.brokers.hosts, is_confirmed, shell).await
    };

    let folder = MigrationFolder::open_current()?;
    let written = InterruptSignal::listen()?.run_unless_requested(write_setup(request, &folder, ask)).await?;
    Ok(conclude(&written))
}

/// Says that the settings come from the controllers' machines, and lists the lines among them that need the operator's review.
fn print_recovered_settings(file: &MigrationFile, risky_lines: &[String], shell: &Shell) {
    shell.print_line(format_args!(
        "a migration of cluster {} to {} has begun, so its settings are taken from the controllers' machines",
        file.cluster, file.brokers.release
    ));
    if !risky_lines.is_empty() {
        shell.print_line("these lines of those settings run a command, or may open a file on this machine:");
    }
    for line in risky_lines {
        shell.print_line(format_args!("  {line}"));
    }
}

async fn confirm_machines(hosts: &BTreeMap<i32, String>, is_confirmed: bool, shell: &Shell) -> Result<(), Failure> {
    let machines: Vec<_> = hosts.iter().map(|(id, host)| format!("{id} on {host}")).collect();
    shell.print_line(format_args!("`migrate` will send passwords to these brokers' machines: {}", machines.join(", ")));
    if is_confirmed {
        return Ok(());
    }
    let answer = confirm("Type yes if they are all yours:", "zk2kraft.toml was not written", shell).await;
    answer.map_err(|failure| failure.next("if one is not yours, find out who has written its znode in /brokers/ids"))
}

fn conclude(written: &WrittenSetup) -> VerbOutcome {
    let WrittenSetup { file, origin, notes, missing } = written;
    let mut outcome = match origin {
        SetupOrigin::Brokers { config_location, asked, running } => VerbOutcome::done()
            .add_line(format!("read {config_location}, and asked {asked} of {}", counted(running, "broker")))
            .add_line(format!("wrote {FILE_NAME} and secrets/ for cluster {}; keep a copy of both", file.cluster))
            .field("brokers_asked", asked),
        SetupOrigin::Controllers { .. } => {
            VerbOutcome::done().add_line(format!("rebuilt {FILE_NAME} and secrets/; keep a copy of both"))
        }
    };
    for note in notes {
        outcome = outcome.add_line(format!("note: {note}"));
    }
    for line in written.describe_missing() {
        outcome = outcome.add_line(format!("missing: {line}"));
    }
    let next = match origin {
        SetupOrigin::Controllers { .. } => "next: zk2kraft status",
        SetupOrigin::Brokers { .. } if missing.is_empty() => "next: zk2kraft check",
        SetupOrigin::Brokers { .. } => "next: add what is missing, then run zk2kraft check",
    };
    outcome
        .add_line(next)
        .field("cluster_id", &file.cluster)
        .field("broker_hosts", &file.brokers.hosts)
        .field("notes", notes)
        .field("missing", missing)
}
