//! The result of comparing ZooKeeper with the log.

use std::collections::BTreeMap;

use metadata_core::image::MetadataImage;
use metadata_core::projection::{FamilyCounts, StoreComparison};
use serde::{Deserialize, Serialize};

/// The counts of one family of znodes, for example of topics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FamilyReport {
    /// Znodes whose content was compared.
    pub compared: u64,
    /// Compared znodes of which a part is allowed to differ.
    pub masked: u64,
    /// Znodes that are not a part of the projection.
    pub ignored: u64,
    /// Znodes that differ, are missing, or should not be there.
    pub divergent: u64,
}

impl From<FamilyCounts> for FamilyReport {
    fn from(counts: FamilyCounts) -> Self {
        let FamilyCounts { compared, masked, ignored, divergent } = counts;
        Self { compared, masked, ignored, divergent }
    }
}

/// A znode that differs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DifferenceReport {
    /// The znode's path.
    pub path: String,
    /// What the znode should contain according to the image; `None` if it should not exist.
    pub expected: Option<String>,
    /// What the znode contains; `None` if it is missing.
    pub found: Option<String>,
}

/// A comparison of ZooKeeper with an image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VerifyReport {
    /// End of the log as of the image (exclusive).
    pub offset: i64,
    /// Records that the log has after this offset.
    pub behind_records: i64,
    /// The counts of all families together.
    #[serde(flatten)]
    pub total: FamilyReport,
    /// The counts by family.
    pub families: BTreeMap<String, FamilyReport>,
    /// The first znodes that differ, by path.
    pub differences: Vec<DifferenceReport>,
    /// Paths of znodes that could not be compared, because brokers kept changing them. They are in none of the counts.
    pub changing: Vec<String>,
    /// Paths under Kafka's roots that are not recognized.
    pub unknown: Vec<String>,
    /// Paths of requests that old tools have left, and that are not carried out.
    pub ignored_requests: Vec<String>,
    /// What the image holds and ZooKeeper can't.
    pub unrepresentable: Vec<String>,
}

impl VerifyReport {
    /// The report of a comparison with `image`, in a log that ends at `log_end_offset`.
    pub fn of(comparison: StoreComparison, image: &MetadataImage, log_end_offset: i64) -> Self {
        let offset = image.position().end_offset.0;
        Self {
            offset,
            behind_records: (log_end_offset - offset).max(0),
            total: comparison.total().into(),
            families: comparison.families.into_iter().map(|(name, counts)| (name, counts.into())).collect(),
            differences: comparison
                .differences
                .into_iter()
                .map(|difference| DifferenceReport {
                    path: difference.entity,
                    expected: difference.expected,
                    found: difference.actual,
                })
                .collect(),
            changing: Vec::new(),
            unknown: comparison.unknown,
            ignored_requests: comparison.ignored_requests,
            unrepresentable: Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::id::{KRaftLeaderEpoch, Offset, Position, TimestampMs};
    use metadata_core::projection::EntityDifference;

    use super::*;

    fn verified() -> VerifyReport {
        let counts = |compared, divergent| FamilyCounts { compared, masked: 1, ignored: 2, divergent };
        let comparison = StoreComparison {
            families: [("topics".to_owned(), counts(10, 1)), ("acls".to_owned(), counts(5, 2))].into(),
            differences: vec![EntityDifference { entity: "/a".into(), expected: Some("x".into()), actual: None }],
            ignored_requests: Vec::new(),
            unknown: vec!["/brokers/odd".into()],
        };
        let image =
            MetadataImage::empty().with_position(Position::after(Offset(9), KRaftLeaderEpoch(1)), TimestampMs(0));
        VerifyReport::of(comparison, &image, 12)
    }

    #[test]
    fn a_comparison_has_totals_and_families_side_by_side() {
        let json = serde_json::to_value(verified()).unwrap();
        let expected = serde_json::json!({
            "offset": 10, "behind_records": 2,
            "compared": 15, "masked": 2, "ignored": 4, "divergent": 3,
            "families": {
                "topics": {"compared": 10, "masked": 1, "ignored": 2, "divergent": 1},
                "acls": {"compared": 5, "masked": 1, "ignored": 2, "divergent": 2},
            },
            "differences": [{"path": "/a", "expected": "x", "found": null}],
            "changing": [], "unknown": ["/brokers/odd"], "ignored_requests": [], "unrepresentable": [],
        });
        assert_eq!(json, expected);
        assert_eq!(serde_json::from_value::<VerifyReport>(json).unwrap(), verified());
    }
}
