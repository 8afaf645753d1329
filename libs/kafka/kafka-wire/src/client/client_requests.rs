//! Single requests to a broker, as any client would send them.

use kafka_protocol::protocol::{Decodable, HeaderVersion, Request};
use metadata_core::id::NodeId;
use metadata_core::image::ListenerEndpoint;

use super::link::BrokerLink;
use super::security::ChannelSecurity;
use crate::error::ChannelError;

/// Large enough for the response that describes all partitions of a large cluster.
const WHOLE_CLUSTER_BYTES_MAX: usize = 256 << 20;

/// A dedicated connection to a broker, for requests that any client could send.
pub struct BrokerConnection {
    pub(super) link: BrokerLink,
    pub(super) own_id: NodeId,
}

impl BrokerConnection {
    /// Connects with the TLS and SASL that the listener requires. `own_id` is this controller's node id, which
    /// identifies it in the broker's logs.
    ///
    /// # Errors
    /// The connection failed: the reason.
    pub async fn open(
        endpoint: &ListenerEndpoint,
        security: &ChannelSecurity,
        own_id: NodeId,
    ) -> Result<Self, ChannelError> {
        let link = security.for_endpoint(endpoint)?.connect(own_id).await?;
        Ok(Self { link, own_id })
    }

    /// Accepts responses of up to 256 MiB instead of 16 MiB. Decoding needs up to twenty times as much memory, so don't
    /// use this for a broker whose address comes from ZooKeeper, where any client may have written it.
    #[must_use]
    pub fn with_large_responses(mut self) -> Self {
        self.link.partitions_bytes_max = WHOLE_CLUSTER_BYTES_MAX;
        self
    }

    /// Sends one request. After an error the connection can't be used any more.
    ///
    /// # Errors
    /// No readable response arrived within half a minute: the reason.
    pub async fn ask<R>(&mut self, request: &R, version: i16) -> Result<R::Response, ChannelError>
    where
        R: Request,
        R::Response: Decodable + HeaderVersion,
    {
        self.link.ask(request, version, self.own_id).await
    }

    /// Sends several requests, without waiting for each response. After an error the connection can't be
    /// used any more.
    ///
    /// # Errors
    /// As [`Self::ask`]. Some of the requests may have taken effect.
    pub async fn ask_pipelined<R>(&mut self, requests: &[R], version: i16) -> Result<Vec<R::Response>, ChannelError>
    where
        R: Request,
        R::Response: Decodable + HeaderVersion,
    {
        self.link.ask_pipelined(requests, version, self.own_id).await
    }
}

/// Sends one request over a new connection.
///
/// # Errors
/// As [`BrokerConnection::open`] and [`BrokerConnection::ask`].
pub async fn ask_broker<R>(
    endpoint: &ListenerEndpoint,
    security: &ChannelSecurity,
    own_id: NodeId,
    request: &R,
    version: i16,
) -> Result<R::Response, ChannelError>
where
    R: Request,
    R::Response: Decodable + HeaderVersion,
{
    BrokerConnection::open(endpoint, security, own_id).await?.ask(request, version).await
}
