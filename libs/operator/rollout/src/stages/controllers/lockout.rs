//! Checks whether new settings for the controllers would lock out brokers that already log in to them. It does no IO.

use std::collections::{BTreeMap, BTreeSet};

use control_protocol::RegisteredMode;
use diagnostics::Failure;
use kafka_config::controller_config::keys;
use kafka_config::kraft_mode::{CLIENT_AUTH, PROTOCOL_MAP, in_kraft_mode};
use kafka_config::{Properties, SecurityProtocol, jaas};
use metadata_core::id::NodeId;

use crate::ClusterSurvey;
use crate::config_file::ConfigFile;
use crate::port::{BrokerState, OutdatedFiles};
use crate::wording::name_brokers_with_verb;

const PLAIN_LOGIN: &str = "plain.sasl.jaas.config";
const MECHANISM: &str = "sasl.mechanism.controller.protocol";

/// What a controller's file demands of brokers. It has no `Debug`, because it contains passwords.
struct ControllerListener {
    protocol: SecurityProtocol,
    /// The controllers' addresses, and every setting that applies to this listener, except for its users.
    settings: BTreeMap<String, String>,
    /// The password of each user.
    passwords: BTreeMap<String, String>,
    /// `None` without an authorizer.
    super_users: Option<BTreeSet<String>>,
}

impl ControllerListener {
    fn of(file: &Properties) -> Self {
        let name = file.get(keys::LISTENER_NAMES).unwrap_or_default();
        let prefix = format!("listener.name.{}.", name.to_lowercase());
        let protocol = SecurityProtocol::in_map(file.get(PROTOCOL_MAP), name).ok().flatten();
        let protocol = protocol.unwrap_or(SecurityProtocol::PLAINTEXT);

        let mut general = vec![keys::VOTERS, MECHANISM];
        // With SASL, Kafka ignores the general `ssl.client.auth`, and only the listener's own key counts (KIP-684).
        if protocol.tls && !protocol.sasl {
            general.extend([CLIENT_AUTH, "ssl.principal.mapping.rules"]);
        }
        if file.get_for_listener(name, "gssapi.sasl.jaas.config").is_some() {
            general.extend(["sasl.kerberos.service.name", "sasl.kerberos.principal.to.local.rules"]);
        }
        let mut settings = BTreeMap::new();
        for (key, value) in file.iter() {
            if key.starts_with(&prefix) || general.contains(&key) {
                settings.insert(key.to_owned(), value.trim().to_owned());
            }
        }

        let mut passwords = BTreeMap::new();
        // If the JAAS entry can't be parsed, it stays among the settings, so that any change of it counts.
        if let Some(options) = read_plain_login(file) {
            settings.remove(&format!("{prefix}{PLAIN_LOGIN}"));
            for (option, password) in options {
                if let Some(user) = option.strip_prefix(jaas::USER_OPTION_PREFIX) {
                    passwords.insert(user.to_owned(), password);
                }
            }
        }

        let has_authorizer = file.get("authorizer.class.name").is_some_and(|class| !class.trim().is_empty());
        let super_users = file.get("super.users").unwrap_or_default().split(';').map(|user| user.trim().to_owned());
        let super_users = if has_authorizer { Some(super_users.collect()) } else { None };
        Self { protocol, settings, passwords, super_users }
    }

    fn allows_everything_to(&self, principal: &str) -> bool {
        self.super_users.as_ref().is_none_or(|users| users.contains(principal))
    }

    /// What would change for a broker with this login, in sentences without secrets. If the login is not known, the
    /// broker may be any user.
    fn list_changes(&self, new: &Self, login: Option<&BrokerLogin>) -> Vec<String> {
        let mut changes = Vec::new();
        if self.protocol != new.protocol {
            changes.push(format!("the protocol would change from {} to {}", self.protocol, new.protocol));
        }
        for key in BTreeSet::from_iter(self.settings.keys().chain(new.settings.keys())) {
            if self.settings.get(key) != new.settings.get(key) {
                changes.push(format!("{key} would change"));
            }
        }

        for (user, password) in &self.passwords {
            let is_used = login.is_none_or(|login| login.user == *user && login.password == *password);
            match new.passwords.get(user) {
                None if is_used => changes.push(format!("the user {user} would be removed")),
                Some(other) if is_used && other != password => {
                    changes.push(format!("the password of the user {user} would change"));
                }
                _ => {}
            }
        }

        let principals = match login {
            Some(login) => BTreeSet::from([format!("User:{}", login.user)]),
            None => self.super_users.clone().unwrap_or_default(),
        };
        for principal in principals {
            if self.allows_everything_to(&principal) && !new.allows_everything_to(&principal) {
                changes.push(format!("super.users would lack {principal}"));
            }
        }
        changes
    }
}

/// How a broker logs in at the controllers with PLAIN.
struct BrokerLogin {
    user: String,
    password: String,
}

impl BrokerLogin {
    /// Reads the login from a broker's file. Returns `None` if the broker does not use PLAIN, or takes its login from
    /// another file.
    fn of(file: &ConfigFile) -> Option<Self> {
        let file = file.parse().ok()?;
        let mut options = read_plain_login(&file)?;
        Some(Self { user: options.remove("username")?, password: options.remove("password")? })
    }
}

/// The options of the JAAS module for PLAIN at the controllers' listener, from the file of a broker or of a controller.
fn read_plain_login(file: &Properties) -> Option<BTreeMap<String, String>> {
    let key = format!("listener.name.{}.{PLAIN_LOGIN}", file.get(keys::LISTENER_NAMES)?.trim().to_lowercase());
    Some(jaas::parse(file.get_resolved(&key).ok()??).ok()?.options)
}

/// Each login that a broker may be using at the controllers, with the broker's id.
fn list_logins(survey: &ClusterSurvey) -> Vec<(NodeId, Option<BrokerLogin>)> {
    let mut logins = Vec::new();
    for (id, state) in &survey.brokers {
        let Ok(state) = state else {
            let may_be_migrated = match &survey.modes {
                Some(Ok(modes)) => modes.get(*id).is_some_and(RegisteredMode::is_migrated),
                _ => survey.has_migration() != Ok(false),
            };
            if may_be_migrated || survey.route.uses_migration_mode {
                logins.push((*id, None));
            }
            continue;
        };
        // An edit of its file takes effect only at a restart, so the file that we have written counts too.
        for file in [&state.file].into_iter().chain(&state.kraft_file) {
            if file.is_for_kraft_mode() || file.has_migration_settings() {
                logins.push((*id, BrokerLogin::of(file)));
            }
        }
    }
    logins
}

/// Converts a migrated broker's old file again, for controllers with the settings `new`, and describes each setting for
/// the controllers' listener that would differ from what we wrote. The broker's login is ignored, because any of the
/// controllers' users will do. So are the values that come from the broker's own old file.
fn list_needed_changes(id: NodeId, state: &BrokerState, new: &Properties) -> Option<Vec<String>> {
    let old = state.zookeeper_file.as_ref()?.parse().ok()?;
    let written = state.kraft_file.as_ref()?.parse().ok()?;
    let needed = match in_kraft_mode(id, &old.clone().into(), new) {
        Ok(needed) => needed,
        Err(error) => return Some(vec![format!("its file could no longer be made: {error}")]),
    };
    let listener = needed.get(keys::LISTENER_NAMES)?;
    let prefix = format!("listener.name.{}.", listener.to_lowercase());

    let mut changes = Vec::new();
    for (key, value) in needed.iter() {
        let is_about_controllers = key.starts_with(&prefix) || [keys::VOTERS, MECHANISM].contains(&key);
        let is_from_old_file = key.starts_with(&prefix) && old.iter().any(|(_, old_value)| old_value == value);
        let is_login = key.ends_with("sasl.jaas.config");
        let is_needed = is_about_controllers && !is_from_old_file && !is_login;
        if is_needed && written.get(key) != Some(value) {
            changes.push(format!("brokers would need another {key}"));
        }
    }

    let find_protocol = |file: &Properties| SecurityProtocol::in_map(file.get(PROTOCOL_MAP), listener).ok();
    if find_protocol(&needed) != find_protocol(&written) {
        changes.push(format!("brokers would need another protocol for {listener}"));
    }
    Some(changes)
}

/// How the new files of one controller would lock brokers out: each change, with the broker that it affects.
fn list_lockouts(
    survey: &ClusterSurvey,
    logins: &[(NodeId, Option<BrokerLogin>)],
    files: &OutdatedFiles,
) -> Vec<(NodeId, String)> {
    let Some(installed_settings) = &files.installed_settings else { return Vec::new() };
    let installed = ControllerListener::of(installed_settings);
    let new = ControllerListener::of(&files.new_settings);

    let mut lockouts = Vec::new();
    for (id, login) in logins {
        for change in installed.list_changes(&new, login.as_ref()) {
            lockouts.push((*id, change));
        }
    }
    if files.replaces_settings
        && let Some(settings) = &files.settings_for_brokers
    {
        for (id, state) in survey.seen_brokers() {
            for change in list_needed_changes(id, state, settings).unwrap_or_default() {
                lockouts.push((id, change));
            }
        }
    }
    lockouts
}

/// Refuses settings that would lock out brokers which depend on the controllers. A change to only a minority of the
/// controllers is allowed, because it is their present settings that are wrong.
pub(super) fn refuse_lockout(survey: &ClusterSurvey, outdated: &[OutdatedFiles]) -> Result<(), Failure> {
    let logins = list_logins(survey);
    let mut changes = BTreeSet::new();
    let mut brokers = BTreeSet::new();
    let mut changed_controllers = 0;
    for files in outdated {
        let lockouts = list_lockouts(survey, &logins, files);
        if !lockouts.is_empty() {
            changed_controllers += 1;
        }
        for (id, change) in lockouts {
            brokers.insert(id);
            changes.insert(change);
        }
    }

    if 2 * changed_controllers <= outdated.len() {
        return Ok(());
    }
    let brokers = Vec::from_iter(brokers);
    Err(Failure::blocked("this folder could lock brokers out of the controllers, so no file was replaced")
        .why(format!("{} set up for the controllers' listener as it is now", name_brokers_with_verb(&brokers)))
        .whys(changes)
        .next("undo that change in zk2kraft.toml or secrets/controllers.properties; or run `zk2kraft init` as at first, in an empty folder: it rebuilds the folder from the controllers' machines")
        .next("make the change after the migration, or after `zk2kraft rollback`")
        .field("locked_out", &brokers))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::port::BrokerState;
    use crate::survey::tests::{copy, survey};

    const CONTROLLER: &str = "controller.listener.names=CTRL\ncontroller.quorum.voters=3000@c:9093\n\
        listener.security.protocol.map=CTRL:SASL_SSL,IN:SSL\nauthorizer.class.name=A\nsuper.users=User:c;User:b\n\
        listener.name.ctrl.sasl.enabled.mechanisms=PLAIN\nlistener.name.ctrl.plain.sasl.jaas.config=\
        M required username=\"c\" password=\"hunter1\" user_c=\"hunter1\" user_b=\"hunter2\";\nnum.partitions=1\n";
    const BROKER: &str = "process.roles=broker\ncontroller.listener.names=CONTROLLER\n\
        listener.name.controller.plain.sasl.jaas.config=M required username=\"b\" password=\"hunter2\";\n";

    fn with_file(text: &str) -> Result<BrokerState, Failure> {
        Ok(BrokerState { file: ConfigFile::new(text), ..BrokerState::default() })
    }

    /// Whether the change is refused, with broker 1 in KRaft mode and broker 2 on ZooKeeper.
    fn is_refused(broker: (i32, Result<BrokerState, Failure>), installed: [&str; 3], new: &str) -> bool {
        let survey = ClusterSurvey {
            brokers: [(NodeId(broker.0), broker.1)].into(),
            ..survey("LFF", |status| copy(status, &[1], &[2]))
        };
        let outdated = installed.map(|text| OutdatedFiles {
            installed_settings: (!text.is_empty()).then(|| Properties::parse(text).unwrap()),
            new_settings: Properties::parse(new).unwrap(),
            ..OutdatedFiles::default()
        });
        let result = refuse_lockout(&survey, &outdated);
        assert!(!format!("{result:?}").contains("hunter"), "{result:?}");
        result.is_err()
    }

    #[test]
    fn a_brokers_file_is_made_again_from_the_new_folder_and_compared() {
        let authority = "listener.name.ctrl.ssl.truststore.certificates=ONE\n";
        let installed = Properties::parse(&format!("{CONTROLLER}{authority}")).unwrap();
        let old = "broker.id=1\nlisteners=PLAINTEXT://:1";
        let written = in_kraft_mode(NodeId(1), &Properties::parse(old).unwrap().into(), &installed).unwrap();
        let state = BrokerState {
            zookeeper_file: Some(ConfigFile::new(old)),
            kraft_file: Some(ConfigFile::new(written.text())),
            ..BrokerState::default()
        };
        for (from, to, expected) in [
            ("num.partitions=1", "num.partitions=2", 0),
            (" user_b", " user_a=\"hunter3\" user_b", 0),
            ("=ONE", "=ANOTHER", 1),
            ("c:9093", "c:9094", 1),
            ("CTRL:SASL_SSL", "CTRL:SASL_PLAINTEXT", 1),
        ] {
            let new = Properties::parse(&format!("{CONTROLLER}{authority}").replace(from, to)).unwrap();
            assert_eq!(list_needed_changes(NodeId(1), &state, &new).unwrap().len(), expected, "{to}");
        }
    }

    #[test]
    fn what_a_migrated_broker_relies_on_cannot_change() {
        for (old, new, harms_user_b, harms_another_user) in [
            ("hunter2", "hunter3", true, true),
            (" user_b=\"hunter2\"", "", true, true),
            (";User:b", "", true, true),
            ("CTRL:SASL_SSL", "CTRL:SASL_PLAINTEXT", true, true),
            ("=PLAIN", "=GSSAPI", true, true),
            ("names=CTRL", "names=OTHER", true, true),
            ("c:9093", "c:9094", true, true),
            ("num.partitions=1", "listener.name.ctrl.gssapi.sasl.jaas.config=hunter4", true, true),
            ("num.partitions=1", "listener.name.ctrl.ssl.client.auth=required", true, true),
            ("\"hunter2\"", "\"${file:/f:hunter}\"", true, true),
            ("hunter1", "hunter3", false, true),
            ("User:c;", "", false, true),
            (" user_b", " user_a=\"hunter3\" user_b", false, false),
            ("User:b", "User:b;User:a", false, false),
            ("IN:SSL", "IN:SASL_SSL", false, false),
            ("num.partitions=1", "ssl.client.auth=required", false, false),
            ("num.partitions=1", "num.partitions=2", false, false),
        ] {
            let changed = CONTROLLER.replace(old, new);
            let unseen = || Err(Failure::failed("no route"));
            for (what, broker, expected) in [
                ("migrated", (1, with_file(BROKER)), harms_user_b),
                (
                    "in migration mode",
                    (2, with_file(&BROKER.replace("process.roles=broker", "zookeeper.metadata.migration.enable=true"))),
                    harms_user_b,
                ),
                (
                    "with its password elsewhere",
                    (1, with_file(&BROKER.replace("hunter2", "${file:/f:k}"))),
                    harms_another_user,
                ),
                ("migrated and unseen", (1, unseen()), harms_another_user),
                ("on ZooKeeper", (2, with_file("broker.id=2")), false),
                ("on ZooKeeper and unseen", (2, unseen()), false),
            ] {
                assert_eq!(is_refused(broker, [CONTROLLER; 3], &changed), expected, "{what}: {old} to {new}");
            }
        }
    }

    #[test]
    fn an_edit_of_the_brokers_file_does_not_show_that_its_process_has_the_new_password() {
        let edited = BrokerState {
            file: ConfigFile::new(BROKER.replace("hunter2", "hunter3")),
            kraft_file: Some(ConfigFile::new(BROKER)),
            ..BrokerState::default()
        };
        assert!(is_refused((1, Ok(edited)), [CONTROLLER; 3], &CONTROLLER.replace("hunter2", "hunter3")));
    }

    #[test]
    fn controllers_that_are_wrong_can_be_repaired() {
        let wrong_password = CONTROLLER.replace("hunter2", "hunter3");
        let wrong_protocol = CONTROLLER.replace("CTRL:SASL_SSL", "CTRL:SSL");
        let broker = || (1, with_file(BROKER));
        assert!(!is_refused(broker(), [&wrong_password; 3].map(String::as_str), CONTROLLER));
        assert!(!is_refused(broker(), [&wrong_protocol, CONTROLLER, ""], CONTROLLER));
        assert!(is_refused(broker(), [CONTROLLER, CONTROLLER, ""], &wrong_password));
    }
}
