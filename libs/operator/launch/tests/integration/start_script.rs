//! The start script of a pod, run by bash. Each release is a script that shows what it finds on the disks.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

use launch::{CONTAINER_FOLDER, ContainerLaunch, ContainerTarget, CopiedPaths, JavaProcess, WayBack};

/// The disks as KRaft mode leaves them.
const LAY_OUT: &str = r#"
mkdir -p new/bin a/metadata a/proof-0.x-stray b/proof-1.x-stray b/orders-0.x-stray
touch k.zookeeper new/jar a/proof-0.x-stray/0.log && echo message >b/proof-1.x-stray/0.log
for it in a b; do printf 'version=0\ndirectory.id=%s\n' $it >$it/meta.properties; done
echo 'echo ${0##*/} $(ls -d ?/*/) $(grep -hs ^directory.id ?/meta.properties)' | tee java disks >new/bin/kafka-server-start.sh
chmod +x java new/bin/*
"#;

fn run_bash(root: &Path, script: &str) -> String {
    let output = Command::new("bash").args(["-c", script]).current_dir(root).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

fn prepare(root: &Path) {
    let at = |name: &str| root.join(name).display().to_string();
    let target = ContainerTarget {
        name: "k",
        release: &at("new"),
        java_version: 21,
        mounts: &[],
        supplied: &BTreeMap::new(),
        addresses: &[],
        node_address: None,
        passing_name: None,
        added_options: &[],
        dropped_options: &[],
    };
    let process = JavaProcess::of_command_line("./java\0-Dkafka.logs.dir=.\0kafka.Kafka\0file\0");
    let way_back = WayBack {
        new_jar: at("new/ja*"),
        metadata_log: at("a/metadata"),
        log_dirs: vec![at("a"), at("b")],
        proof_prefix: "proof-".to_owned(),
    };
    let launch = ContainerLaunch::derive(&process, &CopiedPaths::default(), &[], &target);
    let script = launch.render_for_migration("k", &way_back, None);
    fs::write(at("start"), script.replace(CONTAINER_FOLDER, &at("")).replace(launch::RUNNING_FILE, &at("running")))
        .unwrap();
    fs::write(at("k.properties"), "").unwrap();
    run_bash(root, LAY_OUT);
}

#[test]
fn each_release_finds_the_disks_as_it_needs_them() {
    const KEPT: &str = "b/orders-0.x-stray/ b/proof-1.x-stray/";
    const IDS: &str = "directory.id=a directory.id=b";
    for (what, commands, expected) in [
        ("the operator's own manifest follows", "bash start; sh disks", format!("disks {KEPT}")),
        ("the pod is evicted", "bash start; bash start", format!("kafka-server-start.sh {KEPT} {IDS}")),
        ("the old image follows a broker that was killed", "rm new/jar; bash start", format!("java {KEPT}")),
        (
            "the migration is finalized",
            "sed -i s/version=0/version=1/ ?/meta.properties; bash start; sh disks",
            format!("disks {KEPT} {IDS}"),
        ),
    ] {
        let folder = tempfile::tempdir().unwrap();
        prepare(folder.path());
        assert_eq!(run_bash(folder.path(), commands).lines().last(), Some(expected.as_str()), "{what}");
    }
}
