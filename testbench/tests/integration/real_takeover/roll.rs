//! What `migrate` leaves behind when it restarts no broker.

use std::process::Stdio;

use control_protocol::TakeoverRequest;
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;

use super::machines::{ClusterMachines, PROGRAM};
use super::old_cluster::OldCluster;

#[tokio::test]
async fn a_dry_run_restarts_no_broker_and_a_failed_restart_does_not_hold_up_the_next_operator() {
    let old = OldCluster::start(4, 0).await;
    let _controller = old.controller().await;
    old.cluster.take_over(TakeoverRequest::default()).await.unwrap();
    old.brokers.keep_up();
    let machines = ClusterMachines::lay_out(&old.cluster).await;
    machines.allow_installation().await;
    let roll = "migrate --yes --until brokers --accept=TOO_FEW_REPLICAS:* --accept=FILE_CHANGED:* --within 60";

    let dry = machines.run_verb(&format!("{roll} --dry-run")).await;
    assert_eq!((dry.code, machines.read_stopped().as_str()), (Some(0), ""), "{dry:#?}");

    let failed = machines.run_verb(roll).await;
    assert!(failed.code == Some(1) && failed.object["reasons"].to_string().contains("has ended with 7"), "{failed:#?}");
    assert_eq!(machines.read_stopped(), "1\n");
    let roll = old.assess_roll().await;
    assert!(roll.list_permits().is_empty(), "{roll:#?}");
}

/// `script`, of util-linux, gives the program a terminal.
#[tokio::test]
async fn only_a_typed_yes_answers_a_question() {
    if !Command::new("script").arg("--version").output().await.is_ok_and(|output| output.status.success()) {
        return println!("case terminal: not run, it needs `script` of util-linux");
    }
    let old = OldCluster::start(4, 0).await;
    let _controller = old.controller().await;
    old.cluster.take_over(TakeoverRequest::default()).await.unwrap();
    let machines = ClusterMachines::lay_out(&old.cluster).await;
    machines.allow_installation().await;
    let unasked = machines.run_verb("migrate --until controllers").await;
    assert_eq!((unasked.code, &unasked.object["next"][0]), (Some(2), &"add --yes".into()), "{unasked:#?}");

    let migrate = format!("'{PROGRAM}' migrate --until controllers");
    for (typed, is_confirmed) in [("\n", false), ("y\n", false), ("yes\n", true)] {
        let mut script = Command::new("script");
        script.args(["--quiet", "--return", "--command", &migrate, "/dev/null"]).current_dir(old.cluster.file(""));
        let mut script = script.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut keyboard = script.stdin.take().unwrap();
        keyboard.write_all(typed.as_bytes()).await.unwrap();
        let ended = script.wait_with_output().await.unwrap();
        let screen = String::from_utf8_lossy(&ended.stdout);
        assert!(screen.contains("Type yes to replace these files"), "{screen}");
        assert_eq!(ended.status.success(), is_confirmed, "{screen}");
        assert_eq!(old.cluster.file("etc/zk2kraft-3000.properties").exists(), is_confirmed, "{typed:?}");
    }
}
