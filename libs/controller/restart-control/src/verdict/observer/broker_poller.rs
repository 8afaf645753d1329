//! Polls one broker. The connection is kept open between polls, so that a poll needs no new login.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_wire::client::{BrokerConnection, ChannelSecurity, ListedGroup, PartitionName, list_groups};
use kafka_wire::error::ChannelError;
use metadata_core::foreign_text::{abbreviate_list, excerpt};
use metadata_core::id::NodeId;
use metadata_core::image::{BrokerRegistration, ListenerEndpoint};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use super::NAMED_MAX;
use crate::roll::BrokerRun;
use crate::verdict::groups::GroupActivity;
use crate::verdict::requests::{self, ListedOffsets, OffsetKind, PartitionsByTopic};
use crate::verdict::topics::PartitionOffsets;
use crate::verdict::watch::{ClientWatch, ClusterActivity};

const ANSWERED_WITHIN: Duration = Duration::from_secs(10);

/// The pause after repeated failures. It is longer after a refusal, because logins with wrong credentials may lock an account.
const RETRIED_AFTER: Duration = Duration::from_secs(10);
const RETRIED_AFTER_REFUSAL: Duration = Duration::from_secs(300);

/// How many groups are asked for in one round trip.
const GROUPS_AT_ONCE: usize = 200;

/// When a poll has asked for groups for this long, it leaves the rest to the next one. Otherwise a slow broker would never
/// finish within `ANSWERED_WITHIN`.
const GROUPS_ASKED_FOR: Duration = Duration::from_secs(3);

/// A broker logs every denial, so a topic or a group that was denied is not requested again for this long.
const DENIED_FOR: Duration = Duration::from_secs(3600);

/// The topics and groups that the controllers' user may not describe.
#[derive(Default)]
pub(super) struct DeniedNames {
    topics: BTreeSet<Arc<str>>,
    groups: BTreeSet<String>,
    since: Option<Instant>,
}

impl DeniedNames {
    pub(super) fn forget_old(&mut self, now: Instant) {
        if now - *self.since.get_or_insert(now) > DENIED_FOR {
            *self = Self::default();
        }
    }

    fn has_topic(&self, name: &str) -> bool {
        self.topics.contains(name)
    }

    pub(super) fn describe(&self) -> impl Iterator<Item = String> {
        let topics = ("topic", abbreviate_list(&self.topics, NAMED_MAX, self.topics.len()));
        let groups =
            ("group", abbreviate_list(self.groups.iter().map(|group| excerpt(group)), NAMED_MAX, self.groups.len()));
        let named = [topics, groups].into_iter().filter(|(_, names)| !names.is_empty());
        named.map(|(kind, names)| {
            format!("{kind} {names}, because the controllers' user lacks the Describe permission there")
        })
    }
}

/// What one broker has said in one poll.
#[derive(Default)]
pub(super) struct BrokerActivity {
    high_watermarks: ListedOffsets,
    last_stable: ListedOffsets,
    /// `None` if the broker has not listed its groups.
    groups: Option<BTreeMap<String, GroupActivity>>,
    denied_groups: Vec<String>,
    is_loading: bool,
    is_in_kraft_mode: bool,
}

impl BrokerActivity {
    /// Takes the groups that a broker has `listed`, and asks it for the committed offsets of those whose turn it is.
    async fn read_groups(
        &mut self,
        broker: &mut BrokerConnection,
        mut listed: Vec<ListedGroup>,
        denied: &DeniedNames,
        watch: &Mutex<ClientWatch>,
    ) -> Result<(), ChannelError> {
        let mut groups = BTreeMap::new();
        for ListedGroup { name, has_members } in &listed {
            // An earlier denial stands for the answer.
            let is_asked = denied.groups.contains(name);
            let is_in_kraft_mode = self.is_in_kraft_mode;
            groups.insert(
                name.clone(),
                GroupActivity { is_asked, committed: None, has_members: *has_members, is_in_kraft_mode },
            );
        }
        listed.retain(|group| !denied.groups.contains(&group.name));
        let chosen = watch.lock().choose_groups(&listed);

        let can_batch = self.is_in_kraft_mode || !chosen.is_empty() && requests::can_batch_groups(broker).await?;
        let deadline = Instant::now() + GROUPS_ASKED_FOR;
        for names in chosen.chunks(GROUPS_AT_ONCE) {
            let mut fetched = requests::fetch_offsets(broker, names, can_batch).await?;
            for name in names {
                let Some(group) = groups.get_mut(*name) else { continue };
                group.is_asked = true;
                match fetched.remove(*name) {
                    Some(Ok(committed)) => group.committed = Some(committed),
                    Some(Err(code)) if code == ResponseError::GroupAuthorizationFailed.code() => {
                        self.denied_groups.push((*name).to_owned());
                    }
                    _ => {}
                }
            }
            if Instant::now() >= deadline {
                break;
            }
        }
        self.groups = Some(groups);
        Ok(())
    }

    /// Adds the answers of broker `id` to those of the whole cluster, and remembers which names it has denied.
    pub(super) fn add_to(self, id: NodeId, seen: &mut ClusterActivity, denied: &mut DeniedNames) {
        for (name, (high_watermark, _)) in self.high_watermarks.offsets {
            if let Some((last_stable, _)) = self.last_stable.offsets.get(&name).copied() {
                let offsets = PartitionOffsets { high_watermark, last_stable, is_in_kraft_mode: self.is_in_kraft_mode };
                seen.topics.entry(name.0).or_default().push((name.1, offsets));
            }
        }

        denied.topics.extend(self.high_watermarks.denied);
        denied.groups.extend(self.denied_groups);

        if let Some(groups) = self.groups {
            seen.listed_by.insert(id);
            seen.groups.extend(groups);
        }

        if self.is_loading {
            seen.loading.insert(id);
        }
    }
}

/// The connection to one run of one broker, and its recent failures.
pub(super) struct BrokerPoller {
    pub(super) run: BrokerRun,
    is_in_kraft_mode: bool,
    endpoint: ListenerEndpoint,
    security: ChannelSecurity,
    /// It is taken out for each use, and put back only after an answer.
    connection: Option<BrokerConnection>,
    was_loading: bool,
    /// The last failure, unless the broker has answered since.
    failure: Option<PollFailure>,
}

/// A poll that the broker has not answered.
struct PollFailure {
    error: ChannelError,
    at: Instant,
    /// Whether it was a refusal, or followed another failure.
    is_lasting: bool,
}

impl PollFailure {
    /// Whether the broker must not be polled again yet.
    fn is_backing_off(&self) -> bool {
        if matches!(self.error, ChannelError::Refused(_)) {
            return self.at.elapsed() < RETRIED_AFTER_REFUSAL;
        }
        self.is_lasting && self.at.elapsed() < RETRIED_AFTER
    }
}

async fn with_timeout<T>(asking: impl Future<Output = Result<T, ChannelError>>) -> Result<T, ChannelError> {
    let timed_out = || ChannelError::transient(format!("no answer within {} s", ANSWERED_WITHIN.as_secs()));
    timeout(ANSWERED_WITHIN, asking).await.unwrap_or_else(|_| Err(timed_out()))
}

impl BrokerPoller {
    pub(super) fn new(broker: &BrokerRegistration, endpoint: &ListenerEndpoint, security: &ChannelSecurity) -> Self {
        Self {
            run: BrokerRun::of(broker),
            is_in_kraft_mode: !broker.is_migrating_zk_broker,
            endpoint: endpoint.clone(),
            security: security.clone(),
            connection: None,
            was_loading: false,
            failure: None,
        }
    }

    /// The last error, if it is lasting. A single failure is normal, because a broker closes a connection whose login
    /// has expired.
    pub(super) fn find_lasting_failure(&self) -> Option<String> {
        self.failure.as_ref().filter(|failure| failure.is_lasting).map(|failure| failure.error.to_string())
    }

    /// Polls the broker; `None` if it does not answer, or is not retried yet. We ask whether its transaction
    /// coordinator is loading only while a verdict is due, or if it was loading at the last poll, because that request
    /// makes the broker go through all transactions.
    pub(super) async fn read_activity(
        &mut self,
        mut partitions: PartitionsByTopic,
        denied: &DeniedNames,
        watch: &Mutex<ClientWatch>,
        is_verdict_due: bool,
    ) -> Option<BrokerActivity> {
        if self.failure.as_ref().is_some_and(PollFailure::is_backing_off) {
            return None;
        }

        partitions.retain(|name, _| !denied.has_topic(name));
        match with_timeout(self.ask_for_activity(&partitions, denied, watch, is_verdict_due)).await {
            Ok(activity) => {
                self.failure = None;
                self.was_loading = activity.is_loading;
                Some(activity)
            }
            Err(error) => {
                let is_lasting = self.failure.is_some() || matches!(error, ChannelError::Refused(_));
                self.failure = Some(PollFailure { error, at: Instant::now(), is_lasting });
                None
            }
        }
    }

    async fn ask_for_activity(
        &mut self,
        partitions: &PartitionsByTopic,
        denied: &DeniedNames,
        watch: &Mutex<ClientWatch>,
        is_verdict_due: bool,
    ) -> Result<BrokerActivity, ChannelError> {
        let mut broker = match self.connection.take() {
            Some(broker) => broker,
            None => BrokerConnection::open(&self.endpoint, &self.security, NodeId::NONE).await?,
        };

        let mut activity = BrokerActivity {
            high_watermarks: requests::list_offsets(&mut broker, partitions, OffsetKind::HighWatermark).await?,
            last_stable: requests::list_offsets(&mut broker, partitions, OffsetKind::LastStable).await?,
            is_in_kraft_mode: self.is_in_kraft_mode,
            ..BrokerActivity::default()
        };
        match list_groups(&mut broker).await? {
            Err(code) => activity.is_loading = code == ResponseError::CoordinatorLoadInProgress.code(),
            Ok(listed) => activity.read_groups(&mut broker, listed, denied, watch).await?,
        }
        if self.is_in_kraft_mode
            && (is_verdict_due || self.was_loading)
            && requests::is_loading_transactions(&mut broker).await?
        {
            activity.is_loading = true;
        }

        self.connection = Some(broker);
        Ok(activity)
    }

    /// The partitions in this coordinator's ongoing transactions that began before the given time; `None` if it can't
    /// be asked.
    pub(super) async fn list_partitions_in_transactions(&mut self, began_before: i64) -> Option<Vec<PartitionName>> {
        let mut broker = self.connection.take()?;
        let listed = with_timeout(requests::list_partitions_in_transactions(&mut broker, began_before)).await;
        if listed.is_ok() {
            self.connection = Some(broker);
        }
        listed.ok().flatten()
    }
}
