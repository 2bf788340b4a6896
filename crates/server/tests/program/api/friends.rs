//! A game's backend reads contact requests and presence, and learns who is online.

use serde_json::{Value, json};
use stentor_testkit::checked::{address, wait_for};
use stentor_testkit::client::TestClient;

use super::{ApiFixture, JULIET, ROMEO, column, standard};

const NURSE: &str = "nurse@example.org";

fn start() -> ApiFixture {
    let api = ApiFixture::start(&[]);
    for jid in [JULIET, ROMEO, NURSE] {
        api.server.ensure_account(jid);
    }
    api
}

fn contacts(api: &ApiFixture, jid: &str) -> Value {
    api.call("contact.list", json!({ "jid": jid }))["entries"].take()
}

fn requests_friendship(api: &ApiFixture, client: &mut TestClient) {
    client
        .send(&format!("<presence to='{JULIET}' type='subscribe'><status>Again?\n&lt;3</status></presence>"));
    wait_for("the request", || contacts(api, JULIET)[0]["is_requesting"] == true);
}

#[test]
fn contact_request_is_listed_and_declined() {
    let api = start();
    let both = json!({ "jid": JULIET, "contact": ROMEO });
    let decline = json!({ "jid": JULIET, "contact": ROMEO, "request": true });
    let status = |input: &Value| api.call_with_token(&api.token, "contact.remove", input).0;
    let mut romeo = api.online(ROMEO);
    romeo.send("<iq type='get' id='r'><query xmlns='jabber:iq:roster'/></iq>");
    for input in [&both, &decline] {
        requests_friendship(&api, &mut romeo);
        let expected = json!([{
            "jid": ROMEO, "name": null, "groups": [], "subscription": "none", "is_pending": false,
            "is_requesting": true, "request_status": "Again?\n<3", "is_request_only": true,
        }]);
        assert_eq!(contacts(&api, JULIET), expected);
        assert_eq!([status(input), status(input)], [200, 404]);
        romeo.read_until("type='unsubscribed'");
        assert_eq!(contacts(&api, JULIET), json!([]));
    }

    // A block holds the request back, and a contact stays on the list when its request is declined.
    api.call("contact.add", both);
    requests_friendship(&api, &mut romeo);
    let flags = || ["is_requesting", "is_request_only"].map(|flag| contacts(&api, JULIET)[0][flag].take());
    let block = json!({ "jid": JULIET, "address": ROMEO });
    api.call("block.add", block.clone());
    assert_eq!(flags(), [false, false]);
    api.call("block.remove", block);
    assert_eq!(flags(), [true, false]);
    assert_eq!(status(&decline), 200);
    assert_eq!(flags(), [false, false]);

    api.call("user.befriend", json!({ "jid": JULIET, "contact": ROMEO }));
    assert_eq!(status(&decline), 404);
    assert_eq!(contacts(&api, JULIET)[0]["subscription"], "both");
    drop(romeo);
    api.stop();
}

#[test]
fn presence_is_read_within_the_rights_of_a_token() {
    let api = start();
    let mut juliet = api.online(JULIET);
    let game = "<game xmlns='urn:example:game' map='dunes'/>";
    juliet.send(&format!("<presence><show>dnd</show><status>In a match &lt;3</status>{game}</presence>"));
    juliet.sync();
    let mut romeo = api.online(ROMEO);
    romeo.send(&format!("<presence><x xmlns='urn:example'>{}</x></presence>", "x".repeat(17_000)));
    romeo.sync();
    let silent = TestClient::bound(&api.server, address("api"), &format!("{ROMEO}/b"));

    let friends = json!({ "accounts": [ROMEO, NURSE, JULIET, "nobody@example.org", ROMEO] });
    let page = api.call("session.list", friends.clone());
    assert_eq!(column(&page, "jid"), ["juliet@example.org/a", "romeo@example.org/a", "romeo@example.org/b"]);
    let expected = [
        json!({ "show": "dnd", "status": "In a match <3", "payload": [game] }),
        json!({ "show": null, "status": null, "payload": null }),
        Value::Null,
    ];
    assert_eq!([0, 1, 2].map(|index| page["entries"][index]["presence"].clone()), expected);
    let rest = json!({ "accounts": [JULIET, ROMEO], "after": "romeo@example.org/a" });
    assert_eq!(column(&api.call("session.list", rest), "jid"), ["romeo@example.org/b"]);
    assert_eq!(api.call("session.list", json!({ "accounts": [] }))["entries"], json!([]));
    assert!(api.run(&format!("session list {JULIET} {NURSE}")).contains("In a match <3"));
    assert!(!api.call("session.list", json!({})).to_string().contains("In a match"));

    let too_many: Vec<String> = (0..=1_000).map(|number| format!("p{number}@example.org")).collect();
    for (options, input, expected) in [
        ("--role read", &friends, 403),
        ("--role moderate --domain example.org", &friends, 200),
        ("--role administer --domain example.net", &json!({ "accounts": ["ann@example.net", JULIET] }), 403),
        ("--role moderate", &json!({ "accounts": [JULIET, "ann@far.example"] }), 404),
        ("--role moderate", &json!({ "accounts": too_many }), 400),
    ] {
        assert_eq!(api.call_with_token(&api.token(options), "session.list", input).0, expected, "{options}");
    }
    drop((juliet, romeo, silent));
    api.stop();
}

#[test]
fn crashed_client_is_not_online_for_any_operation() {
    let api = start();
    api.run(&format!("admin add {ROMEO} --role administer"));
    let mut romeo = api.online(ROMEO);
    let mut juliet = api.online(JULIET);
    juliet.enable_sm();
    let verdicts = || {
        [
            ("session.list", json!({}), "/entries/0/is_online"),
            ("session.list", json!({ "accounts": [JULIET] }), "/entries/0/is_online"),
            ("user.list", json!({ "prefix": "juliet" }), "/entries/0/is_online"),
            ("user.show", json!({ "jid": JULIET }), "/is_online"),
            ("client.list", json!({ "jid": JULIET }), "/0/is_online"),
        ]
        .map(|(operation, input, path)| api.call(operation, input).pointer(path).cloned().unwrap())
    };
    let counts =
        || ["online", "resumable", "day"].map(|field| api.call("user.count", json!({}))[field].take());
    assert_eq!(verdicts(), [true; 5]);
    assert_eq!(counts(), [2, 0, 2]);

    juliet.reset();
    wait_for("the lost connection", || verdicts() == [false; 5]);
    assert_eq!(counts(), [1, 1, 2]);
    assert_eq!(api.server.sessions(), 1);
    assert_eq!(api.call("announce", json!({ "text": "Restart", "online": true }))["sent"], 1);
    for command in ["session list", "user list", "user count", &format!("device list {JULIET}")] {
        assert!(api.run(command).contains("waiting to resume"), "{command}");
    }
    let listed = standard::run(&mut romeo, "example.org", "get-online-users-list", "max_items", &["25"]);
    assert!(listed.contains(&format!("<value>{ROMEO}</value>")) && !listed.contains(JULIET), "{listed}");
    let statistics = standard::run(&mut romeo, "example.org", "user-stats", "accountjid", &[JULIET]);
    assert!(
        statistics.contains("onlineresources") && !statistics.contains("juliet@example.org/a"),
        "{statistics}"
    );
    drop(romeo);
    api.stop();
}
