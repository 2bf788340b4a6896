//! A backend registers, lists and removes devices for push notifications. `push.rs` checks what they are sent.

use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256};
use serde_json::{Value, json};

use super::{ApiFixture, JULIET};
use crate::domains::change_file;
use crate::providers::sasl2;
use stentor_testkit::certificates::write_private;
use stentor_testkit::checked::PASSWORD;

/// A server with Juliet's account and the app `web`, and a key for that app's devices.
fn start_with_app() -> (ApiFixture, Value) {
    let api = ApiFixture::start(&[]);
    api.server.ensure_account(JULIET);
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap();
    write_private(&api.server.folder().join("web.key"), &key.serialize_pem());
    let app = "name = 'web'\nservice = 'webpush'\nkey_file = 'web.key'\ncontact = 'mailto:a@example.org'";
    change_file(&api.server, |text| format!("{text}\n[[push_app]]\n{app}\nprivate_addresses = true\n"));
    api.run("reload");
    let key = api.call("push.list", json!({}))["entries"][0]["public_key"].take();
    (api, key)
}

#[test]
fn id_of_a_lost_phone_does_not_remove_the_next_one() {
    let (api, key) = start_with_app();
    let register = |number: u8| {
        let input = json!({
            "jid": JULIET, "app": "web", "device": format!("http://127.0.0.1/{number}"), "p256dh": key,
            "auth": "AAAAAAAAAAAAAAAAAAAAAA", "resource": "tag",
        });
        api.call("push.register", input)["id"].take()
    };
    let remove =
        |id: &Value| api.call_with_token(&api.token, "client.remove", &json!({ "jid": JULIET, "id": id })).0;
    let [lost, new] = [1, 2].map(register);
    assert_eq!(register(2), new, "a repeated call has the same result");
    assert_eq!([remove(&lost), remove(&new), remove(&new)], [404, 200, 404]);
    api.stop();
}

#[test]
fn session_token_and_registration_of_a_tag_are_one_device() {
    let (api, key) = start_with_app();
    let register = || {
        let input = json!({
            "jid": JULIET, "app": "web", "device": "http://127.0.0.1/1", "p256dh": key, "auth": "AAAAAAAAAAAAAAAAAAAAAA",
            "resource": "tag",
        });
        api.call("push.register", input)
    };
    let listed = || api.call("client.list", json!({ "jid": JULIET })).as_array().unwrap().clone();
    let log_in = || {
        let (name, domain) = JULIET.split_once('@').unwrap();
        let inline = "<bind xmlns='urn:xmpp:bind:0'><tag>tag</tag></bind>\
                      <request-token xmlns='urn:xmpp:fast:0' mechanism='HT-SHA-256-NONE'/>";
        let response =
            sasl2(&api.server, domain, "PLAIN", format!("\0{name}\0{PASSWORD}").as_bytes(), inline);
        assert!(response.contains("<success"), "{response}");
    };
    for (is_registered_first, id) in [(true, "phone"), (true, "/tag"), (false, "phone"), (false, "/tag")] {
        if is_registered_first {
            assert!(register()["id"].as_str().unwrap().starts_with("/tag~"));
        }
        log_in();
        if !is_registered_first {
            assert_eq!(register()["id"], "phone");
        }
        let devices = listed();
        let [device] = &devices[..] else { panic!("{devices:?}") };
        assert_eq!((&device["id"], &device["has_token"]), (&json!("phone"), &json!(true)));
        assert_eq!(device["push_resources"].as_array().unwrap().len(), 1, "{device}");
        api.call("client.remove", json!({ "jid": JULIET, "id": id }));
        assert!(listed().is_empty(), "{id}: {:?}", listed());
    }
    api.stop();
}

#[test]
fn registered_device_is_listed_until_it_is_removed() {
    let (api, key) = start_with_app();
    // No message is sent, so nothing calls the endpoint.
    let register = |changes: Value| {
        let mut input = json!({
            "jid": JULIET, "app": "web", "device": "http://127.0.0.1/1", "p256dh": key, "auth": "AAAAAAAAAAAAAAAAAAAAAA",
        });
        input.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        api.call_with_token(&api.token, "push.register", &input)
    };
    let listed = || api.call("client.list", json!({ "jid": JULIET })).as_array().unwrap().clone();
    for (changes, status) in [
        (json!({ "app": "other" }), 404),
        (json!({ "jid": "no@example.org" }), 404),
        (json!({ "p256dh": null }), 422),
        (json!({ "device": "" }), 400),
        (json!({ "resource": "" }), 400),
        (json!({ "options": ["app=other"] }), 400),
    ] {
        assert_eq!(register(changes.clone()).0, status, "{changes}");
    }
    assert!(listed().is_empty());

    let id = register(json!({})).1["id"].take();
    assert_eq!(id.as_str().unwrap().len(), "/push-".len() + 12, "{id}");
    assert_eq!(register(json!({ "options": ["badge=true"] })).1["id"], id, "it is the same device");
    let client = api.online(JULIET);
    let own = register(json!({ "device": "http://127.0.0.1/2", "resource": "a" })).1;
    assert_eq!([&own["sessions"], &own["push_resources"]], [&json!(["a"]); 2], "{own}");
    assert_eq!(listed().len(), 2);
    assert!(api.run(&format!("device list {JULIET}")).contains(id.as_str().unwrap()));
    drop(client);

    api.call("client.remove", json!({ "jid": JULIET, "id": id }));
    assert_eq!(listed().iter().map(|device| &device["id"]).collect::<Vec<_>>(), [&own["id"]]);
    api.call("user.disable", json!({ "jid": JULIET }));
    assert_eq!(register(json!({})).0, 422);
    assert!(listed().is_empty());
    api.stop();
}
