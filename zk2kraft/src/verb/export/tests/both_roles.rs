use std::fs;

use super::*;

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

fn arguments(flags: &[String]) -> ExportRequest {
    parse(&flags.iter().map(String::as_str).collect::<Vec<_>>()).unwrap().to_request()
}

#[tokio::test]
async fn it_can_be_undone_until_kafka_has_started() {
    let (stage, flags) = two_old_brokers();
    let args = arguments(&flags);
    let before = stage.everything();
    let export = async || {
        let plan = stage.plan(&args).await?;
        write_export(&args, &plan, &|_| {}).map(|()| report(&args, &plan).into_fields().unwrap())
    };
    let done = export().await.unwrap();
    assert_eq!(done["voters"], "1@k1:9093,2@k2:9093");
    assert!(done["files"].as_array().unwrap().iter().all(|file| Path::new(file.as_str().unwrap()).is_file()));
    for (count, expected) in [(3, "broker 2 has replicas"), (4, "settings of broker 2")] {
        let refusal = undo_export(&arguments(&flags[..count])).unwrap_err().to_string();
        assert!(refusal.contains(expected), "{refusal}");
    }
    let undone = report_undone(&undo_export(&args).unwrap()).into_fields().unwrap();
    crate::documents::assert_fields_are_documented(done.keys().chain(undone.keys()).map(String::as_str));
    assert_eq!(stage.everything(), before);
    export().await.unwrap();
    fs::write(stage.logs().with_file_name("2").join("__cluster_metadata-0/quorum-state"), "{}").unwrap();
    fs::create_dir(stage.logs().with_file_name("2").join("made-in-kraft-mode-0")).unwrap();
    let started = stage.everything();
    for refusal in [undo_export(&args).map(drop), export().await.map(drop)] {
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
        ("no metadata for topic lost", |volume, _| fs::create_dir(volume.join("lost-0")).unwrap()),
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
