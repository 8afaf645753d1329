//! Finds out which requests a server supports. ZooKeeper has no request for asking this, and its four-letter commands
//! may be disabled, so the client just tries a newer request. A server answers an unknown request with `Unimplemented`,
//! and closes the connection.

use std::sync::atomic::{AtomicU8, Ordering};

use zookeeper_client as zk;

/// A group of ZooKeeper releases that support the same requests, among those that we use. A higher number is an older
/// generation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ServerGeneration {
    /// 3.6 and later.
    Current = 0,
    /// It has no multi-read (ZOOKEEPER-3402).
    V3_5 = 1,
    /// It has no `create2` (ZOOKEEPER-1297) and no `removeWatches` (ZOOKEEPER-442) either.
    V3_4 = 2,
}

impl ServerGeneration {
    /// Returns the next older generation if the server lacks a request that this generation has. The probe writes
    /// nothing.
    pub(super) async fn find_older(self, client: &zk::Client) -> Option<Self> {
        let (answer, older) = match self {
            Self::Current => (try_multi_read(client).await, Self::V3_5),
            Self::V3_5 => (try_watch_removal(client).await, Self::V3_4),
            Self::V3_4 => return None,
        };
        match answer {
            Err(zk::Error::Unimplemented) => Some(older),
            // Any other error will be reported by the next request.
            _ => None,
        }
    }
}

async fn try_multi_read(client: &zk::Client) -> Result<(), zk::Error> {
    let mut reader = client.new_multi_reader();
    reader.add_get_data("/")?;
    reader.commit().await.map(drop)
}

#[expect(deprecated, reason = "dropping the watch sends the same request, but does not show the answer")]
async fn try_watch_removal(client: &zk::Client) -> Result<(), zk::Error> {
    client.check_and_watch_stat("/").await?.1.remove().await
}

/// The oldest generation among the servers that a connector has reached. It never goes back to a newer one, because the
/// servers of an ensemble run different releases during an upgrade.
#[derive(Debug, Default)]
pub(super) struct OldestGeneration(AtomicU8);

impl OldestGeneration {
    pub(super) fn get(&self) -> ServerGeneration {
        match self.0.load(Ordering::Relaxed) {
            0 => ServerGeneration::Current,
            1 => ServerGeneration::V3_5,
            _ => ServerGeneration::V3_4,
        }
    }

    pub(super) fn lower_to(&self, generation: ServerGeneration) {
        self.0.fetch_max(generation as u8, Ordering::Relaxed);
    }
}
