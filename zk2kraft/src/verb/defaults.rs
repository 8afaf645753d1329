//! Gives a verb what `zk2kraft.toml` says, unless its flags name the controllers or a ZooKeeper.

use controller::failure::Failure;

use super::{Step, Tool, Verb};
use crate::cli::ZooKeeperArgs;
use crate::fleet::ControllersArgs;
use crate::setup::{FILE_NAME, MigrationFolder, Setup};

/// The flags of a verb that the file can stand in for.
enum Target<'a> {
    Controllers(&'a mut ControllersArgs),
    ZooKeeper(&'a mut ZooKeeperArgs),
}

impl Verb {
    fn target(&mut self) -> Option<Target<'_>> {
        use Target::{Controllers, ZooKeeper};
        Some(match self {
            Self::Status(args) => Controllers(&mut args.controllers),
            Self::Rollback(args) => Controllers(&mut args.controllers),
            Self::Step(Step::Go(args)) => Controllers(&mut args.controllers),
            Self::Step(Step::Next(args)) => Controllers(&mut args.controllers),
            Self::Step(Step::Wait(args)) => Controllers(&mut args.controllers),
            Self::Step(Step::Roll(args)) => Controllers(&mut args.controllers),
            Self::Step(Step::Verify(args)) => Controllers(&mut args.controllers),
            Self::Step(Step::Finalize(args)) => Controllers(&mut args.controllers),
            Self::Step(Step::HandOver(args)) => Controllers(&mut args.controllers),
            Self::Check(args) if args.explain.is_none() && args.checks.from.is_none() => {
                ZooKeeper(&mut args.checks.zookeeper)
            }
            Self::Tool(Tool::Rehearse(args)) if args.from.is_none() => ZooKeeper(&mut args.zookeeper),
            Self::Tool(Tool::Backup(args)) => ZooKeeper(&mut args.zookeeper),
            _ => return None,
        })
    }

    /// # Errors
    /// The verb needs controllers, and nothing names them; the file can't be used; its ZooKeeper has another cluster.
    pub(super) async fn take_defaults(&mut self) -> Result<(), Failure> {
        match self.target() {
            Some(Target::Controllers(args)) if args.is_unnamed() => {
                let file = MigrationFolder::here()?.read()?.ok_or_else(|| {
                    Failure::usage("no controllers are named")
                        .next(format!("run this in the folder with {FILE_NAME}, or add --data-dir"))
                })?;
                *args = ControllersArgs::of_file(&file);
            }
            Some(Target::ZooKeeper(args)) if !args.is_named() => {
                if let Some(setup) = Setup::find()? {
                    *args = setup.zookeeper_args().await?;
                }
            }
            _ => {}
        }
        Ok(())
    }
}
