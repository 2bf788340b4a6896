//! ejabberd's dumps and databases.

use crate::records::{folder_with, pieces, pieces_by_kind, pieces_in_sql};
use serde_json::{Value, json};
use stentor_import::{ImportOptions, ImportSource, read};

pub(crate) const TABLES: &str =
    "{tables,[{passwd,[{attributes,[us,password]}]},{motd,[{attributes,[server,packet]}]},
    {roster,[{attributes,[usj,us,jid,name,subscription,ask,groups,askmessage,xs]}]},
    {archive_msg,[{attributes,[us,id,timestamp,peer,bare_peer,packet,nick,type,origin_id]}]},
    {muc_room,[{attributes,[name_host,opts]}]},{sr_group,[{attributes,[group_host,opts]}]},
    {sr_user,[{attributes,[us,group_host]}]}]}.\n";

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
    assert_eq!(pieces_by_kind(&all, "a@h", "disabled"), [json!({ "reason": "spam", "cause": "suspended" })]);
    assert_eq!(pieces_by_kind(&all, "b@h", "request")[0]["jid"], "c@h");
    assert_eq!(pieces_by_kind(&all, "all@h", "group")[0]["members"], json!({ "a@h": null, "b@h": null }));
    let names: Vec<_> = report.left_out.values().flat_map(|finding| &finding.names).collect();
    assert_eq!(names, ["motd", "hall@r", "gone@r"]);
    assert!(
        report.left_out.contains_key("the messages or items of a room or node that does not exist any more")
    );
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
