//! One broker with a given configuration, from ZooKeeper mode to KRaft mode, by the rules and the conversion that `migrate` applies.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Stdio;

use cluster::{InteropLab, ManualRestart, failed, includes_code};
use control_protocol::{ControlRequest, TakeoverReport, TakeoverRequest};
use diagnostics::{Code, Failure};
use kafka_config::controller_config::keys;
use kafka_config::{BrokerConfig, Properties, SecurityProtocol};
use kafka_wire::client::{BrokerSettings, key_at};
use serde::Serialize;
use serde_json::Value;
use testbed::kafka::{KafkaInstallation, KafkaProgram, KafkaServer, ServerSpec, tail, write_private};
use testbed::subprocess::{controller_command, end, find_own_program, run_for_output, this_program, wait_for_status};
use testbed::{ask_leader, reserve_port};
use tokio::process::{Child, Command};

use super::shape::{PlaceholderValues, SampleConfiguration};

const CONTROLLER: &str = "3000";

/// The users at the controllers' listener, as in docs/tutorial.md. The passwords protect nothing.
const USERS: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"controller\" \
                     password=\"first-secret\" user_controller=\"first-secret\" user_broker=\"second-secret\";";

/// Settings that controllers must have as the brokers have them, and for which `check` may show no line.
const SHARED: [&str; 9] = [
    "authorizer.class.name",
    "super.users",
    "allow.everyone.if.no.acl.found",
    "password.encoder.secret",
    "password.encoder.old.secret",
    "delegation.token.secret.key",
    "delegation.token.master.key",
    "ssl.client.auth",
    "ssl.principal.mapping.rules",
];

/// What everything needs.
pub(super) struct CrossingTools {
    pub(super) old: KafkaInstallation,
    pub(super) new: KafkaInstallation,
    /// The folder of the certificates.
    pub(super) tls: PathBuf,
}

/// How a configuration fared.
#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct CrossingResult {
    /// Its name.
    pub(super) configuration: String,
    /// Where it is in use.
    pub(super) source: String,
    /// The releases that started with it in KRaft mode.
    pub(super) started: Vec<&'static str>,
    /// The listeners that answered in each release as in ZooKeeper mode.
    pub(super) as_before: Vec<String>,
    /// Everything that went wrong.
    pub(super) problems: Vec<String>,
}

/// How the broker's settings differ from its file.
struct SettingOverrides {
    /// Settings on its command line.
    on_command_line: Vec<String>,
    /// Settings that are written into the file after its start.
    later: Vec<String>,
    /// Whether its protocol map is a dynamic config.
    dynamic_map: bool,
    /// The address of the listener between brokers, if it authenticates with certificates alone.
    clients: Option<String>,
}

/// How many topics each release's tools create and list: each time Kafka's client chooses a server.
const CLIENTS: usize = 3;

/// The settings for the certificates in this folder. Brokers that don't ask for a certificate get none.
fn tls_of_client(folder: &Path) -> Properties {
    Properties::new()
        .with("ssl.truststore.type", "PEM")
        .with("ssl.truststore.location", folder.join("ca.pem").display())
        .with("ssl.keystore.type", "PEM")
        .with("ssl.keystore.location", folder.join("own.pem").display())
}

/// Has Kafka's tools use the listener between brokers while our controller passes for one of them.
async fn configure_clients(tools: &CrossingTools, address: &str, file: &Path) -> Result<(), Failure> {
    let client = file.with_file_name("tool.properties");
    let settings = tls_of_client(&tools.tls).with("security.protocol", "SSL");
    settings.write(&client).map_err(Failure::unwritten(&client))?;
    let client = client.display().to_string();
    let to = ["--bootstrap-server", address, "--command-config", &client];
    for kafka in [&tools.old, &tools.new] {
        for number in 0..CLIENTS {
            let topic = format!("made-{}-{number}", kafka.release());
            let create = [&to[..], &["--create", "--topic", &topic]].concat();
            kafka.run(KafkaProgram::Topics, &create, "").await.map_err(failed("a client can't create a topic"))?;
            let listed = kafka.run(KafkaProgram::Topics, &[&to[..], &["--list"]].concat(), "").await;
            if !listed.map_err(failed("a client can't list topics"))?.contains(&topic) {
                return Err(Failure::failed(format!("{topic} was created, and is not listed")));
            }
        }
    }
    Ok(())
}

/// Adds settings to a file.
fn add(file: &Path, settings: &[String]) -> Result<(), Failure> {
    if settings.is_empty() {
        return Ok(());
    }
    let text = fs::read_to_string(file).map_err(Failure::unwritten(file))?;
    write_private(file, format!("{text}\n{}\n", settings.join("\n"))).map_err(Failure::unwritten(file))
}

/// A `controller` process, and its files.
struct ControllerProcess {
    child: Child,
    data_dir: PathBuf,
    said: PathBuf,
}

/// Takes the broker all the way, and notes how far it came.
pub(super) async fn cross(lab: &InteropLab, tools: &CrossingTools, shape: &SampleConfiguration) -> CrossingResult {
    let mut crossed =
        CrossingResult { configuration: shape.name.clone(), source: shape.source.clone(), ..CrossingResult::default() };
    if let Err(failure) = migrate_fully(lab, tools, shape, &mut crossed).await {
        let reasons = failure.reasons().iter().map(String::as_str);
        crossed.problems.push(std::iter::once(failure.what()).chain(reasons).collect::<Vec<_>>().join("; "));
    }
    crossed
}

async fn migrate_fully(
    lab: &InteropLab,
    tools: &CrossingTools,
    shape: &SampleConfiguration,
    crossed: &mut CrossingResult,
) -> Result<(), Failure> {
    let folder = lab.create_folder(&shape.name)?;
    let zookeeper = lab.start_zookeeper().await?;
    let data = folder.join("data");
    fs::create_dir(&data).map_err(Failure::unwritten(&data))?;
    let free_port = reserve_port;
    let address = zookeeper.address().to_string();
    let mut places = PlaceholderValues {
        zookeeper: &address,
        data: &data,
        tls: &tools.tls,
        ports: Vec::new(),
        free_port: &free_port,
    };
    let unusable = failed("the configuration can't be used");
    let file = folder.join("broker.properties");
    let written = shape.render_file(&mut places).map_err(&unusable)?;
    write_private(&file, written).map_err(Failure::unwritten(&file))?;
    let config = BrokerConfig::read(&file)?;
    for dynamic in &shape.dynamic {
        let setting = places.fill(&dynamic.setting).map_err(&unusable)?;
        set(tools, &address, &config, dynamic.is_default, &setting).await?;
    }
    let mut spec = ServerSpec::new(&tools.old, "broker", &folder, Properties::new());
    spec.environment.clone_from(&shape.environment);
    spec.file = Some(file.clone());
    let fill = |places: &mut PlaceholderValues<'_>, settings: &[String]| -> Result<Vec<String>, Failure> {
        settings.iter().map(|setting| places.fill(setting).map_err(&unusable)).collect()
    };
    spec.overrides = fill(&mut places, &shape.overrides)?;
    let between = InterBrokerListener::prepare(&config)?;
    let changed = SettingOverrides {
        on_command_line: spec.overrides.clone(),
        later: fill(&mut places, &shape.later)?,
        dynamic_map: shape.dynamic.iter().any(|dynamic| dynamic.setting.starts_with("listener.security.protocol.map=")),
        clients: between.by_certificate(&config),
    };
    let mut broker = KafkaServer::start(spec).await.map_err(failed("the broker does not start in ZooKeeper mode"))?;

    let controllers = folder.join("controllers.properties");
    let mut settings = between.controllers(&config, &address).with(keys::BROKER_FILE, file.display());
    between.add_credentials(&mut settings, &config, &tools.tls);
    settings.write(&controllers).map_err(Failure::unwritten(&controllers))?;
    add_advised_lines(&file, &controllers).await?;
    // `roll` follows the advice for that one, once the restart has been refused for it too.
    require_blockers(&file, &controllers, changed.dynamic_map.then_some("DYNAMIC_PROTOCOL_MAP").as_slice()).await?;
    let mut controller = ControllerProcess::start(&folder, &controllers, &BrokerSettings::of(config.all()))?;
    let crossing = controller.roll(tools, (&file, &changed), &mut broker, crossed).await;
    end(&mut controller.child).await;
    crossing.map_err(|failure| failure.why(tail(&fs::read_to_string(&controller.said).unwrap_or_default(), 5)))
}

/// Sets a dynamic config before the broker starts, as `kafka-configs` does it for a stopped cluster.
async fn set(
    tools: &CrossingTools,
    zookeeper: &str,
    config: &BrokerConfig,
    is_default: bool,
    setting: &str,
) -> Result<(), Failure> {
    let id = config.id().map(|id| id.to_string()).unwrap_or_default();
    let setting = match config.get("password.encoder.secret") {
        Some(secret) if setting.contains("password") => format!("{setting},password.encoder.secret={secret}"),
        _ => setting.to_owned(),
    };
    let whose = if is_default { vec!["--entity-default"] } else { vec!["--entity-name", &id] };
    let mut arguments = vec!["--zookeeper", zookeeper, "--alter", "--entity-type", "brokers"];
    arguments.extend(whose.into_iter().chain(["--add-config", &setting]));
    tools.old.run(KafkaProgram::Configs, &arguments, "").await.map(drop).map_err(failed("a dynamic config is not set"))
}

async fn run_check(file: &Path, controllers: &Path) -> Result<Value, Failure> {
    let mut command = this_program("check")?;
    command.arg("--zookeeper-config").arg(controllers).arg("--broker-config").arg(file);
    // Where the brokers have no certificates, the controllers' file of this test has none either.
    let has_certificate = Properties::read(controllers)?.get("ssl.keystore.location").is_some();
    if !has_certificate {
        command.args(["--accept", "PASSWORD_IN_CLEAR:*"]);
    }
    Ok(run_for_output(command).await?.1)
}

/// Adds the lines that `check` shows to the controllers' file, as an operator would.
async fn add_advised_lines(file: &Path, controllers: &Path) -> Result<(), Failure> {
    let object = run_check(file, controllers).await?;
    let remedies = object["findings"].as_array().into_iter().flatten().filter_map(|finding| finding["remedy"].as_str());
    let lines: Vec<String> = remedies.flat_map(|remedy| remedy.lines().skip(1)).map(str::to_owned).collect();
    add(controllers, &lines)
}

async fn require_blockers(file: &Path, controllers: &Path, expected: &[&str]) -> Result<(), Failure> {
    let object = run_check(file, controllers).await?;
    let blockers =
        object["findings"].as_array().into_iter().flatten().filter(|finding| finding["severity"] == "blocker");
    if object["blockers"] == expected.len()
        && blockers.map(|finding| finding["code"].as_str()).eq(expected.iter().map(|code| Some(*code)))
    {
        Ok(())
    } else {
        Err(Failure::failed(format!("`check` should have found these blockers: {expected:?}")).why(object.to_string()))
    }
}

/// The listener between brokers.
pub(super) struct InterBrokerListener {
    listener: String,
    protocol: SecurityProtocol,
}

impl InterBrokerListener {
    pub(super) fn prepare(config: &BrokerConfig) -> Result<Self, Failure> {
        let listener = BrokerSettings::of(config.all()).inter_broker_listener();
        let protocol = SecurityProtocol::in_map(config.get("listener.security.protocol.map"), &listener);
        let protocol = protocol.ok().flatten().or_else(|| listener.parse().ok());
        let protocol = protocol.ok_or_else(|| Failure::failed(format!("listener {listener} has no protocol")))?;
        Ok(Self { listener, protocol })
    }

    /// The listener's address, if it authenticates with certificates alone.
    fn by_certificate(&self, config: &BrokerConfig) -> Option<String> {
        let own = format!("listener.name.{}.ssl.client.auth", self.listener.to_lowercase());
        let auth = config.get(&own).or_else(|| config.get("ssl.client.auth")).unwrap_or("none");
        let listeners = config.listeners();
        let mut addresses = listeners.iter().filter_map(|listener| listener.split_once("://"));
        let (_, at) = addresses.find(|(name, _)| name.eq_ignore_ascii_case(&self.listener))?;
        let at = at.replace("0.0.0.0", "localhost");
        (self.protocol.tls && !self.protocol.sasl && auth != "none").then_some(at)
    }

    /// The controllers' file.
    pub(super) fn controllers(&self, config: &BrokerConfig, zookeeper: &str) -> Properties {
        let Self { listener, protocol } = self;
        let for_brokers = if protocol.tls { "SASL_SSL" } else { "SASL_PLAINTEXT" };
        let name = config.controllers_listener();
        let known = BrokerSettings::of(config.all());
        let control_plane = known.listeners_for_controller().nth(1);
        let control_plane =
            control_plane.and_then(|name| Some(format!(",{name}:{}", known.protocol_of(&name)?))).unwrap_or_default();
        let mut controllers = Properties::new()
            .with("zookeeper.connect", zookeeper)
            .with(keys::LISTENER_NAMES, name)
            .with(keys::INTER_BROKER_LISTENER, listener)
            .with(
                "listener.security.protocol.map",
                format!("{listener}:{protocol},{name}:{for_brokers}{control_plane}"),
            )
            .with(&key_at(name, "sasl.enabled.mechanisms"), "PLAIN")
            .with(&key_at(name, "plain.sasl.jaas.config"), USERS);
        let own = format!("listener.name.{}.ssl.client.auth", listener.to_lowercase());
        for key in SHARED.into_iter().chain([own.as_str()]) {
            if let Some(value) = config.get(key) {
                controllers.set(key, value);
            }
        }
        if let Some(users) = config.get("super.users") {
            controllers.set("super.users", format!("{users};User:controller;User:broker"));
        }
        controllers
    }

    /// Adds the controllers' certificate, and their login at the broker, as far as its listener needs them.
    fn add_credentials(&self, controllers: &mut Properties, config: &BrokerConfig, tls: &Path) {
        let mut client = Properties::new();
        if self.protocol.tls {
            client = tls_of_client(tls);
            for (key, value) in client.iter() {
                controllers.set(key, value);
            }
        }
        if self.protocol.sasl {
            let own = format!("listener.name.{}.plain.sasl.jaas.config", self.listener.to_lowercase());
            client.set("sasl.mechanism", "PLAIN");
            client.set(
                "sasl.jaas.config",
                config.get(&own).or_else(|| config.get("sasl.jaas.config")).unwrap_or_default(),
            );
        }
        for (key, value) in client.iter() {
            controllers.set(&format!("{}{key}", keys::CLIENT_PREFIX), value);
        }
    }
}

impl ControllerProcess {
    fn start(folder: &Path, config: &Path, broker: &BrokerSettings) -> Result<Self, Failure> {
        let data_dir = folder.join("controller");
        let said = folder.join("controller.log");
        let log = File::create(&said).map_err(Failure::unwritten(&said))?;
        let mut settings = Properties::new().with(keys::NODE_ID, CONTROLLER).with(
            keys::LISTENERS,
            format!(
                "{}://localhost:{}",
                Properties::read(config)?.get(keys::LISTENER_NAMES).unwrap_or_default(),
                reserve_port()?
            ),
        );
        for listener in broker.listeners_for_controller() {
            settings.set(&keys::relay(&listener), format!("{CONTROLLER}@localhost:{}", reserve_port()?));
        }
        let mut command = controller_command(&find_own_program()?, config, &settings, &data_dir)?;
        let child = command.stdout(Stdio::null()).stderr(log).spawn();
        let child = child.map_err(|error| Failure::failed("can't start the controller").because(&error))?;
        Ok(Self { child, data_dir, said })
    }

    /// Takes the broker over, and restarts it in KRaft mode: first with its release, then with Kafka 4.
    async fn roll(
        &mut self,
        tools: &CrossingTools,
        (file, changed): (&Path, &SettingOverrides),
        broker: &mut KafkaServer,
        crossed: &mut CrossingResult,
    ) -> Result<(), Failure> {
        let answers = |status: &Value| status["process"].is_u64();
        wait_for_status(&self.data_dir, &mut self.child, "an answer", answers).await?;
        ask_leader::<TakeoverReport>(
            &self.data_dir,
            &ControlRequest::TakeOver { order: TakeoverRequest::default(), is_checked: true },
        )
        .await?;
        if let Some(address) = &changed.clients {
            configure_clients(tools, address, file).await?;
        }
        add(file, &changed.later)?;
        let mut restart = ManualRestart::new(&self.data_dir, file)?;
        let added: Vec<&String> = changed.later.iter().chain(&changed.on_command_line).collect();
        if !added.is_empty() {
            // The file is not the one that the broker was started with: follow what the refusal says about it.
            let refusal = expect_refusal(&restart, Code::FileChanged).await?;
            let reasons = refusal.reasons().concat();
            if !added.iter().all(|setting| reasons.contains(setting.split('=').next().unwrap_or_default())) {
                return Err(Failure::failed("the refusal does not name every difference").because(&refusal));
            }
            add(file, &changed.on_command_line)?;
            restart.accept(Code::FileChanged);
            if added.iter().any(|setting| setting.starts_with("log.dirs=")) {
                let refusal = expect_refusal(&restart, Code::LogDirectory).await?;
                let step = read_first_step(&refusal);
                let command = step.find("mkdir ").map_or("false", |start| &step[start..]);
                let followed = Command::new("sh").args(["-c", command]).status().await;
                if !followed.is_ok_and(|status| status.success()) {
                    return Err(Failure::failed("the command that the refusal shows fails").why(step));
                }
            }
        }
        if changed.dynamic_map {
            let refusal = expect_refusal(&restart, Code::DynamicProtocolMap).await?;
            let step = read_first_step(&refusal);
            let between = |start, end| Some(step.split_once(start)?.1.split_once(end)?.0.to_owned());
            let setting =
                between("--add-config '", "'").ok_or_else(|| Failure::failed("the refusal shows no command"))?;
            let id = between("--entity-name ", " ").unwrap_or_default();
            let known = BrokerConfig::read(file)?.listeners();
            let address =
                known.first().and_then(|listener| listener.split_once("://")).unwrap_or_default().1.to_owned();
            let whose = ["--bootstrap-server", &address, "--entity-type", "brokers", "--entity-name", &id];
            let change = whose.into_iter().chain(["--alter", "--add-config", &setting]).collect::<Vec<_>>();
            tools
                .old
                .run(KafkaProgram::Configs, &change, "")
                .await
                .map_err(failed("the command that the refusal shows fails"))?;
        }
        let settings = restart.prepare().await?;
        let new = file.with_extension("kraft");
        write_private(&new, settings.text()).map_err(Failure::unwritten(&new))?;
        let listeners = BrokerConfig::read(&new)?.listeners().len();
        let mut spec = broker.spec().clone();
        spec.file = Some(new);
        spec.overrides = Vec::new();
        broker.stop().await.map_err(failed("the broker does not stop"))?;
        for kafka in [&tools.old, &tools.new] {
            let release = kafka.release().version();
            spec.kafka = kafka.clone();
            spec.name = format!("broker-{release}");
            let started = KafkaServer::start(spec.clone()).await;
            let mut broker = started.map_err(failed("the broker does not start in KRaft mode"))?;
            crossed.started.push(release);
            let back = restart.wait_until_back().await;
            let answering = back.map_err(|failure| failure.while_doing(format!("with {release}")))?.len();
            if answering < listeners {
                crossed.problems.push(format!("{release}: {answering} of {listeners} listeners answer as before"));
            }
            crossed.as_before.push(format!("{answering} of {listeners}"));
            broker.stop().await.map_err(failed("the broker does not stop"))?;
        }
        Ok(())
    }
}

/// Has the rules refuse the broker's file with this code, and returns their refusal.
async fn expect_refusal(restart: &ManualRestart, code: Code) -> Result<Failure, Failure> {
    let expected = format!("the file should have been refused with {}", code.name());
    match restart.convert_file().await {
        Err(refusal) if includes_code(&refusal.list_codes(), code.name()) => Ok(refusal),
        Err(other) => Err(other.while_doing(expected)),
        Ok(_) => Err(Failure::failed(expected)),
    }
}

fn read_first_step(refusal: &Failure) -> &str {
    refusal.remedies().first().map_or("", |step| &step.text)
}
