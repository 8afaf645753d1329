//! What goes wrong beside the calls.

use std::time::Duration;

use rollout::broker_file::ConfigFile;
use tokio::time::Instant;

use crate::world::{BROKER_IDS, CONTROLLER_IDS, LogPhase, ProcessMode, SimWorld, name_host};

/// A line that only KRaft mode understands.
pub(crate) const KRAFT_ONLY_LINE: &str = "metadata.log.dir=/other";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MachineMishap {
    Reboot,
    RebootOfAll,
    /// A machine stays off until a message names it.
    PowerCut,
    BrokerCrash,
    /// A broker keeps its process, and can't reach the controllers.
    Firewall,
    FullDisk,
    Edit,
    EditForKraftMode,
    /// Configuration management changes the file that a migrated broker no longer reads.
    EditOfOldFile,
    /// It deletes a drop-in that it does not know.
    LostDropIn,
    /// Either its machine, or only its disks.
    BrokerDeath,
    ControllerDeath,
}

impl MachineMishap {
    pub(crate) const ALL: [Self; 12] = [
        Self::Reboot,
        Self::RebootOfAll,
        Self::PowerCut,
        Self::BrokerCrash,
        Self::Firewall,
        Self::FullDisk,
        Self::Edit,
        Self::EditForKraftMode,
        Self::EditOfOldFile,
        Self::LostDropIn,
        Self::BrokerDeath,
        Self::ControllerDeath,
    ];

    /// Does nothing if it is not possible on the machine that is drawn. At most one machine of each kind dies.
    pub(crate) fn strike(self, world: &mut SimWorld) {
        let [broker, controller] = [&BROKER_IDS[..], &CONTROLLER_IDS].map(|ids| ids[world.random.usize(..ids.len())]);
        let id = match self {
            Self::Reboot | Self::PowerCut if world.random.bool() => controller,
            Self::ControllerDeath => controller,
            _ => broker,
        };
        if self.strike_at(id, world).is_some() {
            world.cover(self, name_host(id));
            // A leader without a majority can't answer the next call.
            world.quorum.advance();
        }
    }

    fn strike_at(self, id: i32, world: &mut SimWorld) -> Option<()> {
        let key = format!("edit.{}", world.events.len());
        match self {
            Self::Reboot => reboot(id, world),
            Self::RebootOfAll => {
                for id in BROKER_IDS.into_iter().chain(CONTROLLER_IDS) {
                    reboot(id, world);
                }
            }
            Self::PowerCut => world.cut_power(id),
            Self::BrokerCrash => world.brokers.get_mut(&id)?.process = None,
            // Once our program is being removed, nothing of ours can read which brokers Kafka's controllers hear.
            Self::Firewall => {
                let broker = world.brokers.get_mut(&id).filter(|broker| {
                    broker.mode() == Some(ProcessMode::Kraft) && world.quorum.phase < LogPhase::HandedOver
                })?;
                broker.is_shut_out = true;
                broker.fence();
            }
            Self::FullDisk => world.brokers.get_mut(&id)?.is_disk_full = true,
            Self::Edit => {
                let broker = world.reach_broker(id).ok().filter(|broker| !broker.is_renaming())?;
                broker.append_line(&format!("{key}=1"));
                broker.edits.insert(key);
            }
            Self::EditForKraftMode => world
                .reach_broker(id)
                .ok()
                .filter(|broker| !broker.is_renaming() && broker.state.file.is_for_kraft_mode())?
                .append_line(KRAFT_ONLY_LINE),
            Self::EditOfOldFile | Self::LostDropIn => {
                let broker = world.brokers.get_mut(&id).filter(|broker| {
                    !broker.is_off
                        && !broker.is_renaming()
                        && broker.state.unused_file.is_some()
                        && world.quorum.phase < LogPhase::HandedOver
                })?;
                if self == Self::LostDropIn {
                    broker.has_new_release = false;
                } else {
                    *broker.own_file() =
                        ConfigFile::new([broker.own_file().to_bytes(), format!("{key}=1\n").into_bytes()].concat());
                    broker.edits.insert(key);
                }
            }
            Self::BrokerDeath | Self::ControllerDeath if world.coverage.contains_key(&format!("{self:?}")) => {
                return None;
            }
            Self::BrokerDeath | Self::ControllerDeath => {
                world.cut_power(id);
                world.brokers.entry(id).and_modify(|broker| {
                    broker.is_dead = true;
                    broker.is_off = world.random.bool();
                });
                world.quorum.machines.entry(id).and_modify(|machine| machine.is_dead = true);
            }
        }
        Some(())
    }
}

fn reboot(id: i32, world: &mut SimWorld) {
    world.cut_power(id);
    world.boots.insert(id, Instant::now() + Duration::from_secs(world.random.u64(5..90)));
}
