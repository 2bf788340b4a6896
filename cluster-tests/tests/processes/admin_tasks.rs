//! Admin tasks reach the accounts and rooms of all members, whichever member receives the command.

use serde_json::{Value, json};
use std::fs;
use stentor_testkit::client::TestClient;
use stentor_testkit::server::{self, DOMAIN, DatabaseEngine, TestCluster, TestServer as _, TlsMode};

type Result<T = ()> = std::result::Result<T, String>;

const PASSWORD: &str = "pencil-8f3a1c";
/// The number of accounts and of rooms. It is large enough that both members serve some.
const COUNT: u64 = 12;

fn run_command(cluster: &TestCluster, member: &str, command: &str, key: &str) -> Result<Value> {
    let command = command.replace("DOMAIN", DOMAIN);
    let response = cluster.run_json(member, &command.split(' ').collect::<Vec<_>>())?;
    response.pointer(key).cloned().ok_or_else(|| format!("{command}: no {key} in {response}"))
}

#[test]
#[ignore = "needs PostgreSQL"]
fn presence_covers_all_members_also_after_a_takeover() -> Result {
    let mut cluster = server::cluster(&["a", "b"])?;
    cluster.start(&["a", "b"])?;
    cluster.wait_until_stable(&["a", "b"])?;
    let mut clients = Vec::new();
    for number in 0..COUNT {
        let name = format!("u{number}");
        run_command(&cluster, "a", &format!("user create {name}@DOMAIN --password {PASSWORD}"), "")?;
        let address = cluster.client_address("a", TlsMode::Direct);
        let mut client = TestClient::log_in(address, cluster.ca_file(), &name, PASSWORD, "game")?;
        client.try_send("<presence><status>In a match</status></presence>")?;
        clients.push(client);
    }
    let accounts: String = (0..1_000).map(|number| format!(" u{number}@DOMAIN")).collect();
    let count_playing = |cluster: &TestCluster, member: &str| -> Result<u64> {
        let sessions = run_command(cluster, member, &format!("session list{accounts}"), "")?;
        let is_playing = |session: &&Value| session.pointer("/presence/status") == Some(&json!("In a match"));
        Ok(sessions.as_array().into_iter().flatten().filter(is_playing).count() as u64)
    };
    for member in ["a", "b"] {
        cluster.wait_until("all play", |cluster| Ok(count_playing(cluster, member)? == COUNT))?;
        assert_eq!(run_command(&cluster, member, "user count", "/online")?, COUNT);
        assert!(cluster.metric(member, "stentor_entities")? < 100);
    }

    // A call may fail until the takeover has ended, but it must not take a player for offline.
    cluster.kill("b");
    cluster.wait_until("a call succeeds", |cluster| match count_playing(cluster, "a") {
        Ok(count) => {
            assert_eq!(count, COUNT);
            Ok(true)
        }
        Err(_) => Ok(false),
    })?;
    Ok(())
}

#[test]
#[ignore = "needs PostgreSQL"]
fn admin_tasks_reach_all_members() -> Result {
    let mut cluster = server::cluster(&["a", "b"])?;
    cluster.start(&["a", "b"])?;
    cluster.wait_until_stable(&["a", "b"])?;
    assert_eq!(run_command(&cluster, "b", "user count", "/accounts")?, 0);
    let rows: String = (0..=COUNT).map(|number| format!("u{number},{PASSWORD}\n")).collect();
    let file = cluster.folder().join("accounts.csv");
    fs::write(&file, format!("username,password\n{rows}")).map_err(|error| error.to_string())?;
    assert_eq!(run_command(&cluster, "a", &format!("user bulk {}", file.display()), "/created")?, COUNT + 1);
    assert_eq!(run_command(&cluster, "b", "user count", "/accounts")?, COUNT + 1);

    run_command(&cluster, "a", "room change-defaults membersonly=1", "")?;
    let mut spammer = TestClient::log_in(
        cluster.client_address("b", TlsMode::Direct),
        cluster.ca_file(),
        "u0",
        PASSWORD,
        "x",
    )?;
    for number in 1..=COUNT {
        run_command(&cluster, "b", &format!("room create r{number}@rooms.DOMAIN --owner u0@DOMAIN"), "")?;
        assert_eq!(
            run_command(
                &cluster,
                "a",
                &format!("room show r{number}@rooms.DOMAIN"),
                "/settings/membersonly"
            )?,
            "1"
        );
        spammer
            .try_send(&format!("<message to='u{number}@{DOMAIN}' type='chat'><body>spam</body></message>"))?;
    }
    for number in 1..=COUNT {
        cluster.wait_until("the message waits for its recipient", |cluster| {
            let steps = run_command(cluster, "a", &format!("trace u0@DOMAIN u{number}@DOMAIN"), "/messages")?;
            Ok(steps.pointer("/0/steps/2/reason") == Some(&json!("no client is connected")))
        })?;
    }
    assert_eq!(run_command(&cluster, "a", "announce soon --online", "/sent")?, 1);
    cluster.wait_until("the rooms are listed", |cluster| {
        Ok(run_command(cluster, "b", "space rooms", "/owners")? == COUNT)
    })?;
    assert_eq!(run_command(&cluster, "b", "user ban u0@DOMAIN --dry-run", "/owned")?, COUNT);

    // The survivor may not have noticed yet. The ban waits for the takeover.
    cluster.kill("b");
    assert_eq!(run_command(&cluster, "a", "user ban u0@DOMAIN", "/waiting")?, COUNT);
    assert_eq!(run_command(&cluster, "a", "announce soon", "/sent")?, COUNT);
    assert_eq!(run_command(&cluster, "a", "user show u1@DOMAIN", "/offline_messages")?, 1);
    Ok(())
}

#[test]
#[ignore = "needs PostgreSQL; slow"]
fn count_audit_log_and_export_cover_all_members() -> Result {
    count_audit_log_and_export_on(DatabaseEngine::Postgres)
}

#[test]
#[ignore = "needs MongoDB; slow"]
fn count_audit_log_and_export_cover_all_members_on_mongodb() -> Result {
    count_audit_log_and_export_on(DatabaseEngine::MongoDb)
}

fn count_audit_log_and_export_on(engine: DatabaseEngine) -> Result {
    /// It is large enough that reading all accounts, or all entries, stands out.
    const ACCOUNTS: u64 = 300;
    let mut cluster = server::cluster_on(engine, &["a", "b"])?;
    cluster.start(&["a", "b"])?;
    cluster.wait_until_stable(&["a", "b"])?;
    let count = |cluster: &TestCluster, field| run_command(cluster, "a", "user count", field);
    let rows_read_by = |cluster: &TestCluster, command: &str| -> Result<u64> {
        let before = cluster.metric("a", "stentor_store_rows_read_total")?;
        run_command(cluster, "a", command, "")?;
        Ok(cluster.metric("a", "stentor_store_rows_read_total")? - before)
    };
    assert_eq!(count(&cluster, "/accounts")?, 0);
    for number in 0..ACCOUNTS {
        run_command(&cluster, "b", &format!("user create u{number}@DOMAIN --password {PASSWORD}"), "")?;
    }
    assert_eq!(count(&cluster, "/accounts")?, ACCOUNTS);
    cluster
        .wait_until("a count is cheap", |cluster| Ok(rows_read_by(cluster, "user count")? < ACCOUNTS / 5))?;
    let search = "audit --about u7@DOMAIN";
    cluster.wait_until("a search is cheap", |cluster| Ok(rows_read_by(cluster, search)? < ACCOUNTS / 2))?;
    assert_eq!(run_command(&cluster, "a", search, "/0/account")?, format!("u7@{DOMAIN}"));

    let folder = cluster.folder().join("export");
    run_command(&cluster, "a", &format!("export DOMAIN --folder {}", folder.display()), "")?;
    let document = fs::read_to_string(folder.join("export.xml")).map_err(|error| error.to_string())?;
    assert_eq!(document.matches("<user ").count() as u64, ACCOUNTS);

    // The member takes its list of changes with it.
    for number in 0..COUNT {
        run_command(&cluster, "b", &format!("user disable u{number}@DOMAIN"), "")?;
    }
    cluster.kill("b");
    assert_eq!(count(&cluster, "/disabled")?, COUNT);
    Ok(())
}

#[test]
#[ignore = "needs PostgreSQL; slow"]
fn one_member_runs_a_cleanup_and_another_takes_it_over() -> Result {
    let mut cluster = server::cluster(&["a", "b"])?;
    cluster.start(&["a", "b"])?;
    cluster.wait_until_stable(&["a", "b"])?;
    let rows: String = (0..110).map(|number| format!("u{number},{PASSWORD}\n")).collect();
    let file = cluster.folder().join("accounts.csv");
    fs::write(&file, format!("username,password\n{rows}")).map_err(|error| error.to_string())?;
    run_command(&cluster, "a", &format!("user bulk {}", file.display()), "")?;
    let waiting = |cluster: &TestCluster, member: &str| {
        run_command(cluster, member, "user show u0@DOMAIN", "/offline_messages")
    };
    for spammer in ["u1", "u2", "u3"] {
        run_command(&cluster, "a", &format!("message send {spammer}@DOMAIN u0@DOMAIN spam"), "")?;
        // Then only a search finds the message.
        run_command(&cluster, "a", &format!("chat delete {spammer}@DOMAIN u0@DOMAIN"), "")?;
    }
    cluster.wait_until("the messages wait", |cluster| Ok(waiting(cluster, "a")? == 3))?;
    let wait_for_cleanups = |cluster: &TestCluster, member: &str| {
        cluster.wait_until("the clean-ups have ended", |cluster| {
            Ok(run_command(cluster, member, "user cleanups", "/entries")? == json!([]))
        })
    };

    let mut in_charge = "";
    for (member, spammer) in [("a", "u1"), ("b", "u2")] {
        let id = run_command(&cluster, member, &format!("user ban {spammer}@DOMAIN"), "/cleanup")?;
        let id = id.as_str().ok_or("no id")?;
        let finishers = |cluster: &TestCluster| {
            Vec::from_iter(["a", "b"].into_iter().filter(|member| cluster.full_log(member).contains(id)))
        };
        wait_for_cleanups(&cluster, member)?;
        cluster.wait_until("the log has its end", |cluster| Ok(!finishers(cluster).is_empty()))?;
        let [only] = finishers(&cluster)[..] else { return Err("both members have run it".to_owned()) };
        in_charge = only;
    }
    assert_eq!(waiting(&cluster, "a")?, 1);

    let survivor = if in_charge == "a" { "b" } else { "a" };
    run_command(&cluster, survivor, "user ban u3@DOMAIN", "/cleanup")?;
    cluster.kill(in_charge);
    wait_for_cleanups(&cluster, survivor)?;
    cluster.wait_until("the message is gone", |cluster| Ok(waiting(cluster, survivor) == Ok(json!(0))))
}
