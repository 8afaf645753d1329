//! `zk2kraft retire`: forgets a broker that is gone for good.

use deployment::setup::{FILE_NAME, MigrationSetup};
use metadata_core::id::NodeId;
use rollout::RolloutOptions;
use terminal::{InterruptSignal, Shell, VerbOutcome, VerbResult};

use crate::ports::MachinePorts;

#[derive(clap::Args)]
pub struct RetireArgs {
    /// The broker. It must be down, and have no replicas
    #[arg(long, value_name = "ID")]
    broker: i32,
}

pub(crate) async fn run(RetireArgs { broker }: RetireArgs, shell: &Shell) -> VerbResult {
    let setup = MigrationSetup::require()?;
    let ports = MachinePorts::new(&setup, InterruptSignal::never(), shell);
    ports.begin(RolloutOptions::default()).retire_broker(NodeId(broker)).await?;
    Ok(VerbOutcome::done()
        .field("broker", broker)
        .add_line(format!("broker {broker} is retired, and no longer in {FILE_NAME}. If its machine ever comes back, don't start it on its old disks")))
}
