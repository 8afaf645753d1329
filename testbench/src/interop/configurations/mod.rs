//! Configurations as people have them, each with a real broker: in ZooKeeper mode, and with the configuration that
//! zk2kraft makes of it in KRaft mode, with Kafka 3.9 and Kafka 4. It must start, and every listener must answer as
//! before.

mod crossing;
mod golden;
mod shape;
mod stores;

use std::path::Path;

use cluster::InteropLab;
use diagnostics::Failure;
use futures::{StreamExt as _, stream};
use testbed::kafka::TestedRelease;
use testbed::repository_root;

use self::crossing::{CrossingResult, CrossingTools, cross};
pub(crate) use self::shape::SampleConfiguration;
use super::PartFindings;
use super::controllers_login::ControllersLogin;

/// How many brokers cross at the same time. Each is a Java process with a ZooKeeper and a controller.
const AT_ONCE: usize = 2;

/// The configurations that `--quick` runs although their file is all that they have. In each of them the conversion changes more than names,
/// or the controller logs in at the broker in another way.
const QUICK: [&str; 5] = [
    "client-listener-named-controller",
    "koperator-control-plane",
    "latin-1-password",
    "sasl-plaintext-acl",
    "strimzi-certificates-among-brokers",
];

/// All configurations, by name.
pub(crate) fn load_configurations() -> Result<Vec<SampleConfiguration>, Failure> {
    let folder = repository_root().join("testbench/configurations");
    let unread = |error: std::io::Error| Failure::failed(format!("can't read {}", folder.display())).because(&error);
    let mut files: Vec<_> = Vec::new();
    for entry in std::fs::read_dir(&folder).map_err(unread)? {
        files.push(entry.map_err(unread)?.path());
    }
    files.sort();
    let parse = |file: &Path| {
        let name = file.file_stem().unwrap_or_default().to_string_lossy();
        let text = std::fs::read_to_string(file).map_err(unread)?;
        SampleConfiguration::parse(&name, &text)
    };
    files.iter().map(|file| parse(file)).collect()
}

/// Those that are `named`, or else all, or the sample.
///
/// # Errors
/// Wrong usage: no file has one of the names.
pub(super) fn choose(named: &[String], quick: bool) -> Result<Vec<SampleConfiguration>, Failure> {
    let mut shapes = load_configurations()?;
    if let Some(name) = named.iter().find(|name| shapes.iter().all(|shape| shape.name != **name)) {
        return Err(Failure::usage(format!("there is no configuration {name}"))
            .next("name a file in testbench/configurations, without its extension; you can add your own there"));
    }
    if !named.is_empty() {
        shapes.retain(|shape| named.contains(&shape.name));
    } else if quick {
        shapes.retain(|shape| shape.has_settings_outside_file() || QUICK.contains(&shape.name.as_str()));
    }
    Ok(shapes)
}

pub(super) async fn run(lab: &InteropLab, named: &[String], quick: bool) -> Result<PartFindings, Failure> {
    let shapes = choose(named, quick)?;
    let tls = lab.create_folder("tls")?;
    ControllersLogin::set_up_tls(&tls)?;
    stores::write(&tls)?;
    let tools = CrossingTools {
        old: lab.install_kafka(TestedRelease::V3_9).await?,
        new: lab.install_kafka(TestedRelease::V4).await?,
        tls,
    };
    let mut findings = PartFindings::new();
    let crossing = stream::iter(&shapes).map(|shape| cross(lab, &tools, shape)).buffered(AT_ONCE);
    let crossing = crossing.zip(stream::iter(&shapes));
    let mut crossing = std::pin::pin!(crossing);
    let mut all = Vec::new();
    while let Some((crossed, shape)) = crossing.next().await {
        lab.note(line(&crossed));
        for problem in &crossed.problems {
            findings.add_problem(format!("{}: {problem}", crossed.configuration));
        }
        findings.count_checks(
            "a release starts in KRaft mode, and its listeners answer as before",
            crossed.as_before.len(),
        );
        if crossed.problems.is_empty()
            && let Some(file) = golden::renew(shape)?
        {
            findings.add_line(format!("{} was rewritten", file.display()));
        }
        all.push(crossed);
    }
    let well = all.iter().filter(|crossed| crossed.problems.is_empty()).count();
    findings.add_line(format!(
        "{well} of {} configurations start in KRaft mode, and their listeners answer as before",
        all.len()
    ));
    findings.add_field("configurations", all);
    Ok(findings)
}

fn line(crossed: &CrossingResult) -> String {
    let CrossingResult { configuration, started, as_before, problems, .. } = crossed;
    match problems.first() {
        Some(problem) => format!("{configuration}: {problem}"),
        None => format!(
            "{configuration}: starts with {}; listeners as before: {}",
            started.join(" and "),
            as_before.join(", ")
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_name_is_refused_beside_a_known_one() {
        assert_eq!(choose(&[QUICK[0].to_owned()], false).unwrap().len(), 1);
        assert!(choose(&[QUICK[0], "nonsense"].map(str::to_owned), false).is_err());
    }
}
