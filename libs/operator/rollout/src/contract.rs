//! Contract tests for what the stages rely on in [`BrokerServers`] and [`ControllerServers`]. The simulator's machines,
//! the real scripts and the port for a StatefulSet must all pass the same cases, so that the simulator behaves like
//! what users run. [`contract_tests!`](crate::contract_tests) turns each case into a test.
//!
//! A case panics if the port breaks the contract, and returns an error if a call fails that should have worked.

use std::time::Duration;

use diagnostics::Failure;
use futures::future::join;
use metadata_core::id::NodeId;
use tokio::time::{Instant, sleep};

use crate::config_file::ConfigFile;
use crate::port::{
    AgentStop, BrokerServers, ControllerServers, DataDirState, ReturnTrial, SwitchOrder, SwitchOutcome, SwitchTarget,
};

/// The broker of every case. It runs on ZooKeeper at the beginning.
pub const BROKER: NodeId = NodeId(1);
/// The controller of every case. It has a log at the beginning, and is stopped.
pub const CONTROLLER: NodeId = NodeId(3000);

/// Long enough that no switch or stop in a case runs out of time.
const GENEROUS_TIMEOUT: Duration = Duration::from_secs(600);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A freshly started broker, with hooks that let a case manipulate it without going through the port.
pub trait BrokerProbe {
    /// The port that is tested.
    fn brokers(&self) -> &dyn BrokerServers;
    /// Replaces the file that the broker's next start will read.
    fn write_file(&self, file: &ConfigFile);
    /// Makes every write of the broker's files fail, as a full disk does.
    fn fill_disk(&self);
    /// Makes the broker's shutdown hang while `is_held` is set.
    fn hold_stop(&self, is_held: bool);
    /// How many stops of the broker have begun.
    fn count_stops(&self) -> usize;
    /// Whether the broker was last started with the new release.
    fn runs_new_release(&self) -> bool;
    /// Whether `prepare_switch` may already refuse a switch, as it does for pods. On machines it must not fail.
    fn refuses_while_preparing(&self) -> bool {
        false
    }
}

/// A [`BrokerProbe`] for machines, which also has a controller.
pub trait MachineProbe: BrokerProbe {
    /// The port for the controller's machine.
    fn controllers(&self) -> &dyn ControllerServers;
    /// Marks the data directory as handed over to Kafka's controller, as our controller would.
    fn hand_over(&self);
    /// Makes the ZooKeeper at the broker's own address refuse sessions, as a member outside its quorum does.
    fn sicken_zookeeper(&self);
}

/// Makes a test of each case. `$run` is a function that calls its argument with a new [`MachineProbe`], on a runtime.
///
/// Two prefixes select fewer cases:
/// - `pods:` needs only a [`BrokerProbe`]. A pod has no migration mode, and no file that could be edited while it
///   stops. Controllers in pods use the port for machines, so they are tested there.
/// - `by_operator:` is for a port whose simulated operator takes the printed steps at once. What goes wrong during
///   those steps, such as a full disk, is up to the operator's own tool, and is not tested.
#[macro_export]
macro_rules! contract_tests {
    (everywhere: $run:path) => {
        $crate::contract_tests!(
            $run,
            a_broker_goes_to_kraft_mode_and_back_without_a_trace,
            a_repeated_switch_keeps_both_copies,
            a_trial_of_the_way_back_changes_nothing,
            a_late_or_outdated_order_stops_no_broker
        );
    };
    (pods: $run:path) => {
        $crate::contract_tests!(everywhere: $run);
        $crate::contract_tests!(
            $run,
            a_full_disk_stops_no_broker_on_the_way_forward,
            a_full_disk_stops_no_broker_on_the_way_back,
            a_switch_shows_and_keeps_others_out,
            a_switch_outlives_its_caller
        );
    };
    (on_machines: $run:path) => {
        $crate::contract_tests!(
            $run,
            migration_settings_come_and_go_without_a_trace,
            a_trial_of_the_way_back_refuses_what_the_switch_refuses,
            an_agent_that_is_not_there_can_be_switched_off,
            a_log_is_not_removed_under_its_controller,
            kafka_gets_a_directory_only_after_the_hand_over
        );
    };
    (by_operator: $run:path) => {
        $crate::contract_tests!(everywhere: $run);
        $crate::contract_tests!(on_machines: $run);
    };
    ($run:path) => {
        $crate::contract_tests!(pods: $run);
        $crate::contract_tests!(on_machines: $run);
        $crate::contract_tests!($run, an_edit_during_the_stop_is_kept);
    };
    ($run:path, $($case:ident),+) => {$(
        #[test]
        fn $case() {
            assert_eq!($run(async |probe| $crate::contract::$case(probe).await), Ok(()));
        }
    )+};
}

fn append(file: &ConfigFile, line: &str) -> ConfigFile {
    ConfigFile::new([file.to_bytes(), format!("{line}\n").into_bytes()].concat())
}

async fn order_kraft_mode(probe: &dyn BrokerProbe) -> Result<SwitchOrder, Failure> {
    let state = probe.brokers().read_state(BROKER).await?;
    let target = SwitchTarget::KraftMode { with_agent: false, replicas_to_check: [].into() };
    Ok(SwitchOrder::new(target, &state, append(&state.file, "process.roles=broker")))
}

/// The order that undoes `order`, and leads to `target`.
fn reverse(order: &SwitchOrder, target: SwitchTarget) -> SwitchOrder {
    let expected_unused_file =
        if target == SwitchTarget::ZooKeeperMode { Some(order.expected_file.clone()) } else { None };
    SwitchOrder {
        target,
        expected_unused_file,
        expected_file: order.new_file.clone(),
        new_file: order.expected_file.clone(),
    }
}

async fn try_switch(probe: &dyn BrokerProbe, order: &SwitchOrder) -> Result<SwitchOutcome, Failure> {
    match probe.brokers().prepare_switch(BROKER, order.clone()).await {
        Ok(prepared) => prepared.run(Instant::now() + GENEROUS_TIMEOUT).await,
        Err(failure) if probe.refuses_while_preparing() => Ok(SwitchOutcome::Failed(failure)),
        Err(failure) => Err(failure),
    }
}

async fn switch(probe: &dyn BrokerProbe, order: &SwitchOrder) -> Result<(), Failure> {
    try_switch(probe, order).await.map(|outcome| assert_eq!(outcome, SwitchOutcome::Launched))
}

async fn expect_refusal(probe: &dyn BrokerProbe, order: &SwitchOrder) -> Result<(), Failure> {
    let before = (probe.brokers().read_state(BROKER).await?, probe.count_stops());
    assert_ne!(try_switch(probe, order).await?, SwitchOutcome::Launched);
    assert_eq!((probe.brokers().read_state(BROKER).await?, probe.count_stops()), before);
    Ok(())
}

async fn wait_for_stop(probe: &dyn BrokerProbe) {
    let deadline = Instant::now() + GENEROUS_TIMEOUT;
    while probe.count_stops() == 0 && Instant::now() < deadline {
        sleep(POLL_INTERVAL).await;
    }
}

/// The old file is kept until `tidy_up_after_rollback`, which is refused for as long as the broker is in KRaft mode.
pub async fn a_broker_goes_to_kraft_mode_and_back_without_a_trace(probe: &dyn BrokerProbe) -> Result<(), Failure> {
    let brokers = probe.brokers();
    let order = order_kraft_mode(probe).await?;
    let before = brokers.read_state(BROKER).await?;
    assert!(before.is_running && !before.has_traces());

    switch(probe, &order).await?;
    assert!(brokers.tidy_up_after_rollback(BROKER).await.is_err());
    let state = brokers.read_state(BROKER).await?;
    assert!(state.is_running && probe.runs_new_release() && state.file == order.new_file);
    assert_eq!(state.unused_file.map(|unused| unused.file).as_ref(), Some(&before.file));
    assert_eq!((state.zookeeper_file.as_ref(), state.kraft_file.as_ref()), (Some(&before.file), Some(&order.new_file)));

    switch(probe, &reverse(&order, SwitchTarget::ZooKeeperMode)).await?;
    let state = brokers.read_state(BROKER).await?;
    assert!(!probe.runs_new_release() && !state.is_switched() && state.zookeeper_file.is_some());

    brokers.tidy_up_after_rollback(BROKER).await?;
    assert_eq!(brokers.read_state(BROKER).await?, before);
    Ok(())
}

/// A trial of a healthy broker is never a refusal, although it may have no result, and the switch still works afterwards.
pub async fn a_trial_of_the_way_back_changes_nothing(probe: &dyn BrokerProbe) -> Result<(), Failure> {
    let order = order_kraft_mode(probe).await?;
    switch(probe, &order).await?;
    let back = reverse(&order, SwitchTarget::ZooKeeperMode);
    let before = probe.brokers().read_state(BROKER).await?;

    let trial = probe.brokers().try_return(BROKER, &back).await;
    assert!(!matches!(trial, Ok(ReturnTrial::Refused(_))), "{trial:?}");
    assert_eq!((probe.brokers().read_state(BROKER).await?, probe.count_stops()), (before, 1));
    switch(probe, &back).await
}

/// Both ask the broker's own ZooKeeper.
pub async fn a_trial_of_the_way_back_refuses_what_the_switch_refuses(probe: &dyn MachineProbe) -> Result<(), Failure> {
    let order = order_kraft_mode(probe).await?;
    switch(probe, &order).await?;
    let back = reverse(&order, SwitchTarget::ZooKeeperMode);
    assert!(matches!(probe.brokers().try_return(BROKER, &back).await?, ReturnTrial::Passed { .. }));

    probe.sicken_zookeeper();
    let trial = probe.brokers().try_return(BROKER, &back).await?;
    assert!(matches!(&trial, ReturnTrial::Refused(refusal) if refusal.has_code("OLD_LAUNCH_FAILS:1")), "{trial:?}");
    expect_refusal(probe, &back).await
}

/// Adding and removing the migration settings leaves the broker on its old release.
pub async fn migration_settings_come_and_go_without_a_trace(probe: &dyn BrokerProbe) -> Result<(), Failure> {
    let before = probe.brokers().read_state(BROKER).await?;
    let order = SwitchOrder::new(SwitchTarget::MigrationMode, &before, append(&before.file, "a=b"));
    for order in [&order, &reverse(&order, SwitchTarget::PlainMode)] {
        switch(probe, order).await?;
        let state = probe.brokers().read_state(BROKER).await?;
        assert!(state.has_original_file && state.file == order.new_file && !probe.runs_new_release());
    }
    probe.brokers().tidy_up_after_rollback(BROKER).await?;
    assert_eq!(probe.brokers().read_state(BROKER).await?, before);
    Ok(())
}

/// If a second switch replaced the copies, an operator's edit would look like our own text, and a rollback would lose
/// it.
pub async fn a_repeated_switch_keeps_both_copies(probe: &dyn BrokerProbe) -> Result<(), Failure> {
    let order = order_kraft_mode(probe).await?;
    switch(probe, &order).await?;
    let edited = append(&order.new_file, "a=b");
    probe.write_file(&edited);
    let before = probe.brokers().read_state(BROKER).await?;
    switch(probe, &SwitchOrder::new(order.target, &before, edited)).await?;
    assert_eq!((probe.brokers().read_state(BROKER).await?, probe.count_stops()), (before, 2));
    Ok(())
}

/// The refused switch does not leave an empty copy of a file behind either.
pub async fn a_full_disk_stops_no_broker_on_the_way_forward(probe: &dyn BrokerProbe) -> Result<(), Failure> {
    probe.fill_disk();
    expect_refusal(probe, &order_kraft_mode(probe).await?).await
}

/// A rollback that has to write an edit into the operator's file is refused if the disk is full, or that file has
/// changed.
pub async fn a_full_disk_stops_no_broker_on_the_way_back(probe: &dyn BrokerProbe) -> Result<(), Failure> {
    let order = order_kraft_mode(probe).await?;
    switch(probe, &order).await?;
    probe.fill_disk();
    let back = reverse(&order, SwitchTarget::ZooKeeperMode);
    expect_refusal(probe, &SwitchOrder { new_file: append(&back.new_file, "a=b"), ..back.clone() }).await?;
    expect_refusal(probe, &SwitchOrder { expected_unused_file: Some(ConfigFile::new("outdated")), ..back }).await
}

/// An order is late once `stop_by` has passed, and outdated once the broker's file has been edited.
pub async fn a_late_or_outdated_order_stops_no_broker(probe: &dyn BrokerProbe) -> Result<(), Failure> {
    let stop_by = Instant::now();
    let order = order_kraft_mode(probe).await?;
    let outcome = probe.brokers().prepare_switch(BROKER, order.clone()).await?.run(stop_by).await?;
    assert!(outcome != SwitchOutcome::Launched && probe.count_stops() == 0);
    probe.write_file(&append(&order.expected_file, "a=b"));
    expect_refusal(probe, &order).await
}

/// While the broker is stopping, its state shows the switch, and both a second switch and a cleanup are refused.
pub async fn a_switch_shows_and_keeps_others_out(probe: &dyn BrokerProbe) -> Result<(), Failure> {
    let order = order_kraft_mode(probe).await?;
    probe.hold_stop(true);
    let meddle = async {
        wait_for_stop(probe).await;
        let seen = (
            probe.brokers().read_state(BROKER).await,
            try_switch(probe, &order).await,
            probe.brokers().tidy_up_after_rollback(BROKER).await,
        );
        probe.hold_stop(false);
        seen
    };
    let (first, (state, second, tidying)) = join(try_switch(probe, &order), meddle).await;
    assert!(state?.is_switching && tidying.is_err() && second? != SwitchOutcome::Launched);
    assert!(first? == SwitchOutcome::Launched && probe.runs_new_release() && probe.count_stops() == 1);
    Ok(())
}

/// If the file is edited while the broker is stopping, the switch is abandoned and the old release is started again.
pub async fn an_edit_during_the_stop_is_kept(probe: &dyn BrokerProbe) -> Result<(), Failure> {
    let order = order_kraft_mode(probe).await?;
    let edited = append(&order.expected_file, "a=b");
    probe.hold_stop(true);
    let meddle = async {
        wait_for_stop(probe).await;
        probe.write_file(&edited);
        probe.hold_stop(false);
    };
    assert_ne!(join(try_switch(probe, &order), meddle).await.0?, SwitchOutcome::Launched);
    let state = probe.brokers().read_state(BROKER).await?;
    assert!(state.file == edited && state.is_running && !state.is_switched());
    assert!(!probe.runs_new_release() && probe.count_stops() == 1);
    Ok(())
}

/// A switch completes even if its caller goes away, because half a switch would leave the broker down.
pub async fn a_switch_outlives_its_caller(probe: &dyn BrokerProbe) -> Result<(), Failure> {
    let order = order_kraft_mode(probe).await?;
    probe.hold_stop(true);
    tokio::select! {
        biased;
        outcome = try_switch(probe, &order) => return Err(Failure::failed(format!("it has ended early: {outcome:?}"))),
        () = wait_for_stop(probe) => probe.hold_stop(false),
    }
    while probe.brokers().read_state(BROKER).await?.is_switching {
        sleep(POLL_INTERVAL).await;
    }
    assert!(probe.brokers().read_state(BROKER).await?.is_running && probe.runs_new_release());
    Ok(())
}

/// Every rollback does this, also to a broker that has never had the forwarding agent.
pub async fn an_agent_that_is_not_there_can_be_switched_off(probe: &dyn MachineProbe) -> Result<(), Failure> {
    let brokers = probe.brokers();
    let before = brokers.read_state(BROKER).await?;
    brokers.remove_watcher(BROKER).await?;
    for extent in [AgentStop::Forwarding, AgentStop::Everything] {
        brokers.stop_agent(BROKER, extent).await?;
    }
    assert!(before.is_running && !before.has_watcher);
    assert_eq!((brokers.read_state(BROKER).await?, probe.count_stops()), (before, 0));
    Ok(())
}

/// The log can't be removed while its controller runs, which another operator may have started since we stopped it.
pub async fn a_log_is_not_removed_under_its_controller(probe: &dyn MachineProbe) -> Result<(), Failure> {
    let controllers = probe.controllers();
    controllers.start(CONTROLLER).await?;
    assert!(controllers.remove_everything(CONTROLLER).await.is_err());
    assert_eq!(controllers.read_state(CONTROLLER).await?.data_dir, DataDirState::Ours);

    // The removal runs twice, because it must be safe to repeat.
    controllers.stop(CONTROLLER).await?;
    for _ in 0..2 {
        controllers.remove_everything(CONTROLLER).await?;
    }
    let state = controllers.read_state(CONTROLLER).await?;
    assert_eq!((state.data_dir, state.has_program), (DataDirState::Absent, false));
    Ok(())
}

/// Kafka's controller starts only on a directory that was handed over, and from then on the log can't be removed.
pub async fn kafka_gets_a_directory_only_after_the_hand_over(probe: &dyn MachineProbe) -> Result<(), Failure> {
    let controllers = probe.controllers();
    assert!(
        !controllers.start_kafka(CONTROLLER, Duration::ZERO).await?
            && controllers.remove_beside_kafka(CONTROLLER).await.is_err()
    );

    probe.hand_over();
    assert_eq!(controllers.read_state(CONTROLLER).await?.data_dir, DataDirState::HandedOver);
    assert!(
        controllers.remove_everything(CONTROLLER).await.is_err()
            && controllers.start_kafka(CONTROLLER, Duration::ZERO).await?
    );
    assert_eq!(controllers.read_state(CONTROLLER).await?.data_dir, DataDirState::KafkaStarted);

    controllers.remove_beside_kafka(CONTROLLER).await?;
    let state = controllers.read_state(CONTROLLER).await?;
    assert!(state.data_dir.is_handed_over() && !state.has_program && !state.has_files_set_aside);
    Ok(())
}
