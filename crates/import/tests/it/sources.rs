//! Tests that write their own import sources and check the resulting records.

use parking_lot::Mutex;
use serde_json::{Value, json};
use std::path::Path;
use stentor_import::{
    ImportOptions, ImportSource, ImportSpool, MigrationError, MigrationReport, OwnerImportPlan, read,
};

/// Writes `files` to a temporary folder and reads `source` in it. Returns each record as JSON, with its owner.
pub(crate) fn pieces(
    files: &[(&str, &str)],
    source: &str,
) -> Result<(Vec<(String, Value)>, MigrationReport), MigrationError> {
    pieces_of(&folder_with(files).path().join(source))
}

pub(crate) fn folder_with(files: &[(&str, &str)]) -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    for (name, content) in files {
        let path = folder.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, content).unwrap();
    }
    folder
}

/// Reads an SQLite file that is filled by `statements` and placed next to `files`.
pub(crate) fn pieces_in_sql(
    statements: &str,
    files: &[(&str, &str)],
) -> Result<(Vec<(String, Value)>, MigrationReport), MigrationError> {
    let folder = folder_with(files);
    let path = folder.path().join("old.sqlite");
    rusqlite::Connection::open(&path).unwrap().execute_batch(statements).unwrap();
    pieces_of(&path)
}

fn pieces_of(source: &Path) -> Result<(Vec<(String, Value)>, MigrationReport), MigrationError> {
    let (spool, mut report) =
        read(vec![ImportSource::Path(source.to_owned())], &ImportOptions::default(), None, &|_| {})?;
    report.check_damage()?;
    Ok((contents(spool, &mut report)?, report))
}

/// Returns each record of the spool as JSON, with its owner.
pub(crate) fn contents(
    spool: ImportSpool,
    report: &mut MigrationReport,
) -> Result<Vec<(String, Value)>, MigrationError> {
    let mut all = Vec::new();
    for_plans(spool, |plan| {
        let owner = plan.contents.owner.to_string();
        plan.report_duplicates(report);
        while let Some(mut written) = plan.next_batch().unwrap() {
            written.complete().unwrap();
            let whole: stentor_transfer::ImportBatch = serde_json::from_str(&written.to_json()).unwrap();
            assert_eq!(json!(whole), json!(written.batch));
            all.extend(written.batch.pieces.iter().map(|piece| (owner.clone(), json!(piece))));
        }
        all.extend(plan.files().map(|file| (owner.clone(), json!({ "file": file.unwrap().0 }))));
    })?;
    Ok(all)
}

/// Calls `take` with the plan of each owner, in the year 2030.
pub(crate) fn for_plans(
    spool: ImportSpool,
    mut take: impl FnMut(&mut OwnerImportPlan<'_>),
) -> Result<(), MigrationError> {
    let spool = Mutex::new(spool);
    let mut last = None;
    loop {
        last = spool.lock().owner_after(last.as_ref())?;
        let Some(owner) = &last else { return Ok(()) };
        take(&mut OwnerImportPlan::new(&spool, owner, 1_900_000_000_000)?);
    }
}

/// Returns the records of `owner` that have this kind.
pub(crate) fn pieces_by_kind(all: &[(String, Value)], owner: &str, kind: &str) -> Vec<Value> {
    all.iter().filter(|(name, _)| name == owner).filter_map(|(_, piece)| piece.get(kind).cloned()).collect()
}

const TABLES: &str = "{tables,[{passwd,[{attributes,[us,password]}]},{motd,[{attributes,[server,packet]}]},
    {roster,[{attributes,[usj,us,jid,name,subscription,ask,groups,askmessage,xs]}]},
    {archive_msg,[{attributes,[us,id,timestamp,peer,bare_peer,packet,nick,type,origin_id]}]},
    {muc_room,[{attributes,[name_host,opts]}]},{sr_group,[{attributes,[group_host,opts]}]},
    {sr_user,[{attributes,[us,group_host]}]}]}.\n";

#[test]
fn truncated_and_empty_sources_are_errors() {
    let user = "<server-data xmlns='urn:xmpp:pie:0'><host jid='a.example'><user name='a'/>";
    let include = "<server-data xmlns='urn:xmpp:pie:0'><include xmlns='http://www.w3.org/2001/XInclude' href='../other'/>";
    for (name, content, source, expected) in [
        ("a/accounts/b.dat", "return { password = \"x", "", "it is truncated"),
        ("a/accounts/b.dat", "", "", "it is truncated"),
        ("dump", &format!("{TABLES}{{passwd,{{<<\"a\">>"), "dump", "it is truncated"),
        ("dump", TABLES, "dump", "If ejabberd uses SQL"),
        ("dump", "", "dump", "it is empty"),
        ("backup", "\x01\x02\x03\x04cXM", "backup", "ejabberdctl dump"),
        ("monday", r#"{"stentor_export":4}"#, "monday", "stentor restore"),
        ("a.sql", "insert into users", "a.sql", "postgresql://"),
        ("a.xml", user, "a.xml", "it is truncated"),
        ("a.xml", "<server-data xmlns='urn:xmpp:pie:0'/>", "", "it is empty"),
        ("a.xml", "<Openfire/>", "a.xml", "Openfire's own format"),
        ("in/a.xml", include, "in", "outside its folder"),
    ] {
        let error = pieces(&[(name, content), ("other", "<a/>")], source).unwrap_err().to_string();
        assert!(error.contains(expected), "{name}: {error}");
    }
}

#[test]
fn prosody_folder_and_sqlite_give_same_records() {
    let note = r#"{ "a<"; name = "note"; attr = { xmlns = "urn:n"; ["urn:x\001mood"] = "\195\169" } }"#;
    let files = [
        (
            "a%2eexample/roster/b%2ec.dat",
            r#"return { ["d@e"] = { subscription = "to"; groups = { G = true } };
            [false] = { pending = { ["f@g"] = true } } }"#,
        ),
        ("a%2eexample/private/b%2ec.dat", &format!("return {{ note = {note} }}")),
        ("a%2eexample/vcard/b%2ec.dat", r#"return { { "B"; name = "FN" }; name = "vCard" }"#),
        ("a%2eexample/roles/b%2ec.dat", "return { admin = true }"),
    ];
    let (of_folder, report) = pieces(&files, "").unwrap();
    let xml = pieces_by_kind(&of_folder, "b.c@a.example", "private");
    assert_eq!(xml, ["<note xmlns='urn:n' xmlns:ns0='urn:x' ns0:mood='é'>a&lt;</note>"]);
    assert_eq!(report.left_out["Prosody's store roles is not read"].names, ["b.c@a.example"]);

    let rows = r#"CREATE TABLE prosody (host, user, store, key, type, value); INSERT INTO prosody VALUES
        ('a.example', 'b.c', 'roster', 'd@e', 'json', '{"subscription":"to","groups":{"G":true}}'),
        ('a.example', 'b.c', 'private', 'note', 'json',
            '{"name":"note","attr":{"xmlns":"urn:n","urn:x\u0001mood":"é"},"__array":["a<"]}'),
        ('a.example', 'b.c', 'vcard', 'name', 'string', 'vCard'),
        ('a.example', 'b.c', 'vcard', '', 'json', '[{"name":"FN","__array":["B"]}]'),
        ('a.example', 'b.c', 'roster', '', 'json', '{"__hash":[false,{"pending":{"f@g":true}}]}')"#;
    assert_eq!(pieces_in_sql(rows, &[]).unwrap().0, of_folder);
}

#[test]
fn restriction_of_private_messages_from_visitors_is_reported() {
    for (recipients, is_reported) in [("anyone", false), ("moderators", true), ("nobody", true)] {
        let options = format!("[{{allow_private_messages_from_visitors,{recipients}}}]");
        let dump = format!(r#"{TABLES}{{muc_room,{{<<"hall">>,<<"r">>}},{options}}}."#);
        let (_, report) = pieces(&[("dump", &dump)], "dump").unwrap();
        let reason = "rooms: there is no option allow_private_messages_from_visitors here";
        assert_eq!(report.changed.contains_key(reason), is_reported, "{recipients}");
    }
}

#[test]
fn ejabberd_room_options_are_imported_or_reported() {
    let import = |options: &str| {
        let dump = format!(r#"{TABLES}{{muc_room,{{<<"hall">>,<<"r">>}},[{options}]}}."#);
        pieces(&[("dump", &dump)], "dump").unwrap()
    };
    for (name, value, is_reported) in [
        ("public_list", "true", false),
        ("public_list", "false", true),
        ("allow_subscription", "true", false),
        ("allow_subscription", "false", false),
        ("salt", r#"<<"1234">>"#, false),
        ("logging", "false", false),
        ("logging", "true", true),
        ("members_only", "true", false),
        ("hibernation_time", "1600000000", false),
        ("of_a_later_version", "[]", false),
        ("of_a_later_version", "7", true),
    ] {
        let (_, report) = import(&format!("{{{name},{value}}}"));
        let reason = format!("rooms: there is no option {name} here");
        assert_eq!(report.changed.contains_key(&reason), is_reported, "{name} = {value}");
    }
    let (all, report) = import(r#"{pubsub,<<"xmpp:pubsub.h?;node=news">>}"#);
    let fields = &pieces_by_kind(&all, "hall@r", "settings")[0]["fields"];
    assert_eq!(fields["muc#roomconfig_pubsub"], json!(["xmpp:pubsub.h?;node=news"]));
    assert!(report.changed.is_empty());
}

#[test]
fn ejabberd_uploads_with_an_ambiguous_owner_are_reported() {
    let accounts = r#"{passwd,{<<"a">>,<<"g">>},<<"x">>}. {passwd,{<<"a">>,<<"h">>},<<"x">>}.
        {passwd,{<<"b">>,<<"h">>},<<"x">>}."#;
    let dump = [TABLES, accounts].concat();
    let folder = folder_with(&[("dump", dump.as_str()), ("up/a/1/a.txt", "a"), ("up/b/2/b.txt", "b")]);
    let options = ImportOptions { uploads: Some(folder.path().join("up")), ..ImportOptions::default() };
    let sources = vec![ImportSource::Path(folder.path().join("dump"))];
    let (_, report) = read(sources, &options, None, &|_| {}).unwrap();
    let names: Vec<_> = report.changed.values().flat_map(|finding| &finding.names).collect();
    assert_eq!(names, ["a@h"]);
    assert!(report.left_out.is_empty());
}

#[test]
fn ejabberd_dump_keeps_rooms_anonymous() {
    let archived_message = |room: &str, id: u8| {
        format!(
            r#"{{archive_msg,{{<<"{room}">>,<<"r">>}},<<"{id}">>,{{1,0,{id}}},none,{{<<"a">>,<<"h">>,<<>>}},
            {{xmlel,<<"message">>,[{{<<"from">>,<<"a@h/phone">>}}],[]}},<<"Nick">>,groupchat,<<>>}}."#
        )
    };
    let rest = r#"{passwd,{<<"a">>,<<"h">>},<<"BANNED_ACCOUNT--1--spam">>}. {passwd,{<<"b">>,<<"h">>},<<"x">>}.
        {roster,{<<"b">>,<<"h">>,x},x,{<<"c">>,<<"h">>,<<>>},<<>>,none,in,[],<<"hi">>,[]}. {motd,<<"h">>,x}.
        {sr_group,{<<"all">>,<<"h">>},[{all_users,true},{displayed_groups,[<<"all">>]}]}.
        {muc_room,{<<"hall">>,<<"r">>},[{password,<<"old">>},{password_protected,false},{moderated,true},
            {subscribers,[{{jid,<<"b">>,<<"h">>,<<>>,<<"b">>,<<"h">>,<<>>},<<"Bee">>,[<<"urn:xmpp:mucsub:nodes:messages">>]}]}]}."#;
    let dump = [
        TABLES,
        &archived_message("hall", 2),
        &archived_message("hall", 1),
        &archived_message("hall", 1),
        &archived_message("gone", 3),
        rest,
    ]
    .concat();
    let (all, report) = pieces(&[("dump", &dump)], "dump").unwrap();

    let messages = pieces_by_kind(&all, "hall@r", "message");
    assert_eq!(messages.iter().map(|message| &message["id"]).collect::<Vec<_>>(), ["1", "2"]);
    assert_eq!(messages[0]["xml"], "<message xmlns='jabber:client' from='hall@r/Nick'/>");
    let fields = &pieces_by_kind(&all, "hall@r", "settings")[0]["fields"];
    assert_eq!(
        (&fields["muc#roomconfig_moderatedroom"][0], &fields["muc#roomconfig_roomsecret"]),
        (&json!("0"), &Value::Null)
    );
    let subscriber = json!({ "jid": "b@h", "nick": "Bee", "nodes": ["urn:xmpp:mucsub:nodes:messages"] });
    assert_eq!(pieces_by_kind(&all, "hall@r", "room_subscriber"), [subscriber]);
    assert_eq!(pieces_by_kind(&all, "a@h", "disabled"), [json!({ "reason": "spam" })]);
    assert_eq!(pieces_by_kind(&all, "b@h", "request")[0]["jid"], "c@h");
    assert_eq!(pieces_by_kind(&all, "all@h", "group")[0]["members"], json!({ "a@h": null, "b@h": null }));
    let names: Vec<_> = report.left_out.values().flat_map(|finding| &finding.names).collect();
    assert_eq!(names, ["motd", "hall@r", "gone@r"]);
    assert!(
        report.left_out.contains_key("the messages or items of a room or node that does not exist any more")
    );
}

#[test]
fn xep_0227_of_other_servers_is_read() {
    let main = "<?xml version='1.0'?><!-- a --><server-data xmlns='urn:xmpp:pie:0' \
        xmlns:xi='http://www.w3.org/2001/XInclude'><host jid='h'><xi:include href='h/a.xml'/>\
        <user name='b' password='b'><x xmlns='urn:other'/></user></host></server-data>";
    // The keys are those of SHA-256, under another name.
    let user = format!(
        "<user xmlns='urn:xmpp:pie:0' name='a'><scram-credentials xmlns='urn:xmpp:pie:0#scram' mechanism='SCRAM-SHA-1'>\
         <iter-count>4096</iter-count><salt>AA==</salt><stored-key>{0}=</stored-key><server-key>{0}=</server-key>\
         </scram-credentials><presence type='subscribe' from='c@h'/>\
         <vCard xmlns='vcard-temp'><FN><![CDATA[<A>]]>&amp;<!-- b --></FN><PHOTO><BINVAL>AAAA</BINVAL></PHOTO></vCard></user>",
        "A".repeat(43)
    );
    let (all, report) = pieces(&[("main.xml", main), ("h/a.xml", &user)], "").unwrap();
    assert_eq!(pieces_by_kind(&all, "a@h", "credentials")[0]["keys"]["SHA-256"]["iterations"], 4_096);
    assert_eq!(
        pieces_by_kind(&all, "a@h", "request")[0]["xml"],
        "<presence xmlns='jabber:client' type='subscribe' from='c@h'/>"
    );
    assert_eq!(
        pieces_by_kind(&all, "a@h", "card"),
        ["<vCard xmlns='vcard-temp'><FN>&lt;A&gt;&amp;</FN></vCard>"]
    );
    assert_eq!(pieces_by_kind(&all, "a@h", "item").len(), 2, "the picture becomes the avatar");
    assert_eq!(pieces_by_kind(&all, "b@h", "credentials")[0]["password"], Value::Null);
    assert_eq!(report.left_out.len(), 2, "{report:?}");
}

#[test]
fn only_people_who_see_each_other_become_a_group() {
    let group = |name: &str, displayed: &str, members: &[(&str, &str)]| {
        let key = format!(r#"{{<<"{name}">>,<<"h">>}}"#);
        let member =
            |(user, host): &(&str, &str)| format!(r#"{{sr_user,{{<<"{user}">>,<<"{host}">>}},{key}}}."#);
        let members: String = members.iter().map(member).collect();
        format!(r#"{{sr_group,{key},[{{displayed_groups,[<<"{displayed}">>]}}]}}. {members}"#)
    };
    let accounts =
        ["a", "b", "c", "d"].map(|name| format!(r#"{{passwd,{{<<"{name}">>,<<"h">>}},<<"x">>}}."#));
    let groups = [
        group("Help Desk", "Help Desk", &[("a", "h"), ("b", "h"), ("far", "other")]),
        group("help-desk", "help-desk", &[("a", "h")]),
        group("customers", "help-desk", &[("c", "h"), ("d", "h")]),
    ];
    let (all, report) =
        pieces(&[("dump", &[TABLES, &accounts.concat(), &groups.concat()].concat())], "dump").unwrap();
    let help_group = &pieces_by_kind(&all, "help-desk@h", "group")[0];
    assert_eq!(
        (&help_group["name"], &help_group["members"]),
        (&json!("Help Desk"), &json!({ "a@h": null, "b@h": null }))
    );
    assert_eq!(pieces_by_kind(&all, "help-desk-2@h", "group")[0]["members"], json!({ "a@h": null }));
    let contacts = |owner| {
        pieces_by_kind(&all, owner, "contact")
            .iter()
            .map(|contact| contact["jid"].clone())
            .collect::<Vec<_>>()
    };
    assert_eq!(contacts("a@h"), ["c@h", "d@h", "far@other"]);
    assert_eq!(contacts("b@h"), ["far@other"]);
    assert_eq!(contacts("c@h"), ["a@h"]);
    assert_eq!(report.left_out["groups: its members do not see each other"].names, ["customers@h"]);
}

const ACCOUNT: &str = "return { password = 'x' }";

/// A file of XEP-0227 with these users of the host `h`.
fn users(xml: &str) -> String {
    format!("<server-data xmlns='urn:xmpp:pie:0'><host jid='h'>{xml}</host></server-data>")
}

#[test]
fn databases_without_a_reader_are_refused_by_name() {
    let alike = "CREATE TABLE rosterusers (username); CREATE TABLE users (username, server_host";
    for (statements, server) in [
        (format!("{alike}); CREATE TABLE mongoose_cluster_id (k)"), "MongooseIM"),
        (format!("{alike}, pass_details); INSERT INTO users VALUES ('a', 'h', '')"), "MongooseIM"),
        ("CREATE TABLE ofuser (username)".to_owned(), "Openfire"),
        ("CREATE TABLE tig_users (uid)".to_owned(), "Tigase"),
    ] {
        let error = pieces_in_sql(&statements, &[]).unwrap_err().to_string();
        assert!(error.contains(&format!("the database of {server}")), "{error}");
    }
}

#[test]
fn locked_accounts_of_xep_0227_stay_disabled() {
    let tigase = |status| format!("xmlns:t='tigase:xep-0227:user:0' t:status='{status}'");
    let open = ["active", "vip", "paid"].map(|status| (tigase(status), 0));
    let locked = ["banned", "disabled", "spam", "pending", "unheard-of"].map(|status| (tigase(status), 1));
    let prosody = "xmlns:p='http://prosody.im/protocol/extended-xep0227' p:disabled='true'".to_owned();
    for (attributes, disabled) in open.into_iter().chain(locked).chain([(prosody, 1)]) {
        let file = users(&format!("<user name='a' {attributes} mood='fine'/>"));
        let (all, report) = pieces(&[("a.xml", &file)], "").unwrap();
        assert_eq!(pieces_by_kind(&all, "a@h", "disabled").len(), disabled, "{attributes}");
        assert_eq!(Vec::from_iter(report.left_out.keys()), ["the attribute mood of an account is not read"]);
    }
}

#[test]
fn tigase_password_and_all_roots_of_an_included_file_are_read() {
    let password = "<plain-credentials xmlns='tigase:xep-0227:sasl:0#plain'><password>c2VjcmV0</password></plain-credentials>";
    let include = "<include xmlns='http://www.w3.org/2001/XInclude' href='a/pep.xml'/>";
    let nodes = "<pubsub xmlns='http://jabber.org/protocol/pubsub#owner'><configure node='keys'/></pubsub>\
                 <pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='keys'><item id='1'><k xmlns='urn:k'/></item>\
                 </items></pubsub>\n";
    let main = users(&format!("<user name='a'>{password}{include}</user>"));
    let (all, report) = pieces(&[("a.xml", &main), ("a/pep.xml", nodes)], "").unwrap();
    assert_eq!(pieces_by_kind(&all, "a@h", "credentials")[0]["password"], "secret");
    assert_eq!(pieces_by_kind(&all, "a@h", "item").len(), 1);
    assert!(report.left_out.is_empty(), "{report:?}");
}

#[test]
fn role_for_private_messages_in_prosody_keeps_its_meaning() {
    for (role, senders) in [
        ("visitor", "anyone"),
        ("participant", "participants"),
        ("moderator", "moderators"),
        ("none", "none"),
    ] {
        let room = format!("return {{ _data = {{ persistent = true, allow_pm = '{role}' }} }}");
        let files = [("h/accounts/a.dat", "return { password = 'x' }"), ("rooms%2eh/config/hall.dat", &room)];
        let (all, _) = pieces(&files, "").unwrap();
        let settings = pieces_by_kind(&all, "hall@rooms.h", "settings");
        assert_eq!(settings[0]["fields"]["muc#roomconfig_allowpm"], json!([senders]), "{role}");
    }
}

#[test]
fn include_is_also_resolved_from_root_folder() {
    let include = |path| format!("<include xmlns='http://www.w3.org/2001/XInclude' href='{path}'/>");
    let user = format!("<user xmlns='urn:xmpp:pie:0' name='a'>{}</user>", include("h/a/card.xml"));
    let files = [
        ("main.xml", &*users(&include("h/a.xml"))),
        ("h/a.xml", &user),
        ("h/a/card.xml", "<vCard xmlns='vcard-temp'/>"),
    ];
    assert_eq!(pieces_by_kind(&pieces(&files, "").unwrap().0, "a@h", "card").len(), 1);
}

#[test]
fn message_keeps_its_timestamp_or_is_reported() {
    for (stamp, at) in [
        ("2016-01-21T13:17:35Z", 1_453_382_255_000_u64),
        ("Thu Jan 21 14:17:35 CET 2016", 1_453_382_255_000),
        ("Thu Jan 21 05:17:35 PST 2016", 1_453_382_255_000),
        ("Thu Jan 21 14:17:35 IST 2016", 0),
        ("yesterday", 0),
    ] {
        let message = format!("<message><delay xmlns='urn:xmpp:delay' stamp='{stamp}'/></message>");
        let file = users(&format!("<user name='a'><offline-messages>{message}</offline-messages></user>"));
        let (all, report) = pieces(&[("a.xml", &file)], "").unwrap();
        assert_eq!(pieces_by_kind(&all, "a@h", "message")[0]["at"], at, "{stamp}");
        assert_eq!(report.changed.len(), usize::from(at == 0), "{stamp}");
    }
}

/// An entry of an archive in XEP-0227. All have the same time.
fn archive_result(id: &str, message: &str) -> String {
    format!(
        "<result xmlns='urn:xmpp:mam:2' id='{id}'><forwarded xmlns='urn:xmpp:forward:0'>\
         <delay xmlns='urn:xmpp:delay' stamp='2016-01-21T13:17:35Z'/>{message}</forwarded></result>"
    )
}

/// Reads an account with these offline messages and archive entries. Returns the records of its messages.
fn imported_messages(offline: &str, archive: &str) -> Vec<Value> {
    let file = users(&format!(
        "<user name='a'><offline-messages>{offline}</offline-messages>\
         <archive xmlns='urn:xmpp:pie:0#mam'>{archive}</archive></user>"
    ));
    let (all, _) = pieces(&[("a.xml", &file)], "").unwrap();
    pieces_by_kind(&all, "a@h", "message")
}

#[test]
fn payload_keeps_the_namespace_of_an_element_around_its_message() {
    let payload = "<forwarded xmlns='urn:xmpp:forward:0'/><user xmlns='urn:xmpp:pie:0'/>";
    let declared = format!("<message xmlns='jabber:client'>{payload}</message>");
    let archive = archive_result("1", &declared) + &archive_result("2", "<message><body>b</body></message>");
    let messages = imported_messages(&declared, &archive);
    let xml: Vec<&str> = messages.iter().map(|message| message["xml"].as_str().unwrap()).collect();
    let inherited = "<message xmlns='jabber:client'><body>b</body></message>";
    // The offline message has no time, so it comes last.
    assert_eq!(xml, [declared.as_str(), inherited, declared.as_str()]);
}

#[test]
fn offline_messages_with_the_same_time_keep_their_order_if_only_some_are_archived() {
    let ids = ["0", "1", "2", "3", "4", "5"];
    let offline = ids.map(|id| {
        format!(
            "<message><delay xmlns='urn:xmpp:delay' stamp='2016-01-21T13:17:35Z'/>\
             <stanza-id xmlns='urn:xmpp:sid:0' by='a@h' id='{id}'/></message>"
        )
    });
    let archive = ["1", "4"].map(|id| archive_result(id, "<message/>"));
    let messages = imported_messages(&offline.concat(), &archive.concat());
    let imported: Vec<&str> = messages.iter().map(|message| message["id"].as_str().unwrap()).collect();
    assert_eq!(imported, ids);
}

#[test]
fn messages_with_same_id_are_imported_once() {
    let spool = ImportSpool::new().unwrap();
    let owner = stentor_transfer::TransferOwner::Account("a@h".into());
    let sent = [
        (2, "b", false, "queue"),
        (1, "a", true, "first"),
        (3, "b", true, "second"),
        (4, "a", true, "again"),
    ];
    for (position, id, is_archived, xml) in sent {
        let message = json!({ "message": { "id": id, "at": 1, "xml": xml, "is_archived": is_archived,
            "is_waiting": !is_archived, "is_author_hidden": false } });
        spool.add(&owner, position, serde_json::from_value(message).unwrap()).unwrap();
        // Each message gets a row of its own.
        spool.owner_after(None).unwrap();
    }
    let mut report = MigrationReport::default();
    let messages = pieces_by_kind(&contents(spool, &mut report).unwrap(), "a@h", "message");
    let seen: Vec<_> =
        messages.iter().map(|message| json!([message["xml"], message["is_waiting"] == true])).collect();
    assert_eq!(seen, [json!(["first", false]), json!(["second", true])]);
    assert!(report.left_out.keys().eq(["archived messages: an earlier one has the same id"]), "{report:?}");
}

#[test]
fn single_read_reports_all_damaged_files() {
    let damaged = [("h/archive/a.list", "item({"), ("h/private/a.dat", ""), ("h/roster/a.dat", "\0\0")];
    let folder = folder_with(&[&damaged[..], &[("h/accounts/a.dat", ACCOUNT)]].concat());
    let (spool, report) =
        read(vec![ImportSource::Path(folder.path().into())], &ImportOptions::default(), None, &|_| {})
            .unwrap();
    assert_eq!(spool.added(), 1);
    let error = report.check_damage().unwrap_err().to_string();
    assert!(damaged.iter().all(|(name, _)| error.contains(name)), "{error}");
}

#[test]
fn mod_http_upload_files_are_imported() {
    let list =
        "item({ dir = 'one'; filename = 'winmail.dat' }); item({ filename = '/old/http_upload/two/b.png' });
        item({ dir = '..'; filename = 'secret' });";
    let files = [
        ("h/http_upload/a.list", list),
        ("http_upload/one/winmail.dat", "no Lua"),
        ("http_upload/two/b.png", "b"),
        ("http_upload/three/c.png", "c"),
        ("secret", "s"),
    ];
    let rows = "CREATE TABLE prosody (host, user, store, key, type, value);
        INSERT INTO prosody VALUES ('h', 'a', 'accounts', 'password', 'string', 'x')";
    let of_folder = pieces(&[&files[..], &[("h/accounts/a.dat", ACCOUNT)]].concat(), "");
    for (all, report) in [of_folder.unwrap(), pieces_in_sql(rows, &files).unwrap()] {
        assert_eq!(pieces_by_kind(&all, "a@h", "file"), ["one", "two"]);
        let reasons = ["files: its entry names no file", "files: no list names their owner"];
        assert_eq!(Vec::from_iter(report.left_out.keys()), reasons);
        assert_eq!(report.left_out[reasons[1]].count, 1);
    }
}

#[test]
fn snikket_keeps_circles_and_restrictions() {
    let files = [
        ("h/accounts/a.dat", ACCOUNT),
        ("h/accounts/b.dat", "return { password = 'x'; expires = 5 }"),
        ("h/account_roles/a.dat", "return { _default = 'prosody:admin' }"),
        ("h/account_roles/b.dat", "return { _default = 'prosody:restricted' }"),
        ("h/group_info/x1.dat", "return { name = 'Our Family'; mucs = { 'r@groups.h' } }"),
        ("h/groups/x1.dat", "return { a = {}; b = {} }"),
    ];
    let (all, report) = pieces(&files, "").unwrap();
    let group = &pieces_by_kind(&all, "our-family@h", "group")[0];
    assert_eq!(json!([group["name"], group["members"]]), json!(["Our Family", { "a@h": null, "b@h": null }]));
    assert_eq!(["a@h", "b@h"].map(|owner| pieces_by_kind(&all, owner, "disabled").len()), [0, 1]);
    assert_eq!(Vec::from_iter(report.changed.values().flat_map(|finding| &finding.names)), ["b@h", "x1@h"]);
    assert_eq!(report.left_out["the key expires of Prosody's store accounts is not read"].names, ["b@h"]);
}

#[test]
fn snikket_keeps_push_filters_and_the_members_whom_a_room_reaches() {
    let registration = |key: &str| {
        format!(
            "return {{ x = {{ jid = 'p'; node = 'n'; filter_unknown = true; muted_jids = {{ ['m@h'] = true }};
                encryption = {{ algorithm = 'aes-128-gcm'; key_base64 = '{key}' }};
                groupchat_rules = {{ ['1@r'] = {{ when = 'always' }}; ['2@r'] = {{ when = 'mentioned'; nick = 'A' }};
                    ['3@r'] = {{ when = 'never' }} }} }} }}"
        )
    };
    let usable = registration("AAAAAAAAAAAAAAAAAAAAAA==");
    let room =
        "return { _data = { persistent = true }; ['a@h'] = 'owner'; ['b@h'] = 'member'; ['c@h'] = 'member';
        ['d@h'] = 'member'; _affiliation_data = {
            ['a@h'] = { reserved_nickname = 'A' }; ['b@h'] = { reserved_nickname = 'B' };
            ['c@h'] = { reserved_nickname = 'C'; offline_delivery = false };
            ['d@h'] = { reserved_nickname = 'D'; offline_delivery = true } } }";
    let files = [
        ("h/accounts/a.dat", ACCOUNT),
        ("h/accounts/b.dat", ACCOUNT),
        ("h/accounts/c.dat", ACCOUNT),
        ("h/cloud_notify/a.dat", &usable),
        ("h/cloud_notify/b.dat", &registration("AAAA")),
        ("h/cloud_notify/c.dat", &usable),
        ("r/config/1.dat", room),
    ];
    let (all, report) = pieces(&files, "").unwrap();
    let push = &pieces_by_kind(&all, "a@h", "push")[0];
    let extensions: Value = serde_json::from_str(push["tigase"].as_str().unwrap()).unwrap();
    let filters = ["ignores_unknown", "muted", "rooms", "muted_rooms"].map(|name| &extensions[name]);
    assert_eq!(json!(filters), json!([true, ["m@h"], { "1@r": null, "2@r": "A" }, ["3@r"]]));
    assert_eq!(report.left_out["keys of push registrations: it is no key of aes-128-gcm"].names, ["b@h"]);
    let subscribers = pieces_by_kind(&all, "1@r", "room_subscriber");
    assert_eq!(Vec::from_iter(subscribers.iter().map(|subscriber| &subscriber["nick"])), ["A", "D"]);
}

#[test]
fn latest_activity_in_prosody_is_the_logout() {
    let files = [
        ("h/accounts/a.dat", ACCOUNT),
        ("h/account_activity/a.dat", "return { timestamp = 5 }"),
        ("h/lastlog/a.dat", "return { event = 'login'; timestamp = 6 }"),
        ("h/lastlog2/a.dat", "return { login = { timestamp = 3 }; logout = { timestamp = 4 } }"),
        ("h/lastlog2/gone.dat", "return { logout = { timestamp = 4 } }"),
    ];
    let (all, report) = pieces(&files, "").unwrap();
    assert_eq!(pieces_by_kind(&all, "a@h", "last_logout")[0]["at"], 6_000);
    assert_eq!(report.left_out["last logouts: there is no such account"].names, ["gone@h"]);
}

#[test]
fn newer_ejabberd_fields_are_imported_or_reported() {
    let dump = r#"{tables,[{last_activity,[{attributes,[us,timestamp,status]}]},
        {roster,[{attributes,[usj,jid,approved,xs,colour]}]}]}.
        {last_activity,{<<"a">>,<<"h">>},7,<<"bye">>}.
        {roster,{<<"a">>,<<"h">>,x},{<<"b">>,<<"h">>,<<>>},true,[],red}."#;
    let rows = "CREATE TABLE users (username); CREATE TABLE last (username, server_host, seconds, state);
        CREATE TABLE rosterusers (username, server_host, jid, approved, xs, colour);
        INSERT INTO last VALUES ('a', 'h', '7', 'bye'); INSERT INTO rosterusers VALUES ('a', 'h', 'b@h', 1, '', 'red')";
    for (all, report) in [pieces(&[("dump", dump)], "dump").unwrap(), pieces_in_sql(rows, &[]).unwrap()] {
        assert_eq!(pieces_by_kind(&all, "a@h", "last_logout"), [json!({ "at": 7_000, "status": "bye" })]);
        assert_eq!(pieces_by_kind(&all, "a@h", "contact")[0]["is_approved"], true);
        let reasons = Vec::from_iter(report.left_out.keys());
        assert!(reasons.len() == 1 && reasons[0].starts_with("the field colour of"), "{reasons:?}");
    }
}
