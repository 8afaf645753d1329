//! The last two stages, between which the way back to Kafka 3.9 is open.

use rollout::{MigrationOutcome, MigrationRoute, RolloutOptions, StageName};

use crate::CalmCluster;

fn confirm_all() -> RolloutOptions {
    RolloutOptions { is_confirmed: true, ..RolloutOptions::default() }
}

#[test]
fn raising_the_features_is_a_question_of_its_own_after_zk2kraft_is_removed() {
    CalmCluster::run(MigrationRoute::default(), async |cluster| {
        let rollout = cluster.begin(confirm_all());
        let survey = rollout.migrate(StageName::CleanUp).await.unwrap();
        assert_eq!((survey.stage(), survey.summarize()), (Some(StageName::Finish), MigrationOutcome::WithWayBack));
        assert!(survey.controllers.list_builds().is_empty());
        assert!(rollout.describe(&survey)[0].ends_with("the way back to Kafka 3.9 is open"));
        cluster.take_screen();

        let survey = cluster.begin(RolloutOptions::default()).migrate(StageName::Finish).await.unwrap();
        assert_eq!(survey.summarize(), MigrationOutcome::Complete);
        let screen = cluster.take_screen().join("\n");
        let (before_answer, _) = screen.split_once("Type yes to raise them").unwrap();
        assert!(before_answer.contains("closes the way back") && before_answer.contains("rarest job"), "{screen}");
    })
    .unwrap();
}

#[test]
fn a_confirmed_run_without_doubts_goes_to_the_end() {
    CalmCluster::run(MigrationRoute::default(), async |cluster| {
        let survey = cluster.begin(confirm_all()).migrate(StageName::Finish).await.unwrap();
        assert_eq!(survey.summarize(), MigrationOutcome::Complete);
        assert!(!cluster.take_screen().concat().contains("Type yes"));
    })
    .unwrap();
}
