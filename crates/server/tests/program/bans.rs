//! Bans of lists and domains, and the clean-ups of bans and erasures on a server that is too large to search at once.

use std::fs;

use data_encoding::HEXLOWER;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use stentor_testkit::checked::{CheckedServer, PASSWORD, wait_for};

use crate::console_client::ConsoleFixture;
use crate::console_steps::ConsoleUser;
use crate::domains::{assert_fails, stop};
use crate::leavers::{complete, create_accounts, is_disabled, run};

/// Restores the server's own backup, after `change` has edited its rows.
fn with_rows(server: CheckedServer, change: impl FnOnce(&mut Vec<Value>)) -> CheckedServer {
    let backup = String::from_utf8(server.command(&["backup", "-"]).stdout).unwrap();
    let (header, rest) = backup.split_once('\n').unwrap();
    let mut rows: Vec<Value> = rest.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    rows.pop();
    change(&mut rows);
    let text = rows.iter().fold(format!("{header}\n"), |text, row| format!("{text}{row}\n"));
    let count = rows.iter().filter(|row| row.get("secret").is_none()).count();
    let end = json!({ "end": { "rows": count, "sha256": HEXLOWER.encode(&Sha256::digest(&text)) } });
    let path = server.folder().join("edited");
    fs::write(&path, format!("{text}{end}\n")).unwrap();
    server.kill_and_restore(&path)
}

/// Adds more accounts than one page has.
fn add_crowd(rows: &mut Vec<Value>) {
    let account = rows.iter().find(|row| row["record"]["collection"] == "account").unwrap().clone();
    for number in 0..250 {
        let mut row = account.clone();
        row["record"]["owner"] = json!(format!("crowd{number}@example.org"));
        rows.push(row);
    }
}

/// Makes an account one of 0.5.0.
fn remove_coverage(rows: &mut Vec<Value>, username: &str) {
    let count = rows.len();
    let owner = format!("{username}@example.org");
    rows.retain(|row| row["record"]["key"] != "coverage" || row["record"]["owner"] != owner);
    assert_eq!(rows.len(), count - 1);
}

/// Adds a clean-up, as a crash right after its operation leaves it.
fn add_cleanup(rows: &mut Vec<Value>, name: &str, task: &Value) {
    let id = name.rsplit(' ').next().unwrap();
    let value = json!({ "v": 1, "id": id, "requested": 1, "scope": null, "task": task }).to_string();
    let at = rows.iter().position(|row| row["record"]["collection"] == "registry").unwrap();
    let mut row = rows[at].clone();
    row["record"]["key"] = json!(name);
    row["record"]["value"] = json!(value);
    rows.insert(at, row);
}

/// Creates Juliet and these accounts, each of which writes to her.
fn write_to_juliet(server: &CheckedServer, senders: &[&str]) {
    create_accounts(server, &["juliet"]);
    create_accounts(server, senders);
    for sender in senders {
        run(server, &format!("message send {sender}@ juliet@ from-{sender}."));
    }
    wait_for("the messages", || senders_in_archive(server, senders) == senders);
}

/// Those of the senders of whom Juliet has a message.
fn senders_in_archive<'a>(server: &CheckedServer, senders: &[&'a str]) -> Vec<&'a str> {
    let archive =
        String::from_utf8(server.command(&["archive", "export", "juliet@example.org"]).stdout).unwrap();
    senders.iter().copied().filter(|sender| archive.contains(&format!("from-{sender}."))).collect()
}

fn wait_for_cleanups(server: &CheckedServer) {
    wait_for("the clean-ups", || run(server, "user cleanups")["entries"] == json!([]));
}

#[test]
fn ban_searches_all_accounts_only_if_the_spammers_archive_may_lack_a_message() {
    const SENDERS: [&str; 7] = ["plain", "hint", "deleter", "cleared", "old", "recent", "honest"];
    let server = CheckedServer::start(&[]);
    write_to_juliet(&server, &SENDERS);
    let hinted = "<message to='ann@example.org' type='chat'><body>pills</body>\
                  <no-permanent-store xmlns='urn:xmpp:hints'/></message>";
    create_accounts(&server, &["ann"]);
    server.run_json(&["stanza", "send", "hint@example.org", hinted]);
    wait_for("the unarchived message", || run(&server, "user show ann@")["offline_messages"] == 1);
    run(&server, "chat delete deleter@ juliet@");
    wait_for("the deletion of the archive", || {
        run(&server, "archive delete cleared@");
        !server
            .command(&["archive", "export", "cleared@example.org"])
            .stdout
            .windows(5)
            .any(|text| text == b"from-")
    });
    run(&server, "room create den@rooms.example.org --owner plain@");
    wait_for("the membership", || run(&server, "user rooms plain@") != json!([]));
    let server = with_rows(server, |rows| {
        add_crowd(rows);
        remove_coverage(rows, "old");
        remove_coverage(rows, "recent");
    });

    let plain = run(&server, "user ban plain@ --destroy-rooms");
    assert_eq!((&plain["cleanup"], &plain["waiting"], &plain["owned"]), (&Value::Null, &json!(1), &json!(1)));
    assert_fails(&server, "room show den@rooms.example.org", "there is no room");

    // An old account's archive is complete from its first message after the upgrade.
    run(&server, "message send recent@ honest@ hello");
    let recent = run(&server, "user ban recent@ --since 2100-01-01");
    assert_eq!(recent["cleanup"], Value::Null);

    assert_eq!(run(&server, "user ban deleter@ --dry-run")["waiting"], 1);
    for sender in ["hint", "deleter", "cleared", "old"] {
        let report = run(&server, &format!("user ban {sender}@"));
        assert!(report["cleanup"].is_string() && is_disabled(&server, sender), "{sender}: {report}");
    }
    let server = server.kill_and_restart();
    wait_for_cleanups(&server);
    assert_eq!(senders_in_archive(&server, &SENDERS), ["recent", "honest"]);
    assert_eq!(run(&server, "user show ann@")["offline_messages"], 0);
    stop(server);
}

#[test]
fn cleanup_continues_after_a_crash_and_spares_those_who_are_not_banned_any_more() {
    const SENDERS: [&str; 4] = ["banned", "forgiven", "gone", "returned"];
    let server = CheckedServer::start(&[]);
    write_to_juliet(&server, &SENDERS);
    run(&server, "user disable banned@ --cause banned");
    run(&server, "user delete gone@");
    let server = with_rows(server, |rows| {
        let senders = ["banned@example.org", "forgiven@example.org"];
        let ban = json!({ "kind": "ban", "senders": senders, "since": 0, "destroys_rooms": false });
        add_cleanup(rows, "cleanup ban 1", &ban);
        for person in ["gone@example.org", "returned@example.org"] {
            let name = format!("cleanup {:.20} 2", HEXLOWER.encode(&Sha256::digest(person)));
            add_cleanup(rows, &name, &json!({ "kind": "erasure", "person": person }));
        }
    });
    wait_for_cleanups(&server);
    assert_eq!(senders_in_archive(&server, &SENDERS), ["forgiven", "returned"]);
    stop(server);
}

#[test]
fn erasure_on_a_large_server_ends_in_the_background_and_then_frees_the_name() {
    let server = CheckedServer::start(&[]);
    write_to_juliet(&server, &["eva", "honest"]);
    let server = with_rows(server, add_crowd);
    let erased = run(&server, "user delete eva@ --everywhere");
    assert!(erased["warnings"].to_string().contains("in the background"), "{erased}");
    let create = ["user", "create", "eva@example.org", "--password", PASSWORD];
    wait_for("the free name", || server.command(&create).status.success());
    assert_eq!(run(&server, "user cleanups")["entries"], json!([]));
    assert_eq!(senders_in_archive(&server, &["eva", "honest"]), ["honest"]);
    stop(server);
}

#[test]
fn list_is_banned_in_one_search_and_each_address_is_audited() {
    const SENDERS: [&str; 6] = ["a", "b", "c", "d", "e", "honest"];
    let server = CheckedServer::start(&[]);
    write_to_juliet(&server, &SENDERS);
    let server = with_rows(server, |rows| {
        add_crowd(rows);
        for sender in ["a", "b", "c", "d"] {
            remove_coverage(rows, sender);
        }
    });
    // Only the search can find these.
    for sender in ["a", "b"] {
        run(&server, &format!("chat delete {sender}@ juliet@"));
    }
    let list = "a@ b@ c@ d@ e@ bot@far.example";
    let counted = run(&server, &format!("user ban-many {list} --dry-run"));
    assert_eq!((&counted["banned"], &counted["waiting"]), (&json!(6), &json!(5)));
    assert!(!is_disabled(&server, "a"));
    assert_fails(&server, &complete(&format!("user ban-many {list} typo@")), "skipped 1 of the addresses");
    wait_for_cleanups(&server);
    assert_eq!(senders_in_archive(&server, &SENDERS), ["honest"]);
    assert_eq!(run(&server, "user banned"), json!([{ "jid": "bot@far.example", "host": null }]));
    assert!(run(&server, "audit --about e@").to_string().contains("\"user.ban\""));
    stop(server);
}

#[test]
fn domain_of_another_server_is_banned_and_our_own_is_refused() {
    let server = CheckedServer::start(&[]);
    for domain in ["example.org", "rooms.example.org", "pubsub.example.org"] {
        assert_fails(&server, &format!("user ban {domain}"), "belongs to this server");
    }
    assert_fails(&server, "user ban typo", "name@domain");
    run(&server, "user ban spam.example");
    assert_eq!(run(&server, "user banned"), json!([{ "jid": "spam.example", "host": null }]));
    assert_fails(&server, "user unban bot@spam.example", "the ban of spam.example includes it");
    run(&server, "user unban spam.example");
    assert_eq!(run(&server, "user banned"), json!([]));
    stop(server);
}

#[test]
fn moderator_bans_the_selected_accounts_in_the_console() {
    const SENDERS: [&str; 3] = ["bot1", "bot2", "honest"];
    let console = ConsoleFixture::start();
    write_to_juliet(&console.server, &SENDERS);
    let moderator = ConsoleUser::new(&console, console.log_in_by_link("--role moderate"));
    let ticked = "_account=bot1@example.org&_account=bot2@example.org";
    let form = moderator.select(&moderator.open("accounts"), ticked, "Ban");
    let result = moderator.submit(&form, "_sure=yes");
    assert!(result.contains("2 addresses are banned. The ban removed 2 offline messages."), "{result}");
    assert_eq!(senders_in_archive(&console.server, &SENDERS), ["honest"]);
    assert!(moderator.follow(&moderator.open("reports"), "Clean-ups").contains("All clean-ups have ended."));
    console.stop(&[]);
}
