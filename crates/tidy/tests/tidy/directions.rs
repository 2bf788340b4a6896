//! The permitted dependencies between crates, and the purity of the pure crates.

use crate::assert_none;
use crate::repository::{cargo_tree, members, rust_files, short};
use cargo_metadata::DependencyKind;
use std::collections::BTreeSet;

/// Each crate, with the crates of this repository that it may use.
const ALLOWED_DEPENDENCIES: &[(&str, &[&str])] = &[
    ("xml", &[]),
    ("xmpp", &["xml"]),
    ("upload", &[]),
    ("transfer", &["xml"]),
    ("import", &["transfer", "xml"]),
    ("auth", &["xmpp"]),
    ("stream", &["auth", "xml", "xmpp"]),
    ("engine", &["xml", "xmpp"]),
    ("entity-core", &["engine", "transfer", "upload", "xml", "xmpp"]),
    // The kinds of entity know each other only by the elements and records in the core.
    ("accounts", &["auth", "engine", "entity-core", "transfer", "upload", "xml", "xmpp"]),
    ("rooms", &["engine", "entity-core", "transfer", "xml", "xmpp"]),
    ("nodes", &["engine", "entity-core", "transfer", "xml", "xmpp"]),
    ("remote", &["engine", "entity-core", "xml", "xmpp"]),
    // Of the server's crates, only the program uses it. So a change to an entity compiles no other crate again.
    ("entities", &["accounts", "engine", "entity-core", "nodes", "remote", "rooms", "transfer"]),
    ("scripting", &["entity-core", "xml", "xmpp"]),
    ("cluster", &["engine", "xmpp"]),
    // It reads files, whatever their content.
    ("files", &[]),
    ("table", &[]),
    ("inbound", &[]),
    ("outbound", &["files"]),
    ("logins", &["engine", "files", "outbound", "xmpp"]),
    ("push", &["entity-core", "files", "outbound"]),
    ("store", &["engine", "files", "outbound", "xmpp"]),
    ("mongodb", &["engine", "store"]),
    ("runtime", &["auth", "cluster", "engine", "entity-core", "files", "inbound", "store", "xmpp"]),
    ("net", &["auth", "engine", "inbound", "outbound", "runtime", "stream", "xml", "xmpp"]),
    // It does not know the server's crates. Callers give it everything that it needs.
    ("http", &["files", "inbound", "outbound", "transfer", "upload"]),
    // It takes the defaults and the types of settings from the crates that use them.
    (
        "config",
        &["cluster", "entity-core", "files", "http", "logins", "net", "push", "scripting", "store", "xmpp"],
    ),
    (
        "jobs",
        &[
            "auth",
            "config",
            "engine",
            "entity-core",
            "files",
            "http",
            "inbound",
            "logins",
            "outbound",
            "push",
            "runtime",
            "store",
            "transfer",
            "xml",
            "xmpp",
        ],
    ),
    (
        "admin",
        &[
            "auth",
            "config",
            "engine",
            "entity-core",
            "files",
            "http",
            "import",
            "inbound",
            "jobs",
            "logins",
            "net",
            "runtime",
            "store",
            "table",
            "transfer",
            "upload",
            "xml",
            "xmpp",
        ],
    ),
    // It reaches the server only through operations.
    ("console", &["admin", "http"]),
    (
        "server",
        &[
            "accounts",
            "admin",
            "auth",
            "cluster",
            "config",
            "console",
            "engine",
            "entities",
            "entity-core",
            "files",
            "http",
            "import",
            "jobs",
            "mongodb",
            "net",
            "outbound",
            "runtime",
            "store",
            "stream",
            "transfer",
            "upload",
            "xml",
            "xmpp",
        ],
    ),
    // It uses only the store's backend in memory, and is compiled without any engine.
    ("sim", &["auth", "cluster", "engine", "entities", "entity-core", "store", "xml", "xmpp"]),
    // It can test any XMPP server, so it uses no crate of this one.
    ("load", &[]),
    // It knows the server only as a process.
    ("testkit", &[]),
    ("cluster-tests", &["testkit"]),
    ("scenarios", &["engine", "entities", "entity-core", "store", "transfer", "upload", "xmpp"]),
    ("access", &["scenarios", "scripting"]),
    ("tidy", &["accounts"]),
];

/// Crates that may be used in addition for tests.
const ALLOWED_DEV_DEPENDENCIES: &[(&str, &str)] = &[
    ("config", "config"),
    ("logins", "testkit"),
    ("runtime", "entities"),
    ("scenarios", "import"),
    ("scripting", "scripting"),
    ("server", "server"),
    ("server", "testkit"),
    ("store", "mongodb"),
];

/// Crates with no I/O, no clock and no randomness.
const PURE: &[&str] = &[
    "accounts",
    "auth",
    "cluster",
    "engine",
    "entities",
    "entity-core",
    "nodes",
    "remote",
    "rooms",
    "sim",
    "stream",
    "transfer",
    "upload",
    "xml",
    "xmpp",
];

/// Packages that a pure crate may not need, directly or through others. An entry also covers names that begin with it
/// and a dash.
const IMPURE: &[&str] = &[
    "actix",
    "async-",
    "crossbeam",
    "fjall",
    "getrandom",
    "hickory",
    "libc",
    "mio",
    "rand",
    "rustix",
    "rustls",
    "signal-hook",
    "sled",
    "socket2",
    "tokio",
];

/// Packages that look impure by name but are not. The second package of each pair uses the first one in a pure way:
/// foca takes its random generator from the caller, and `files` uses only the types of certificates. The
/// simulator's in-memory store has locks of `parking_lot`, which calls `libc` only to block a thread, as `std` does.
const NOT_IMPURE: &[(&str, &str)] =
    &[("rand", "foca"), ("rustls-pki-types", "stentor-files"), ("libc", "parking_lot_core")];

/// Names that may not appear in the source of a pure crate.
const IMPURE_NAMES: &[&str] = &[
    "std::net",
    "std::fs",
    "std::thread",
    "std::env",
    "std::process",
    "std::os",
    "std::io::std",
    "::now()",
    "RandomState",
    "rand::",
    "tokio::",
    "actix::",
    "println!",
    "async fn",
];

/// Packages that only a few crates may use. Each has the crates that may use it, and those that may use it for tests.
const RESTRICTED_PACKAGES: &[(&str, &[&str], &[&str])] = &[
    ("actix", &["net", "runtime"], &[]),
    ("actix-rt", &["net", "runtime", "server"], &[]),
    ("actix-files", &["http"], &[]),
    ("actix-http", &["admin", "http"], &[]),
    ("actix-web", &["admin", "console", "http"], &[]),
    ("bincode", &["cluster"], &[]),
    ("fjall", &["store"], &[]),
    ("hyper", &["outbound"], &[]),
    ("jsonwebtoken", &["logins"], &[]),
    ("ldap3", &["logins"], &[]),
    ("lsm-tree", &["store"], &[]),
    ("mlua", &["scripting"], &[]),
    ("mongodb", &["mongodb"], &["store"]),
    ("mysql_async", &["server"], &[]),
    ("quick-xml", &["import", "table", "xml"], &["xmpp"]),
    ("rusqlite", &["import"], &[]),
    ("sled", &["store"], &[]),
    (
        "tokio",
        &[
            "admin",
            "cluster-tests",
            "http",
            "jobs",
            "load",
            "logins",
            "mongodb",
            "net",
            "outbound",
            "push",
            "runtime",
            "server",
            "store",
            "testkit",
        ],
        &[],
    ),
    ("tokio-postgres", &["store"], &[]),
];

fn allowed_dependencies(name: &str) -> Option<&'static [&'static str]> {
    ALLOWED_DEPENDENCIES.iter().find(|(package, _)| *package == name).map(|(_, needs)| *needs)
}

/// The crates that `name` may use, directly and through others.
fn transitive_dependencies(name: &str) -> BTreeSet<&'static str> {
    let mut reached = BTreeSet::new();
    let mut rest: Vec<_> = allowed_dependencies(name).unwrap_or_default().to_vec();
    while let Some(next) = rest.pop() {
        if reached.insert(next) {
            rest.extend(allowed_dependencies(next).unwrap_or_default());
        }
    }
    reached
}

#[test]
#[ignore = "needs cargo"]
fn crates_depend_downwards() {
    let ours: BTreeSet<_> = members().into_iter().map(|package| package.name.as_str()).collect();
    let mut broken = Vec::new();
    for package in members() {
        let name = short(&package.name);
        let Some(allowed) = allowed_dependencies(name) else {
            broken.push(format!("{name} is not in ALLOWED_DEPENDENCIES"));
            continue;
        };
        for dependency in package.dependencies.iter().filter(|needed| ours.contains(needed.name.as_str())) {
            let needed = short(&dependency.name);
            // For its tests, a crate may use every crate that it already depends on indirectly.
            let is_for_tests = dependency.kind == DependencyKind::Development;
            let is_allowed_for_tests = is_for_tests
                && (transitive_dependencies(name).contains(needed)
                    || ALLOWED_DEV_DEPENDENCIES.contains(&(name, needed)));
            if !allowed.contains(&needed) && !is_allowed_for_tests {
                broken.push(format!("{name} needs {needed}"));
            }
        }
    }
    assert_none("a crate needs one that it may not", &broken);
}

#[test]
fn allowed_dependencies_have_no_cycle() {
    let broken: Vec<_> = ALLOWED_DEPENDENCIES
        .iter()
        .filter(|(name, _)| transitive_dependencies(name).contains(name))
        .collect();
    assert!(broken.is_empty(), "in a circle: {broken:?}");
}

/// The chains of dependencies from a crate down to each package that it needs, with each package once: `["auth",
/// "x509-parser", "time"]`. The crate counts as compiled alone, so features that other crates enable are left out.
fn dependency_paths(package: &str) -> Vec<Vec<String>> {
    let tree =
        cargo_tree(&["--edges", "normal", "--prefix", "depth", "--format", " {p}", "--package", package]);
    let mut chain: Vec<String> = Vec::new();
    let lines = tree.lines().map(|line| {
        let mut words = line.split(' ');
        let depth = words.next().and_then(|depth| depth.parse().ok()).expect("a line begins with its depth");
        chain.truncate(depth);
        chain.push(words.next().expect("then the name").to_owned());
        chain.clone()
    });
    lines.collect()
}

#[test]
#[ignore = "needs cargo"]
fn pure_crates_have_only_pure_dependencies() {
    let is_impure =
        |name: &str| IMPURE.iter().any(|impure| name == *impure || name.starts_with(&format!("{impure}-")));
    let is_exempt = |chain: &Vec<String>| matches!(chain.as_slice(), [.., by, needed] if NOT_IMPURE.contains(&(needed.as_str(), by.as_str())));
    let mut broken = Vec::new();
    for name in PURE {
        let chains = dependency_paths(&format!("stentor-{name}"));
        assert_eq!(chains[0], [format!("stentor-{name}")], "cargo tree begins with the package");
        let impure = chains
            .iter()
            .filter(|chain| chain.last().is_some_and(|last| is_impure(last)) && !is_exempt(chain));
        broken.extend(impure.map(|chain| chain.join(" -> ")));
    }
    assert_none("a pure crate needs a package that is not", &broken);
}

#[test]
#[ignore = "needs cargo"]
fn indirect_impure_dependency_is_detected() {
    // The rule above assumes that the tree shows indirect dependencies of a crate that does I/O. This checks it.
    let chains = dependency_paths("stentor-runtime");
    assert!(chains.iter().any(|chain| chain.len() > 2 && chain.last().is_some_and(|last| last == "tokio")));
}

#[test]
fn pure_crates_use_no_impure_names() {
    let mut broken = Vec::new();
    for text in rust_files().filter(|text| text.crate_name().is_some_and(|owner| PURE.contains(&owner))) {
        // The simulator's program may read its seed. The simulator and its program may print.
        if text.path.ends_with("/main.rs") {
            continue;
        }
        let may_print = text.crate_name() == Some("sim");
        for (number, line) in text.code().production {
            let names = IMPURE_NAMES.iter().filter(|name| !(may_print && **name == "println!"));
            for name in names.filter(|name| line.contains(**name)) {
                broken.push(format!("{}:{number}: {name}", text.path));
            }
        }
    }
    assert_none("a pure crate names what does I/O, tells the time or makes chance", &broken);
}

#[test]
#[ignore = "needs cargo"]
fn restricted_packages_are_used_only_where_allowed() {
    let mut broken = Vec::new();
    for package in members() {
        for dependency in &package.dependencies {
            let Some((_, by, by_tests)) =
                RESTRICTED_PACKAGES.iter().find(|(name, ..)| *name == dependency.name)
            else {
                continue;
            };
            let name = short(&package.name);
            let is_for_tests = dependency.kind == DependencyKind::Development;
            let may_be_named = by.contains(&name) || is_for_tests && by_tests.contains(&name);
            if !may_be_named {
                broken.push(format!("{name} names {}", dependency.name));
            }
        }
    }
    assert_none("a package is named where it may not be", &broken);
}
