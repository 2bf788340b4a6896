//! A restore at one member keeps the revocations that the others have made.

use stentor_cluster_tests::accounts;
use stentor_testkit::server;

const MEMBERS: [&str; 2] = ["a", "b"];
const PEOPLE: u32 = 8;

#[test]
#[ignore = "needs PostgreSQL"]
fn restore_at_one_member_keeps_the_revocations_of_all() -> Result<(), String> {
    let mut cluster = server::cluster(&MEMBERS)?;
    cluster.restore(&accounts::backup(PEOPLE, 1)?)?;
    cluster.start(&MEMBERS)?;
    cluster.run_json("b", &["cluster", "upgrade", "finish"])?;
    let backup = cluster.folder().join("yesterday");
    cluster.run_json("a", &["backup", &backup.to_string_lossy()])?;
    let erased = accounts::jid(0);
    let suspended: Vec<String> = (1..PEOPLE).map(accounts::jid).collect();
    for jid in &suspended {
        cluster.run_json("b", &["user", "disable", jid])?;
    }
    cluster.run_json("b", &["user", "delete", "--everywhere", &erased])?;
    for name in MEMBERS {
        cluster.signal(name, "TERM")?;
        cluster.wait_for_exit(name)?;
    }

    cluster.sql("DROP SCHEMA stentor CASCADE")?;
    let restored = cluster.run_json("a", &["restore", &backup.to_string_lossy()])?;
    let kept = restored.get("kept").and_then(|kept| kept.as_array()).ok_or("nothing is kept")?;
    assert_eq!(kept.len(), PEOPLE as usize, "{restored}");
    cluster.start(&MEMBERS)?;
    for jid in &suspended {
        let user = cluster.run_json("b", &["user", "show", jid])?;
        assert_eq!(user.pointer("/disabled/cause").and_then(|cause| cause.as_str()), Some("suspended"));
    }
    assert!(cluster.run_json("b", &["user", "show", &erased]).is_err());
    Ok(())
}
