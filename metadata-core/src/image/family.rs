//! The families of metadata, for code that must handle each of them.
//!
//! If a family is forgotten in one place, its metadata is lost silently. Therefore such places match [`MetadataFamily`] without
//! `_`, so that a new family does not compile until each of them handles it.

use super::MetadataImage;
use crate::record::MetadataRecord;

macro_rules! families {
    ($($(#[$doc:meta])+ $name:ident,)+) => {
        /// Metadata of one kind.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[doc(hidden)]
        pub enum MetadataFamily {
            $($(#[$doc])+ $name),+
        }

        impl MetadataFamily {
            /// All families, in the order in which they are written to a store: entities that others refer to come
            /// first.
            pub const ALL: &'static [Self] = &[$(Self::$name),+];
        }
    };
}

families! {
    /// Feature levels and the state of the migration.
    Features,
    /// Registered brokers and controllers.
    Registrations,
    /// Topics and partitions.
    Topics,
    /// Configs of topics and brokers.
    Configs,
    /// Quotas of users, client ids and addresses.
    Quotas,
    /// SCRAM credentials.
    Credentials,
    /// The next producer id.
    ProducerIds,
    /// Access control entries.
    Acls,
    /// Delegation tokens.
    Tokens,
}

impl MetadataFamily {
    /// The family that a record changes; `None` for records that change nothing by themselves.
    pub fn of(record: &MetadataRecord) -> Option<Self> {
        let family = match record {
            MetadataRecord::FeatureLevel(_) | MetadataRecord::ZkMigrationState(_) => Self::Features,
            MetadataRecord::RegisterBroker(_)
            | MetadataRecord::UnregisterBroker(_)
            | MetadataRecord::FenceBroker(_)
            | MetadataRecord::UnfenceBroker(_)
            | MetadataRecord::BrokerRegistrationChange(_)
            | MetadataRecord::RegisterController(_)
            | MetadataRecord::UnregisterController(_) => Self::Registrations,
            MetadataRecord::Topic(_)
            | MetadataRecord::Partition(_)
            | MetadataRecord::PartitionChange(_)
            | MetadataRecord::ClearElr(_)
            | MetadataRecord::RemoveTopic(_) => Self::Topics,
            MetadataRecord::Config(_) => Self::Configs,
            MetadataRecord::ClientQuota(_) => Self::Quotas,
            MetadataRecord::UserScramCredential(_) | MetadataRecord::RemoveUserScramCredential(_) => Self::Credentials,
            MetadataRecord::ProducerIds(_) => Self::ProducerIds,
            MetadataRecord::AccessControlEntry(_) | MetadataRecord::RemoveAccessControlEntry(_) => Self::Acls,
            MetadataRecord::DelegationToken(_) | MetadataRecord::RemoveDelegationToken(_) => Self::Tokens,
            MetadataRecord::NoOp(_)
            | MetadataRecord::BeginTransaction(_)
            | MetadataRecord::EndTransaction(_)
            | MetadataRecord::AbortTransaction(_) => return None,
        };
        Some(family)
    }
}

impl MetadataImage {
    /// Whether the image has something of this family.
    #[doc(hidden)]
    pub fn has(&self, family: MetadataFamily) -> bool {
        // All fields by name, so that a new one can't be forgotten here.
        let Self {
            position: _,
            timestamp: _,
            features,
            cluster,
            topics,
            configs,
            quotas,
            producer_id,
            acls,
            scram,
            tokens,
        } = self;
        match family {
            MetadataFamily::Features => *features != Default::default(),
            MetadataFamily::Registrations => *cluster != Default::default(),
            MetadataFamily::Topics => !topics.is_empty(),
            MetadataFamily::Configs => !configs.is_empty(),
            MetadataFamily::Quotas => !quotas.is_empty(),
            MetadataFamily::Credentials => !scram.is_empty(),
            MetadataFamily::ProducerIds => producer_id.is_some(),
            MetadataFamily::Acls => !acls.is_empty(),
            MetadataFamily::Tokens => !tokens.is_empty(),
        }
    }

    /// Whether nothing was copied into the log yet. Registrations and feature levels don't count, because they exist
    /// before the copy.
    #[doc(hidden)]
    pub fn is_free_of_cluster_metadata(&self) -> bool {
        let exists_before_copy = |family| matches!(family, MetadataFamily::Features | MetadataFamily::Registrations);
        MetadataFamily::ALL.iter().all(|family| exists_before_copy(*family) || !self.has(*family))
    }
}

#[cfg(test)]
mod tests {
    use crate::image::MetadataDelta;
    use crate::record::{ProducerIdsRecord, UserScramCredentialRecord, ZkMigrationState};

    use super::*;

    #[test]
    fn an_image_has_the_families_of_its_records() {
        let records: [MetadataRecord; 3] = [
            ZkMigrationState::Migration.to_record().into(),
            UserScramCredentialRecord::default().into(),
            ProducerIdsRecord::default().into(),
        ];
        let mut delta = MetadataDelta::new(&MetadataImage::empty());
        for (number, record) in records.iter().enumerate() {
            assert_eq!(delta.image().is_free_of_cluster_metadata(), number < 2);
            let family = MetadataFamily::of(record).unwrap();
            assert!(!delta.image().has(family), "{family:?}");
            delta.replay(record).unwrap();
            assert!(delta.image().has(family), "{family:?}");
        }
    }
}
