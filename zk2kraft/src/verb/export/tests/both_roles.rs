use std::fs;

use super::super::combined::undo;
use super::super::named_brokers::NamedBrokers;
use super::*;
use crate::export::{VolumeStep, list_undo_steps};

/// Two brokers of Kafka 2.3, whose topic has no id, and whose directories have no cluster id.
fn two_old_brokers() -> (Stage, Vec<String>) {
    let stage = Stage::new();
    let topic = ZkOp::set_data("/brokers/topics/t", r#"{"version":1,"partitions":{"0":[1,2]}}"#, None);
    stage.zookeeper.foreign(vec![topic]).unwrap();
    let mut flags = vec!["--combined".to_owned()];
    for id in [1, 2] {
        let [volume, file] = ["", ".properties"].map(|ending| stage.logs().with_file_name(format!("{id}{ending}")));
        fs::create_dir_all(volume.join("t-0")).unwrap();
        fs::write(volume.join(".lock"), "").unwrap();
        fs::write(volume.join("meta.properties"), format!("version=0\nbroker.id={id}\n")).unwrap();
        fs::write(
            &file,
            format!("broker.id={id}\nlog.dirs=/data\nzookeeper.connect=z\nadvertised.listeners=PLAINTEXT://k{id}:9092"),
        )
        .unwrap();
        flags
            .extend([format!("--broker-dir={id}={}", volume.display()), format!("--broker-config={}", file.display())]);
    }
    (stage, flags)
}

fn arguments(flags: &[String]) -> ExportArgs {
    parse(&flags.iter().map(String::as_str).collect::<Vec<_>>()).unwrap()
}

fn steps(plan: &ExportPlan) -> Vec<VolumeStep<'_>> {
    list_conversion_steps(
        &plan.checked_brokers,
        &plan.quorum.as_ref().unwrap().metadata_dirs,
        &plan.prepared.image,
        &plan.cluster_id,
    )
}

/// Whether the old release could start on the directories, and whether the new one could.
fn find_usable(args: &ExportArgs) -> (bool, bool) {
    let dirs: Vec<_> = NamedBrokers::read(args).unwrap().logs.into_iter().flat_map(|it| it.dirs).collect();
    let is_old = |dir: &BrokerDir| dir.properties.as_ref().unwrap().0 == MetaPropertiesVersion::V0;
    let is_complete = |dir: &BrokerDir| dir.has_metadata_log && dir.replicas.iter().all(|it| it.topic_id.is_some());
    (dirs.iter().all(is_old), dirs.iter().all(is_complete))
}

#[tokio::test]
async fn wherever_an_export_its_repetition_or_its_undoing_ends_one_release_can_start() {
    let (stage, flags) = two_old_brokers();
    let (args, before) = (arguments(&flags), stage.everything());
    let run = |steps: Vec<VolumeStep<'_>>| {
        for step in steps {
            step.run().unwrap();
            assert_ne!(find_usable(&args), (false, false), "after {step:?}");
        }
    };
    for _ in 0..2 {
        run(steps(&stage.plan(&args).await.unwrap()));
        assert_eq!(find_usable(&args), (false, true));
    }
    run(list_undo_steps(&NamedBrokers::read(&args).unwrap().logs, "ours"));
    assert_eq!(stage.everything(), before);
}

#[tokio::test]
async fn it_can_be_undone_until_kafka_has_started() {
    let (stage, flags) = two_old_brokers();
    let (args, before) = (arguments(&flags), stage.everything());
    let export = async || {
        let plan = stage.plan(&args).await?;
        write(&args, &plan, &Shell::new("export", true)).map(|()| report(&args, &plan).into_fields().unwrap())
    };
    let done = export().await.unwrap();
    assert_eq!(done["voters"], "1@k1:9093,2@k2:9093");
    assert!(done["files"].as_array().unwrap().iter().all(|it| Path::new(it.as_str().unwrap()).is_file()));
    for (count, expected) in [(3, "broker 2 has replicas"), (4, "settings of broker 2")] {
        let refusal = undo(&arguments(&flags[..count])).unwrap_err().to_string();
        assert!(refusal.contains(expected), "{refusal}");
    }
    let undone = undo(&args).unwrap().into_fields().unwrap();
    crate::documents::assert_fields_are_documented(done.keys().chain(undone.keys()).map(String::as_str));
    assert_eq!(stage.everything(), before);
    export().await.unwrap();
    fs::write(stage.logs().with_file_name("2").join("__cluster_metadata-0/quorum-state"), "{}").unwrap();
    fs::create_dir(stage.logs().with_file_name("2").join("made-in-kraft-mode-0")).unwrap();
    let started = stage.everything();
    for refusal in [undo(&args).map(drop), export().await.map(drop)] {
        let refusal = refusal.unwrap_err().to_string();
        assert!(refusal.contains("has been written to") && !refusal.contains("made-in-kraft-mode"), "{refusal}");
    }
    assert_eq!(stage.everything(), started);
}

#[tokio::test]
async fn what_could_cost_a_replica_is_refused() {
    type Mistake = fn(&Path, &mut Vec<String>);
    let mistakes: [(&str, Mistake); 5] = [
        ("broker 2 has replicas", |_, flags| flags.truncate(3)),
        ("settings of broker 2 are not known", |_, flags| flags.truncate(4)),
        ("nothing of topic lost", |volume, _| fs::create_dir(volume.join("lost-0")).unwrap()),
        ("was never used", |volume, _| fs::remove_dir_all(volume).and_then(|()| fs::create_dir(volume)).unwrap()),
        ("names 3", |_, flags| flags.push("--quorum-voters=3@k:1".to_owned())),
    ];
    for (expected, make) in mistakes {
        let (stage, mut flags) = two_old_brokers();
        make(&stage.logs().with_file_name("2"), &mut flags);
        let refusal = stage.plan(&arguments(&flags)).await.err().unwrap();
        assert!(refusal.to_string().contains(expected), "{expected}: {refusal}");
    }
}
