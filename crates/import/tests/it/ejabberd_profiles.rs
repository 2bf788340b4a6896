//! The photos and names that people see of each other on ejabberd.

use crate::records::{pieces, pieces_by_kind};
use serde_json::json;

const TABLES: &str = r#"{tables,[{passwd,[{attributes,[us,password]}]},{vcard,[{attributes,[us,vcard]}]},
    {roster,[{attributes,[usj,jid,name]}]},{sr_group,[{attributes,[group_host,opts]}]},
    {sr_user,[{attributes,[us,group_host]}]},{pubsub_node,[{attributes,[nodeid,id,options]}]},
    {pubsub_item,[{attributes,[itemid,payload]}]}]}.
    {passwd,{<<"a">>,<<"h">>},<<"x">>}. {passwd,{<<"b">>,<<"h">>},<<"x">>}. {passwd,{<<"c">>,<<"h">>},<<"x">>}."#;

fn element(name: &str, children: &str) -> String {
    format!(r#"{{xmlel,<<"{name}">>,[],[{children}]}}"#)
}

fn field(name: &str, text: &str) -> String {
    element(name, &format!(r#"{{xmlcdata,<<"{text}">>}}"#))
}

fn card(user: &str, fields: &[String]) -> String {
    format!(r#"{{vcard,{{<<"{user}">>,<<"h">>}},{}}}."#, element("vCard", &fields.join(",")))
}

#[test]
fn avatar_is_opened_only_if_the_vcard_shows_the_same_picture() {
    // The SHA-1 of `abc`, which is the photo.
    for (avatar, access) in [("a9993e364706816aba3e25717850c26c9cd0d89d", "open"), ("another", "presence")] {
        let mut dump = TABLES.to_owned() + &card("a", &[element("PHOTO", &field("BINVAL", "YWJj"))]);
        for (node, number) in [("data", 1), ("metadata", 2)] {
            dump += &format!(
                r#"{{pubsub_node,{{{{<<"a">>,<<"h">>,<<>>}},<<"urn:xmpp:avatar:{node}">>}},{number},
                [{{access_model,presence}}]}}. {{pubsub_item,{{<<"{avatar}">>,{number}}},[{}]}}."#,
                element(node, "")
            );
        }
        let (all, report) = pieces(&[("dump", &dump)], "dump").unwrap();
        let settings = pieces_by_kind(&all, "a@h", "settings");
        let models: Vec<_> = settings.iter().map(|node| &node["fields"]["pubsub#access_model"][0]).collect();
        assert_eq!(models, [access; 2]);
        assert_eq!(report.changed.len(), usize::from(access != "open"), "{report:?}");
    }
}

#[test]
fn colleague_from_another_group_has_the_name_of_the_vcard() {
    let rows = r#"{sr_group,{<<"one">>,<<"h">>},[{displayed_groups,[<<"two">>]}]}. {sr_group,{<<"two">>,<<"h">>},[]}.
        {sr_user,{<<"a">>,<<"h">>},{<<"one">>,<<"h">>}}. {sr_user,{<<"b">>,<<"h">>},{<<"two">>,<<"h">>}}.
        {sr_user,{<<"c">>,<<"h">>},{<<"two">>,<<"h">>}}.
        {roster,{<<"c">>,<<"h">>,x},{<<"a">>,<<"h">>,<<>>},<<"Boss">>}."#;
    let cards =
        [card("a", &[field("FN", "Ann")]), card("b", &[field("FN", "Robert"), field("NICKNAME", "Bob")])]
            .concat();
    let (all, _) = pieces(&[("dump", &[TABLES, rows, &cards].concat())], "dump").unwrap();
    let names =
        |owner| Vec::from_iter(pieces_by_kind(&all, owner, "contact").iter().map(|it| it["name"].clone()));
    assert_eq!(json!(["a@h", "b@h", "c@h"].map(names)), json!([["Bob", null], ["Ann"], ["Boss"]]));
}
