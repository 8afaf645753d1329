//! Puts the comparison of settings into words, for every verb that reports it.

use std::collections::BTreeSet;

use kafka_config::cluster_settings::{ClusterSettings, Fix, Mismatch, MismatchKind, compare, how_to_verify};
use metadata_core::foreign_text::Printable;

use crate::finding::{Code, Finding, Thing, named};

/// Where controllers with these settings would not act as these brokers do. All plain differences share one finding, so
/// that its remedy has all the lines to add.
pub fn setting_findings(brokers: &[(Thing, &ClusterSettings)], controllers: &ClusterSettings) -> Vec<Finding> {
    let mismatches = compare(brokers, controllers);
    let of_kind = |kind| mismatches.iter().filter(|it| it.kind == kind).collect::<Vec<_>>();
    let mut found = differing(&of_kind(MismatchKind::Differs));
    found.extend(of_kind(MismatchKind::BrokersDisagree).into_iter().map(disagreement));
    found.extend(of_kind(MismatchKind::Unloadable).into_iter().flat_map(unloadable));
    found.extend(unverified(&of_kind(MismatchKind::Unverified)));
    found
}

fn differing(mismatches: &[&Mismatch<Thing>]) -> Vec<Finding> {
    let values = mismatches.iter().map(|Mismatch { setting, brokers, controllers, .. }| {
        let theirs: Vec<&str> = brokers.iter().map(|(value, _)| value.as_str()).collect();
        format!("\n  {setting}: {} on the brokers, {controllers} on the controllers", Printable(theirs.join(" or ")))
    });
    let cause = format!("the controllers would not act on the brokers' settings:{}", values.collect::<String>());
    let remedy = instructions(mismatches.iter().flat_map(|it| &it.fixes));
    for_each_broker(Code::SettingDiffers, mismatches, &cause, &remedy)
}

fn disagreement(Mismatch { setting, brokers, fixes, .. }: &Mismatch<Thing>) -> Finding {
    let values =
        brokers.iter().map(|(value, brokers)| format!("{} on {}", Printable(value), named(&brokers.iter().collect())));
    let cause = match values.collect::<Vec<_>>().as_slice() {
        [value] => format!("it is {value}, but the controllers follow the cluster's dynamic default, which differs"),
        values => format!("the controllers can have only one value, but it is {}", values.join(", and ")),
    };
    let remedy = format!(
        "give all brokers the same value, in their files and in their dynamic configs. Or choose the value for the \
         controllers: {}",
        instructions(fixes)
    );
    Finding::with_lines(Code::BrokersDisagree, Thing::Other(format!("setting {setting}")), cause, remedy)
}

fn unloadable(mismatch: &Mismatch<Thing>) -> Vec<Finding> {
    let cause = format!(
        "{} is a Java class, which zk2kraft's controllers can't load: they don't apply it from the takeover until the \
         hand-over to Kafka's controllers",
        mismatch.setting
    );
    let remedy = format!(
        "to accept that, and to have it applied again afterwards, copy the settings that the class reads, and {}",
        instructions(&mismatch.fixes)
    );
    for_each_broker(Code::PluginNotLoaded, &[mismatch], &cause, &remedy)
}

fn unverified(mismatches: &[&Mismatch<Thing>]) -> Vec<Finding> {
    let names: Vec<&str> = mismatches.iter().map(|it| it.setting).collect();
    let cause = format!(
        "running brokers don't reveal {}, and nothing is taken over until a broker's file shows that the controllers agree",
        names.join(", ")
    );
    for_each_broker(Code::SettingUnverified, mismatches, &cause, &how_to_verify(&names))
}

fn for_each_broker(code: Code, mismatches: &[&Mismatch<Thing>], cause: &str, remedy: &str) -> Vec<Finding> {
    let brokers = mismatches.iter().flat_map(|it| &it.brokers).flat_map(|(_, brokers)| brokers);
    let brokers: BTreeSet<&Thing> = brokers.collect();
    brokers
        .into_iter()
        .map(|broker| Finding::with_lines(code, broker.clone(), cause.to_owned(), remedy.to_owned()))
        .collect()
}

/// The lines to add come last, each on a line of its own, so that they can be pasted.
fn instructions<'a>(fixes: impl IntoIterator<Item = &'a Fix>) -> String {
    let (mut steps, mut copied, mut lines) = (Vec::new(), Vec::new(), String::new());
    for fix in fixes.into_iter().collect::<BTreeSet<_>>() {
        match fix {
            Fix::Add(line) => lines += &format!("\n  {}", Printable(line)),
            Fix::Copy(key) => copied.push(*key),
            Fix::Remove(_) => steps.push(fix.to_string()),
        }
    }
    steps.extend((!copied.is_empty()).then(|| format!("copy {} from a broker's file", copied.join(", "))));
    steps.extend((!lines.is_empty()).then(|| format!("add at the end:{lines}")));
    format!("in the file of every controller, {}", steps.join(", and "))
}

#[cfg(test)]
mod tests {
    use kafka_config::Properties;
    use metadata_core::id::NodeId;

    use super::*;
    use crate::finding::grouped;

    fn texts(brokers: &[&str], controllers: &str) -> Vec<String> {
        let read = |text: &str| ClusterSettings::of_file(Properties::parse(text).unwrap().iter());
        let brokers: Vec<_> = brokers.iter().copied().map(read).collect();
        let brokers: Vec<_> = (1..).map(|id| Thing::from(NodeId(id))).zip(&brokers).collect();
        grouped(&setting_findings(&brokers, &read(controllers))).iter().map(|group| group.text()).collect()
    }

    #[test]
    fn all_lines_to_add_are_in_one_finding() {
        let broker = "num.partitions=4\nlog.retention.hours=1\ndelegation.token.secret.key=hunter2";
        let expected = "\
blocker  SETTING_DIFFERS  broker 1, broker 2
    the controllers would not act on the brokers' settings:
      delegation.token.secret.key: a hidden value on the brokers, none on the controllers
      log.retention.ms: 3600000 on the brokers, 604800000 on the controllers
      num.partitions: 4 on the brokers, 1 on the controllers
    -> in the file of every controller, copy delegation.token.secret.key from a \
       broker's file, and add at the end:
      log.retention.hours=1
      num.partitions=4";
        assert_eq!(texts(&[broker; 2], ""), [expected]);
        assert_eq!(texts(&[broker; 2], broker), [""; 0]);
    }

    #[test]
    fn what_an_operator_may_accept_comes_with_the_lines_that_accept_it() {
        let policy = "alter.config.policy.class.name=a.Policy";
        for (brokers, parts) in [
            (["num.partitions=4", ""], ["BROKERS_DISAGREE", "1 on broker 2, and 4 on broker 1"]),
            ([policy, policy], ["PLUGIN_NOT_LOADED", "zk2kraft.accept.alter.config.policy.class.name=true"]),
        ] {
            let found = texts(&brokers, "").concat();
            assert!(parts.iter().all(|part| found.contains(part)), "{found}");
            let (_, lines) = found.split_once("add at the end:").unwrap();
            assert_eq!(texts(&brokers, lines), [""; 0], "{lines}");
        }
    }
}
