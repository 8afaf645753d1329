//! For verbs that work on the data directory of one controller on this machine.

use std::path::Path;

use controller_engine::ControllerOptions;
use data_directory::data_dir::DataDir;
use diagnostics::Failure;
use terminal::Shell;

use crate::cli::ZooKeeperArgs;

/// Opens the data directory that a verb was given.
pub(super) fn open(data_dir: &Path) -> Result<DataDir, Failure> {
    DataDir::read(data_dir)?.ok_or_else(|| {
        Failure::failed(format!("{} is not a data directory", data_dir.display()))
            .why("it has no meta.properties")
            .next("give --data-dir what the controller's file has as log.dirs, such as /var/lib/kafka-controller/3000")
    })
}

/// The options for working without a controller. Flags must name the ZooKeeper, because nothing runs that knows it.
pub(super) fn build_options(
    args: &ZooKeeperArgs,
    data_dir: &Path,
    shell: &Shell,
) -> Result<ControllerOptions, Failure> {
    let zookeeper = args.open(shell).map_err(|failure| {
        failure.while_doing(format!("no controller runs in {}, so the ZooKeeper must be named", data_dir.display()))
    })?;
    Ok(ControllerOptions::new(zookeeper.connector, zookeeper.settings))
}
