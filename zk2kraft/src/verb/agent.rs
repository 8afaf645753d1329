//! `zk2kraft tool agent`: builds the Java agent, for operators who restart brokers themselves.

use std::path::PathBuf;

use deployment::restart::find_libs;
use terminal::{VerbOutcome, VerbResult};

#[derive(clap::Args)]
pub struct AgentArgs {
    /// The folder of the Kafka release that the brokers will run
    #[arg(long, value_name = "DIR")]
    kafka: PathBuf,

    /// The folder for its source and its jar
    #[arg(long, value_name = "DIR")]
    to: PathBuf,
}

pub(crate) fn run(args: &AgentArgs) -> VerbResult {
    let jar = deployment::agent::build(&find_libs(&args.kafka)?, &args.to)?.display().to_string();
    Ok(VerbOutcome::done()
        .add_line(format!("built {jar}; it works with the release in {}", args.kafka.display()))
        .add_line(format!("until the migration is finalized, start each broker in KRaft mode with this first in KAFKA_OPTS: -javaagent:{jar}"))
        .field("jar", jar))
}
