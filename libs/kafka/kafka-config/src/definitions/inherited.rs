//! Where a topic gets the configs that it does not set itself (`KafkaConfigSchema.resolveEffectiveTopicConfig`).

use std::borrow::Cow;
use std::collections::BTreeMap;

use metadata_core::id::NodeId;
use metadata_core::image::{ConfigResource, MetadataImage};

use super::{ConfigDef, ConfigDefs};

/// Where a value comes from. The numbers are Kafka's (`DescribeConfigsResponse.ConfigSource`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigSource {
    /// The topic's own config.
    Topic = 1,
    /// A dynamic config of the controller's own node id.
    Controller = 2,
    /// A dynamic config of all brokers.
    AllBrokers = 3,
    /// The controller's configuration file.
    File = 4,
    /// Kafka's default.
    Default = 5,
}

/// The broker configs that topics inherit, as the controller sees them: nearest first. It can't see the brokers' own
/// files, so the controllers' files should contain the same values.
#[derive(Debug, Clone, Copy)]
pub struct InheritedConfigs<'a> {
    layers: [(ConfigSource, Option<&'a BTreeMap<String, String>>); 3],
}

impl<'a> InheritedConfigs<'a> {
    /// What topics inherit on this controller. `file` is the content of its configuration file.
    pub fn of(image: &'a MetadataImage, controller: Option<NodeId>, file: &'a BTreeMap<String, String>) -> Self {
        let of_controller = controller.and_then(|id| image.config(&ConfigResource::broker(Some(id))));
        let of_all_brokers = image.config(&ConfigResource::broker(None));
        Self {
            layers: [
                (ConfigSource::Controller, of_controller),
                (ConfigSource::AllBrokers, of_all_brokers),
                (ConfigSource::File, Some(file)),
            ],
        }
    }

    /// All configs of a topic: its own and those that it inherits, without the ones that Kafka hides.
    pub fn with_own(
        self,
        own: Option<&'a BTreeMap<String, String>>,
    ) -> impl Iterator<Item = (&'static ConfigDef, Option<Cow<'a, str>>, ConfigSource)> {
        ConfigDefs::topic().iter().filter(|def| !def.is_internal).map(move |def| {
            let own = own.and_then(|own| own.get(def.name));
            let (value, source) = match own {
                Some(value) => (Some(Cow::Borrowed(value.as_str())), ConfigSource::Topic),
                None => self.value(def),
            };
            (def, value, source)
        })
    }

    /// The value of a config that the topic does not set itself, and where that value comes from.
    pub fn value(&self, def: &ConfigDef) -> (Option<Cow<'a, str>>, ConfigSource) {
        for (source, configs) in self.layers {
            let first_synonym = def.synonyms.iter().find_map(|name| Some((*name, configs?.get(*name)?)));
            if let Some((name, value)) = first_synonym {
                return (Some(convert_to_millis(name, value)), source);
            }
        }
        (def.default.map(Cow::Borrowed), ConfigSource::Default)
    }
}

/// Converts a broker's hours or minutes to the milliseconds that topics use. A value that is not a number counts as 0
/// (`ConfigSynonym`).
pub(crate) fn convert_to_millis<'a>(name: &str, value: &'a str) -> Cow<'a, str> {
    let minutes_per_unit = if name.ends_with(".hours") {
        60
    } else if name.ends_with(".minutes") {
        1
    } else {
        return Cow::Borrowed(value);
    };
    let number: i32 = value.trim().parse().unwrap_or_default();
    Cow::Owned((i64::from(number) * minutes_per_unit * 60_000).to_string())
}

#[cfg(test)]
mod tests {
    use metadata_core::image::MetadataDelta;
    use metadata_core::record::ConfigRecord;

    use super::*;

    #[test]
    fn the_nearest_that_is_set_counts_and_hours_become_milliseconds() {
        type Set<'a> = &'a [(&'a str, &'a str)];
        let table: [(Set<'_>, Set<'_>, Set<'_>, &str, ConfigSource); 8] = [
            (&[], &[], &[], "604800000", ConfigSource::Default),
            (&[], &[], &[("log.retention.hours", "2")], "7200000", ConfigSource::File),
            (&[], &[], &[("log.retention.hours", "2"), ("log.retention.minutes", "3")], "180000", ConfigSource::File),
            (&[], &[], &[("log.retention.minutes", "3"), ("log.retention.ms", "4")], "4", ConfigSource::File),
            (&[], &[("log.retention.hours", "1")], &[("log.retention.ms", "4")], "3600000", ConfigSource::AllBrokers),
            (&[("log.retention.ms", "5")], &[("log.retention.ms", "6")], &[], "5", ConfigSource::Controller),
            (&[], &[], &[("log.retention.hours", "soon")], "0", ConfigSource::File),
            (&[], &[], &[("retention.ms", "7")], "604800000", ConfigSource::Default),
        ];
        for (at, (own, all, file, value, source)) in table.into_iter().enumerate() {
            let mut delta = MetadataDelta::new(&MetadataImage::empty());
            for (id, set) in [(Some(NodeId(3000)), own), (None, all)] {
                let resource = ConfigResource::broker(id);
                for (name, value) in set {
                    let record = ConfigRecord {
                        resource_type: resource.resource_type.code(),
                        resource_name: resource.name.to_string(),
                        name: (*name).to_owned(),
                        value: Some((*value).to_owned()),
                        ..ConfigRecord::default()
                    };
                    delta.replay(&record.into()).unwrap();
                }
            }
            let image = delta.image().clone();
            let file = file.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
            let inherited = InheritedConfigs::of(&image, Some(NodeId(3000)), &file);
            let found = inherited.value(ConfigDefs::topic().get("retention.ms").unwrap());
            assert_eq!(found, (Some(Cow::Borrowed(value)), source), "row {at}");
        }
    }
}
