//! The seed and the importer are independent. This checks that an import has exactly the result that the seed expects.

use std::collections::BTreeMap;

use metadata_core::id::ZkVersion;
use metadata_core::metadata_version::MetadataVersion;
use stand_ins::seed::{ClusterBlueprint, PASSWORD_ENCODER_SECRET, SeedOptions};
use znodes::import::{ImportContext, import_tree};
use znodes::znode::Znode;
use znodes::znode::password::PasswordSecret;

#[test]
fn the_importer_makes_what_the_manifest_expects() {
    let sizes = [(1, 6, 3, true), (2, 1, 1, true), (3, 2, 1, true), (4, 4, 4, true), (5, 6, 3, false)];
    for (seed, brokers, replication_factor, awkward) in sizes {
        let options = SeedOptions { topics: 200, brokers, replication_factor, seed, awkward, ..SeedOptions::default() };
        let blueprint = ClusterBlueprint::new(options).unwrap();
        let tree: BTreeMap<String, Znode> =
            blueprint.nodes().map(|node| (node.path, Znode::new(node.data, ZkVersion(node.version)))).collect();
        let secret = Some(PasswordSecret::new(PASSWORD_ENCODER_SECRET));
        let context = ImportContext { secret, metadata_version: MetadataVersion::V3_9_IV0 };
        let (records, imported) = import_tree(&tree, context).unwrap();

        let expected = blueprint.manifest();
        assert_eq!(imported.manifest.records, expected.expected_records.by_type());
        assert_eq!(records.len() as u64, expected.expected_records.total());
        assert_eq!(imported.manifest.pending_deletions, expected.pending_deletions.len() as u64);
    }
}
