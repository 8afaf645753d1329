//! A smoke test of Kafka's controller with an authorizer or a principal builder that is not Kafka's own.
//!
//! Such classes have only ever run in brokers, and have never seen the user of the controllers' listener. If they
//! refused that user after the hand-over, the cluster would have no controller.

use checks::MachineFault;
use kafka_config::cluster_settings::SUPER_USERS;
use kafka_config::controller_config::keys;
use kafka_config::kraft_mode::{PASSWORD_PLACEHOLDER, PROTOCOL_MAP, is_kafka_setting};
use kafka_config::{Properties, SecurityProtocol, is_secret, jaas};
use kafka_wire::client::BrokerSettings;
use kafka_wire::settings::ListenerSettings;
use metadata_core::foreign_text::ShellCommand;
use metadata_core::shell_command;

use crate::machine::{ScriptOutput, encode};

/// A smoke test with the file of Kafka's controller.
pub(super) struct PluginSmokeTest<'a> {
    file: &'a Properties,
    listener: &'a str,
    login: ListenerSettings,
}

impl<'a> PluginSmokeTest<'a> {
    /// `None` if the file has neither a custom authorizer nor a custom principal builder.
    pub(super) fn of(file: &'a Properties) -> Option<Self> {
        let settings = BrokerSettings::of(file.iter());
        let listener = file.get(keys::LISTENER_NAMES)?;
        if settings.custom_authorizer().is_none() && settings.custom_builder_at(listener).is_none() {
            return None;
        }
        Some(Self { file, listener, login: ListenerSettings::read(file, listener).unwrap_or_default() })
    }

    /// The file for a second smoke test, without `super.users`, because an authorizer may let a super user pass without
    /// running most of its code. `None` if there is no custom authorizer, or no super user.
    pub(super) fn without_super_users(&self) -> Option<Properties> {
        let has_custom_authorizer = BrokerSettings::of(self.file.iter()).custom_authorizer().is_some();
        if !has_custom_authorizer || self.file.get(SUPER_USERS).is_none() {
            return None;
        }
        let mut file = self.file.clone();
        file.remove(SUPER_USERS);
        Some(file)
    }

    /// The command that runs the smoke test. It uses no TLS, because the certificates may not be on the machine yet.
    ///
    /// # Errors
    /// The controllers log in with a keytab or a certificate, which may not be there either.
    pub(super) fn command(&self) -> Result<ShellCommand, MachineFault> {
        let sasl = self.login.users.is_some();
        if !sasl && BrokerSettings::of(self.file.iter()).has_login_at(self.listener) {
            let what = "whether the authorizer and the principal builder accept the user of Kafka's controllers";
            return Err(MachineFault::NotChecked(what.to_owned()));
        }
        let protocols = format!("{}:{}", self.listener, SecurityProtocol { tls: false, sasl });
        let file = self.replace_own_secrets().with(PROTOCOL_MAP, protocols);
        Ok(shell_command!("try_kafka_controller {} {}", encode(file.text()), self.listener))
    }

    /// The file with placeholders for the controllers' passwords and keys. The plug-ins keep their own secrets, because
    /// they can't be tested without them.
    fn replace_own_secrets(&self) -> Properties {
        let mut file = self.file.clone();
        for (key, value) in self.file.iter() {
            if key.ends_with("sasl.jaas.config")
                && let Ok(mut module) = jaas::parse(value)
            {
                let is_password = |option: &str| option == "password" || option.starts_with(jaas::USER_OPTION_PREFIX);
                for (_, password) in module.options.iter_mut().filter(|(option, _)| is_password(option)) {
                    PASSWORD_PLACEHOLDER.clone_into(password);
                }
                file.set(key, module.text());
            } else if is_secret(key) && is_kafka_setting(key) {
                file.set(key, PASSWORD_PLACEHOLDER);
            }
        }
        file
    }

    pub(super) fn assess(&self, output: &ScriptOutput) -> Option<MachineFault> {
        if let Some(fault) = find_broken_plugin(output) {
            return Some(fault);
        }
        if output.has("registered") {
            return None;
        }
        Some(MachineFault::PluginTestFailed {
            user: self.login.login.clone().unwrap_or_else(|| "ANONYMOUS".to_owned()),
            why: find_reason(&output.text("errors")).to_owned(),
        })
    }
}

/// Finds a `java.lang.*Error` in the output. Java only looks for a library when it is first used, so a class that loads
/// may still lack one.
pub(super) fn find_broken_plugin(output: &ScriptOutput) -> Option<MachineFault> {
    let errors = output.text("errors");
    let mut errors = errors.lines().filter_map(|line| line.get(line.find("java.lang.")?..));
    let error = errors.find(|error| error.split(':').next().is_some_and(|class| class.ends_with("Error")))?;
    Some(MachineFault::PluginBroken(error.to_owned()))
}

/// Why the controller did not register: the deepest cause, or else the first exception. Later ones are about the
/// shutdown.
fn find_reason(errors: &str) -> &str {
    if errors.contains("ClusterAuthorizationException") {
        return "it was refused ClusterAction on the cluster";
    }
    let cause = errors.lines().filter_map(|line| line.strip_prefix("Caused by: ")).next_back();
    cause.or_else(|| errors.lines().next()).unwrap_or("it has not registered itself within a minute")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_custom_classes_are_tried_and_a_login_that_can_not_be_is_reported() {
        let mtls = "listener.security.protocol.map=C:SSL\nssl.client.auth=required\n";
        for (lines, expected) in [
            ("authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", None),
            ("authorizer.class.name=a.B", Some(true)),
            (&format!("{mtls}principal.builder.class=a.B"), Some(false)),
        ] {
            let file = Properties::parse(&format!("controller.listener.names=C\n{lines}")).unwrap();
            assert_eq!(PluginSmokeTest::of(&file).map(|test| test.command().is_ok()), expected, "{lines}");
        }
    }
}
