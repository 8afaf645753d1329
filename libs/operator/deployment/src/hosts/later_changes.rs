//! Checks what operators have changed on a broker's machine since the migration, and how that affects the broker's next
//! start.

use diagnostics::Failure;
use kafka_config::cluster_settings::{ClusterSettings, SettingOwner, role_of};
use kafka_config::kraft_mode::find_refusals;
use kafka_config::{Properties, list_variables};
use kafka_wire::client::keys::AUTHORIZER;
use metadata_core::message_code::MessageCode;
use rollout::broker_file::ConfigFile;
use rollout::port::UnusedFile;

use super::inspection::validate_config_command;
use super::{BrokerHost, BrokerPlace, ControllerHost, locate_starter};
use crate::machine::ScriptOutput;
use crate::restart::parse_storage_tool_output;
use crate::setup::FILE_NAME;

const RUNBOOK: &str = "installation/README.md";

impl BrokerHost<'_> {
    /// Why the release refuses these settings, if it does.
    async fn ask_release(&self, settings: &Properties) -> Result<Option<String>, Failure> {
        // Kafka's storage tool would need the broker's environment variables, so our own rules are used instead.
        if !list_variables(settings).is_empty() {
            return Ok(find_refusals(settings).into_iter().next());
        }
        let output = self.call("have the release read the broker's file", validate_config_command(settings)).await?;
        parse_storage_tool_output(&output.text("kafka")).map_err(|why| Failure::failed(why.to_string()))
    }
}

impl BrokerPlace<'_> {
    /// Why the broker would not start with `file`, if it would not.
    async fn try_next_start(&self, file: &ConfigFile) -> Result<Option<String>, Failure> {
        if !file.is_for_kraft_mode() {
            return Ok(Some("it has no process.roles, so a template for ZooKeeper may have written it".to_owned()));
        }
        let host = BrokerHost::read(self.file, self.id).await?;
        if let Some(refusal) = host.ask_release(&file.parse()?).await? {
            return Ok(Some(refusal));
        }
        let listed = host.list_log_directories().await?;
        let unformatted = listed.iter().find(|dir| dir.properties.is_none());
        Ok(unformatted.map(|dir| format!("its log directory {} is not formatted", dir.path.display())))
    }

    /// Why the broker may not start with `file`, if it has not been started with that file yet. `output` is from
    /// `read_state`.
    pub(super) async fn judge_next_start(&self, output: &ScriptOutput, file: &ConfigFile) -> Option<Failure> {
        if !output.has("untried-file") {
            return None;
        }
        let id = self.id;
        let location = self.locate_kraft_file();
        match self.try_next_start(file).await {
            Ok(None) => None,
            Ok(Some(why)) => Some(
                Failure::blocked(format!("broker {id} would not start with {location}"))
                    .why(why)
                    .with_code(MessageCode::StartRefused.about(id))
                    .next(format!("correct that before its next restart, as in {RUNBOOK}")),
            ),
            Err(failure) => Some(
                Failure::failed(format!("it is not known whether broker {id} would start with {location}"))
                    .why(failure.to_string())
                    .next(format!("if you have upgraded Kafka, correct brokers.release in {FILE_NAME}")),
            ),
        }
    }

    fn locate_kraft_file(&self) -> String {
        format!("{}:{}", self.machine.host, self.file.brokers.kraft_config_of(self.id))
    }

    /// The configuration of the first controller that can be read. Errors are ignored here, because they are reported
    /// elsewhere.
    async fn read_controller_file(&self) -> Option<Properties> {
        for controller in ControllerHost::list_all(self.file).ok()? {
            if let Ok(settings) = controller.read_kafka_file().await {
                return Some(settings);
            }
        }
        None
    }

    async fn judge_controller_settings(&self, old: &Properties, new: &Properties) -> Option<Failure> {
        let edited = list_edits_for_controllers(old, new);
        if edited.is_empty() {
            return None;
        }
        let differences = describe_differences(&edited, new, &self.read_controller_file().await?);
        if differences.is_empty() {
            return None;
        }
        let location = self.locate_kraft_file();
        Some(
            Failure::blocked(format!("{location} has different values than the controllers' files, and only the controllers' values take effect"))
                .why(differences.join("; "))
                .with_code(MessageCode::EditIgnored)
                .next(format!("change them there too, as in {RUNBOOK}")),
        )
    }

    /// Finds a change by the operator that has no effect. `output` is from `read_state`, `file` is the broker's
    /// configuration, and `old` is the one that it had in ZooKeeper mode.
    pub(super) async fn find_ignored_change(
        &self,
        output: &ScriptOutput,
        file: &ConfigFile,
        old: Option<&UnusedFile>,
    ) -> Option<Failure> {
        if !output.has("migrated") {
            return None;
        }
        if output.has("moved-link") {
            let id = self.id;
            let host = &self.machine.host;
            let moved = output.text("moved-link");
            let starter = locate_starter(self.file, id);
            return Some(
                Failure::blocked(format!("on {host} {moved}, but broker {id} runs the release that {starter} names"))
                    .with_code(MessageCode::EditIgnored)
                    .next(format!("upgrade Kafka as in {RUNBOOK}")),
            );
        }
        let old = old.and_then(|unused| unused.file.parse().ok()).unwrap_or_default();
        self.judge_controller_settings(&old, &file.parse().ok()?).await
    }
}

/// The settings that only take effect on the controllers, and whose value in `new` differs from that in `old`.
fn list_edits_for_controllers<'a>(old: &Properties, new: &'a Properties) -> Vec<&'a str> {
    let is_for_controllers = |key: &str| role_of(key) == Some(SettingOwner::Controller);
    new.keys().filter(|key| is_for_controllers(key) && *key != AUTHORIZER && old.get(key) != new.get(key)).collect()
}

/// Describes each of `keys` whose effective value differs between the broker's file and the controller's.
fn describe_differences(keys: &[&str], broker: &Properties, controller: &Properties) -> Vec<String> {
    let of_broker = ClusterSettings::of_file(broker.iter()).summary();
    let of_controller = ClusterSettings::of_file(controller.iter()).summary();
    let mut differences = Vec::new();
    for key in keys {
        let here = of_broker.get(*key).map_or("the default", String::as_str);
        let there = of_controller.get(*key).map_or("the default", String::as_str);
        if here != there {
            differences.push(format!("{key} is {here} here, and {there} there"));
        }
    }
    differences
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_edit_by_which_the_controllers_would_decide_is_compared_with_them() {
        let old = Properties::parse("num.partitions=1\ndelete.topic.enable=true\nauthorizer.class.name=A").unwrap();
        let new = old.clone().with("num.partitions", 6).with("num.io.threads", 2).with(AUTHORIZER, "B");
        assert_eq!(list_edits_for_controllers(&old, &new), ["num.partitions"]);
    }

    #[test]
    fn a_value_is_compared_as_kafka_reads_it() {
        let broker = Properties::parse("delete.topic.enable=True\nnum.partitions=6").unwrap();
        let differences = describe_differences(&["delete.topic.enable", "num.partitions"], &broker, &Properties::new());
        assert_eq!(differences, ["num.partitions is 6 here, and the default there"]);
    }
}
