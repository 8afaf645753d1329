//! The marks that keep a broker from starting in ZooKeeper mode after the finalization, where it would apply ZooKeeper's
//! outdated retention settings to its logs (`docs/design/launch.md`). A controller can't see a broker's disks, so it needs
//! the word of its caller.

use diagnostics::{Acceptance, AcceptedFindings, Code, Failure, OperatorAction};
use kafka_config::controller_config::keys;
use metadata_core::image::MetadataImage;
use metadata_core::record::ZkMigrationState;

/// These acceptances, and the word that the log directories of all brokers are marked.
pub(crate) fn with_all_marked(accepted: &AcceptedFindings) -> AcceptedFindings {
    accepted.iter().cloned().chain([Acceptance::new(Code::DirectoriesUnmarked, '*')]).collect()
}

/// Checks that `accepted` vouches for the marks of every registered broker. One that the finalization leaves behind in
/// ZooKeeper mode needs none, because it could not start at all with them.
///
/// # Errors
/// Blocked, with the other brokers, and how to mark their directories.
pub(crate) fn check_marks(image: &MetadataImage, accepted: &AcceptedFindings) -> Result<(), Failure> {
    if image.zk_migration_state() == ZkMigrationState::PostMigration {
        return Ok(());
    }
    let mut unmarked = Vec::new();
    for (id, broker) in image.cluster().brokers() {
        let is_left_behind = broker.is_migrating_zk_broker && accepted.covers_all(Code::BrokerLeftBehind);
        if !is_left_behind && !accepted.covers(Code::DirectoriesUnmarked, id) {
            unmarked.push(id);
        }
    }
    if unmarked.is_empty() {
        return Ok(());
    }

    let by_hand = format!(
        "or, once every broker runs in KRaft mode, edit meta.properties in each of its log.dirs: change `version=0` to \
         `version=1`, and `broker.id=` to `node.id=`. That needs no restart. Then accept {}:ID, in the request or in {}",
        Code::DirectoriesUnmarked.name(),
        keys::ACCEPT
    );
    Err(Failure::blocked("the migration can't be finalized while a broker could still start in ZooKeeper mode")
        .why(format!(
            "it would apply outdated retention settings to its messages, and the log directories of these brokers are \
             not known to be marked against that: {}",
            Vec::from_iter(unmarked.iter().map(ToString::to_string)).join(", ")
        ))
        .with_codes(unmarked.iter().map(|id| Acceptance::new(Code::DirectoriesUnmarked, id)))
        .next_by(
            OperatorAction::Migrate,
            "let the migration's own steps mark them, and finalize (`next_step` in a program)",
        )
        .next_by(OperatorAction::accept_for(Code::DirectoriesUnmarked, &unmarked), by_hand))
}

#[cfg(test)]
mod tests {
    use restart_control::roll::testkit::{broker, image};

    use super::*;

    #[test]
    fn every_registered_broker_needs_the_callers_word() {
        use ZkMigrationState::{Migration, PostMigration};
        // Broker 2 is fenced, and broker 3 is in ZooKeeper mode.
        for (state, accepted, unmarked) in [
            (Migration, "", &[1, 2, 3][..]),
            (Migration, "DIRECTORIES_UNMARKED:1,BROKER_NOT_ASKED:2", &[2, 3]),
            (Migration, "BROKER_LEFT_BEHIND:*", &[1, 2]),
            (Migration, "DIRECTORIES_UNMARKED:*", &[]),
            (PostMigration, "", &[]),
        ] {
            let brokers = [broker(1, false, false), broker(2, false, true), broker(3, true, false)];
            let image = image(brokers.into_iter().chain([state.to_record().into()]));
            let accepted = accepted.parse().unwrap();
            let codes = check_marks(&image, &accepted).err().map(|refusal| refusal.list_codes()).unwrap_or_default();
            assert_eq!(codes, Vec::from_iter(unmarked.iter().map(|id| format!("DIRECTORIES_UNMARKED:{id}"))));
            check_marks(&image, &with_all_marked(&accepted)).unwrap();
        }
    }
}
