//! A faulty build for `interop update`. It is zk2kraft in everything, except that its controller listens for brokers only on
//! the loopback interface. So it starts, and joins its quorum, but serves no broker.

use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, ExitCode};
use std::{env, fs};

use kafka_config::Properties;

/// The service has a private one. The copy's path contains that of the original, by which the controller's process is known.
const COPIES: &str = "/tmp";

fn main() -> Result<ExitCode, Box<dyn std::error::Error>> {
    let arguments = Vec::from_iter(env::args().skip(1));
    if let [group, verb, file] = &arguments[..]
        && [group, verb] == ["controller", "run"]
        && !file.starts_with(COPIES)
    {
        let copy = format!("{COPIES}{file}");
        fs::create_dir_all(Path::new(&copy).with_file_name(""))?;
        fs::write(&copy, bind_to_loopback(Properties::from_latin1(&fs::read(file)?)?).text())?;
        return Err(Command::new(env::current_exe()?).args([group, verb, &copy]).exec().into());
    }
    Ok(zk2kraft::program::run::<zk2kraft::ProgramVerb>("zk2kraft"))
}

fn bind_to_loopback(file: Properties) -> Properties {
    let rebind = |listener: &str| {
        let (name, address) = listener.split_once("://")?;
        Some(format!("{name}://127.0.0.1:{}", address.rsplit_once(':')?.1))
    };
    let listeners = Vec::from_iter(file.get("listeners").unwrap_or_default().split(',').filter_map(rebind));
    file.with("listeners", listeners.join(","))
}
