//! A controller's data directory: which process holds it, and what its log contains while none does.

pub mod at_rest;
pub mod data_dir;
pub mod hand_over;
pub mod on_disk;
pub mod random_ids;
pub mod rollback_seal;
mod set_aside;
