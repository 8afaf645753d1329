//! Handles settings that brokers have written to ZooKeeper and that the log can't hold: a config that is too long, a
//! password without the secret, or malformed data. These are *held back*, which means that they are not imported.
//!
//! | part of a znode | what happens to it |
//! | --- | --- |
//! | properties that the log can hold | they go into the log as usual |
//! | other properties | they stay as they are in ZooKeeper, and the log keeps its own values |
//! | a znode that can't be read, or has no properties | it stays as it is, whatever the log contains |
//!
//! Everything that is held back is reported for as long as it exists. A property is no longer held back once a client
//! sets it to a new value.

use std::collections::BTreeMap;

use metadata_core::image::MetadataImage;
use metadata_core::record::VersionedRecord;
use znodes::import::{ImportContext, ImportProblem, ZnodeImporter};
use znodes::project::{ImageProjector, ProjectedEntity};
use znodes::znode::Znode;
use znodes::znode::config::ConfigZnode;
use znodes::znode::path::ZnodeKind;

use super::difference::difference;
use super::shared_settings::{expected_settings, only_settings};

/// Znodes by path.
pub(super) type ZnodesByPath = BTreeMap<String, Znode>;

/// The part of a znode that is held back.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct HeldBackZnode {
    /// The reasons, and what to do.
    pub(super) problems: Vec<ImportProblem>,
    part: HeldBackPart,
}

#[derive(Clone, PartialEq, Eq)]
enum HeldBackPart {
    Whole,
    /// Only these properties, with their values in ZooKeeper.
    Properties(ConfigZnode),
}

/// How an entity's znodes were changed by other clients.
#[derive(Default)]
pub(super) struct ForeignChange {
    /// The records that the log lacks.
    pub(super) records: Vec<VersionedRecord>,
    /// The parts that the log can't hold, by path.
    pub(super) held_back: BTreeMap<String, HeldBackZnode>,
}

/// Compares two versions of an entity's znodes, and returns the records for the change and the parts that are held
/// back. `log_content` is the log's version of those znodes, which stands in for the parts that are held back.
pub(super) fn diff_foreign_change(
    from: &ZnodesByPath,
    to: &ZnodesByPath,
    log_content: &ZnodesByPath,
    image: &MetadataImage,
    context: &ImportContext,
) -> ForeignChange {
    if let Ok(records) = difference(pairs(from), pairs(to), image, context) {
        return ForeignChange { records, held_back: BTreeMap::new() };
    }

    let (from, _) = split(from, log_content, context);
    let (to, held_back) = split(to, log_content, context);
    let records = difference(pairs(&from), pairs(&to), image, context).unwrap_or_else(|error| {
        tracing::warn!(%error, "the log's own content can't be converted from its form in ZooKeeper");
        Vec::new()
    });
    ForeignChange { records, held_back }
}

fn pairs(znodes: &ZnodesByPath) -> impl Iterator<Item = (&str, &Znode)> {
    znodes.iter().map(|(path, znode)| (path.as_str(), znode))
}

/// Prepares an entity's znodes for a comparison with the image, so that differences that are expected don't count. The
/// image's content replaces the parts that are held back. It also replaces quotas that differ only in what a znode
/// can't hold.
pub(crate) fn without_held_back(
    projector: &ImageProjector<'_>,
    entity: &ProjectedEntity,
    mut znodes: ZnodesByPath,
    image: &MetadataImage,
    context: &ImportContext,
) -> ZnodesByPath {
    let log_content = expected_settings(projector, entity);
    let settings = only_settings(&znodes);
    if settings != log_content {
        znodes.retain(|path, _| !settings.contains_key(path));
        let (importable, _) = split(&settings, &log_content, context);
        let has_quotas =
            matches!(entity, ProjectedEntity::User(_) | ProjectedEntity::Client(_) | ProjectedEntity::Ip(_));
        let is_same = has_quotas
            && difference(pairs(&log_content), pairs(&importable), image, context)
                .is_ok_and(|records| records.is_empty());
        let replacement = if is_same { log_content } else { importable };
        znodes.extend(replacement);
    }
    znodes
}

/// Returns the znodes with the log's content in place of what the log can't hold, and the parts that were replaced.
fn split(
    znodes: &ZnodesByPath,
    log_content: &ZnodesByPath,
    context: &ImportContext,
) -> (ZnodesByPath, BTreeMap<String, HeldBackZnode>) {
    let mut importable = ZnodesByPath::new();
    let mut held_back = BTreeMap::new();
    for (path, znode) in znodes {
        let in_log = log_content.get(path);
        let replacement = match HeldBackZnode::of(path, znode, context) {
            None => Some(znode.clone()),
            Some(held) => {
                let replacement = held.without_held_back_part(znode, in_log);
                held_back.insert(path.clone(), held);
                replacement
            }
        };
        importable.extend(replacement.map(|replacement| (path.clone(), replacement)));
    }
    (importable, held_back)
}

/// The reasons why this znode can't be imported; empty if it can.
fn problems(path: &str, znode: &Znode, context: &ImportContext) -> Vec<ImportProblem> {
    let mut importer = ZnodeImporter::new(context.clone());
    importer.import_znode(path, znode);
    importer.findings().problems().to_vec()
}

fn properties(znode: Option<&Znode>) -> BTreeMap<String, String> {
    znode.and_then(|znode| ConfigZnode::decode(znode.content()).ok()).unwrap_or_default().0
}

impl HeldBackZnode {
    /// The part of the znode at `path` that the log can't hold, if any.
    pub(super) fn of(path: &str, znode: &Znode, context: &ImportContext) -> Option<Self> {
        let found = problems(path, znode, context);
        if found.is_empty() {
            return None;
        }
        // Each property is imported on its own, to find out which ones cause the problems.
        let is_held_back = |(name, value): &(String, String)| {
            let alone = ConfigZnode([(name.clone(), value.clone())].into());
            !problems(path, &Znode::new(alone.encode(), znode.version), context).is_empty()
        };
        let part = match ConfigZnode::decode(znode.content()) {
            Ok(all) if ZnodeKind::of(path).has_properties() => {
                HeldBackPart::Properties(ConfigZnode(all.0.into_iter().filter(is_held_back).collect()))
            }
            _ => HeldBackPart::Whole,
        };
        Some(Self { problems: found, part })
    }

    /// Holds back a whole znode that gives no records, for these reasons.
    pub(super) fn whole(problems: Vec<ImportProblem>) -> Self {
        Self { problems, part: HeldBackPart::Whole }
    }

    /// Returns `znode` with its held-back part replaced by the log's version of it (`in_log`).
    fn without_held_back_part(&self, znode: &Znode, in_log: Option<&Znode>) -> Option<Znode> {
        let HeldBackPart::Properties(held) = &self.part else { return in_log.cloned() };
        let mut merged = properties(Some(znode));
        let in_log = properties(in_log);
        for name in held.0.keys() {
            match in_log.get(name) {
                Some(value) => merged.insert(name.clone(), value.clone()),
                None => merged.remove(name),
            };
        }
        Some(Znode::new(ConfigZnode(merged).encode(), znode.version))
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::metadata_version::MetadataVersion;

    use super::*;

    const CONFIG: &str = "/config/topics/t";
    const ACL: &str = "/kafka-acl/Topic/t";

    fn configs(pairs: &[(&str, &str)]) -> String {
        let pairs = pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        String::from_utf8(ConfigZnode(pairs.collect()).encode().into()).unwrap()
    }

    fn znodes(path: &str, data: Option<&str>) -> ZnodesByPath {
        data.map(|data| (path.to_owned(), Znode::new(data.to_owned(), 0.into()))).into_iter().collect()
    }

    /// The changes, as names and values, and the parts of a znode that are held back.
    #[test]
    fn what_a_log_can_hold_goes_on_and_the_rest_waits() {
        let long = "x".repeat(33_000);
        let list = "leader.replication.throttled.replicas";
        let says = configs(&[("a", "1"), (list, "0:1")]);
        let context = ImportContext { secret: None, metadata_version: MetadataVersion::LATEST_PRODUCTION };
        type Changed<'a> = &'a [(&'a str, Option<&'a str>)];
        let cases: [(&str, String, Changed<'_>, bool); 7] = [
            ("the same", says.clone(), &[], false),
            ("a config that is too long", configs(&[("a", "1"), (list, &long)]), &[], true),
            ("and another change", configs(&[("a", "2"), (list, &long)]), &[("a", Some("2"))], true),
            ("and one that goes", configs(&[(list, &long)]), &[("a", None)], true),
            (
                "a password without the secret",
                configs(&[("a", "1"), (list, "0:1"), ("ssl.key.password", "?")]),
                &[],
                true,
            ),
            ("something malformed", "{".to_owned(), &[], true),
            ("it is repaired by taking it out", configs(&[("a", "1")]), &[(list, None)], false),
        ];
        let says = znodes(CONFIG, Some(&says));
        for (what, there, changed, is_held_back) in cases {
            let to = znodes(CONFIG, Some(&there));
            // The result doesn't depend on the earlier content: the log's own, or something that was held back.
            for from in [&says, &znodes(CONFIG, Some(&configs(&[("a", "1"), (list, &long)])))] {
                let change = diff_foreign_change(from, &to, &says, &MetadataImage::empty(), &context);
                let records = change.records.iter().map(|record| match &record.record {
                    metadata_core::record::MetadataRecord::Config(config) => (&*config.name, config.value.as_deref()),
                    other => panic!("{what}: {other:?}"),
                });
                assert_eq!(records.collect::<Vec<_>>(), changed, "{what}");
                assert_eq!(change.held_back.contains_key(CONFIG), is_held_back, "{what}");
            }
        }
    }

    #[test]
    fn entries_of_which_one_is_too_long_are_held_back_whole() {
        let entry = |principal: &str| {
            format!(r#"{{"principal":"User:{principal}","permissionType":"Deny","operation":"Read","host":"*"}}"#)
        };
        let acl = |entries: &[String]| format!(r#"{{"version":1,"acls":[{}]}}"#, entries.join(","));
        let context = ImportContext { secret: None, metadata_version: MetadataVersion::LATEST_PRODUCTION };
        let says = znodes(ACL, Some(&acl(&[entry("a")])));
        for (there, records, is_held_back) in
            [(acl(&[entry("b"), entry(&"x".repeat(33_000))]), 0, true), (acl(&[entry("a"), entry("b")]), 1, false)]
        {
            let change =
                diff_foreign_change(&says, &znodes(ACL, Some(&there)), &says, &MetadataImage::empty(), &context);
            assert_eq!((change.records.len(), change.held_back.len()), (records, usize::from(is_held_back)));
        }
    }
}
