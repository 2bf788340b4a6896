//! Installs programs from Debian's packages.

use std::path::PathBuf;
use std::process::Command;

use crate::process::run;

/// Ensures that `program` exists. If it does not, this installs the Debian package `package`.
pub fn debian_package(program: &str, package: &str) -> Result<(), String> {
    // A program appears before its package is complete, so this waits for an installation that is under way.
    let _ = run(&mut with_apt_lock("true"));
    if is_there(program) {
        return Ok(());
    }
    apt_install(package).map_err(|e| format!("{program} is missing: {e}"))?;
    if is_there(program) { Ok(()) } else { Err(format!("the package {package} brought no {program}")) }
}

/// Installs a Debian package. Services in the package are not started.
pub fn apt_install(package: &str) -> Result<String, String> {
    let apt = |arguments: &[&str]| {
        run(with_apt_lock("apt-get")
            .args(arguments)
            .env("DEBIAN_FRONTEND", "noninteractive")
            .env("RUNLEVEL", "1"))
    };
    let install = || apt(&["install", "--yes", "--no-install-recommends", package]);
    // The package list may be old or missing.
    install().or_else(|_| apt(&["update"]).and_then(|_| install()))
}

/// Only one apt-get can work at a time. `scripts/lib/need.sh` takes the same lock.
fn with_apt_lock(program: &str) -> Command {
    let mut command = Command::new("flock");
    command.args(["--close", "/etc/apt", program]);
    command
}

fn is_there(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path)
        .chain([PathBuf::from("/usr/sbin")])
        .any(|folder| folder.join(program).is_file())
}
