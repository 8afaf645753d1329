//! Makes the configuration with which a broker starts in KRaft mode, and looks for everything that would keep it from
//! starting.

use std::path::Path;

use ::checks::Code;
use controller::failure::{Failure, refuse};
use controller::roll::RestartBaseline;
use kafka_config::kraft_mode::{allowed_urls_option, find_refusals, in_kraft_mode};
use kafka_config::{BrokerConfig, BrokerRelease, Properties};
use metadata_core::id::NodeId;
use store_kraft::log::BrokerDir;

use super::checks::{
    check_disks_ready, check_restart, check_started_with_file, check_topic_ids, config_rejected_failure, refuse_start,
};
use super::disks::{BrokerDisks, leftover_metadata_logs};
use super::validate_config_with_kafka;

/// How a new configuration is checked.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct ConfigChecks<'a> {
    /// The folder of a Kafka release whose own classes check it, too.
    pub(crate) kafka: Option<&'a Path>,
    /// Go on even if the broker was started with other settings than its file has, or the controllers have others.
    pub(crate) despite_differences: bool,
    pub(crate) log_dirs: LogDirAccess,
}

/// How the broker's log directories can be seen.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum LogDirAccess {
    /// This should be the broker's machine.
    #[default]
    Local,
    /// This may be another machine, so directories that can't be read say nothing.
    PossiblyLocal,
    /// The caller looks at them on the broker's machine.
    Remote,
}

/// A note for an operator who starts brokers in KRaft mode without `migrate`.
pub(crate) fn describe_need_of_agent(release: BrokerRelease) -> String {
    format!(
        "beside {release} a broker in KRaft mode is turned away unless it has the Java agent, which `zk2kraft tool agent` builds"
    )
}

/// Refuses a broker of Kafka 2.8 with several disks, unless they are looked at right before it starts in KRaft mode. An operator's restart
/// command leaves no moment for that between the stop and the start.
pub(crate) fn check_disks_can_be_watched(
    id: NodeId,
    old: &BrokerConfig,
    before: &RestartBaseline,
    access: LogDirAccess,
    are_dirs_local: bool,
) -> Result<(), Failure> {
    let are_watched = access == LogDirAccess::Remote || access == LogDirAccess::Local && are_dirs_local;
    if are_watched || before.replicas_to_check.is_empty() || old.log_dirs().len() < 2 {
        return Ok(());
    }
    Err(Failure::failed(format!("broker {id} has several log directories, and they can't be watched from here"))
        .why("Kafka 2.8 leaves partition.metadata behind when it moves a replica to another disk, and KRaft mode would set that replica aside")
        .next("use `zk2kraft migrate`, or run `zk2kraft step next --broker-config` on the broker's machine, as the broker's user"))
}

/// A broker's new configuration.
pub(crate) struct PreparedConfig {
    /// The settings. They may contain passwords.
    pub(crate) new: Properties,
    /// What the operator should know, in sentences.
    pub(crate) remarks: Vec<String>,
}

/// The configuration of a broker in KRaft mode; `old` is its present one.
///
/// # Errors
/// The broker would not start with it, or not as it runs now.
pub(crate) async fn prepare(
    id: NodeId,
    old: &BrokerConfig,
    before: &RestartBaseline,
    checks: ConfigChecks<'_>,
) -> Result<PreparedConfig, Failure> {
    let mut remarks = before.silent.clone();
    match &before.started_with {
        Ok(running) if !checks.despite_differences => check_started_with_file(id, old, running)?,
        Ok(_) => {}
        Err(reason) => {
            remarks.push(format!("it is not known whether broker {id} was started with this file: {reason}"));
        }
    }
    let disks = match BrokerDisks::inspect(&old.log_dirs()) {
        Err(_) if checks.log_dirs != LogDirAccess::Local => BrokerDisks::default(),
        looked => looked.map_err(|error| {
            Failure::from(error)
                .while_doing("a log directory of the broker can't be read")
                .next("run this as the broker's user")
        })?,
    };
    if disks.broker == Some(id) {
        check_disks_ready(id, disks.list_unformatted_dirs())?;
        refuse_start(id, leftover_metadata_logs(old)).map_or(Ok(()), Err)?;
        if !before.replicas_to_check.is_empty() {
            let dirs: Result<Vec<_>, _> = old.log_dirs().iter().map(|dir| BrokerDir::inspect(dir)).collect();
            check_topic_ids(id, &dirs?, &before.replicas_to_check)?;
            if old.log_dirs().len() > 1 {
                remarks.push(format!(
                    "don't move replicas between the disks of broker {id} before its restart, because KRaft mode would set them aside"
                ));
            }
        }
    }
    check_disks_can_be_watched(id, old, before, checks.log_dirs, disks.broker == Some(id))?;
    let failed = |why: String| Failure::failed(format!("no configuration can be made for broker {id}")).why(why);
    let controller = before.controller.clone().map_err(|why| {
        failed(why.to_string())
            .next("the controller writes this file when it serves brokers: set listeners in its file")
    })?;
    let controller = Properties::parse(&controller).map_err(|error| failed(error.to_string()))?;
    let found = check_restart(id, old, &before.needed_at_start, &controller);
    let (of_map, differences): (Vec<_>, Vec<_>) = found.into_iter().partition(|it| it.code == Code::DynamicProtocolMap);
    match refuse(&differences, &format!("the controllers have other settings than the file of broker {id}")) {
        Err(differs) if checks.despite_differences => remarks.extend_from_slice(differs.reasons()),
        compared => compared.map_err(|failure| {
            failure.next("restart the controllers one by one, and run this again; or go on with --despite-differences")
        })?,
    }
    refuse(&of_map, &format!("broker {id} can't be restarted yet"))
        .map_err(|failure| failure.next("then run this again"))?;
    let mut new = in_kraft_mode(id, &old.clone().with_settings(&before.needed_at_start), &controller)
        .map_err(|error| failed(format!("the controller's configuration: {error}")))?;
    if let Some(release) = before.old_release {
        old.keep_behaviour_of(release, &mut new);
    }
    let refusals = find_refusals(&new);
    if !refusals.is_empty() {
        return Err(config_rejected_failure(id, refusals));
    }
    if let Some(release) = checks.kafka {
        if let Some(refusal) = validate_config_with_kafka(release, &new).await? {
            return Err(config_rejected_failure(id, vec![refusal]));
        }
        remarks.push(format!("the Kafka release in {} accepts the new configuration", release.display()));
    }
    if !before.needed_at_start.is_empty() {
        let names: Vec<_> = before.needed_at_start.keys().map(String::as_str).collect();
        remarks.push(format!(
            "from the dynamic configs, because a broker in KRaft mode needs them in its file: {}",
            names.join(", ")
        ));
    }
    if let Some(option) = allowed_urls_option(&new) {
        remarks.push(format!("as Kafka 4, broker {id} starts only with this in KAFKA_OPTS: {option}"));
    }
    Ok(PreparedConfig { new, remarks })
}

#[cfg(test)]
mod on_files {
    use super::*;

    #[tokio::test]
    async fn disks_between_which_kafka_2_8_may_have_moved_a_replica_must_be_seen() {
        use LogDirAccess::{Local, PossiblyLocal, Remote};
        for (dirs, replicas, log_dirs, is_refused) in [
            ("/absent/a,/absent/b", &["t-0"][..], Local, true),
            ("/absent/a,/absent/b", &["t-0"], PossiblyLocal, true),
            ("/absent/a,/absent/b", &["t-0"], Remote, false),
            ("/absent/a,/absent/b", &[], PossiblyLocal, false),
            ("/absent/a", &["t-0"], PossiblyLocal, false),
        ] {
            let before = RestartBaseline {
                needed_at_start: [].into(),
                started_with: Err(::checks::MissingFact::new("")),
                controller: Ok("controller.quorum.voters=9@c:1\ncontroller.listener.names=CONTROLLER\nlistener.security.protocol.map=CONTROLLER:PLAINTEXT".to_owned()),
                silent: Vec::new(),
                old_release: Some(BrokerRelease::V2_8),
                replicas_to_check: replicas.iter().map(|it| (*it).to_owned()).collect(),
            };
            let old = BrokerConfig::parse(&format!("log.dirs={dirs}")).unwrap();
            let failure =
                prepare(NodeId(1), &old, &before, ConfigChecks { log_dirs, ..ConfigChecks::default() }).await.err();
            let refusal =
                is_refused.then_some("broker 1 has several log directories, and they can't be watched from here");
            assert_eq!(failure.as_ref().map(Failure::what), refusal, "{dirs} {log_dirs:?}: {failure:?}");
            let if_here = check_disks_can_be_watched(NodeId(1), &old, &before, log_dirs, true);
            assert_eq!(if_here.is_err(), is_refused && log_dirs == PossiblyLocal, "{dirs} {log_dirs:?}");
        }
    }
}
