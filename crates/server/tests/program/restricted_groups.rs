//! Restricted groups together with the other tasks for people: a restriction ends only by a step that says so.

use serde_json::Value;
use stentor_testkit::checked::{CheckedServer, PASSWORD, address, wait_for};
use stentor_testkit::client::TestClient;

use crate::console_client::{ConsoleFixture, JULIET};
use crate::console_steps::{ConsoleUser, members};
use crate::domains::{assert_fails, assert_succeeds, stop};
use crate::leavers::{complete, create_accounts, run};
use crate::released::on_data_of;
use crate::sheet::{apply, export, groups_of, import, link_of, sign_up};

const ANN: &str = "ann@example.org";

/// Ann and Bob are in the restricted class 5a. Bob is also in the restricted choir.
fn school() -> ConsoleFixture {
    let console = ConsoleFixture::start();
    for account in [ANN, "bob@example.org"] {
        console.server.ensure_account(account);
    }
    for group in [
        "5a@example.org ann@example.org bob@example.org --restricted",
        "6a@example.org --restricted",
        "choir@example.org bob@example.org --restricted",
        "leavers@example.org",
    ] {
        assert_succeeds(&console.server, &format!("group create {group}"));
    }
    console
}

fn warnings(result: &Value) -> String {
    let all = result["warnings"].as_array().into_iter().flatten();
    all.map(|warning| warning.as_str().unwrap()).collect::<Vec<_>>().join("\n")
}

fn warnings_of(console: &ConsoleFixture, command: &str) -> String {
    warnings(&console.server.run_json(&command.split(' ').collect::<Vec<_>>()))
}

fn keeps_restriction(server: &CheckedServer, username: &str) -> bool {
    run(server, &format!("user show {username}@"))["keeps_restriction"] == true
}

#[test]
fn leaving_the_last_restricted_group_keeps_the_restriction() {
    let console = school();
    let server = &console.server;
    let stays_for_ann = |text: &str| text.contains("restriction stays for 1 account") && text.contains(ANN);
    for (command, is_kept) in [
        ("group move 5a@example.org 6a@example.org ann@example.org", false),
        ("group move-all --from 5a@example.org --to 6a@example.org", false),
        ("user set-groups ann@example.org 6a@example.org", false),
        ("group move 5a@example.org leavers@example.org ann@example.org bob@example.org", true),
        ("group move-all --from 5a@example.org --to leavers@example.org", true),
        ("user set-groups ann@example.org leavers@example.org", true),
        ("group remove 5a@example.org ann@example.org bob@example.org", true),
    ] {
        assert_succeeds(server, "user set-groups ann@example.org 5a@example.org");
        assert_succeeds(server, "user set-groups bob@example.org 5a@example.org choir@example.org");
        let text = warnings_of(&console, command);
        assert!(if is_kept { stays_for_ann(&text) } else { text.is_empty() }, "{command}: {text}");
        wait_for("Ann has left", || run(server, "group show 5a@")["pending"] == 0);
        assert_eq!(keeps_restriction(server, "ann"), is_kept, "{command}");
    }

    assert_succeeds(server, "user set-groups ann@example.org 5a@example.org");
    let file = |class: &str| format!("Username,Groups\njuliet,\nann,{class}\nbob,choir; {class}\n");
    let text = warnings(&import(server, &file("Class 7a"), &[]));
    assert!(stays_for_ann(&text) && text.contains("new groups are not restricted: “Class 7a”"), "{text}");
    assert_eq!(warnings(&apply(server, &file("6a"), &[])), "");
    console.stop(&[]);
}

#[test]
fn deleting_the_last_restricted_group_of_an_invitation_is_reported() {
    let console = school();
    let server = &console.server;
    let file = "Username,Groups\njuliet,\nann,5a\nbob,5a; choir\ncarl,6a; leavers\ndora,6a; choir\n";
    apply(server, file, &[]);
    let deletion = "group delete 6a@example.org --stop-on-warning --yes";
    assert_fails(server, deletion, "restriction stays for 1 account");
    assert_fails(server, deletion, "carl@example.org");

    apply(server, &file.replace("carl,6a", "carl,5a"), &[]);
    assert_succeeds(server, deletion);
    console.stop(&[]);
}

#[test]
fn moving_an_invitation_that_stays_restricted_is_not_reported() {
    let console = school();
    let server = &console.server;
    apply(server, "Username,Groups\ncarl,6a; choir\n", &[]);
    let moves =
        |from| format!("group move-all --from {from}@example.org --to leavers@example.org --stop-on-warning");
    assert_succeeds(server, &moves("6a"));
    assert_fails(server, &moves("choir"), "carl@example.org");
    console.stop(&[]);
}

#[test]
fn invited_people_keep_their_restriction_however_they_lose_its_group() {
    let console = school();
    let server = &console.server;
    run(server, "group create 7a@ --restricted");
    let file = "Username,Groups,Password\ncarl,6a,\ndora,7a,\nemil,choir,\nfay,choir,\ngus,choir,\nhal,6a,\n";
    apply(server, file, &[]);
    run(server, "group delete 6a@");
    run(server, "group move-all --from 7a@ --to leavers@");
    apply(server, &format!("Username,Groups,Password\nemil,leavers,\nfay,leavers,{PASSWORD}\ngus,,\n"), &[]);
    apply(server, "Username,Groups\nemil,\ngus,5a\n", &[]);
    run(server, "user unrestrict hal@");
    for username in ["carl", "dora", "emil", "gus", "hal"] {
        sign_up(server, &link_of(server, username).unwrap(), username);
    }
    for (username, is_kept) in
        [("carl", true), ("dora", true), ("emil", true), ("fay", true), ("gus", false), ("hal", false)]
    {
        assert_eq!(keeps_restriction(server, username), is_kept, "{username}");
    }
    console.stop(&[]);
}

#[test]
fn only_its_own_step_lifts_a_kept_restriction() {
    let console = school();
    let server = &console.server;
    assert_fails(server, &complete("user unrestrict ann@"), "is in the restricted group “5a”");
    run(server, "group move 5a@ leavers@ ann@");
    wait_for("Ann has left", || keeps_restriction(server, "ann"));
    run(server, "group change leavers@ --restricted");
    let text = warnings(&run(server, "group change leavers@ --no-restricted"));
    assert!(text.contains("stays for 1 account") && keeps_restriction(server, "ann"), "{text}");

    let admin = ConsoleUser::new(&console, console.log_in_by_link(""));
    let form = admin.follow(&admin.open(&format!("accounts?show={ANN}")), "Lift the restriction");
    admin.submit(&form, "");
    assert!(!keeps_restriction(server, "ann"));
    console.stop(&[]);
}

#[test]
fn group_of_everybody_leaves_restricted_accounts_out_until_one_is_added_by_name() {
    let console = school();
    let server = &console.server;
    let expect_members =
        |expected: &[&str]| wait_for("the members", || members(&console, "all@example.org") == expected);
    assert_fails(server, &complete("group change 5a@ --everybody"), "its members would reach everybody");
    assert_eq!(run(server, "group create all@ --everybody")["members"], 1);
    assert!(warnings(&run(server, "group show all@")).contains("leaves out 2 restricted accounts"));
    run(server, "group change 5a@ --no-restricted");
    expect_members(&["ann", "juliet"]);
    run(server, "group change all@ --no-everybody");
    run(server, "group move-all --from all@ --to leavers@");
    wait_for("Bob has responded", || run(server, "group show leavers@")["pending"] == 0);
    assert_eq!(members(&console, "leavers@example.org"), ["ann", "juliet"]);
    run(server, "group add all@ bob@");
    expect_members(&["bob"]);
    console.stop(&[]);
}

#[test]
fn several_groups_are_restricted_together_or_not_at_all() {
    let console = school();
    let admin = ConsoleUser::new(&console, console.log_in_by_link(""));
    let form = admin.follow(&admin.open("groups"), "Change several groups");
    assert!(admin.refusal(&form, "groups=5a@example.org&groups=7a&room=true").contains("There is no group"));
    assert!(run(&console.server, "group show 5a@")["room"].is_null());
    admin.submit(&form, "groups=5a@example.org&groups=leavers@example.org&restricted=true");
    assert_eq!(run(&console.server, "group show leavers@")["is_restricted"], true);
    console.stop(&[]);
}

#[test]
fn change_that_would_end_a_restriction_waits_for_the_end_of_the_upgrade() {
    let (server, _receiver) = on_data_of("b306cb0");
    create_accounts(&server, &["mia"]);
    run(&server, "group create pupils@ mia@ --restricted");
    let changes = ["group remove pupils@ mia@", "group create whole-school@ --everybody"];
    for change in changes {
        assert_fails(&server, &complete(change), "needs format level 8");
    }
    run(&server, "cluster upgrade finish");
    for change in changes {
        run(&server, change);
    }
    wait_for("Mia keeps her restriction", || keeps_restriction(&server, "mia"));
    stop(server);
}

/// True if the person finds this text in the archive of the room of 6a.
fn reads(server: &CheckedServer, username: &str, text: &str) -> bool {
    let mut client = TestClient::online(server, address("classes"), &format!("{username}@example.org/a"));
    client.send("<iq type='set' id='page' to='6a@rooms.example.org'><query xmlns='urn:xmpp:mam:2'/></iq>");
    client.read_until("id='page'").contains(text)
}

#[test]
fn class_that_moves_up_does_not_read_last_years_room() {
    type Move = fn(&CheckedServer);
    let moves: [(Move, bool); 5] = [
        (|server| drop(run(server, "group move-all --from 5a@ --to 6a@ --from 6a@ --to 7a@")), false),
        (|server| drop(apply(server, "Username,Groups\nyoung,6a\nold,7a\nolder,7a\n", &[])), false),
        (|server| drop(apply(server, "Username,Groups\nyoung,6a\n", &["--disable-missing"])), false),
        (
            |server| {
                run(server, "group remove 6a@ old@ older@");
                run(server, "group add 6a@ young@");
            },
            false,
        ),
        (|server| drop(run(server, "group move 5a@ 6a@ young@")), true),
    ];
    for (index, (make_move, is_read)) in moves.into_iter().enumerate() {
        let server = CheckedServer::start(&[]);
        create_accounts(&server, &["young", "old", "older"]);
        for group in ["5a@ young@", "6a@ old@ older@ --room", "7a@"] {
            run(&server, &format!("group create {group}"));
        }
        let settle =
            || wait_for("the room has its members", || run(&server, "group show 6a@")["pending"] == 0);
        settle();
        run(&server, "room post 6a@rooms.example.org Teacher Secret");
        make_move(&server);
        settle();
        run(&server, "room post 6a@rooms.example.org Teacher Welcome");
        assert!(reads(&server, "young", "Welcome"), "{index}");
        assert_eq!(reads(&server, "young", "Secret"), is_read, "{index}");
        run(&server, "room change 6a@rooms.example.org hidehistory=0");
        assert!(reads(&server, "young", "Secret"), "{index}: the message is not deleted");
        stop(server);
    }
}

#[test]
fn group_of_everybody_and_deleted_accounts_stay_out_of_the_lists() {
    let console = school();
    let server = &console.server;
    let admin = ConsoleUser::new(&console, console.log_in_by_link(""));
    assert_succeeds(server, "group create all@example.org --everybody --name Everybody");
    assert!(!admin.open("do/invite").contains("all@example.org"));
    assert!(!admin.open("do/group.move-all").contains("all@example.org"));
    let form = admin.follow(&admin.open(&format!("accounts?show={ANN}")), "Change the groups");
    admin.submit(&form, "groups=leavers@example.org");
    run(server, "user unrestrict ann@");
    wait_for("Ann is one of everybody", || groups_of(server, "ann") == ["Everybody", "leavers"]);
    assert_fails(
        server,
        &format!("group move all@example.org 5a@example.org {JULIET}"),
        "contains everybody",
    );
    assert_fails(server, "group move-all --from 6a@example.org --to all@example.org", "contains everybody");
    assert_eq!(members(&console, "5a@example.org"), ["bob"]);

    let file = export(server);
    assert!(file.contains(ANN) && !file.contains("Everybody"), "{file}");
    assert_eq!(admin.follow(&admin.open("accounts?domain=example.org"), "Export CSV"), file);
    assert_eq!(warnings_of(&console, &format!("user trash {ANN}")), "");
    assert!(!export(server).contains(ANN));
    let report = import(server, &file, &[]);
    assert!(report["bad"][0]["problem"].as_str().unwrap().contains("Restore it under"), "{report}");
    assert_succeeds(server, &format!("user restore {ANN}"));
    assert_eq!(export(server), file);
    console.stop(&[]);
}
