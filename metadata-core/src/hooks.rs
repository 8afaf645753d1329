//! What a program adds to a controller's decisions: a [`Placer`] chooses the brokers of new partitions, and a [`Policy`]
//! can veto a [`Change`].
//!
//! A hook runs on a thread of its own, outside the async runtime and while no lock is held, so it may block. One that
//! panics, takes too long or gives an invalid answer fails the request that it was asked about, and nothing else.
//!
//! Hooks are asked concurrently, and sometimes more than once about one request. A change that they have approved may
//! still not be made, for example if the client only validates it. So keep them free of side effects, and follow the
//! committed changes to learn what has happened.
//!
//! ```
//! use metadata_core::hooks::{Change, Requester, Veto};
//!
//! fn three_replicas(change: &Change, _: &Requester) -> Result<(), Veto> {
//!     match change {
//!         Change::CreateTopic(topic) if topic.replicas() < 3 => Err(Veto::new("a topic needs three replicas")),
//!         _ => Ok(()),
//!     }
//! }
//! # fn install(_: impl metadata_core::hooks::Policy) {}
//! # install(three_replicas);
//! ```

mod change;
mod from_records;
mod placer;
mod policy;

pub use change::{Change, ConfigUpdate, ConfigValues, ReplicaMove, TopicCreation, TopicGrowth, TopicRemoval};
#[doc(hidden)]
pub use from_records::list_changes;
pub use placer::{PlacementRequest, Placer, StripedPlacer, UsableBroker};
pub use policy::{Policy, Requester, Veto};
