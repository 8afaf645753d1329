//! What a team has changed on a broker's machine since the end of the migration, and what its next start will make of that.

use diagnostics::Failure;
use kafka_config::cluster_settings::{SettingOwner, role_of};
use kafka_config::definitions::ConfigDefs;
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
        // The tool would need the broker's variables.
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
        let empty = listed.iter().find(|it| it.properties.is_none());
        Ok(empty.map(|it| format!("its log directory {} is not formatted", it.path.display())))
    }

    async fn judge_next_start(&self, file: &ConfigFile, location: &str) -> Option<Failure> {
        let id = self.id;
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

    /// The screen names a controller that can't be read.
    async fn judge_controller_settings(&self, old: &Properties, new: &Properties, location: &str) -> Option<Failure> {
        let mut edited = list_edits_for_controllers(old, new);
        if edited.is_empty() {
            return None;
        }
        for controller in ControllerHost::list_all(self.file).ok()? {
            if let Ok(theirs) = controller.read_kafka_file().await {
                edited.retain(|key| theirs.get(key).or_else(|| find_default(key)) != new.get(key).map(str::trim));
                if edited.is_empty() {
                    return None;
                }
                let keys = edited.join(", ");
                let ignored = Failure::blocked(format!(
                    "{location} has other values than the controllers, which decide by theirs: {keys}"
                ));
                return Some(
                    ignored.with_code(MessageCode::EditIgnored).next(format!("change them there too, as in {RUNBOOK}")),
                );
            }
        }
        None
    }

    /// `output` is that of `read_state`, `file` the broker's, and `old` the one that it had on ZooKeeper.
    pub(super) async fn judge_later_changes(
        &self,
        output: &ScriptOutput,
        file: &ConfigFile,
        old: Option<&UnusedFile>,
    ) -> Option<Failure> {
        if !output.has("migrated") {
            return None;
        }
        let id = self.id;
        let host = &self.machine.host;
        let location = format!("{host}:{}", self.file.brokers.kraft_config_of(id));
        if output.has("untried-file")
            && let Some(refusal) = self.judge_next_start(file, &location).await
        {
            return Some(refusal);
        }
        if output.has("moved-link") {
            let starter = locate_starter(self.file, id);
            let ignored = format!(
                "on {host} {}, but broker {id} runs the release that {starter} names",
                output.text("moved-link")
            );
            return Some(
                Failure::blocked(ignored)
                    .with_code(MessageCode::EditIgnored)
                    .next(format!("upgrade Kafka as in {RUNBOOK}")),
            );
        }
        let old = old.and_then(|it| it.file.parse().ok()).unwrap_or_default();
        self.judge_controller_settings(&old, &file.parse().ok()?, &location).await
    }
}

fn find_default(key: &str) -> Option<&'static str> {
    ConfigDefs::broker().resolve_name(key)?.default
}

/// The settings by which the controllers decide, and which `new` has with another value than `old`.
fn list_edits_for_controllers<'a>(old: &Properties, new: &'a Properties) -> Vec<&'a str> {
    let is_for_controllers = |key: &str| role_of(key) == Some(SettingOwner::Controller);
    new.keys().filter(|key| is_for_controllers(key) && *key != AUTHORIZER && old.get(key) != new.get(key)).collect()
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
}
