//! Quotas of users, client ids and IP addresses, and the SCRAM credentials in the nodes of users.

use std::collections::BTreeMap;
use std::net::IpAddr;

use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::{ClientQuotaRecord, MetadataRecord, QuotaEntityData};

use super::findings::ImportFault;
use super::{ImportRemedy, NO_CONFIG, StepResult, ZnodeImporter, check_size};
use crate::znode::config::ConfigZnode;
use crate::znode::name::{BadName, parse_entity};
use crate::znode::quota::{self, CLIENT_ID, IP, QuotaType, USER};
use crate::znode::{MalformedData, Znode, scram};

/// An entity's type and name; `None` is the default entity.
type EntityComponent = (&'static str, Option<String>);

/// Looks up the type of a quota by its key; `None` if this kind of entity has no such quota.
type QuotaTypeLookup = fn(&str) -> Option<QuotaType>;

impl ZnodeImporter {
    /// Imports a user's znode: first the credentials by mechanism, then the quotas by key, as in Kafka.
    pub(super) fn import_user(&mut self, user: &str, znode_path: &str, znode: &Znode) -> StepResult {
        let mut properties = decode_properties(znode)?;
        let Some(entity) = self.resolve_entity(&[(USER, user)], znode_path, &properties)? else {
            return Ok(Vec::new());
        };

        let name = entity.first().and_then(|(_, name)| name.clone());
        let mut records = Vec::new();
        for (mechanism, key) in scram::MECHANISMS {
            if let Some(text) = properties.remove(key) {
                match self.import_credential(name.as_deref(), mechanism, key, &text) {
                    Ok(record) => records.push(record),
                    Err(fault) => {
                        let reason = format!("`{key}`: {}", fault.reason);
                        self.findings.add_problem(znode_path, ImportFault { reason, ..fault });
                    }
                }
            }
        }
        records.extend(self.import_quotas(&entity, properties, quota::user_or_client_quota, znode_path));
        Ok(records)
    }

    pub(super) fn import_client(&mut self, client: &str, znode_path: &str, znode: &Znode) -> StepResult {
        self.import_only_quotas(&[(CLIENT_ID, client)], quota::user_or_client_quota, znode_path, znode)
    }

    pub(super) fn import_user_client(
        &mut self,
        user: &str,
        client: &str,
        znode_path: &str,
        znode: &Znode,
    ) -> StepResult {
        self.import_only_quotas(&[(USER, user), (CLIENT_ID, client)], quota::user_or_client_quota, znode_path, znode)
    }

    /// Warns of a quota for a host name. If a broker in KRaft mode can't resolve the name, it also fails to apply other
    /// quotas that it reads together with that one (`ClientQuotaMetadataManager.handleIpQuota`).
    pub(super) fn import_ip(&mut self, ip: &str, znode_path: &str, znode: &Znode) -> StepResult {
        let records = self.import_only_quotas(&[(IP, ip)], quota::ip_quota, znode_path, znode)?;
        let is_host_name = matches!(parse_entity(ip), Ok(Some(name)) if name.parse::<IpAddr>().is_err());
        if is_host_name && !records.is_empty() {
            let reason = "this quota is for a host name, not for an IP address: it is copied, but a broker in KRaft \
                          mode that can't resolve the name may lack other quotas, too; set one for the address, then \
                          remove this one with kafka-configs.sh";
            self.findings.warn_unsupported(znode_path, reason);
        }
        Ok(records)
    }

    fn import_only_quotas(
        &mut self,
        names: &[(&'static str, &str)],
        quota_type_of: QuotaTypeLookup,
        znode_path: &str,
        znode: &Znode,
    ) -> StepResult {
        let properties = decode_properties(znode)?;
        let entity = self.resolve_entity(names, znode_path, &properties)?;
        Ok(entity.map(|entity| self.import_quotas(&entity, properties, quota_type_of, znode_path)).unwrap_or_default())
    }

    /// The entity that the properties belong to. `None` if a name is not encoded as Kafka encodes it and the znode is
    /// empty.
    fn resolve_entity(
        &mut self,
        names: &[(&'static str, &str)],
        znode_path: &str,
        properties: &BTreeMap<String, String>,
    ) -> Result<Option<Vec<EntityComponent>>, ImportFault> {
        let parts = names.iter().map(|(kind, name)| Ok((*kind, parse_entity(name)?))).collect::<Result<_, BadName>>();
        match parts {
            Ok(parts) => Ok(Some(parts)),
            Err(bad) if properties.is_empty() => {
                self.findings.warn(znode_path, format!("{bad}; it is empty, and is not copied"));
                Ok(None)
            }
            Err(BadName::Malformed(reason)) => Err(reason.with_remedy(ImportRemedy::Delete)),
            Err(bad @ BadName::NotCanonical(_)) => {
                Err(MalformedData::new(bad.to_string()).with_remedy(ImportRemedy::MoveTo(canonical_path(znode_path))))
            }
        }
    }

    fn import_credential(
        &self,
        user: Option<&str>,
        mechanism: i8,
        key: &str,
        text: &str,
    ) -> Result<MetadataRecord, ImportFault> {
        let delete_property = || ImportRemedy::DeleteProperty(key.to_owned());
        let default_user_fault =
            || MalformedData::new("the default user can't have credentials").with_remedy(delete_property());
        let user = user.ok_or_else(default_user_fault)?;

        let version = self.context.metadata_version;
        if !version.supports_scram() {
            let reason = MalformedData::new(format!("metadata.version {version} can't hold SCRAM credentials"));
            return Err(reason.with_remedy(ImportRemedy::RaiseMetadataVersion(MetadataVersion::V3_5_IV2)));
        }

        let credential = scram::decode(text).map_err(|reason| reason.with_remedy(delete_property()))?;
        let key = metadata_core::image::ScramKey { user: user.into(), mechanism };
        let record = credential.to_record(&key).into();
        check_size(&record).map_err(|reason| reason.with_remedy(delete_property()))?;
        Ok(record)
    }

    /// Every property must be a number. Keys that Kafka doesn't know are copied too.
    fn import_quotas(
        &mut self,
        entity: &[EntityComponent],
        properties: BTreeMap<String, String>,
        quota_type_of: QuotaTypeLookup,
        znode_path: &str,
    ) -> Vec<MetadataRecord> {
        let mut records = Vec::with_capacity(properties.len());
        for (key, text) in properties {
            let Some(value) = quota::parse(&text) else {
                // The text is not shown, because it may be a credential of an unknown mechanism.
                let reason = format!("`{key}` is not a number");
                self.findings
                    .add_problem(znode_path, ImportFault { reason, remedy: ImportRemedy::DeleteProperty(key) });
                continue;
            };

            if quota_type_of(&key).is_none() {
                self.findings.warn(
                    znode_path,
                    format!(
                        "`{key}` is not a quota of this kind of entity, and brokers ignore it: it is copied, and a full sync \
                         takes it out of ZooKeeper, unless brokers have no migration settings"
                    ),
                );
            }

            let entity = entity.iter().map(|(kind, name)| QuotaEntityData {
                entity_type: (*kind).to_owned(),
                entity_name: name.clone(),
                ..Default::default()
            });
            let record = ClientQuotaRecord { entity: entity.collect(), key: key.clone(), value, ..Default::default() };
            let record = record.into();
            match check_size(&record) {
                Ok(()) => records.push(record),
                Err(reason) => {
                    self.findings.add_problem(znode_path, reason.with_remedy(ImportRemedy::DeleteProperty(key)))
                }
            }
        }
        records
    }
}

fn decode_properties(znode: &Znode) -> Result<BTreeMap<String, String>, ImportFault> {
    let config =
        ConfigZnode::decode(znode.content()).map_err(|error| error.with_remedy(ImportRemedy::Reset(NO_CONFIG)))?;
    Ok(config.0)
}

/// The same path with each name encoded as in Kafka.
fn canonical_path(znode_path: &str) -> String {
    let names = znode_path.split('/').map(|name| match parse_entity(name) {
        Err(BadName::NotCanonical(canonical)) => canonical,
        _ => name.to_owned(),
    });
    names.collect::<Vec<_>>().join("/")
}
