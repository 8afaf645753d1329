//! What a controller checks before it starts and before it claims ZooKeeper, so that a wrong configuration does no
//! harm.

pub(crate) mod access_lists;
pub(crate) mod automatic_takeover;
pub(crate) mod claim;
pub(crate) mod inspection;
pub(crate) mod launch;
pub(crate) mod secret;
pub(crate) mod start;
