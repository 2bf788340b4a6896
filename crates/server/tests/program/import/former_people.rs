//! Sources that name people without an account, in each place that can name somebody.

use stentor_testkit::certificates::write_certificate;

use super::ejabberd::HALL_KEY;
use super::*;

/// A deleted account of which the old server has no trace, one whose name it still reserves, and a guest.
const ABSENT: [&str; 3] = ["gone", "buried", "guest-0123456789abcdef0123456789abcdef"];

/// Joins what `write` returns for the number and the localpart of each of [`ABSENT`].
fn for_absent(write: impl Fn(usize, &str) -> String) -> String {
    (1..).zip(ABSENT).map(|(number, name)| write(number, name)).collect()
}

fn prosody_source(server: &CheckedServer) -> Vec<String> {
    let table = |value: &str| for_absent(|_, name| format!(r#"["{name}@example.org"] = {value}; "#));
    let list = |write: &dyn Fn(&str) -> [String; 2]| {
        for_absent(|number, name| {
            let [attributes, more] = write(&format!("{name}@example.org"));
            item(name, number, &attributes, &more)
        })
    };
    let chat = list(&|jid| [format!(r#"from = "{jid}/a"; type = "chat""#), format!(r#"with = "{jid}";"#)]);
    let said = list(&|jid| {
        let item = format!(r#"{{ name = "item"; attr = {{ jid = "{jid}/a" }} }}"#);
        let author = format!(
            r#"{{ {item}; name = "x"; attr = {{ xmlns = "http://jabber.org/protocol/muc#user" }} }};"#
        );
        [format!(r#"from = "{HALL}/{jid}"; type = "groupchat""#), author]
    });
    let items = list(&|jid| [r#"xmlns = "urn:example""#.to_owned(), format!(r#"with = "{jid}";"#)]);
    let node =
        format!("{{ affiliations = {{ {} }}; subscribers = {{ {} }} }}", table("'owner'"), table("true"));
    let subject = format!(r#"subject = "a subject"; subject_from = "{HALL}/gone@example.org""#);
    let uploads = for_absent(|_, name| {
        format!(r#"item({{ name = "request"; key = "old{name}"; with = "{name}@example.org" }});"#)
    });
    let contacts = table("{ subscription = 'both' }");
    let files = [
        ("example%2eorg/accounts/juliet.dat", format!("return {{ password = {PASSWORD:?} }}")),
        ("example%2eorg/tombstones.dat", "return { buried = 1 }".to_owned()),
        (
            "example%2eorg/roster/juliet.dat",
            format!("return {{ {contacts} [false] = {{ pending = {{ {} }} }} }}", table("true")),
        ),
        ("example%2eorg/blocklist/juliet.dat", format!("return {{ {} }}", table("1"))),
        ("example%2eorg/archive_prefs/juliet.dat", format!("return {{ {} }}", table("true"))),
        ("example%2eorg/archive/juliet.list", chat.clone()),
        ("example%2eorg/offline/juliet.list", chat),
        ("example%2eorg/pep/juliet.dat", format!("return {{ diary = {node} }}")),
        ("example%2eorg/pep_diary/juliet.list", items.clone()),
        ("example%2eorg/group_info/team.dat", "return { name = 'Team' }".to_owned()),
        (
            "example%2eorg/groups/team.dat",
            format!("return {{ juliet = true; {} }}", for_absent(|_, name| format!("['{name}'] = true; "))),
        ),
        (
            "rooms%2eexample%2eorg/config/hall.dat",
            format!("return {{ _data = {{ persistent = true; {subject} }}; {} }}", table("'owner'")),
        ),
        ("rooms%2eexample%2eorg/muc_log/hall.list", said),
        ("pubsub%2eexample%2eorg/pubsub_nodes/news.dat", format!("return {node}")),
        ("pubsub%2eexample%2eorg/pubsub_news.list", items),
        ("upload/uploads.list", uploads),
        ("upload/http_file_share/oldgone.bin", "picture".to_owned()),
    ];
    vec![folder_with(server, &files).display().to_string()]
}

fn ejabberd_source(server: &CheckedServer) -> Vec<String> {
    const JULIET: &str = r#"{<<"juliet">>,<<"example.org">>}"#;
    const TEAM: &str = r#"{<<"team">>,<<"example.org">>}"#;
    let tables = [
        "passwd us,password",
        "roster usj,jid,subscription,ask",
        "privacy us,default,lists",
        "archive_prefs us,default,always,never",
        "offline_msg us,timestamp,packet",
        "archive_msg us,id,timestamp,bare_peer,packet,nick,type",
        "muc_room name_host,opts",
        "pubsub_node nodeid,id,options",
        "pubsub_state stateid,affiliation,subscriptions",
        "pubsub_item itemid,modification,payload",
        "sr_group group_host,opts",
        "sr_user us,group_host",
    ]
    .map(|table| format!("{{{}]}}]}}", table.replace(' ', ",[{attributes,[")));
    let jid = |name: &str| format!(r#"{{<<"{name}">>,<<"example.org">>,<<>>}}"#);
    let list = |write: &dyn Fn(&str) -> String| ABSENT.map(write).join(",");
    let owners = list(&|name| format!("{{{},owner}}", jid(name)));
    let subscribers =
        list(&|name| format!(r#"{{{},<<"{name}">>,[<<"urn:xmpp:mucsub:nodes:messages">>]}}"#, jid(name)));
    let blocked = list(&|name| format!("{{listitem,jid,{},deny,0,true}}", jid(name)));
    let named = for_absent(|number, name| {
        let jid = jid(name);
        let time = format!("{{1700,{number},0}}");
        let body = format!(r#"{{xmlel,<<"body">>,[],[{{xmlcdata,<<"text of {name}.">>}}]}}"#);
        let message =
            format!(r#"{{xmlel,<<"message">>,[{{<<"from">>,<<"{name}@example.org/a">>}}],[{body}]}}"#);
        format!(
            r#"{{roster,{JULIET},{jid},to,in}}. {{offline_msg,{JULIET},{time},{message}}}.
            {{archive_msg,{JULIET},<<"{number}">>,{time},{jid},{message},<<>>,chat}}.
            {{archive_msg,{HALL_KEY},<<"{number}">>,{time},{jid},{message},<<"{name}">>,groupchat}}.
            {{pubsub_state,{{{jid},1}},owner,[{{subscribed,<<"1">>}}]}}.
            {{pubsub_item,{{<<"{name}">>,1}},{{{time},{jid}}},[{body}]}}.
            {{sr_user,{{<<"{name}">>,<<"example.org">>}},{TEAM}}}."#
        )
    });
    let dump = format!(
        r#"{{tables,[{}]}}. {{passwd,{JULIET},<<"{PASSWORD}">>}}. {named}
        {{privacy,{JULIET},<<"a">>,[{{<<"a">>,[{blocked}]}}]}}. {{archive_prefs,{JULIET},always,[],[{}]}}.
        {{muc_room,{HALL_KEY},[{{persistent,true}},{{mam,true}},{{affiliations,[{owners}]}},
            {{subscribers,[{subscribers}]}},{{subject,<<"a subject">>}},{{subject_author,<<"gone">>}}]}}.
        {{pubsub_node,{{<<"pubsub.example.org">>,<<"news">>}},1,[{{max_items,10}}]}}.
        {{sr_group,{TEAM},[{{displayed_groups,[<<"team">>]}}]}}. {{sr_user,{JULIET},{TEAM}}}."#,
        tables.join(","),
        list(&jid),
    );
    let folder = folder_with(server, &[("dump", &*dump), ("uploads/gone/random/a.txt", "a")]);
    let [dump, uploads] = ["dump", "uploads"].map(|name| folder.join(name).display().to_string());
    vec![dump, "--uploads".to_owned(), uploads]
}

/// Imports a source after a dry run, and checks that all that the absent people have written is there.
#[track_caller]
fn check_import(server: CheckedServer, source: &[String]) {
    let import: Vec<&str> = ["import"].into_iter().chain(source.iter().map(String::as_str)).collect();
    let planned = server.run_json(&[&import[..], &["--dry-run"]].concat());
    assert_eq!(server.run_json(&import), planned);
    assert_eq!(planned["counts"]["accounts"], 1, "{planned}");

    let mut juliet = TestClient::bound(&server, address("moving"), "juliet@example.org/a");
    juliet
        .send(&format!("<presence to='{HALL}/Jule'><x xmlns='http://jabber.org/protocol/muc'/></presence>"));
    let history = juliet.read_until("a subject");
    let items = server.run_json(&["node", "items", "news"]).to_string();
    let archive = exported(&server, "juliet@example.org");
    for text in ABSENT.map(|name| format!("text of {name}.")) {
        for found in [&history, &items, &archive] {
            assert!(found.contains(&text), "{text}: {found}\n{planned}");
        }
    }
    drop(juliet);
    stop(server);
}

#[test]
fn absent_people_of_prosody_stop_no_import() {
    let server = CheckedServer::start(&WEB);
    let source = prosody_source(&server);
    check_import(server, &source);
}

#[test]
fn absent_people_of_ejabberd_stop_no_import() {
    let server = CheckedServer::start(&WEB);
    let source = ejabberd_source(&server);
    check_import(server, &source);
}

#[test]
fn absent_people_of_an_export_stop_no_import() {
    let old = CheckedServer::start(&WEB);
    let export = pass_through(&old, Path::new(&prosody_source(&old)[0]));
    check_import(CheckedServer::start(&WEB), &[export.display().to_string()]);
    stop(old);
}

#[test]
fn search_for_authors_skips_absent_people() {
    let server = CheckedServer::start(&WEB);
    pass_through(&server, Path::new(&prosody_source(&server)[0]));
    // A further host starts the search again.
    write_certificate(server.folder(), "other.example");
    let host =
        "[[host]]\ndomain = 'other.example'\ncertificate = 'other.example.crt'\nkey = 'other.example.key'\n";
    change_file(&server, |text| text + host);
    let server = server.kill_and_restart();
    wait_for("the search", || server.log().concat().contains("recorded who has written in each room"));
    stop(server);
}
