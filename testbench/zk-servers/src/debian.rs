//! Installs Debian packages, if we have the permission.

use std::path::Path;
use std::process::Command;

use super::server::ServerError;

/// Installs packages, as root on Debian. `say` is called before that.
///
/// # Errors
/// This is not Debian, we are not root, or apt-get failed.
pub(super) fn install(packages: &[&str], say: &dyn Fn(&str)) -> Result<(), ServerError> {
    if !Path::new("/etc/debian_version").exists() {
        return Err(ServerError::new("this is not Debian to install packages on"));
    }
    let user = Command::new("id").arg("-u").output().map(|output| String::from_utf8_lossy(&output.stdout).into_owned());
    if user.is_ok_and(|user| user.trim() != "0") {
        return Err(ServerError::new("installing packages needs root"));
    }
    say(&format!("installing {} with apt-get", packages.join(" and ")));
    // The update may fail, because an old package list is better than none: only the installation has to succeed.
    _ = run_apt_get(&["update"]);
    let mut arguments = vec!["install", "--yes", "--no-install-recommends"];
    arguments.extend(packages);
    run_apt_get(&arguments)
}

fn run_apt_get(arguments: &[&str]) -> Result<(), ServerError> {
    let run = Command::new("apt-get").args(arguments).env("DEBIAN_FRONTEND", "noninteractive").output();
    match run {
        Ok(output) if output.status.success() => Ok(()),
        Ok(output) => {
            let errors = String::from_utf8_lossy(&output.stderr).into_owned();
            let last = errors.lines().last().unwrap_or("no reason given");
            Err(ServerError::new(format!("apt-get {} failed: {last}", arguments.join(" "))))
        }
        Err(error) => Err(ServerError::new(format!("apt-get can't be run: {error}"))),
    }
}
