//! Admin tasks reach the accounts and rooms of all members, whichever member receives the command.

use serde_json::{Value, json};
use std::fs;
use stentor_testkit::client::TestClient;
use stentor_testkit::server::{self, DOMAIN, TestCluster, TestServer as _, TlsMode};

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
fn admin_tasks_reach_all_members() -> Result {
    let mut cluster = server::cluster(&["a", "b"])?;
    cluster.start(&["a", "b"])?;
    cluster.wait_until_stable(&["a", "b"])?;
    let rows: String = (0..=COUNT).map(|number| format!("u{number},{PASSWORD}\n")).collect();
    let file = cluster.folder().join("accounts.csv");
    fs::write(&file, format!("username,password\n{rows}")).map_err(|error| error.to_string())?;
    assert_eq!(run_command(&cluster, "a", &format!("user bulk {}", file.display()), "/created")?, COUNT + 1);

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
