//! Requests that old tools leave in ZooKeeper, on the in-memory one.

use std::sync::Arc;

use metadata_core::brokers::{AssignedReplicas as _, AssignedTopics as _};
use metadata_core::id::{NodeId, PartitionId};
use metadata_core::projection::StoreProjection as _;
use store_zk::client::ZkOp;
use store_zk::{ToolRequest, ZkStore};

use crate::fake_ahead::{copied, create, used};
use crate::story::options;

#[tokio::test]
async fn where_deletions_are_forbidden_a_marked_topic_stays() {
    for delete_topics in [true, false] {
        let (zookeeper, _) = used().await;
        let marked = r#"{"version":3,"topic_id":"BQIDBAUGBwieN3m5f0p8FQ","partitions":{"0":[7]}}"#;
        let mark = "/admin/delete_topics/marked";
        zookeeper.foreign(vec![create("/brokers/topics/marked", marked), create(mark, "")]).expect("the mark");
        let store = ZkStore::new(
            Arc::new(zookeeper.connector()),
            crate::story::options_with(|it| it.delete_topics = delete_topics),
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
        assert_eq!(tree.contains_key(mark), !delete_topics, "a request goes only when it is carried out");
        let told = store.last_import().expect("an import").warnings.iter().any(|warning| warning.path == mark);
        assert!(told, "delete_topics {delete_topics}");
    }
}

#[tokio::test]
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

    let requests =
        [ToolRequest::DeleteTopic("kept".into()), ToolRequest::ReassignPartitions, ToolRequest::ElectPreferredLeaders];
    zookeeper.foreign(requests.iter().map(|request| create(&request.path(), "")).collect()).expect("the requests");
    let without_id = r#"{"version":1,"partitions":{"0":[7],"1":[7]}}"#;
    zookeeper.foreign(vec![ZkOp::set_data("/brokers/topics/grown", without_id, None)]).expect("another partition");
    let added = ToolRequest::AddPartitions { topic: "grown".into(), partitions: 2 };
    assert_eq!(store.find_added_partitions(|| image.clone()).await.expect("the topics"), [added]);

    writer.full_sync(&image).await.expect("another sync");
    assert_eq!(store.read_admin_requests().await.expect("the requests"), requests);
    let comparison = store.compare(&image, 10).await.expect("a comparison");
    assert_eq!(comparison.ignored_requests, requests.map(|request| request.path()));
    assert_eq!(comparison.differences, []);
}
