//! A change of one znode that can be applied to any content, because brokers write other parts of the same znode.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use znodes::compare::same_property;
use znodes::znode::acl::{AclZnode, ResourceAclEntry};
use znodes::znode::config::ConfigZnode;
use znodes::znode::password::PasswordSecret;
use znodes::znode::path::ZnodeKind;
use znodes::znode::{MalformedData, Znode};

/// What a change does to one znode.
pub(super) enum ZnodeEdit {
    /// Properties are set to these values, or removed.
    Properties(BTreeMap<String, Option<String>>),
    /// Access control entries are added and removed.
    Entries { added: BTreeSet<ResourceAclEntry>, removed: BTreeSet<ResourceAclEntry> },
    /// The whole content is replaced, or the znode is deleted.
    Whole(Option<Bytes>),
}

/// What has to be written so that a znode contains a change.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ZnodeRewrite {
    /// The znode is set to this content.
    To(Bytes),
    /// The znode is to be deleted.
    Delete,
}

fn entries(data: Option<&[u8]>) -> Result<BTreeSet<ResourceAclEntry>, MalformedData> {
    Ok(AclZnode::decode(data)?.entries)
}

impl ZnodeEdit {
    /// The change that leads from one content of a znode to another; `None` if they are equal.
    ///
    /// # Errors
    /// One of them can't be read.
    pub(super) fn between(
        kind: &ZnodeKind<'_>,
        before: Option<&[u8]>,
        after: Option<&[u8]>,
    ) -> Result<Option<Self>, MalformedData> {
        if kind.has_properties() {
            let mut before = ConfigZnode::decode(before)?.0;
            let after = ConfigZnode::decode(after)?.0;
            let mut properties = BTreeMap::new();
            for (key, value) in after {
                if before.remove(&key).as_ref() != Some(&value) {
                    properties.insert(key, Some(value));
                }
            }
            properties.extend(before.into_keys().map(|key| (key, None)));
            if properties.is_empty() {
                return Ok(None);
            }
            return Ok(Some(Self::Properties(properties)));
        }

        if matches!(kind, ZnodeKind::Acl(..)) {
            let before = entries(before)?;
            let after = entries(after)?;
            if before == after {
                return Ok(None);
            }
            return Ok(Some(Self::Entries { added: &after - &before, removed: &before - &after }));
        }

        if before == after {
            return Ok(None);
        }
        Ok(Some(Self::Whole(after.map(Bytes::copy_from_slice))))
    }

    /// What has to be written over `current`; `None` if it already contains the change.
    ///
    /// A znode that becomes empty is kept, unless it is a token's. Kafka would delete it and later create it again,
    /// which resets its version to 0. A broker that still remembers version 0 of an ACL znode would then write its old
    /// entries over the new ones.
    ///
    /// # Errors
    /// The present content can't be read.
    pub(super) fn plan_rewrite(
        &self,
        current: Option<&Znode>,
        secret: Option<&PasswordSecret>,
    ) -> Result<Option<ZnodeRewrite>, MalformedData> {
        let content = current.and_then(Znode::content);
        match self {
            Self::Properties(changes) => {
                let mut properties = ConfigZnode::decode(content)?;
                let mut differs = false;
                for (key, value) in changes {
                    let is_applied = match (properties.0.get(key), value) {
                        (Some(present), Some(value)) => same_property(key, present, value, secret),
                        (present, value) => present.is_none() && value.is_none(),
                    };
                    if is_applied {
                        continue;
                    }
                    differs = true;
                    match value {
                        Some(value) => properties.0.insert(key.clone(), value.clone()),
                        None => properties.0.remove(key),
                    };
                }
                if !differs {
                    return Ok(None);
                }
                Ok(Some(ZnodeRewrite::To(properties.encode())))
            }
            Self::Entries { added, removed } => {
                let present = entries(content)?;
                let wanted: BTreeSet<ResourceAclEntry> = present.difference(removed).chain(added).cloned().collect();
                if wanted == present {
                    return Ok(None);
                }
                Ok(Some(ZnodeRewrite::To(AclZnode::new(wanted).encode())))
            }
            Self::Whole(None) => Ok(current.map(|_| ZnodeRewrite::Delete)),
            Self::Whole(Some(data)) if content == Some(data) => Ok(None),
            Self::Whole(Some(data)) => Ok(Some(ZnodeRewrite::To(data.clone()))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(properties: &[(&str, &str)]) -> String {
        let properties = properties.iter().map(|(key, text)| ((*key).to_owned(), (*text).to_owned()));
        String::from_utf8(ConfigZnode(properties.collect()).encode().into()).unwrap()
    }

    fn acl(principals: &[&str]) -> String {
        let entry = |principal: &&str| {
            format!(r#"{{"principal":"User:{principal}","permissionType":"Deny","operation":"Read","host":"*"}}"#)
        };
        let entries: Vec<_> = principals.iter().map(entry).collect();
        format!(r#"{{"version":1,"acls":[{}]}}"#, entries.join(","))
    }

    /// Applies a change from one content to another to a third one. Returns the resulting text, or what happens
    /// instead.
    fn edited(path: &str, before: &str, after: &str, there: &str) -> String {
        let some = |data: &str| if data.is_empty() { None } else { Some(data.to_owned()) };
        let before = some(before);
        let after = some(after);
        let edit = ZnodeEdit::between(
            &ZnodeKind::of(path),
            before.as_ref().map(String::as_bytes),
            after.as_ref().map(String::as_bytes),
        );
        let Some(edit) = edit.unwrap() else { return "no change".to_owned() };
        match edit.plan_rewrite(some(there).map(|data| Znode::new(data, 3.into())).as_ref(), None) {
            Ok(None) => "holds it".to_owned(),
            Ok(Some(ZnodeRewrite::Delete)) => "delete".to_owned(),
            Ok(Some(ZnodeRewrite::To(data))) => String::from_utf8(data.into()).unwrap(),
            Err(_) => "malformed".to_owned(),
        }
    }

    #[test]
    fn a_change_leaves_alone_what_it_is_not_about() {
        let one = config(&[("a", "1")]);
        let two = config(&[("a", "2")]);
        let beside = |a: &str| config(&[("a", a), ("b", "7")]);
        let token = |text: &str| format!("{{\"t\":\"{text}\"}}");
        let cases = [
            ("/config/topics/t", &one, &one, &one, "no change".to_owned()),
            ("/config/topics/t", &one, &two, &one, two.clone()),
            ("/config/topics/t", &one, &two, &beside("1"), beside("2")),
            ("/config/topics/t", &one, &two, &beside("2"), "holds it".to_owned()),
            ("/config/topics/t", &one, &two, &String::new(), two.clone()),
            ("/config/users/u", &one, &String::new(), &beside("1"), config(&[("b", "7")])),
            ("/config/users/u", &one, &String::new(), &one, config(&[])),
            ("/config/users/u", &one, &String::new(), &String::new(), "holds it".to_owned()),
            ("/config/users/u", &one, &two, &"{".to_owned(), "malformed".to_owned()),
            ("/kafka-acl/Topic/t", &acl(&["a"]), &acl(&["a", "b"]), &acl(&["a", "c"]), acl(&["a", "b", "c"])),
            ("/kafka-acl/Topic/t", &acl(&["a", "b"]), &acl(&["b"]), &acl(&["a", "c"]), acl(&["c"])),
            ("/kafka-acl/Topic/t", &acl(&["a"]), &String::new(), &acl(&["a"]), acl(&[])),
            ("/kafka-acl/Topic/t", &acl(&["a"]), &String::new(), &acl(&["b"]), "holds it".to_owned()),
            ("/delegation_token/tokens/t", &token("1"), &token("2"), &token("1"), token("2")),
            ("/delegation_token/tokens/t", &token("1"), &String::new(), &token("3"), "delete".to_owned()),
            ("/delegation_token/tokens/t", &token("1"), &String::new(), &String::new(), "holds it".to_owned()),
        ];
        for (path, before, after, there, expected) in cases {
            assert_eq!(edited(path, before, after, there), expected, "{path}: {before} to {after} on {there}");
        }
    }

    #[test]
    fn a_password_that_a_broker_has_encrypted_anew_is_the_same() {
        let secret = PasswordSecret::new("encoder-secret");
        let set = |salted_by: &str| {
            let text = znodes::znode::password::encode("hunter2", salted_by, "ssl.key.password", &secret);
            config(&[("ssl.key.password", &text)])
        };
        let edit = ZnodeEdit::between(&ZnodeKind::of("/config/brokers/1"), None, Some(set("here").as_bytes()))
            .unwrap()
            .unwrap();
        assert_eq!(edit.plan_rewrite(Some(&Znode::new(set("there"), 0.into())), Some(&secret)).unwrap(), None);
    }
}
