//! `zk2kraft controller listen`: holds a controller's ports for a while, so that `check` can test the firewalls before any controller exists.

use std::net::TcpListener;
use std::time::Duration;

use diagnostics::Failure;
use terminal::{Shell, VerbOutcome, VerbResult};

/// The verb ends by itself after this time, in case `check` is killed before it can stop it.
const LISTENS_FOR: Duration = Duration::from_secs(300);

#[derive(clap::Args)]
pub struct ListenArgs {
    /// Where to listen
    #[arg(value_name = "HOST:PORT", required = true)]
    addresses: Vec<String>,
}

pub(crate) async fn run(args: ListenArgs, shell: &Shell) -> VerbResult {
    let bind = |address| {
        TcpListener::bind(address)
            .map_err(|error| Failure::failed(format!("can't listen at {address}")).because(&error))
    };
    for listener in args.addresses.iter().map(bind).collect::<Result<Vec<_>, _>>()? {
        // Each connection is closed at once, and nothing is read from it.
        std::thread::spawn(move || {
            for connection in listener.incoming() {
                drop(connection);
            }
        });
    }
    shell.print_line("listening");
    tokio::time::sleep(LISTENS_FOR).await;
    Ok(VerbOutcome::done())
}
