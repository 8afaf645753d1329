//! What one operator has seen reaches every other. No run here has a folder.

use std::cell::RefCell;
use std::time::Duration;

use diagnostics::Failure;
use rollout::port::RefusedClient;
use rollout::record::{GivenAcceptance, MigrationStep};
use rollout::{MigrationRoute, Rollout, RolloutOptions, RolloutPorts, StageName};

use crate::history::run_in_world;
use crate::ports::SimPorts;
use crate::world::SimWorld;

const REFUSAL: &str = "CLIENTS_REFUSED:Produce.v2@10.0.0.7";

fn play(story: impl AsyncFnOnce(&RefCell<SimWorld>)) {
    let (world, ()) = run_in_world(MigrationRoute::default(), 0, story).unwrap();
    assert_eq!(world.violation, None);
}

/// Only one of the two operators accepts anything.
async fn run<T>(world: &RefCell<SimWorld>, options: RolloutOptions, work: impl AsyncFnOnce(&Rollout<'_>) -> T) -> T {
    let name = if options.acceptances.is_empty() { "night" } else { "day" };
    let ports = &SimPorts::new(world, name.to_owned(), Duration::ZERO);
    let route = world.borrow().route.clone();
    let all = RolloutPorts { brokers: ports, controllers: ports, leader: ports, cluster: ports, console: ports };
    work(&Rollout::new(route, RolloutOptions { is_confirmed: true, ..options }, all)).await
}

async fn migrate(world: &RefCell<SimWorld>, options: RolloutOptions, until: StageName) -> Result<(), Failure> {
    run(world, options, async |rollout| rollout.migrate(until).await.map(drop)).await
}

async fn inquire(world: &RefCell<SimWorld>, options: RolloutOptions) -> Result<(), Failure> {
    run(world, options, async |rollout| rollout.watch(&rollout.survey().await).await.result).await
}

fn accept(is_in_file: bool) -> RolloutOptions {
    let given = GivenAcceptance { acceptance: REFUSAL.parse().unwrap(), reason: Some("retired".into()), is_in_file };
    let mut options = RolloutOptions { acceptances: vec![given], ..RolloutOptions::default() };
    options.restarts.accepted = REFUSAL.parse().unwrap();
    options
}

fn refuse_job(world: &RefCell<SimWorld>) {
    let client = RefusedClient { address: "10.0.0.7".to_owned(), ..RefusedClient::default() };
    world.borrow_mut().logged_refusals.insert("Produce.v2".to_owned(), vec![(client, 1)]);
}

#[test]
fn a_refusal_that_one_operator_has_read_stays_for_all_until_a_file_accepts_it() {
    play(async |world| {
        migrate(world, RolloutOptions::default(), StageName::Brokers).await.unwrap();
        refuse_job(world);
        assert!(inquire(world, RolloutOptions::default()).await.unwrap_err().has_code(REFUSAL));
        world.borrow_mut().logged_refusals.clear();

        inquire(world, accept(false)).await.unwrap();
        assert!(inquire(world, RolloutOptions::default()).await.unwrap_err().has_code(REFUSAL));
        inquire(world, accept(true)).await.unwrap();
        let shown = run(world, RolloutOptions::default(), async |rollout| {
            rollout.watch(&rollout.survey().await).await.result.unwrap();
            rollout.read_latest_roll_call().unwrap().evidence
        });
        assert!(shown.await.contains(&format!("{REFUSAL} is accepted in the zk2kraft.toml of day: retired")));

        let refusal = migrate(world, RolloutOptions::default(), StageName::Finalize).await.unwrap_err();
        assert!(refusal.has_code(REFUSAL), "only the operator's own acceptance opens that door");
    });
}

#[test]
fn the_client_that_forced_a_rollback_is_named_before_the_next_finalization() {
    play(async |world| {
        let trial = RolloutOptions { trial_seconds: Some(1), ..RolloutOptions::default() };
        migrate(world, trial, StageName::Takeover).await.unwrap();
        migrate(world, RolloutOptions::default(), StageName::Brokers).await.unwrap();
        // No `status` reads it before the rollback.
        refuse_job(world);
        run(world, RolloutOptions::default(), async |rollout| rollout.roll_back().await.unwrap()).await;
        world.borrow_mut().logged_refusals.clear();

        let refusal = migrate(world, RolloutOptions::default(), StageName::Finalize).await.unwrap_err();
        assert!(refusal.has_code(REFUSAL), "{refusal:#}");
        migrate(world, accept(false), StageName::HandOver).await.unwrap();

        let record = run(world, RolloutOptions::default(), async |rollout| rollout.record_check(Vec::new()).await)
            .await
            .unwrap();
        let steps = Vec::from_iter(record.list_events().iter().map(|event| event.step));
        use MigrationStep::{Build, Finalization, Rollback, Takeover, Trial};
        assert_eq!(steps, [Build, Trial { seconds: 1 }, Takeover, Rollback, Takeover, Finalization]);
        assert_eq!(record.list_acceptances()[0].reason.as_deref(), Some("retired"));
    });
}

fn accept_once(acceptances: &str) -> RolloutOptions {
    let mut options = RolloutOptions::default();
    options.restarts.accepted = acceptances.parse().unwrap();
    options
}

async fn are_features_raised(world: &RefCell<SimWorld>) -> bool {
    run(world, RolloutOptions::default(), async |rollout| rollout.survey().await.stage().is_none()).await
}

#[test]
fn the_features_are_not_raised_while_a_broker_could_hide_a_refused_client() {
    type Mishap = fn(&mut SimWorld);
    let mishaps: [(Mishap, &str); 2] = [
        (|world| _ = world.rotated_logs.insert(2), "LOG_UNREAD:2"),
        (|world| _ = world.brokers_without_jmx.insert(2), "CLIENTS_UNKNOWN:2"),
    ];
    for (mishap, needed) in mishaps {
        play(async |world| {
            migrate(world, RolloutOptions::default(), StageName::CleanUp).await.unwrap();
            mishap(&mut world.borrow_mut());
            inquire(world, RolloutOptions::default()).await.unwrap();

            let refusal = migrate(world, RolloutOptions::default(), StageName::Finish).await.unwrap_err();
            assert!(refusal.has_code(needed), "{refusal:#}");
            assert!(!are_features_raised(world).await);
            migrate(world, accept_once(needed), StageName::Finish).await.unwrap();
            assert!(are_features_raised(world).await);
        });
    }
}

#[test]
fn a_gap_that_was_accepted_at_the_finalization_stays_accepted_for_that_broker_only() {
    play(async |world| {
        world.borrow_mut().rotated_logs.insert(2);
        migrate(world, accept_once("LOG_UNREAD:*"), StageName::CleanUp).await.unwrap();

        world.borrow_mut().rotated_logs.insert(3);
        let refusal = migrate(world, RolloutOptions::default(), StageName::Finish).await.unwrap_err();
        assert!(refusal.has_code("LOG_UNREAD:3"), "{refusal:#}");
        migrate(world, accept_once("LOG_UNREAD:3"), StageName::Finish).await.unwrap();
    });
}

#[test]
fn the_features_are_not_raised_without_what_other_operators_have_read() {
    play(async |world| {
        migrate(world, RolloutOptions::default(), StageName::CleanUp).await.unwrap();
        refuse_job(world);
        assert!(inquire(world, RolloutOptions::default()).await.unwrap_err().has_code(REFUSAL));
        world.borrow_mut().logged_refusals.clear();

        let copies = world.borrow().record_copies.clone();
        for copy in world.borrow_mut().record_copies.values_mut() {
            copy.json.truncate(10);
        }
        migrate(world, RolloutOptions::default(), StageName::Finish).await.unwrap_err();
        assert!(!are_features_raised(world).await);

        world.borrow_mut().record_copies = copies;
        assert!(migrate(world, RolloutOptions::default(), StageName::Finish).await.unwrap_err().has_code(REFUSAL));
    });
}

#[test]
fn two_operators_who_change_the_same_entries_at_once_lose_nothing() {
    play(async |world| {
        migrate(world, RolloutOptions::default(), StageName::Takeover).await.unwrap();
        let publish = async |harmed, works| {
            run(world, RolloutOptions::default(), async |rollout| rollout.publish_watch(harmed, works).await).await
        };
        tokio::join!(publish(Some(true), None), publish(None, Some(false)));

        let value = world.borrow().quorum.record[control_protocol::record::WATCH_KEY].value.clone();
        assert_eq!([&value["clients_harmed"]["is_true"], &value["rollback_would_work"]["is_true"]], [true, false]);
    });
}
