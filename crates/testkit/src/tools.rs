//! Looks for the programs of other projects that a test needs. Only scripts install them.

use std::path::PathBuf;

/// The environment variable that makes the repository's scripts fail if a program is missing. Without it, they install
/// the program.
pub const NO_INSTALL: (&str, &str) = ("STENTOR_NO_INSTALL", "1");

/// The error message for a missing tool. It says how to install the tool.
pub fn missing(tool: &str) -> String {
    format!("{tool} is missing; run ./scripts/install-test-tools")
}

/// Checks that `program` is on the `PATH` or in `/usr/sbin`.
///
/// # Errors
/// The program is missing. The message says how to install it.
pub fn require(program: &str) -> Result<(), String> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut folders = std::env::split_paths(&path).chain([PathBuf::from("/usr/sbin")]);
    if folders.any(|folder| folder.join(program).is_file()) { Ok(()) } else { Err(missing(program)) }
}
