//! Three controllers with a real ZooKeeper, and network failures between them, to ZooKeeper, or both.

mod asleep;
mod cut_off;
mod handed_over;
mod operators;
// The same proxy that the quorum's own tests use.
#[path = "../../../../store-kraft/tests/integration/quorum/proxy.rs"]
mod proxy;
mod trio;
