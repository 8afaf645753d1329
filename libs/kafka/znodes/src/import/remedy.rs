//! How to repair what can't be imported.

use std::fmt;

use metadata_core::id::NodeId;
use metadata_core::metadata_version::MetadataVersion;

use super::VendorFeature;
use super::findings::ImportFault;
use crate::znode::MalformedData;

/// How to repair an [`ImportProblem`](super::ImportProblem). Every problem has a remedy. A test applies each kind of
/// remedy, and then imports again.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum ImportRemedy {
    /// Set the znode to this empty content, and set its previous content again with Kafka's tools.
    Reset(&'static str),
    /// Delete the znode, which is not needed.
    Delete,
    /// Delete the znode and everything below it, and add those access control entries again in KRaft mode.
    DeleteNestedAcls,
    /// Remove this property from the znode, and set it again with Kafka's tools.
    DeleteProperty(String),
    /// Give a property another value with Kafka's tools.
    SetProperty {
        /// The property.
        name: String,
        /// What it should be.
        value: String,
    },
    /// Remove the lists of throttled replicas from this topic with Kafka's tool for reassignments. (`kafka-configs.sh`
    /// can't do it: it reads the configs first, and brokers can't return one that is so long.)
    ClearThrottles(String),
    /// Give the controller the brokers' secret. If it is lost, remove this property and set it again.
    ProvideSecret(String),
    /// Use this metadata version or a later one, because the present one can't hold the znode's content.
    RaiseMetadataVersion(MetadataVersion),
    /// Move the znode's content to this path, if it doesn't exist, and delete the znode.
    MoveTo(String),
    /// Write the topic's znode again, or delete it if the topic is gone.
    RestoreTopic,
    /// Write the topic's id, which the brokers still have, into its znode.
    RestoreTopicId,
    /// Set a partition's list of brokers in the topic's znode to these.
    SetBrokers {
        /// The list's key, `partitions` for the replicas themselves.
        key: &'static str,
        /// What it should be.
        brokers: Vec<NodeId>,
    },
    /// Write the partition's state again.
    RestoreState,
    /// Write a new producer id block that is above every id that was handed out.
    RestoreProducerIds,
    /// Stop using a feature that Apache Kafka doesn't have.
    StopUsingFeature(VendorFeature),
    /// Restore what is missing, or confirm that it was deleted on purpose.
    RestoreSettings,
    /// Nothing needs to be repaired. The znodes changed while they were read, so the import only has to be repeated.
    ReadAgain,
}

impl fmt::Display for ImportRemedy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::RestoreSettings => f.write_str(
                "restore what is missing from a backup, then verify ZooKeeper against the log; if it was deleted on purpose, start the \
                 controllers again with zk2kraft.max.deleted.topics.share=1",
            ),
            Self::Reset(data) => write!(f, "set it to {data}, then set its previous content again with Kafka's tools"),
            Self::Delete => f.write_str("delete it"),
            Self::DeleteNestedAcls => f.write_str(
                "write them down, then delete this znode and everything below it; add them again with kafka-acls.sh once the brokers are in \
                 KRaft mode, which keeps them",
            ),
            Self::DeleteProperty(name) => write!(f, "remove `{name}`, then set it again with kafka-configs.sh"),
            Self::SetProperty { name, value } => write!(f, "set `{name}` to [{value}] with kafka-configs.sh"),
            Self::ClearThrottles(topic) => write!(
                f,
                "once no reassignment needs it, remove it through a broker in ZooKeeper mode, with kafka-reassign-partitions.sh \
                 --bootstrap-server BROKER:PORT --verify --reassignment-json-file FILE, where FILE names the topic and the present \
                 replicas of a partition: {{\"version\":1,\"partitions\":[{{\"topic\":\"{topic}\",\"partition\":0,\"replicas\":[N,..]}}]}}"
            ),
            Self::ProvideSecret(name) => write!(
                f,
                "give the controller the brokers' password.encoder.secret; if each broker has its own, first give all \
                 of them the same one, with the former one as password.encoder.old.secret, and restart them, because \
                 that encrypts their passwords anew; if it is lost, remove `{name}` and set it again with \
                 kafka-configs.sh"
            ),
            Self::RaiseMetadataVersion(version) => write!(f, "use {version} or later"),
            Self::MoveTo(path) => write!(f, "if there is no {path}, create it with the same data; then delete this one"),
            Self::RestoreTopic => f.write_str(
                "if the topic is gone, delete the znode and everything below it; otherwise write it again as Kafka does, with the id and \
                 the partitions that the topic's directories on the brokers have",
            ),
            Self::RestoreTopicId => f.write_str(
                "write it into the znode as \"topic_id\", from the file partition.metadata in any of the topic's directories on \
                 the brokers. With another id the topic would lose its messages. Only if no broker has such a file, let one with \
                 inter.broker.protocol.version 2.8 or later become the controller, which gives it an id",
            ),
            Self::SetBrokers { key, brokers } => {
                let brokers = brokers.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
                write!(f, "set it to [{brokers}] in `{key}`")
            }
            Self::RestoreState => f.write_str(
                "if the partition was being created, try again; otherwise \
                 write {\"version\":1,\"leader\":N,\"leader_epoch\":E,\"controller_epoch\":1,\"isr\":[N]}, where N is the broker \
                 that has the most of its messages, and E is above the last epoch in that broker's leader-epoch-checkpoint",
            ),
            Self::RestoreProducerIds => f.write_str(
                "write {\"version\":1,\"broker\":-1,\"block_start\":\"S\",\"block_end\":\"E\"}, where S is above every id that was \
                 handed out, and E is S + 999: the brokers' logs say \"Acquired new producerId block\"",
            ),
            Self::StopUsingFeature(feature) => f.write_str(feature.remedy()),
            Self::ReadAgain => f.write_str("try again"),
        }
    }
}

impl MalformedData {
    /// Makes this a problem of the import, with its remedy.
    pub(super) fn with_remedy(self, remedy: ImportRemedy) -> ImportFault {
        ImportFault { reason: self.to_string(), remedy }
    }
}
