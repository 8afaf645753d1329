//! Gives a verb what `zk2kraft.toml` says, unless its flags name the controllers or a ZooKeeper.

use deployment::fleet::ControllersArgs;
use deployment::setup::{FILE_NAME, MigrationFolder, MigrationSetup};
use diagnostics::Failure;

use super::{ProgramVerb, StepVerb, ToolVerb};
use crate::cli::ZooKeeperArgs;

/// The flags of a verb that the file can stand in for.
enum DefaultableFlags<'a> {
    Controllers(&'a mut ControllersArgs),
    ZooKeeper(&'a mut ZooKeeperArgs),
}

impl ProgramVerb {
    fn target(&mut self) -> Option<DefaultableFlags<'_>> {
        use DefaultableFlags::{Controllers, ZooKeeper};
        Some(match self {
            Self::Status(args) => Controllers(&mut args.controllers),
            Self::Rollback(args) => Controllers(&mut args.controllers),
            Self::Step(StepVerb::Takeover(args)) => Controllers(&mut args.controllers),
            Self::Step(StepVerb::Next(args)) => Controllers(&mut args.controllers),
            Self::Step(StepVerb::Wait(args)) => Controllers(&mut args.controllers),

            Self::Step(StepVerb::Verify(args)) => Controllers(&mut args.controllers),
            Self::Step(StepVerb::Finalize(args)) => Controllers(&mut args.controllers),
            Self::Step(StepVerb::HandOver(args)) => Controllers(&mut args.controllers),
            Self::Tool(ToolVerb::Rehearse(args)) if args.from.is_none() => ZooKeeper(&mut args.zookeeper),
            Self::Tool(ToolVerb::Backup(args)) => ZooKeeper(&mut args.zookeeper),
            _ => return None,
        })
    }

    /// # Errors
    /// The verb needs controllers, and nothing names them; the file can't be used; its ZooKeeper has another cluster.
    pub(super) async fn take_defaults(&mut self) -> Result<(), Failure> {
        match self.target() {
            Some(DefaultableFlags::Controllers(args)) if args.is_unnamed() => {
                let file = MigrationFolder::open_current()?.read()?.ok_or_else(|| {
                    Failure::usage("no controllers are named")
                        .next(format!("run this in the folder with {FILE_NAME}, or add --data-dir"))
                })?;
                *args = ControllersArgs::of_file(&file);
            }
            Some(DefaultableFlags::ZooKeeper(args)) if !args.is_named() => {
                if let Some(setup) = MigrationSetup::find()? {
                    *args = ZooKeeperArgs::of_setup(&setup).await?;
                }
            }
            _ => {}
        }
        Ok(())
    }
}
