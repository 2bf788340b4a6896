//! A spreadsheet as the list of people: `stentor sheet`, its console pages, and the cells that `user bulk` reads too.

use serde_json::{Value, json};
use stentor_testkit::checked::{CheckedServer, PASSWORD, address, wait_for, web};
use stentor_testkit::client::{TestClient, send_iq};

use crate::console_client::{ConsoleFixture, JULIET, between, encoded};
use crate::console_steps::ConsoleUser;

/// A file as Excel saves it in German: with a byte-order mark, semicolons, CR LF, a title and empty rows.
const SCHOOL: &str = "\u{feff}Pupils 2026;;;\r\n;;;\r\nName;First name;Groups;Password\r\n\
    Müller;Anna;Class 5a;\r\n<b>Lee</b>;Ben;\"Class 5a; Choir\";-\r\nYılmaz;Cem;Class 6a;\r\n\
    Doe;Dora;Class 5a;a long password\r\n;;;\r\n";

/// Runs `sheet import`, and returns its report, or else its error.
pub(crate) fn import(server: &CheckedServer, file: &str, options: &[&str]) -> Value {
    let output =
        server.command_with(&[&["sheet", "import", "-", "--json"], options].concat(), file.as_bytes());
    let printed = [output.stdout, output.stderr].concat();
    serde_json::Deserializer::from_slice(&printed).into_iter().next().unwrap().unwrap()
}

/// Applies a file after its preview, checks that both report the same and that nothing is left to do.
#[track_caller]
pub(crate) fn apply(server: &CheckedServer, file: &str, options: &[&str]) -> Value {
    let mut preview = import(server, file, options);
    let code = preview["code"].as_str().unwrap_or_else(|| panic!("{preview}")).to_owned();
    let applied = import(server, file, &[options, &["--apply", &code]].concat());
    preview["is_applied"] = true.into();
    assert_eq!(applied, preview);
    assert_unchanged(&import(server, file, options));
    applied
}

#[track_caller]
fn assert_unchanged(report: &Value) {
    for list in ["added", "renamed", "moved", "disabled", "uninvited", "new_groups", "bad"] {
        assert_eq!(report[list], json!([]), "{report}");
    }
}

fn usernames(people: &Value) -> Vec<&str> {
    let people = people.as_array().unwrap().iter();
    people.map(|person| person["jid"].as_str().unwrap().split('@').next().unwrap()).collect()
}

pub(crate) fn export(server: &CheckedServer) -> String {
    String::from_utf8(server.command(&["sheet", "export"]).stdout).unwrap()
}

pub(crate) fn link_of(server: &CheckedServer, username: &str) -> Option<String> {
    let links = server.run_json(&["invitation", "links"]);
    let link =
        links.as_array().unwrap().iter().find(|link| link["jid"] == format!("{username}@example.org"))?;
    link["link"].as_str().map(str::to_owned)
}

/// Creates an account on the web page of an invitation.
#[track_caller]
pub(crate) fn sign_up(server: &CheckedServer, link: &str, username: &str) {
    let form = format!("username={}&password={1}&repeated={1}", encoded(username), encoded(PASSWORD));
    let headers =
        format!("Content-Type: application/x-www-form-urlencoded\r\nContent-Length: {}\r\n", form.len());
    let path = format!("/{}", link.splitn(4, '/').last().unwrap());
    let response = web::exchange(server, &web::request("POST", &path, &headers, &form));
    assert_eq!(web::status(&response), "200", "{response}");
}

/// The names of the groups that have this account.
pub(crate) fn groups_of(server: &CheckedServer, username: &str) -> Vec<String> {
    let mut names = Vec::new();
    for group in server.run_json(&["group", "list"]).as_array().unwrap() {
        let shown = server.run_json(&["group", "show", group["group"].as_str().unwrap()]);
        if usernames(&shown["members"]).contains(&username) {
            names.push(shown["name"].as_str().unwrap().to_owned());
        }
    }
    names
}

#[test]
fn school_is_invited_and_moves_up_a_year() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    console.run(&format!("admin add {JULIET} --role administer"), "");
    import(server, SCHOOL, &[]);
    assert_eq!(server.run_json(&["group", "list"]), json!([]), "a preview changes nothing");
    let first = apply(server, SCHOOL, &[]);
    assert_eq!(usernames(&first["added"]), ["anna.mueller", "ben.blee.b", "cem.yilmaz", "dora.doe"]);
    assert_eq!(first["new_groups"], json!(["Choir", "Class 5a", "Class 6a"]));
    let printed_link = link_of(server, "ben.blee.b").unwrap();

    sign_up(server, &link_of(server, "anna.mueller").unwrap(), "anna.mueller");
    assert_eq!(console.run("profile show anna.mueller@example.org", "name"), "Anna Müller");
    wait_for("Anna has her classmate", || {
        usernames(&server.run_json(&["contact", "list", "anna.mueller@example.org"])) == ["dora.doe"]
    });
    assert_unchanged(&import(server, SCHOOL, &[]));

    // Anna's own nickname does not keep her from getting a new name.
    let mut anna = TestClient::bound(server, address("sheet"), "anna.mueller@example.org/a");
    let nick = "<pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='http://jabber.org/protocol/nick'>\
        <item id='current'><nick xmlns='http://jabber.org/protocol/nick'>Annie</nick></item></publish></pubsub>";
    send_iq(&mut anna, "", "set", nick);
    drop(anna);
    let exported = export(server);
    assert!(exported.starts_with("\u{feff}\"Username\",\"Name\",\"Groups\"\n"), "{exported}");
    assert_unchanged(&import(server, &exported, &["--disable-missing"]));
    let staying =
        exported.lines().filter(|line| !["cem", "dora", "juliet"].iter().any(|left| line.contains(left)));
    let next_year = staying.collect::<Vec<_>>().join("\n").replace("5a", "6a").replace("Müller", "Schmidt");
    assert_eq!(import(server, &next_year, &[])["disabled"], json!([]), "only on request");
    let second = apply(server, &next_year, &["--disable-missing"]);
    assert_eq!(usernames(&second["moved"]), ["anna.mueller", "ben.blee.b"]);
    assert_eq!(
        second["renamed"],
        json!([{ "jid": "anna.mueller@example.org", "name": "Anna Schmidt", "old_name": "Anna Müller" }])
    );
    assert_eq!(
        [usernames(&second["disabled"]), usernames(&second["uninvited"])],
        [["dora.doe"], ["cem.yilmaz"]]
    );
    assert!(second["warnings"][0].as_str().unwrap().starts_with(JULIET), "{second}");
    let is_disabled = |jid: &str| server.run_json(&["user", "show", jid])["disabled"].is_object();
    assert_eq!(["dora.doe@example.org", JULIET].map(is_disabled), [true, false]);
    assert_eq!(link_of(server, "cem.yilmaz"), None);

    sign_up(server, &printed_link, "ben.blee.b");
    assert_eq!(groups_of(server, "ben.blee.b"), ["Choir", "Class 6a"]);
    assert_eq!(groups_of(server, "anna.mueller"), ["Class 6a"]);
    let audit = server.run_json(&["audit", "--operation", "sheet.import"]).to_string();
    assert!(audit.contains("disabled: dora.doe@example.org"), "{audit}");
    console.stop(&[&printed_link, "a long password"]);
}

#[test]
fn console_applies_only_what_its_preview_has_shown() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    let login = console.log_in_by_link("");
    let form = format!("file={}&disable_missing=true", encoded(SCHOOL));
    let preview = || {
        let page = console.post(&login, "do/sheet.import", &form).body;
        assert!(page.contains("Ben &#60;b&#62;Lee") && !page.contains("<b>Lee"), "{page}");
        format!("{form}&apply={}", between(&page, "name=\"apply\" value=\"", "\"").unwrap())
    };
    let outdated = preview();
    server.ensure_account("late@example.org");
    let refused = console.post(&login, "do/sheet.import", &outdated);
    assert!(refused.status == 409 && refused.body.contains("changed since the preview"), "{refused:?}");
    assert_eq!(server.run_json(&["invitation", "list"]), json!([]));

    let current = preview();
    assert!(console.post(&login, "do/sheet.import", &current).body.contains("Print invitations"));
    assert!(console.post(&login, "do/sheet.import", &current).body.contains("The file changes nothing"));
    let slips = console.get(&login, "do/invitation.links").body;
    assert_eq!(slips.matches("aria-label=\"QR code\"").count(), 3);
    let class_5a = between(&slips, "<h2><bdi>Class 5a", "</section>").unwrap();
    assert!(class_5a.contains("Anna Müller") && class_5a.contains(&link_of(server, "anna.mueller").unwrap()));
    assert!(!class_5a.contains("Cem") && !slips.contains("<b>Lee"));
    let choir = console.get(&login, "do/invitation.links?group=choir@example.org").body;
    assert!(choir.contains("Lee") && !choir.contains("Anna"), "{choir}");
    assert_eq!(console.get(&login, "export/sheet.export").body, export(server));

    for options in ["--role moderate", "--domain example.net"] {
        let other = console.log_in_by_link(options);
        assert_eq!(console.get(&other, "do/invitation.links?host=example.org").status, 403);
        assert_eq!(console.post(&other, "do/sheet.import", &format!("{form}&host=example.org")).status, 403);
    }
    let list = console.get(&console.log_in_by_link("--role read"), "invitations").body;
    assert!(
        list.contains("anna.mueller@") && !list.contains("Müller") && !list.contains("/invite/"),
        "{list}"
    );
    console.stop(&[]);
}

#[test]
fn invitation_releases_the_username_of_a_deleted_account_to_the_file() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    server.ensure_account("gone@example.org");
    console.run("user delete gone@example.org", "");
    console.run("invitation create --name gone", "");
    apply(server, "Username,Groups\ngone,Choir\n", &[]);
    apply(server, "Username,Groups\ngone,Band\n", &[]);
    sign_up(server, &link_of(server, "gone").unwrap(), "gone");
    assert_eq!(groups_of(server, "gone"), ["Band"]);
    console.stop(&[]);
}

#[test]
fn file_with_a_bad_row_changes_nothing() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    server.ensure_account("gone@example.org");
    console.run("user delete gone@example.org", "");
    for id in ["one", "two"] {
        console.run(&format!("group create {id}@example.org --name Twin"), "");
    }
    for (row, expected) in [
        ("#N/A,Bob,,,", "turned the name into a formula"),
        ("bob,#REF!,,,", "\"Name\" has the spreadsheet's error #REF!"),
        ("bob,Bob,Choir; #NV,,", "\"Groups\" has the spreadsheet's error #NV"),
        ("bob,Bob,,#NAME?,", "turned the password into a formula"),
        ("bob,Bob,,,Err:508", "\"Room\" has the spreadsheet's error Err:508"),
        (",ann,,,", "line 2 has the same username"),
        ("Bob Lee,,,,", "cannot be a username"),
        ("```", "cannot be a username"),
        (",,Choir,,", "needs a username"),
        ("bob@example.net,,,,", "this is the list of example.org"),
        ("gone,,,,", "is reserved"),
        ("bob,,twin,,", "several groups have the name"),
    ] {
        let file = format!("Username,Name,Groups,Password,Room\nann,Ann,Choir,,\n{row}\n");
        let report = import(server, &file, &["--disable-missing"]);
        assert!(
            report["code"].is_null() && report["bad_rows"] == 1 && report["bad"][0]["line"] == 3,
            "{row}: {report}"
        );
        assert!(report["bad"][0]["problem"].as_str().unwrap().contains(expected), "{row}: {report}");
    }
    let forced = import(server, "Name,Groups\nAnn,Choir\nBob,#N/A\n", &["--apply", "any"]).to_string();
    assert!(forced.contains("nothing was changed"), "{forced}");
    assert!(import(server, "Name,Groups\n", &["--disable-missing"]).to_string().contains("has no people"));
    assert_eq!(server.run_json(&["invitation", "list"]), json!([]));
    console.stop(&[]);
}

#[test]
fn odd_names_survive_export_and_import() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    let names = ["Research, Development", "Twin", "Twin", "#N/A", "-", "=1+1", "a@b; c"];
    for (number, name) in names.into_iter().enumerate() {
        let jid = format!("00{number}@example.org");
        server.ensure_account(&jid);
        server.run_json(&["profile", "change", &jid, &format!("--name={name}")]);
        server.run_json(&[
            "group",
            "create",
            &format!("g{number}@example.org"),
            &jid,
            &format!("--name={name}"),
        ]);
    }
    let exported = export(server);
    assert!(
        exported.contains("\"000@example.org\",\"Research, Development\",\"Research, Development\""),
        "{exported}"
    );
    assert_unchanged(&import(server, &exported, &["--disable-missing"]));

    let table = "Username;Name;First name;Groups\njuliet;Capulet;Juliet;Research, Development, Sales\n\
        001;;;#N/A\n002;;;-\n";
    let report =
        String::from_utf8(server.command_with(&["user", "bulk", "-"], table.as_bytes()).stdout).unwrap();
    assert!(
        report.contains("line 3 (001@example.org): the column \"Groups\"") && report.contains("bad rows: 1"),
        "{report}"
    );
    assert_eq!(groups_of(server, "juliet"), ["Research, Development", "Sales"]);
    assert_eq!(groups_of(server, "002"), ["Twin"]);
    assert_eq!(console.run(&format!("profile show {JULIET}"), "name"), "Juliet Capulet");
    console.stop(&[]);
}

/// LibreOffice Calc 7.4 has saved both files from one sheet: with commas in UTF-8, and with semicolons in Windows-1252.
#[test]
fn libreoffice_files_are_imported_in_utf_8_and_in_windows_1252() {
    let default: &[u8] = include_bytes!("sheets/libreoffice-default.csv");
    let german: &[u8] = include_bytes!("sheets/libreoffice-german.csv");
    for file in [default, german] {
        let console = ConsoleFixture::start();
        let server = &console.server;
        let imported = server.command_with(&["user", "bulk", "-"], file);
        let report = String::from_utf8_lossy(&imported.stdout);
        assert!(report.contains("created: 3; exist already: 0; bad rows: 0"), "{imported:?}");
        for (username, name, groups) in [
            ("juergen", "Jürgen Weiß", vec!["Büro", "Chor"]),
            ("anna", "Müller, Anna \"Änni\"", vec!["Büro", "Chor", "Vertrieb"]),
            ("ben", "Ben O'Neill", vec![]),
        ] {
            assert_eq!(console.run(&format!("profile show {username}@example.org"), "name"), name);
            assert_eq!(groups_of(server, username), groups);
        }
        console.stop(&[]);
    }
}

#[test]
fn thousand_people_are_invited_at_once_with_a_warning_for_their_group() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    let rows = (0..1_001)
        .map(|number| format!("p{number},Pupil {number},Class {}; Pupils,{PASSWORD}\n", number % 40));
    let table = format!("Username,Name,Groups,Password\n{}", rows.collect::<String>());
    let dry_run = server.command_with(&["user", "bulk", "-", "--dry-run"], table.as_bytes()).stdout;
    assert!(
        String::from_utf8(dry_run).unwrap().contains("warning: the group \"Pupils\" comes to 1001 members")
    );
    let report = apply(server, &table.replace(PASSWORD, ""), &[]);
    assert!(report["warnings"].to_string().contains("comes to 1001 members"), "{}", report["warnings"]);
    assert_eq!(server.run_json(&["invitation", "links"]).as_array().unwrap().len(), 1_001);
    console.stop(&[]);
}

#[test]
fn name_finds_its_accented_account_and_a_new_one_gets_ascii() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    server.ensure_account("josé.garcía@example.org");
    let report = apply(server, "Name,Password\nJosé García,\nİbrahim Kaya,1234\n", &[]);
    assert_eq!(usernames(&report["added"]), ["ibrahim.kaya"]);
    assert_eq!(usernames(&report["renamed"]), ["josé.garcía"]);
    assert!(report["warnings"].to_string().contains("line 3: the password is short"), "{report}");
    let again = server.command(&["user", "onboard", "José García", "--password", PASSWORD]);
    assert!(String::from_utf8_lossy(&again.stderr).contains("josé.garcía is taken"), "{again:?}");
    let workbook = server.command_with(&["sheet", "import", "-"], b"PK\x03\x04\x14\xff");
    assert!(String::from_utf8_lossy(&workbook.stderr).contains("the file is damaged"), "{workbook:?}");
    console.stop(&[]);
}

#[test]
fn cell_means_the_name_of_a_group_and_a_new_group_gets_a_free_id() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    console.run(&format!("room create choir@rooms.example.org --owner {JULIET}"), "");
    apply(server, "Username,Groups\njuliet,5a; 10a; Choir; Élèves\n", &[]);
    console.run("group change choir-2@example.org --room", "");
    console.run("group change 5a@example.org --name 6a", "");
    let report = import(server, "Username,Groups\njuliet,5a; 10a; Choir; E\u{301}le\u{300}ves\n", &[]);
    assert_unchanged(&report);
    assert!(report["warnings"].to_string().contains("read as the id of the group “6a”"), "{report}");
    let page = ConsoleUser::new(&console, console.log_in_by_link("")).open("groups");
    assert!(page.find("5a@example.org").unwrap() < page.find("10a@example.org").unwrap());
    console.stop(&[]);
}
