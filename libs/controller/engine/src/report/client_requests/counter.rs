//! Keeps the [`ClientRequestCounts`] in a file, so that a restart of the controller does not hide earlier refusals.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use std::{fs, io};

use broker_service::hooks::WriteHooks;
use broker_service::serve::AnswerObserver;
use control_protocol::ClientRequestCounts;
use kafka_common::KafkaError;
use kafka_config::kraft_mode::TargetRelease;
use kafka_config::private_file::write_private;
use kafka_wire::server::{ListenerRefusal, Request, RequestCaller, Response};
use metadata_core::id::{NodeId, TimestampMs};
use metadata_core::stored_format::{FormatVersion, UnreadableData};
use tokio::sync::Notify;
use tokio::task::spawn_blocking;

use super::assignments::list_assigned_nodes;
use super::tool_writes::ToolWrite;
use super::{add_request, describe_client, kafka_4};

const FILE: &str = "client-requests.json";
const FORMAT: FormatVersion = FormatVersion(1);

/// The least time between two writes, so that a flood of refusals does not keep the log's disk busy.
const SAVE_PAUSE: Duration = Duration::from_secs(3);

/// Counts the requests that the broker service has refused, and those that Kafka 4 would refuse.
pub(crate) struct ClientRequestCounter {
    path: PathBuf,
    target: TargetRelease,
    has_hooks: bool,
    controller_ids: BTreeSet<NodeId>,
    /// Whether any broker runs in KRaft mode.
    is_any_migrated: Box<dyn Fn() -> bool + Send + Sync>,
    counts: parking_lot::Mutex<ClientRequestCounts>,
    changed: Notify,
    /// What the file holds. It is locked during a write, so that older counts never replace newer ones.
    saved: tokio::sync::Mutex<Option<ClientRequestCounts>>,
    /// Why the file could not be read at the start. Nothing is saved until the operator has deleted it.
    unreadable: parking_lot::Mutex<Option<UnreadableData>>,
}

impl ClientRequestCounter {
    /// Loads the counts from the file in `folder`, or starts from zero. The Raft log's folder is a good place for the
    /// file, because a rollback and a hand-over set that folder aside.
    ///
    /// A file that can't be read must not cost the cluster a controller, so it is only reported.
    pub(crate) fn load(folder: &Path, target: TargetRelease) -> Self {
        let path = folder.join(FILE);
        let (saved, unreadable) = match read_counts(&path) {
            Ok(saved) => (saved, None),
            Err(why) => (None, Some(why)),
        };
        let counts = saved.clone().unwrap_or_else(|| ClientRequestCounts { since: now_ms(), ..Default::default() });
        let counter = Self {
            path,
            target,
            has_hooks: false,
            controller_ids: BTreeSet::new(),
            is_any_migrated: Box::new(|| false),
            counts: counts.into(),
            changed: Notify::new(),
            saved: saved.into(),
            unreadable: unreadable.into(),
        };
        if let Some(warning) = counter.describe_unreadable_file() {
            tracing::error!("{warning}");
        }
        counter
    }

    /// A program's veto is meant, and a hook that fails is not the client's fault. So both are counted apart from refusals.
    pub(crate) fn with_hooks(self, hooks: &WriteHooks) -> Self {
        Self { has_hooks: !hooks.is_empty(), ..self }
    }

    /// Sets what it must know of the cluster.
    pub(crate) fn with_cluster(
        self,
        controller_ids: BTreeSet<NodeId>,
        is_any_migrated: impl Fn() -> bool + Send + Sync + 'static,
    ) -> Self {
        Self { controller_ids, is_any_migrated: Box::new(is_any_migrated), ..self }
    }

    /// Counts changes that a tool has written into ZooKeeper.
    pub(crate) fn note_tool_writes(&self, writes: BTreeSet<ToolWrite>) {
        for (kind, entity) in writes {
            add_request(&mut self.counts.lock().written_to_zookeeper, kind, &entity, now_ms());
            self.changed.notify_one();
        }
    }

    fn assigns_to_controller(&self, request: &Request) -> bool {
        list_assigned_nodes(request).iter().any(|id| self.controller_ids.contains(id))
    }

    /// A warning if the file could not be read, and is still there.
    pub(crate) fn describe_unreadable_file(&self) -> Option<String> {
        let mut unreadable = self.unreadable.lock();
        unreadable.take_if(|_| !self.path.exists());
        let why = unreadable.as_ref()?;
        let step = why.choose_step("delete that file, so that new counts are saved");
        Some(format!("earlier refusals of clients are not counted, because {}; {step}", why.at(self.path.display())))
    }

    /// The present totals.
    pub(crate) fn read(&self) -> ClientRequestCounts {
        let mut counts = self.counts.lock().clone();
        // The operator may have changed the target since these were counted.
        if self.target != TargetRelease::Kafka4 {
            counts.refused_by_kafka_4.clear();
        }
        counts
    }

    /// Saves the totals whenever they have changed. Runs until it is dropped.
    pub(crate) async fn keep_saved(self: Arc<Self>) {
        loop {
            let is_saved = self.save().await;
            tokio::time::sleep(SAVE_PAUSE).await;
            if is_saved {
                self.changed.notified().await;
            }
        }
    }

    /// Writes the counts to the file if they have changed. Returns whether the file is up to date; a failure is logged.
    pub(crate) async fn save(&self) -> bool {
        let mut saved = self.saved.lock().await;
        let counts = self.counts.lock().clone();
        if saved.as_ref() == Some(&counts) {
            return true;
        }
        if self.describe_unreadable_file().is_some() {
            return false;
        }
        let path = self.path.clone();
        let writing = spawn_blocking(move || {
            let json = serde_json::to_vec(&FORMAT.stamp(&counts))?;
            write_private(&path, json).map(|()| counts)
        });
        match writing.await.unwrap_or_else(|error| Err(io::Error::other(error))) {
            Ok(counts) => {
                *saved = Some(counts);
                true
            }
            Err(error) => {
                tracing::warn!(path = %self.path.display(), %error, "the counts of refused requests were not saved");
                false
            }
        }
    }
}

impl AnswerObserver for ClientRequestCounter {
    fn note_answer(&self, client: &RequestCaller, request: &Request, version: i16, response: &Response) {
        let error_codes = response.list_client_errors();
        let reasons = match self.target {
            TargetRelease::Kafka4 => kafka_4::find_reasons_to_refuse(request, version, response),
            TargetRelease::Kafka3_9 => Default::default(),
        };
        if error_codes.is_empty() && reasons.is_empty() {
            return;
        }

        let is_through_old_broker = client.is_forwarded() && !(self.is_any_migrated)();
        let client = describe_client(client.address.ip(), Some(&client.principal));
        let mut counts = self.counts.lock();
        for code in BTreeSet::from_iter(&error_codes) {
            let error = KafkaError::of_code(*code).unwrap_or(KafkaError::UnknownServerError);
            let kind = format!("{}.{error}", request.name());
            let tallies = match error {
                KafkaError::PolicyViolation if self.has_hooks => &mut counts.vetoed_by_hooks,
                KafkaError::UnknownServerError if self.has_hooks => &mut counts.failed_in_hooks,
                KafkaError::InvalidReplicaAssignment if self.assigns_to_controller(request) => {
                    &mut counts.assigned_to_controller
                }
                _ => &mut counts.refused,
            };
            add_request(tallies, &kind, &client, now_ms());
            if is_through_old_broker {
                let items = error_codes.iter().filter(|other| *other == code).count();
                let total = counts.returned_through_old_brokers.entry(kind).or_default();
                *total = total.saturating_add(items as u64);
            }
        }
        for reason in reasons {
            add_request(&mut counts.refused_by_kafka_4, &format!("{}.{reason}", request.name()), &client, now_ms());
        }
        self.changed.notify_one();
    }

    fn note_refusal(&self, refusal: ListenerRefusal) {
        let client = describe_client(refusal.address, refusal.principal.as_ref());
        add_request(&mut self.counts.lock().refused, &refusal.kind, &client, now_ms());
        self.changed.notify_one();
    }
}

fn read_counts(path: &Path) -> Result<Option<ClientRequestCounts>, UnreadableData> {
    FORMAT.parse_json_file(fs::read(path))
}

fn now_ms() -> i64 {
    TimestampMs::from(SystemTime::now()).0
}

#[cfg(test)]
mod on_files {
    use kafka_common::KafkaPrincipal;
    use kafka_protocol::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic};
    use kafka_protocol::messages::create_topics_response::CreatableTopicResult;
    use kafka_protocol::messages::{BrokerId, CreateTopicsRequest, CreateTopicsResponse};

    use super::*;

    /// Alice asks for three topics in version 1, and is denied two of them.
    fn create_topics(counter: &ClientRequestCounter) {
        answer_with(counter, [0, 29, 29]);
    }

    fn answer_with(counter: &ClientRequestCounter, codes: [i16; 3]) {
        answer_assignment(counter, 1, codes);
    }

    fn answer_assignment(counter: &ClientRequestCounter, replica: i32, codes: [i16; 3]) {
        let alice = RequestCaller {
            address: ([10, 0, 0, 7], 0).into(),
            principal: KafkaPrincipal::user("alice"),
            token_authenticated: false,
            client_id: String::new(),
        };
        let assignment = CreatableReplicaAssignment::default().with_broker_ids(vec![BrokerId(replica)]);
        let topic = CreatableTopic::default().with_assignments(vec![assignment]);
        let request = CreateTopicsRequest::default().with_topics(vec![topic; 3]);
        let results = codes.map(|code| CreatableTopicResult::default().with_error_code(code));
        let response = CreateTopicsResponse::default().with_topics(results.into());
        counter.note_answer(&alice, &Request::CreateTopics(request), 1, &Response::CreateTopics(response));
    }

    #[test]
    fn neither_a_programs_veto_nor_a_failed_hook_is_a_refusal() {
        let folder = tempfile::tempdir().unwrap();
        let count = |hooks: &WriteHooks| {
            let counter = ClientRequestCounter::load(folder.path(), TargetRelease::Kafka4).with_hooks(hooks);
            answer_with(&counter, [0, 44, -1]);
            let counts = counter.read();
            [counts.refused.len(), counts.vetoed_by_hooks.len(), counts.failed_in_hooks.len()]
        };
        let mut hooks = WriteHooks::default();
        assert_eq!(count(&hooks), [2, 0, 0]);
        hooks.set_placer(Arc::new(metadata_core::hooks::StripedPlacer::new()));
        assert_eq!(count(&hooks), [0, 1, 1]);
    }

    #[test]
    fn a_replica_on_a_controller_is_not_the_clients_fault() {
        let folder = tempfile::tempdir().unwrap();
        for (replica, expected) in [(3000, [0, 1]), (7, [1, 0])] {
            let counter = ClientRequestCounter::load(folder.path(), TargetRelease::Kafka4)
                .with_cluster([NodeId(3000)].into(), || false);
            answer_assignment(&counter, replica, [0, 0, KafkaError::InvalidReplicaAssignment.code()]);
            let counts = counter.read();
            assert_eq!([counts.refused.len(), counts.assigned_to_controller.len()], expected, "{replica}");
        }
    }

    #[test]
    fn errors_that_old_brokers_forward_are_counted_as_in_their_metrics() {
        let folder = tempfile::tempdir().unwrap();
        for (is_any_migrated, expected) in [(false, 2), (true, 0)] {
            let counter = ClientRequestCounter::load(folder.path(), TargetRelease::Kafka4)
                .with_cluster(BTreeSet::new(), move || is_any_migrated);
            create_topics(&counter);
            assert_eq!(counter.read().returned_through_old_brokers.values().sum::<u64>(), expected);
        }
    }

    #[tokio::test]
    async fn the_next_process_goes_on_from_the_totals() {
        let folder = tempfile::tempdir().unwrap();
        let first = ClientRequestCounter::load(folder.path(), TargetRelease::Kafka4);
        create_topics(&first);
        assert!(first.save().await);

        let second = ClientRequestCounter::load(folder.path(), TargetRelease::Kafka4);
        assert_eq!(second.read(), first.read());
        create_topics(&second);
        let counts = second.read();
        let denied = &counts.refused["CreateTopics.TOPIC_AUTHORIZATION_FAILED"];
        assert_eq!(denied.count, 2);
        assert_eq!(denied.clients, ["User:alice at 10.0.0.7".to_owned()].into());
        assert_eq!(counts.refused_by_kafka_4["CreateTopics.v1"].count, 2);

        let for_3_9 = ClientRequestCounter::load(folder.path(), TargetRelease::Kafka3_9);
        create_topics(&for_3_9);
        assert_eq!(for_3_9.read().refused_by_kafka_4, Default::default());
    }

    #[tokio::test(start_paused = true)]
    async fn a_change_is_saved_without_a_shutdown() {
        let folder = tempfile::tempdir().unwrap();
        let counter = Arc::new(ClientRequestCounter::load(folder.path(), TargetRelease::Kafka4));
        let saving = tokio::spawn(Arc::clone(&counter).keep_saved());
        for _ in 0..2 {
            tokio::time::sleep(SAVE_PAUSE * 2).await;
            assert_eq!(read_counts(&counter.path).unwrap(), Some(counter.read()));
            create_topics(&counter);
        }
        saving.abort();
    }

    #[tokio::test]
    async fn a_file_that_cannot_be_read_is_named_and_stays_until_it_is_deleted() {
        let newer = r#"{"version":2,"since":5,"refused":{},"refused_by_kafka_4":{}}"#;
        for (text, what) in [(r#"{"since": 5, "refused": {"#, "is damaged"), (newer, "was written by a newer")] {
            let folder = tempfile::tempdir().unwrap();
            let path = folder.path().join(FILE);
            fs::write(&path, text).unwrap();
            let counter = ClientRequestCounter::load(folder.path(), TargetRelease::Kafka4);
            create_topics(&counter);
            assert!(!counter.save().await && counter.read().since > 5);
            assert_eq!(fs::read_to_string(&path).unwrap(), text);
            assert!(counter.describe_unreadable_file().unwrap().contains(&format!("{FILE} {what}")), "{text}");

            fs::remove_file(&path).unwrap();
            assert!(counter.save().await);
            assert_eq!(counter.describe_unreadable_file(), None);
            assert_eq!(read_counts(&path), Ok(Some(counter.read())));
        }
    }
}
