//! The contract of the ports, for the real scripts. Each server is a shell that `ps` shows as it would show the real
//! one.

mod operator;
mod switches;

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::setup::{CommandsSection, MigrationFolder, example_file};
use diagnostics::Failure;
use rollout::broker_file::ConfigFile;
use rollout::contract::{BrokerProbe, MachineProbe};
use rollout::port::{BrokerServers, ControllerServers};

use super::*;

/// `start NAME RELEASE ARGUMENTS..` and `stop NAME`. Both return once `ps` shows the result.
const SERVER: &str = r#"
cd "$(dirname "$0")"
verb=$1 name=$2
runs() { [ -s "$name.pid" ] && grep -qsa '^\./java' "/proc/$(cat "$name.pid")/cmdline"; }
if [ "$verb" = start ]; then
    runs && exit
    echo "$3" >"$name.release"
    shift 3
    ./java -c 'read line <idle' '-Dpattern=\0\c' "$@" >/dev/null 2>&1 &
    echo $! >"$name.pid"
    until runs; do sleep 0.01; done
else
    mkdir -p "$name.stops/$$"
    while [ -e held ]; do sleep 0.01; done
    if [ -e slow ]; then rm slow; { sleep 2; kill "$(cat "$name.pid")"; } >/dev/null 2>&1 & exit; fi
    ! runs || kill "$(cat "$name.pid")"
    while runs; do sleep 0.01; done
fi
"#;

const LAY_OUT: &str = r#"
ln -s /bin/sh java && mkfifo idle && mkdir -p logs data/3000/raft && touch logs/meta.properties program data/3000/kafka.properties
printf '%s\n' broker.id=1 zookeeper.connect=z "log.dirs=$PWD/logs" >broker.properties
mkdir -p jdk/bin && echo 'JAVA_VERSION="17"' >jdk/release
printf '#!/bin/sh\ncat %s\n' "$PWD/probe" | install /dev/stdin jdk/bin/java && printf 'hides\tz:2181\t\n' >probe
sh server start broker old kafka.Kafka "$PWD/broker.properties"
"#;

struct LocalMachine<'a> {
    root: &'a Path,
    setup: &'a MigrationSetup,
    brokers: BrokerMachines<'a>,
    controllers: ControllerMachines<'a>,
}

fn run_shell(root: &Path, script: &str) {
    assert!(Command::new("sh").args(["-ec", script]).current_dir(root).status().unwrap().success(), "{script}");
}

impl Drop for LocalMachine<'_> {
    fn drop(&mut self) {
        run_shell(self.root, "rm -f held; for name in broker ours kafka; do sh server stop $name; done");
    }
}

impl BrokerProbe for LocalMachine<'_> {
    fn brokers(&self) -> &dyn BrokerServers {
        &self.brokers
    }

    fn write_file(&self, file: &ConfigFile) {
        let new = self.root.join("own-1/server.properties");
        let path = if new.exists() { new } else { self.root.join("broker.properties") };
        fs::write(path, file.to_bytes()).unwrap();
    }

    fn fill_disk(&self) {
        run_shell(self.root, "touch full");
    }

    fn hold_stop(&self, is_held: bool) {
        let script = if is_held { "touch held" } else { "rm held" };
        run_shell(self.root, script);
    }

    fn count_stops(&self) -> usize {
        fs::read_dir(self.root.join("broker.stops")).map_or(0, Iterator::count)
    }

    fn runs_new_release(&self) -> bool {
        fs::read_to_string(self.root.join("broker.release")).unwrap() == "new\n"
    }
}

impl MachineProbe for LocalMachine<'_> {
    fn controllers(&self) -> &dyn ControllerServers {
        &self.controllers
    }

    fn hand_over(&self) {
        run_shell(self.root, "cd data/3000; mkdir before-hand-over; mv raft before-hand-over");
    }

    fn sicken_zookeeper(&self) {
        fs::write(self.root.join("probe"), "fails\tz:2181\tgives no session\n").unwrap();
    }
}

/// Who changes the machine in a test.
#[derive(Debug, Clone, Copy)]
enum ChangerChoice {
    RootShell,
    Operator,
}

#[tokio::main(flavor = "current_thread")]
async fn run_with(
    choice: ChangerChoice,
    case: impl AsyncFn(&LocalMachine<'_>) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let folder = tempfile::tempdir().unwrap();
    let mut file = example_file();
    let root = folder.path();
    let at = |name: &str| root.join(name).display().to_string();
    fs::write(at("server"), SERVER).unwrap();
    run_shell(root, LAY_OUT);

    // As on a full disk, a file can be created, and nothing can be written into it.
    file.reach = format!("trap '' XFSZ; [ ! -e {} ] || ulimit -f 0; env", at("full"));
    file.brokers.config = at("broker.properties");
    file.brokers.hosts = [(1, "b1".to_owned())].into();
    file.brokers.agent = None;
    file.brokers.java = Some(at("jdk"));
    file.controllers.directory = at("etc");
    file.controllers.data_directory = at("data");
    file.controllers.program = at("program");
    file.brokers.service = None;
    file.brokers.directory = at("own-{id}");
    file.controllers.user = nix::unistd::geteuid().to_string();
    let command = |arguments| Some(format!("sh {} {arguments}", at("server")));
    file.commands = CommandsSection {
        stop_broker: command("stop broker"),
        start_broker: command("start broker new kafka.Kafka {config}"),
        start_old_broker: command("start broker old kafka.Kafka {config}"),
        start_controller: command("start ours - controller run {config}"),
        stop_controller: command("stop ours"),
        start_kafka_controller: command("start kafka new kafka.Kafka {config}"),
    };

    let setup = MigrationSetup { folder: MigrationFolder::at(root), file, missing: [].into() };
    let changer: Rc<dyn MachineChanger> = match choice {
        ChangerChoice::RootShell => Rc::new(RootShell),
        ChangerChoice::Operator => Rc::new(operator::PromptOperator::at(root)),
    };
    let brokers = BrokerMachines::new(&setup, Rc::clone(&changer));
    case(&LocalMachine { root, setup: &setup, brokers, controllers: ControllerMachines::new(&setup, changer) }).await
}

fn run(case: impl AsyncFn(&dyn MachineProbe) -> Result<(), Failure>) -> Result<(), Failure> {
    run_with(ChangerChoice::RootShell, async |machine| case(machine).await)
}

rollout::contract_tests!(run);
