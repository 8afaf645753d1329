//! `chaos --two-writers`: brokers without migration settings and clients of the controller change the same settings,
//! while the controller is killed repeatedly. At the end each setting must have a value that the acknowledged changes
//! allow (`docs/design/two-writers.md`).

use std::collections::BTreeMap;
use std::fs;
use std::io::Write as _;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use control_protocol::{ControlRequest, TakeoverReport, TakeoverRequest};
use data_directory::on_disk::LogOnDisk;
use diagnostics::Failure;
use kafka_config::Properties;
use local_process::free_port;
use parking_lot::{Mutex, MutexGuard};
use stand_ins::change::make_change;
use stand_ins::contested_setting::ContestedSetting;
use stand_ins::seed::SeededRandom;
use stand_ins::stand_in::StandIns;
use stand_ins::write_order::{SettingWrite, ValueOrigin, WriteEnd, origin};
use terminal::{Shell, VerbOutcome, VerbResult};
use testbed::ask_leader;
use testbed::subprocess::{
    ComparisonCounts, controller_command, end, find_own_program, wait_for_dual_write, wait_for_status,
};
use tokio::process::Child;
use tokio::time::sleep;
use zk_session::config::ZkClientConfig;
use zk_session::{CreateMode, OpResult, ZkAcl, ZkConnector, ZkError, ZkOp, ZkSession};

use super::{ChaosArgs, ChaosCluster, spawn};

/// The number of brokers (their ids are 1 to 3), and the id of their controller.
const BROKERS: i32 = 3;
const CONTROLLER: i32 = 3000;

/// Pause between two changes of a setting by the same writer, in milliseconds.
const CHANGED_EVERY_MS: u32 = 100;

/// A setting that both sides change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum WriterKind {
    Broker,
    Client,
}

/// A write of a setting: its place in the ledger.
type LedgerEntry = (ContestedSetting, usize);

/// All writes, by setting.
#[derive(Default)]
struct WritesBySetting {
    moment: u64,
    writes: BTreeMap<ContestedSetting, Vec<SettingWrite>>,
    /// Writes whose client got no answer, while their controller may still apply them.
    failed: Vec<LedgerEntry>,
    acknowledged: BTreeMap<WriterKind, u64>,
    sent: u64,
}

impl WritesBySetting {
    fn writes_of(&mut self, setting: ContestedSetting) -> &mut Vec<SettingWrite> {
        self.writes.entry(setting).or_insert_with(|| vec![SettingWrite::FIRST])
    }

    fn end(&mut self, (setting, number): LedgerEntry, how: impl FnOnce(u64) -> WriteEnd) {
        self.moment += 1;
        let end = how(self.moment);
        if let Some(write) = self.writes_of(setting).get_mut(number) {
            write.end = end;
        }
    }
}

#[derive(Default)]
struct WriteLedger {
    books: Mutex<WritesBySetting>,
    over: AtomicBool,
}

impl WriteLedger {
    fn open(&self) -> MutexGuard<'_, WritesBySetting> {
        self.books.lock()
    }

    fn begin(&self, setting: ContestedSetting, random: &mut SeededRandom) -> (LedgerEntry, Option<u32>) {
        let mut books = self.open();
        books.moment += 1;
        books.sent += 1;
        let moment = books.moment;
        let value = match setting {
            ContestedSetting::Right(_) => random.draw_chance(50).then_some(1),
            _ => random.draw_chance(85).then(|| 10 + u32::try_from(moment).unwrap_or_default()),
        };
        let writes = books.writes_of(setting);
        writes.push(SettingWrite::begun(value, moment));
        ((setting, writes.len() - 1), value)
    }

    fn note_answered(&self, by: WriterKind, entry: LedgerEntry) {
        let mut books = self.open();
        books.end(entry, WriteEnd::Answered);
        *books.acknowledged.entry(by).or_default() += 1;
    }

    /// Records that a broker wrote back the value that it had read of another setting.
    fn note_undone(&self, setting: ContestedSetting, value: Option<u32>) {
        let mut books = self.open();
        books.moment += 1;
        let undone = SettingWrite::undone(value, books.moment);
        books.writes_of(setting).push(undone);
    }

    fn is_over(&self) -> bool {
        self.over.load(Ordering::SeqCst)
    }
}

/// Changes a setting repeatedly, as Kafka's brokers do.
async fn change_as_brokers(
    connector: &dyn ZkConnector,
    setting: ContestedSetting,
    ledger: &WriteLedger,
    mut random: SeededRandom,
) -> Result<(), Failure> {
    let mut session = connector.connect().await?;
    while !ledger.is_over() {
        sleep(Duration::from_millis(u64::from(random.draw_below(2 * CHANGED_EVERY_MS)))).await;
        let (entry, value) = ledger.begin(setting, &mut random);
        match change_as_broker(session.as_ref(), setting, value, ledger).await {
            Ok(()) => ledger.note_answered(WriterKind::Broker, entry),
            Err(error) if error.is_definite() => ledger.open().end(entry, |_| WriteEnd::Refused),
            // The session has ended, so its requests have either arrived or never will.
            Err(_) => {
                session = connector.connect().await?;
                ledger.open().end(entry, WriteEnd::Unanswered);
            }
        }
    }
    Ok(())
}

async fn change_as_broker(
    session: &dyn ZkSession,
    setting: ContestedSetting,
    value: Option<u32>,
    ledger: &WriteLedger,
) -> Result<(), ZkError> {
    let read = session.get_data(&setting.znode()).await?;
    let written = setting.set_in(&read.data, value);
    let undoes = || {
        for other in setting.beside() {
            ledger.note_undone(other, other.in_znode(&written));
        }
    };
    // Access control entries are written at the version that was read.
    let at = matches!(setting, ContestedSetting::Right(_)).then_some(read.stat.version);
    match session.multi(vec![ZkOp::set_data(setting.znode(), written.clone(), at)]).await.as_deref() {
        // Another client wrote here after the read, so the broker has written back old values of the other settings.
        Ok([OpResult::SetData { stat }]) if stat.version != read.stat.version.next() => undoes(),
        Ok(_) => {}
        Err(error) => {
            if !error.is_definite() {
                undoes();
            }
            return Err(error.clone());
        }
    }
    let announced = setting.announcement();
    let path = announced.prefix.to_owned();
    let data = announced.data;
    let acl = ZkAcl::world_all();
    session.multi(vec![ZkOp::Create { path, data, acl, mode: CreateMode::PersistentSequential }]).await.map(drop)
}

/// Changes the same setting repeatedly, as a client of the controller.
async fn change_as_clients(
    cluster: &ChaosCluster,
    setting: ContestedSetting,
    ledger: &WriteLedger,
    mut random: SeededRandom,
) -> Result<(), Failure> {
    while !ledger.is_over() {
        sleep(Duration::from_millis(u64::from(random.draw_below(2 * CHANGED_EVERY_MS)))).await;
        let (entry, value) = ledger.begin(setting, &mut random);
        let change = setting.change(value).ok_or_else(|| Failure::failed("clients can't change this setting"))?;
        // The controller may be dead, or die meanwhile.
        if make_change(&cluster.data_dir, change).await.is_ok() {
            ledger.note_answered(WriterKind::Client, entry);
        } else {
            ledger.open().failed.push(entry);
        }
    }
    Ok(())
}

/// Kills the running controller, and starts the next one.
async fn kill_and_restart(
    controller: &mut Child,
    cluster: &ChaosCluster,
    ledger: &WriteLedger,
    start: &(impl Fn() -> Result<Child, Failure> + Sync),
) -> Result<(), Failure> {
    run_rounds(controller)?;
    end(controller).await;
    let failed = std::mem::take(&mut ledger.open().failed);
    *controller = start()?;
    wait_for_dual_write(&cluster.data_dir, controller).await?;
    // ZooKeeper has expired the killed controller's session by now, so none of its requests are still on their way.
    for entry in failed {
        ledger.open().end(entry, WriteEnd::Unanswered);
    }
    Ok(())
}

fn run_rounds(controller: &mut Child) -> Result<(), Failure> {
    match controller.try_wait() {
        Ok(None) => Ok(()),
        ended => Err(Failure::failed("the controller ended unexpectedly").why(format!("{ended:?}"))),
    }
}

pub(super) async fn run(args: &ChaosArgs, servers: &str, folder: &Path, shell: &Shell) -> VerbResult {
    let cluster =
        ChaosCluster::seed_with(args, servers, folder, "two-writers", &["--brokers", "3", "--no-awkward"]).await?;
    // The stand-ins ignore access control.
    let unwritten = |error| Failure::failed("can't write the cluster's configuration").because(&error);
    let mut config = fs::File::options().append(true).open(&cluster.config).map_err(unwritten)?;
    writeln!(config, "authorizer.class.name=").map_err(unwritten)?;
    let place = format!("{}/two-writers", servers.trim_end_matches('/'));
    let connector = ZkClientConfig::from_connect_string(&place).and_then(|client| client.connector());
    let connector =
        connector.map_err(|error| Failure::failed("can't connect to the cluster's ZooKeeper").because(&error))?;
    let session = connector.connect().await?;
    let made = session.multi(ContestedSetting::first_znodes()).await;
    made.map_err(|error| Failure::failed("can't create the settings").because(&error))?;
    let brokers = StandIns::start(Arc::clone(&connector), BROKERS, 0).await?;

    let no_port = |error| Failure::failed("no port is free").because(&error);
    let listener = format!("127.0.0.1:{}", free_port().map_err(no_port)?);
    let relay_endpoints = format!("{CONTROLLER}@127.0.0.1:{}", free_port().map_err(no_port)?);
    let start = || {
        let settings = Properties::new().with("listeners", format!("CONTROLLER://{listener}"));
        let settings = settings.with("zk2kraft.relay.plaintext", &relay_endpoints);
        let mut command = controller_command(&find_own_program()?, &cluster.config, &settings, &cluster.data_dir)?;
        command.stdout(Stdio::null()).stderr(Stdio::null());
        spawn(command)
    };
    let mut controller = start()?;
    let waits = |status: &serde_json::Value| status["driver_state"] == "WAIT_FOR_BROKERS";
    wait_for_status(&cluster.data_dir, &mut controller, "WAIT_FOR_BROKERS", waits).await?;
    ask_leader::<TakeoverReport>(
        &cluster.data_dir,
        &ControlRequest::TakeOver { order: TakeoverRequest::default(), is_checked: true },
    )
    .await?;
    shell.print_line("the brokers follow our controller, and both sides change settings");

    let ledger = WriteLedger::default();
    let random = |what: &str, setting: usize| SeededRandom::of(args.seed, what, setting as u64);
    let brokers_write = futures::future::try_join_all(
        ContestedSetting::ALL.into_iter().enumerate().filter(|(_, setting)| setting.is_shared()).map(
            |(number, setting)| {
                change_as_brokers(connector.as_ref(), setting, &ledger, random("chaos brokers", number))
            },
        ),
    );
    let clients_write =
        futures::future::try_join_all(
            ContestedSetting::ALL.into_iter().enumerate().filter(|(_, setting)| setting.change(None).is_some()).map(
                |(number, setting)| change_as_clients(&cluster, setting, &ledger, random("chaos clients", number)),
            ),
        );
    let killing = async {
        let mut random = random("chaos kills", 0);
        let progress = shell.progress("kills while two write", "kills", args.kills.into());
        for _ in 0..args.kills {
            sleep(Duration::from_millis(u64::from(200 + random.draw_below(3000)))).await;
            kill_and_restart(&mut controller, &cluster, &ledger, &start).await?;
            progress.advance(1);
        }
        sleep(Duration::from_secs(1)).await;
        ledger.over.store(true, Ordering::SeqCst);
        Ok::<(), Failure>(())
    };
    tokio::try_join!(brokers_write, clients_write, killing)?;
    run_rounds(&mut controller)?;
    let counts = cluster.verify().await?;
    end(&mut controller).await;
    drop(brokers);
    check_settings(&cluster, connector.as_ref(), &ledger, args.kills, counts).await
}

/// Checks that each setting has a value that the writes allow, the same on both sides.
async fn check_settings(
    cluster: &ChaosCluster,
    connector: &dyn ZkConnector,
    ledger: &WriteLedger,
    kills: u32,
    counts: ComparisonCounts,
) -> VerbResult {
    let image = LogOnDisk::read_async(&cluster.data_dir, None).await?.image;
    let session = connector.connect().await?;
    let books = std::mem::take(&mut *ledger.open());
    let mut undone = 0_u64;
    let mut broken = Vec::new();
    for (setting, writes) in &books.writes {
        let data = session.get_data(&setting.znode()).await.map(|node| node.data);
        let data = data.map_err(|error| Failure::failed("a setting can't be read").because(&error))?;
        let there = setting.in_znode(&data);
        let in_log = setting.in_image(&image);
        if there != in_log {
            broken.push(format!("{setting:?} is {there:?} in ZooKeeper, and {in_log:?} in the log"));
        }
        match origin(writes, there) {
            ValueOrigin::LastWrite => {}
            ValueOrigin::Undone => undone += 1,
            ValueOrigin::Nowhere => {
                broken.push(format!("{setting:?} is {there:?}, but later changes were acknowledged"))
            }
        }
    }
    if !broken.is_empty() {
        return Err(Failure::divergent("acknowledged changes were lost").whys(broken));
    }
    let acknowledged = |by| books.acknowledged.get(&by).copied().unwrap_or_default();
    let by_brokers = acknowledged(WriterKind::Broker);
    let by_clients = acknowledged(WriterKind::Client);
    if kills == 0 || by_brokers == 0 || by_clients == 0 {
        return Err(Failure::failed("the run tested nothing")
            .why(format!("{kills} kills, {by_brokers} acknowledged changes by brokers, {by_clients} by clients"))
            .next("run it again with more --kills"));
    }
    let words = format!(
        "{kills} kills while brokers and clients changed {} settings: {} of {} changes acknowledged ({by_clients} by the controller), and each setting has a value that they allow; {undone} undone by a broker; {} znodes compared",
        books.writes.len(),
        by_brokers + by_clients,
        books.sent,
        counts.compared
    );
    let outcome = VerbOutcome::done().add_line(words).field("kills", kills).field("changes_sent", books.sent);
    Ok(outcome
        .field("changes_acknowledged", by_brokers + by_clients)
        .field("undone_by_brokers", undone)
        .field("compared_znodes", counts.compared)
        .field("divergent_znodes", counts.divergent))
}
