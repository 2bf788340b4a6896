//! `room.set` at its edges, and the reports of the operations that add a member.

use serde_json::{Value, json};
use stentor_testkit::client::send_iq;

use super::{ApiFixture, JULIET, ROMEO, ROOM, column, refusal};

const ANN: &str = "ann@example.net";

#[test]
fn bad_declaration_names_its_fault_and_creates_no_room() {
    let api = ApiFixture::start(&[]);
    let named = |jid: &str, nickname: &str| format!("{jid}={nickname}");
    let mut wrong = Vec::new();
    for (mut input, status, sentence) in [
        (json!({ "members": ["juliet"] }), 400, "write an account as name@domain"),
        (json!({ "members": JULIET }), 400, "members: invalid type"),
        (json!({ "member": [JULIET] }), 400, "unknown field `member`"),
        (json!({ "readonly": "yes" }), 400, "readonly: expected true or false"),
        (json!({ "settings": ["closed=1"] }), 422, "a room has no setting closed"),
        (
            json!({ "settings": [format!("roomowners={JULIET}")] }),
            422,
            "name the people in `owners` and `admins`",
        ),
        (json!({ "settings": ["whois=nobody"] }), 422, "accepts moderators, anyone"),
        (json!({ "members": [JULIET], "owners": [JULIET] }), 422, "juliet@example.org is named twice"),
        (json!({ "members": [JULIET], "remove": [JULIET] }), 422, "juliet@example.org is named twice"),
        (json!({ "members": [named(JULIET, " ")] }), 422, "nickname of juliet@example.org is blank"),
        (json!({ "members": [named(JULIET, "a\u{0}b")] }), 422, "nickname of juliet@example.org"),
        (json!({ "members": [named(JULIET, &"x".repeat(2_000))] }), 422, "nickname of juliet@example.org"),
        (json!({ "members": [named(JULIET, "Ann"), named(ROMEO, "ANN")] }), 422, "has the nickname ANN"),
        (json!({ "members": [JULIET], "notice": "a\u{0}b" }), 400, "character"),
        (json!({ "members": [JULIET], "roomname": "a\u{0}b" }), 400, "character"),
        (json!({ "room": JULIET }), 404, "example.org is not a room service"),
    ] {
        input.as_object_mut().unwrap().entry("room").or_insert(ROOM.into());
        let found = refusal(&api, &api.token, "room.set", &input);
        let shown = api.call_with_token(&api.token, "room.show", &json!({ "room": ROOM })).0;
        if found.0 != status || !found.1.contains(sentence) || shown != 404 {
            wrong.push(format!("{:.200}: {found:?}, and room.show has {shown}", input.to_string()));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    api.stop();
}

#[test]
fn token_of_a_domain_names_only_its_own_accounts() {
    let api = ApiFixture::start(&[]);
    api.server.ensure_account(ANN);
    let token = api.token("--role administer --domain example.org");
    for jid in [ANN, "nobody@example.net"] {
        let (status, text) = refusal(&api, &token, "room.set", &json!({ "room": ROOM, "members": [jid] }));
        assert!(status == 403 && text.contains("belongs to another domain"), "{status} {text}");
    }
    assert_eq!(api.call_with_token(&token, "room.set", &json!({ "room": ROOM })).1["created"], true);
    let affiliate = |jid| {
        let input = json!({ "room": ROOM, "person": jid, "affiliation": "member" });
        api.call_with_token(&token, "room.affiliate", &input)
    };
    assert_eq!(affiliate(ANN), affiliate("nobody@example.net"), "no warning tells which account exists");
    assert_eq!(api.call_with_token(&token, "room.set", &json!({ "room": ROOM, "remove": [ANN] })).0, 200);
    assert!(!api.call("room.show", json!({ "room": ROOM }))["people"].to_string().contains(ANN));
    api.stop();
}

#[test]
fn command_prints_the_state_of_each_member() {
    let api = ApiFixture::start(&[]);
    api.server.ensure_account(JULIET);
    api.run(&format!("profile change {JULIET} --name Jule"));
    let command = format!("room set {ROOM} roomname=Lounge --owner {JULIET} --member {ROMEO}=Ro");
    let members = [
        "PERSON              AFFILIATION  NICKNAME  SUBSCRIBED",
        "juliet@example.org  owner        Jule      yes",
        "romeo@example.org   member       Ro        no",
        "romeo@example.org is not subscribed: the account does not exist yet, and is subscribed when it is created or restored",
    ];
    for first in ["the room is created", "the room is set"] {
        assert_eq!(api.run(&command).lines().collect::<Vec<_>>(), [&[first][..], &members].concat());
    }
    let values = &api.call("room.show", json!({ "room": ROOM }))["values"];
    let shown =
        ["roomname", "membersonly", "publicroom", "subscribemembers"].map(|name| values[name].clone());
    assert_eq!(shown, [json!("Lounge"), json!(true), json!(false), json!(true)]);
    assert_eq!(api.server.command(&["room", "set", ROOM, "--member", "romeo"]).status.code(), Some(2));
    api.stop();
}

#[test]
fn operations_report_a_member_who_is_not_subscribed() {
    let api = ApiFixture::start(&[]);
    api.server.ensure_account(JULIET);
    api.call("room.set", json!({ "room": ROOM }));
    let affiliate =
        |jid| api.call("room.affiliate", json!({ "room": ROOM, "person": jid, "affiliation": "member" }));
    let warning = format!("{ROMEO} is not subscribed: the account does not exist yet");
    assert!(affiliate(ROMEO)["warnings"][0].as_str().unwrap().starts_with(&warning));
    assert!(api.run(&format!("room affiliate {ROOM} {ROMEO} admin")).contains(&warning));
    assert_eq!(affiliate(JULIET)["warnings"].get(0), None);
    assert_eq!(column(&api.call("room.subscribers", json!({ "room": ROOM })), "jid"), [JULIET]);

    api.call("room.unsubscribe", json!({ "room": ROOM, "jid": JULIET }));
    let declared =
        api.call("room.set", json!({ "room": ROOM, "members": [JULIET, "ann@elsewhere.example"] }));
    assert_eq!([0, 1].map(|index| &declared["members"][index]["reason"]), ["opted_out", "foreign"]);
    api.call("block.add", json!({ "jid": JULIET, "address": ROOM }));
    let (status, text) = refusal(&api, &api.token, "room.subscribe", &json!({ "room": ROOM, "jid": JULIET }));
    assert_eq!((status, text), (422, format!("{JULIET} has blocked {ROOM}")));
    api.stop();
}

#[test]
fn disabled_member_is_reported_with_the_gravest_cause() {
    let api = ApiFixture::start(&[]);
    api.server.ensure_account(JULIET);
    let state = || {
        let declared = api.call("room.set", json!({ "room": ROOM, "members": [JULIET] }));
        json!([declared["members"][0]["subscribed"], declared["members"][0]["reason"]])
    };
    api.call("user.ban", json!({ "jid": JULIET }));
    assert_eq!(state(), json!([false, "banned"]));
    api.call("user.unban", json!({ "jid": JULIET }));
    assert_eq!(state(), json!([true, null]));
    for cause in ["left", "suspended"] {
        api.call("user.disable", json!({ "jid": JULIET, "cause": cause }));
        assert_eq!(state(), json!([false, cause]));
    }
    api.call("user.enable", json!({ "jid": JULIET }));
    assert_eq!(state(), json!([true, null]));
    api.stop();
}

#[test]
fn no_operation_reports_a_disabled_account_as_subscribed() {
    let api = ApiFixture::start(&[]);
    api.server.ensure_account(JULIET);
    api.call("room.set", json!({ "room": ROOM, "members": [JULIET] }));
    api.call("user.disable", json!({ "jid": JULIET }));
    let warnings = json!([format!("{JULIET} is not subscribed: the account is suspended")]);
    let affiliated =
        api.call("room.affiliate", json!({ "room": ROOM, "person": JULIET, "affiliation": "admin" }));
    assert_eq!(affiliated["warnings"], warnings);
    assert_eq!(refusal(&api, &api.token, "room.subscribe", &json!({ "room": ROOM, "jid": JULIET })).0, 422);
    api.stop();
}

#[test]
fn only_a_person_who_was_erased_everywhere_is_left_out() {
    let api = ApiFixture::start(&[]);
    api.server.ensure_account(JULIET);
    let set = || api.call("room.set", json!({ "room": ROOM, "members": [JULIET] }));
    assert_eq!(set()["warnings"], json!([]));
    api.call("user.remove", json!({ "jid": JULIET }));
    assert_eq!(set()["members"][0]["affiliation"], "member");
    api.server.ensure_account(JULIET);
    assert_eq!(set()["members"][0]["subscribed"], true);

    api.call("user.remove", json!({ "jid": JULIET, "everywhere": true }));
    let declared = set();
    assert_eq!(
        declared["warnings"],
        json!([format!("{JULIET} is left out, because the account was erased")])
    );
    assert_eq!(declared["members"][0]["reason"], "no_account");
    api.server.ensure_account(JULIET);
    assert_eq!(set()["members"][0]["subscribed"], true);
    api.stop();
}

#[test]
fn users_room_causes_warnings_until_it_is_taken_over() {
    let api = ApiFixture::start(&[]);
    api.server.ensure_account(JULIET);
    let mut juliet = api.online(JULIET);
    let subscribe = "<subscribe xmlns='urn:xmpp:mucsub:0' nick='Juliet'/>";
    send_iq(&mut juliet, ROOM, "set", subscribe);
    let set = |action: Value| {
        let declared = api.call("room.set", json!({ "room": ROOM, "if_user_created": action }));
        (declared["user_created"] == true, declared["warnings"].as_array().unwrap().len())
    };
    assert_eq!(set("keep".into()), (true, 2));
    let refuse = json!({ "room": ROOM, "if_user_created": "refuse" });
    let (status, text) = refusal(&api, &api.token, "room.set", &refuse);
    assert!(status == 422 && text.contains("user has created"), "{status} {text}");
    assert_eq!(set("take_over".into()), (true, 0));
    assert_eq!(set("refuse".into()), (false, 0));
    api.stop();
}

#[test]
fn users_room_is_refused_unless_its_creator_is_an_owner_or_people_are_only_removed() {
    let api = ApiFixture::start(&[]);
    api.server.ensure_account(JULIET);
    let mut juliet = api.online(JULIET);
    send_iq(&mut juliet, ROOM, "set", "<subscribe xmlns='urn:xmpp:mucsub:0' nick='Juliet'/>");
    for refused in [
        json!({ "room": ROOM }),
        json!({ "room": ROOM, "members": [JULIET] }),
        json!({ "room": ROOM, "owners": [ROMEO], "remove_others": true }),
        json!({ "room": ROOM, "roomname": "Order", "remove": [ROMEO] }),
    ] {
        let (status, text) = refusal(&api, &api.token, "room.set", &refused);
        assert!(status == 422 && text.contains("user has created"), "{refused}: {status} {text}");
    }
    api.call("room.set", json!({ "room": ROOM, "owners": [JULIET], "members": [ROMEO] }));
    api.call("room.set", json!({ "room": ROOM, "remove": [ROMEO] }));
    let people = &api.call("room.show", json!({ "room": ROOM }))["people"];
    assert_eq!(*people, json!([{ "jid": JULIET, "affiliation": "owner" }]));
    api.stop();
}

#[test]
fn repeated_list_of_members_lifts_no_ban() {
    let api = ApiFixture::start(&[]);
    api.server.ensure_account(JULIET);
    let list = json!({ "room": ROOM, "members": [JULIET] });
    let affiliate =
        |rank| api.call("room.affiliate", json!({ "room": ROOM, "person": JULIET, "affiliation": rank }));
    api.call("room.set", list.clone());
    affiliate("outcast");
    // Generated clients send the default that 0.5.0 has described.
    for repetition in [list.clone(), json!({ "room": ROOM, "members": [JULIET], "keep_bans": false })] {
        assert_eq!(api.call("room.set", repetition)["members"][0]["affiliation"], "outcast");
    }
    affiliate("none");
    assert_eq!(api.call("room.set", list)["members"][0]["affiliation"], "member");
    api.stop();
}

#[test]
fn ad_hoc_command_takes_a_person_in_each_line() {
    let api = ApiFixture::start(&[]);
    api.server.ensure_account(JULIET);
    api.run(&format!("admin add {JULIET} --role administer"));
    let mut juliet = api.online(JULIET);
    let mut run = |content: &str| {
        let node = "xmlns='http://jabber.org/protocol/commands' node='urn:stentor:operation#room.set'";
        send_iq(&mut juliet, "example.org", "set", &format!("<command {node}>{content}</command>"))
    };
    let form = run("");
    let fields: Vec<&str> = form.split(" var='").skip(1).filter_map(|rest| rest.split('\'').next()).collect();
    assert_eq!(
        fields[2..],
        [
            "room",
            "settings",
            "owners",
            "admins",
            "members",
            "remove",
            "remove_others",
            "if_user_created",
            "notice"
        ]
    );
    let result = run(&format!(
        "<x xmlns='jabber:x:data' type='submit'><field var='room'><value>lounge</value></field>\
         <field var='members'><value>{JULIET}=Jule</value><value>{ROMEO}</value></field></x>"
    ));
    assert!(
        ["the room is created", "Jule", "does not exist yet"].iter().all(|part| result.contains(part)),
        "{result}"
    );
    drop(juliet);
    api.stop();
}
