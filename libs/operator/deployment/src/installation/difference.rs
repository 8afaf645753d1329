//! The diff between a broker's old and new configuration, which operators apply to their template. Pure.

use std::collections::BTreeMap;

use kafka_config::Properties;
use kafka_config::definitions::is_sensitive;
use metadata_core::foreign_text::PrintableText;
use metadata_core::id::NodeId;
use metadata_core::image::ConfigResourceType;

/// The placeholder for a secret value, which the operator finds in the copy of the broker's file.
pub(super) const HIDDEN: &str = "<from the copy>";

/// A broker's old and new configuration.
pub(super) struct BrokerSettingsPair<'a> {
    pub(super) id: NodeId,
    pub(super) host: &'a str,
    pub(super) old: &'a Properties,
    pub(super) new: &'a Properties,
}

impl BrokerSettingsPair<'_> {
    /// The diff, with placeholders for secrets and for the broker's own id and host. A removed line shows only its key.
    fn render(&self) -> String {
        let mut text = String::new();
        for (key, _) in self.old.iter().filter(|(key, value)| self.new.get(key) != Some(value)) {
            text += &format!("- {}\n", PrintableText(key));
        }
        for (key, value) in self.new.iter().filter(|(key, value)| self.old.get(key) != Some(value)) {
            let shown = if key == "node.id" {
                "<id>".to_owned()
            } else if is_sensitive(ConfigResourceType::Broker, key) {
                HIDDEN.to_owned()
            } else {
                value.replace(&format!("://{}:", self.host), "://<host>:")
            };
            text += &format!("+ {}", Properties::new().with(key, shown).text());
        }
        text
    }
}

/// Each diff, with the brokers that have it.
pub(super) fn group_differences(brokers: &[BrokerSettingsPair<'_>]) -> BTreeMap<String, Vec<NodeId>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for broker in brokers {
        groups.entry(broker.render()).or_default().push(broker.id);
    }
    groups
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn brokers_that_are_alike_share_a_diff_without_secrets() {
        let files = [1, 2].map(|id| {
            let old =
                format!("broker.id={id}\nzookeeper.ssl.keystore.password=hush\nlisteners=A://b{id}:1\nlog.dirs=/a");
            let new = format!("node.id={id}\nssl.key.password=hush\nlisteners=B://b{id}:1\nlog.dirs=/a");
            [old, new].map(|text| Properties::parse(&text).unwrap())
        });
        let pair =
            |id, host, at: usize| BrokerSettingsPair { id: NodeId(id), host, old: &files[at][0], new: &files[at][1] };
        let groups = Vec::from_iter(group_differences(&[pair(1, "b1", 0), pair(2, "b2", 1)]));
        let expected = "- broker.id\n- zookeeper.ssl.keystore.password\n- listeners\n\
            + node.id=<id>\n+ ssl.key.password=<from the copy>\n+ listeners=B://<host>:1\n";
        assert_eq!(groups, [(expected.to_owned(), vec![NodeId(1), NodeId(2)])]);
    }

    #[test]
    fn a_key_adds_no_line_to_the_page() {
        let old = Properties::new().with("zookeeper.a\n```bash\nreboot", "1");
        let pair = BrokerSettingsPair { id: NodeId(1), host: "b1", old: &old, new: &Properties::new() };
        assert_eq!(pair.render().lines().count(), 1);
    }
}
