//! An authorizer and a principal builder of our own, for brokers and for Kafka's controllers.

use std::path::PathBuf;

use diagnostics::{Failure, run_blocking};
use testbed::kafka::TestedRelease;
use testbed::kafka::compiler::{compile, compiler_artifact};
use zk_servers::{class_path, maven_jars};

use crate::ScenarioRun;

const SOURCES: [(&str, &str); 2] = [
    ("ListAuthorizer.java", include_str!("../../java/plugins/ListAuthorizer.java")),
    ("SwappingBuilder.java", include_str!("../../java/plugins/SwappingBuilder.java")),
];

/// A principal builder that calls the login `root` the user `admin`, and the login `admin` the user `visitor`.
pub const SWAPPING_BUILDER: &str = "plugins.SwappingBuilder";

/// Compiles both into a jar in the run's folder.
pub async fn build_plugins(run: &ScenarioRun) -> Result<PathBuf, Failure> {
    let kafka = run.lab.install_kafka(TestedRelease::V3_9).await?;
    let folder = run.folder.clone();
    let shell = run.lab.shell().clone();
    run_blocking("the plug-ins were not compiled", move || {
        let compiler =
            maven_jars("compiler", &[compiler_artifact()], &|line| shell.note(line)).map_err(Failure::from_error)?;
        compile(kafka.java(), &format!("{}:{}", class_path(&compiler), kafka.class_path()), &SOURCES, &folder)
    })
    .await?;
    run.run_shell("python3 -m zipfile -c plugins.jar classes/plugins")?;
    Ok(run.folder.join("plugins.jar"))
}
