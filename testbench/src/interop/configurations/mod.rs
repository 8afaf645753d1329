//! Configurations as people have them, each with a real broker: in ZooKeeper mode, and with the configuration that
//! `next` makes of it in KRaft mode, with Kafka 3.9 and Kafka 4. It must start, and every listener must answer as before.

mod crossing;
mod shape;
mod stores;

use std::path::Path;

use controller::failure::Failure;
use futures::{StreamExt as _, stream};

use self::crossing::{Crossed, Tools, cross};
pub(crate) use self::shape::Shape;
use super::controllers_login::ControllersLogin;
use super::{Findings, Lab, PartOptions};
use crate::kafka::Release;
use crate::repository_root;

/// How many brokers cross at the same time. Each is a Java process with a ZooKeeper and a controller.
const AT_ONCE: usize = 2;

/// The configurations that `--quick` runs: one for each way in which `next` changes more than names.
const QUICK: [&str; 4] =
    ["client-listener-named-controller", "koperator-control-plane", "latin-1-password", "tls-keystore-in-zookeeper"];

/// All configurations, by name.
pub(crate) fn shapes() -> Result<Vec<Shape>, Failure> {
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
        Shape::parse(&name, &text).map_err(Failure::failed)
    };
    files.iter().map(|file| parse(file)).collect()
}

pub(super) async fn run(lab: &Lab, options: &PartOptions) -> Result<Findings, Failure> {
    let mut shapes = shapes()?;
    let named = &options.configurations;
    if !named.is_empty() {
        shapes.retain(|shape| named.contains(&shape.name));
    } else if options.quick {
        shapes.retain(|shape| QUICK.contains(&shape.name.as_str()));
    }
    let tls = lab.folder("tls")?;
    ControllersLogin::over_tls(&tls)?;
    stores::write(&tls)?;
    let tools = Tools { old: lab.kafka(Release::V3_9).await?, new: lab.kafka(Release::V4).await?, tls };
    let mut findings = Findings::new();
    if !cfg!(feature = "tls") {
        for shape in shapes.extract_if(.., |shape| shape.uses_tls()) {
            findings.not_run(format!("{}: this program was built without TLS", shape.name));
        }
    }
    let crossing = stream::iter(&shapes).map(|shape| cross(lab, &tools, shape)).buffered(AT_ONCE);
    let mut crossing = std::pin::pin!(crossing);
    let mut all = Vec::new();
    while let Some(crossed) = crossing.next().await {
        lab.note(line(&crossed));
        for problem in &crossed.problems {
            findings.broken(format!("{}: {problem}", crossed.configuration));
        }
        all.push(crossed);
    }
    let well = all.iter().filter(|crossed| crossed.problems.is_empty()).count();
    findings.say(format!(
        "{well} of {} configurations start in KRaft mode, and their listeners answer as before",
        all.len()
    ));
    findings.field("configurations", all);
    Ok(findings)
}

fn line(crossed: &Crossed) -> String {
    let Crossed { configuration, started, as_before, problems, .. } = crossed;
    match problems.first() {
        Some(problem) => format!("{configuration}: {problem}"),
        None => format!(
            "{configuration}: starts with {}; listeners as before: {}",
            started.join(" and "),
            as_before.join(", ")
        ),
    }
}
