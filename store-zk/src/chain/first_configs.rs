//! Finds and restores the configs that a topic was created with, after a broker has emptied them by accident.
//! `migration/src/first_configs.rs` decides whether it was an accident.

use std::sync::Arc;

use metadata_core::error::Result;
use metadata_core::id::ZkVersion;
use metadata_core::image::MetadataImage;
use metadata_core::store::EmptyConfigs;
use zk_session::ZkOp;
use znodes::compare::is_empty_equivalent;
use znodes::project::{ImageProjector, ProjectedEntity};
use znodes::znode::path;
use znodes::znode::path::ZnodeKind;

use super::actor::ChainActor;
use super::shared_settings::expected_settings;

impl ChainActor {
    /// Those of `topics` whose config znode exists and is empty.
    pub(super) async fn find_empty_configs(
        &mut self,
        image: &MetadataImage,
        topics: Vec<Arc<str>>,
    ) -> Result<Vec<EmptyConfigs>> {
        let found = loop {
            self.settle_at(image).await?;
            match self.reader().nodes(topics.iter().map(|name| path::topic_config(name)).collect()).await {
                Ok(found) => break found,
                Err(error) => match self.classify_read_failure(&error) {
                    Some(failure) => self.settle(failure).await,
                    None => return Err(error),
                },
            }
        };

        let empty = topics.into_iter().zip(found).filter_map(|(topic, znode)| {
            let znode = znode.filter(|znode| is_empty_equivalent(&ZnodeKind::TopicConfig(&topic), znode.content()))?;
            Some(EmptyConfigs { topic, version: znode.version.0.into() })
        });
        Ok(empty.collect())
    }

    /// Writes the configs of `image` to each znode that still has the version at which it was found empty. A write that
    /// fails is not retried.
    pub(super) async fn restore_configs(&mut self, image: &MetadataImage, empty: Vec<EmptyConfigs>) -> Result<()> {
        let context = self.context(true);
        let projector = ImageProjector::new(image, &context);
        for EmptyConfigs { topic, version } in empty {
            self.settle_at(image).await?;
            let config_path = path::topic_config(&topic);
            let expected = expected_settings(&projector, &ProjectedEntity::Topic(topic)).remove(&config_path);
            let Some(data) = expected.and_then(|expected| expected.data) else { continue };
            let Ok(version) = i32::try_from(version) else { continue };

            let mut ops = vec![ZkOp::set_data(config_path.as_str(), data, Some(ZkVersion(version)))];
            ops.extend(self.notification_op(&config_path));
            self.write_alone(ops).await?;
        }
        Ok(())
    }
}
