//! The write chain: it makes sure that ZooKeeper always holds a prefix of the changes, whatever crashes, and records
//! how long that prefix is.
//!
//! - [`claim`]: takes the controller role, as decided by the table in `fencing`.
//! - [`window`]: multis in flight, chained by the marker's version.
//! - [`batch`]: a batch's plan, cut into multis.
//! - [`actor`]: the only task that issues requests.
//! - [`settle`]: recovery after a failure.
//! - [`sync`]: the full sync.
//! - [`notifications`]: the removal of old change notifications.
//! - [`left_out`]: entities that are too large for a request.
//! - [`shared_settings`]: imports the settings that brokers write to ZooKeeper themselves.
//! - [`change`]: writes a client's change of those settings; [`edit`] is such a change of one znode.
//! - [`difference`]: the difference between two versions of znodes, as records.
//! - [`held_back`]: settings in ZooKeeper that the log can't hold.
//! - [`first_configs`]: restores the configs of a new topic that a broker has emptied by accident.
//! - [`producer_ids`]: producer ids that brokers or a deposed controller hand out meanwhile.
//! - [`registration`]: the controller's entry in `/brokers/ids`.
//! - [`newer_states`]: leaders and ISRs that another controller has written.
//! - [`guard`]: the child that protects `/controller` from deletion.
//! - [`deletion_marks`]: requests to delete a topic, which no later controller may carry out.
//! - [`writer`]: the chain's handle, which implements [`StoreWriter`](metadata_core::store::StoreWriter).
//!
//! The rules, and the experiments behind each of them, are in `docs/design/write-chain.md`.

mod actor;
mod batch;
mod brokers_present;
mod change;
pub(crate) mod claim;
mod deletion_marks;
mod difference;
mod edit;
mod first_configs;
mod guard;
mod held_back;
mod left_out;
mod newer_states;
mod notifications;
mod producer_ids;
mod registration;
mod settle;
mod shared_settings;
mod sync;
mod window;
mod writer;

pub(crate) use actor::{ActorOptions, start};
pub(crate) use held_back::without_held_back;
pub use registration::ControllerZnodeRegistration;
pub(crate) use sync::{list_entities, read_entities as actual_znodes};
pub(crate) use writer::ChainWriter;
use zk_session::ZkAcl;
use znodes::znode::access::{ZnodeAccess, access_for};

/// The access list of a new znode.
pub(crate) fn acl_of(path: &str, secure: bool) -> ZkAcl {
    acl(access_for(path, secure))
}

pub(crate) fn acl(access: ZnodeAccess) -> ZkAcl {
    match access {
        ZnodeAccess::Open => ZkAcl::world_all(),
        ZnodeAccess::CreatorAndReaders => ZkAcl::creator_all_world_read(),
        ZnodeAccess::CreatorOnly => ZkAcl::creator_all(),
    }
}
