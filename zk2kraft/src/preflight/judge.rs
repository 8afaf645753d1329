//! Judges what was read.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use broker_service::channel::{BrokerSettings, Followable};
use broker_service::settings::ignored;
use controller::finding::{Code, Finding, Thing};
use controller::roll::without_spare_replica;
use kafka_config::cluster_settings::is_compared;
use kafka_config::kraft_mode::in_metadata::{Translated, all_translated, resource as resource_text};
use kafka_config::kraft_mode::{Quorum, refusals};
use kafka_config::{BrokerConfig, Voters, is_password_key};
use metadata_core::id::NodeId;
use metadata_core::image::{ConfigResourceType, MetadataImage, PartitionRegistration};
use metadata_core::metadata_version::MetadataVersion;
use store_zk::import::{Concern, Remedy};
use store_zk::znode::path;

use super::fit::{self, Plan};
use super::look::{Cluster, log_directories};
use crate::export::{AtWork, HOW_TO_RESTORE, LOST_TOPIC, MarkerState, Role, judge_brokers};
use crate::restart::disks::Disks;

/// Every finding, in order. `configs` are the brokers' files, by name.
pub fn judge(cluster: &Cluster, configs: &[(String, BrokerConfig)], plan: &Plan) -> Vec<Finding> {
    let mut found = at_work(&cluster.at_work);
    found.extend(registrations(cluster, &plan.ids));
    found.extend(cluster.problems.iter().map(|problem| {
        let code = match problem.remedy {
            Remedy::DoWithout(_) => Code::VendorFeature,
            _ => Code::ZnodeUnreadable,
        };
        Finding::new(code, Thing::Znode(problem.path.clone()), &problem.reason, problem.remedy.to_string())
    }));
    found.extend(cluster.warnings.iter().map(|warning| {
        let code = match warning.concern {
            Concern::NotCopied => Code::NotCopied,
            Concern::Unsupported => Code::Unsupported,
        };
        Finding::new(code, Thing::Znode(warning.path.clone()), &warning.reason, "")
    }));
    found.extend(controller::fit::lists(&cluster.lists, plan.controllers.file.secures_znodes()));
    found.extend(controller::fit::open_broker_list(&cluster.lists, &cluster.brokers));
    found.extend(fit::settings(&cluster.described, configs, plan));
    found.extend(fit::registrations(&cluster.brokers, &cluster.described, plan));
    found.extend(cluster.silent.iter().map(|(id, address, why)| {
        let listener = Thing::of_broker(*id, format!("broker {id} ({address})"));
        let cause = format!("can't be reached from here ({why})");
        let remedy =
            "the controllers must reach each broker at its inter.broker.listener.name: check host names and firewalls";
        Finding::new(Code::ListenerUnreachable, listener, cause, remedy)
    }));
    found.extend(
        cluster.not_followable.iter().map(|(id, followable)| followed(*id, *followable, cluster.metadata_version)),
    );
    found.extend(strangers(cluster));
    if let Some(image) = &cluster.image {
        found.extend(partitions(image, cluster.brokers.keys().copied().collect()));
        let settings = cluster.described.settings.values().filter_map(BrokerSettings::min_in_sync);
        let in_files = configs.iter().filter_map(|(_, config)| config.min_in_sync());
        found.extend(too_few_replicas(image, settings.chain(in_files).max(), |_| true));
        found.extend(dynamic_configs(image));
        found.extend(directories(image, &cluster.seen.cluster_id, configs));
    }
    found.extend(configs.iter().flat_map(|(file, config)| settings(file, config, cluster.metadata_version)));
    found.sort_unstable();
    found
}

fn followed(id: NodeId, followable: Followable, version: MetadataVersion) -> Finding {
    let cause = format!("brokers in KRaft mode could not replicate from this release at metadata version {version}");
    match followable {
        Followable::Never => {
            let cause = "the release is too old to work with KRaft controllers";
            Finding::new(
                Code::BrokerTooOld,
                id,
                cause,
                "upgrade it to Kafka 3.5 or later; or stop the cluster, and use `export`",
            )
        }
        Followable::UpTo(fits) => Finding::new(
            Code::MetadataVersion,
            id,
            cause,
            format!("set zk2kraft.metadata.version={fits} in the controllers' file"),
        ),
        Followable::Yes => Finding::new(Code::MetadataVersion, id, cause, "run this again"),
    }
}

/// Other users of this ZooKeeper, which can't work without it.
fn strangers(cluster: &Cluster) -> Vec<Finding> {
    let others = cluster.others.iter().map(|path| {
        let cause = "not Kafka's, so another program uses this ZooKeeper";
        let remedy = "find out which one before you shut ZooKeeper down";
        Finding::new(Code::ZookeeperShared, Thing::Znode(path.clone()), cause, remedy)
    });
    let groups = cluster.old_consumers.iter().map(|group| {
        let cause = "consumers from before Kafka 0.9 have stored their offsets there, and can't work without ZooKeeper";
        let group = Thing::Znode(format!("/consumers/{group}"));
        Finding::new(Code::OldConsumers, group, cause, "if they still run, replace them first")
    });
    others.chain(groups).collect()
}

fn at_work(AtWork { role, marker }: &AtWork) -> Vec<Finding> {
    let controller = Thing::Znode(path::CONTROLLER.to_owned());
    let role = match role {
        Some(Role::KRaft(id)) => Some(Finding::new(
            Code::MigrationUnderWay,
            controller,
            format!("KRaft controller {id} is the active controller of this cluster"),
            "finish that migration, or roll it back",
        )),
        Some(Role::Orphaned(id)) => Some(Finding::new(
            Code::Orphaned,
            controller,
            format!("it names {id} and belongs to no session, so no broker created it"),
            "find out what did, then delete it",
        )),
        Some(Role::Broker(_)) | None => None,
    };
    let left = |cause: String| {
        let remedy = format!("if that migration was rolled back, delete {}", path::MIGRATION);
        Some(Finding::new(Code::MigrationLeft, Thing::Znode(path::MIGRATION.to_owned()), cause, remedy))
    };
    let marker = match marker {
        // The finding on the controller covers this.
        _ if matches!(role, Some(Finding { code: Code::MigrationUnderWay, .. })) => None,
        MarkerState::None | MarkerState::Begun => None,
        MarkerState::Unreadable(reason) => left(format!("it can't be understood ({reason})")),
        MarkerState::Copied(offset) => {
            left(format!("an earlier migration copied this metadata into a log, up to offset {offset}"))
        }
    };
    role.into_iter().chain(marker).collect()
}

fn registrations(cluster: &Cluster, controllers: &BTreeSet<NodeId>) -> Vec<Finding> {
    let at = |id: &str| {
        let znode = format!("{}/{id}", path::BROKER_IDS);
        id.parse().map_or(Thing::Znode(znode.clone()), |id| Thing::of_broker(NodeId(id), znode))
    };
    let orphaned = cluster.seen.ownerless.iter().map(|id| {
        let cause = "belongs to no session, so no broker owns it";
        Finding::new(Code::Orphaned, at(id), cause, "delete it: it came with a backup or a copy")
    });
    let unreadable = cluster.brokers.iter().filter_map(|(id, broker)| {
        let cause = broker.malformed.clone()?;
        Some(Finding::new(
            Code::RegistrationUnreadable,
            at(&id.to_string()),
            cause,
            "restart that broker, which writes it again",
        ))
    });
    let taken = cluster.brokers.keys().filter(|id| controllers.contains(id)).map(|id| {
        let cause = "a controller is to have the same id, and can't";
        Finding::new(Code::NodeIdTaken, *id, cause, "choose other ids for the controllers")
    });
    let undescribed = cluster.brokers.iter().filter(|(id, _)| !cluster.described.settings.contains_key(id));
    let old = undescribed.filter_map(|(id, broker)| {
        let versions = broker.metadata_versions.filter(|versions| !versions.contains(cluster.metadata_version))?;
        let cause = format!("inter.broker.protocol.version is {versions}, according to {}", path::BROKER_IDS);
        let remedy = "set it to 3.0 or later on every broker, with one rolling restart";
        Some(Finding::new(Code::BrokerProtocol, *id, cause, remedy))
    });
    orphaned.chain(unreadable).chain(taken).chain(old).collect()
}

/// Partitions with the same problem share a finding.
pub(super) fn partitions(image: &MetadataImage, there: BTreeSet<NodeId>) -> Vec<Finding> {
    let mut absent: BTreeMap<NodeId, Named> = BTreeMap::new();
    let (mut offline, mut behind, mut moving) = (Named::default(), Named::default(), Named::default());
    for (key, partition) in image.topics().all_partitions() {
        let name = || {
            let topic = image.topics().name(key.topic_id).map_or("", |name| name);
            format!("{topic}-{}", key.partition)
        };
        for id in partition.replicas.iter().filter(|id| !there.contains(id)) {
            absent.entry(*id).or_default().add(name);
        }
        let PartitionRegistration { replicas, isr, leader, .. } = partition.as_ref();
        if leader.is_none() {
            offline.add(name);
        } else if !replicas.iter().all(|id| isr.contains(id)) {
            behind.add(name);
        }
        if partition.is_being_reassigned() {
            moving.add(name);
        }
    }
    let absent = absent.into_iter().map(|(id, partitions)| {
        Finding::new(
            Code::BrokerAbsent,
            Thing::of_broker(id, format!("broker {id} ({partitions})")),
            "not running, but partitions have replicas there",
            "start the broker, or move its replicas to others with kafka-reassign-partitions.sh",
        )
    });
    let rest = [
        (Code::PartitionOffline, offline, "no leader", "start the brokers that were in sync last"),
        (
            Code::PartitionUnderReplicated,
            behind,
            "under-replicated",
            "wait until all replicas are in sync, because brokers can't be restarted before",
        ),
        (
            Code::ReassignmentUnderWay,
            moving,
            "being moved to other brokers",
            "wait until that is done, because brokers can't be restarted before",
        ),
    ];
    let rest = rest.into_iter().filter_map(|(code, partitions, cause, remedy)| {
        (partitions.count > 0).then(|| Finding::new(code, Thing::Other(partitions.to_string()), cause, remedy))
    });
    absent.chain(rest).collect()
}

/// Topics that would keep `next` from restarting one of the brokers that are to be restarted, found by the same rule.
pub(super) fn too_few_replicas(
    image: &MetadataImage,
    min_in_sync: Option<usize>,
    is_to_restart: impl Fn(&NodeId) -> bool,
) -> Vec<Finding> {
    let (mut single, mut strict) = <(Topics<'_>, Topics<'_>)>::default();
    for (topic, _, partition) in without_spare_replica(image, min_in_sync) {
        let of = if partition.replicas.len() == 1 { &mut single } else { &mut strict };
        let brokers: Vec<_> = partition.replicas.iter().filter(|id| is_to_restart(id)).collect();
        if !brokers.is_empty() {
            of.names.insert(topic);
            of.brokers.extend(brokers);
        }
    }
    let rows = [
        (single, "a single replica", "add a replica with kafka-reassign-partitions.sh"),
        (
            strict,
            "min.insync.replicas is not below the number of replicas",
            "lower min.insync.replicas, or add a replica with kafka-reassign-partitions.sh",
        ),
    ];
    let found = rows.into_iter().flat_map(|(Topics { names, brokers }, what, remedy)| {
        let cause = format!(
            "{what}, so clients can't write while its broker restarts; `roll` and `next` will hold back {} of the brokers",
            brokers.len()
        );
        let remedy = format!("{remedy}; or accept the pause, with `next --despite-partitions`");
        let topics = names.into_iter().map(|name| Thing::Topic(name.to_owned()));
        topics.map(move |topic| Finding::new(Code::TooFewReplicas, topic, &cause, &remedy))
    });
    found.collect()
}

/// Topics, and the brokers that have them.
#[derive(Debug, Default)]
struct Topics<'a> {
    names: BTreeSet<&'a str>,
    brokers: BTreeSet<NodeId>,
}

/// A number of partitions, with the name of the first.
#[derive(Debug, Default)]
struct Named {
    first: String,
    count: usize,
}

impl Named {
    fn add(&mut self, name: impl Fn() -> String) {
        if self.count == 0 {
            self.first = name();
        }
        self.count += 1;
    }
}

impl std::fmt::Display for Named {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.count {
            0 | 1 => f.write_str(&self.first),
            count => write!(f, "{} and {} more partitions", self.first, count - 1),
        }
    }
}

pub(super) fn dynamic_configs(image: &MetadataImage) -> Vec<Finding> {
    let mut found = Vec::new();
    for (resource, entries) in image.configs().iter().filter(|(it, _)| it.resource_type == ConfigResourceType::Broker) {
        for name in entries.0.keys().filter(|name| is_password_key(name)) {
            let cause = format!("{name} is encrypted in ZooKeeper, but not in KRaft's log");
            let remedy = "protect the controllers' directories, or move it into the brokers' files";
            found.push(Finding::new(
                Code::SecretReadable,
                with_configs(resource.resource_type, &resource.name),
                cause,
                remedy,
            ));
        }
    }
    for Translated { was, becomes, change } in all_translated(image) {
        let name = &was.name;
        let (code, cause, remedy) = match becomes.as_slice() {
            // Only the value changes, because Kafka 4 refuses the present one.
            [least] if least.name == *name => {
                let least = least.value.as_deref().unwrap_or_default();
                let cause = format!("{name} is below {least}, with which Kafka 4 brokers refuse to start");
                (Code::TopicConfigRefused, cause, format!("set it to {least} or more with kafka-configs.sh"))
            }
            [] => {
                let why = change.what.trim_start_matches("left out: ");
                (Code::ConfigGone, format!("Kafka 4 ignores {name}: {why}"), String::new())
            }
            renamed => {
                let names: Vec<_> = renamed.iter().map(|it| it.name.as_str()).collect();
                let cause = format!("Kafka 4 ignores {name}, and has several configs in its place");
                let remedy = format!("set {} to the same value with kafka-configs.sh", names.join(" and "));
                (Code::ConfigGone, cause, remedy)
            }
        };
        found.push(Finding::new(
            code,
            with_configs(ConfigResourceType::from_code(was.resource_type), &was.resource_name),
            cause,
            remedy,
        ));
    }
    found
}

/// What has these configs.
fn with_configs(kind: ConfigResourceType, name: &str) -> Thing {
    match (kind, name.parse()) {
        (ConfigResourceType::Topic, _) => Thing::Topic(name.to_owned()),
        (ConfigResourceType::Broker, Ok(id)) => NodeId(id).into(),
        (kind, _) => Thing::Other(resource_text(kind, name)),
    }
}

/// The findings on brokers' log directories, as far as these are on this machine.
pub(super) fn directories(image: &MetadataImage, cluster_id: &str, configs: &[(String, BrokerConfig)]) -> Vec<Finding> {
    let (logs, unreadable) = log_directories(configs);
    let judged = judge_brokers(&logs, image, cluster_id);
    let unreadable = unreadable.into_iter().map(|(file, cause)| {
        let remedy = "run this as the broker's user, or repair the directory";
        Finding::new(Code::LogDirectory, Thing::File(file), cause, remedy)
    });
    let problems = judged.problems.into_iter().map(|cause| {
        Finding::new(
            Code::LogDirectory,
            Thing::Other("a log directory".to_owned()),
            cause,
            "do this before you restart that broker",
        )
    });
    let ids = judged.without_topic_id.into_iter().map(|it| {
        let cause = "no partition.metadata, so a broker in KRaft mode would set it aside, and begin without messages";
        let remedy = "restart that broker with inter.broker.protocol.version 2.8 or later: it writes the file";
        let replica = Thing::Directory(it.dir.join(&it.replica).display().to_string());
        Finding::new(Code::TopicIdMissing, replica, cause, remedy)
    });
    let strays = judged.strays.into_iter().map(|path| {
        let cause =
            "the metadata has no such replica on this broker, which will rename it to NAME.ID-stray in KRaft mode";
        Finding::new(Code::StrayReplica, Thing::Directory(path), cause, "delete it afterwards if you don't need it")
    });
    let lost = judged
        .lost_topics
        .into_iter()
        .map(|topic| Finding::new(Code::StrayReplica, Thing::Topic(topic), LOST_TOPIC, HOW_TO_RESTORE));
    let unused = configs.iter().filter_map(|(_, config)| Disks::look(&config.log_dirs()).ok());
    let unused = unused.flat_map(|disks| disks.to_prepare()).map(|(cause, remedy)| {
        Finding::new(Code::LogDirectory, Thing::Other("a new log directory".to_owned()), cause, remedy)
    });
    unreadable.chain(problems).chain(unused).chain(ids).chain(strays).chain(lost).collect()
}

pub(super) fn settings(file: &str, config: &BrokerConfig, version: MetadataVersion) -> Vec<Finding> {
    let found = |code, cause: String, remedy: &str| Finding::new(code, fit::whose(file, config), cause, remedy);
    let generated = config.id().is_none().then(|| {
        let cause = match config.get("broker.id") {
            Some(id) if id.contains("${") => "broker.id is a reference that only the broker itself can follow",
            _ => "no broker.id, so ZooKeeper generated one; brokers in KRaft mode need theirs in the file",
        };
        let remedy = "run `next` on the broker's machine: it takes the id from meta.properties in log.dirs";
        found(Code::BrokerIdGenerated, cause.to_owned(), remedy)
    });
    // Any controllers do, because only the broker's own settings are judged.
    let controller = NodeId(i32::MAX);
    let voters = Voters([(controller, "localhost:9093".to_owned())].into());
    let quorum = Quorum { node_id: controller, voters, data_dir: PathBuf::new() };
    let refused = refusals(&config.as_broker(config.id().unwrap_or(NodeId(0)), &quorum)).into_iter().map(|cause| {
        let cause = format!("a broker in KRaft mode would not start with these settings: {cause}");
        found(Code::BrokerConfigRefused, cause, "change that in the file before the broker's restart")
    });
    let directories = (config.log_dirs().len() > 1 && !version.supports_directories()).then(|| {
        let cause = format!("several log.dirs, which metadata version {version} does not support");
        found(Code::MetadataVersion, cause, "start with metadata version 3.7-IV2 or later")
    });
    // The comparison with the controllers' settings reports plug-ins.
    let ignored = ignored(|key| config.get(key)).into_iter().filter(|(key, _)| !is_compared(key)).map(|(key, why)| {
        let cause = format!("{key} has no effect while zk2kraft's controllers are active: {why}");
        found(
            Code::SettingIgnored,
            cause,
            "Apache Kafka's own controllers apply it again if it is in their kafka.properties",
        )
    });
    let gone = config.advice().into_iter().map(|advice| {
        let remedy = advice.replacement.map_or_else(
            || "`zk2kraft next` leaves it out".to_owned(),
            |new| format!("`zk2kraft next` sets {new} instead"),
        );
        let cause = format!("{}: {}", advice.setting, advice.why);
        found(Code::SettingGone, cause, &remedy)
    });
    generated.into_iter().chain(refused).chain(directories).chain(ignored).chain(gone).collect()
}

#[cfg(test)]
mod tests;
