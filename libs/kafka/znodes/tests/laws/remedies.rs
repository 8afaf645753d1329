//! Following the remedy of a problem makes the import succeed: each kind of remedy is followed here literally.

use std::collections::{BTreeMap, HashSet};
use std::mem::discriminant;

use metadata_core::metadata_version::MetadataVersion;
use metadata_core::uuid::Uuid;
use serde_json::{Value, json};
use znodes::import::{ImportContext, ImportError, ImportProblem, ImportRemedy, ZnodeImporter, import_tree};
use znodes::znode::Znode;
use znodes::znode::password::PasswordSecret;

type Znodes = BTreeMap<String, Znode>;

/// The most attempts, because a repair may reveal another problem.
const ATTEMPTS_MAX: usize = 10;

/// Imports, follows the remedies of the problems, and imports again until there are none.
pub(crate) fn repaired(mut znodes: Znodes, mut context: ImportContext) -> Result<Znodes, ImportError> {
    let mut followed = 0;
    loop {
        match import_tree(&znodes, context.clone()) {
            Ok(_) => return Ok(znodes),
            Err(error) if followed == ATTEMPTS_MAX => return Err(error),
            // Deeper paths come first, because moving a znode moves its children too.
            Err(error) => {
                for problem in error.problems.iter().rev() {
                    follow(problem, &mut znodes, &mut context);
                }
            }
        }
        followed += 1;
    }
}

fn follow(problem: &ImportProblem, znodes: &mut Znodes, context: &mut ImportContext) {
    let path = &problem.path;
    match &problem.remedy {
        ImportRemedy::Reset(data) => write(znodes, path, data),
        ImportRemedy::Delete | ImportRemedy::DeleteNestedAcls | ImportRemedy::RestoreTopic => delete_all(znodes, path),
        ImportRemedy::ProvideSecret(_) if context.secret.is_none() => {
            context.secret = Some(PasswordSecret::new("known to brokers"))
        }
        ImportRemedy::SetProperty { name, value } => {
            edit(znodes, path, |data| data["config"][name] = value.as_str().into())
        }
        ImportRemedy::DeleteProperty(name) | ImportRemedy::ProvideSecret(name) => edit(znodes, path, |data| {
            if let Some(config) = data["config"].as_object_mut() {
                config.remove(name);
            }
        }),
        ImportRemedy::ClearThrottles(_) => edit(znodes, path, |data| {
            if let Some(config) = data["config"].as_object_mut() {
                config.retain(|name, _| !name.ends_with(".replication.throttled.replicas"));
            }
        }),
        // `import_tree` does not look for it.
        ImportRemedy::StopUsingFeature(_) => delete_all(znodes, path),
        ImportRemedy::RaiseMetadataVersion(version) => context.metadata_version = *version,
        ImportRemedy::MoveTo(to) => {
            if let Some(znode) = znodes.remove(path) {
                znodes.entry(to.clone()).or_insert(znode);
            }
        }
        ImportRemedy::RestoreTopicId => {
            let id = Uuid::from_u64_pair(7, znodes.keys().position(|other| other == path).unwrap() as u64 + 1);
            edit(znodes, path, |data| data["topic_id"] = id.to_string().into());
        }
        ImportRemedy::SetBrokers { key, brokers } => {
            let partition = problem.reason.strip_prefix("partition ").and_then(|rest| rest.split_once(':')).unwrap().0;
            let brokers: Vec<i32> = brokers.iter().map(|id| id.0).collect();
            edit(znodes, path, |data| data[key][partition] = brokers.into());
        }
        ImportRemedy::RestoreState => {
            let state = r#"{"version":1,"leader":1,"leader_epoch":8,"controller_epoch":1,"isr":[1]}"#;
            write(znodes, path, state);
        }
        ImportRemedy::RestoreProducerIds => {
            write(znodes, path, r#"{"version":1,"broker":-1,"block_start":"7000","block_end":"7999"}"#);
        }
        // An import never returns the second one.
        ImportRemedy::ReadAgain | ImportRemedy::RestoreSettings => {}
    }
}

fn write(znodes: &mut Znodes, path: &str, data: &str) {
    znodes.insert(path.to_owned(), Znode::new(data.to_owned(), 0.into()));
}

fn delete_all(znodes: &mut Znodes, path: &str) {
    let below = format!("{path}/");
    znodes.retain(|other, _| other != path && !other.starts_with(&below));
}

fn edit(znodes: &mut Znodes, path: &str, change: impl FnOnce(&mut Value)) {
    let mut data: Value = serde_json::from_slice(znodes[path].content().unwrap()).unwrap();
    change(&mut data);
    write(znodes, path, &data.to_string());
}

#[test]
fn each_kind_of_remedy_leads_on() {
    const ID: &str = "AQIDBAUGBwieN3m5f0p8FQ";
    let quota = r#"{"version":1,"config":{"request_percentage":"1.0"}}"#;
    let config = |name: &str, value: &str| json!({"version": 1, "config": {name: value}}).to_string();
    let topic =
        |id: &str, replicas: &str| format!(r#"{{"version":2,"topic_id":"{id}","partitions":{{"0":{replicas}}}}}"#);
    let broken: [(&str, &str); 16] = [
        ("/config/brokers/1", "{"),
        ("/config/brokers/one", quota),
        ("/kafka-acl/Group/team/app", r#"{"version":1,"acls":[]}"#),
        ("/config/clients/c", &config("producer_byte_rate", "many")),
        ("/config/brokers/2", &config("ssl.key.password", "x")),
        ("/config/brokers/<default>", &config("log.cleanup.policy", "compact,compact")),
        ("/brokers/topics/moved", &topic("AQIDBAUGBwieN3m5f0p8Fg", "[1]")),
        ("/config/topics/moved", &config("leader.replication.throttled.replicas", &"0:1,".repeat(9_000))),
        ("/config/users/u", &config("SCRAM-SHA-512", "salt=c2FsdA==,stored_key=a2V5,server_key=a2V5,iterations=8192")),
        ("/config/users/a+b", quota),
        ("/brokers/topics/broken", "{"),
        ("/brokers/topics/half", ""),
        ("/brokers/topics/old", r#"{"version":1,"partitions":{"0":[1]}}"#),
        ("/brokers/topics/thrice", &topic(ID, "[7,7,7]")),
        ("/brokers/topics/thrice/partitions/0/state", "{"),
        ("/latest_producer_id_block", "{"),
    ];
    let znodes: Znodes =
        broken.iter().map(|(path, data)| ((*path).to_owned(), Znode::new((*data).to_owned(), 0.into()))).collect();
    let context = ImportContext { secret: None, metadata_version: MetadataVersion::V3_4_IV0 };
    let error = import_tree(&znodes, context.clone()).unwrap_err();
    let kinds: HashSet<_> = error.problems.iter().map(|problem| discriminant(&problem.remedy)).collect();
    assert_eq!(kinds.len(), 14, "all but the one that nothing has to be done for: {error:?}");
    let repaired = repaired(znodes, context).unwrap();
    // Everything that could be kept was kept.
    assert!(repaired.contains_key("/config/users/a%20b") && !repaired.contains_key("/config/users/a+b"));
    let thrice: Value = serde_json::from_slice(repaired["/brokers/topics/thrice"].content().unwrap()).unwrap();
    assert_eq!((&thrice["partitions"]["0"], &thrice["topic_id"]), (&json!([7]), &json!(ID)));

    let mut importer = ZnodeImporter::new(ImportContext { secret: None, metadata_version: MetadataVersion::V3_9_IV0 });
    importer.note_recreated_meanwhile("t");
    assert_eq!(importer.findings().problems()[0].remedy, ImportRemedy::ReadAgain);
}
