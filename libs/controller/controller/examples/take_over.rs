//! Is the controller of a live cluster until Ctrl-C, and then gives the role back: `take_over controller.properties`.
#![expect(clippy::print_stdout, reason = "it prints for people")]

use std::error::Error;

use controller::{Controller, ControllerConfig, RollbackOrder, TakeoverRequest};
use tokio::signal::unix::{SignalKind, signal};

#[tokio::main]
async fn main() {
    if let Err(error) = govern().await {
        eprintln!("{error:#}");
        std::process::exit(1);
    }
}

async fn govern() -> Result<(), Box<dyn Error>> {
    let file = std::env::args().nth(1).ok_or("usage: take_over FILE")?;
    let controller = Controller::run(ControllerConfig::read(file.as_ref())?).await?;

    // From here on a signal must not kill the process, because the brokers would have no controller.
    let mut ctrl_c = signal(SignalKind::interrupt())?;
    let mut sigterm = signal(SignalKind::terminate())?;
    let takeover = controller.take_over(TakeoverRequest::default()).await?;
    let topics = controller.image().topics().len();
    println!("in charge of brokers {:?} and {topics} topics; Ctrl-C gives the role back", takeover.brokers);

    loop {
        tokio::select! {
            end = controller.wait_for_end() => break println!("ended: {:?}", end?),
            _ = sigterm.recv() => break println!("stopping: the brokers have no controller until the next start"),
            _ = ctrl_c.recv() => match controller.roll_back(RollbackOrder::default()).await {
                Ok(rollback) => match rollback.elected {
                    Some(broker) => break println!("broker {broker} is the controller again"),
                    None => break println!("the role is free, but no broker has taken it yet"),
                },
                // The brokers still depend on this controller, so it keeps running.
                Err(refusal) => eprintln!("{refusal:#}"),
            },
        }
    }
    controller.stop().await?;
    Ok(())
}
