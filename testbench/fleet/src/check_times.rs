//! `fleet --checks`: how much longer `check` and `status` take for many machines than for three.
//!
//! The program and its logins are real; `slow_machine.sh` answers them. The cluster has few partitions, and its
//! migration has not begun, so that no other work hides the time for the machines.

use std::fs;
use std::path::Path;
use std::time::Instant;

use diagnostics::Failure;
use serde::Serialize;
use serde_json::Value;
use stand_ins::seed::PASSWORD_ENCODER_SECRET;
use terminal::{InterruptSignal, Shell, VerbOutcome, VerbResult};
use testbed::fake_machines::FakeMachines;
use testbed::subprocess::{find_tested_program, run_to_success};

use crate::{ClusterSize, FleetArgs, StandInCluster, start_cluster};

const VERBS: [&str; 2] = ["check", "status"];
const FEW_BROKERS: u32 = 3;
const PARTITIONS: u32 = 100;
const RATIO_MAX: f64 = 3.0;
const ROUNDS: usize = 5;

/// What one verb takes in one cluster.
#[derive(Serialize)]
struct VerbTime {
    verb: &'static str,
    brokers: u32,
    /// The median of all rounds.
    seconds: f64,
    logins: usize,
}

pub(super) async fn compare(args: &FleetArgs, interrupt: &InterruptSignal, shell: &Shell) -> VerbResult {
    let program = find_tested_program(args.program.as_deref())?.canonicalize().map_err(Failure::from_error)?;
    let few = time_verbs(&program, FEW_BROKERS, interrupt, shell).await?;
    let many = time_verbs(&program, args.brokers, interrupt, shell).await?;
    let describe =
        |time: &VerbTime| format!("{:.2} s for {} brokers ({} logins)", time.seconds, time.brokers, time.logins);
    let mut worst = 0.0_f64;
    for (few, many) in few.iter().zip(&many) {
        let ratio = many.seconds / few.seconds;
        shell.print_line(format!("{}: {}, {}: {ratio:.1} times as long", few.verb, describe(few), describe(many)));
        worst = worst.max(ratio);
    }
    let times: Vec<_> = few.iter().chain(&many).collect();
    if worst > RATIO_MAX {
        return Err(Failure::failed(format!("a verb takes more than {RATIO_MAX} times as long"))
            .field("verbs", serde_json::json!(times)));
    }
    Ok(VerbOutcome::done().field("verbs", times))
}

async fn time_verbs(
    program: &Path,
    brokers: u32,
    interrupt: &InterruptSignal,
    shell: &Shell,
) -> Result<Vec<VerbTime>, Failure> {
    let cluster = start_cluster(ClusterSize { brokers, partitions: PARTITIONS }, interrupt, shell).await?;
    let folder = cluster.folder.path();
    let zookeeper = cluster.zookeeper.connector.describe();
    let machines = FakeMachines::lay_out(folder, cluster.brokers.cluster_id(), &zookeeper, brokers, "").await?;
    fs::write(folder.join("reach.sh"), include_str!("slow_machine.sh")).map_err(Failure::unwritten(folder))?;
    // The generated cluster has ACLs and encrypted passwords. `check` itself listens at the controller's ports. And the stand-ins
    // were not started with the files of these machines.
    let first_port = testbed::reserve_port()?;
    let completion = format!(
        r#"sed -i 's/{{config}}/{{launcher}}/; /^addresses/d; s/^first_port.*/first_port = {first_port}/' zk2kraft.toml
        sed -i 's/^accept.*/accept = ["FILE_CHANGED:*", "CLIENTS_RELAYED:*"]/' zk2kraft.toml
        echo '"authorizer.class.name" = ""' >>zk2kraft.toml
        umask 077; mkdir secrets; echo password.encoder.secret={PASSWORD_ENCODER_SECRET} >secrets/controllers.properties"#
    );
    machines.run_script(&completion).await?;
    lay_out_replicas(&cluster).await?;
    let read = |name| fs::read_to_string(folder.join(name)).map_err(Failure::from_error);
    let mut times = Vec::new();
    for verb in VERBS {
        let run = || run_to_success(verb, machines.build_command(program, verb));
        shell.note(format_args!("recording the answers of the machines to `{verb}`"));
        machines.run_script("touch recording").await?;
        run().await?;
        let mut seconds = Vec::new();
        for _ in 0..ROUNDS {
            machines.run_script("rm -f recording logins; echo clock $(date +%s | base64) >clock").await?;
            let began = Instant::now();
            run().await?;
            seconds.push(began.elapsed().as_secs_f64());
        }
        if let Some(missing) = read("unanswered")?.lines().next() {
            return Err(Failure::failed(format!("`{verb}` has sent a script that was not recorded")).why(missing));
        }
        seconds.sort_by(f64::total_cmp);
        times.push(VerbTime { verb, brokers, seconds: seconds[ROUNDS / 2], logins: read("logins")?.lines().count() });
    }
    Ok(times)
}

/// Gives each broker a folder for each of its replicas, because `check` compares them with ZooKeeper.
async fn lay_out_replicas(cluster: &StandInCluster) -> Result<(), Failure> {
    let session = cluster.zookeeper.connector.connect().await?;
    for name in session.get_children("/brokers/topics").await?.names {
        let znode = session.get_data(&format!("/brokers/topics/{name}")).await?;
        let topic: Value = serde_json::from_slice(&znode.data).map_err(Failure::from_error)?;
        let metadata = format!("version: 0\ntopic_id: {}", topic["topic_id"].as_str().unwrap_or_default());
        for (partition, replicas) in topic["partitions"].as_object().into_iter().flatten() {
            for broker in replicas.as_array().into_iter().flatten() {
                let folder = cluster.folder.path().join(format!("logs-{broker}/{name}-{partition}"));
                let written = fs::create_dir(&folder).and(fs::write(folder.join("partition.metadata"), &metadata));
                written.map_err(Failure::unwritten(&folder))?;
            }
        }
    }
    Ok(())
}
