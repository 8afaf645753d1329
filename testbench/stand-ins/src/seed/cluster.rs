//! The znodes that exist once in a cluster: the parents that Kafka creates, the cluster's id, the controller epoch, and
//! leftovers.

use super::acls::{LITERAL_ROOT, PREFIXED_ROOT, RESOURCE_TYPES};
use super::json::JsonBuilder;
use super::node::{RecordCounts, SeedFamily, SeedNode};
use super::random::SeededRandom;

/// Paths that brokers, the authorizer and the token store create at startup, parents first.
const PARENTS: [&str; 23] = [
    "/admin",
    "/admin/delete_topics",
    "/brokers",
    "/brokers/ids",
    "/brokers/topics",
    "/cluster",
    "/config",
    "/config/brokers",
    "/config/changes",
    "/config/clients",
    "/config/ips",
    "/config/topics",
    "/config/users",
    "/consumers",
    "/delegation_token",
    "/delegation_token/token_changes",
    "/delegation_token/tokens",
    "/isr_change_notification",
    LITERAL_ROOT,
    "/kafka-acl-changes",
    "/kafka-acl-extended",
    PREFIXED_ROOT,
    "/kafka-acl-extended-changes",
];

/// Producer ids are handed out in blocks of this many.
const PRODUCER_ID_BLOCK: i64 = 1000;

/// Values that are decided once and used in many places.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct SeedCluster {
    pub(super) id: String,
    pub(super) controller_epoch: i32,
    /// The moment at which the cluster is frozen, in milliseconds since 1970: some time in 2024.
    pub(super) now_ms: i64,
}

impl SeedCluster {
    pub(super) fn of(seed: u64) -> Self {
        let mut random = SeededRandom::of(seed, "cluster", 0);
        let id = random.uuid();
        let controller_epoch = 5 + i32::try_from(random.draw_below(60)).unwrap_or_default();
        let now_ms = 1_704_067_200_000 + 1000 * i64::from(random.draw_below(366 * 86_400));
        Self { id, controller_epoch, now_ms }
    }

    /// The parents of everything else, and the znodes that exist once.
    pub(super) fn nodes(&self, seed: u64, brokers: u32) -> impl Iterator<Item = SeedNode> + use<> {
        let mut random = SeededRandom::of(seed, "cluster nodes", 0);
        let parents = PARENTS.map(|path| SeedNode::parent(SeedFamily::Parents, path)).into_iter();
        let directories = [LITERAL_ROOT, PREFIXED_ROOT].into_iter().flat_map(|root| {
            RESOURCE_TYPES.map(|kind| SeedNode::parent(SeedFamily::Parents, format!("{root}/{kind}")))
        });

        let id = JsonBuilder::default().text("version", "1").text("id", &self.id).render_shuffled(&mut random);
        let block_start = PRODUCER_ID_BLOCK * i64::from(random.draw_below(10_000));
        let broker = 1 + random.draw_below(brokers);
        let block = JsonBuilder::default()
            .number("version", 1)
            .number("broker", broker)
            .text("block_start", &block_start.to_string())
            .text("block_end", &(block_start + PRODUCER_ID_BLOCK - 1).to_string())
            .render_shuffled(&mut random);
        let blocks = i32::try_from(block_start / PRODUCER_ID_BLOCK).unwrap_or_default();
        let feature = JsonBuilder::default()
            .number("version", 2)
            .number("status", 1)
            .raw("features", "{}")
            .render_shuffled(&mut random);
        let single = [
            SeedNode::new(SeedFamily::ClusterId, "/cluster/id", id),
            // Each election writes it again, so its value equals the znode's version.
            SeedNode::new(SeedFamily::ControllerEpoch, "/controller_epoch", self.controller_epoch.to_string())
                .at_version(self.controller_epoch),
            // Each block is a set-data; this number is only an example.
            SeedNode::new(SeedFamily::ProducerIds, "/latest_producer_id_block", block)
                .at_version(1 + blocks.min(20))
                .making(RecordCounts { producer_ids_record: 1, ..Default::default() }),
            SeedNode::parent(SeedFamily::Parents, "/log_dir_event_notification"),
            SeedNode::parent(SeedFamily::Parents, "/brokers/seqid").at_version(2),
            SeedNode::new(SeedFamily::Features, "/feature", feature),
        ];
        parents.chain(directories).chain(single)
    }
}

/// Leftovers: change notifications, and the offsets of old consumers. None of this is migrated.
pub(super) fn left_overs(seed: u64) -> impl Iterator<Item = SeedNode> {
    let mut random = SeededRandom::of(seed, "left-overs", 0);
    let mut json = |object: JsonBuilder| object.render_shuffled(&mut random);
    let notification = |path: &str, data: String| SeedNode::new(SeedFamily::Notifications, path, data);
    let consumer = |path: &str, data: &str| SeedNode::new(SeedFamily::Consumers, path, data);
    [
        // ZooKeeper numbers them from 0, by the number of children created so far, so the next one gets an unused name.
        notification(
            "/config/changes/config_change_0000000000",
            json(
                JsonBuilder::default().number("version", 2).text("entity_path", "users/checkout/clients/checkout-web"),
            ),
        ),
        notification(
            "/config/changes/config_change_0000000001",
            json(
                JsonBuilder::default()
                    .number("version", 1)
                    .text("entity_type", "topics")
                    .text("entity_name", "retired"),
            ),
        )
        .awkward(Some("a notification in the format of version 1")),
        notification("/kafka-acl-changes/acl_changes_0000000000", "TOPIC:payments".to_owned()),
        notification(
            "/kafka-acl-extended-changes/acl_changes_0000000000",
            json(
                JsonBuilder::default()
                    .number("version", 1)
                    .text("resourceType", "TOPIC")
                    .text("name", "audit.")
                    .text("patternType", "PREFIXED"),
            ),
        ),
        notification("/delegation_token/token_changes/token_change_0000000000", "b2xkLXRva2VuLTAwMDAwMA".to_owned()),
        consumer("/consumers/mirror-0.8", "").awkward(Some("offsets of a consumer of Kafka 0.8")),
        consumer("/consumers/mirror-0.8/ids", ""),
        consumer("/consumers/mirror-0.8/offsets", ""),
        consumer("/consumers/mirror-0.8/offsets/retired", ""),
        consumer("/consumers/mirror-0.8/offsets/retired/0", "41523"),
        consumer("/consumers/mirror-0.8/owners", ""),
    ]
    .into_iter()
}
