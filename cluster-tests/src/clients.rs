//! Finds the third-party clients that `scripts/install-test-tools` has installed.
//!
//! Each function fails if its client is missing or out of date. The error says how to install it.

use crate::driver::ClientProgram;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use stentor_testkit::tools::{missing, require};

/// The folder with our drivers and scripts for each client, and its list of packages.
const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/clients");

/// The command that starts a client for [`crate::driver`]. `name` is its folder in `clients/`.
pub fn program(name: &str) -> Result<ClientProgram, String> {
    match name {
        "slixmpp" => Ok(vec![slixmpp_python()?, Path::new(SOURCES).join("slixmpp/client.py")]),
        "xmpp-js" => Ok(vec![PathBuf::from("node"), npm_packages(name)?.join("client.js")]),
        "tokio-xmpp" => Ok(vec![installed(name, "Cargo.lock")?.join("debug/stentor-client-tokio-xmpp")]),
        "gajim" | "profanity" => desktop_apps().and_then(|()| python_driver(name, &[])),
        "go-sendxmpp" => python_driver(name, &["go-sendxmpp"]),
        _ => Err(format!("{name} is not in clients/")),
    }
}

/// Checks that the system with the current Gajim, Dino and Profanity is installed.
pub fn desktop_apps() -> Result<(), String> {
    require("tmux")?;
    let is_installed = target_folder()?.join("clients/desktop/installed").exists();
    if is_installed { Ok(()) } else { Err(missing("desktop apps")) }
}

/// The Python interpreter of the virtual environment with slixmpp.
pub fn slixmpp_python() -> Result<PathBuf, String> {
    Ok(installed("slixmpp", "requirements.txt")?.join("bin/python"))
}

/// The folder of a Python virtual environment with matridge, a bridge to Matrix, and Synapse, a Matrix server.
pub fn matridge() -> Result<PathBuf, String> {
    installed("matridge", "requirements.txt")
}

/// The folder of the npm packages that control Chromium. It also contains the chat that the browser opens, and the
/// test scripts.
pub fn browser() -> Result<PathBuf, String> {
    require("chromium")?;
    npm_packages("converse")
}

/// The folder of [`browser`], for a script that controls Firefox.
pub fn firefox() -> Result<PathBuf, String> {
    require("firefox-esr")?;
    npm_packages("converse")
}

/// The folder of the npm packages that web clients are built with. It also contains the test scripts.
pub fn libraries() -> Result<PathBuf, String> {
    npm_packages("web")
}

/// Cargo's target folder, in which the running test program is.
pub fn target_folder() -> Result<PathBuf, String> {
    let mut folder = stentor_testkit::process::profile_folder()?;
    folder.pop();
    Ok(folder)
}

/// The command that starts the Python driver of a client, which needs these programs.
fn python_driver(name: &str, programs: &[&str]) -> Result<ClientProgram, String> {
    require("python3")?;
    for program in programs {
        require(program)?;
    }
    Ok(vec![PathBuf::from("python3"), PathBuf::from("-B"), Path::new(SOURCES).join(name).join("client.py")])
}

/// The folder in which a client is installed. `list` is the file that names its packages. The installer keeps a copy
/// of that file as `installed`.
fn installed(name: &str, list: &str) -> Result<PathBuf, String> {
    let folder = target_folder()?.join("clients").join(name);
    let wanted = fs::read(Path::new(SOURCES).join(name).join(list)).map_err(|e| format!("{list}: {e}"))?;
    match fs::read(folder.join("installed")) {
        Ok(found) if found == wanted => Ok(folder),
        _ => Err(missing(name)),
    }
}

/// The folder with the npm packages of a client. Our scripts are copied there, because Node looks for modules in the
/// folder of the script.
fn npm_packages(name: &str) -> Result<PathBuf, String> {
    require("node")?;
    let folder = installed(name, "package-lock.json")?;
    let source = Path::new(SOURCES).join(name);
    let mut scripts = vec![PathBuf::from("../common.mjs")];
    for entry in fs::read_dir(&source).map_err(|e| e.to_string())? {
        let file = PathBuf::from(entry.map_err(|e| e.to_string())?.file_name());
        if file.extension().is_some_and(|extension| extension == "js" || extension == "mjs") {
            scripts.push(file);
        }
    }
    for script in scripts {
        renew(&source.join(&script), &folder.join(&script))
            .map_err(|e| format!("{}: {e}", script.display()))?;
    }
    Ok(folder)
}

/// Replaces a file that another test may be reading. The other test reads either the whole old file or the whole new
/// one.
fn renew(from: &Path, to: &Path) -> std::io::Result<()> {
    let wanted = fs::read(from)?;
    if fs::read(to).is_ok_and(|there| there == wanted) {
        return Ok(());
    }
    let beside = to.parent().unwrap_or(to);
    let mut written = tempfile::NamedTempFile::new_in(beside)?;
    written.write_all(&wanted)?;
    written.persist(to)?;
    Ok(())
}
