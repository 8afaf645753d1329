//! Entities as encoded rows, and their comparison with an image.

use std::collections::BTreeMap;

use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::foreign_text::{PrintableText, excerpt};
use metadata_core::image::MetadataImage;
use metadata_core::projection::{EntityDifference, StoreComparison};
use metadata_core::record::VersionedRecord;

use super::entities::{EntityChange, find_kind, visit_changes};

/// The family under which rows that are not ours are counted.
const FOREIGN_FAMILY: &str = "foreign";

/// The rows that differ between two images, by key: the new value, or `None` for a row that is gone.
///
/// # Errors
/// `Invalid`: an entity can't be encoded.
pub(crate) fn encode_changes(
    before: &MetadataImage,
    after: &MetadataImage,
) -> Result<BTreeMap<String, Option<Vec<u8>>>> {
    let mut rows = BTreeMap::new();
    let mut failure = None;
    visit_changes(before, after, &mut |key, change| {
        let EntityChange::Set(record) = change else {
            rows.insert(key, None);
            return;
        };
        let mut value = Vec::new();
        match record.encode(&mut value) {
            Ok(()) => drop(rows.insert(key, Some(value))),
            Err(error) => {
                let message = format!("{} can't be encoded", excerpt(&key));
                failure = Some(Error::not_applied(ErrorKind::Invalid, message).with_source(error));
            }
        }
    });
    match failure {
        Some(error) => Err(error),
        None => Ok(rows),
    }
}

/// All rows of an image, by key.
///
/// # Errors
/// `Invalid`: an entity can't be encoded.
pub fn encode_rows(image: &MetadataImage) -> Result<BTreeMap<String, Vec<u8>>> {
    let changes = encode_changes(&MetadataImage::empty(), image)?;
    Ok(changes.into_iter().filter_map(|(key, value)| Some((key, value?))).collect())
}

/// Compares the rows of a store, one at a time, with those of an image.
pub struct RowComparer {
    /// The rows of the image that the store has not shown yet.
    unseen: BTreeMap<String, Vec<u8>>,
    differences_max: usize,
    /// The first differences, by key.
    differences: BTreeMap<String, EntityDifference>,
    comparison: StoreComparison,
}

impl RowComparer {
    /// Begins a comparison with `image`.
    ///
    /// # Errors
    /// `Invalid`: an entity can't be encoded.
    pub fn new(image: &MetadataImage, differences_max: usize) -> Result<Self> {
        let unseen = encode_rows(image)?;
        Ok(Self { unseen, differences_max, differences: BTreeMap::new(), comparison: StoreComparison::default() })
    }

    /// Takes a row of the store.
    pub fn compare(&mut self, key: &str, value: &[u8]) {
        let expected = self.unseen.remove(key);
        self.count(key, expected.as_deref(), Some(value));
    }

    /// The result, after the store's last row.
    pub fn finish(mut self) -> StoreComparison {
        for (key, expected) in std::mem::take(&mut self.unseen) {
            self.count(&key, Some(&expected), None);
        }
        self.comparison.differences = self.differences.into_values().collect();
        self.comparison
    }

    fn count(&mut self, key: &str, expected: Option<&[u8]>, actual: Option<&[u8]>) {
        let kind = find_kind(key);
        let counts = self.comparison.families.entry(kind.unwrap_or(FOREIGN_FAMILY).to_owned()).or_default();
        counts.compared += 1;
        if expected == actual {
            return;
        }
        counts.divergent += 1;

        let is_among_first = self.differences.len() < self.differences_max
            || self.differences.last_key_value().is_some_and(|(last, _)| key < last.as_str());
        if is_among_first {
            let entity = PrintableText(excerpt(key)).to_string();
            let difference =
                EntityDifference { entity, expected: expected.map(describe), actual: actual.map(describe) };
            self.differences.insert(key.to_owned(), difference);
        }
        if self.differences.len() > self.differences_max {
            self.differences.pop_last();
        }
    }
}

/// A row's value for people. The `Debug` output of a record hides its secrets.
fn describe(value: &[u8]) -> String {
    match VersionedRecord::decode(value) {
        Ok(versioned) => format!("{:?}", versioned.record),
        Err(_) => "not a metadata record".to_owned(),
    }
}
