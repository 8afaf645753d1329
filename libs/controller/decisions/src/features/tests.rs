use metadata_core::record::{BrokerFeature, FeatureLevelRecord, MetadataRecord, RegisterBrokerRecord};

use super::*;
use crate::review::NoReview;
use crate::testkit::{broker, image, then};

fn cluster(state: ZkMigrationState, now: MetadataVersion, broker_max: MetadataVersion) -> MetadataImage {
    let feature = BrokerFeature {
        name: MetadataVersion::FEATURE_NAME.into(),
        min_supported_version: 1,
        max_supported_version: broker_max.level(),
        ..BrokerFeature::default()
    };
    let broker = RegisterBrokerRecord { features: vec![feature], ..broker(1) };
    let level = FeatureLevelRecord {
        name: MetadataVersion::FEATURE_NAME.into(),
        feature_level: now.level(),
        ..FeatureLevelRecord::default()
    };
    then(&image(state, [MetadataRecord::from(broker)]), &[level.into()])
}

#[test]
fn the_metadata_version_goes_up_where_all_support_it_and_never_while_migrating() {
    use ZkMigrationState::*;
    let old = MetadataVersion::V3_6_IV1;
    let new = MetadataVersion::V3_9_IV0;
    let table = [
        (cluster(None, old, new), new.level(), Ok(1)),
        (cluster(PostMigration, old, new), new.level(), Ok(1)),
        (cluster(None, new, new), new.level(), Ok(0)),
        (cluster(Migration, old, new), new.level(), Err(())),
        (cluster(PreMigration, old, new), new.level(), Err(())),
        (cluster(None, new, new), old.level(), Err(())),
        (cluster(None, old, old), new.level(), Err(())),
        (cluster(None, old, new), 999, Err(())),
        (cluster(None, old, new), 0, Err(())),
        (cluster(None, old, new), -1, Err(())),
    ];
    for (at, (image, level, expected)) in table.into_iter().enumerate() {
        let wanted =
            FeatureUpdate { name: MetadataVersion::FEATURE_NAME.into(), level, direction: Some(UpgradeType::Up) };
        let decided = update(&image, MetadataVersionRange::production(), &BTreeMap::new(), &[wanted], &NoReview);
        let outcome = decided.answer[0].as_ref().map(|()| decided.records.len());
        let outcome = outcome.map_err(|refused| assert_eq!(refused.error, KafkaError::InvalidUpdateVersion));
        assert_eq!(outcome, expected, "row {at}");
    }
    let other = FeatureUpdate { name: "group.version".into(), level: 1, direction: Some(UpgradeType::Up) };
    let decided =
        update(&cluster(None, old, new), MetadataVersionRange::production(), &BTreeMap::new(), &[other], &NoReview);
    assert_eq!(decided.answer[0].as_ref().unwrap_err().error, KafkaError::InvalidUpdateVersion);
}

/// Kafka: `FeatureControlManager`, by the registrations of controllers.
#[test]
fn the_metadata_version_goes_up_only_where_every_controller_can_follow() {
    let old = MetadataVersion::V3_6_IV1;
    let new = MetadataVersion::V3_9_IV0;
    let image = cluster(ZkMigrationState::None, old, new);
    let production = MetadataVersionRange::production();
    for (told, refused) in [
        (Some(production), None),
        (Some(MetadataVersionRange::only(old)), Some("does not support 3.9-IV0")),
        (None, Some("has not announced")),
    ] {
        let others = [(NodeId(3001), told)].into();
        let wanted = FeatureUpdate {
            name: MetadataVersion::FEATURE_NAME.into(),
            level: new.level(),
            direction: Some(UpgradeType::Up),
        };
        let outcome = update(&image, production, &others, &[wanted], &NoReview).answer.remove(0);
        match refused {
            None => assert_eq!(outcome, Ok(())),
            Some(part) => assert!(outcome.unwrap_err().message.contains(part)),
        }
    }
}

/// `kafka-features downgrade --metadata 3.9` on an older cluster would be an upgrade that can't be undone.
#[test]
fn a_downgrade_never_takes_the_metadata_version_up() {
    let old = MetadataVersion::V3_6_IV1;
    let new = MetadataVersion::V3_9_IV0;
    let image = cluster(ZkMigrationState::None, old, new);
    for direction in [Some(UpgradeType::Down), None] {
        let wanted = FeatureUpdate { name: MetadataVersion::FEATURE_NAME.into(), level: new.level(), direction };
        let decided = update(&image, MetadataVersionRange::production(), &BTreeMap::new(), &[wanted], &NoReview);
        assert_eq!(decided.answer[0].as_ref().unwrap_err().error, KafkaError::InvalidUpdateVersion);
        assert!(decided.records.is_empty());
    }
}
