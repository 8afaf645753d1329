//! An operator's mistakes during the migration, and what must follow from each.

use diagnostics::Failure;
use metadata_core::record::ZkMigrationState;
use stand_ins::seed::SeededRandom;
use tokio::time::Instant;
use zk_session::{ZkAcl, ZkOp};
use znodes::znode::path;

use super::world::{SimWorld, VOTERS};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OperatorMistake {
    /// `/migration` is deleted.
    MarkerDeleted,
    /// `/controller` is deleted with its child, and no broker takes the role.
    ControllerDeleted,
    /// Both are deleted, as after a manual rollback.
    BothDeleted,
    /// `/controller` is deleted and a ZooKeeper-mode broker is elected.
    BrokerElected,
    /// `/controller_epoch` is raised.
    EpochRaised,
    /// The data of `/migration` is emptied.
    MarkerEmptied,
    /// Every controller is started from an old copy of its data directory.
    OldCopy,
}

impl OperatorMistake {
    /// The mistake's name in the report.
    fn name(self) -> &'static str {
        match self {
            Self::MarkerDeleted => "mistake: /migration deleted",
            Self::ControllerDeleted => "mistake: /controller deleted",
            Self::BothDeleted => "mistake: /migration and /controller deleted",
            Self::BrokerElected => "mistake: a ZooKeeper-mode broker elected",
            Self::EpochRaised => "mistake: /controller_epoch raised",
            Self::MarkerEmptied => "mistake: /migration emptied",
            Self::OldCopy => "mistake: an old copy of the log",
        }
    }

    /// Draws a mistake and its time, for a third of the histories.
    pub(super) fn draw(random: &mut SeededRandom, steps: u32) -> Option<(u32, Self)> {
        let mistake = random.pick([
            Self::MarkerDeleted,
            Self::ControllerDeleted,
            Self::BothDeleted,
            Self::BrokerElected,
            Self::EpochRaised,
            Self::MarkerEmptied,
            Self::OldCopy,
        ]);
        let step = random.draw_below(steps);
        random.draw_chance(35).then_some((step, mistake))
    }
}

impl SimWorld {
    pub(super) async fn make_mistake(&mut self, step: u32) -> Result<(), Failure> {
        let Some((_, mistake)) = self.mistake.filter(|(at, _)| *at == step) else { return Ok(()) };
        let copied = self.log.state() == ZkMigrationState::Migration;
        let when = if copied { "after the copy" } else { "before the copy" };
        self.net.state().trace.count(mistake.name(), when);
        let marker = || ZkOp::delete(path::MIGRATION, None);
        let guard = || ZkOp::delete(path::CONTROLLER_GUARD, None);
        let controller = || ZkOp::delete(path::CONTROLLER, None);
        let raised = || {
            let epoch = self.decisive.epoch.map_or(1, |(epoch, _)| epoch.saturating_add(1));
            ZkOp::set_data(path::CONTROLLER_EPOCH, epoch.to_string(), None)
        };
        match mistake {
            OperatorMistake::MarkerDeleted => self.apply_by_hand(vec![marker()]).await,
            OperatorMistake::ControllerDeleted => self.apply_by_hand(vec![guard(), controller()]).await,
            OperatorMistake::BothDeleted => self.apply_by_hand(vec![guard(), controller(), marker()]).await,
            OperatorMistake::BrokerElected => {
                let broker = r#"{"version":2,"brokerid":1,"timestamp":"0","kraftControllerEpoch":-1}"#;
                // A real broker's election is a single multi, but that makes no difference to us.
                let ops =
                    vec![raised(), guard(), controller(), ZkOp::create(path::CONTROLLER, broker, ZkAcl::world_all())];
                self.apply_by_hand(ops).await
            }
            OperatorMistake::EpochRaised => {
                let ops = vec![raised()];
                self.apply_by_hand(ops).await
            }
            OperatorMistake::MarkerEmptied => self.apply_by_hand(vec![ZkOp::set_data(path::MIGRATION, "", None)]).await,
            OperatorMistake::OldCopy => self.restore_old_copy().await,
        }
    }

    async fn restore_old_copy(&mut self) -> Result<(), Failure> {
        let marker = self.decisive.marker().map(|marker| marker.position.end_offset.0).filter(|end| *end > 1);
        let Some(written) = marker else { return Ok(()) };
        let end = self.random.draw_below(u32::try_from(written).unwrap_or(u32::MAX));
        for id in VOTERS {
            self.crash(id).await?;
        }
        self.observe_log().await?;
        // Restoring takes longer than any session lives, so no earlier request is still on its way.
        let sessions: Vec<i64> = std::mem::take(&mut self.net.state().sessions).into_keys().collect();
        for session in sessions.into_iter().map(zk_session::SessionId) {
            self.net.zookeeper.expire(session);
        }
        self.quorum.restore(metadata_core::id::Offset(i64::from(end)));
        let log = self.quorum.log();
        self.log = super::truth::LogTruth {
            extent: metadata_core::log::MetadataLog::extent(&log),
            image: metadata_core::log::MetadataLog::image(&log),
        };
        self.net.state().trace.add_event(format_args!("the log ends at {}", self.log.image.position()));
        // An old copy that has grown to the same length under the same epochs can't be distinguished from the newest.
        self.chances.changes = false;
        let now = Instant::now();
        for down in self.down.values_mut() {
            down.until = now;
        }
        Ok(())
    }
}
