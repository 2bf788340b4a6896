//! Unmodified third-party clients chat with each other through the server.
//!
//!     cargo test --package stentor-cluster-tests --test third_party -- [--against SERVER] [CLIENT]
//!
//! This installs the clients, and then runs pairs of them through the same steps. `CLIENT` selects the pairs with
//! that client. `SERVER` is `stentor`, `members`, `killed` or `prosody`. By default, the test uses the first three.
//! `prosody` checks the steps themselves. A client that is not available is skipped with the reason, and counted.
//! A step that a client cannot do is not applicable.

use std::path::Path;
use std::process::ExitCode;
use std::thread;
use std::time::Instant;
use stentor_cluster_tests::driver::Program;
use stentor_cluster_tests::install::{CLIENTS, Client, Missing};
use stentor_cluster_tests::killed;
use stentor_cluster_tests::scenario::{self, Outcome};
use stentor_testkit::process;
use stentor_testkit::server::{self, Cluster, Mechanisms, NoCluster, Server};

/// The pairs of clients. All libraries are paired with each other, and each program with two clients that behave
/// differently.
const PAIRS: &[(&str, &str)] = &[
    ("slixmpp", "xmpp-js"),
    ("xmpp-js", "tokio-xmpp"),
    ("tokio-xmpp", "slixmpp"),
    ("profanity", "slixmpp"),
    ("profanity", "tokio-xmpp"),
    ("go-sendxmpp", "slixmpp"),
    ("go-sendxmpp", "profanity"),
];

/// The servers for the test: a single process, a cluster, and a cluster of which members are killed. In the cluster,
/// the two clients of a pair are at different members. A client that loses its connection continues at a third one.
const SERVERS: &[&str] = &["stentor", MEMBERS, KILLED];

const MEMBERS: &str = "members";
const KILLED: &str = "killed";

struct Arguments {
    against: Option<String>,
    client: Option<String>,
}

fn main() -> ExitCode {
    let arguments = arguments(std::env::args().skip(1));
    let wanted =
        |(a, b): &(&str, &str)| arguments.client.as_deref().is_none_or(|name| name == *a || name == *b);
    let pairs: Vec<_> = PAIRS.iter().copied().filter(wanted).collect();
    let programs = install(&pairs);
    let names = arguments.against.as_deref().map_or(SERVERS.to_vec(), |name| vec![name]);
    let outcomes: Vec<Outcome> = names.iter().flat_map(|name| against(name, &programs, &pairs)).collect();
    let count = |kind: fn(&Outcome) -> bool| outcomes.iter().filter(|outcome| kind(outcome)).count();
    let failed = count(|outcome| matches!(outcome, Outcome::Failed(_)));
    let skipped = count(|outcome| matches!(outcome, Outcome::Skipped(_)));
    let passed = count(|outcome| *outcome == Outcome::Passed);
    println!("{} not applicable", count(|outcome| matches!(outcome, Outcome::NotApplicable(_))));
    println!("{passed} passed, {failed} failed, {skipped} skipped");
    if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Runs all pairs at the same time against the server with this name.
fn against(name: &str, programs: &Programs, pairs: &[(&'static str, &'static str)]) -> Vec<Outcome> {
    println!("against {name}:");
    if name == KILLED {
        return while_members_die(programs, pairs);
    }
    let servers = match start(name) {
        Ok(servers) => servers,
        Err(outcome) => {
            println!("{name}: {outcome}");
            return vec![outcome];
        }
    };
    let server = |(a, b): (&str, &str)| match [a, b].iter().any(|client| needs_plain(client, name)) {
        true => servers.last(),
        false => servers.first(),
    };
    let outcomes: Vec<Outcome> = thread::scope(|scope| {
        let tell = |pair| {
            let server = server(pair).expect("one was started");
            scope.spawn(move || tell(server.as_ref(), programs, pair))
        };
        let told: Vec<_> = pairs.iter().copied().map(tell).collect();
        let broken = |_| vec![Outcome::Failed("the test itself panicked".to_owned())];
        told.into_iter().flat_map(|pair| pair.join().unwrap_or_else(broken)).collect()
    });
    if outcomes.iter().any(|outcome| matches!(outcome, Outcome::Failed(_))) {
        for server in &servers {
            let log = std::fs::read(server.log()).unwrap_or_default();
            println!("--- log of the server:\n{}", process::last_lines(&String::from_utf8_lossy(&log), 80));
        }
    }
    outcomes
}

/// Starts a server for clients that support SCRAM, and one for all others. A cluster serves both.
fn start(name: &str) -> Result<Vec<Box<dyn Server>>, Outcome> {
    if name == MEMBERS {
        return Ok(vec![Box::new(cluster()?)]);
    }
    let start = |offered| server::start(name, offered).map_err(Outcome::Failed);
    [Mechanisms::ScramOnly, Mechanisms::PlainToo].into_iter().map(start).collect()
}

fn cluster() -> Result<Cluster, Outcome> {
    let mut cluster = Cluster::new(&killed::MEMBERS).map_err(|error| match error {
        NoCluster::Absent(reason) => Outcome::Skipped(reason),
        NoCluster::Broken(reason) => Outcome::Failed(reason),
    })?;
    cluster.start(&killed::MEMBERS).map_err(Outcome::Failed)?;
    Ok(cluster)
}

/// Runs all available pairs while two members are killed.
fn while_members_die(programs: &Programs, pairs: &[(&'static str, &'static str)]) -> Vec<Outcome> {
    let start = Instant::now();
    let mut outcomes = Vec::new();
    let mut say = |who: &str, step: &str, outcome: Outcome| {
        println!("{who}: {step}: {outcome}");
        outcomes.push(outcome);
    };
    let mut there = Vec::new();
    for &(a, b) in pairs {
        match (program(programs, a), program(programs, b)) {
            (Ok(first), Ok(second)) => there.push(((a, first), (b, second))),
            (Err(outcome), _) | (_, Err(outcome)) => say(&format!("{a} + {b}"), "install", outcome),
        }
    }
    match cluster() {
        Ok(mut cluster) => {
            match killed::play(&mut cluster, &there) {
                Ok(told) => {
                    for (((a, _), (b, _)), steps) in there.iter().zip(told) {
                        steps
                            .into_iter()
                            .for_each(|(step, outcome)| say(&format!("{a} + {b}"), step, outcome));
                    }
                }
                Err(reason) => say(KILLED, "play", Outcome::Failed(reason)),
            }
            if outcomes.iter().any(|outcome| matches!(outcome, Outcome::Failed(_))) {
                killed::MEMBERS
                    .iter()
                    .for_each(|name| println!("--- log of {name}:\n{}", cluster.log_of(name)));
            }
        }
        Err(outcome) => say(KILLED, "start", outcome),
    }
    println!("{KILLED}: {:.1} s", start.elapsed().as_secs_f64());
    outcomes
}

/// True if the client shares no SCRAM mechanism with the server.
fn needs_plain(client: &str, server: &str) -> bool {
    match client {
        // Debian's version supports only PLAIN and DIGEST-MD5.
        "go-sendxmpp" => true,
        // Over TLS 1.3, this client uses SCRAM-PLUS with tls-exporter, or PLAIN. Debian's Prosody does not support
        // tls-exporter.
        "tokio-xmpp" => server == "prosody",
        _ => false,
    }
}

/// Options of the usual test harness are accepted, and have no effect.
fn arguments(mut given: impl Iterator<Item = String>) -> Arguments {
    let mut arguments = Arguments { against: None, client: None };
    while let Some(argument) = given.next() {
        match argument.as_str() {
            "--against" => arguments.against = given.next(),
            option if option.starts_with('-') => {}
            name => arguments.client = Some(name.to_owned()),
        }
    }
    arguments
}

type Programs = Vec<(&'static str, Result<Program, Missing>)>;

/// Installs the clients of these pairs, all at the same time.
fn install(pairs: &[(&str, &str)]) -> Programs {
    let target = Path::new(env!("CARGO_TARGET_TMPDIR"))
        .parent()
        .expect("the temporary folder is in the target folder");
    let clients =
        CLIENTS.iter().filter(|client| pairs.iter().any(|(a, b)| client.name == *a || client.name == *b));
    thread::scope(|scope| {
        let install = |client: &'static Client| {
            scope.spawn(move || {
                let start = Instant::now();
                let program = client.install(target);
                println!("install {}: {:.1} s", client.name, start.elapsed().as_secs_f64());
                (client.name, program)
            })
        };
        let installing: Vec<_> = clients.map(install).collect();
        installing.into_iter().map(|client| client.join().expect("installing does not panic")).collect()
    })
}

/// The program of a client. The error is the result for tests that need it.
fn program<'a>(programs: &'a Programs, name: &str) -> Result<&'a Program, Outcome> {
    match programs.iter().find(|(client, _)| *client == name) {
        Some((_, Ok(program))) => Ok(program),
        Some((_, Err(Missing::Absent(reason)))) => Err(Outcome::Skipped(format!("{name}: {reason}"))),
        Some((_, Err(Missing::Broken(reason)))) => Err(Outcome::Failed(format!("{name}: {reason}"))),
        None => Err(Outcome::Failed(format!("{name} is not in clients/"))),
    }
}

fn tell(server: &dyn Server, programs: &Programs, (a, b): (&'static str, &'static str)) -> Vec<Outcome> {
    let start = Instant::now();
    let told = match (program(programs, a), program(programs, b)) {
        (Ok(first), Ok(second)) => scenario::play(server, (a, first), (b, second)),
        (Err(outcome), _) | (_, Err(outcome)) => vec![("install", outcome)],
    };
    let lines: Vec<_> =
        told.iter().map(|(step, outcome)| format!("{a} + {b}: {step}: {outcome}\n")).collect();
    println!("{}{a} + {b}: {:.1} s", lines.concat(), start.elapsed().as_secs_f64());
    told.into_iter().map(|(_, outcome)| outcome).collect()
}
