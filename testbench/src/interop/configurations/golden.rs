//! The files with which real brokers have started in KRaft mode.
//!
//! The conversion is a pure function, and a crossing starts a broker twice. So a test compares the conversion with these files, and
//! only a crossing that holds may rewrite one.

use std::cell::Cell;
use std::fs;
use std::path::{Path, PathBuf};

use diagnostics::Failure;
use kafka_config::kraft_mode::in_kraft_mode;
use kafka_config::{BrokerConfig, Properties};
use metadata_core::id::NodeId;
use testbed::repository_root;

use super::crossing::InterBrokerListener;
use super::shape::{PlaceholderValues, SampleConfiguration};

const ZOOKEEPER: &str = "zookeeper:2181";

fn locate_file(shape: &SampleConfiguration) -> PathBuf {
    repository_root().join(format!("testbench/testdata/kraft-mode/{}.properties", shape.name))
}

/// The broker's file for KRaft mode, with fixed addresses and folders. Our comments are left out, so that they can be reworded.
fn convert(shape: &SampleConfiguration) -> Result<String, Failure> {
    let next_port = Cell::new(9092);
    let free_port = || Ok(next_port.replace(next_port.get() + 1));
    let mut places = PlaceholderValues {
        zookeeper: ZOOKEEPER,
        data: Path::new("/data"),
        tls: Path::new("/tls"),
        ports: Vec::new(),
        free_port: &free_port,
    };
    let old = BrokerConfig::from(Properties::from_latin1(&shape.render_file(&mut places)?)?);
    let controllers = InterBrokerListener::prepare(&old)?.controllers(&old, ZOOKEEPER);
    let controllers = controllers.with("controller.quorum.voters", "3000@controller:9093");
    let new = in_kraft_mode(old.id().unwrap_or(NodeId(1001)), &old, &controllers)?;
    Ok(new.text().split_inclusive('\n').filter(|line| !line.starts_with('#')).collect())
}

fn read_file(shape: &SampleConfiguration) -> Option<String> {
    fs::read_to_string(locate_file(shape)).ok()
}

/// Rewrites the file of a configuration that has just crossed, and returns its path if it has changed.
///
/// # Errors
/// The configuration can't be converted, or the file can't be written.
pub(super) fn renew(shape: &SampleConfiguration) -> Result<Option<PathBuf>, Failure> {
    let converted = convert(shape)?;
    if read_file(shape).as_ref() == Some(&converted) {
        return Ok(None);
    }
    let file = locate_file(shape);
    fs::write(&file, converted).map_err(Failure::unwritten(&file))?;
    Ok(Some(file))
}

#[cfg(test)]
mod on_files {
    use super::*;
    use crate::interop::configurations::load_configurations;

    #[test]
    fn every_configuration_is_converted_as_when_a_real_broker_last_started_with_it() {
        let mut changed = Vec::new();
        for shape in load_configurations().unwrap() {
            if read_file(&shape) != Some(convert(&shape).unwrap()) {
                changed.push(shape.name);
            }
        }
        let names = changed.join(" ");
        assert!(changed.is_empty(), "run `cargo xtask interop configurations {names}`, and read the difference");
    }
}
