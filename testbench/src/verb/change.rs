//! `cargo xtask change`: changes metadata through the running controller. On a real cluster, use Kafka's own tools.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use broker_service::decide::scram::{ITERATIONS_MAX, ITERATIONS_MIN};
use clap::{Args as ClapArgs, Subcommand};
use controller::change::{
    AclBinding, AclOperation, AclPatternType, AclPermission, AclResourceType, ConfigTarget, CredentialMechanism,
    MetadataChange, QuotaOwner, SaltedPassword, Secret,
};
use controller::control::{ChangeReport, ControlRequest, ask};
use controller::failure::Failure;
use controller::{generate_bytes, not_running};
use serde::de::DeserializeOwned;
use zk2kraft::cli::{InterruptSignal, Shell, ShownProgress, VerbOutcome, VerbResult};
use zk2kraft::fleet::find_leader_dir;

/// The largest accepted password or config file, in bytes.
const FILE_BYTES_MAX: u64 = 512 << 10;
/// Length of a new salt, in bytes.
const SALT_BYTES: usize = 24;

#[derive(ClapArgs)]
pub(crate) struct ChangeArgs {
    /// The directory of the running controller
    #[arg(long, global = true, value_name = "DIR")]
    data_dir: Option<PathBuf>,

    #[command(subcommand)]
    what: ChangeSubject,
}

#[derive(Subcommand)]
enum ChangeSubject {
    /// Create, delete, grow or move topics
    #[command(subcommand)]
    Topic(TopicCommand),
    /// Set or delete configs
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Set or delete client quotas
    #[command(subcommand)]
    Quota(QuotaCommand),
    /// Add or remove access control entries
    #[command(subcommand)]
    Acl(AclChange),
    /// Set or delete SCRAM credentials
    #[command(subcommand)]
    Scram(ScramCommand),
    /// Make random changes of every kind, many at a time, and report how many were made per second
    Random {
        /// The number of changes
        #[arg(long, default_value_t = 100, value_name = "N")]
        count: u64,
        /// Seed of the random changes; they also depend on the existing metadata
        #[arg(long, default_value_t = 1, value_name = "N")]
        seed: u64,
    },
}

#[derive(Subcommand)]
enum TopicCommand {
    /// Create a topic
    Create {
        /// The topic's name
        name: String,
        /// Number of partitions [default: the controller's num.partitions]
        #[arg(long, value_name = "N", value_parser = clap::value_parser!(i32).range(1..))]
        partitions: Option<i32>,
        /// Replicas of each partition [default: the controller's default.replication.factor]
        #[arg(long, value_name = "N", value_parser = clap::value_parser!(i16).range(1..))]
        replication_factor: Option<i16>,
        /// A config of the topic; may be repeated
        #[arg(long, value_name = "KEY=VALUE")]
        config: Vec<String>,
    },
    /// Delete a topic
    Delete {
        /// The topic's name
        name: String,
    },
    /// Give a topic more partitions
    AddPartitions {
        /// The topic's name
        name: String,
        /// The new number of partitions
        #[arg(long, value_name = "N")]
        total: i32,
    },
    /// Move a partition to other brokers
    Reassign {
        /// The topic's name
        name: String,
        /// The partition
        partition: i32,
        /// The brokers that are to hold it, the preferred leader first
        #[arg(long, value_name = "ID,..", value_delimiter = ',', required = true)]
        replicas: Vec<i32>,
    },
    /// Make a partition's preferred replica its leader
    Elect {
        /// The topic's name
        name: String,
        /// The partition
        partition: i32,
    },
}

#[derive(Subcommand)]
enum ConfigCommand {
    /// Configs of a topic
    Topic {
        /// The topic's name
        name: String,
        #[command(subcommand)]
        what: ConfigOperation,
    },
    /// Dynamic configs of one broker
    Broker {
        /// The broker's id
        id: i32,
        #[command(subcommand)]
        what: ConfigOperation,
    },
    /// Dynamic default configs of all brokers
    Default {
        #[command(subcommand)]
        what: ConfigOperation,
    },
}

#[derive(Subcommand)]
enum ConfigOperation {
    /// Set configs
    Set {
        /// The configs to set. Other users of the machine can see the command line: put passwords in a file
        #[arg(value_name = "KEY=VALUE", required_unless_present = "from_file")]
        values: Vec<String>,
        /// Also set the configs in this properties file; - reads stdin
        #[arg(long, value_name = "FILE")]
        from_file: Option<PathBuf>,
    },
    /// Delete configs
    Delete {
        /// The configs to delete
        #[arg(value_name = "KEY", required = true)]
        keys: Vec<String>,
    },
}

#[derive(Subcommand)]
enum QuotaCommand {
    /// Set quotas
    Set {
        #[command(flatten)]
        owner: OwnerArgs,
        /// The quotas to set
        #[arg(value_name = "KEY=NUMBER", required = true)]
        values: Vec<String>,
    },
    /// Delete quotas
    Delete {
        #[command(flatten)]
        owner: OwnerArgs,
        /// The quotas to delete
        #[arg(value_name = "KEY", required = true)]
        keys: Vec<String>,
    },
}

#[derive(ClapArgs)]
struct OwnerArgs {
    /// A user
    #[arg(long, value_name = "NAME", conflicts_with = "user_default")]
    user: Option<String>,
    /// Every user that has no quotas of its own
    #[arg(long)]
    user_default: bool,
    /// A client id
    #[arg(long, value_name = "ID", conflicts_with = "client_id_default")]
    client_id: Option<String>,
    /// Every client id that has no quotas of its own
    #[arg(long)]
    client_id_default: bool,
    /// An IP address
    #[arg(long, value_name = "ADDRESS", conflicts_with = "ip_default")]
    ip: Option<String>,
    /// Every address that has no quotas of its own
    #[arg(long)]
    ip_default: bool,
}

impl OwnerArgs {
    fn owner(self) -> QuotaOwner {
        let part = |name: Option<String>, default: bool| if default { Some(None) } else { name.map(Some) };
        QuotaOwner {
            user: part(self.user, self.user_default),
            client_id: part(self.client_id, self.client_id_default),
            ip: part(self.ip, self.ip_default),
        }
    }
}

#[derive(Subcommand)]
enum AclChange {
    /// Add an entry
    Add(AclArgs),
    /// Remove the entries that equal this one
    Remove(AclArgs),
}

#[derive(ClapArgs)]
struct AclArgs {
    /// The principal, for example User:alice
    #[arg(long, value_name = "TYPE:NAME")]
    principal: String,
    /// The operation to allow or deny
    #[arg(long, value_parser = named::<AclOperation>)]
    operation: AclOperation,
    /// The resource; * as name means all of the type
    #[arg(long, value_name = "TYPE:NAME", value_parser = resource)]
    resource: (AclResourceType, String),
    /// Match all resources whose names begin with this name
    #[arg(long)]
    prefixed: bool,
    /// The host that requests come from; * means any
    #[arg(long, default_value = "*", value_name = "HOST")]
    host: String,
    /// Deny the operation instead of allowing it
    #[arg(long)]
    deny: bool,
}

impl AclArgs {
    fn acl(self) -> AclBinding {
        let (resource_type, resource_name) = self.resource;
        AclBinding {
            resource_type,
            resource_name,
            pattern_type: if self.prefixed { AclPatternType::Prefixed } else { AclPatternType::Literal },
            principal: self.principal,
            host: self.host,
            operation: self.operation,
            permission: if self.deny { AclPermission::Deny } else { AclPermission::Allow },
        }
    }
}

#[derive(Subcommand)]
enum ScramCommand {
    /// Set a user's credential from a password. Only the salted password leaves this process, as with Kafka's own tools
    Set {
        /// The user
        user: String,
        /// The SCRAM mechanism
        #[arg(long, default_value = "SCRAM-SHA-512", value_parser = named::<CredentialMechanism>)]
        mechanism: CredentialMechanism,
        /// Iterations of the key derivation
        #[arg(long, default_value_t = ITERATIONS_MIN.unsigned_abs(), value_name = "N",
              value_parser = clap::value_parser!(u32).range(i64::from(ITERATIONS_MIN)..=i64::from(ITERATIONS_MAX)))]
        iterations: u32,
        /// The file with the password, without its final line break; - reads stdin
        #[arg(long, value_name = "FILE")]
        password_file: PathBuf,
    },
    /// Delete a user's credential
    Delete {
        /// The user
        user: String,
        /// The SCRAM mechanism
        #[arg(long, default_value = "SCRAM-SHA-512", value_parser = named::<CredentialMechanism>)]
        mechanism: CredentialMechanism,
    },
}

/// The `KEY=VALUE` pairs. They are parsed here and not by clap, because clap prints what it refuses, and a malformed
/// pair may be a password. The error only contains the number of the pair.
fn parse_pairs(typed: Vec<String>, form: &str) -> Result<Vec<(String, String)>, Failure> {
    let pair = |(number, text): (usize, String)| match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), value.to_owned())),
        _ => Err(Failure::usage(format!("setting number {} is not written as {form}", number + 1))
            .why("it has no = with a key before it; it is not shown here, since it may be a password")
            .next(format!("write each as {form}, in quotes if it has spaces"))),
    };
    typed.into_iter().enumerate().map(pair).collect()
}

/// Parses a value by the name that Kafka's tools use for it, in upper or lower case.
fn named<T: DeserializeOwned>(name: &str) -> Result<T, Failure> {
    let value = |name: String| serde_json::from_value(serde_json::Value::String(name));
    value(name.to_uppercase()).or_else(|_| value(name.to_lowercase())).map_err(Failure::from_error)
}

/// Parses `TYPE:NAME`.
fn resource(text: &str) -> Result<(AclResourceType, String), Failure> {
    let (kind, name) =
        text.split_once(':').ok_or_else(|| Failure::failed("write it as TYPE:NAME, for example topic:orders"))?;
    let kind = named(kind)?;
    Ok((kind, name.to_owned()))
}

pub(crate) async fn run(args: ChangeArgs, shell: &Shell) -> VerbResult {
    let data_dir = args.data_dir.ok_or_else(|| {
        Failure::usage("no controller was given").next("add --data-dir DIR, the directory of a running controller")
    })?;
    let data_dir = find_leader_dir(&data_dir).await?;
    let request = args.what.request()?;
    let interrupt = InterruptSignal::listen()?;
    let mut told = ShownProgress::new(shell, "change", "changes");
    let made = tokio::select! {
        made = ask::<ChangeReport>(&data_dir, &request, |progress| told.update(&progress)) => made?,
        () = interrupt.wait_until_requested() => return Err(interrupted(&request, told.done())),
    };
    drop(told);
    Ok(report(&made.ok_or_else(|| not_running(&data_dir))?))
}

/// The message if the command is interrupted before the controller has answered. `done` is how many changes were
/// confirmed.
fn interrupted(request: &ControlRequest, done: u64) -> Failure {
    let failure = Failure::failed("interrupted");
    match request {
        ControlRequest::Random { count, seed } => failure
            .why(format!(
                "the controller has confirmed {done} of {count} changes; those on their way may still be made"
            ))
            .next(format!(
                "to make the rest: change random --count {} --seed {seed}; `status` shows where the log ends",
                count.saturating_sub(done)
            ))
            .field("made_at_least", done),
        _ => failure
            .why("the change may or may not have been made")
            .next("check whether it is there before you try again: `dump-log` shows the end of the log"),
    }
}

fn report(made: &ChangeReport) -> VerbOutcome {
    let rate = if made.append_seconds > 0.0 { made.changes as f64 / made.append_seconds } else { 0.0 };
    let outcome = match &made.summary {
        Some(summary) => VerbOutcome::done().add_line(format!("{summary} (offset {})", made.last_offset)),
        None => VerbOutcome::done().add_line(format!(
            "made {} changes, {} records, {:.1} s: {rate:.0} changes/s; the last record is at offset {}",
            made.changes, made.records, made.append_seconds, made.last_offset
        )),
    };
    let outcome = outcome.fields(zk2kraft::cli::fields_of(made));
    outcome.field("changes_per_second", rate)
}

impl ChangeSubject {
    fn request(self) -> Result<ControlRequest, Failure> {
        let change = match self {
            Self::Topic(topic) => topic.change()?,
            Self::Config(config) => config.change()?,
            Self::Quota(quota) => quota.change()?,
            Self::Acl(AclChange::Add(acl)) => MetadataChange::AddAcl(acl.acl()),
            Self::Acl(AclChange::Remove(acl)) => MetadataChange::RemoveAcl(acl.acl()),
            Self::Scram(scram) => scram.change()?,
            Self::Random { count, seed } => return Ok(ControlRequest::Random { count, seed }),
        };
        Ok(ControlRequest::Change { change })
    }
}

impl TopicCommand {
    fn change(self) -> Result<MetadataChange, Failure> {
        Ok(match self {
            Self::Create { name, partitions, replication_factor, config } => MetadataChange::CreateTopic {
                name,
                partitions: partitions.unwrap_or(-1),
                replication_factor: replication_factor.unwrap_or(-1),
                configs: parse_secrets(config)?,
            },
            Self::Delete { name } => MetadataChange::DeleteTopic { name },
            Self::AddPartitions { name, total } => MetadataChange::AddPartitions { name, total },
            Self::Reassign { name, partition, replicas } => MetadataChange::Reassign { name, partition, replicas },
            Self::Elect { name, partition } => MetadataChange::ElectPreferredLeader { name, partition },
        })
    }
}

impl ConfigCommand {
    fn change(self) -> Result<MetadataChange, Failure> {
        let (resource, what) = match self {
            Self::Topic { name, what } => (ConfigTarget::Topic(name), what),
            Self::Broker { id, what } => (ConfigTarget::Broker(id), what),
            Self::Default { what } => (ConfigTarget::AllBrokers, what),
        };
        Ok(match what {
            ConfigOperation::Set { values, from_file } => {
                let mut all = match from_file {
                    Some(file) => parse_properties(&file)?,
                    None => BTreeMap::new(),
                };
                all.extend(parse_secrets(values)?);
                MetadataChange::SetConfigs { resource, values: all }
            }
            ConfigOperation::Delete { keys } => {
                MetadataChange::DeleteConfigs { resource, keys: keys.into_iter().collect() }
            }
        })
    }
}

impl QuotaCommand {
    fn change(self) -> Result<MetadataChange, Failure> {
        Ok(match self {
            Self::Set { owner, values } => {
                let number = |(key, value): (String, String)| match value.parse::<f64>() {
                    Ok(number) => Ok((key, number)),
                    Err(_) => Err(Failure::usage(format!("the value of {key} is not a number"))
                        .next(format!("write {key}=NUMBER"))),
                };
                let values = parse_pairs(values, "KEY=NUMBER")?.into_iter().map(number).collect::<Result<_, _>>()?;
                MetadataChange::SetQuotas { owner: owner.owner(), values }
            }
            Self::Delete { owner, keys } => {
                MetadataChange::DeleteQuotas { owner: owner.owner(), keys: keys.into_iter().collect::<BTreeSet<_>>() }
            }
        })
    }
}

impl ScramCommand {
    fn change(self) -> Result<MetadataChange, Failure> {
        Ok(match self {
            Self::Set { user, mechanism, iterations, password_file } => {
                let text = read(&password_file)?;
                let password = text.strip_suffix('\n').unwrap_or(&text);
                let password = password.strip_suffix('\r').unwrap_or(password);
                if password.is_empty() {
                    return Err(Failure::failed(format!("{} contains no password", name_of(&password_file)))
                        .next("write the password into it, on one line"));
                }
                let mut salt = vec![0; SALT_BYTES];
                generate_bytes(&mut salt)?;
                let password = SaltedPassword::derive(mechanism, password, salt, iterations);
                MetadataChange::SetScram { user, mechanism, password }
            }
            Self::Delete { user, mechanism } => MetadataChange::DeleteScram { user, mechanism },
        })
    }
}

fn parse_secrets(typed: Vec<String>) -> Result<BTreeMap<String, Secret>, Failure> {
    Ok(parse_pairs(typed, "KEY=VALUE")?.into_iter().map(|(key, value)| (key, Secret::new(value))).collect())
}

fn parse_properties(file: &Path) -> Result<BTreeMap<String, Secret>, Failure> {
    let text = read(file)?;
    let properties = kafka_config::Properties::parse(&text).map_err(|error| {
        Failure::failed(format!("{} can't be read as properties", name_of(file)))
            .because(&error)
            .next("write KEY=VALUE on each line")
    })?;
    let value = |key: &str| Secret::new(properties.get(key).unwrap_or_default());
    Ok(properties.keys().map(|key| (key.to_owned(), value(key))).collect())
}

fn name_of(file: &Path) -> String {
    if file == Path::new("-") { "stdin".to_owned() } else { file.display().to_string() }
}

fn read(file: &Path) -> Result<String, Failure> {
    let mut text = String::new();
    let reading = if file == Path::new("-") {
        std::io::stdin().lock().take(FILE_BYTES_MAX + 1).read_to_string(&mut text)
    } else {
        fs::File::open(file).and_then(|opened| opened.take(FILE_BYTES_MAX + 1).read_to_string(&mut text))
    };
    let read = reading.map_err(|error| {
        Failure::failed(format!("{} can't be read", name_of(file))).because(&error).next("check the path")
    })?;
    if read as u64 > FILE_BYTES_MAX {
        return Err(Failure::failed(format!("{} is too long", name_of(file))).next("name the right file"));
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;
    use zk2kraft::wording::FailureText as _;

    use super::*;

    #[derive(clap::Parser)]
    struct Command {
        #[command(flatten)]
        args: ChangeArgs,
    }

    fn parse(line: &str) -> Result<ChangeArgs, clap::Error> {
        Command::try_parse_from(std::iter::once("change").chain(line.split(' '))).map(|command| command.args)
    }

    fn change(line: &str) -> MetadataChange {
        match parse(line).unwrap().what.request().unwrap() {
            ControlRequest::Change { change } => change,
            other => panic!("{other:?}"),
        }
    }

    fn map<V>(values: impl IntoIterator<Item = (&'static str, V)>) -> BTreeMap<String, V> {
        values.into_iter().map(|(key, value)| (key.to_owned(), value)).collect()
    }

    #[test]
    fn every_kind_of_change_can_be_typed() {
        let values = || map([("a", Secret::new("1=2")), ("b", Secret::new(""))]);
        let alice = QuotaOwner { user: Some(Some("alice".into())), client_id: Some(None), ip: None };
        let acl = AclBinding {
            resource_type: AclResourceType::TransactionalId,
            resource_name: "a:b".into(),
            pattern_type: AclPatternType::Prefixed,
            principal: "User:alice".into(),
            host: "*".into(),
            operation: AclOperation::DescribeConfigs,
            permission: AclPermission::Deny,
        };
        let entry =
            "--principal User:alice --operation describe-configs --resource transactional-id:a:b --prefixed --deny";
        for (line, expected) in [
            (
                "topic create t --partitions 3 --replication-factor 2 --config a=1=2 --config b=",
                MetadataChange::CreateTopic {
                    name: "t".into(),
                    partitions: 3,
                    replication_factor: 2,
                    configs: values(),
                },
            ),
            ("topic delete t", MetadataChange::DeleteTopic { name: "t".into() }),
            ("topic add-partitions t --total 7", MetadataChange::AddPartitions { name: "t".into(), total: 7 }),
            (
                "topic reassign t 2 --replicas 3,1",
                MetadataChange::Reassign { name: "t".into(), partition: 2, replicas: vec![3, 1] },
            ),
            ("topic elect t 2", MetadataChange::ElectPreferredLeader { name: "t".into(), partition: 2 }),
            (
                "config topic t set a=1=2 b=",
                MetadataChange::SetConfigs { resource: ConfigTarget::Topic("t".into()), values: values() },
            ),
            (
                "config broker 3 set a=1=2 b=",
                MetadataChange::SetConfigs { resource: ConfigTarget::Broker(3), values: values() },
            ),
            (
                "config default delete a b",
                MetadataChange::DeleteConfigs {
                    resource: ConfigTarget::AllBrokers,
                    keys: ["a".to_owned(), "b".to_owned()].into(),
                },
            ),
            (
                "quota set --user alice --client-id-default request_percentage=12.5",
                MetadataChange::SetQuotas { owner: alice.clone(), values: map([("request_percentage", 12.5)]) },
            ),
            (
                "quota delete --user alice --client-id-default x",
                MetadataChange::DeleteQuotas { owner: alice, keys: ["x".to_owned()].into() },
            ),
            (&format!("acl add {entry}"), MetadataChange::AddAcl(acl.clone())),
            (&format!("acl remove {entry}"), MetadataChange::RemoveAcl(acl)),
            (
                "scram delete alice --mechanism scram-sha-256",
                MetadataChange::DeleteScram { user: "alice".into(), mechanism: CredentialMechanism::Sha256 },
            ),
        ] {
            assert_eq!(change(line), expected, "{line}");
        }
    }

    #[test]
    fn random_changes_have_a_seed() {
        let random = parse("random --count 7 --seed 9").unwrap().what.request().unwrap();
        assert_eq!(random, ControlRequest::Random { count: 7, seed: 9 });
    }

    #[test]
    fn what_makes_no_sense_is_wrong_usage() {
        for line in [
            "topic create",
            "topic reassign t 0",
            "config default set",
            "quota set --user a --user-default k=1",
            "acl add --principal User:a --operation read --resource orders",
            "acl add --principal User:a --operation fly --resource topic:orders",
            "scram set alice",
            "scram set alice --password-file x --iterations 100",
        ] {
            assert!(parse(line).is_err(), "{line}");
        }
        for line in [
            "topic create t --config a",
            "config default set =x",
            "config topic t set a=b c",
            "quota set --user a k",
            "quota set --user a k=much",
        ] {
            let failure = parse(line).unwrap().what.request().unwrap_err();
            assert_eq!(failure.exit(), controller::failure::ExitStatus::Usage, "{line}");
        }
    }

    #[test]
    fn who_interrupts_random_changes_learns_how_many_are_left() {
        let lines = interrupted(&ControlRequest::Random { count: 100, seed: 7 }, 60).lines().join("\n");
        assert!(lines.contains("60 of 100 changes") && lines.contains("--count 40 --seed 7"), "{lines}");
        let one = change("topic delete t");
        assert!(interrupted(&ControlRequest::Change { change: one }, 0).lines().join("\n").contains("may or may not"));
    }

    #[test]
    fn secrets_come_from_files_and_stay_out_of_sight() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("f");
        fs::write(&file, "ssl.key.password=hunter2\n# comment\nother = x\n").unwrap();
        let set = change(&format!("config default set a=1 --from-file {}", file.display()));
        let MetadataChange::SetConfigs { values, .. } = &set else { panic!() };
        assert_eq!(values["ssl.key.password"].expose(), "hunter2");
        assert_eq!(values.len(), 3);
        assert!(!format!("{set:?}").contains("hunter2"));

        fs::write(&file, "pencil\n").unwrap();
        let set =
            |file: &Path| parse(&format!("scram set alice --password-file {}", file.display())).unwrap().what.request();
        let ControlRequest::Change { change: MetadataChange::SetScram { password, .. } } = set(&file).unwrap() else {
            panic!()
        };
        let ControlRequest::Change { change: MetadataChange::SetScram { password: again, .. } } = set(&file).unwrap()
        else {
            panic!()
        };
        assert_ne!(password, again, "each has a salt of its own");
        fs::write(&file, "\n").unwrap();
        assert!(set(&file).unwrap_err().to_string().contains("contains no password"));
        assert!(set(&folder.path().join("absent")).unwrap_err().to_string().contains("absent"));
    }
}
