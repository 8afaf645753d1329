//! The features of this controller: ApiVersions (KIP-35, KIP-584).

use kafka_protocol::messages::api_versions_response::{FinalizedFeatureKey, SupportedFeatureKey};
use kafka_protocol::messages::{ApiVersionsResponse, ControlledShutdownRequest};
use kafka_protocol::protocol::Request as _;
use kafka_wire::convert::text;
use kafka_wire::server::advertised_api_versions;
use metadata_core::image::MetadataImage;
use metadata_core::metadata_version::{MetadataVersion, MetadataVersionRange};

/// The ApiVersions response. `migration_enabled` is this controller's `zookeeper.metadata.migration.enable`.
pub(super) fn api_versions(
    image: &MetadataImage,
    migration_enabled: bool,
    request_version: i16,
) -> ApiVersionsResponse {
    let supported = MetadataVersionRange::production();
    let supported = SupportedFeatureKey::default()
        .with_name(text(MetadataVersion::FEATURE_NAME))
        .with_min_version(supported.min())
        .with_max_version(supported.max());

    let version = image.features().metadata_version().map(|version| (MetadataVersion::FEATURE_NAME, version.level()));
    let others = image.features().finalized().iter().map(|(name, level)| (name.as_ref(), *level));
    let finalized = version.into_iter().chain(others).filter(|(_, level)| *level != 0).map(|(name, level)| {
        FinalizedFeatureKey::default().with_name(text(name)).with_min_version_level(level).with_max_version_level(level)
    });
    // The epoch of the features is the offset of the last record in the image (Kafka: `FinalizedFeatures.epoch`).
    let epoch = image.position().last().map_or(-1, |last| last.0);

    // ControlledShutdown is not advertised: only brokers without migration settings send it, and to a relay listener.
    let served = advertised_api_versions().filter(|api| api.api_key != ControlledShutdownRequest::KEY);
    let response = ApiVersionsResponse::default().with_api_keys(served.collect());
    if request_version < 3 {
        return response;
    }
    response
        .with_supported_features(vec![supported])
        .with_finalized_features_epoch(epoch)
        .with_finalized_features(finalized.collect())
        .with_zk_migration_ready(migration_enabled)
}
