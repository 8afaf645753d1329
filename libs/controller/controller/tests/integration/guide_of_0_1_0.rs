//! The program of the guide in release 0.1.0, which must compile unchanged in every later one.
#![expect(dead_code, clippy::print_stdout, reason = "it is only compiled")]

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

    // From here on Ctrl-C must not kill the process, because the brokers would have no controller.
    let mut ctrl_c = signal(SignalKind::interrupt())?;
    let takeover = controller.take_over(TakeoverRequest::default()).await?;
    let topics = controller.image().topics().len();
    println!("in charge of brokers {:?} and {topics} topics; Ctrl-C gives the role back", takeover.brokers);

    tokio::select! {
        end = controller.wait_for_end() => println!("ended: {:?}", end?),
        _ = ctrl_c.recv() => {
            let rollback = controller.roll_back(RollbackOrder::default()).await?;
            let broker = rollback.elected.ok_or("the role is free, but no broker has taken it yet")?;
            println!("broker {broker} is the controller again");
        }
    }
    controller.stop().await?;
    Ok(())
}
