//! Whole migrations on a real ZooKeeper, with the real binary.

mod change;
mod finalize;
mod full_disk;
mod migrate;
mod monitoring;
mod refusals;
mod rollback;
mod takeover;
mod verify;
