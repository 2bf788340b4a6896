//! The files of the repository, and cargo's information about its packages.

use cargo_metadata::{CargoOpt, Metadata, MetadataCommand, Package};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

/// The root of the repository.
pub(crate) fn root() -> PathBuf {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    here.ancestors().nth(2).expect("this crate stands two folders below the root").to_owned()
}

/// All packages of the workspace and their dependencies, for every platform and with every feature.
pub(crate) fn metadata() -> &'static Metadata {
    static METADATA: OnceLock<Metadata> = OnceLock::new();
    METADATA.get_or_init(|| all_features("Cargo.toml", &["--locked"]))
}

/// The cargo metadata of the fuzz targets, which are a workspace of their own.
fn fuzz_metadata() -> &'static Metadata {
    static METADATA: OnceLock<Metadata> = OnceLock::new();
    METADATA.get_or_init(|| {
        // `scripts/fuzz` does the same: it uses the versions that are released, and cargo adds those that only the
        // targets need.
        fs::copy(root().join("Cargo.lock"), root().join("fuzz/Cargo.lock"))
            .expect("the folder can be written to");
        all_features("fuzz/Cargo.toml", &[])
    })
}

fn all_features(manifest: &str, options: &[&str]) -> Metadata {
    let mut command = MetadataCommand::new();
    command.manifest_path(root().join(manifest)).features(CargoOpt::AllFeatures);
    command.other_options(options.iter().map(|option| (*option).to_owned()).collect::<Vec<_>>());
    command.exec().expect("cargo metadata answers")
}

/// All packages that are needed to build the workspace and the fuzz targets.
pub(crate) fn packages() -> impl Iterator<Item = &'static Package> {
    metadata().packages.iter().chain(&fuzz_metadata().packages)
}

/// The packages of the workspace.
pub(crate) fn members() -> Vec<&'static Package> {
    metadata().workspace_packages()
}

/// The output of `cargo tree` with these arguments.
pub(crate) fn cargo_tree(arguments: &[&str]) -> String {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["tree", "--locked"]).args(arguments).current_dir(root());
    let tree = cargo.output().expect("cargo is there");
    assert!(tree.status.success(), "{}", String::from_utf8_lossy(&tree.stderr));
    String::from_utf8(tree.stdout).expect("names are UTF-8")
}

/// A package's name without the common prefix.
pub(crate) fn short(package: &str) -> &str {
    package.trim_prefix("stentor-")
}

/// A file that is part of the repository.
pub(crate) struct RepositoryFile {
    /// Its path from the root.
    pub(crate) path: String,
    pub(crate) content: String,
}

/// Every text file that git tracks or would add. Empty files and files that are not UTF-8 are left out.
pub(crate) fn texts() -> &'static [RepositoryFile] {
    static TEXTS: OnceLock<Vec<RepositoryFile>> = OnceLock::new();
    TEXTS.get_or_init(|| {
        let paths = files_in_git().unwrap_or_else(|| files_below(""));
        paths.iter().filter_map(|path| text(path)).collect()
    })
}

/// The paths that git tracks or would add. `None` without git, or if the sources are not a clone.
fn files_in_git() -> Option<Vec<String>> {
    let mut git = Command::new("git");
    git.args(["-c", "safe.directory=*", "ls-files", "--cached", "--others", "--exclude-standard"])
        .current_dir(root());
    let listed = String::from_utf8(git.output().ok()?.stdout).expect("paths are UTF-8");
    listed.contains("Cargo.toml").then(|| listed.lines().map(str::to_owned).collect())
}

/// The paths of the files below a folder, except generated ones. `folder` is empty for the root, or ends with a slash.
fn files_below(folder: &str) -> Vec<String> {
    const GENERATED: [&str; 5] = [".git", ".stentor", "__pycache__", "node_modules", "target"];
    let mut paths = Vec::new();
    for entry in fs::read_dir(root().join(folder)).expect("the folder can be read").flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        if GENERATED.contains(&name.as_str()) {
            continue;
        }
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            paths.extend(files_below(&format!("{folder}{name}/")));
        } else {
            paths.push(format!("{folder}{name}"));
        }
    }
    paths.sort();
    paths
}

fn text(path: &str) -> Option<RepositoryFile> {
    let content = fs::read_to_string(root().join(path)).ok().filter(|content| !content.is_empty())?;
    Some(RepositoryFile { path: path.to_owned(), content })
}

/// The Rust sources.
pub(crate) fn rust_files() -> impl Iterator<Item = &'static RepositoryFile> {
    texts().iter().filter(|file| file.path.ends_with(".rs"))
}

impl RepositoryFile {
    /// The crate in `crates/` that the file belongs to.
    pub(crate) fn crate_name(&self) -> Option<&str> {
        self.path.strip_prefix("crates/")?.split('/').next()
    }

    /// True if the whole file is a test.
    pub(crate) fn is_test(&self) -> bool {
        let folders =
            ["/tests/", "/benches/", "/examples/", "cluster-tests/", "crates/scenarios/", "crates/testkit/"];
        folders.iter().any(|folder| self.path.contains(folder))
            || ["/tests.rs", "_tests.rs"].iter().any(|name| self.path.ends_with(name))
    }

    /// Lines of code. Comments are left out. A test module inside a file is at its end.
    pub(crate) fn code(&self) -> CodeLines<'_> {
        let lines = self.content.lines().enumerate().map(|(index, line)| (index + 1, line));
        let lines: Vec<_> = lines.filter(|(_, line)| !line.trim_start().starts_with("//")).collect();
        let opens_tests = |two: &[(usize, &str)]| matches!(two, [(_, "#[cfg(test)]"), (_, module)] if module.trim_end().ends_with('{'));
        let inside = lines.windows(2).position(opens_tests);
        let split = if self.is_test() { 0 } else { inside.unwrap_or(lines.len()) };
        let (production, tests) = lines.split_at(split);
        CodeLines { production: production.to_vec(), tests: tests.to_vec() }
    }
}

/// Lines with their numbers.
pub(crate) struct CodeLines<'a> {
    pub(crate) production: Vec<(usize, &'a str)>,
    pub(crate) tests: Vec<(usize, &'a str)>,
}
