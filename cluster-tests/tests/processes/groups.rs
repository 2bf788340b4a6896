//! A change of a group reaches all accounts, whichever member dies while it is under way.

use serde_json::{Value, json};
use std::fs;
use stentor_testkit::server::{self, Cluster, DOMAIN};

type Result<T = ()> = std::result::Result<T, String>;

const COUNT: usize = 30;

fn ask(cluster: &Cluster, member: &str, command: &str, key: &str) -> Result<Value> {
    let command = command.replace("DOMAIN", DOMAIN);
    let answer = cluster.ask(member, &command.split(' ').collect::<Vec<_>>())?;
    answer.pointer(key).cloned().ok_or_else(|| format!("{command}: no {key} in {answer}"))
}

#[test]
#[ignore = "needs PostgreSQL"]
fn change_of_a_group_survives_each_member() -> Result {
    let mut cluster = server::cluster(&["a", "b"])?;
    cluster.start(&["a", "b"])?;
    cluster.settled(&["a", "b"])?;
    let users: String = (0..COUNT).map(|number| format!("<user name='u{number}'/>")).collect();
    let file = cluster.folder().join("accounts.xml");
    let export =
        format!("<server-data xmlns='urn:xmpp:pie:0'><host jid='{DOMAIN}'>{users}</host></server-data>");
    fs::write(&file, export).map_err(|error| error.to_string())?;
    ask(&cluster, "a", &format!("import {}", file.display()), "")?;
    let accounts: Vec<String> = (0..COUNT).map(|number| format!("u{number}@DOMAIN")).collect();

    // Each member dies once, right behind a change.
    let changes = [
        (format!("group create staff@DOMAIN --room {}", accounts.join(" ")), COUNT, ["a", "b"]),
        ("group remove staff@DOMAIN u0@DOMAIN".to_owned(), COUNT - 1, ["b", "a"]),
    ];
    for (command, size, [survivor, victim]) in changes {
        if size < COUNT {
            cluster.start(&[survivor])?;
            cluster.settled(&["a", "b"])?;
        }
        ask(&cluster, survivor, &command, "")?;
        cluster.kill(victim);
        cluster.settled(&[survivor])?;
        cluster.until("all accounts have the change", |cluster| {
            Ok(ask(cluster, survivor, "group show staff@DOMAIN", "/pending")? == 0)
        })?;
        for (number, account) in accounts.iter().enumerate() {
            let expected = if number < COUNT - size { 0 } else { size - 1 };
            assert_eq!(
                ask(&cluster, survivor, &format!("user show {account}"), "/contacts")?,
                json!(expected)
            );
        }
        let people = ask(&cluster, survivor, "room show staff@rooms.DOMAIN", "/people")?;
        assert_eq!(people.as_array().map(Vec::len), Some(size));
    }
    Ok(())
}
