//! The configs of all resources.

use std::ops::Deref;
use std::sync::Arc;

use imbl::shared_ptr::DefaultSharedPtr;
use imbl::{OrdMap, ordmap};

use super::{ConfigEntries, ConfigResource};

/// The configs of all resources that have any, ordered by resource (Kafka: `ConfigurationsImage`).
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ConfigsImage(pub(super) OrdMap<ConfigResource, Arc<ConfigEntries>>);

impl ConfigsImage {
    /// How many resources have configs.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether no resource has any.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The configs of one resource; `None` if it has none.
    pub fn get(&self, resource: &ConfigResource) -> Option<&Arc<ConfigEntries>> {
        self.0.get(resource)
    }

    /// Each resource, with its configs.
    pub fn iter(&self) -> ConfigsIter<'_> {
        ConfigsIter(self.0.iter())
    }
}

/// Our own crates also use the map's ranges and differences.
#[doc(hidden)]
impl Deref for ConfigsImage {
    type Target = OrdMap<ConfigResource, Arc<ConfigEntries>>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl<'a> IntoIterator for &'a ConfigsImage {
    type Item = (&'a ConfigResource, &'a Arc<ConfigEntries>);
    type IntoIter = ConfigsIter<'a>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

/// The result of [`ConfigsImage::iter`].
pub struct ConfigsIter<'a>(ordmap::Iter<'a, ConfigResource, Arc<ConfigEntries>, DefaultSharedPtr>);

impl<'a> Iterator for ConfigsIter<'a> {
    type Item = (&'a ConfigResource, &'a Arc<ConfigEntries>);

    fn next(&mut self) -> Option<Self::Item> {
        self.0.next()
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.0.size_hint()
    }
}
