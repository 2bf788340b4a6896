//! A backend reads and changes what a client would: contacts, blocks, name and picture.

use serde_json::json;

use super::{ApiFixture, JULIET, ROMEO, ROOM, column};
use stentor_testkit::checked::wait_for;
use stentor_testkit::client::send_iq;

fn start() -> ApiFixture {
    let api = ApiFixture::start(&[]);
    for jid in [JULIET, ROMEO].iter() {
        api.server.ensure_account(jid);
    }
    api
}

#[test]
fn contacts_and_blocks_reach_the_client() {
    let api = start();
    let own = json!({ "jid": JULIET });
    let both = json!({ "jid": JULIET, "contact": ROMEO });
    let mut juliet = api.online(JULIET);
    juliet.send("<iq type='get' id='r'><query xmlns='jabber:iq:roster'/></iq>");
    juliet.sync();
    api.call("user.befriend", both.clone());
    api.call(
        "contact.add",
        json!({ "jid": JULIET, "contact": ROMEO, "name": "R <&>", "groups": ["Verona"] }),
    );
    juliet.read_until("<group>Verona");
    let expected = json!([{ "jid": ROMEO, "name": "R <&>", "groups": ["Verona"], "subscription": "both", "is_pending": false, "is_requesting": false, "is_request_only": false }]);
    assert_eq!(api.call("contact.list", own.clone())["entries"], expected);
    api.call("contact.remove", both.clone());
    juliet.read_until("subscription='remove'");
    wait_for("the end at the contact", || {
        column(&api.call("contact.list", json!({ "jid": ROMEO })), "subscription") == ["none"]
    });
    assert_eq!(api.call_with_token(&api.token, "contact.remove", &both).0, 404);

    let block = json!({ "jid": JULIET, "address": ROMEO });
    api.call("block.add", block.clone());
    let message = json!({ "from": JULIET, "to": ROMEO, "text": "a" });
    assert_eq!(api.call_with_token(&api.token, "message.send", &message).0, 422);
    drop(juliet);
    // The data of a disabled account can still be read and changed.
    api.call("user.disable", own.clone());
    assert_eq!(api.run(&format!("block list {JULIET}")).trim(), ROMEO);
    api.call("block.remove", block);
    assert_eq!(api.call("block.list", own.clone())["entries"], json!([]));
    api.call("user.remove", own.clone());
    assert_eq!(api.call_with_token(&api.token, "contact.list", &own).0, 404);
    api.stop();
}

#[test]
fn long_contact_list_is_paginated() {
    let api = start();
    let mut juliet = api.online(JULIET);
    for number in 0..501 {
        juliet.send(&format!("<iq type='set' id='r'><query xmlns='jabber:iq:roster'><item jid='c{number}@far.example'/></query></iq>"));
    }
    juliet.sync();
    let first = api.call("contact.list", json!({ "jid": JULIET }));
    let second = api.call("contact.list", json!({ "jid": JULIET, "after": first["next"] }));
    assert_eq!((column(&first, "jid").len(), column(&second, "jid").len()), (500, 1));
    assert_eq!(second["has_more"], false);
    drop(juliet);
    api.stop();
}

#[test]
fn name_and_picture_show_in_old_and_new_clients() {
    const PNG: &str = "iVBORw0KGgo=";
    let api = start();
    let show = || api.call("profile.show", json!({ "jid": JULIET }));
    assert_eq!(show(), json!({ "name": null, "picture": null, "picture_type": null }));
    api.call("user.befriend", json!({ "jid": JULIET, "contact": ROMEO }));
    api.call("profile.change", json!({ "jid": JULIET, "picture": PNG }));
    api.call("profile.change", json!({ "jid": JULIET, "name": "Jule" }));
    assert_eq!(show(), json!({ "name": "Jule", "picture": PNG, "picture_type": "image/png" }));
    let mut romeo = api.online(ROMEO);
    assert!(send_iq(&mut romeo, JULIET, "get", "<vCard xmlns='vcard-temp'/>").contains("<FN>Jule"));
    for (node, expected) in [("http://jabber.org/protocol/nick", "Jule"), ("urn:xmpp:avatar:data", PNG)] {
        let items =
            format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='{node}'/></pubsub>");
        assert!(send_iq(&mut romeo, JULIET, "get", &items).contains(expected), "{node}");
    }
    for (picture, status) in [("not base64!", 400), ("PHN2Zz4=", 422)] {
        assert_eq!(
            api.call_with_token(&api.token, "profile.change", &json!({ "jid": JULIET, "picture": picture }))
                .0,
            status
        );
    }
    api.call("profile.change", json!({ "jid": JULIET, "name": "", "picture": "" }));
    assert_eq!(show(), json!({ "name": null, "picture": null, "picture_type": null }));
    let pubsub =
        |action: &str| format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'>{action}</pubsub>");
    let pictures = pubsub("<items node='urn:xmpp:avatar:data'/>");
    assert!(!send_iq(&mut romeo, JULIET, "get", &pictures).contains(PNG));
    // A picture that the metadata do not name is removed too.
    let item = format!("<item id='a'><data xmlns='urn:xmpp:avatar:data'>{PNG}</data></item>");
    let publish = pubsub(&format!("<publish node='urn:xmpp:avatar:data'>{item}</publish>"));
    assert!(send_iq(&mut romeo, ROMEO, "set", &publish).contains("type='result'"));
    api.call("profile.change", json!({ "jid": ROMEO, "picture": "" }));
    assert!(!send_iq(&mut romeo, ROMEO, "get", &pictures).contains(PNG));
    drop(romeo);
    api.stop();
}

#[test]
fn profile_change_keeps_a_private_card_private() {
    let api = start();
    let card = "<vcard xmlns='urn:ietf:params:xml:ns:vcard-4.0'><note><text>secret</text></note></vcard>";
    let publish = format!("<publish node='urn:xmpp:vcard4'><item id='current'>{card}</item></publish>");
    let publish = format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'>{publish}</pubsub>");
    let mut juliet = api.online(JULIET);
    assert!(send_iq(&mut juliet, JULIET, "set", &publish).contains("type='result'"));
    api.call("profile.change", json!({ "jid": JULIET, "name": "Jule", "picture": "iVBORw0KGgo=" }));
    let own = send_iq(&mut juliet, JULIET, "get", "<vCard xmlns='vcard-temp'/>");
    assert!(own.contains("<DESC>secret</DESC>") && own.contains("<FN>Jule</FN>"), "{own}");
    let mut romeo = api.online(ROMEO);
    let public = send_iq(&mut romeo, JULIET, "get", "<vCard xmlns='vcard-temp'/>");
    assert!(public.contains("<PHOTO>") && !public.contains("secret"), "{public}");
    drop((juliet, romeo));
    api.stop();
}

#[test]
fn account_lists_its_rooms_and_groups() {
    let api = start();
    api.call("room.create", json!({ "room": ROOM, "owner": JULIET }));
    api.call("room.create", json!({ "room": "other@rooms.example.net", "owner": JULIET }));
    api.call("group.create", json!({ "group": "sales@example.org", "members": [JULIET] }));
    let own = json!({ "jid": JULIET });
    wait_for("the group", || column(&api.call("user.groups", own.clone()), "jid") == ["sales@example.org"]);
    wait_for("the rooms", || column(&api.call("user.rooms", own.clone()), "jid").len() == 2);
    let tenant = api.token("--domain example.org");
    assert_eq!(column(&api.call_with_token(&tenant, "user.rooms", &own).1, "jid"), [ROOM]);

    let rooms_of_romeo = || column(&api.call("user.rooms", json!({ "jid": ROMEO })), "jid").len();
    api.run(&format!("room affiliate {ROOM} {ROMEO} member"));
    wait_for("the membership", || rooms_of_romeo() == 1);
    api.run(&format!("room affiliate {ROOM} {ROMEO} outcast"));
    assert_eq!(rooms_of_romeo(), 0);
    api.stop();
}

#[test]
fn whole_stanza_is_sent_in_the_accounts_name() {
    let api = start();
    let mut romeo = api.online(ROMEO);
    let send =
        |xml: &str| api.call_with_token(&api.token, "stanza.send", &json!({ "from": JULIET, "xml": xml }));
    let sent = send(&format!(
        "<message to='{ROMEO}' from='x@example.org' id='m'><subject>s</subject><body>b</body></message>"
    ));
    assert_eq!(sent.1["message"]["id"], "m", "{sent:?}");
    assert!(romeo.read_until("<subject>s").contains(&format!("from='{JULIET}'")));
    let ping = |to: &str| format!("<iq type='get' id='p' to='{to}'><ping xmlns='urn:xmpp:ping'/></iq>");
    for (to, expected) in [
        ("example.org", "type='result'"),
        ("pubsub.example.org", "type='result'"),
        ("far.example", "<remote-server-not"),
    ] {
        let response = send(&ping(to)).1["answer"].to_string();
        assert!(response.contains(expected) && response.contains("id='p'"), "{to}: {response}");
    }
    assert_eq!(send("<presence/>").0, 422);
    assert_eq!(send("<message").0, 400);
    assert_eq!(send("<iq type='set' id='1'><enable xmlns='urn:stentor:accounts:1'/></iq>").0, 400);
    api.call("user.disable", json!({ "jid": JULIET }));
    assert!(send(&ping("pubsub.example.org")).1["answer"].to_string().contains("<not-allowed"));
    drop(romeo);
    api.stop();
}
