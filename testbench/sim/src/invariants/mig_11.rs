//! MIG-11. Once the faults stop, the migration finishes, or reports by name why it can't.
//!
//! Source: migration-driver G1 to G27 (Kafka's polls that stop, retries that never come). It is checked at the end of a
//! history: within the allowed time a leader must be in DUAL_WRITE with nothing left to write, or, after an operator's
//! mistake that prevents this, in the state that names the mistake.

use super::SimInvariant;

pub(super) struct MigrationTerminates;

impl SimInvariant for MigrationTerminates {
    fn id(&self) -> &'static str {
        "MIG-11"
    }

    fn never(&self) -> &'static str {
        "the faults are over, and the migration neither finishes nor reports why it can't (migration-driver, G1 to G27)"
    }
}
