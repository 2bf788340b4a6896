//! Installs each third-party client once, into a folder below the target folder.
//!
//! If a client cannot be installed on this machine, it is absent and its tests are skipped. If one of our own
//! programs does not compile, it is broken and the test fails.

use crate::driver::Program;
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use stentor_testkit::debian::{apt_install, debian_package};
use stentor_testkit::process::{self, run};

/// The reason why a program is missing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Missing {
    /// A registry or a tool is not available. The test of this client is skipped.
    Absent(String),
    /// The program does not build. The test fails.
    Broken(String),
}

/// Any error of a download or an installation counts as absent.
impl From<String> for Missing {
    fn from(reason: String) -> Self {
        Self::Absent(reason)
    }
}

/// A third-party client and how it is installed.
#[derive(Clone, Copy, Debug)]
pub struct Client {
    /// The name of its folder in `clients/`.
    pub name: &'static str,
    install: fn(&Path, &Path) -> Result<Program, Missing>,
}

/// All clients that [`crate::driver`] can control.
pub const CLIENTS: &[Client] = &[
    Client { name: "slixmpp", install: slixmpp },
    Client { name: "xmpp-js", install: xmpp_js },
    Client { name: "tokio-xmpp", install: tokio_xmpp },
    Client { name: "profanity", install: profanity },
    Client { name: "go-sendxmpp", install: go_sendxmpp },
    Client { name: "gajim", install: gajim },
];

/// The lowest version of Node: @xmpp/client 0.14 needs the global `crypto`.
const NODE_MAJOR_MIN: u32 = 20;

impl Client {
    /// Installs the client below `target`, unless it is already installed.
    pub fn install(&self, target: &Path) -> Result<Program, Missing> {
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("clients").join(self.name);
        let folder = target.join("clients").join(self.name);
        fs::create_dir_all(&folder).map_err(|e| e.to_string())?;
        (self.install)(&source, &folder)
    }
}

fn slixmpp(source: &Path, folder: &Path) -> Result<Program, Missing> {
    let python = python_packages(&source.join("requirements.txt"), folder)?;
    Ok(vec![python, source.join("client.py")])
}

/// The path of the Python interpreter in a virtual environment with these packages.
fn python_packages(requirements: &Path, folder: &Path) -> Result<PathBuf, Missing> {
    debian_package("python3", "python3")?;
    let python = folder.join("bin/python");
    once_for(requirements, folder, || {
        let venv = || run(Command::new("python3").args(["-m", "venv", "--clear"]).arg(folder));
        // Debian puts a part of the venv module into a separate package.
        venv().or_else(|_| apt_install("python3-venv").and_then(|_| venv()))?;
        let mut pip = Command::new(&python);
        run(pip.args(["-m", "pip", "install", "--quiet", "--no-compile", "--requirement"]).arg(requirements))
    })?;
    Ok(python)
}

fn xmpp_js(source: &Path, folder: &Path) -> Result<Program, Missing> {
    debian_package("node", "nodejs")?;
    debian_package("npm", "npm")?;
    let version = run(Command::new("node").arg("--version"))?;
    let major = version.trim_start_matches('v').split('.').next().and_then(|major| major.parse().ok());
    if major.is_none_or(|major: u32| major < NODE_MAJOR_MIN) {
        return Err(Missing::Absent(format!("node is {}, it takes {NODE_MAJOR_MIN}", version.trim())));
    }
    // Node looks for modules in the folder of the script.
    for file in ["package.json", "package-lock.json", "client.js"] {
        fs::copy(source.join(file), folder.join(file)).map_err(|e| format!("{file}: {e}"))?;
    }
    once_for(&source.join("package-lock.json"), folder, || {
        run(Command::new("npm").args(["ci", "--no-audit", "--no-fund"]).current_dir(folder))
    })?;
    Ok(vec![PathBuf::from("node"), folder.join("client.js")])
}

fn tokio_xmpp(source: &Path, folder: &Path) -> Result<Program, Missing> {
    let cargo = |command, manifest: &Path| {
        let mut cargo = process::cargo();
        cargo.args([command, "--quiet", "--locked", "--manifest-path"]).arg(manifest);
        cargo
    };
    let manifest = source.join("Cargo.toml");
    run(&mut cargo("fetch", &manifest))?;
    run(cargo("build", &manifest).arg("--offline").arg("--target-dir").arg(folder))
        .map_err(Missing::Broken)?;
    Ok(vec![folder.join("debug/stentor-client-tokio-xmpp")])
}

fn profanity(source: &Path, _: &Path) -> Result<Program, Missing> {
    debian_package("python3", "python3")?;
    debian_package("tmux", "tmux")?;
    debian_package("profanity", "profanity")?;
    Ok(vec![PathBuf::from("python3"), source.join("client.py")])
}

fn go_sendxmpp(source: &Path, _: &Path) -> Result<Program, Missing> {
    debian_package("python3", "python3")?;
    debian_package("go-sendxmpp", "go-sendxmpp")?;
    Ok(vec![PathBuf::from("python3"), source.join("client.py")])
}

/// Gajim runs on a virtual display.
fn gajim(source: &Path, _: &Path) -> Result<Program, Missing> {
    debian_package("python3", "python3")?;
    debian_package("gajim", "gajim")?;
    debian_package("Xvfb", "xvfb")?;
    debian_package("dbus-daemon", "dbus-daemon")?;
    debian_package("dbus-send", "dbus-bin")?;
    run(Command::new("unshare").args(["--mount", "--propagation", "private", "true"]))?;
    Ok(vec![PathBuf::from("python3"), source.join("client.py")])
}

/// The folder of a Python virtual environment with matridge, a bridge to Matrix, and Synapse, a Matrix server.
///
/// # Errors
/// The reason why they cannot be installed here.
pub fn matridge(target: &Path) -> Result<PathBuf, Missing> {
    let folder = target.join("clients/matridge");
    fs::create_dir_all(&folder).map_err(|e| e.to_string())?;
    let requirements = Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/matridge/requirements.txt");
    python_packages(&requirements, &folder)?;
    Ok(folder)
}

/// Runs `install`, unless it has already succeeded in `folder` with the same content of the file `list`.
fn once_for(
    list: &Path,
    folder: &Path,
    install: impl FnOnce() -> Result<String, String>,
) -> Result<(), String> {
    // Tests that run side by side wait for one installation. It may clear the folder, so the lock is beside it.
    let lock = File::create(folder.with_extension("lock")).and_then(|file| file.lock().map(|()| file));
    let _lock = lock.map_err(|e| format!("{}: {e}", folder.display()))?;
    let stamp = folder.join("installed");
    let wanted = fs::read(list).map_err(|e| format!("{}: {e}", list.display()))?;
    if fs::read(&stamp).is_ok_and(|installed| installed == wanted) {
        return Ok(());
    }
    install()?;
    fs::write(&stamp, wanted).map_err(|e| e.to_string())
}

/// Installs a browser and the npm packages that control it. Returns the folder of the packages, which also contains
/// the chat that the browser opens.
///
/// # Errors
/// The reason why the packages or the browser cannot be installed here.
pub fn browser(target: &Path) -> Result<PathBuf, Missing> {
    debian_package("chromium", "chromium")?;
    npm_packages(
        "converse",
        &[
            "../common.mjs",
            "browser.mjs",
            "console.mjs",
            "console-pages.mjs",
            "guest.mjs",
            "office.mjs",
            "reloads.mjs",
            "story.mjs",
        ],
        target,
    )
}

/// Installs the npm packages that web clients are built with. Returns their folder, which also contains the test
/// scripts.
///
/// # Errors
/// The reason why they cannot be installed here.
pub fn libraries(target: &Path) -> Result<PathBuf, Missing> {
    let stories = ["disabled.mjs", "members.mjs", "push.mjs", "story.mjs"];
    npm_packages("web", &[&["../common.mjs", "libraries.mjs", "xhr.mjs"], &stories[..]].concat(), target)
}

/// Installs the npm packages of a folder in `clients/`. Their installation scripts are not run, because the tests
/// need none of them.
fn npm_packages(name: &str, scripts: &[&str], target: &Path) -> Result<PathBuf, Missing> {
    debian_package("node", "nodejs")?;
    debian_package("npm", "npm")?;
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("clients").join(name);
    let folder = target.join("clients").join(name);
    fs::create_dir_all(&folder).map_err(|e| e.to_string())?;
    for file in ["package.json", "package-lock.json"].iter().chain(scripts) {
        renew(&source.join(file), &folder.join(file)).map_err(|e| format!("{file}: {e}"))?;
    }
    once_for(&source.join("package-lock.json"), &folder, || {
        let arguments = ["ci", "--ignore-scripts", "--no-audit", "--no-fund"];
        run(Command::new("npm").args(arguments).env("PUPPETEER_SKIP_DOWNLOAD", "1").current_dir(&folder))
    })?;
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
