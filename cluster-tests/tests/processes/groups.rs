//! A change of a group reaches all accounts, whichever member dies while it is in flight.

use serde_json::{Value, json};
use std::fs;
use stentor_testkit::server::{self, DOMAIN, TestCluster};

type Result<T = ()> = std::result::Result<T, String>;

const COUNT: usize = 30;

fn run_command(cluster: &TestCluster, member: &str, command: &str, key: &str) -> Result<Value> {
    let command = command.replace("DOMAIN", DOMAIN);
    let response = cluster.run_json(member, &command.split(' ').collect::<Vec<_>>())?;
    response.pointer(key).cloned().ok_or_else(|| format!("{command}: no {key} in {response}"))
}

#[test]
#[ignore = "needs PostgreSQL"]
fn group_change_survives_the_death_of_either_member() -> Result {
    let mut cluster = server::cluster(&["a", "b"])?;
    cluster.start(&["a", "b"])?;
    cluster.wait_until_stable(&["a", "b"])?;
    let users: String = (0..COUNT).map(|number| format!("<user name='u{number}'/>")).collect();
    let file = cluster.folder().join("accounts.xml");
    let export =
        format!("<server-data xmlns='urn:xmpp:pie:0'><host jid='{DOMAIN}'>{users}</host></server-data>");
    fs::write(&file, export).map_err(|error| error.to_string())?;
    run_command(&cluster, "a", &format!("import {}", file.display()), "")?;
    let accounts: Vec<String> = (0..COUNT).map(|number| format!("u{number}@DOMAIN")).collect();

    // Each member dies once, right after a change.
    let changes = [
        (format!("group create staff@DOMAIN --room {}", accounts.join(" ")), COUNT, ["a", "b"]),
        ("group remove staff@DOMAIN u0@DOMAIN".to_owned(), COUNT - 1, ["b", "a"]),
    ];
    for (command, size, [survivor, victim]) in changes {
        if size < COUNT {
            cluster.start(&[survivor])?;
            cluster.wait_until_stable(&["a", "b"])?;
        }
        run_command(&cluster, survivor, &command, "")?;
        cluster.kill(victim);
        cluster.wait_until_stable(&[survivor])?;
        cluster.wait_until("all accounts have the change", |cluster| {
            Ok(run_command(cluster, survivor, "group show staff@DOMAIN", "/pending")? == 0)
        })?;
        for (number, account) in accounts.iter().enumerate() {
            let expected = if number < COUNT - size { 0 } else { size - 1 };
            assert_eq!(
                run_command(&cluster, survivor, &format!("user show {account}"), "/contacts")?,
                json!(expected)
            );
        }
        let people = run_command(&cluster, survivor, "room show staff@rooms.DOMAIN", "/people")?;
        assert_eq!(people.as_array().map(Vec::len), Some(size));
    }
    Ok(())
}
