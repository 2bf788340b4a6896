//! Rows S054, S065 and S095 of `docs/security.md`, as far as the source code shows them. Secrets are compared in
//! constant time, random numbers come from the system, and nothing that a client sends is kept permanently.

use crate::assert_none;
use crate::repository::{RepositoryFile, members, rust_files, short};
use cargo_metadata::DependencyKind;

/// Crates that handle secrets.
const SECRET_CRATES: &[&str] = &[
    "accounts",
    "admin",
    "auth",
    "cluster",
    "config",
    "console",
    "engine",
    "entities",
    "entity-core",
    "net",
    "nodes",
    "remote",
    "rooms",
    "runtime",
    "server",
    "stream",
];

/// Names of secrets. A name counts if it is one of these words or contains one.
const SECRET_WORDS: &[&str] = &["hmac", "password", "passwords", "proof", "secret", "signature", "token"];
const SECRET_NAMES: &[&str] = &[
    "stored_key",
    "server_key",
    "client_key",
    "channel_binding",
    "binding_input",
    "nonce",
    "occupant_id_key",
];

/// Types that hold secrets. A type with such a field holds a secret too.
const SECRET_TYPES: &[&str] = &[
    "Key",
    "SecretKey",
    "GossipKey",
    "Zeroizing",
    "ScramKeys",
    "Credential",
    "ServerSecret",
    "ChannelBindings",
];

/// Comparisons that look like those of secrets but are not: the file, a part of the line, and the reason.
const COMPARISON_EXCEPTIONS: &[(&str, &str, &str)] = &[
    (
        "crates/rooms/src/room/timer.rs",
        "as u64 == token",
        "the token of a timer is a number, seen by the room alone",
    ),
    ("crates/engine/src/timers.rs", "wake_up.token == token", "the token of a timer never leaves the server"),
    (
        "crates/auth/src/known_client.rs",
        "*token.credential == *digest",
        "both digests come from the store, and a client chooses neither",
    ),
    (
        "crates/accounts/src/user/account/xep_0484_clients.rs",
        "*token.number == *number",
        "the session has read the number from the store, after the client proved its token",
    ),
    (
        "crates/rooms/src/room/messages/authors.rs",
        "occupant_id(message) ==",
        "an occupant id is public; only the key that derives it is secret",
    ),
];

fn shipped() -> impl Iterator<Item = &'static RepositoryFile> {
    rust_files().filter(|file| {
        file.crate_name().is_some_and(|owner| SECRET_CRATES.contains(&owner)) && !file.is_test()
    })
}

fn is_secret(name: &str) -> bool {
    SECRET_NAMES.contains(&name) || name.split('_').any(|word| SECRET_WORDS.contains(&word))
}

/// True if `==` or `!=` compares something with the name of a secret.
fn compares_a_secret(line: &str) -> bool {
    let belongs = |c: char| c.is_ascii_alphanumeric() || "_.()&*?[]:".contains(c);
    let reads = |operand: &str| {
        // The length of a secret and its presence are not secret.
        let is_metadata =
            ["len()", "is_empty()", "is_some()", "is_none()"].iter().any(|end| operand.ends_with(end));
        !is_metadata && operand.split(|c: char| !(c.is_ascii_alphanumeric() || c == '_')).any(is_secret)
    };
    ["==", "!="].iter().flat_map(|operator| line.match_indices(operator)).any(|(at, operator)| {
        let left = line[..at].trim_end();
        let right = line[at + operator.len()..].trim_start();
        let left = left.rsplit(|c: char| !belongs(c)).next().unwrap_or_default();
        let right = right.split(|c: char| !belongs(c)).next().unwrap_or_default();
        // A constant in capitals is public.
        let is_constant = right.chars().all(|c| c.is_ascii_uppercase() || c == '_') && !right.is_empty();
        !is_constant && (reads(left) || reads(right))
    })
}

#[test]
fn secrets_are_not_compared_by_operators() {
    let mut broken = Vec::new();
    for text in shipped() {
        for (number, line) in text.code().production {
            let is_excepted = COMPARISON_EXCEPTIONS
                .iter()
                .any(|(path, has, _)| text.path.starts_with(path) && line.contains(has));
            if compares_a_secret(line) && !is_excepted {
                broken.push(format!("{}:{number}: {}", text.path, line.trim()));
            }
        }
    }
    assert_none("a secret is compared by an operator, whose time tells how much is right", &broken);
}

#[test]
fn comparisons_of_secrets_are_detected() {
    for line in [
        "if self.proof == proof {",
        "    x && last.proof != expected",
        "let is_right = password.as_bytes() == given;",
        "if given == *self.stored_key.as_bytes() {",
        "(a, b.nonce) == c",
        "self.server_secret != other",
    ] {
        assert!(compares_a_secret(line), "{line}");
    }
    for line in [
        "proof.len() == 20",
        "if x == 1 { proof }",
        "token.is_empty() == y",
        "let password = a == b;",
        "a <= nonce",
    ] {
        assert!(!compares_a_secret(line), "{line}");
    }
}

/// Each type with its name, its derived traits and its fields, as formatted by rustfmt.
fn types(text: &str) -> Vec<(String, String, String)> {
    let mut found = Vec::new();
    let mut derives = String::new();
    let mut lines = text.lines();
    while let Some(line) = lines.next() {
        let code = line.trim_start();
        if code.starts_with("#[derive(") {
            derives.push_str(code);
            continue;
        }
        let declared = code.split_once("struct ").or_else(|| code.split_once("enum "));
        if let Some((_, rest)) = declared.filter(|(before, _)| before.is_empty() || before.starts_with("pub"))
        {
            let name = rest.split(|c: char| !c.is_ascii_alphanumeric()).next().unwrap_or_default().to_owned();
            let indent = line.len() - code.len();
            let mut body = rest[name.len()..].to_owned();
            if line.trim_end().ends_with('{') {
                let close = format!("{}}}", " ".repeat(indent));
                body.extend(
                    lines
                        .by_ref()
                        .take_while(|line| *line != close)
                        .filter(|line| !line.trim_start().starts_with("//")),
                );
            }
            found.push((name, std::mem::take(&mut derives), body));
        } else if !code.starts_with("#[") && !code.starts_with("//") {
            derives.clear();
        }
    }
    found
}

/// True if a type holds a secret. The result depends on the names of fields with bytes or text, and on the types of
/// its fields.
fn holds_a_secret(body: &str) -> bool {
    let mut words =
        body.split(|c: char| !(c.is_ascii_alphanumeric() || c == '_')).filter(|word| !word.is_empty());
    let has_type = words.any(|word| SECRET_TYPES.contains(&word));
    let has_name = body.split(',').any(|field| {
        let Some((name, kind)) = field.split_once(": ") else { return false };
        let name = name.rsplit(|c: char| !(c.is_ascii_alphanumeric() || c == '_')).next().unwrap_or_default();
        let is_bytes = ["Vec<u8>", "[u8", "String", "str", "Bytes"].iter().any(|bytes| kind.contains(bytes));
        is_secret(name) && is_bytes
    });
    has_type || has_name
}

#[test]
fn types_with_secrets_are_not_comparable() {
    let mut broken = Vec::new();
    let mut seen = 0;
    for text in shipped().filter(|text| {
        ["admin", "auth", "config", "net", "stream", "server"]
            .contains(&text.crate_name().unwrap_or_default())
    }) {
        for (name, derives, body) in types(&text.content) {
            let is_named = SECRET_TYPES.contains(&name.as_str()) || name == "PasswordInput";
            if !is_named && !holds_a_secret(&body) {
                continue;
            }
            seen += 1;
            let is_derived =
                ["PartialEq", "PartialOrd", "Hash"].iter().any(|derived| derives.contains(derived));
            let is_written = text.content.contains(&format!("PartialEq for {name}"));
            if is_derived || is_written {
                broken.push(format!("{}: {name} can be compared", text.path));
            }
        }
    }
    assert!(seen > 8, "the types that hold secrets are found: {seen}");
    assert_none("a type that holds a secret can be compared in a time that tells of it", &broken);
}

/// Random generators that must not create secrets.
const GENERATORS: &[&str] =
    &["fastrand", "nanoid", "nanorand", "oorandom", "rand", "rand_core", "ulid", "uuid"];

/// Exceptions: the crate, the generator, and its purpose.
const GENERATOR_EXCEPTIONS: &[(&str, &str, &str)] = &[(
    "cluster",
    "rand",
    "foca asks for a generator, to choose whom it probes; no name and no key comes of it",
)];

/// S065: ids, salts, nonces and keys come from the system's generator. No other generator is available by mistake.
#[test]
#[ignore = "needs cargo"]
fn randomness_comes_from_the_system() {
    let mut broken = Vec::new();
    for package in members() {
        for needed in package.dependencies.iter().filter(|needed| needed.kind == DependencyKind::Normal) {
            let name = short(&package.name);
            let is_excepted =
                GENERATOR_EXCEPTIONS.iter().any(|(by, of, _)| *by == name && *of == needed.name);
            if GENERATORS.contains(&needed.name.as_str()) && !is_excepted {
                broken.push(format!("{name} needs {}", needed.name));
            }
        }
    }
    let names = ["thread_rng", "SmallRng", "seed_from_u64", "RandomState::", "DefaultHasher"];
    for text in shipped() {
        for (number, line) in text.code().production {
            let found = names.iter().filter(|name| line.contains(**name));
            broken.extend(found.map(|name| format!("{}:{number}: {name}", text.path)));
        }
    }
    assert_none("what is to be unguessable comes from getrandom alone", &broken);
}

/// S095: names that clients choose are not kept longer than the objects to which they belong. Data that lives as long
/// as the process is either created once or listed here.
const PERMANENT_DATA: &[(&str, &str)] = &[
    ("crates/admin/src/operations/people/group_moves.rs", "a lock without data"),
    ("crates/admin/src/submit.rs", "the idempotency keys of requests, until their answers"),
    ("crates/net/src/keyring.rs", "the hash of one certificate for each thread"),
    ("crates/net/src/session/pump.rs", "a buffer of an arbiter"),
    ("crates/net/src/session/fair_queue.rs", "the sessions of an arbiter that wait, until their turn"),
    ("crates/runtime/src/backlog.rs", "a number for each write set of an arbiter, until its result"),
    ("crates/runtime/src/local.rs", "the registry of an arbiter: actors that live, each behind its gate"),
    ("crates/scripting/src/engine.rs", "an interpreter for each script and thread, until a reload"),
    ("crates/store/src/compression/codec.rs", "scratch space for one entry, of bounded size"),
    ("crates/xml/src/framer/pool.rs", "scratch space of a few framers, of bounded size"),
];

#[test]
#[ignore = "needs cargo"]
fn nothing_is_interned() {
    let interners = ["lasso", "string_cache", "string-interner", "internment", "ustr", "intaglio"];
    let mut broken = Vec::new();
    for package in members() {
        let found = package.dependencies.iter().filter(|needed| interners.contains(&needed.name.as_str()));
        broken.extend(found.map(|needed| format!("{} needs {}", package.name, needed.name)));
    }
    let changing = ["Mutex<", "RwLock<", "DashMap<", "RefCell<", "ArcSwap<", "SkipMap<"];
    for text in rust_files().filter(|text| text.path.starts_with("crates/") && !text.is_test()) {
        for (number, line) in text.code().production {
            let leaks = ["Box::leak", "String::leak", ".leak()", "mem::forget"]
                .iter()
                .any(|name| line.contains(name));
            let is_static = line.trim_start().starts_with("static ") || line.contains(" static ");
            let is_known = PERMANENT_DATA.iter().any(|(path, _)| *path == text.path);
            if leaks || is_static && changing.iter().any(|kind| line.contains(kind)) && !is_known {
                broken.push(format!("{}:{number}: {}", text.path, line.trim()));
            }
        }
    }
    assert_none("something lives as long as the process and grows", &broken);
}
