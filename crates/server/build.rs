//! Finds the commit and the profile that `stentor version` names. `STENTOR_COMMIT` overrides the commit, for sources
//! without their repository.

use std::env;
use std::path::Path;
use std::process::Command;

/// Crates that are no part of the program.
const TOOLS: [&str; 4] = ["load", "scenarios", "sim", "tidy"];

fn main() {
    println!("cargo::rerun-if-env-changed=STENTOR_COMMIT");
    // A new commit alone triggers a rebuild only in the `dist` profile. Other builds report the commit at which their
    // sources last changed.
    for folder in Path::new("..").read_dir().into_iter().flatten().flatten() {
        let sources = folder.path().join("src");
        if sources.exists() && !TOOLS.iter().any(|tool| folder.file_name() == *tool) {
            println!("cargo::rerun-if-changed={}", sources.display());
        }
    }
    let history = git(&["rev-parse", "--git-path", "logs/HEAD"]).filter(|path| Path::new(path).exists());
    if let Some(history) = history
        && profile().is_some_and(|profile| profile == "dist")
    {
        println!("cargo::rerun-if-changed={history}");
    }
    let commit = env::var("STENTOR_COMMIT").ok().filter(|commit| !commit.is_empty()).or_else(commit);
    println!("cargo::rustc-env=STENTOR_BUILT_FROM={}", commit.unwrap_or_default());
    println!("cargo::rustc-env=STENTOR_PROFILE={}", profile().unwrap_or_default());
    println!("cargo::rustc-env=STENTOR_OPT_LEVEL={}", env::var("OPT_LEVEL").unwrap_or_default());
}

/// Cargo's own variable only says `debug` or `release`. The name is in the folder `PROFILE/build/PACKAGE/HASH/out`.
fn profile() -> Option<String> {
    let folder = env::var("OUT_DIR").ok()?;
    Some(Path::new(&folder).ancestors().nth(4)?.file_name()?.to_str()?.to_owned())
}

fn commit() -> Option<String> {
    // Sources without a repository can lie inside another one.
    git(&["ls-files", "--error-unmatch", "build.rs"])?;
    let commit = git(&["rev-parse", "--short", "HEAD"])?;
    let changes = git(&["--no-optional-locks", "status", "--porcelain", "--untracked-files=no"])?;
    Some(if changes.is_empty() { commit } else { format!("{commit}-changed") })
}

fn git(arguments: &[&str]) -> Option<String> {
    let output =
        Command::new("git").args(arguments).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}
