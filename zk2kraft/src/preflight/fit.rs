//! Whether controllers with this configuration can take over this cluster. It finds weeks in advance what would stop
//! the start and `go`, because all of them judge brokers with [`broker_service::channel::objections`] and
//! [`kafka_config::cluster_settings::compare`].

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use broker_service::channel::{
    BrokerSettings, ChannelSecurity, ControllerSettings, Objection, describe_broker, objections,
};
use broker_service::settings::ServingSettings;
use controller::failure::{Failure, unread};
use controller::finding::{Code, Finding, Severity, Thing};
use controller::fit::{listeners, lists, objection_finding, registered};
use controller::{read_shared_settings, setting_findings};
use kafka_config::cluster_settings::ClusterSettings;
use kafka_config::kraft_mode::PROTOCOL_MAP;
use kafka_config::{BrokerConfig, SecurityProtocol};
use metadata_core::brokers::{BrokerIds as _, BrokerPresence};
use metadata_core::id::NodeId;
use store_zk::ZkBrokerIds;
use store_zk::access_lists::AccessLists;
use tokio::task::JoinSet;

use crate::cli::{ZooKeeper, ZooKeeperArgs, unusable_file};

pub(crate) const CONTROLLER: &str = "CONTROLLER";

/// What is known about the planned controllers.
#[derive(Debug, Clone, Default)]
pub struct Plan {
    /// The controllers' ids.
    pub ids: BTreeSet<NodeId>,
    /// The settings in their configuration file, except for listeners.
    pub controllers: ControllerSettings,
    /// `listener.security.protocol.map` in that file.
    pub protocol_map: Option<String>,
    /// The listener at which brokers will find them, in upper case; `None` for each broker's inter-broker listener.
    pub inter_broker_listener: Option<String>,
    /// Whether brokers will get migration settings first. Then fewer findings matter.
    pub migration_mode: bool,
}

impl Plan {
    /// The plan for controllers with this configuration file.
    ///
    /// # Errors
    /// The file can't be read, or a value in it can't be used.
    pub fn read(file: &ZooKeeperArgs) -> Result<Self, Failure> {
        let quorum = file.quorum()?;
        let unusable = |error| unusable_file(file.zookeeper_config.as_deref().unwrap_or(Path::new("")), &error);
        // A file with which no controller would start must not pass.
        ServingSettings::of(&quorum.properties).map_err(unusable)?;
        Ok(Self {
            controllers: read_shared_settings(&quorum).map_err(unusable)?,
            protocol_map: quorum.properties.get(PROTOCOL_MAP).map(str::to_owned),
            inter_broker_listener: quorum.named_inter_broker_listener,
            ..Self::default()
        })
    }

    /// The security protocol of a controller in place of the brokers' listener with this name, as a controller reads it.
    fn protocol_at(&self, listener: &str) -> SecurityProtocol {
        let said = SecurityProtocol::in_map(self.protocol_map.as_deref(), listener).ok().flatten();
        said.unwrap_or(SecurityProtocol::PLAINTEXT)
    }

    /// A controller refuses to start if its own listener is less secure than the one between brokers by an oversight.
    fn left_open(&self, between_brokers: &str) -> Option<Finding> {
        let has_login = self.protocol_at(between_brokers).sasl || self.controllers.file.has_mtls_at(between_brokers);
        let is_chosen = matches!(SecurityProtocol::in_map(self.protocol_map.as_deref(), CONTROLLER), Ok(Some(_)));
        let cause =
            format!("brokers authenticate at {between_brokers}, but the controllers' file sets no security for it");
        let remedy = "add CONTROLLER to listener.security.protocol.map: with SASL as in docs/crossing.md, with SSL and \
                      ssl.client.auth, or with PLAINTEXT if only brokers and controllers can reach that port";
        let listener = Thing::Other("listener CONTROLLER".to_owned());
        (has_login && !is_chosen).then(|| Finding::new(Code::ControllerListenerOpen, listener, cause, remedy))
    }

    /// The controllers' settings to compare with this broker's, if they listen where it looks for them.
    fn beside(&self, broker: &BrokerSettings) -> ControllerSettings {
        let inter_broker_listener = self.inter_broker_listener.clone();
        let inter_broker_listener = inter_broker_listener.unwrap_or_else(|| broker.inter_broker_listener());
        let listeners = [(inter_broker_listener.clone(), self.protocol_at(&inter_broker_listener))].into();
        ControllerSettings { inter_broker_listener, listeners, ..self.controllers.clone() }
    }
}

/// Judges listeners by `/brokers/ids` alone, for brokers that did not send their settings: the planned listener of the
/// controllers or, if there is no plan, the listeners that the controllers' file names, and a broker's only one.
pub(super) fn registrations(
    brokers: &BTreeMap<NodeId, BrokerPresence>,
    described: &Described,
    plan: &Plan,
) -> Vec<Finding> {
    let map = plan.protocol_map.as_deref();
    let is_named = |listener: &str| matches!(SecurityProtocol::in_map(map, listener), Ok(Some(_)));
    let is_only = |id: &NodeId| brokers.get(id).is_some_and(|broker| broker.endpoints.len() == 1);
    let is_theirs = |id: &NodeId, listener: &str| match &plan.inter_broker_listener {
        Some(planned) => planned == listener,
        None => is_named(listener) || is_only(id),
    };
    let judged = registered(brokers).filter(|(id, listener, _)| {
        !plan.migration_mode && !described.settings.contains_key(id) && is_theirs(id, listener)
    });
    let judged: Vec<_> = judged.collect();
    let ours = judged.iter().map(|(_, listener, _)| (listener.clone(), plan.protocol_at(listener))).collect();
    listeners(judged, &ours)
}

/// What the brokers answered when asked for their settings.
#[derive(Debug, Clone, Default)]
pub struct Described {
    /// The brokers' settings.
    pub settings: BTreeMap<NodeId, BrokerSettings>,
    /// Brokers that refuse to show their settings.
    pub denied: BTreeMap<NodeId, Objection>,
    /// Brokers that could not be asked from here, with the reason.
    pub not_asked: BTreeMap<NodeId, String>,
}

impl Described {
    /// Asks each broker at its listeners, until one shows the settings: at some of them the controllers may be anonymous.
    pub async fn ask(brokers: &BTreeMap<NodeId, BrokerPresence>, security: &ChannelSecurity) -> Self {
        let mut asking = JoinSet::new();
        for (id, broker) in brokers {
            let (id, listeners, security) = (*id, broker.endpoints.clone(), security.clone());
            asking.spawn(async move {
                let (mut reasons, mut denied) = (Vec::new(), None);
                for (name, listener) in &listeners {
                    match describe_broker(listener, id, &security).await {
                        Ok(Ok(settings)) => return (id, Ok(Ok(settings))),
                        Ok(Err(objection)) => denied = Some(objection),
                        Err(reason) => reasons.push(format!("{name}: {reason}")),
                    }
                }
                (id, denied.map(Err).ok_or_else(|| reasons.join(", ")))
            });
        }
        let mut all = Self::default();
        for (id, answer) in asking.join_all().await {
            match answer {
                Ok(Ok(settings)) => drop(all.settings.insert(id, settings)),
                Ok(Err(denied)) => drop(all.denied.insert(id, denied)),
                Err(reason) => drop(all.not_asked.insert(id, reason)),
            }
        }
        all
    }
}

/// The findings on brokers' settings. `configs` has brokers' files, by name; they are judged for brokers that did not
/// send their settings, and reveal the values that the others hide.
pub(super) fn settings(described: &Described, configs: &[(String, BrokerConfig)], plan: &Plan) -> Vec<Finding> {
    let live = described.settings.iter().map(|(id, settings)| {
        let mut settings = settings.clone();
        if let Some((_, file)) = configs.iter().find(|(_, config)| config.id() == Some(*id)) {
            settings = settings.revealed_by(&ClusterSettings::of_file(file.all()));
        }
        (Thing::from(*id), settings)
    });
    let is_live = |config: &BrokerConfig| config.id().is_some_and(|id| described.settings.contains_key(&id));
    let files = configs.iter().filter(|(_, config)| !is_live(config));
    let files = files.map(|(file, config)| (whose(file, config), BrokerSettings::of(config.all())));
    let known: Vec<_> = live.chain(files).collect();
    let between = plan.inter_broker_listener.clone().or_else(|| Some(known.first()?.1.inter_broker_listener()));
    let shared: Vec<_> = known.iter().map(|(thing, settings)| (thing.clone(), &settings.cluster)).collect();
    let unshared = setting_findings(&shared, &plan.controllers.file.cluster);
    let judged = known.into_iter().flat_map(|(thing, settings)| {
        objections(&settings, &plan.beside(&settings)).into_iter().map(move |it| (thing.clone(), it))
    });
    let denied = described.denied.iter().map(|(id, it)| (Thing::from(*id), it.clone()));
    let objections = judged.chain(denied);
    let matters = objections.filter(|(_, it)| !plan.migration_mode || it.unfit.matters_in_migration_mode());
    let unfit = matters.map(|(thing, it)| objection_finding(thing, it));
    let has_file = |id: &NodeId| configs.iter().any(|(_, config)| config.id() == Some(*id));
    let not_asked = described.not_asked.iter().filter(|(id, _)| !has_file(id)).map(|(id, why)| {
        let cause = format!("no answer to the question for the settings ({why})");
        let remedy = "name the brokers' files with --broker-config, or set with --broker-client-config how to \
                      connect, because the controllers ask too, and may refuse";
        Finding::new(Code::BrokerNotAsked, *id, cause, remedy)
    });
    let left_open = plan.left_open(between.as_deref().unwrap_or(SecurityProtocol::PLAINTEXT.name()));
    unfit.chain(unshared).chain(not_asked).chain(left_open.filter(|_| !plan.migration_mode)).collect()
}

/// A configuration file, as something of its broker if the file has the id.
pub(super) fn whose(file: &str, config: &BrokerConfig) -> Thing {
    config.id().map_or_else(|| Thing::File(file.to_owned()), |id| Thing::of_broker(id, file))
}

/// Only the blockers in brokers' settings and access lists, which `go` would refuse. Writes nothing.
///
/// # Errors
/// ZooKeeper can't be read.
pub async fn in_the_way(
    zookeeper: &ZooKeeper,
    security: &ChannelSecurity,
    plan: &Plan,
) -> Result<Vec<Finding>, Failure> {
    let brokers = ZkBrokerIds::new(Arc::clone(&zookeeper.connector)).next().await.map_err(unread)?;
    let access = AccessLists::read(zookeeper.connector.as_ref(), &zookeeper.settings.client).await.map_err(unread)?;
    let mut found = settings(&Described::ask(&brokers, security).await, &[], plan);
    found.extend(lists(&access, plan.controllers.file.secures_znodes()));
    found.retain(|finding| finding.severity == Severity::Blocker);
    Ok(found)
}
