//! Imports of a dump of ejabberd.

use super::*;

const TABLES: &str =
    "{tables,[{passwd,[{attributes,[us,password]}]},{muc_room,[{attributes,[name_host,opts]}]},
    {archive_msg,[{attributes,[us,id,timestamp,bare_peer,packet,nick,type]}]}]}.";
pub(super) const HALL_KEY: &str = r#"{<<"hall">>,<<"rooms.example.org">>}"#;

/// Writes a dump with the accounts of Juliet and Romeo, and these rows.
pub(super) fn dump(server: &CheckedServer, rows: &str) -> PathBuf {
    let account = |name| format!(r#"{{passwd,{{<<"{name}">>,<<"example.org">>}},<<"{PASSWORD}">>}}."#);
    let path = server.folder().join("dump");
    fs::write(&path, [TABLES, &account("juliet"), &account("romeo"), rows].concat()).unwrap();
    path
}

/// Romeo's message in the hall, with these children.
fn said(number: usize, children: &str) -> String {
    format!(
        r#"{{archive_msg,{HALL_KEY},<<"{number}">>,{{1700,{number},0}},{{<<"romeo">>,<<"example.org">>,<<>>}},
        {{xmlel,<<"message">>,[{{<<"type">>,<<"groupchat">>}}],[{children}]}},<<"Romeo">>,groupchat}}."#
    )
}

/// Imports the hall with so many messages, Juliet as its subscriber, and these further options.
fn import_hall(server: &CheckedServer, messages: usize, options: &str) {
    let juliet =
        r#"{{<<"juliet">>,<<"example.org">>,<<>>},<<"Jule">>,[<<"urn:xmpp:mucsub:nodes:messages">>]}"#;
    let room = format!(
        "{{muc_room,{HALL_KEY},[{{persistent,true}},{{mam,true}},{options}{{subscribers,[{juliet}]}}]}}."
    );
    let body = r#"{xmlel,<<"body">>,[],[{xmlcdata,<<"read long ago">>}]}"#;
    let archive: String = (1..=messages).map(|number| said(number, body)).collect();
    let source = dump(server, &(room + &archive));
    // The import fails until the room has noticed that its last occupant has left.
    wait_for("the import", || server.command(&["import", source.to_str().unwrap()]).status.success());
}

/// Romeo enters the hall, says something, and leaves.
fn say(server: &CheckedServer, text: &str) {
    let mut romeo = TestClient::bound(server, address("moving"), "romeo@example.org/a");
    romeo
        .send(&format!("<presence to='{HALL}/Romeo'><x xmlns='http://jabber.org/protocol/muc'/></presence>"));
    romeo.read_until("<subject");
    romeo.send(&format!("<message to='{HALL}' type='groupchat'><body>{text}</body></message>"));
    romeo.read_until(text);
    romeo.send("</stream:stream>");
    romeo.read_until("</stream:stream>");
}

#[test]
fn subscriber_gets_only_the_messages_that_were_written_here() {
    let server = CheckedServer::start(&[]);
    import_hall(&server, 1, "");
    // Several batches, and then another list of members, which replaces the subscribers too.
    import_hall(&server, 600, "");
    import_hall(&server, 1_200, r#"{affiliations,[{{<<"romeo">>,<<"example.org">>,<<>>},owner}]},"#);
    say(&server, "new-1");
    import_hall(&server, 1_800, "");
    say(&server, "new-2");

    let unread = || server.run_json(&["chat", "list", "juliet@example.org"]).to_string();
    wait_for("the chat", || unread().contains("new-2"));
    assert!(unread().contains(r#""unread":2"#), "{}", unread());
    let mut juliet = TestClient::bound(&server, address("moving"), "juliet@example.org/a");
    juliet.send("<presence/>");
    let got = juliet.read_until("new-2") + &juliet.sync();
    assert_eq!(["read long ago", "new-1", "new-2"].map(|text| got.matches(text).count()), [0, 1, 1]);
}

#[test]
fn dry_run_names_the_host_and_port_of_links() {
    let server = CheckedServer::start(&WEB);
    let url =
        r#"{xmlel,<<"url">>,[],[{xmlcdata,<<"https://files.example.org:7443/upload/romeo/random/a.txt">>}]}"#;
    let link = format!(r#"{{xmlel,<<"x">>,[{{<<"xmlns">>,<<"jabber:x:oob">>}}],[{url}]}}"#);
    let source = dump(&server, &said(1, &link));
    let uploads = folder_with(&server, &[("romeo/random/a.txt", "a")]);
    let report = run(&server, "import", &["--dry-run", "--uploads", uploads.to_str().unwrap()], &source);
    assert!(report["notes"].to_string().contains("https://files.example.org:7443"), "{report}");
}

#[test]
fn link_with_a_raw_umlaut_leads_to_its_file() {
    let server = CheckedServer::start(&WEB);
    let uploads = folder_with(&server, &[("romeo/random-part/grün.txt", "the content")]);
    run(&server, "import", &["--uploads", uploads.to_str().unwrap()], &dump(&server, ""));
    for name in ["gr%C3%BCn.txt", "grün.txt"] {
        let response =
            exchange(&server, &request("GET", &format!("/upload/romeo/random-part/{name}"), "", ""));
        assert!(response.ends_with("the content"), "{name}: {response}");
    }
}
