//! Creates what the clients need with Kafka's own tools: topics, a user, and access control lists.

use cluster::failed;
use diagnostics::Failure;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use testbed::kafka::KafkaProgram;

use super::ledger::WorkloadTopic;
use super::plan::WorkloadPlan;

/// Number of tools that run at the same time.
const TOOLS_AT_ONCE: usize = 2;

impl WorkloadPlan {
    /// Creates the topics, the user and its rights. The tools use the listeners without authentication.
    ///
    /// # Errors
    /// A tool fails.
    pub async fn prepare(&self, partitions: u32, replicas: u32) -> Result<(), Failure> {
        self.run_calls(self.calls(partitions, replicas)).await
    }

    /// The same without the rights, for an authorizer that has its own rules.
    ///
    /// # Errors
    /// A tool fails.
    pub async fn prepare_without_acls(&self, partitions: u32, replicas: u32) -> Result<(), Failure> {
        self.run_calls(
            self.calls(partitions, replicas)
                .into_iter()
                .filter(|(program, _)| *program != KafkaProgram::Acls)
                .collect(),
        )
        .await
    }

    async fn run_calls(&self, calls: Vec<(KafkaProgram, Vec<String>)>) -> Result<(), Failure> {
        let calls = calls.into_iter().map(|(program, arguments)| async move {
            let all = ["--bootstrap-server".to_owned(), self.plain_bootstrap.clone()].into_iter().chain(arguments);
            let run = self.kafka.run(program, &all.collect::<Vec<_>>(), "").await;
            run.map(drop).map_err(failed("can't create what the clients need"))
        });
        stream::iter(calls).buffer_unordered(TOOLS_AT_ONCE).try_collect().await
    }

    fn calls(&self, partitions: u32, replicas: u32) -> Vec<(KafkaProgram, Vec<String>)> {
        let call = |program, words: &[&str]| (program, words.iter().map(|&word| word.to_owned()).collect::<Vec<_>>());
        let topics = WorkloadTopic::ALL.map(|topic| self.topic(topic));
        let partitions = partitions.to_string();
        let replicas = replicas.to_string();
        let create = |topic: &String| {
            let words = ["--create", "--topic", topic, "--partitions", &partitions, "--replication-factor", &replicas];
            call(KafkaProgram::Topics, &words)
        };
        let principal = format!("User:{}", self.user.user);
        let allow = ["--add", "--allow-principal", &principal, "--operation", "Read"];
        let [plain, input, output] = &topics;
        let of_topics =
            ["--operation", "Write", "--operation", "Describe", "--topic", plain, "--topic", input, "--topic", output];
        let of_groups = ["--resource-pattern-type", "prefixed", "--group", &self.topics];
        let credential = format!("SCRAM-SHA-512=[password={}]", self.user.password.expose());
        let user = ["--alter", "--entity-type", "users", "--entity-name", &self.user.user, "--add-config", &credential];
        let mut calls: Vec<_> = topics.iter().map(create).collect();
        calls.push(call(KafkaProgram::Configs, &user));
        calls.push(call(KafkaProgram::Acls, &[allow.as_slice(), &of_topics].concat()));
        calls.push(call(KafkaProgram::Acls, &[allow.as_slice(), &of_groups].concat()));
        calls
    }
}
