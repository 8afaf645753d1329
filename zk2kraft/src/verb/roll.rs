//! `zk2kraft step roll`: restarts all brokers into KRaft mode.

use std::path::PathBuf;
use std::time::Duration;

use controller::failure::Failure;
use controller::roll::RollQuestion;

use crate::cli::{InterruptSignal, Shell, VerbOutcome, VerbResult, fields_of};
use crate::fleet::ControllersArgs;
use crate::roll::{BrokerAccess, BrokerRoll, RollOrder};
use crate::wording::counted;

#[derive(clap::Args)]
pub struct RollArgs {
    #[command(flatten)]
    pub(super) controllers: ControllersArgs,
    /// A command that prints a broker's present configuration file. {broker} stands for the broker's id.
    /// By default zk2kraft.toml says how brokers are read and restarted
    #[arg(long, value_name = "COMMAND", requires = "restart")]
    config: Option<String>,
    /// A command that restarts a broker in KRaft mode. It gets the new configuration file as its standard input, and
    /// ends once the broker is started
    #[arg(long, value_name = "COMMAND", requires = "config")]
    restart: Option<String>,
    /// The folder on this machine with the Kafka release that the brokers will run: have its own classes check the new configurations
    #[arg(long, value_name = "DIR")]
    kafka: Option<PathBuf>,
    /// Read and check all configurations, and restart no broker
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    restarts: RestartArgs,
}

/// Which brokers are restarted, and what is accepted.
#[derive(clap::Args)]
pub(super) struct RestartArgs {
    /// Restart only these brokers
    #[arg(long, value_name = "ID,..", value_delimiter = ',')]
    brokers: Vec<i32>,
    /// Restart up to this many brokers of one rack at the same time, if every partition can be written meanwhile
    #[arg(long, value_name = "COUNT", default_value_t = 1)]
    at_once: usize,
    /// How long a broker may take, in seconds, until it is back and everything is in sync
    #[arg(long, value_name = "SECONDS", default_value_t = 1800)]
    within: u64,
    /// Go on even if clients can't write to some partitions while a broker is down
    #[arg(long)]
    despite_partitions: bool,
    /// Go on even if brokers were started with other settings than their files have, or than the controllers have
    #[arg(long)]
    despite_differences: bool,
    /// Go on even if the listeners of restarted brokers no longer answer as before
    #[arg(long)]
    despite_listeners: bool,
    /// Go on even if a broker that was restarted earlier has lost messages of which it had the only in-sync replica,
    /// or may have
    #[arg(long)]
    despite_loss: bool,
}

impl RestartArgs {
    pub(super) fn order(self) -> RollOrder {
        let Self { brokers, at_once, within, despite_partitions, despite_differences, despite_listeners, despite_loss } =
            self;
        let question = RollQuestion {
            min_in_sync: None,
            among: brokers.into_iter().collect(),
            at_once,
            despite_partitions,
            despite_listeners,
            despite_loss,
        };
        RollOrder {
            question,
            restart_timeout: Duration::from_secs(within),
            kafka: None,
            despite_differences,
            stops_after_first_broker: false,
        }
    }
}

pub(crate) async fn run(args: RollArgs, shell: &Shell) -> VerbResult {
    let interrupt = InterruptSignal::listen()?;
    let access = match (args.config.zip(args.restart), &args.controllers.from_file) {
        (Some((config, restart)), _) => BrokerAccess::Commands { config, restart },
        (None, Some(file)) => BrokerAccess::Machines(file),
        (None, None) => {
            return Err(Failure::usage("it is not known how to restart a broker").next("add --config and --restart"));
        }
    };
    let order = RollOrder { kafka: args.kafka, ..args.restarts.order() };
    let mut roll = BrokerRoll::new(&args.controllers, access, order, &interrupt, shell);
    let ready = interrupt.run_unless_requested(roll.check()).await?;
    if args.dry_run {
        let outcome = VerbOutcome::done().field("ready", ready);
        return Ok(outcome.add_line(format!(
            "the configurations of {} are fit for KRaft mode; none was restarted",
            counted(ready, "broker")
        )));
    }
    let rolled = roll.run().await?;
    let outcome = VerbOutcome::done().fields(fields_of(&rolled));
    Ok(if rolled.remaining.is_empty() {
        outcome.add_line("every broker is in KRaft mode: run `step verify`, then `step finalize`, to end the migration")
    } else {
        outcome.add_line(format!(
            "the brokers that you named are in KRaft mode; {} still to be restarted",
            counted(rolled.remaining.len(), "other broker")
        ))
    })
}
