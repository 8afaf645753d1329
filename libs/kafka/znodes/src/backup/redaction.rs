//! Makes a backup that can be shared.

use std::collections::BTreeMap;

use bytes::Bytes;
use metadata_core::image::ScramCredential;

use super::ZkBackup;
use crate::compare::looks_secret;
use crate::znode::access_list::{ZkAcl, ZkAclEntry};
use crate::znode::config::ConfigZnode;
use crate::znode::password::{PasswordSecret, encode};
use crate::znode::path::ZnodeKind;
use crate::znode::{quota, scram};
use kafka_config::is_password_key;

/// The text that replaces every secret. It is also the `password.encoder.secret` of the redacted backup.
const REPLACED: &str = "replaced";

impl ZkBackup {
    /// Returns a copy in which every secret is replaced by another one of the same kind: passwords, credentials, hashes
    /// in access lists, and all data of znodes that don't belong to Kafka. Malformed data stays malformed. Names,
    /// addresses and settings are kept.
    #[must_use]
    pub fn without_secrets(mut self) -> Self {
        let secret = PasswordSecret::new(REPLACED);
        for (path, znode) in &mut self.znodes {
            match ZnodeKind::of(path) {
                ZnodeKind::TopicConfig(_) | ZnodeKind::BrokerConfig(_) => {
                    znode.data = replace_values(&znode.data, |key, value| redact_config(path, key, value, &secret));
                }
                ZnodeKind::User(_) | ZnodeKind::UserClient(..) | ZnodeKind::Client(_) | ZnodeKind::Ip(_) => {
                    znode.data = replace_values(&znode.data, redact_quota_or_credential);
                }
                ZnodeKind::Unknown => znode.data = Bytes::new(),
                _ => {}
            }
        }

        for znode in self.znodes.values_mut() {
            if znode.acl.entries().iter().any(|entry| entry.scheme == "digest") {
                znode.acl = ZkAcl::new(znode.acl.entries().iter().map(without_hash).collect());
            }
        }

        REPLACED.clone_into(&mut self.origin.password_encoder_secret);
        self.origin.without_secrets = true;
        self
    }
}

/// The data of a config znode, with each value passed through `replace`, which also gets its key.
fn replace_values(data: &[u8], replace: impl Fn(&str, String) -> String) -> Bytes {
    if data.is_empty() {
        return Bytes::new();
    }
    let Ok(ConfigZnode(config)) = ConfigZnode::decode(Some(data)) else { return REPLACED.into() };
    let mut replaced = BTreeMap::new();
    for (key, value) in config {
        let value = replace(&key, value);
        replaced.insert(key, value);
    }
    ConfigZnode(replaced).encode()
}

fn redact_config(path: &str, key: &str, value: String, secret: &PasswordSecret) -> String {
    if is_password_key(key) {
        encode(REPLACED, path, key, secret)
    } else if looks_secret(key) {
        REPLACED.to_owned()
    } else {
        value
    }
}

fn redact_quota_or_credential(key: &str, value: String) -> String {
    if scram::mechanism_code(key).is_some() {
        redact_scram_credential(&value)
    } else if quota::parse(&value).is_some() {
        value
    } else {
        REPLACED.to_owned()
    }
}

/// A replacement of the same length and with the same number of iterations.
fn redact_scram_credential(text: &str) -> String {
    let Ok(credential) = scram::decode(text) else { return REPLACED.to_owned() };
    let placeholder_for = |bytes: &[u8]| vec![b'x'; bytes.len()];
    scram::encode(&ScramCredential {
        salt: placeholder_for(&credential.salt),
        stored_key: placeholder_for(&credential.stored_key),
        server_key: placeholder_for(&credential.server_key),
        iterations: credential.iterations,
    })
}

fn without_hash(entry: &ZkAclEntry) -> ZkAclEntry {
    match (entry.scheme.as_ref(), entry.id.split_once(':')) {
        ("digest", Some((user, _))) => ZkAclEntry { id: format!("{user}:{REPLACED}").into(), ..entry.clone() },
        _ => entry.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::{BackupOrigin, BackupZnode};
    use crate::znode::access_list::ZkPermissions;
    use crate::znode::password::decode;

    #[test]
    fn no_secret_is_left_and_what_is_none_stays() {
        let real = PasswordSecret::new("the brokers' own");
        let password = encode("hunter2", "/config/brokers/1", "ssl.key.password", &real);
        let credential = "salt=aHVudGVyMg==,stored_key=aHVudGVyMg==,server_key=aHVudGVyMg==,iterations=8192";
        let acl = ZkAcl::new(vec![ZkAclEntry {
            permissions: ZkPermissions::ALL,
            scheme: "digest".into(),
            id: "kafka:aHVudGVyMg==".into(),
        }]);
        let config = |config: &str| format!(r#"{{"version":1,"config":{{{config}}}}}"#);
        let rows = [
            (
                "/config/brokers/1",
                config(&format!(r#""listener.name.a.ssl.key.password":"{password}","x.token":"hunter2""#)),
            ),
            ("/config/topics/t", config(r#""retention.ms":"1""#)),
            (
                "/config/users/u",
                config(&format!(r#""SCRAM-SHA-256":"{credential}","consumer_byte_rate":"5","odd":"hunter2""#)),
            ),
            ("/config/users/v", "hunter2".to_owned()),
            ("/config/clients/c", String::new()),
            ("/stranger", "hunter2".to_owned()),
        ];
        let znodes = rows.into_iter().map(|(path, data)| {
            let znode = BackupZnode {
                data: data.into(),
                version: 3,
                cversion: 0,
                czxid: None,
                ephemeral: false,
                acl: acl.clone(),
            };
            (path.to_owned(), znode)
        });
        let backup = ZkBackup { origin: BackupOrigin::live("x"), znodes: znodes.collect() }.without_secrets();
        let text = backup.to_text();
        for secret in ["hunter2", "aHVudGVyMg", password.as_str()] {
            assert!(!text.contains(secret), "{secret} in {text}");
        }
        let config = |path: &str| ConfigZnode::decode(Some(&backup.znodes[path].data)).unwrap().0;
        assert_eq!(config("/config/topics/t")["retention.ms"], "1");
        assert_eq!(config("/config/users/u")["consumer_byte_rate"], "5");
        assert_eq!(scram::decode(&config("/config/users/u")["SCRAM-SHA-256"]).unwrap().iterations, 8192);
        let told = PasswordSecret::new(backup.origin.password_encoder_secret.as_str());
        assert_eq!(decode(&config("/config/brokers/1")["listener.name.a.ssl.key.password"], &told).unwrap(), REPLACED);
        assert!(ConfigZnode::decode(Some(&backup.znodes["/config/users/v"].data)).is_err(), "it stays malformed");
        assert!(backup.znodes["/config/clients/c"].data.is_empty());
        assert_eq!(ZkBackup::parse(&text), Ok(backup));
    }
}
