//! The environment variables by which container images configure Kafka.

use std::collections::BTreeMap;
use std::str::FromStr;

use crate::cluster_settings::role_of;
use crate::definitions::ConfigDefs;
use crate::kraft_mode::PASSWORD_PLACEHOLDER;
use crate::kraft_mode::removed::advice;
use crate::{BrokerConfig, Properties, is_secret};

const PREFIX: &str = "KAFKA_";
const BITNAMI_PREFIX: &str = "KAFKA_CFG_";

/// Variables that begin like settings, but are for the start scripts, or come from a service of Kubernetes.
const NON_SETTING_PREFIXES: [&str; 8] = ["HOME", "VERSION", "OPTS", "JMX_", "LOG4J_", "TOOLS_", "SERVICE_", "PORT_"];

/// Bitnami's own variables that are about ZooKeeper.
const BITNAMIS_OBSOLETE: [&str; 2] = ["KAFKA_ZOOKEEPER_", "KAFKA_ENABLE_KRAFT"];

/// The maker of an image of Kafka 4.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ContainerImage {
    /// `apache/kafka`.
    Apache,
    /// `confluentinc/cp-kafka`.
    Confluent,
    /// `bitnami/kafka`.
    Bitnami,
}

impl FromStr for ContainerImage {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "apache" => Ok(Self::Apache),
            "confluent" => Ok(Self::Confluent),
            "bitnami" => Ok(Self::Bitnami),
            _ => Err("choose apache, confluent or bitnami"),
        }
    }
}

impl ContainerImage {
    /// The variable for a setting; `None` if the image can't spell it.
    fn variable_for(self, key: &str) -> Option<String> {
        let name = match self {
            Self::Apache | Self::Confluent => format!("{PREFIX}{}", key.replace('_', "__").replace('-', "___")),
            Self::Bitnami => format!("{BITNAMI_PREFIX}{key}"),
        };
        let name = name.replace('.', "_").to_uppercase();
        (!name.contains('-') && key_of(&name).as_deref() == Some(key)).then_some(name)
    }
}

/// The setting that a variable stands for (`KafkaDockerWrapper`, and Bitnami's `libkafka.sh`).
fn key_of(variable: &str) -> Option<String> {
    if let Some(rest) = variable.strip_prefix(BITNAMI_PREFIX) {
        let key = rest.to_lowercase().replace('_', ".");
        return Some(key.replace("sasl.ssl", "sasl_ssl").replace("sasl.plaintext", "sasl_plaintext"));
    }
    let rest = variable.strip_prefix(PREFIX)?;
    // Images have a `log.dirs`, which overrides `log.dir`, and Bitnami's uses `KAFKA_LOG_DIR` for its Log4j folder.
    let is_setting =
        rest != "LOG_DIR" && !rest.ends_with("_OPTS") && !NON_SETTING_PREFIXES.iter().any(|it| rest.starts_with(it));
    is_setting.then(|| rest.to_lowercase().replace('_', ".").replace("...", "-").replace("..", "_"))
}

/// The variables of a broker's container. It has no `Debug`, because they may be secrets.
#[derive(Clone)]
pub struct ContainerEnvironment(BTreeMap<String, String>);

/// How a container's variables must change.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EnvironmentChanges {
    /// The names of those to remove.
    pub remove: Vec<String>,
    /// Those to add, or to replace. In place of a secret it says where that is.
    pub set: BTreeMap<String, String>,
    /// The keys of settings that the image has no variable for.
    pub unspellable: Vec<String>,
}

impl ContainerEnvironment {
    /// Reads what `env` prints. Further lines of a value are left out.
    pub fn parse(text: &str) -> Self {
        let variables = text.lines().filter_map(|line| line.split_once('='));
        // Kubernetes defines KAFKA_PORT for a service of that name.
        let kafkas = variables.filter(|(name, value)| name.starts_with(PREFIX) && !value.starts_with("tcp://"));
        Self(kafkas.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
    }

    /// Whether they are for Bitnami's image.
    pub fn is_bitnamis(&self) -> bool {
        self.0.keys().any(|name| name.starts_with(BITNAMI_PREFIX))
    }

    /// Each variable that is a setting, with its key and its value. Bitnami's image has many others, and takes some settings without its prefix.
    fn settings(&self) -> impl Iterator<Item = (&String, String, &String)> {
        let is_bitnamis = self.is_bitnamis();
        self.0.iter().filter_map(move |(name, value)| {
            let key = key_of(name)?;
            let is_known = role_of(&key).is_some() || advice(&key, value).is_some();
            (!is_bitnamis || is_known || name.starts_with(BITNAMI_PREFIX)).then_some((name, key, value))
        })
    }

    /// The configuration that the image makes of them, as far as it differs from Kafka's defaults.
    pub fn to_config(&self) -> BrokerConfig {
        // Bitnami's image skips empty variables.
        let settings = self.settings().filter(|(_, _, value)| !value.is_empty() || !self.is_bitnamis());
        let mut config = settings.fold(Properties::new(), |all, (_, key, value)| all.with(&key, value));
        config.remove("log.dir");
        if config.get("log.dirs").is_none() {
            config.set("log.dirs", if self.is_bitnamis() { "/bitnami/kafka/data" } else { "/var/lib/kafka/data" });
        }
        if let (None, Some(advertised), false) =
            (config.get("listeners"), config.get("advertised.listeners"), self.is_bitnamis())
        {
            let bind =
                |entry: &str| Some(format!("{}://0.0.0.0:{}", entry.split_once("://")?.0, entry.rsplit_once(':')?.1));
            config
                .set("listeners", advertised.split(',').filter_map(|it| bind(it.trim())).collect::<Vec<_>>().join(","));
        }
        config.into()
    }

    /// The changes to the variables that make `image` start with the configuration `new`.
    pub fn list_changes(&self, new: &Properties, image: ContainerImage, cluster_id: &str) -> EnvironmentChanges {
        let mut changes = EnvironmentChanges::default();
        let mut kept = Vec::new();
        for (key, value) in new.iter() {
            let Some(name) = image.variable_for(key) else {
                changes.unspellable.push(key.to_owned());
                continue;
            };
            if self.0.get(&name).is_none_or(|old| old != value) {
                changes.set.insert(name.clone(), self.redact_if_secret(key, value));
            }
            kept.push(name);
        }
        let leaves_bitnami = self.is_bitnamis() && image != ContainerImage::Bitnami;
        let is_obsolete = |name: &&String| {
            self.settings().any(|(it, ..)| it == *name)
                || BITNAMIS_OBSOLETE.iter().any(|it| name.starts_with(it))
                || (leaves_bitnami && key_of(name).is_some())
        };
        changes.remove = self.0.keys().filter(|name| !kept.contains(name)).filter(is_obsolete).cloned().collect();
        let id_variable = if image == ContainerImage::Bitnami { "KAFKA_CLUSTER_ID" } else { "CLUSTER_ID" };
        changes.set.insert(id_variable.to_owned(), cluster_id.to_owned());
        changes
    }

    /// A setting that Kafka does not know may be a plug-in's secret.
    fn redact_if_secret(&self, key: &str, value: &str) -> String {
        let may_be_secret =
            is_secret(key) || (ConfigDefs::broker().resolve_name(key).is_none() && role_of(key).is_none());
        match self.settings().find(|(.., old)| *old == value) {
            Some((name, ..)) if may_be_secret => format!("(the value of {name})"),
            None if is_secret(key) && !value.contains(PASSWORD_PLACEHOLDER) => {
                format!("(the value of the dynamic config {key})")
            }
            _ => value.to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use ContainerImage::{Apache, Bitnami, Confluent};
    use metadata_core::id::NodeId;

    use super::*;
    use crate::kraft_mode::propose_voters;

    #[test]
    fn a_setting_has_the_variable_that_the_image_turns_into_it() {
        const SCRAM: &str = "listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config";
        for (image, key, expected) in [
            (Apache, "node.id", Some("KAFKA_NODE_ID")),
            (Confluent, SCRAM, Some("KAFKA_LISTENER_NAME_SASL__SSL_SCRAM___SHA___512_SASL_JAAS_CONFIG")),
            (
                Bitnami,
                "listener.name.sasl_ssl.ssl.client.auth",
                Some("KAFKA_CFG_LISTENER_NAME_SASL_SSL_SSL_CLIENT_AUTH"),
            ),
            (Bitnami, SCRAM, None),
            (Bitnami, "listener.name.a_b.ssl.client.auth", None),
        ] {
            assert_eq!(image.variable_for(key).as_deref(), expected, "{image:?}, {key}");
        }
    }

    #[test]
    fn what_an_image_adds_by_itself_is_known() {
        let text = "KAFKA_ADVERTISED_LISTENERS=A://k:1, B://localhost:2\nKAFKA_HEAP_OPTS=x\nKAFKA_PORT=tcp://k:1\nKAFKA_LOG_DIR=/l\nPATH=/bin";
        let config = ContainerEnvironment::parse(text).to_config();
        let expected = [
            ("advertised.listeners", "A://k:1, B://localhost:2"),
            ("listeners", "A://0.0.0.0:1,B://0.0.0.0:2"),
            ("log.dirs", "/var/lib/kafka/data"),
        ];
        assert_eq!(config.all().collect::<BTreeMap<_, _>>(), expected.into());
    }

    #[test]
    fn the_page_shows_what_is_printed() {
        let blocks = include_str!("../../docs/guides/containers.md").split("```yaml").skip(1);
        let mut variables = blocks.map(|block| {
            let lines = block
                .split("```")
                .next()
                .unwrap()
                .lines()
                .filter_map(|line| line.trim().strip_prefix("- ")?.split_once('='));
            let lines = lines.filter(|(name, _)| name.starts_with(PREFIX) || *name == "CLUSTER_ID");
            lines.map(|(name, value)| (name.to_owned(), value.to_owned())).collect::<BTreeMap<_, _>>()
        });
        let (mut before, after) = (variables.next().unwrap(), variables.next().unwrap());
        let (old, id) = (ContainerEnvironment(before.clone()), NodeId(1));
        let new = old.to_config().as_combined_node(id, &propose_voters(&[(id, old.to_config())]).unwrap());
        let changes = old.list_changes(&new, Confluent, &after["CLUSTER_ID"]);
        before.retain(|name, _| !changes.remove.contains(name));
        before.extend(changes.set);
        assert_eq!(before, after);
    }

    #[test]
    fn only_what_differs_is_named_and_no_secret_is_shown() {
        let old = ContainerEnvironment::parse(
            "KAFKA_BROKER_ID=1\nKAFKA_CFG_NUM_PARTITIONS=3\nKAFKA_CFG_SSL_KEY_PASSWORD=hush\nKAFKA_CFG_OWN_BEARER=shush\n\
             KAFKA_ZOOKEEPER_USER=z\nKAFKA_CLIENT_USERS=u\nKAFKA_HEAP_OPTS=x\nKAFKA_CFG_LISTENERS=\nKAFKA_LOG_DIR=/l",
        );
        let new = old.to_config().without_zookeeper().with("node.id", 1);
        let same = old.list_changes(&new, Bitnami, "id");
        assert_eq!(same.remove, ["KAFKA_BROKER_ID", "KAFKA_CFG_LISTENERS", "KAFKA_ZOOKEEPER_USER"]);
        assert!(same.set.keys().eq(["KAFKA_CFG_LOG_DIRS", "KAFKA_CFG_NODE_ID", "KAFKA_CLUSTER_ID"]), "{same:?}");
        let other = old.list_changes(&new, Apache, "id");
        assert_eq!((other.remove.len(), other.set.len()), (7, 6), "{other:?}");
        assert_eq!(other.set["KAFKA_SSL_KEY_PASSWORD"], "(the value of KAFKA_CFG_SSL_KEY_PASSWORD)");
        assert!(!format!("{other:?}").contains("hush"), "{other:?}");
    }
}
