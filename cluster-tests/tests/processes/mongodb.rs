//! Members of a cluster as processes, with their store in MongoDB.

use serde_json::{Value, json};
use stentor_cluster_tests::accounts;
use stentor_cluster_tests::load::LoadProcess;
use stentor_testkit::server::{DatabaseEngine, TestCluster, cluster, cluster_on};

type Result<T = ()> = std::result::Result<T, String>;

const MEMBERS: [&str; 3] = ["a", "b", "c"];
const CLIENTS: u32 = 12;
/// The messages before a member is killed.
const MESSAGES: usize = 40;

/// One test for all steps, because the database takes long to start.
#[test]
#[ignore = "needs MongoDB, PostgreSQL; slow"]
fn messages_survive_a_killed_member_and_a_move() -> Result {
    let mut cluster = cluster_on(DatabaseEngine::MongoDb, &MEMBERS)?;
    cluster.restore(&accounts::backup(CLIENTS, 4)?)?;
    check_warns(&cluster)?;
    cluster.start(&MEMBERS)?;
    one_is_killed(&mut cluster).and_then(|()| add_and_remove_domains(&cluster)).map_err(|error| {
        let logs = MEMBERS.map(|name| format!("\n--- log of {name}:\n{}", cluster.log_tail(name)));
        format!("{error}{}", logs.concat())
    })?;
    moves_to_postgres(&cluster)
}

/// Each shard of this database has only one server.
fn check_warns(cluster: &TestCluster) -> Result {
    let checked = cluster.run_json("a", &["check", "database"])?;
    let risks = checked.get("risks").and_then(Value::as_array).ok_or(format!("no risks: {checked}"))?;
    assert_eq!(risks.len(), 2, "{checked}");
    Ok(())
}

fn one_is_killed(cluster: &mut TestCluster) -> Result {
    // Small batches are expensive in MongoDB. At a higher rate, a slow machine would fall behind.
    let arguments = "--rate 10 --seconds 600 --until-eof --no-origin-ids --patience 60 --give-up 120";
    let arguments: Vec<_> = arguments.split(' ').collect();
    let mut load = LoadProcess::start(cluster, &MEMBERS, "failover", CLIENTS, &arguments)?;
    load.wait_until("sent", MESSAGES as u64)?;
    cluster.kill("b");
    cluster.wait_until_stable(&["a", "c"])?;
    load.wait_until("back", u64::from(CLIENTS / 3))?;
    // Slots move once more, while their owners write.
    cluster.start(&["b"])?;
    let report = load.finish()?;
    let check = |count: &str| report.pointer(&format!("/check/{count}")).cloned();
    for fault in ["lost", "doubled", "out_of_order", "corrupted", "refused", "unacknowledged"] {
        if check(fault) != Some(json!(0)) || check("received") != check("sent") {
            return Err(format!("{fault}: {report:#}"));
        }
    }
    Ok(())
}

/// One domain with one account remains.
fn add_and_remove_domains(cluster: &TestCluster) -> Result {
    cluster.run_json("a", &["domain", "create", "kept.example", "gone.example"])?;
    for account in ["u@kept.example", "u@gone.example"] {
        cluster.run_json("b", &["user", "create", account, "--password", "pencil-8f3a1c"])?;
    }
    cluster.run_json("c", &["domain", "delete", "gone.example", "--wait"])?;
    check_retained_domain(cluster)
}

fn check_retained_domain(cluster: &TestCluster) -> Result {
    // This member may learn of the removal later than the one that ran the command.
    cluster.wait_until("only the kept domain is listed", |cluster| {
        let domains = cluster.run_json("a", &["domain", "list"])?.to_string();
        Ok(domains.contains("kept.example") && !domains.contains("gone.example"))
    })?;
    assert_eq!(
        cluster.run_json("a", &["user", "list"])?.as_array().map(Vec::len),
        Some(CLIENTS as usize + 1)
    );
    Ok(())
}

fn moves_to_postgres(from: &TestCluster) -> Result {
    let mut to = cluster(&["a"])?;
    let backup = |cluster: &TestCluster| -> Result<String> {
        let file = cluster.folder().join("backup");
        cluster.run_json("a", &["backup", &file.to_string_lossy()])?;
        std::fs::read_to_string(file).map_err(|error| error.to_string())
    };
    let rows = |backup: &str| {
        let mut rows: Vec<String> =
            backup.lines().filter(|line| !line.starts_with("{\"end\"")).map(Into::into).collect();
        rows.sort_unstable();
        rows
    };
    let moved = backup(from)?;
    assert!(moved.matches("<log:entry ").count() >= 2 * MESSAGES, "each message is in two archives");
    to.restore(&moved)?;
    let mut restored = rows(&backup(&to)?);
    // The restore has left its own entry for the audit log, which the next start writes.
    restored.retain(|row| !row.contains("revocations kept: 0") || moved.contains(row));
    assert!(restored == rows(&moved));
    to.start(&["a"])?;
    check_retained_domain(&to)
}
