//! Members on a store of an earlier format level. `scripts/test.d/upgrade` runs them beside the previous program.

use stentor_cluster_tests::accounts;
use stentor_testkit::server::{self, TestCluster};

const PREVIOUS: u64 = 7;
const NEWEST: u64 = 8;
const MEMBERS: [&str; 2] = ["a", "b"];
const UPGRADE_STORE: [&str; 2] = ["store", "upgrade"];

fn assert_level(cluster: &TestCluster, level: u64) -> Result<(), String> {
    for name in MEMBERS {
        assert_eq!(cluster.metric(name, "stentor_format_level")?, level, "{name}");
    }
    Ok(())
}

#[test]
#[ignore = "needs PostgreSQL"]
fn restored_old_backup_runs_at_the_previous_level_until_finish() -> Result<(), String> {
    let mut cluster = server::cluster(&MEMBERS)?;
    cluster.restore(&accounts::backup_of_level(1, 2, 1)?)?;
    cluster.start(&MEMBERS)?;
    let status = cluster.run_json("a", &["cluster", "upgrade", "status"])?;
    let members = status.get("members").and_then(|members| members.as_array()).ok_or("no members")?;
    let is_new =
        |member: &&serde_json::Value| member["lowest_level"] == PREVIOUS && member["highest_level"] == NEWEST;
    assert_eq!(members.iter().filter(is_new).count(), 2, "{status}");
    cluster.run_json("b", &["domain", "create", "s.example"])?;
    // The command has nothing to do, and must not disturb the members.
    cluster.run_json("a", &UPGRADE_STORE)?;
    assert_level(&cluster, PREVIOUS)?;
    cluster.run_json("a", &["cluster", "upgrade", "finish"])?;
    assert_level(&cluster, NEWEST)
}

#[test]
#[ignore = "needs PostgreSQL"]
fn old_cluster_is_refused_until_its_members_have_stopped_and_it_is_raised() -> Result<(), String> {
    const STATE: &str =
        "SELECT version FROM schema_version; SELECT name FROM members; SELECT name, secret FROM cluster";
    let mut cluster = server::cluster(&MEMBERS)?;
    cluster.restore(&accounts::backup_of_level(3, 2, 1)?)?;
    cluster.start(&["a"])?;
    // From here on, the store shows a cluster of 0.1.0 with one member.
    cluster.sql(
        "UPDATE schema_version SET version = 9; UPDATE members SET info = replace(info, '[7,8]', '[1,3]')",
    )?;
    let before = cluster.sql(STATE)?;

    cluster.launch("b", "")?;
    assert_eq!(cluster.wait_for_exit("b")?.code(), Some(1));
    let log = cluster.full_log("b");
    assert!(log.contains("format level 3") && log.contains("`stentor store upgrade`"), "{log}");
    assert!(cluster.run_json("b", &UPGRADE_STORE).is_err_and(|error| error.contains("still running")));
    assert_eq!(cluster.sql(STATE)?, before);

    cluster.kill("a");
    assert_eq!(cluster.run_json("b", &UPGRADE_STORE)?["previous_level"], 3);
    cluster.start(&MEMBERS)?;
    assert_level(&cluster, PREVIOUS)?;
    cluster.run_json("b", &["user", "show", &accounts::jid(1)]).map(drop)
}
