//! The jar that has brokers repeat a request which one of Kafka's controllers got before it had loaded its ACLs.
//!
//! It has one class, which hides Kafka's of the same name if the jar is first on the class path. `kafka-run-class.sh`
//! puts the variable `CLASSPATH` there. Java ignores an entry that is missing, so the jar can be deleted at any time.
//! `build-jar.sh` rebuilds it.

use diagnostics::Failure;
use kafka_wire::client::keys::AUTHORIZER;
use launch::{UnitLine, render_unit};
use metadata_core::shell_command;

use super::ControllerHost;
use super::units::{kafka_service, locate_kafka_unit};
use crate::change::{FileRights, MachineStep};
use crate::machine::encode;

const JAR: &[u8] = include_bytes!("../../retry/retry.jar");

impl ControllerHost<'_> {
    /// `kubernetes/supervisor.sh` has this path too.
    fn locate_retry_jar(&self) -> String {
        format!("{}/zk2kraft-{}-retry.jar", self.file.controllers.directory, self.id)
    }

    fn locate_retry_drop_in(&self) -> String {
        format!("/run/systemd/system/{}.d/zk2kraft.conf", kafka_service(self.id))
    }

    /// The steps that give Kafka's controller the jar. There are none unless it needs the jar, may have it, and works
    /// with it.
    ///
    /// # Errors
    /// The machine can't be reached.
    pub(crate) async fn plan_retry_jar(&self) -> Result<Vec<MachineStep>, Failure> {
        if self.file.brokers.forbid_agent || self.read_kafka_draft().await?.get(AUTHORIZER).is_none_or(str::is_empty) {
            return Ok(Vec::new());
        }

        // A vendor's build may have signed jars, and Java would then refuse our class and stop the controller.
        let release = self.find_release().await?;
        let trial = shell_command!("try_retry_jar {}", encode(JAR));
        let output = self.call_tool("try the retry jar with the new release", release.java_home(), trial).await?;
        let answer = output.text("retry-answer");
        if !answer.lines().any(|line| line == "NOT_CONTROLLER") {
            tracing::warn!(
                host = self.host(),
                ?answer,
                "the retry jar does not work with this release, so admin requests may fail while Kafka's controller starts"
            );
            return Ok(Vec::new());
        }
        Ok(self.install_retry_jar())
    }

    fn install_retry_jar(&self) -> Vec<MachineStep> {
        let jar = self.locate_retry_jar();
        let mut steps = vec![MachineStep::write(&jar, FileRights::of_root("644"), JAR)];
        if self.uses_systemd() {
            let service = [UnitLine::new("Environment", format!("CLASSPATH={jar}"))];
            let text = render_unit(&[("Service", &service)]);
            // The drop-in would replace the class path in a unit of the operator's own.
            let has_no_class_path = shell_command!("! grep -rqs CLASSPATH {0} {0}.d", locate_kafka_unit(self.id));
            let drop_in = MachineStep::write(self.locate_retry_drop_in(), FileRights::of_root("644"), text);
            steps.push(drop_in.only_if(has_no_class_path));
        }
        steps
    }

    /// The operator's command that starts Kafka's controller, with the jar in its environment if that is installed.
    pub(super) fn offer_retry_jar(&self, command: &str) -> String {
        let export = shell_command!(
            "[ ! -f {0} ] || export CLASSPATH={0}\"${{CLASSPATH:+:$CLASSPATH}}\"",
            self.locate_retry_jar()
        );
        format!("{export}; {command}")
    }

    /// A reload of systemd must follow these steps.
    pub(super) fn remove_retry_jar(&self) -> Vec<MachineStep> {
        let mut steps = vec![MachineStep::remove(self.locate_retry_jar())];
        if self.uses_systemd() {
            steps.push(MachineStep::remove(self.locate_retry_drop_in()));
        }
        steps
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;
    use crate::hosts::controller::on_files::plant;

    #[test]
    fn the_operators_command_gets_an_installed_jar_ahead_of_its_own_class_path() {
        for (is_installed, own, expected) in
            [(true, "", "JAR"), (true, "/a.jar", "JAR:/a.jar"), (false, "/a.jar", "/a.jar"), (false, "", "")]
        {
            let root = tempfile::tempdir().unwrap();
            let name = if is_installed { "etc/zk2kraft-3000-retry.jar" } else { "etc/another" };
            let file = plant(root.path(), &[(name, "")]);
            let host = ControllerHost::list_all(&file).unwrap().remove(0);
            let command = host.offer_retry_jar("printenv CLASSPATH");
            let output = Command::new("sh").args(["-c", &command]).env("CLASSPATH", own).output().unwrap();
            let class_path = String::from_utf8(output.stdout).unwrap();
            assert_eq!(class_path.trim(), expected.replace("JAR", &host.locate_retry_jar()));
        }
    }

    #[tokio::test]
    async fn the_jar_is_installed_only_if_it_is_needed_allowed_and_works() {
        let with_authorizer = "authorizer.class.name=a.B";
        for (draft, is_forbidden, java, expected) in [
            (with_authorizer, false, "echo NOT_CONTROLLER", true),
            (with_authorizer, false, "echo UNKNOWN_SERVER_ERROR", false),
            (with_authorizer, false, "exit 1", false),
            (with_authorizer, true, "echo NOT_CONTROLLER", false),
            ("authorizer.class.name=", false, "echo NOT_CONTROLLER", false),
            ("", false, "echo NOT_CONTROLLER", false),
        ] {
            let root = tempfile::tempdir().unwrap();
            let mut file = plant(root.path(), &[("3000/kafka.properties", draft)]);
            let lay_out = format!(
                "mkdir -p jdk/bin kafka/bin kafka/libs && echo 'JAVA_VERSION=\"17\"' >jdk/release && \
                 touch kafka/libs/kafka_2.13-4.4.0.jar kafka/libs/kafka-clients-4.4.0.jar && \
                 for name in jdk/bin/java kafka/bin/kafka-server-start.sh kafka/bin/kafka-storage.sh; do \
                 printf '#!/bin/sh\\n{java}\\n' >$name && chmod 755 $name; done"
            );
            assert!(Command::new("sh").args(["-ec", &lay_out]).current_dir(root.path()).status().unwrap().success());
            file.brokers.release = root.path().join("kafka").display().to_string();
            file.brokers.java = Some(root.path().join("jdk").display().to_string());
            file.brokers.forbid_agent = is_forbidden;
            let host = ControllerHost::list_all(&file).unwrap().remove(0);
            let steps = host.plan_retry_jar().await.unwrap();
            assert_eq!(!steps.is_empty(), expected, "{draft}, {is_forbidden}, {java}");
        }
    }
}
