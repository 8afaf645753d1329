//! What the runbooks for machines and for pods share. Pure.

use kafka_config::cluster_settings::{SettingOwner, roles};
use kafka_config::kraft_mode::removed;
use metadata_core::foreign_text::ShellArgument as _;

use crate::setup::MigrationFile;

const WITHOUT_PASSWORDS: &str = "The controllers' listener has no passwords.\n";

/// Replaces each `%NAME%` in a page. Inserted values are not searched for further names, because they may come from
/// another machine.
fn fill_page(page: &str, values: &[(&str, String)]) -> String {
    let mut filled = String::new();
    let mut rest = page;
    while let Some((before, after)) = rest.split_once('%') {
        filled += before;
        let found = values.iter().find_map(|(name, value)| Some((value, after.strip_prefix(name)?.strip_prefix('%')?)));
        match found {
            Some((value, following)) => {
                filled += value;
                rest = following;
            }
            None => {
                filled.push('%');
                rest = after;
            }
        }
    }
    filled + rest
}

/// The settings that take effect only in the controllers' files, as a paragraph.
fn list_controller_settings() -> String {
    let owners = [SettingOwner::Controller, SettingOwner::Hidden, SettingOwner::Plugin];
    let mut names = Vec::new();
    for setting in roles() {
        let is_removed = removed::advice(setting.name, "").is_some();
        if owners.contains(&setting.role) && !is_removed {
            names.push(format!("`{}`", setting.name));
        }
    }
    Vec::from_iter(names.chunks(4).map(|line| line.join(", "))).join(",\n")
}

/// Fills a runbook with these `values`, and with the values that describe the controllers. `mechanism` is the SASL
/// mechanism of the controllers' listener, if it has one.
pub(crate) fn fill_runbook(
    page: &str,
    file: &MigrationFile,
    mechanism: Option<&str>,
    mut values: Vec<(&str, String)>,
) -> String {
    let controllers = &file.controllers;
    let has_passwords = mechanism == Some("PLAIN");
    let ids = Vec::from_iter(controllers.members().map(|(id, _)| id.to_string()));
    let addresses =
        Vec::from_iter(controllers.members().map(|(id, _)| file.advertised_address(&controllers.listener, id)));
    values.extend([
        // Quoted twice, because it comes from a znode, and passes through the operator's shell and then a server's.
        ("cluster", file.cluster.quoted().quoted()),
        ("release", file.brokers.release.clone()),
        ("controllers", ids.join(" ")),
        ("controller", controllers.first_id.to_string()),
        ("addresses", addresses.join(",")),
        ("listener", controllers.listener.to_lowercase()),
        ("protocol", controllers.protocol.clone()),
        ("mechanism", if has_passwords { "PLAIN" } else { "GSSAPI" }.to_owned()),
        ("controller settings", list_controller_settings()),
    ]);

    let logins = if has_passwords { include_str!("passwords.md") } else { WITHOUT_PASSWORDS };
    let whole = page.replace("%logins%\n", logins).replace("%controller functions%\n", include_str!("controllers.md"));
    fill_page(&whole, &values)
}
