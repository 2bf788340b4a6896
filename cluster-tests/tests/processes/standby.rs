//! The stand-by of the database takes over, and lacks the last commits. The cluster continues with the data that is
//! there.

#![allow(clippy::expect_used, reason = "a failed expectation is a failed test")]

use stentor_testkit::server::{DOMAIN, TestCluster, cluster};

type Result<T = ()> = std::result::Result<T, String>;

#[test]
#[ignore = "needs PostgreSQL"]
fn cluster_continues_from_a_standby_without_last_commits() -> Result {
    let mut cluster = cluster(&["a", "b", "c"])?;
    let jid = |name: &str| format!("{name}@{DOMAIN}");
    cluster.start(&["a", "b"])?;
    cluster.run_json("a", &["user", "create", &jid("alice"), "--password", "secret"])?;
    cluster.add_stale_standby()?;
    // This changes the table of members. Each member also writes something.
    cluster.start(&["c"])?;
    for number in 0..12 {
        cluster.run_json("b", &["user", "create", &jid(&format!("lost{number}")), "--password", "secret"])?;
    }
    cluster.fail_over()?;
    // Each member knows something that the database has lost.
    for name in ["a", "b", "c"] {
        let begins = |cluster: &TestCluster| Ok(cluster.full_log(name).contains("restarting the server"));
        cluster.wait_until("it begins anew", begins)?;
    }
    cluster.wait_until_stable(&["a", "b", "c"])?;
    let users = cluster.run_json("c", &["user", "list"])?;
    assert_eq!(users.as_array().map(Vec::len), Some(1), "{users}");
    for number in 0..12 {
        cluster.run_json("b", &["user", "create", &jid(&format!("lost{number}")), "--password", "secret"])?;
    }
    cluster.kill("b");
    cluster.wait_until_stable(&["a", "c"])?;
    cluster.run_json("c", &["user", "show", &jid("alice")])?;
    Ok(())
}
