//! Requests that old tools leave in ZooKeeper, on the in-memory one.

use std::sync::Arc;
use std::time::Duration;

use metadata_core::brokers::{AssignedReplicas as _, AssignedTopics as _};
use metadata_core::id::{NodeId, PartitionId};
use metadata_core::projection::StoreProjection as _;
use store_zk::{ToolRequest, ZkStore};
use zk_session::ZkOp;
use zk_session::fake::{FakeZooKeeper, InjectedFault};
use znodes::znode::path;

use crate::fake_ahead::{copied, create, used};
use crate::story::options;

/// The names in `/admin/delete_topics`, once the chain has nothing left to do. The clock must be paused.
async fn list_marks(zookeeper: &FakeZooKeeper) -> Vec<String> {
    tokio::time::sleep(Duration::from_secs(10)).await;
    zookeeper.dump().keys().filter_map(|path| path.strip_prefix("/admin/delete_topics/")).map(str::to_owned).collect()
}

fn mark(zookeeper: &FakeZooKeeper, names: &[impl AsRef<str>]) {
    for name in names {
        zookeeper.foreign(vec![create(&path::pending_deletion(name.as_ref()), "")]).expect("a mark");
    }
}

#[tokio::test(start_paused = true)]
async fn where_deletions_are_forbidden_a_marked_topic_stays() {
    for delete_topics in [true, false] {
        let (zookeeper, _) = used().await;
        let marked = r#"{"version":3,"topic_id":"BQIDBAUGBwieN3m5f0p8FQ","partitions":{"0":[7]}}"#;
        let mark = "/admin/delete_topics/marked";
        zookeeper.foreign(vec![create("/brokers/topics/marked", marked), create(mark, "")]).expect("the mark");
        let store = ZkStore::new(
            Arc::new(zookeeper.connector()),
            crate::story::options_with(|options| options.delete_topics = delete_topics),
        );
        let replicas = store.count_assigned_replicas().await.expect("the count");
        let topics = store.list_assigned_topics().await.expect("the topics");
        let assigned = topics.iter().find(|topic| topic.name == "marked");
        assert_eq!(
            assigned.map(|topic| topic.replicas[&PartitionId(0)].clone()),
            (!delete_topics).then(|| vec![NodeId(7)])
        );
        let (image, mut writer) = copied(&store).await;
        assert!(topics.iter().all(|topic| topic.id == image.topics().id(&topic.name) && topic.id.is_some()));
        writer.full_sync(&image).await.expect("the sync");
        let tree = zookeeper.dump();
        let found = (
            image.topics().id("marked").is_some(),
            replicas.contains_key(&NodeId(7)),
            tree.contains_key("/brokers/topics/marked"),
        );
        assert_eq!(found, (!delete_topics, !delete_topics, !delete_topics));
        let left = Vec::from_iter((!delete_topics).then_some("marked:ignored"));
        assert_eq!(list_marks(&zookeeper).await, left, "a request goes only when it is carried out");
        let told = store.last_import().expect("an import").warnings.iter().any(|warning| warning.path == mark);
        assert!(told, "delete_topics {delete_topics}");
    }
}

#[tokio::test(start_paused = true)]
async fn requests_that_come_after_the_copy_are_reported_and_outlast_a_sync() {
    let (zookeeper, _) = used().await;
    let topic = r#"{"version":3,"topic_id":"BQIDBAUGBwieN3m5f0p8FQ","partitions":{"0":[7]}}"#;
    zookeeper
        .foreign(vec![
            create("/brokers/topics/kept", topic),
            create("/brokers/topics/grown", &topic.replace("FQ", "FA")),
        ])
        .expect("two topics");
    let store = ZkStore::new(Arc::new(zookeeper.connector()), options());
    let (image, mut writer) = copied(&store).await;
    writer.full_sync(&image).await.expect("the first sync");
    assert_eq!(store.read_admin_requests().await.expect("the requests"), []);
    assert_eq!(store.find_added_partitions(|| image.clone()).await.expect("the topics"), []);

    let mut requests =
        [ToolRequest::DeleteTopic("kept".into()), ToolRequest::ReassignPartitions, ToolRequest::ElectPreferredLeaders];
    zookeeper.foreign(requests.iter().map(|request| create(&request.path(), "")).collect()).expect("the requests");
    let without_id = r#"{"version":1,"partitions":{"0":[7],"1":[7]}}"#;
    zookeeper.foreign(vec![ZkOp::set_data("/brokers/topics/grown", without_id, None)]).expect("another partition");
    let added = ToolRequest::AddPartitions { topic: "grown".into(), partitions: 2 };
    assert_eq!(store.find_added_partitions(|| image.clone()).await.expect("the topics"), [added]);

    assert_eq!(list_marks(&zookeeper).await, ["kept:ignored"]);
    requests[0] = ToolRequest::IgnoredDeletion("kept".into());
    writer.full_sync(&image).await.expect("another sync");
    assert_eq!(store.read_admin_requests().await.expect("the requests"), requests);
    let comparison = store.compare(&image, 10).await.expect("a comparison");
    assert_eq!(comparison.ignored_requests, requests.map(|request| request.path()));
    assert_eq!(comparison.differences, []);
}

#[tokio::test(start_paused = true)]
async fn marks_are_renamed_whether_or_not_the_answer_comes() {
    for fault in [None, Some(InjectedFault::DropRequest), Some(InjectedFault::LoseReply)] {
        for (written, left) in [
            (&["a", "b"][..], &["a:ignored", "b:ignored"][..]),
            (&["a", "a:ignored"], &["a:ignored"]),
            (&["a", "a/below", "b"], &["a", "a/below", "b:ignored"]),
        ] {
            let (zookeeper, store) = used().await;
            let (image, mut writer) = copied(&store).await;
            writer.full_sync(&image).await.expect("the sync");
            mark(&zookeeper, written);
            if let Some(fault) = fault {
                zookeeper.fail_multi(0, fault);
            }
            list_marks(&zookeeper).await;
            assert_eq!(writer.barrier().await.expect("the chain goes on"), image.position());
            assert_eq!(list_marks(&zookeeper).await, left, "{fault:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn thousands_of_marks_that_come_between_two_sessions_are_renamed() {
    let (zookeeper, store) = used().await;
    let (image, mut writer) = copied(&store).await;
    writer.full_sync(&image).await.expect("the sync");
    for session in zookeeper.sessions() {
        zookeeper.expire(session);
    }
    let topics: Vec<_> = (0..4000).map(|number| format!("{number:0253}")).collect();
    mark(&zookeeper, &topics);
    writer.barrier().await.expect("a new session");
    assert!(list_marks(&zookeeper).await.into_iter().eq(topics.iter().map(|topic| format!("{topic}:ignored"))));
}

#[tokio::test(start_paused = true)]
async fn a_deposed_controller_leaves_the_marks_to_its_successor() {
    let (zookeeper, store) = used().await;
    let (image, mut writer) = copied(&store).await;
    writer.full_sync(&image).await.expect("the sync");
    zookeeper.foreign(vec![ZkOp::set_data(path::CONTROLLER_EPOCH, "99", None)]).expect("an election");
    mark(&zookeeper, &["a"]);
    assert_eq!(list_marks(&zookeeper).await, ["a"]);
}
