use super::*;

const LAUNCH: &str = "    user: \"0:0\"\n    entrypoint: [\"bash\",\"/etc/kafka-broker/kafka.sh\"]\n";

fn make_change(anonymous_paths: &[&str]) -> [ServiceChange; 1] {
    let keep = |path: &&str| KeptVolume {
        name: "kafka-data-1".to_owned(),
        path: (*path).to_owned(),
        docker_name: "1234e5".to_owned(),
    };
    [ServiceChange {
        service: "kafka".to_owned(),
        image: "new:4".to_owned(),
        user: "0:0".to_owned(),
        kept_volumes: anonymous_paths.iter().map(keep).collect(),
    }]
}

fn change(texts: &[&str], anonymous_paths: &[&str]) -> Result<Vec<String>, Failure> {
    change_files(&Vec::from_iter(texts.iter().map(|text| ("compose.yaml", *text))), &make_change(anonymous_paths))
}

#[test]
fn comments_other_services_and_the_way_the_file_was_saved_are_kept() {
    let old = "# ours\nservices:\n  kafka:  # the broker\n    build:\n      context: .\n    image: old:${TAG}  # pinned\n    volumes:\n    \
        - data:/data\n\n  other:\n    image: other\n";
    let new = format!(
        "# ours\nservices:\n  kafka:  # the broker\n    image: \"new:4\"  # pinned\n    volumes:\n    - data:/data\n    \
         - \"./kraft/kafka:/etc/kafka-broker:ro\"\n{LAUNCH}\n  other:\n    image: other\n"
    );
    assert_eq!(change(&[old], &[]).unwrap(), [new.as_str()]);

    let as_on_windows = |text: &str| format!("\u{feff}{}", text.replace('\n', "\r\n"));
    assert_eq!(change(&[&as_on_windows(old)], &[]).unwrap(), [as_on_windows(&new)]);
}

#[test]
fn every_file_that_says_what_the_service_runs_is_changed_and_no_other() {
    let with_image = "services:\n  kafka:\n    image: old\n";
    let with_ports = "services:\n  kafka:\n    ports: [9092]\n";
    let with_user = "services:\n  kafka:\n    user: kafka\n";
    let without = "services:\n  other:\n    image: old\n";
    for (texts, expected) in [
        ([with_image, with_ports, without], [true, false, false]),
        ([with_ports, with_image, with_user], [false, true, true]),
        ([without, with_ports, with_ports], [false, true, false]),
    ] {
        for ((old, new), is_changed) in texts.iter().zip(change(&texts, &[]).unwrap()).zip(expected) {
            assert_eq!((new != *old, new.contains("new:4")), (is_changed, is_changed), "{new}");
        }
    }
}

#[test]
fn an_anonymous_volume_gets_a_name_however_it_was_written() {
    for volumes in ["", "    volumes: [/data/]\n", "    volumes:\n      - type: volume\n        target: /data\n"] {
        let new = change(&[&format!("services:\n  kafka:\n    image: old\n{volumes}")], &["/data"]).unwrap().concat();
        assert_eq!(new.matches("/data").count(), 1, "{new}");
        assert!(new.contains("\"kafka-data-1:/data\""), "{new}");
        assert!(new.ends_with("\nvolumes: {\"kafka-data-1\":{\"name\":\"1234e5\"}}\n"), "{new}");
    }
}

#[test]
fn what_cannot_be_edited_is_refused_without_its_text() {
    for (text, reason) in [
        ("include: [kafka.yaml]\n", "the service kafka is not written in compose.yaml"),
        ("services: {kafka: [\"hush", "compose.yaml has YAML that zk2kraft can't edit"),
    ] {
        let failure = format!("{:#}", change(&[text], &[]).unwrap_err());
        assert!(failure.contains(reason) && !failure.contains("hush"), "{failure}");
    }
}

#[test]
fn the_new_files_must_differ_in_exactly_the_change() {
    let data = json!({"type": "volume", "source": "data", "target": "/data", "volume": {}});
    let before =
        json!({"services": {"kafka": {"image": "old", "build": {}, "volumes": [data]}, "init": {"image": "old"}}});
    let ours = json!({"type": "bind", "source": "/here/kraft/kafka", "target": CONTAINER_FOLDER, "read_only": true});
    let kafka = json!({
        "image": "new:4", "user": "0:0", "entrypoint": ["bash", "/etc/kafka-broker/kafka.sh"], "volumes": [data, ours]
    });
    let right = json!({"services": {"kafka": kafka, "init": {"image": "old"}}});
    require_exact_change(&before, &right, &make_change(&[])).unwrap();

    for (service, key, value, place) in [
        ("init", "image", json!("new:4"), "services.init.image"),
        ("kafka", "image", json!("old"), "services.kafka.image"),
        ("kafka", "build", json!({}), "services.kafka.build"),
        ("kafka", "volumes", json!([ours]), "services.kafka.volumes./data"),
        ("kafka", "volumes", json!([data]), "services.kafka.volumes./etc/kafka-broker"),
    ] {
        let mut after = right.clone();
        after["services"][service][key] = value;
        let failure = format!("{:#}", require_exact_change(&before, &after, &make_change(&[])).unwrap_err());
        assert!(failure.contains(&format!(" {place} ")), "{failure}");
    }
}

#[test]
fn the_difference_does_not_show_an_old_entry_point() {
    let declared = json!({"image": "old", "user": "0:0", "entrypoint": ["sh", "-c", "PASSWORD=hush run"]});
    let [change] = make_change(&[]);
    assert_eq!(
        change.describe(&declared),
        [
            "  - image: \"old\"",
            "  + image: \"new:4\"",
            "  - entrypoint: ...",
            "  + entrypoint: [\"bash\",\"/etc/kafka-broker/kafka.sh\"]",
            "  + volumes: \"./kraft/kafka:/etc/kafka-broker:ro\"",
        ]
    );
}
