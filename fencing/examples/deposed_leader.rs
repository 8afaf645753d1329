//! Keeps a deposed controller from writing into a store of your own: `deposed_leader`.

use std::error::Error;
use std::io::Write;

use fencing::StoreState;
use metadata_core::error::Result;
use metadata_core::id::{KRaftLeaderEpoch, NodeId};
use metadata_core::leadership::{ExpectedContent, KraftLeadership};
use metadata_core::store::ClaimGrant;

/// A store with a single value. A real one saves both fields durably, and runs each method in one transaction.
#[derive(Default)]
struct GuardedValue {
    state: StoreState,
    value: String,
}

impl GuardedValue {
    fn claim(&mut self, id: i32, epoch: i32) -> Result<ClaimGrant> {
        let leadership = KraftLeadership { id: NodeId(id), epoch: KRaftLeaderEpoch(epoch) };
        self.state.claim(&leadership, &ExpectedContent::Nothing)
    }

    fn write(&mut self, grant: &ClaimGrant, value: &str) -> Result<()> {
        self.state.check_fence(grant)?;
        value.clone_into(&mut self.value);
        Ok(())
    }
}

pub(crate) fn run(out: &mut dyn Write) -> std::result::Result<(), Box<dyn Error>> {
    let mut store = GuardedValue::default();
    let first = store.claim(3000, 1)?;
    store.write(&first, "from 3000")?;

    // Controller 3000 pauses, and the quorum elects 3001.
    let second = store.claim(3001, 2)?;
    store.write(&second, "from 3001")?;

    // Controller 3000 wakes up, and believes that it still leads.
    if let Err(refusal) = store.write(&first, "from 3000, too late") {
        writeln!(out, "write refused: {refusal}")?;
    }
    if let Err(refusal) = store.claim(3000, 1) {
        writeln!(out, "claim refused: {refusal}")?;
    }
    Ok(writeln!(out, "the value is {}", store.value)?)
}

fn main() -> std::result::Result<(), Box<dyn Error>> {
    run(&mut std::io::stdout())
}
