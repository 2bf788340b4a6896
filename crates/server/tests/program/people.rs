//! People by their names: the import of a table, the search, and the console's lists.

use stentor_testkit::checked::{address, wait_for, web};
use stentor_testkit::client::{TestClient, send_iq};

use crate::console_client::{ConsoleFixture, JULIET};

const STAFF: &str = "username,password,name,groups\n\
    anna.mueller,a long password,,Sales Team\n\
    bm,a long password,Ben Müller,\"Sales Team, Support\"\n\
    juliet,a long password,<b>Juliet</b>,support\n\
    cc,a long password,Cem,other@example.net\n";

#[test]
fn imported_people_are_found_by_any_part_of_their_names() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    console.run("group create help@example.org --name Support", "");
    std::fs::write(server.folder().join("staff.csv"), STAFF).unwrap();
    let report = String::from_utf8(server.command(&["user", "bulk", "staff.csv"]).stdout).unwrap();
    assert!(
        report.contains("line 5") && report.contains("created: 2; exist already: 1; bad rows: 1"),
        "{report}"
    );
    for (group, name) in [("sales-team@example.org", "Sales Team"), ("help@example.org", "Support")] {
        let shown = server.run_json(&["group", "show", group]);
        assert!(shown["name"] == name && shown["size"] == 2, "{shown}");
    }

    let wait_until_found = |text: &str, expected: &[&str]| {
        wait_for(text, || {
            let found = server.run_json(&["user", "search", text]);
            let entries = found["entries"].as_array().unwrap().iter();
            entries
                .map(|entry| entry["jid"].as_str().unwrap().split('@').next().unwrap())
                .eq(expected.iter().copied())
        });
    };
    wait_until_found("Müller", &["anna.mueller", "bm"]);
    wait_until_found("uell ben", &["bm"]);
    assert_eq!(server.run_json(&["user", "search", "uell ben"])["entries"][0]["name"], "Ben Müller");
    let found = String::from_utf8(server.command(&["user", "search", "uell ben"]).stdout).unwrap();
    assert!(found.contains("Ben Müller"), "{found}");
    let mut juliet = TestClient::bound(server, address("people"), &format!("{JULIET}/a"));
    let card = "<vCard xmlns='vcard-temp'><FN>Júlia Müller</FN><PHOTO><BINVAL>R0lGODlhAQABAA==</BINVAL></PHOTO></vCard>";
    send_iq(&mut juliet, "", "set", card);
    console.run("user delete bm@example.org", "");
    wait_until_found("mueller", &["anna.mueller", "juliet"]);

    let [administrator, reader, other_domain] =
        ["", "--role read", "--domain example.net"].map(|options| console.log_in_by_link(options));
    for page in ["accounts?q=julia", "groups?show=help@example.org", "sessions", "do/group.create"] {
        let body = console.get(&administrator, page).body;
        assert!(body.contains("Júlia Müller") && !body.contains("<b>Juliet"), "{page}: {body}");
        for login in [&reader, &other_domain] {
            assert!(!console.get(login, page).body.contains("Müller"), "{page}");
        }
    }
    let invitation = console.link(&format!("invitation create {JULIET}"));
    assert!(
        web::exchange(server, &web::request("GET", &invitation, "", "")).contains("Júlia Müller (juliet@")
    );
    let picture = format!("picture?jid={JULIET}");
    assert!(console.get(&administrator, "accounts").body.contains("src=\"/console/picture?jid=juliet"));
    assert!(console.get(&administrator, &picture).head.contains("content-type: image/gif"));
    assert_eq!([&reader, &other_domain].map(|login| console.get(login, &picture).status), [403, 403]);
    drop(juliet);
    console.stop(&[]);
}

#[test]
fn table_report_says_what_was_read_and_set() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    let import = |table: &[u8], expected: &[&str]| {
        std::fs::write(server.folder().join("staff.csv"), table).unwrap();
        let output = server.command(&["user", "bulk", "staff.csv"]);
        let report = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(expected.iter().all(|part| report.contains(part)), "{report}");
    };
    import(
        b"Name,E-mail,Password\nDora,d@example.com,a long password\nMary Major,m@example.com,a long password\n",
        &["the column \"name\" was taken as the account", "(\"Mary Major\" in the column \"name\")", "created: 1;"],
    );
    import(
        b"username,name,groups\ndora,Dora Doe,Sales\nnew,New Person,Sales\n",
        &[
            "line 3 (new@example.org): the password is missing",
            "names set: 1; group members added: 1",
            "created: 0; exist already: 1; bad rows: 1",
        ],
    );
    import(
        b"username,password,name,groups\ndora,,Dora Other,Sales\njuliet,,,Sales\n",
        &["names set: 0; group members added: 1", "created: 0; exist already: 2; bad rows: 0"],
    );
    let similar = b"username,groups\ndora,R&D\njuliet,R/D\n";
    let groups = "groups: r-d-2@example.org, r-d@example.org\n";
    import(similar, &[groups, "group members added: 2"]);
    import(similar, &[groups, "exist already: 2; bad rows: 0"]);
    import(b"username,groups\ndora,R D\n", &["groups: r-d-3@example.org\n"]);
    import(
        "username,password\nstrauß,a long password\n".as_bytes(),
        &["warning: line 2: many other servers normalise this name to strauss", "created: 1;"],
    );
    let invitation_count = || server.run_json(&["invitation", "list"]).as_array().unwrap().len();
    console.run("invitation create --name erik", "");
    assert_eq!(invitation_count(), 1);
    import(b"username,password\nerik,a long password\n", &["created: 1;"]);
    assert_eq!(invitation_count(), 0);
    import(b"username,name\ndora,Dora M\xfcller\n", &["the file is read as windows-1252", "bad rows: 0"]);
    console.stop(&[]);
}

#[test]
fn file_keeps_its_name_until_it_is_deleted() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    let mut juliet = TestClient::bound(server, address("people"), &format!("{JULIET}/a"));
    let (upload, download) = web::slot(&mut juliet, "très cool.txt", 5);
    assert_eq!(web::status(&web::exchange(server, &web::put(&upload, "hello"))), "201");
    let page = console.get(&console.log_in_by_link(""), &format!("do/file.list?jid={JULIET}")).body;
    assert!(page.contains(">très cool.txt<") && page.contains(&download), "{page}");
    let names = server.folder().join("data/uploads/notes/names");
    assert!(names.exists());
    console.run(&format!("file delete {download}"), "");
    assert!(!names.exists());
    drop(juliet);
    console.stop(&[]);
}

#[test]
fn menu_hides_what_is_not_configured() {
    let console = ConsoleFixture::start();
    let login = console.log_in_by_link("");
    let has_entry =
        |path: &str| console.get(&login, "").body.contains(&format!("<a href=\"/console/{path}\""));
    assert_eq!(["accounts", "ldap", "components", "scripts"].map(has_entry), [true, false, false, false]);
    crate::scripts::install(&console.server, "function sent() end", "");
    assert!(has_entry("scripts"));
    let has_warnings = |query: &str| console.get(&login, query).body.contains("Recent warnings");
    assert_eq!(["", "?live=yes"].map(has_warnings), [true, true]);
    console.stop(&[]);
}

#[test]
fn assigned_name_is_shown_and_found_beside_the_chosen_one() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    let text = |words: &[&str]| String::from_utf8(server.command(words).stdout).unwrap();
    let finds = |name: &str| text(&["user", "search", name]).contains(JULIET);
    // The index exists before she has a name.
    wait_for("the index", || finds("juliet"));
    server.run_json(&["profile", "change", JULIET, "--name", "Mia Hartmann"]);
    console.run(&format!("group create 6a@example.org {JULIET}"), "");
    console.run(&format!("room create 6a@rooms.example.org --owner {JULIET}"), "");
    let mut juliet = TestClient::bound(server, address("people"), &format!("{JULIET}/a"));
    send_iq(&mut juliet, "", "set", "<vCard xmlns='vcard-temp'><FN>Noah Becker</FN></vCard>");
    let report = "<report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'/>";
    let block =
        format!("<block xmlns='urn:xmpp:blocking'><item jid='bot@spam.example'>{report}</item></block>");
    send_iq(&mut juliet, "", "set", &block);
    wait_for("both names", || finds("Becker") && finds("Hartmann"));
    wait_for("the report", || text(&["report", "list"]).contains(JULIET));

    for command in [
        "user list",
        "user search hartmann",
        "user show juliet@example.org",
        "profile list juliet@example.org",
        "group show 6a@example.org",
        "room show 6a@rooms.example.org",
        "report list",
    ] {
        let output = text(&Vec::from_iter(command.split(' ')));
        assert!(output.contains("Mia Hartmann (own name: Noah Becker)"), "{command}: {output}");
    }
    let found = &server.run_json(&["user", "search", "hartmann"])["entries"][0];
    assert!(found["name"].as_str().unwrap().starts_with("Noah Becker"), "{found}");
    assert_eq!([&found["assigned_name"], &found["chosen_name"]], ["Mia Hartmann", "Noah Becker"]);
    let [administrator, reader] = ["", "--role read"].map(|options| console.log_in_by_link(options));
    for page in [
        "accounts?q=hartmann",
        "accounts?show=juliet@example.org",
        "groups?show=6a@example.org",
        "rooms?show=6a@rooms.example.org",
        "sessions",
        "reports",
        "do/group.create",
    ] {
        let body = console.get(&administrator, page).body;
        assert!(body.contains("Mia Hartmann") && body.contains("own name: Noah Becker"), "{page}: {body}");
        assert!(!console.get(&reader, page).body.contains("Hartmann"), "{page}");
    }
    drop(juliet);
    console.stop(&[]);
}
