//! The canonical form of a tree, implemented a second time: from the documentation ("Normal forms" in
//! `znodes::project`), on JSON, without our codecs. These are only used to decrypt passwords.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use znodes::project::ExpectedZnode;
use znodes::znode::password::PasswordSecret;
use znodes::znode::{Znode, password};

/// Content by path, and the version of partition states. Containers have null.
pub(crate) type Canonical = BTreeMap<String, (Value, Option<i32>)>;

/// All containers exist.
const CONTAINERS: [&str; 37] = [
    "/admin",
    "/admin/delete_topics",
    "/brokers",
    "/brokers/ids",
    "/brokers/seqid",
    "/brokers/topics",
    "/config",
    "/config/brokers",
    "/config/changes",
    "/config/clients",
    "/config/ips",
    "/config/topics",
    "/config/users",
    "/consumers",
    "/delegation_token",
    "/delegation_token/token_changes",
    "/delegation_token/tokens",
    "/isr_change_notification",
    "/kafka-acl",
    "/kafka-acl/Cluster",
    "/kafka-acl/DelegationToken",
    "/kafka-acl/Group",
    "/kafka-acl/Topic",
    "/kafka-acl/TransactionalId",
    "/kafka-acl/User",
    "/kafka-acl-changes",
    "/kafka-acl-extended",
    "/kafka-acl-extended/prefixed",
    "/kafka-acl-extended/prefixed/Cluster",
    "/kafka-acl-extended/prefixed/DelegationToken",
    "/kafka-acl-extended/prefixed/Group",
    "/kafka-acl-extended/prefixed/Topic",
    "/kafka-acl-extended/prefixed/TransactionalId",
    "/kafka-acl-extended/prefixed/User",
    "/kafka-acl-extended-changes",
    "/latest_producer_id_block",
    "/log_dir_event_notification",
];

/// The endings of keys with encrypted values.
const PASSWORDS: [&str; 3] = ["ssl.keystore.password", "ssl.key.password", "sasl.jaas.config"];

/// Parses Kafka's JSON; some notifications are plain text.
fn parsed(znode: &Znode) -> Value {
    match znode.content() {
        Some(data) if data.starts_with(b"{") => serde_json::from_slice(data).unwrap(),
        _ => Value::Null,
    }
}

/// The form of a tree after it was imported and projected.
pub(crate) fn canonical(tree: &BTreeMap<String, Znode>, zk_epoch: i32, secret: &PasswordSecret) -> Canonical {
    let mut out: Canonical = CONTAINERS.iter().map(|path| ((*path).to_owned(), (Value::Null, None))).collect();
    let pending: BTreeSet<&str> = tree.keys().filter_map(|path| path.strip_prefix("/admin/delete_topics/")).collect();
    for (path, znode) in tree {
        let json = parsed(znode);
        let parts: Vec<&str> = path.split('/').skip(1).collect();
        match parts[..] {
            // Topics that are being deleted are removed.
            ["brokers", "topics", topic] if !pending.contains(topic) => {
                topic_znodes(&mut out, tree, topic, &json, zk_epoch);
            }
            ["config", "brokers", _] => {
                if let Some(properties) = properties(&json) {
                    out.insert(path.clone(), (clear(json!({"version": 1, "config": properties}), secret), None));
                }
            }
            ["config", "users" | "clients" | "ips", _] => {
                if let Some(properties) = properties(&json) {
                    out.insert(path.clone(), (json!({"version": 1, "config": numbers(properties)}), None));
                }
            }
            ["config", "users", user, "clients", _] => {
                if let Some(properties) = properties(&json) {
                    let user = format!("/config/users/{user}");
                    out.insert(format!("{user}/clients"), (Value::Null, None));
                    // The user's own node came before this one, if it has any properties.
                    out.entry(user).or_insert((json!({"version": 1, "config": {}}), None));
                    out.insert(path.clone(), (json!({"version": 1, "config": numbers(properties)}), None));
                }
            }
            ["latest_producer_id_block"] if !json.is_null() => {
                // The block has 1000 ids, with the same last id.
                let last: i64 = json["block_end"].as_str().unwrap().parse().unwrap();
                let block = json!({
                    "version": 1, "broker": -1,
                    "block_start": (last - 999).to_string(), "block_end": last.to_string(),
                });
                out.insert(path.clone(), (block, None));
            }
            // Resources without entries are removed.
            ["kafka-acl", _, _] | ["kafka-acl-extended", "prefixed", _, _] if has_entries(&json) => {
                let acl = json!({"version": 1, "acls": sorted(json["acls"].clone())});
                out.insert(path.clone(), (acl, None));
            }
            // Tokens without data are removed.
            ["delegation_token", "tokens", _] if !json.is_null() => {
                let requester = json.get("tokenRequester").unwrap_or(&json["owner"]);
                let mut token = json!({
                    "version": 3, "owner": json["owner"], "tokenRequester": requester, "renewers": json["renewers"],
                    "issueTimestamp": json["issueTimestamp"], "maxTimestamp": json["maxTimestamp"],
                    "expiryTimestamp": json["expiryTimestamp"], "tokenId": json["tokenId"],
                });
                // The older form, unless that would lose the requester.
                if *requester == json["owner"] {
                    token["version"] = json!(1);
                    token.as_object_mut().expect("an object").remove("tokenRequester");
                }
                out.insert(path.clone(), (token, None));
            }
            _ => {}
        }
    }
    out
}

/// The canonical form of a topic's znodes. Every listed partition must have a state.
fn topic_znodes(out: &mut Canonical, tree: &BTreeMap<String, Znode>, topic: &str, json: &Value, zk_epoch: i32) {
    let path = format!("/brokers/topics/{topic}");
    let map = |key: &str| json.get(key).filter(|map| !map.is_null()).cloned().unwrap_or_else(|| json!({}));
    let content = json!({
        "version": 3, "topic_id": json["topic_id"], "partitions": map("partitions"),
        "adding_replicas": map("adding_replicas"), "removing_replicas": map("removing_replicas"),
    });
    out.insert(path.clone(), (content, None));
    out.insert(format!("{path}/partitions"), (Value::Null, None));
    for partition in map("partitions").as_object().unwrap().keys() {
        let partition = format!("{path}/partitions/{partition}");
        let state_path = format!("{partition}/state");
        let znode = tree.get(&state_path).unwrap_or_else(|| panic!("{state_path} is not there"));
        let mut state = parsed(znode);
        state["controller_epoch"] = json!(zk_epoch);
        out.insert(partition, (Value::Null, None));
        out.insert(state_path, (state, Some(znode.version.0)));
    }
    let config = tree.get(&format!("/config/topics/{topic}")).map(parsed).unwrap_or_default();
    let properties = properties(&config).unwrap_or_else(|| json!({}));
    out.insert(format!("/config/topics/{topic}"), (json!({"version": 1, "config": properties}), None));
}

/// The properties, if there are any.
fn properties(json: &Value) -> Option<Value> {
    json.get("config").filter(|map| map.as_object().is_some_and(|map| !map.is_empty())).cloned()
}

/// Numbers in the format that brokers write. For those in captured trees Java and Rust give the same text.
fn numbers(mut properties: Value) -> Value {
    for (key, value) in properties.as_object_mut().unwrap() {
        let text = value.as_str().unwrap().to_owned();
        *value = match key.as_str() {
            "SCRAM-SHA-256" | "SCRAM-SHA-512" => continue,
            "request_percentage" | "controller_mutation_rate" => json!(format!("{:?}", text.parse::<f64>().unwrap())),
            "producer_byte_rate" | "consumer_byte_rate" | "connection_creation_rate" => {
                json!(text.parse::<i64>().unwrap().to_string())
            }
            other => panic!("{other} is not a quota"),
        };
    }
    properties
}

fn has_entries(json: &Value) -> bool {
    json["acls"].as_array().is_some_and(|entries| !entries.is_empty())
}

/// Sorts access control entries, because their order has no meaning.
fn sorted(mut entries: Value) -> Value {
    entries.as_array_mut().unwrap().sort_by_key(Value::to_string);
    entries
}

/// Passwords in clear text.
fn clear(mut json: Value, secret: &PasswordSecret) -> Value {
    for (key, value) in json["config"].as_object_mut().unwrap() {
        if PASSWORDS.iter().any(|ending| key.ends_with(ending)) {
            let encoded = value.as_str().unwrap().to_owned();
            assert!(encoded.contains("encryptedPassword:"), "{key} is not encrypted");
            *value = json!(password::decode(&encoded, secret).unwrap());
        }
    }
    json
}

/// Converts a projection to the types of this module.
pub(crate) fn readable(projected: impl IntoIterator<Item = ExpectedZnode>, secret: &PasswordSecret) -> Canonical {
    let node = |node: ExpectedZnode| {
        let mut json = match &node.data {
            Some(data) => serde_json::from_slice(data).unwrap(),
            None => Value::Null,
        };
        if json.get("acls").is_some() {
            json["acls"] = sorted(json["acls"].take());
        }
        if node.path.starts_with("/config/brokers/") {
            json = clear(json, secret);
        }
        (node.path.to_string(), (json, node.partition_epoch.map(|epoch| epoch.0)))
    };
    projected.into_iter().map(node).collect()
}
