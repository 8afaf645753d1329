//! Connects to other controllers, and keeps idle connections for the next call.

use std::collections::BTreeMap;
use std::sync::Arc;

use metadata_core::id::{DirectoryId, NodeId};
use metadata_core::uuid::Uuid;
use parking_lot::Mutex;
use tokio::io::BufStream;
use tokio::net::TcpStream;

use super::link::{BoxedStream, PeerError, PeerLink, encode};
use super::message::{PeerRequest, PeerResponse};
use super::roster::PeerRoster;
use super::security::TransportSecurity;
use super::validation::check_answer;
use crate::quorum::types::MemberAddress;

/// The maximum number of idle connections to one controller.
const IDLE_MAX: usize = 4;

/// Connects to other controllers: see the module.
pub(crate) struct PeerDialer {
    roster: Arc<PeerRoster>,
    security: TransportSecurity,
    /// Configured addresses, which take precedence over those in the quorum's log.
    configured: BTreeMap<NodeId, String>,
    idle: Mutex<BTreeMap<NodeId, Vec<PeerLink>>>,
}

impl PeerDialer {
    pub(crate) fn new(
        roster: Arc<PeerRoster>,
        security: TransportSecurity,
        configured: BTreeMap<NodeId, String>,
    ) -> Self {
        Self { roster, security, configured, idle: Mutex::default() }
    }

    /// Sends a request to `target`. All requests between controllers may be repeated: if an idle connection broke, it
    /// is replaced by a new one and the request is sent again.
    ///
    /// Returns the answer, and the incarnation of the process that sent it.
    ///
    /// # Errors
    /// The controller can't be reached, refuses, or does not answer.
    pub(crate) async fn call(
        &self,
        target: NodeId,
        member: &MemberAddress,
        request: &PeerRequest,
    ) -> Result<(PeerResponse, u64), PeerError> {
        let (answer, incarnation) = self.exchange(target, member, request).await?;
        check_answer(request, &answer)
            .map_err(|flaw| PeerError::InvalidResponse { address: member.address.clone(), reason: flaw.to_string() })?;
        Ok((answer, incarnation))
    }

    async fn exchange(
        &self,
        target: NodeId,
        member: &MemberAddress,
        request: &PeerRequest,
    ) -> Result<(PeerResponse, u64), PeerError> {
        let request = encode(request)?;
        if let Some(mut link) = self.take_idle(target) {
            match link.call(&request).await {
                Ok(answer) => return Ok(self.finish_call(target, link, answer)),
                Err(PeerError::Broken { .. }) => self.forget(target),
                Err(other) => return Err(other),
            }
        }
        let mut link = self.dial(target, member).await?;
        let answer = link.call(&request).await?;
        Ok(self.finish_call(target, link, answer))
    }

    /// Sends a request to a controller at `address` that is not a member yet. Returns the id of its directory.
    ///
    /// # Errors
    /// As [`Self::call`].
    pub(crate) async fn probe_directory_id(
        &self,
        target: NodeId,
        address: &str,
        request: &PeerRequest,
    ) -> Result<Option<DirectoryId>, PeerError> {
        let request = encode(request)?;
        let mut link = self.dial(target, &MemberAddress::at(address)).await?;
        link.call(&request).await?;
        Ok(link.introduction.directory_id.map(|bytes| DirectoryId(Uuid::from_bytes(bytes))))
    }

    /// Notes the contact, keeps the connection for the next call, and returns the answer with the sender's incarnation.
    fn finish_call(&self, target: NodeId, link: PeerLink, answer: PeerResponse) -> (PeerResponse, u64) {
        let incarnation = link.introduction.incarnation;
        self.roster.note_contact(target, incarnation);
        let mut idle = self.idle.lock();
        let kept = idle.entry(target).or_default();
        if kept.len() < IDLE_MAX {
            kept.push(link);
        }
        (answer, incarnation)
    }

    fn take_idle(&self, target: NodeId) -> Option<PeerLink> {
        self.idle.lock().get_mut(&target)?.pop()
    }

    /// Drops the idle connections to `target`.
    pub(crate) fn forget(&self, target: NodeId) {
        self.idle.lock().remove(&target);
    }

    async fn dial(&self, target: NodeId, member: &MemberAddress) -> Result<PeerLink, PeerError> {
        let address = self.configured.get(&target).unwrap_or(&member.address);
        if address.is_empty() {
            return Err(PeerError::NoAddress(target));
        }
        let connect = |source| PeerError::Connect { address: address.clone(), source };
        let tcp = TcpStream::connect(address.as_str()).await.map_err(connect)?;
        // Requests are small, and the caller waits for the answer.
        tcp.set_nodelay(true).map_err(connect)?;
        let stream = self.security.connect(tcp, address).await.map_err(connect)?;
        let stream: BoxedStream = BufStream::new(stream);
        PeerLink::greet(stream, address, target, &self.roster).await
    }

    /// The address at which this controller would call `id`, if it knows one.
    pub(super) fn address_of(&self, id: NodeId) -> Option<String> {
        self.configured.get(&id).cloned().or_else(|| self.roster.members().remove(&id).map(|member| member.address))
    }

    pub(crate) fn roster(&self) -> &PeerRoster {
        &self.roster
    }
}
