//! Rules for the settings that controllers must share with the brokers (`docs/reference/settings.md`).

use std::collections::BTreeSet;

use diagnostics::Code;
use kafka_config::cluster_settings::{
    ClusterSettings, ConfigFix, MismatchKind, SettingMismatch, compare, how_to_verify,
};
use metadata_core::foreign_text::PrintableText;

use crate::{ClusterFacts, Finding, FindingSubject, summarize_subjects};

/// The settings for which a wrong value at the active controller could do permanent harm, such as deleting a protected
/// topic.
const PROTECTIVE: [&str; 4] =
    ["default.replication.factor", "delete.topic.enable", "min.insync.replicas", "unclean.leader.election.enable"];

/// Compares the controllers' settings with those of every known broker. A value that a running broker hides is taken
/// from that broker's file if it is known, and otherwise from the controllers' copy of a broker's file.
fn find_mismatches(ClusterFacts { controllers, brokers, .. }: &ClusterFacts) -> Vec<SettingMismatch<FindingSubject>> {
    let revealed = brokers.known_settings().map(|(subject, id, settings)| {
        let own_file = id.and_then(|id| brokers.file_of(id)).map(|file| ClusterSettings::of_file(file.all()));
        (subject, settings.cluster.revealed_by(own_file.as_ref().unwrap_or(&controllers.broker_file)))
    });
    compare_all(&revealed.collect::<Vec<_>>(), &controllers.file.cluster)
}

fn compare_all(
    brokers: &[(FindingSubject, ClusterSettings)],
    controllers: &ClusterSettings,
) -> Vec<SettingMismatch<FindingSubject>> {
    compare(&brokers.iter().map(|(subject, settings)| (subject.clone(), settings)).collect::<Vec<_>>(), controllers)
}

fn filter_by_kind(
    mismatches: &[SettingMismatch<FindingSubject>],
    kind: MismatchKind,
) -> Vec<&SettingMismatch<FindingSubject>> {
    mismatches.iter().filter(|mismatch| mismatch.kind == kind).collect()
}

/// All plain differences share one finding, so that its remedy has all the lines to add.
pub(super) fn differences(facts: &ClusterFacts) -> Vec<Finding> {
    let mismatches = find_mismatches(facts);
    let mut found = report_differences(&filter_by_kind(&mismatches, MismatchKind::Differs));
    found.extend(filter_by_kind(&mismatches, MismatchKind::BrokersDisagree).into_iter().map(report_disagreement));
    found.extend(filter_by_kind(&mismatches, MismatchKind::Unloadable).into_iter().flat_map(report_unloadable_class));
    found
}

/// Reports differences only if one of them is in a [`PROTECTIVE`] setting. Other differences must not keep a controller
/// from starting, because having no controller is worse than having one with, say, another retention. If anything is
/// reported, all differences are, so that one correction of the file is enough.
pub(super) fn harmful_differences(facts: &ClusterFacts) -> Vec<Finding> {
    let mismatches = find_mismatches(facts);
    let plain = filter_by_kind(&mismatches, MismatchKind::Differs);
    if plain.iter().any(|mismatch| PROTECTIVE.contains(&mismatch.setting)) {
        report_differences(&plain)
    } else {
        Vec::new()
    }
}

/// Reports settings that running brokers hide, and that therefore can't be compared. Only the controllers' copy of a
/// broker's file may reveal them, because the controllers don't have the other files that are known here.
pub(super) fn unverified(ClusterFacts { controllers, brokers, .. }: &ClusterFacts) -> Vec<Finding> {
    let live = brokers
        .settings
        .iter()
        .map(|(id, settings)| ((*id).into(), settings.cluster.clone().revealed_by(&controllers.broker_file)));
    let mismatches = compare_all(&live.collect::<Vec<_>>(), &controllers.file.cluster);
    let hidden = filter_by_kind(&mismatches, MismatchKind::Unverified);
    let names: Vec<&str> = hidden.iter().map(|mismatch| mismatch.setting).collect();
    let cause = format!(
        "running brokers don't reveal {}, and nothing is taken over until a broker's file shows that the controllers agree",
        names.join(", ")
    );
    report_for_each_broker(Code::SettingUnverified, &hidden, &cause, &how_to_verify(&names))
}

fn report_differences(mismatches: &[&SettingMismatch<FindingSubject>]) -> Vec<Finding> {
    let values = mismatches.iter().map(|SettingMismatch { setting, brokers, controllers, .. }| {
        let theirs: Vec<&str> = brokers.iter().map(|(value, _)| value.as_str()).collect();
        format!(
            "\n  {setting}: {} on the brokers, {controllers} on the controllers",
            PrintableText(theirs.join(" or "))
        )
    });
    let cause = format!("the controllers would not act on the brokers' settings:{}", values.collect::<String>());
    let remedy = describe_fixes(mismatches.iter().flat_map(|mismatch| &mismatch.fixes));
    report_for_each_broker(Code::SettingDiffers, mismatches, &cause, &remedy)
}

fn report_disagreement(SettingMismatch { setting, brokers, fixes, .. }: &SettingMismatch<FindingSubject>) -> Finding {
    let values = brokers.iter().map(|(value, brokers)| {
        format!("{} on {}", PrintableText(value), summarize_subjects(&brokers.iter().collect()))
    });
    let cause = match values.collect::<Vec<_>>().as_slice() {
        [value] => format!("it is {value}, but the controllers follow the cluster's dynamic default, which differs"),
        values => format!("the controllers can have only one value, but it is {}", values.join(", and ")),
    };
    let remedy = format!(
        "give all brokers the same value, in their files and in their dynamic configs. Or choose the value for the \
         controllers: {}",
        describe_fixes(fixes)
    );
    Finding::with_lines(Code::BrokersDisagree, FindingSubject::Other(format!("setting {setting}")), cause, remedy)
}

fn report_unloadable_class(mismatch: &SettingMismatch<FindingSubject>) -> Vec<Finding> {
    let cause = format!(
        "{} is a Java class, which zk2kraft's controllers can't load: they don't apply it from the takeover until the \
         hand-over to Kafka's controllers",
        mismatch.setting
    );
    let remedy = format!(
        "to accept that, and to have it applied again afterwards, copy the settings that the class reads, and {}",
        describe_fixes(&mismatch.fixes)
    );
    report_for_each_broker(Code::PluginNotLoaded, &[mismatch], &cause, &remedy)
}

fn report_for_each_broker(
    code: Code,
    mismatches: &[&SettingMismatch<FindingSubject>],
    cause: &str,
    remedy: &str,
) -> Vec<Finding> {
    let brokers = mismatches.iter().flat_map(|mismatch| &mismatch.brokers).flat_map(|(_, brokers)| brokers);
    let brokers: BTreeSet<&FindingSubject> = brokers.collect();
    brokers
        .into_iter()
        .map(|broker| Finding::with_lines(code, broker.clone(), cause.to_owned(), remedy.to_owned()))
        .collect()
}

/// The text that tells the operator how to apply these fixes. The lines to add come last, one per line, so that they
/// can be pasted.
fn describe_fixes<'a>(fixes: impl IntoIterator<Item = &'a ConfigFix>) -> String {
    let mut steps = Vec::new();
    let mut copied = Vec::new();
    let mut lines = String::new();
    for fix in fixes.into_iter().collect::<BTreeSet<_>>() {
        match fix {
            ConfigFix::Add(line) => lines += &format!("\n  {}", PrintableText(line)),
            ConfigFix::Copy(key) => copied.push(*key),
            ConfigFix::Remove(_) => steps.push(fix.to_string()),
        }
    }
    if !copied.is_empty() {
        steps.push(format!("copy {} from a broker's file", copied.join(", ")));
    }
    if !lines.is_empty() {
        steps.push(format!("add at the end:{lines}"));
    }
    format!(
        "for every controller, in its file or as \"KEY\" = \"VALUE\" under [settings] in zk2kraft.toml, {}",
        steps.join(", and ")
    )
}

#[cfg(test)]
mod tests {
    use kafka_config::{BrokerConfig, Properties};
    use kafka_wire::client::BrokerSettings;
    use metadata_core::id::NodeId;

    use super::*;
    use crate::{BrokerFile, group_findings};

    fn facts(brokers: &[&str], controllers: &str) -> ClusterFacts {
        let read = |text: &str| BrokerSettings::of(Properties::parse(text).unwrap().iter());
        let mut facts = ClusterFacts::default();
        facts.controllers.file = read(controllers);
        facts.brokers.settings = (1..).map(NodeId).zip(brokers.iter().copied().map(read)).collect();
        facts
    }

    fn texts(brokers: &[&str], controllers: &str) -> Vec<String> {
        group_findings(&differences(&facts(brokers, controllers))).iter().map(|group| group.text()).collect()
    }

    #[test]
    fn a_hidden_value_holds_the_claim_back_until_the_controllers_copy_shows_it_or_it_is_accepted() {
        use Code::{SettingDiffers, SettingUnverified};
        let with = |users: &str| format!("authorizer.class.name=a.Authorizer\nsuper.users={users}\n");
        for (in_copy, in_brokers_file, is_accepted, expected) in [
            (None, None, false, &[SettingUnverified][..]),
            (None, Some("User:admin"), false, &[SettingUnverified]),
            (Some("User:admin"), None, false, &[]),
            (Some("User:other"), None, false, &[SettingDiffers]),
            (Some("User:admin"), Some("User:other"), false, &[SettingDiffers]),
            (None, None, true, &[]),
        ] {
            let own = format!("{}zk2kraft.accept.super.users={is_accepted}", with("User:admin;User:controller"));
            let mut facts = facts(&[&with("${hidden:value}")], &own);
            let file = |users| BrokerConfig::parse(&format!("broker.id=1\n{}", with(users))).unwrap();
            facts.controllers.broker_file =
                in_copy.map(|users| ClusterSettings::of_file(file(users).all())).unwrap_or_default();
            facts
                .brokers
                .files
                .extend(in_brokers_file.map(|users| BrokerFile { name: "file".into(), config: file(users) }));
            let found = [differences(&facts), unverified(&facts)].concat();
            assert_eq!(
                found.iter().map(|finding| finding.code).collect::<Vec<_>>(),
                expected,
                "{in_copy:?}, {in_brokers_file:?}"
            );
        }
    }

    #[test]
    fn a_controller_does_not_start_without_a_setting_that_protects_messages() {
        for (on_brokers, own, starts) in [
            ("delete.topic.enable=false", "", false),
            ("default.replication.factor=3", "", false),
            ("delete.topic.enable=false", "delete.topic.enable=false", true),
            ("log.retention.hours=1", "", true),
        ] {
            assert_eq!(harmful_differences(&facts(&[on_brokers], own)).is_empty(), starts, "{on_brokers}");
            assert!(harmful_differences(&facts(&[], own)).is_empty(), "after a power cut no broker may be running");
        }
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
    -> for every controller, in its file or as \"KEY\" = \"VALUE\" under [settings] in zk2kraft.toml, copy delegation.token.secret.key from a \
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
