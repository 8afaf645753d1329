//! Limits the connections of a port without letting a flood keep other clients out.
//!
//! If a full port refuses new connections, the client that fills it locks all others out. So here a new connection
//! displaces an existing one instead: the longest idle connection of the address that has the most. A flood therefore
//! displaces its own connections. A connection that is marked as protected, such as a broker's, is never displaced.
//!
//! ```
//! use connection_slots::ConnectionSlots;
//!
//! let slots = ConnectionSlots::new(1_000, 200);
//! let (slot, _displaced) = slots.take([10, 0, 0, 1].into())?;
//! // Serve the connection until `_displaced` resolves.
//! slot.note_request();
//! # Ok::<(), connection_slots::SlotsFull>(())
//! ```

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;

/// The slots of one port. Clones share them.
#[derive(Debug, Clone)]
pub struct ConnectionSlots {
    table: Arc<Mutex<SlotTable>>,
    max: usize,
    per_address_max: usize,
}

/// The slot of one connection. It is released when it is dropped.
#[derive(Debug)]
pub struct ConnectionSlot {
    slots: ConnectionSlots,
    id: u64,
}

/// Why a connection gets no slot: all connections that it could displace are protected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SlotsFull {
    /// Its address is at its limit of this many connections.
    #[error("its address has {0} connections that can't be closed")]
    Address(usize),
    /// The port is at its limit of this many connections.
    #[error("the port has {0} connections that can't be closed")]
    Port(usize),
}

#[derive(Debug, Default)]
struct SlotTable {
    /// A logical clock, which ticks for each connection and each request. Only their order matters, not the real time.
    clock: u64,
    occupants: BTreeMap<u64, SlotOccupant>,
}

#[derive(Debug)]
struct SlotOccupant {
    address: IpAddr,
    last_request: u64,
    is_protected: bool,
    /// Dropping it tells the connection to end.
    _lease: oneshot::Sender<Infallible>,
}

impl SlotTable {
    fn tick(&mut self) -> u64 {
        self.clock += 1;
        self.clock
    }

    /// Frees a slot of `address`, or of any address if that is `None`. Returns `None` if all such slots are protected.
    fn displace(&mut self, address: Option<IpAddr>) -> Option<()> {
        let is_candidate = |occupant: &SlotOccupant| {
            !occupant.is_protected && address.is_none_or(|address| occupant.address == address)
        };
        let candidates = || self.occupants.iter().filter(|(_, occupant)| is_candidate(occupant));

        let mut counts = BTreeMap::<IpAddr, usize>::new();
        for (_, occupant) in candidates() {
            *counts.entry(occupant.address).or_default() += 1;
        }

        // Choose the address with the most connections, and of its connections the one that has been idle the longest.
        let (&id, _) =
            candidates().max_by_key(|(_, occupant)| (counts.get(&occupant.address), Reverse(occupant.last_request)))?;
        self.occupants.remove(&id).map(drop)
    }
}

impl ConnectionSlots {
    /// Slots for `max` connections, of which `per_address_max` may come from one address. Both are inclusive.
    pub fn new(max: usize, per_address_max: usize) -> Self {
        Self { table: Arc::default(), max, per_address_max }
    }

    fn table(&self) -> MutexGuard<'_, SlotTable> {
        self.table.lock()
    }

    /// Takes a slot for a connection from `address`. The future resolves once the slot is displaced or dropped; the
    /// connection must then be closed.
    ///
    /// # Errors
    /// A limit is reached with protected connections alone.
    pub fn take(
        &self,
        address: IpAddr,
    ) -> Result<(ConnectionSlot, impl Future<Output = ()> + Send + use<>), SlotsFull> {
        let mut table = self.table();
        let count_of_address = table.occupants.values().filter(|occupant| occupant.address == address).count();
        if count_of_address >= self.per_address_max {
            table.displace(Some(address)).ok_or(SlotsFull::Address(self.per_address_max))?;
        }
        if table.occupants.len() >= self.max {
            table.displace(None).ok_or(SlotsFull::Port(self.max))?;
        }

        let id = table.tick();
        let (lease, ended) = oneshot::channel();
        table.occupants.insert(id, SlotOccupant { address, last_request: id, is_protected: false, _lease: lease });
        Ok((ConnectionSlot { slots: self.clone(), id }, async move { _ = ended.await }))
    }
}

impl ConnectionSlot {
    /// Notes that the connection is not idle.
    pub fn note_request(&self) {
        let mut table = self.slots.table();
        let now = table.tick();
        if let Some(occupant) = table.occupants.get_mut(&self.id) {
            occupant.last_request = now;
        }
    }

    /// Keeps the slot from being displaced, unless that has happened already. Only call it for an authorized client,
    /// because protected connections can fill the port.
    pub fn protect(&self) {
        if let Some(occupant) = self.slots.table().occupants.get_mut(&self.id) {
            occupant.is_protected = true;
        }
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        self.slots.table().occupants.remove(&self.id);
    }
}
