//! Gives a verb what `zk2kraft.toml` says, unless its flags name the controllers or a ZooKeeper.

use controller::failure::Failure;
use controller::look_first;

use super::Verb;
use crate::cli::{ZooKeeper, ZooKeeperArgs};
use crate::fleet::ControllersArgs;
use crate::setup::{FILE_NAME, MigrationFolder};

/// The flags of a verb that the file can stand in for.
enum Target<'a> {
    Controllers(&'a mut ControllersArgs),
    ZooKeeper(&'a mut ZooKeeperArgs),
}

impl Verb {
    fn target(&mut self) -> Option<Target<'_>> {
        use Target::{Controllers, ZooKeeper};
        Some(match self {
            Self::Go(args) => Controllers(&mut args.controllers),
            Self::Next(args) => Controllers(&mut args.controllers),
            Self::Wait(args) => Controllers(&mut args.controllers),
            Self::Roll(args) => Controllers(&mut args.controllers),
            Self::Status(args) => Controllers(&mut args.controllers),
            Self::Watch(args) => Controllers(&mut args.controllers),
            Self::Verify(args) => Controllers(&mut args.controllers),
            Self::Finalize(args) => Controllers(&mut args.controllers),
            Self::HandOver(args) => Controllers(&mut args.controllers),
            Self::Rollback(args) => Controllers(&mut args.controllers),
            Self::Preflight(args) if args.explain.is_none() && args.checks.from.is_none() => {
                ZooKeeper(&mut args.checks.zookeeper)
            }
            Self::Plan(args) if args.examined.from.is_none() => ZooKeeper(&mut args.examined.zookeeper),
            Self::Report(args) if args.examined.from.is_none() && args.data_dir.is_none() => {
                ZooKeeper(&mut args.examined.zookeeper)
            }
            Self::Rehearse(args) if args.from.is_none() => ZooKeeper(&mut args.zookeeper),
            Self::Backup(args) => ZooKeeper(&mut args.zookeeper),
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
                args.from_file = Some(Box::new(file));
            }
            Some(Target::ZooKeeper(args)) if args.zookeeper.is_none() && args.zookeeper_config.is_none() => {
                let folder = MigrationFolder::here()?;
                let Some(file) = folder.read()? else { return Ok(()) };
                let missing = folder.complete_secrets(&file)?;
                args.zookeeper_config = Some(folder.write_local_file(&file, &missing)?);
                if let Some(settings) = args.settings()? {
                    let found = look_first(ZooKeeper::new(settings)?.connector.as_ref()).await?;
                    if found.cluster_id != file.cluster {
                        return Err(file.refuse_cluster(&found.cluster_id, &format!("ZooKeeper at {}", found.place)));
                    }
                }
                args.from_file = Some(Box::new((file, missing)));
            }
            _ => {}
        }
        Ok(())
    }
}
