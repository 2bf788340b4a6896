//! Tests every way of accessing an account against every way of revoking that access.

use crate::console::{ConsoleFixture, JULIET, encoded};
use crate::domains;
use crate::providers::{by_device_token, device_token};
use stentor_testkit::checked::{PASSWORD, address, wait_for, web};
use stentor_testkit::client::{TestClient, send_iq};

const ITEM: &str = "<entry xmlns='urn:example'/>";

#[test]
fn revoking_an_account_ends_all_access() {
    // The commands, and whether the account may act afterwards.
    let ways: [(&[&str], bool); 5] = [
        (&["user disable"], false),
        (&["user ban"], false),
        (&["user remove"], false),
        (&["user disable", "user enable"], true),
        (&["user passwd --password-stdin"], true),
    ];
    for (commands, may_act) in ways {
        let console = ConsoleFixture::start();
        let server = &console.server;
        let succeeds = |command: &str, input: &str| {
            let words: Vec<_> = command.split('|').collect();
            server.command_with(&words, input.as_bytes()).status.success()
        };
        server.ensure_account("nurse@example.org");
        console.run(&format!("admin grant {JULIET} --role read"), "");
        console.run(&format!("invite {JULIET}"), "");
        let form = format!("address={JULIET}&password={}", encoded(PASSWORD));
        let login = console.log_in("/console/login", &form).expect("a login");
        let mut juliet = TestClient::online(server, address("permits"), &format!("{JULIET}/a"));
        let create = "<pubsub xmlns='http://jabber.org/protocol/pubsub'><create node='news'/></pubsub>";
        send_iq(&mut juliet, "pubsub.example.org", "set", create);
        let slots = ["a", "b"].map(|name| web::slot(&mut juliet, name, 5).0);
        let uploads = |slot: &str| web::status(&web::exchange(server, &web::put(slot, "hello"))) == "201";
        let invitations = || server.run_json(&["invitation", "list"]).as_array().unwrap().len();
        let device = device_token(server, "example.org", "PLAIN", &format!("\0juliet\0{PASSWORD}"));
        let has_device = || by_device_token(server, "example.org", &device).contains("<success");
        let send = format!("message|send|{JULIET}|nurse@example.org|hello");
        let publish = format!("node|publish|{JULIET}|news|{ITEM}");
        let acts = || [succeeds(&send, ""), succeeds(&publish, "")];
        assert_eq!(
            (console.is_logged_in(&login), uploads(&slots[0]), has_device(), invitations(), acts()),
            (true, true, true, 1, [true; 2])
        );

        for command in commands {
            // The same password again, with a new salt.
            assert!(succeeds(&format!("{}|{JULIET}", command.replace(' ', "|")), PASSWORD), "{command}");
        }
        juliet.read_until("</stream:error>");
        assert_eq!(
            [console.is_logged_in(&login), uploads(&slots[1]), has_device()],
            [false; 3],
            "{commands:?}"
        );
        wait_for("the end of the invitation", || invitations() == 0);
        assert_eq!(acts(), [may_act; 2], "{commands:?}");
        assert_eq!(console.log_in("/console/login", &form).is_some(), may_act, "{commands:?}");
        drop(juliet);
        console.stop(&[PASSWORD]);
    }
}

/// Only a stored domain can be closed.
#[test]
fn closing_a_domain_ends_all_access() {
    const ANN: &str = "ann@shop.example";
    let console = ConsoleFixture::start();
    let server = &console.server;
    domains::change_file(server, |text| text + domains::PROFILE);
    domains::assert_succeeds(server, "reload");
    domains::add(server, "shop.example", "");
    server.ensure_account(ANN);
    console.run(&format!("admin grant {ANN} --role read"), "");
    let login = console.log_in("/console/login", &format!("address={ANN}&password={}", encoded(PASSWORD)));
    let mut ann = TestClient::online(server, address("permits"), &format!("{ANN}/a"));
    let slots = ["a", "b"].map(|name| web::slot(&mut ann, name, 5).0);
    let has_access = |slot: &str| {
        let uploads = web::status(&web::exchange(server, &web::put(slot, "hello"))) == "201";
        let sends = server.command(&["message", "send", ANN, JULIET, "hello"]).status.success();
        [console.is_logged_in(login.as_ref().expect("a login")), uploads, sends]
    };
    assert_eq!(has_access(&slots[0]), [true; 3]);
    domains::assert_succeeds(server, "domain close shop.example");
    ann.read_until("<host-gone");
    assert_eq!(has_access(&slots[1]), [false; 3]);
}

#[test]
fn regranting_a_role_does_not_restore_the_login() {
    let console = ConsoleFixture::start();
    let grant = format!("admin grant {JULIET} --role read");
    console.run(&grant, "");
    let form = format!("address={JULIET}&password={}", encoded(PASSWORD));
    let login = console.log_in("/console/login", &form).expect("a login");
    console.run(&format!("admin revoke {JULIET}"), "");
    console.run(&grant, "");
    assert!(!console.is_logged_in(&login));
    console.stop(&[PASSWORD]);
}
