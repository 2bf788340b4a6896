//! Members of a cluster as processes, with their operator and many clients. Members join, are killed, hang, leave and
//! are refused.

use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Instant;
use stentor_cluster_tests::accounts;
use stentor_cluster_tests::load::Load;
use stentor_cluster_tests::verdict::{self, FAILED, RESUMED};
use stentor_testkit::server::{Cluster, DOMAIN, cluster};

type Result<T = ()> = std::result::Result<T, String>;

const MEMBERS: [&str; 3] = ["a", "b", "c"];
const CLIENTS: u32 = 300;
/// Number of accounts in a group. All of them are contacts of each other.
const GROUP: u32 = 11;
/// One client in this number stays away when it loses its connection.
const AWAY: u32 = 7;
/// The first bytes of a message in the store.
const ENTRY: &[u8] = b"<log:entry ";

/// The name of a fault, and the function that causes it on the member with this index.
type Fault = (&'static str, fn(&mut Cluster, usize) -> Result);

/// Faults that need only the existing members. The cluster is afterwards as it was before.
const FAULTS: &[Fault] = &[
    ("one is killed", one_is_killed),
    ("one hangs", one_hangs),
    ("writes of one come late", writes_of_one_come_late),
];

/// One test for all steps, because each step needs the members of the previous one.
#[test]
#[ignore = "needs PostgreSQL"]
fn cluster_survives_killed_hanging_and_leaving_members() -> Result {
    let mut cluster = cluster(&MEMBERS)?;
    cluster.restore(&accounts::backup(CLIENTS, GROUP)?)?;
    cluster.start(&MEMBERS)?;
    any_member_answers(&cluster)?;
    sessions_are_listed_and_ended(&cluster)?;
    let rounds: Option<usize> = std::env::var("STENTOR_ROUNDS").ok().and_then(|rounds| rounds.parse().ok());
    let faults = FAULTS.iter().cycle().take(rounds.unwrap_or(1) * FAULTS.len());
    let last: Fault = ("one is drained", one_is_drained);
    for ((name, chapter), place) in faults.chain([&last]).zip([1, 2, 0].into_iter().cycle()) {
        let start = Instant::now();
        chapter(&mut cluster, place).map_err(|error| {
            let logs = MEMBERS.map(|name| format!("\n--- log of {name}:\n{}", cluster.log_of(name)));
            format!("{name}: {error}{}", logs.concat())
        })?;
        println!("{name}: {:.1} s", start.elapsed().as_secs_f64());
    }
    one_starts_alone(&mut cluster)
}

fn at(place: usize) -> &'static str {
    MEMBERS.get(place % MEMBERS.len()).copied().unwrap_or_default()
}

fn other_than(place: usize) -> &'static str {
    at(place + 1)
}

/// Waits until the other members have taken over all slots.
fn settled_without(cluster: &Cluster, place: usize) -> Result {
    cluster.settled(&[at(place + 1), at(place + 2)])
}

fn any_member_answers(cluster: &Cluster) -> Result {
    let new = format!("new@{DOMAIN}");
    cluster.ask("a", &["user", "add", &new, "--password", "secret"])?;
    let again = cluster.ask("c", &["user", "add", &new, "--password", "x"]).expect_err("it is there");
    assert!(again.contains("there is an account"), "{again}");
    cluster.ask("c", &["user", "befriend", &new, &accounts::jid(0)])?;
    for number in 0..8 {
        let account = accounts::jid(number);
        cluster.ask("b", &["user", "show", &account])?;
        let locate = |name| cluster.ask(name, &["cluster", "locate", &account]);
        assert_eq!((locate("a")?, locate("b")?), (locate("b")?, locate("c")?));
    }
    let users = cluster.ask("c", &["user", "list"])?;
    assert_eq!(users.as_array().map(Vec::len), Some(CLIENTS as usize + 1));
    assert_eq!(cluster.ask("b", &["session", "list"])?, json!([]));
    assert_eq!(cluster.ask("a", &["cluster", "slots"])?.as_array().map(Vec::len), Some(4_096));
    Ok(())
}

/// The addresses of the sessions that a member lists.
fn sessions(cluster: &Cluster, name: &str, more: &[&str]) -> Result<Vec<String>> {
    let listed = cluster.ask(name, &[&["session", "list"], more].concat())?;
    let jid = |session: &Value| session.get("jid").and_then(Value::as_str).map(str::to_owned);
    Ok(listed.as_array().into_iter().flatten().filter_map(jid).collect())
}

fn sessions_are_listed_and_ended(cluster: &Cluster) -> Result {
    const FEW: u32 = 9;
    let load = ["--contacts", "8", "--seconds", "600", "--settle", "0"];
    let mut load = Load::start(cluster, &MEMBERS, "idle", FEW, &load)?;
    load.wait_until("logged in", FEW.into())?;
    let all: Vec<_> = (0..FEW).map(|number| format!("{}/load", accounts::jid(number))).collect();
    for name in MEMBERS {
        assert_eq!(sessions(cluster, name, &[])?, all, "{name}");
        let users = cluster.ask(name, &["user", "list"])?;
        let counts = users.as_array().into_iter().flatten().filter_map(|user| user.get("sessions")?.as_u64());
        assert_eq!(counts.sum::<u64>(), u64::from(FEW), "{name}");
    }
    assert_eq!(sessions(cluster, "c", &["--user", &accounts::jid(4)])?, all.get(4..5).unwrap_or_default());
    // Members can end sessions of any member. Client N is connected to the member with the index N modulo 3.
    for (name, number) in [("a", 0), ("a", 1), ("b", 5), ("c", 6)] {
        let jid = format!("{}/load", accounts::jid(number));
        cluster.ask(name, &["session", "kick", &jid, "--reason", "off you go"])?;
        assert_eq!(sessions(cluster, name, &["--user", &accounts::jid(number)])?, [""; 0]);
    }
    for name in MEMBERS {
        assert_eq!(sessions(cluster, name, &[])?.len(), FEW as usize - 4, "{name}");
    }
    a_new_password_ends_sessions_everywhere(cluster)?;
    drop(load);
    Ok(())
}

/// S066: the password can be changed at any member, and the client can be connected to any other. Each member has one
/// of these three clients.
fn a_new_password_ends_sessions_everywhere(cluster: &Cluster) -> Result {
    let streams = |cluster: &Cluster, name: &str| -> Result<Option<u64>> {
        Ok(cluster.ask(name, &["status"])?.get("sessions").and_then(Value::as_u64))
    };
    for number in [2, 3, 4] {
        let (asked, of) = (at(number + 1), at(number));
        let before = streams(cluster, of)?.ok_or("no number of sessions")?;
        let jid = accounts::jid(number as u32);
        cluster.ask(asked, &["user", "passwd", &jid, "--password", "another"])?;
        for name in MEMBERS {
            assert_eq!(sessions(cluster, name, &["--user", &jid])?, [""; 0], "{name}");
        }
        cluster.until("its stream is closed", |cluster| Ok(streams(cluster, of)? == Some(before - 1)))?;
        cluster.ask(asked, &["user", "passwd", &jid, "--password", accounts::PASSWORD])?;
    }
    Ok(())
}

/// The clients that lose their connection when this member dies, and how each one returns. A client needs a new
/// stream if its account was served by the same member, or if it stays away until its stream has expired.
fn affected(cluster: &Cluster, place: usize) -> Result<BTreeMap<u32, &'static str>> {
    clients_of(place)
        .map(|number| {
            let is_lost = cluster.locate("a", &format!("load{number}"))? == at(place);
            Ok((number, if is_lost || is_away(number) { FAILED } else { RESUMED }))
        })
        .collect()
}

/// True if a client that lost its connection stays away until its stream has expired.
fn is_away(number: u32) -> bool {
    number.is_multiple_of(AWAY)
}

/// The numbers of the clients that are connected to this member.
fn clients_of(place: usize) -> impl Iterator<Item = u32> {
    (0..CLIENTS).filter(move |number| *number as usize % MEMBERS.len() == place)
}

/// Starts clients that chat. Their messages have no origin ids, so the server cannot recognise repeated ones.
fn chat(cluster: &Cluster) -> Result<Load> {
    let away = AWAY.to_string();
    let arguments = ["--rate", "300", "--seconds", "600", "--until-eof", "--no-origin-ids"];
    let away = ["--stay-away", &away, "--resume-away", "2", "--silence", "10"];
    let mut load = Load::start(cluster, &MEMBERS, "failover", CLIENTS, &[&arguments[..], &away].concat())?;
    load.wait_until("sent", 300)?;
    Ok(load)
}

/// Ends the chat, and checks its result.
fn verdict(load: Load, expected: &BTreeMap<u32, &str>) -> Result {
    verdict::holds(&load.finish()?, expected)
}

fn one_is_killed(cluster: &mut Cluster, place: usize) -> Result {
    let expected = affected(cluster, place)?;
    let slots = |cluster: &Cluster| -> Result<Vec<Value>> {
        let slots = cluster.ask(other_than(place), &["cluster", "slots"])?;
        Ok(slots.as_array().into_iter().flatten().filter_map(|slot| slot.get("member").cloned()).collect())
    };
    let before = slots(cluster)?;
    let mut load = chat(cluster)?;
    cluster.kill(at(place));
    settled_without(cluster, place)?;
    // Waits until all clients are back. A slot may then be given away. If that happens just after a client has gone,
    // contacts may be notified twice (decision 0014).
    load.wait_until("back", expected.len() as u64)?;
    // The member returns during the chat, and gets its slots back.
    cluster.start(&[at(place)])?;
    cluster.until("all slots are where they were", |cluster| Ok(slots(cluster)? == before))?;
    verdict(load, &expected)
}

/// The id of a member's process, and its id in the cluster.
fn incarnation(cluster: &Cluster, name: &str) -> Result<(Value, Value)> {
    let of = |arguments: &[&str], key: &str| -> Result<Value> {
        Ok(cluster.ask(name, arguments)?.get(key).cloned().unwrap_or_default())
    };
    Ok((of(&["status"], "process")?, of(&["cluster", "status"], "member")?))
}

/// Number of write sets that the store refused after the member was removed, and of effects that the member held
/// back. The member logs both before it joins again. `behind` is the number of log lines to skip.
fn tried_in_vain(cluster: &Cluster, name: &str, behind: usize) -> Result<(u64, u64)> {
    // The log may have many later lines, because messages to removed members are refused at once.
    let log = cluster.whole_log_of(name);
    let told = log.lines().skip(behind).filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let mut told = told.filter(|event| event.get("write_sets_refused").is_some());
    let event = told.next().ok_or("it does not tell what it tried")?;
    let count = |key: &str| event.get(key).and_then(Value::as_u64).ok_or(format!("no {key}: {event}"));
    Ok((count("write_sets_refused")?, count("effects_withheld")?))
}

/// The member stops for longer than its lease lasts, while clients still send to it. Then it continues.
fn one_hangs(cluster: &mut Cluster, place: usize) -> Result {
    let expected = affected(cluster, place)?;
    let before = incarnation(cluster, at(place))?;
    let told_before = cluster.whole_log_of(at(place)).lines().count();
    let mut load = chat(cluster)?;
    cluster.signal(at(place), "STOP")?;
    let users = cluster.ask(other_than(place), &["user", "list"])?;
    assert_eq!(
        users.as_array().map(Vec::len),
        Some(CLIENTS as usize + 1),
        "a silent member hides no account"
    );
    settled_without(cluster, place)?;
    load.wait_until("back", expected.len() as u64)?;
    cluster.signal(at(place), "CONT")?;
    cluster.settled(&MEMBERS)?;
    let after = incarnation(cluster, at(place))?;
    assert_eq!(before.0, after.0, "the process is the same");
    assert_ne!(before.1, after.1, "the incarnation is another");
    let (writes, effects) = tried_in_vain(cluster, at(place), told_before)?;
    println!("it tried {writes} write sets and {effects} effects that were not accepted");
    verdict(load, &expected)
}

/// Number of a member's write sets by result: refused because the member was removed, committed, in conflict with
/// others, and failed.
fn outcomes(cluster: &Cluster, name: &str) -> Result<[u64; 4]> {
    let mut counts = [0; 4];
    for (count, outcome) in counts.iter_mut().zip(["fenced", "committed", "conflicting", "failed"]) {
        *count = cluster.metric(name, &format!("stentor_store_write_sets_total{{outcome=\"{outcome}\"}}"))?;
    }
    Ok(counts)
}

/// The member's writes are delayed until other members have taken over its accounts. Then they reach the database.
/// The member cannot cancel them, or know that they are late. Only the database can refuse them.
fn writes_of_one_come_late(cluster: &mut Cluster, place: usize) -> Result {
    let expected = affected(cluster, place)?;
    let before = incarnation(cluster, at(place))?;
    let told_before = cluster.whole_log_of(at(place)).lines().count();
    let mut load = chat(cluster)?;
    let messages_kept = |cluster: &Cluster| {
        let kept = cluster.database_of(at(place)).kept();
        kept.windows(ENTRY.len()).filter(|bytes| *bytes == ENTRY).count()
    };
    // Holds back everything from the next message on. Write sets without messages must pass, because later ones would
    // wait for their results.
    cluster.database_of(at(place)).keep_from(ENTRY);
    cluster.until("messages are on their way", |cluster| Ok(messages_kept(cluster) > 0))?;
    settled_without(cluster, place)?;
    let messages = messages_kept(cluster);
    let told = outcomes(cluster, at(place))?;
    // Only the messages go on. A renewal of the lease would tell the member that it was removed, and it would restart
    // before its metrics are read.
    cluster.database_of(at(place)).let_go();
    let answered = |cluster: &Cluster| Ok(outcomes(cluster, at(place))? != told);
    cluster.until("the database has answered", answered)?;
    let now = outcomes(cluster, at(place))?;
    assert_eq!(now[1..], told[1..], "write sets committed, conflicting and failed, of those that came late");
    // The member learns that it was removed, and starts again. It may join only when all clients are back. If a slot
    // is given away just after a client has gone, contacts may be notified twice (decision 0014).
    let way = cluster.change_database_of(at(place))?;
    way.restore();
    load.wait_until("back", expected.len() as u64)?;
    cluster.database_of(at(place)).restore();
    cluster.settled(&MEMBERS)?;
    assert_ne!(before.1, incarnation(cluster, at(place))?.1, "the incarnation is another");
    let (refused, withheld) = tried_in_vain(cluster, at(place), told_before)?;
    println!("{messages} messages came late; {refused} write sets were refused, {withheld} effects withheld");
    verdict(load, &expected)
}

/// The member first gives its accounts away. Then it closes its connections, and its clients resume their streams at
/// other members.
fn one_is_drained(cluster: &mut Cluster, place: usize) -> Result {
    let how = |number| if is_away(number) { FAILED } else { RESUMED };
    let expected = clients_of(place).map(|number| (number, how(number))).collect();
    let load = chat(cluster)?;
    cluster.ask(at(place), &["cluster", "drain"])?;
    assert_eq!(cluster.ended(at(place))?.code(), Some(0));
    settled_without(cluster, place)?;
    verdict(load, &expected)
}

/// All members die. One that starts later has all accounts.
fn one_starts_alone(cluster: &mut Cluster) -> Result {
    MEMBERS.iter().for_each(|name| cluster.kill(name));
    cluster.start(&["b"])?;
    let all = (0..CLIENTS).step_by(30);
    all.map(accounts::jid).try_for_each(|jid| cluster.ask("b", &["user", "show", &jid]).map(drop))
}

#[test]
#[ignore = "needs PostgreSQL"]
fn member_with_different_settings_is_refused() -> Result {
    let mut cluster = cluster(&["a", "b"])?;
    cluster.start(&["a"])?;
    cluster.launch("b", "keep = false")?;
    assert_eq!(cluster.ended("b")?.code(), Some(1));
    let log = cluster.log_of("b");
    let last: Option<Value> = log.lines().last().and_then(|line| serde_json::from_str(line).ok());
    let told = last.as_ref().and_then(|event| event.get("error")?.as_str()).unwrap_or_default();
    let why = "the settings that all members must share differ between \"b\" and the member \"a\"";
    assert!(told.contains(why), "{log}");
    let named = "`keep` of the host chat.example is false on this member, and true on the others";
    assert!(told.contains(named), "{log}");
    cluster.settled(&["a"])
}
