//! Members of a cluster as processes, with their operator and many clients. Members join, are killed, hang, leave and
//! are refused.

use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Instant;
use stentor_cluster_tests::accounts;
use stentor_cluster_tests::load::LoadProcess;
use stentor_cluster_tests::verdict::{self, FAILED, RESUMED};
use stentor_testkit::server::{DOMAIN, TestCluster, cluster};

type Result<T = ()> = std::result::Result<T, String>;

const MEMBERS: [&str; 3] = ["a", "b", "c"];
const CLIENTS: u32 = 300;
/// Number of accounts in a group. All of them are contacts of each other.
const GROUP: u32 = 11;
/// One client in this number stays away when it loses its connection.
const AWAY: u32 = 7;
/// The text of each message of the load. Compression leaves it as it is, because nothing in it repeats.
const MESSAGE_TEXT: &[u8] = b"on it goes";

/// The name of a fault, and the function that causes it on the member with this index.
type FaultCase = (&'static str, fn(&mut TestCluster, usize) -> Result);

/// Faults that need only the existing members. The cluster is afterwards as it was before.
const FAULTS: &[FaultCase] = &[
    ("one is killed", one_is_killed),
    ("one hangs", one_hangs),
    ("writes of one come late", writes_of_one_arrive_late),
];

/// One test for all steps, because each step needs the members of the previous one.
#[test]
#[ignore = "needs PostgreSQL"]
fn cluster_survives_killed_hanging_and_leaving_members() -> Result {
    let mut cluster = cluster(&MEMBERS)?;
    cluster.restore(&accounts::backup(CLIENTS, GROUP)?)?;
    cluster.start(&MEMBERS)?;
    any_member_responds(&cluster)?;
    sessions_are_listed_and_ended(&cluster)?;
    let rounds: Option<usize> = std::env::var("STENTOR_ROUNDS").ok().and_then(|rounds| rounds.parse().ok());
    let faults = FAULTS.iter().cycle().take(rounds.unwrap_or(1) * FAULTS.len());
    let last: FaultCase = ("one is drained", one_is_drained);
    for ((name, inject_fault), index) in faults.chain([&last]).zip([1, 2, 0].into_iter().cycle()) {
        let start = Instant::now();
        inject_fault(&mut cluster, index).map_err(|error| {
            let logs = MEMBERS.map(|name| format!("\n--- log of {name}:\n{}", cluster.log_tail(name)));
            format!("{name}: {error}{}", logs.concat())
        })?;
        println!("{name}: {:.1} s", start.elapsed().as_secs_f64());
    }
    one_starts_alone(&mut cluster)
}

fn at(index: usize) -> &'static str {
    MEMBERS.get(index % MEMBERS.len()).copied().unwrap_or_default()
}

fn other_than(index: usize) -> &'static str {
    at(index + 1)
}

/// Waits until the other members have taken over all slots.
fn wait_for_takeover(cluster: &TestCluster, index: usize) -> Result {
    cluster.wait_until_stable(&[at(index + 1), at(index + 2)])
}

fn any_member_responds(cluster: &TestCluster) -> Result {
    let new = format!("new@{DOMAIN}");
    cluster.run_json("a", &["user", "create", &new, "--password", "secret"])?;
    let again = cluster.run_json("c", &["user", "create", &new, "--password", "x"]).expect_err("it is there");
    assert!(again.contains("already exists"), "{again}");
    cluster.run_json("c", &["user", "befriend", &new, &accounts::jid(0)])?;
    for number in 0..8 {
        let account = accounts::jid(number);
        cluster.run_json("b", &["user", "show", &account])?;
        let locate = |name| cluster.run_json(name, &["cluster", "locate", &account]);
        assert_eq!((locate("a")?, locate("b")?), (locate("b")?, locate("c")?));
    }
    let users = cluster.run_json("c", &["user", "list"])?;
    assert_eq!(users.as_array().map(Vec::len), Some(CLIENTS as usize + 1));
    assert_eq!(cluster.run_json("b", &["session", "list"])?, json!([]));
    assert_eq!(cluster.run_json("a", &["cluster", "slots"])?.as_array().map(Vec::len), Some(4_096));
    Ok(())
}

/// The addresses of the sessions that a member lists.
fn sessions(cluster: &TestCluster, name: &str, more: &[&str]) -> Result<Vec<String>> {
    let listed = cluster.run_json(name, &[&["session", "list"], more].concat())?;
    let jid = |session: &Value| session.get("jid").and_then(Value::as_str).map(str::to_owned);
    Ok(listed.as_array().into_iter().flatten().filter_map(jid).collect())
}

fn sessions_are_listed_and_ended(cluster: &TestCluster) -> Result {
    const FEW: u32 = 9;
    let load = ["--contacts", "8", "--seconds", "600", "--settle", "0"];
    let mut load = LoadProcess::start(cluster, &MEMBERS, "idle", FEW, &load)?;
    load.wait_until("logged in", FEW.into())?;
    let all: Vec<_> = (0..FEW).map(|number| format!("{}/load", accounts::jid(number))).collect();
    for name in MEMBERS {
        assert_eq!(sessions(cluster, name, &[])?, all, "{name}");
        let users = cluster.run_json(name, &["user", "list"])?;
        let counts = users.as_array().into_iter().flatten().filter_map(|user| user.get("sessions")?.as_u64());
        assert_eq!(counts.sum::<u64>(), u64::from(FEW), "{name}");
    }
    assert_eq!(sessions(cluster, "c", &["--user", &accounts::jid(4)])?, all.get(4..5).unwrap_or_default());
    // Members can end sessions of any member. Client N is connected to the member with the index N modulo 3.
    for (name, number) in [("a", 0), ("a", 1), ("b", 5), ("c", 6)] {
        let jid = format!("{}/load", accounts::jid(number));
        cluster.run_json(name, &["session", "kick", &jid, "--reason", "off you go"])?;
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
fn a_new_password_ends_sessions_everywhere(cluster: &TestCluster) -> Result {
    let streams = |cluster: &TestCluster, name: &str| -> Result<Option<u64>> {
        Ok(cluster.run_json(name, &["status"])?.get("sessions").and_then(Value::as_u64))
    };
    for number in [2, 3, 4] {
        let other_member = at(number + 1);
        let of = at(number);
        let before = streams(cluster, of)?.ok_or("no number of sessions")?;
        let jid = accounts::jid(number as u32);
        cluster.run_json(other_member, &["user", "passwd", &jid, "--password", "another"])?;
        for name in MEMBERS {
            assert_eq!(sessions(cluster, name, &["--user", &jid])?, [""; 0], "{name}");
        }
        cluster
            .wait_until("its stream is closed", |cluster| Ok(streams(cluster, of)? == Some(before - 1)))?;
        cluster.run_json(other_member, &["user", "passwd", &jid, "--password", accounts::PASSWORD])?;
    }
    Ok(())
}

/// The clients that lose their connection when this member dies, and how each one returns. A client needs a new
/// stream if its account was served by the same member, or if it stays away until its stream has expired.
fn affected(cluster: &TestCluster, index: usize) -> Result<BTreeMap<u32, &'static str>> {
    clients_of(index)
        .map(|number| {
            let is_lost = cluster.locate("a", &format!("load{number}"))? == at(index);
            Ok((number, if is_lost || is_away(number) { FAILED } else { RESUMED }))
        })
        .collect()
}

/// True if a client that lost its connection stays away until its stream has expired.
fn is_away(number: u32) -> bool {
    number.is_multiple_of(AWAY)
}

/// The numbers of the clients that are connected to this member.
fn clients_of(index: usize) -> impl Iterator<Item = u32> {
    (0..CLIENTS).filter(move |number| *number as usize % MEMBERS.len() == index)
}

/// Starts clients that chat. Their messages have no origin ids, so the server cannot recognise duplicates.
fn chat(cluster: &TestCluster) -> Result<LoadProcess> {
    let away = AWAY.to_string();
    let arguments = ["--rate", "300", "--seconds", "600", "--until-eof", "--no-origin-ids"];
    let away = ["--stay-away", &away, "--resume-away", "2", "--silence", "10"];
    let mut load =
        LoadProcess::start(cluster, &MEMBERS, "failover", CLIENTS, &[&arguments[..], &away].concat())?;
    load.wait_until("sent", 300)?;
    Ok(load)
}

/// Ends the chat, and checks its result.
fn verdict(load: LoadProcess, expected: &BTreeMap<u32, &str>) -> Result {
    verdict::check_failover(&load.finish()?, expected)
}

fn one_is_killed(cluster: &mut TestCluster, index: usize) -> Result {
    let expected = affected(cluster, index)?;
    let slots = |cluster: &TestCluster| -> Result<Vec<Value>> {
        let slots = cluster.run_json(other_than(index), &["cluster", "slots"])?;
        Ok(slots.as_array().into_iter().flatten().filter_map(|slot| slot.get("member").cloned()).collect())
    };
    let before = slots(cluster)?;
    let mut load = chat(cluster)?;
    cluster.kill(at(index));
    wait_for_takeover(cluster, index)?;
    // Waits until all clients are back. A slot may then be given away. If that happens just after a client has gone,
    // contacts may be notified twice (decision 0014).
    load.wait_until("back", expected.len() as u64)?;
    // The member returns during the chat, and gets its slots back.
    cluster.start(&[at(index)])?;
    cluster.wait_until("all slots are where they were", |cluster| Ok(slots(cluster)? == before))?;
    verdict(load, &expected)
}

/// The id of a member's process, and its id in the cluster.
fn incarnation(cluster: &TestCluster, name: &str) -> Result<(Value, Value)> {
    let of = |arguments: &[&str], key: &str| -> Result<Value> {
        Ok(cluster.run_json(name, arguments)?.get(key).cloned().unwrap_or_default())
    };
    Ok((of(&["status"], "process")?, of(&["cluster", "status"], "member")?))
}

/// Number of write sets that the store refused after the member was removed, and of effects that the member held
/// back. The member logs both before it joins again. `behind` is the number of log lines to skip.
fn rejected_writes(cluster: &TestCluster, name: &str, behind: usize) -> Result<(u64, u64)> {
    // The log may have many later lines, because messages to removed members are refused at once.
    let log = cluster.full_log(name);
    let events = log.lines().skip(behind).filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let mut events = events.filter(|event| event.get("write_sets_refused").is_some());
    let event = events.next().ok_or("it does not tell what it tried")?;
    let count = |key: &str| event.get(key).and_then(Value::as_u64).ok_or(format!("no {key}: {event}"));
    Ok((count("write_sets_refused")?, count("effects_withheld")?))
}

/// The member stops for longer than its lease lasts, while clients still send to it. Then it continues.
fn one_hangs(cluster: &mut TestCluster, index: usize) -> Result {
    let expected = affected(cluster, index)?;
    let before = incarnation(cluster, at(index))?;
    let log_lines_before = cluster.full_log(at(index)).lines().count();
    let mut load = chat(cluster)?;
    cluster.signal(at(index), "STOP")?;
    let users = cluster.run_json(other_than(index), &["user", "list"])?;
    assert_eq!(
        users.as_array().map(Vec::len),
        Some(CLIENTS as usize + 1),
        "a silent member hides no account"
    );
    wait_for_takeover(cluster, index)?;
    load.wait_until("back", expected.len() as u64)?;
    cluster.signal(at(index), "CONT")?;
    cluster.wait_until_stable(&MEMBERS)?;
    let after = incarnation(cluster, at(index))?;
    assert_eq!(before.0, after.0, "the process is the same");
    assert_ne!(before.1, after.1, "the incarnation is another");
    let (writes, effects) = rejected_writes(cluster, at(index), log_lines_before)?;
    println!("it tried {writes} write sets and {effects} effects that were not accepted");
    verdict(load, &expected)
}

/// Number of a member's write sets by result: refused because the member was removed, committed, in conflict with
/// others, and failed.
fn write_outcomes(cluster: &TestCluster, name: &str) -> Result<[u64; 4]> {
    let mut counts = [0; 4];
    for (count, outcome) in counts.iter_mut().zip(["fenced", "committed", "conflicting", "failed"]) {
        *count = cluster.metric(name, &format!("stentor_store_write_sets_total{{outcome=\"{outcome}\"}}"))?;
    }
    Ok(counts)
}

/// The member's writes are delayed until other members have taken over its accounts. Then they reach the database.
/// The member cannot cancel them, or know that they are late. Only the database can refuse them.
fn writes_of_one_arrive_late(cluster: &mut TestCluster, index: usize) -> Result {
    let expected = affected(cluster, index)?;
    let before = incarnation(cluster, at(index))?;
    let log_lines_before = cluster.full_log(at(index)).lines().count();
    let mut load = chat(cluster)?;
    let messages_kept = |cluster: &TestCluster| {
        let kept = cluster.database_proxy(at(index)).held();
        kept.windows(MESSAGE_TEXT.len()).filter(|bytes| *bytes == MESSAGE_TEXT).count()
    };
    // Holds back everything from the next message on. Write sets without messages must pass, because later ones would
    // wait for their results.
    cluster.database_proxy(at(index)).hold_from(MESSAGE_TEXT);
    cluster.wait_until("messages are on their way", |cluster| Ok(messages_kept(cluster) > 0))?;
    wait_for_takeover(cluster, index)?;
    let messages = messages_kept(cluster);
    let outcomes_before = write_outcomes(cluster, at(index))?;
    // Only the messages are forwarded. A lease renewal would show the member that it was removed, and it would restart
    // before its metrics are read.
    cluster.database_proxy(at(index)).release_held();
    let has_responded = |cluster: &TestCluster| Ok(write_outcomes(cluster, at(index))? != outcomes_before);
    cluster.wait_until("the database has answered", has_responded)?;
    let now = write_outcomes(cluster, at(index))?;
    assert_eq!(
        now[1..],
        outcomes_before[1..],
        "write sets committed, conflicting and failed, of those that came late"
    );
    // The member learns that it was removed, and starts again. It may join only when all clients are back. If a slot
    // is given away just after a client has gone, contacts may be notified twice (decision 0014).
    let old_proxy = cluster.replace_database_proxy(at(index))?;
    old_proxy.restore();
    load.wait_until("back", expected.len() as u64)?;
    cluster.database_proxy(at(index)).restore();
    cluster.wait_until_stable(&MEMBERS)?;
    assert_ne!(before.1, incarnation(cluster, at(index))?.1, "the incarnation is another");
    let (refused, withheld) = rejected_writes(cluster, at(index), log_lines_before)?;
    println!("{messages} messages came late; {refused} write sets were refused, {withheld} effects withheld");
    verdict(load, &expected)
}

/// The member first gives its accounts away. Then it closes its connections, and its clients resume their streams at
/// other members.
fn one_is_drained(cluster: &mut TestCluster, index: usize) -> Result {
    let how = |number| if is_away(number) { FAILED } else { RESUMED };
    let expected = clients_of(index).map(|number| (number, how(number))).collect();
    let load = chat(cluster)?;
    cluster.run_json(at(index), &["cluster", "drain"])?;
    assert_eq!(cluster.wait_for_exit(at(index))?.code(), Some(0));
    wait_for_takeover(cluster, index)?;
    verdict(load, &expected)
}

/// All members die. One that starts later has all accounts.
fn one_starts_alone(cluster: &mut TestCluster) -> Result {
    for name in MEMBERS.iter() {
        cluster.kill(name);
    }
    cluster.start(&["b"])?;
    let all = (0..CLIENTS).step_by(30);
    all.map(accounts::jid).try_for_each(|jid| cluster.run_json("b", &["user", "show", &jid]).map(drop))
}

#[test]
#[ignore = "needs PostgreSQL"]
fn member_with_different_settings_is_refused() -> Result {
    let mut cluster = cluster(&["a", "b"])?;
    cluster.start(&["a"])?;
    cluster.launch("b", "keep = false")?;
    assert_eq!(cluster.wait_for_exit("b")?.code(), Some(1));
    let log = cluster.log_tail("b");
    let last: Option<Value> = log.lines().last().and_then(|line| serde_json::from_str(line).ok());
    let error = last.as_ref().and_then(|event| event.get("error")?.as_str()).unwrap_or_default();
    let why = "the settings that all cluster members must share differ between \"b\" and \"a\"";
    assert!(error.contains(why), "{log}");
    let named = "`keep` of the host chat.example is false on this cluster member, and true on the others";
    assert!(error.contains(named), "{log}");
    cluster.wait_until_stable(&["a"])
}
