//! A controller's data directory: which process holds it, and what its log contains while none does.

pub(crate) mod at_rest;
pub(crate) mod data_dir;
pub(crate) mod on_disk;
pub(crate) mod random_ids;
