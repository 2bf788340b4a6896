//! The console shows the result of an operation, and the state of the server, as they are.

use std::collections::BTreeSet;

use serde_json::json;
use stentor_testkit::certificates::write_private;
use stentor_testkit::checked::{PASSWORD, address, wait_for, web};
use stentor_testkit::client::TestClient;
use stentor_testkit::mock_service::MockService;

use crate::console_client::{ConsoleFixture, ConsoleLogin, JULIET, OWN_SITE, between, encoded, exchange};
use crate::console_steps::ConsoleUser;
use crate::domains::{assert_fails, change_file};

#[test]
fn page_shows_the_cause_and_command_adds_the_hint() {
    let console = ConsoleFixture::start();
    let admin = ConsoleUser::new(&console, console.log_in_by_link(""));
    for (operation, fields, command, cause, hint) in [
        (
            "domain.close",
            "domain=shop.test",
            "domain close shop.test",
            "here is no domain shop.test",
            "see `stentor domain list`",
        ),
        (
            "token.revoke",
            "id=0a&_sure=yes",
            "token delete 0a",
            "here is no token 0a",
            "`stentor token list` shows the ids",
        ),
    ] {
        assert_eq!(admin.refusal(&admin.open(&format!("do/{operation}")), fields), format!("T{cause}."));
        assert_fails(&console.server, command, &format!("t{cause}; {hint}"));
    }
    console.stop(&[]);
}

#[test]
fn failure_in_a_result_is_not_shown_as_success() {
    let console = ConsoleFixture::with_unreachable_server();
    let admin = ConsoleUser::new(&console, console.log_in_by_link(""));
    let assert_failed = |page: String, expected: &str| {
        let notice = between(&page, "notice bad", "</p>").unwrap_or_default();
        assert!(notice.contains(expected) && !page.contains("notice good"), "{page}");
    };
    assert_failed(admin.open("do/s2s.check?domain=far.example"), "far.example cannot be reached");
    assert_failed(
        admin.submit(&admin.open("do/s2s.connect?domain=far.example"), ""),
        "far.example cannot be reached",
    );
    assert_failed(admin.open(&format!("do/check.push?jid={JULIET}")), "has registered for push");
    assert_failed(
        admin.submit(&admin.open("do/user.enable-many"), "accounts=juliet%0Anobody"),
        "Skipped 1 account",
    );
    assert_failed(
        admin.submit(&admin.open("do/user.bulk"), "file=jid,password%0Aa+b@example.org,secret"),
        "bad rows",
    );

    console.run(&format!("user disable {JULIET}"), "");
    console.run(&format!("user ban {JULIET}"), "");
    let page = admin.submit(&admin.open("do/user.enable"), "jid=juliet");
    assert!(page.contains("notice warn") && !page.contains("notice good"), "{page}");
    console.stop(&[]);
}

#[test]
fn counts_are_of_what_has_changed() {
    let console = ConsoleFixture::start();
    for name in ["anna", "bert"] {
        console.server.ensure_account(&format!("{name}@example.org"));
    }
    console.run("group create old@example.org anna@example.org --restricted", "");
    console.run("group create new@example.org bert@example.org", "");
    let admin = ConsoleUser::new(&console, console.log_in_by_link(""));
    for (operation, fields, expected) in [
        ("user.disable-many", "accounts=anna", "Disabled 1 account."),
        ("user.enable-many", "accounts=anna%0Abert%0Ajuliet", "Enabled 1 account; 2 needed no change."),
        ("group.move", "from=old&to=new&members=anna%0Abert", "Moved 1 account; 1 needed no change."),
        (
            "user.unrestrict",
            "accounts=anna%0Abert",
            "Lifted the restriction of 1 account; 1 needed no change.",
        ),
        ("group.change-many", "groups=old%0Anew&restricted=true", "Changed 1 group; 1 needed no change."),
        ("user.trash", "accounts=anna", "Deleted 1 account."),
        ("user.trash", "accounts=anna%0Abert", "Deleted 1 account; 1 needed no change."),
        ("user.restore", "accounts=anna%0Ajuliet", "Restored 1 account; 1 needed no change."),
    ] {
        let result = admin.submit(&admin.open(&format!("do/{operation}")), fields);
        assert!(result.contains(expected), "{operation}: {result}");
    }
    console.stop(&[]);
}

#[test]
fn each_form_has_one_menu_of_domains_and_uses_its_choice() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    let admin = ConsoleUser::new(&console, console.log_in_by_link(""));
    let password = encoded(PASSWORD);
    for (page, fields) in [
        ("do/user.onboard", format!("name=Anna&password={password}")),
        ("do/user.add", format!("jid=bert&password={password}")),
        ("do/group.create", "name=Sales&members=anna%0Abert".to_owned()),
        ("do/invite", "name=carl".to_owned()),
        ("spreadsheet", "file=Name%0ADora+Lee".to_owned()),
    ] {
        let page = admin.open(page);
        let form = between(&page, "action=\"/console/do/", "</form>").unwrap();
        let menus: Vec<&str> =
            form.split("<select").filter(|menu| menu.contains(">example.net</option>")).collect();
        let [menu] = menus[..] else { panic!("{page}") };
        let name = between(menu, " name=\"", "\"").unwrap();
        let result = admin.submit(&page, &format!("{fields}&{name}=example.net"));
        assert!(
            !fields.starts_with("file=") || result.contains("\"host\" value=\"example.net\""),
            "{result}"
        );
    }
    let members = &server.run_json(&["group", "show", "sales@example.net"])["members"];
    assert_eq!([&members[0]["jid"], &members[1]["jid"]], ["anna@example.net", "bert@example.net"]);
    assert_eq!(server.run_json(&["invitation", "list"])[0]["host"], "example.net");

    let refused = admin.send(&admin.open("do/user.add"), "jid=eve&password=short&_domain=example.net").body;
    assert!(refused.contains("<option selected>example.net</option>"), "{refused}");
    console.stop(&[]);
}

#[test]
fn webhook_shows_its_losses_and_its_next_attempt() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    let receiver = MockService::start();
    receiver.respond_always(503, "");
    write_private(&server.folder().join("secret"), &format!("whsec_{}\n", "A".repeat(44)));
    let webhook = format!(
        "[[webhook]]\nname = 'backend'\nurl = '{}'\nsecret_file = 'secret'\nevents = ['message.offline']\n\
         backlog_bytes_max = 65_536\n",
        receiver.url
    );
    server.ensure_account("romeo@example.org");
    change_file(server, |text| text + &webhook);
    console.run("reload", "");
    let admin = ConsoleUser::new(&console, console.log_in_by_link(""));
    assert!(admin.open("webhooks").contains("Nothing delivered yet"));

    let mut juliet = TestClient::online(server, address("console"), &format!("{JULIET}/a"));
    for id in 0..200 {
        juliet.send(&format!(
            "<message to='romeo@example.org' type='chat' id='{id}'><body>text</body></message>"
        ));
    }
    let shows = |texts: &[&str]| {
        let page = admin.open("webhooks");
        texts.iter().all(|text| page.contains(text))
    };
    wait_for("the failure", || shows(&[">Fails<", " lost<", "data-seconds"]));
    receiver.respond_always(200, "");
    // A reload ends the pause, however long it has grown.
    wait_for("the recovery", || {
        console.run("reload", "");
        shows(&[">Works<", " lost<"])
    });
    drop(juliet);
    console.stop(&[]);
}

#[test]
fn files_of_several_pages_have_one_order_and_one_total() {
    const FILES: usize = 520;
    let console = ConsoleFixture::start();
    let mut juliet = TestClient::bound(&console.server, address("console"), &format!("{JULIET}/a"));
    for _ in 0..FILES {
        web::upload(&console.server, &mut juliet);
    }
    let admin = ConsoleUser::new(&console, console.log_in_by_link(""));
    let mut page = admin.open(&format!("do/file.list?jid={JULIET}"));
    let mut times = Vec::new();
    let mut ids = BTreeSet::new();
    loop {
        assert!(page.contains("2.5 KiB in 520 files"), "{page}");
        for row in page.split("<time datetime=\"").skip(1) {
            times.push(row.split('"').next().unwrap().to_owned());
            ids.insert(between(row, "file.delete?file=", "&").unwrap().to_owned());
        }
        if !page.contains("Next page") {
            break;
        }
        page = admin.follow(&page, "Next page");
    }
    assert_eq!([times.len(), ids.len()], [FILES; 2]);
    assert!(times.iter().rev().is_sorted(), "{times:?}");
    drop(juliet);
    console.stop(&[]);
}

#[test]
fn list_of_bans_lifts_each_at_its_own_domain() {
    let console = ConsoleFixture::start();
    console.run("user ban bot@far.example", "");
    console.run("user ban bot@far.example --domain example.net", "");
    let admin = ConsoleUser::new(&console, console.log_in_by_link(""));
    for _ in 0..2 {
        let form = admin.follow(&admin.follow(&admin.open("reports"), "Banned addresses"), "Lift the ban");
        let host = between(&form, "<option selected>", "<").unwrap_or_default();
        assert_eq!(admin.submit(&form, &format!("host={host}")), "The ban is lifted.");
    }
    assert_eq!(console.server.run_json(&["user", "banned"]), json!([]));
    console.stop(&[]);
}

#[test]
fn login_leads_to_the_requested_page() {
    let console = ConsoleFixture::start();
    console.run(&format!("admin add {JULIET} --role read"), "");
    let nobody = ConsoleLogin::default();
    let follow = |head: &str| console.get(&nobody, between(head, "location: /console/", "\r").unwrap()).body;
    let mut page = follow(&console.get(&nobody, "accounts?show=juliet%40example.org").head);
    let mut head = String::new();
    for password in ["wrong", PASSWORD] {
        let next = encoded(between(&page, "name=\"next\" value=\"", "\"").unwrap());
        let form = format!("address={JULIET}&password={}&next={next}", encoded(password));
        let response = exchange(console.address, "POST /console/login", OWN_SITE, &form);
        page = response.body;
        head = response.head;
    }
    assert!(head.contains("location: /console/accounts?show=juliet%40example.org"), "{head}");
    assert!(follow(&console.post(&nobody, "do/announce", "text=Hello").head).contains("nothing was done"));
    console.stop(&[]);
}
