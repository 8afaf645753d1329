//! The systemd units of our controller, of the forwarding agent's watcher, and those that start Kafka's controller at the
//! hand-over. Pure.

use launch::{UnitLine, list_sandbox_lines, render_unit};
use metadata_core::id::NodeId;

use crate::setup::MigrationFile;

/// The name of our controller's service.
pub(super) fn name_controller_service(id: NodeId) -> String {
    format!("zk2kraft-{id}.service")
}

/// The text of our controller's service.
pub(super) fn render_controller_unit(file: &MigrationFile, id: NodeId) -> String {
    let controllers = &file.controllers;
    let unit = [
        UnitLine::new("Description", format!("Controller {id} of a migration of Apache Kafka from ZooKeeper to KRaft")),
        UnitLine::new("Wants", "network-online.target"),
        UnitLine::new("After", "network-online.target"),
    ];
    let mut service = vec![
        UnitLine::new("User", &controllers.user),
        UnitLine::comment(
            "For a start with flags such as --overrule-zk-governed, set FLAGS with `systemctl edit --runtime`.",
        ),
        UnitLine::new("Environment", "FLAGS="),
        UnitLine::new(
            "ExecStart",
            format!("{} controller run {} $FLAGS", controllers.program, controllers.own_file(id)),
        ),
        UnitLine::comment(
            "It exits with 0 after a rollback or a hand-over, and with one of these codes when only an operator can help.",
        ),
        UnitLine::new("Restart", "on-failure"),
        UnitLine::new("RestartSec", 2),
        UnitLine::new("RestartPreventExitStatus", "2 3 5"),
        UnitLine::new("TimeoutStopSec", 60),
        UnitLine::new("LimitNOFILE", 100_000),
    ];
    service.extend(list_sandbox_lines(&[&controllers.data_dir(id)]));
    let install = [UnitLine::new("WantedBy", "multi-user.target")];
    render_unit(&[("Unit", &unit), ("Service", &service), ("Install", &install)])
}

/// The texts of a service that runs `script`, and of a path unit that starts it as soon as the path `trigger` exists.
pub(super) fn render_hand_over_units(id: NodeId, script: &str, trigger: &str) -> [String; 2] {
    let unit = [UnitLine::new("Description", format!("Start of Apache Kafka controller {id} after the hand-over"))];
    let service = [
        UnitLine::new("ExecStart", format!("/bin/sh {script}")),
        UnitLine::new("RemainAfterExit", "yes"),
        UnitLine::new("Restart", "on-failure"),
        UnitLine::new("RestartSec", 5),
    ];
    let path = [UnitLine::new("PathExists", trigger)];
    let install = [UnitLine::new("WantedBy", "multi-user.target")];
    [
        render_unit(&[("Unit", &unit), ("Service", &service)]),
        render_unit(&[("Unit", &unit), ("Path", &path), ("Install", &install)]),
    ]
}

/// The text of the service that runs the watcher's `script` for broker `id`. Java only lets a process attach that has its
/// own user and group, which comes first in `groups`. Neither this service nor the broker's depends on the other.
pub(super) fn render_watcher_unit(id: NodeId, script: &str, user: u32, groups: &[u32]) -> String {
    let unit = [UnitLine::new("Description", format!("Forwarding agent of broker {id} during its migration to KRaft"))];
    let mut service = vec![UnitLine::new("User", user)];
    service.extend(groups.first().map(|group| UnitLine::new("Group", group)));
    service.extend(groups.iter().skip(1).map(|group| UnitLine::new("SupplementaryGroups", group)));
    service.extend([
        UnitLine::new("ExecStart", format!("/bin/sh {script}")),
        UnitLine::new("Restart", "always"),
        UnitLine::new("RestartSec", 5),
        UnitLine::new("NoNewPrivileges", "yes"),
    ]);
    let install = [UnitLine::new("WantedBy", "multi-user.target")];
    render_unit(&[("Unit", &unit), ("Service", &service), ("Install", &install)])
}

pub(crate) fn kafka_service(id: NodeId) -> String {
    format!("kafka-controller-{id}.service")
}

/// The path of the systemd unit for Kafka's controller with this id.
pub fn locate_kafka_unit(id: NodeId) -> String {
    format!("/etc/systemd/system/{}", kafka_service(id))
}

#[cfg(test)]
mod tests {
    use launch::ControllerLaunch;

    use super::*;

    /// The keys that we use, each of which is in the manual pages of systemd 219.
    const KEYS_OF_SYSTEMD_219: &str = "Description Wants After RequiresMountsFor WantedBy PathExists User Environment ExecStart \
        Restart RestartSec RestartPreventExitStatus RemainAfterExit TimeoutStopSec SuccessExitStatus LimitNOFILE UMask \
        NoNewPrivileges CapabilityBoundingSet ProtectSystem ProtectHome PrivateDevices PrivateTmp ReadWriteDirectories \
        RestrictAddressFamilies SystemCallArchitectures SystemCallFilter SystemCallErrorNumber SyslogIdentifier Group \
        SupplementaryGroups";

    #[test]
    fn both_controllers_have_the_sandbox_and_no_unit_needs_a_newer_systemd_than_219() {
        let ours = render_controller_unit(&crate::setup::example_file(), NodeId(3000));
        let kafkas = ControllerLaunch::default().render_unit();
        let sandbox = launch::render_lines(&list_sandbox_lines(&[]));
        assert!(ours.contains(&sandbox) && kafkas.contains(&sandbox));

        let watcher = render_watcher_unit(NodeId(1), "/a", 7, &[8, 9]);
        assert!(watcher.contains("User=7\nGroup=8\nSupplementaryGroups=9\n"), "{watcher}");

        let all = [ours, kafkas, watcher, render_hand_over_units(NodeId(3000), "/a", "/b").concat()].concat();
        for (key, value) in all.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.split_once('=')) {
            assert!(KEYS_OF_SYSTEMD_219.split_whitespace().any(|known| known == key), "{key}");
            assert!(value != "strict" && !value.contains('@'), "{key}={value}");
        }
    }
}
