//! Requirements of generated clients: types for the settings of rooms, and one shape for all lists.

use serde_json::{Value, json};

use super::{ApiFixture, JULIET, ROMEO, ROOM};

#[test]
fn settings_of_rooms_have_types_and_keep_their_texts() {
    let api = ApiFixture::start(&[]);
    api.call("room.create", json!({ "room": ROOM, "owner": JULIET }));
    let show = || api.call("room.show", json!({ "room": ROOM }));
    // The owners and admins are in `people`.
    let is_setting = |name: &&String| !["roomowners", "roomadmins"].contains(&name.as_str());
    let names = |settings: &Value| {
        settings.as_object().unwrap().keys().filter(is_setting).cloned().collect::<Vec<_>>()
    };
    let before = show();
    let defaults = api.call("room.defaults", json!({}));
    for shown in [&before, &defaults] {
        assert_eq!(
            names(&shown["values"]),
            names(&shown["settings"]),
            "inputs/room_values.rs lists all settings"
        );
    }
    let mut same = before["values"].clone();
    same["room"] = ROOM.into();
    api.call("room.config", same);
    assert_eq!(show(), before);

    let input = json!({ "room": ROOM, "membersonly": true, "maxusers": 7, "getmemberlist": [], "settings": ["lang=de"] });
    api.call("room.config", input);
    let after = show();
    for (name, text, value) in [
        ("membersonly", "1", json!(true)),
        ("maxusers", "7", json!(7)),
        ("getmemberlist", "", json!([])),
        ("lang", "de", json!("de")),
    ] {
        assert_eq!((&after["settings"][name], &after["values"][name]), (&json!(text), &value), "{name}");
    }
    assert_eq!(
        api.call("room.set-defaults", json!({ "publicroom": false }))["changed"],
        json!(["publicroom"])
    );
    for (name, value, status, sentence) in [
        ("membersonly", json!("yes"), 400, "membersonly: expected true or false"),
        ("whois", json!("everyone"), 400, "one of moderators, anyone"),
        ("colour", json!(1), 400, "unknown field `colour`"),
        ("maxhistoryfetch", json!(999), 422, "a number from 0 to 200"),
    ] {
        let (found, error) =
            api.call_with_token(&api.token, "room.config", &json!({ "room": ROOM, name: value }));
        assert!(found == status && error["error"].as_str().unwrap().contains(sentence), "{found} {error}");
    }
    api.stop();
}

#[test]
fn all_lists_have_the_same_pagination() {
    let api = ApiFixture::start(&[]);
    for (jid, group) in [(JULIET, "a@example.org"), (ROMEO, "b@example.org")] {
        api.server.ensure_account(jid);
        api.call("group.create", json!({ "group": group }));
    }
    let one = json!({ "limit": 1 });
    let juliet = json!({ "jid": JULIET });
    for (operation, mut input, expected) in [
        ("user.list", one.clone(), 2),
        ("group.list", one.clone(), 2),
        ("audit", one, 5),
        ("space.accounts", json!({}), 2),
        ("webhook.list", json!({}), 0),
        ("script.list", json!({}), 0),
        ("archive.export", juliet.clone(), 0),
        ("contact.list", juliet.clone(), 0),
        ("client.list.page", juliet.clone(), 0),
    ] {
        let mut count = 0;
        loop {
            let page = api.call(operation, input.clone());
            count += page["entries"].as_array().expect(operation).len();
            input["after"] = page.get("next").expect(operation).clone();
            if !page["has_more"].as_bool().expect(operation) {
                break;
            }
        }
        assert_eq!(count, expected, "{operation}");
    }
    assert_eq!(
        [&api.call("client.list", juliet), &api.call("webhook.list", json!({}))["webhooks"]],
        [&json!([]); 2]
    );
    assert_eq!(api.call_with_token(&api.token, "status.page", &json!({})).0, 404);
    api.stop();
}
