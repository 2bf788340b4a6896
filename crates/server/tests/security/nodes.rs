//! Nodes with restricted access, and invalid requests.

use crate::SecurityCase;
use stentor_testkit::checked::{CheckedServer, address};
use stentor_testkit::client::{TestClient, send_iq};

pub(crate) const ROWS: &[SecurityCase] = &[
    ("S135 a node that is not for everybody", whitelisted),
    ("S136 publish options that do not hold", options),
    ("S137 events that a stranger makes up", forged_events),
    ("S138 requests without their node", incomplete),
];

const PUBSUB: &str = "http://jabber.org/protocol/pubsub";

fn user(server: &CheckedServer, account: &str) -> TestClient {
    server.ensure_account(account);
    TestClient::online(server, address(account), &format!("{account}/a"))
}

fn form(kind: &str, fields: &[(&str, &str)]) -> String {
    let fields: String = fields
        .iter()
        .map(|(name, value)| format!("<field var='pubsub#{name}'><value>{value}</value></field>"))
        .collect();
    format!(
        "<x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE' type='hidden'><value>{PUBSUB}#{kind}</value>\
         </field>{fields}</x>"
    )
}

fn publish(node: &str, text: &str) -> String {
    format!(
        "<pubsub xmlns='{PUBSUB}'><publish node='{node}'><item id='1'><note xmlns='urn:example'>{text}</note></item>\
         </publish></pubsub>"
    )
}

/// Nodes of a service and of an account: a person who is not on the whitelist can neither read nor write, and learns
/// nothing.
fn whitelisted(server: &CheckedServer) {
    let mut owner = user(server, "owner135@example.org");
    let mut outsider = user(server, "stranger135@example.org");
    server.allow_loaded("the part of the service that lists the owner's nodes");
    server.allow_loaded("the node, if it has become idle before its deletion");
    for (service, own) in [("pubsub.example.org", "pubsub.example.org"), ("owner135@example.org", "")] {
        let config = form("node_config", &[("access_model", "whitelist")]);
        let create = format!(
            "<pubsub xmlns='{PUBSUB}'><create node='diary'/><configure>{config}</configure></pubsub>"
        );
        let created = send_iq(&mut owner, own, "set", &create);
        assert!(created.contains("type='result'"), "{created}");
        let published = send_iq(&mut owner, own, "set", &publish("diary", "dear diary"));
        assert!(published.contains("type='result'"), "{published}");
        let items = format!("<pubsub xmlns='{PUBSUB}'><items node='diary'/></pubsub>");
        let attempts = [
            ("get", items.clone()),
            (
                "set",
                format!(
                    "<pubsub xmlns='{PUBSUB}'><subscribe node='diary' jid='stranger135@example.org'/></pubsub>"
                ),
            ),
            (
                "set",
                format!(
                    "<pubsub xmlns='{PUBSUB}'><subscribe node='diary' jid='owner135@example.org'/></pubsub>"
                ),
            ),
            ("set", publish("diary", "forged")),
            (
                "set",
                format!("<pubsub xmlns='{PUBSUB}'><retract node='diary'><item id='1'/></retract></pubsub>"),
            ),
            ("set", format!("<pubsub xmlns='{PUBSUB}#owner'><purge node='diary'/></pubsub>")),
            ("set", format!("<pubsub xmlns='{PUBSUB}#owner'><delete node='diary'/></pubsub>")),
            ("get", format!("<pubsub xmlns='{PUBSUB}#owner'><configure node='diary'/></pubsub>")),
            ("get", format!("<pubsub xmlns='{PUBSUB}#owner'><affiliations node='diary'/></pubsub>")),
            ("get", format!("<pubsub xmlns='{PUBSUB}#owner'><subscriptions node='diary'/></pubsub>")),
            (
                "set",
                format!(
                    "<pubsub xmlns='{PUBSUB}#owner'><affiliations node='diary'><affiliation \
                     jid='stranger135@example.org' affiliation='owner'/></affiliations></pubsub>"
                ),
            ),
        ];
        for (kind, payload) in attempts {
            let response = send_iq(&mut outsider, service, kind, &payload);
            assert!(
                response.contains("type='error'") && !response.contains("dear diary"),
                "{payload}: {response}"
            );
        }
        let still = send_iq(&mut owner, own, "get", &items);
        assert!(still.contains("dear diary") && !still.contains("forged"), "{still}");
        send_iq(
            &mut owner,
            own,
            "set",
            &format!("<pubsub xmlns='{PUBSUB}#owner'><delete node='diary'/></pubsub>"),
        );
    }
    let received = outsider.sync();
    assert!(!received.contains("diary"), "{received}");
}

/// A client that asks for a private node must not get a public one (XEP-0060 7.1.5, XEP-0223).
fn options(server: &CheckedServer) {
    let mut owner = user(server, "owner136@example.org");
    let response = send_iq(&mut owner, "", "set", &publish("notes", "first"));
    assert!(response.contains("type='result'"), "{response}");
    for (name, value) in [("access_model", "whitelist"), ("no_such_option", "1")] {
        let options = form("publish-options", &[(name, value)]);
        let private = publish("notes", "private").replace("</pubsub>", "")
            + &format!("<publish-options>{options}</publish-options></pubsub>");
        let response = send_iq(&mut owner, "", "set", &private);
        assert!(response.contains("type='error'"), "{name}: {response}");
        let items = format!("<pubsub xmlns='{PUBSUB}'><items node='notes'/></pubsub>");
        let items = send_iq(&mut owner, "", "get", &items);
        assert!(items.contains("first") && !items.contains("private"), "{name}: {items}");
    }
}

/// Clients trust an event without a sender, or one from their own account.
fn forged_events(server: &CheckedServer) {
    let mut victim = user(server, "victim137@example.org");
    let event = format!(
        "<event xmlns='{PUBSUB}#event'><items node='urn:xmpp:bookmarks:1'><item id='trap@rooms.example.org'/></items></event>"
    );
    // Each stanza gets its own client, because a stanza with another sender ends the stream.
    for from in ["", " from='victim137@example.org'", " from='example.org'"] {
        let mut mallory = user(server, "mallory137@example.org");
        mallory
            .send(&format!("<message to='victim137@example.org/a' type='headline'{from}>{event}</message>"));
        mallory.send("</stream:stream>");
        mallory.read_to_end();
    }
    let mut last = user(server, "last137@example.org");
    last.send("<message to='victim137@example.org/a' type='headline'><body>that was all</body></message>");
    let seen = victim.read_until("that was all");
    for message in seen.split("<message").filter(|message| message.contains("trap@")) {
        assert!(message.contains("from='mallory137@example.org/a'"), "{seen}");
    }
}

/// Each of these requests gets one error, and the service continues.
fn incomplete(server: &CheckedServer) {
    let mut client = user(server, "s138@example.org");
    let long = "n".repeat(5_000);
    let verbs = [
        "<publish/>".to_owned(),
        "<publish node=''/>".to_owned(),
        "<publish node='a'/><publish node='b'/>".to_owned(),
        format!("<publish node='{long}'><item/></publish>"),
        "<subscribe/>".to_owned(),
        "<subscribe node='a'/>".to_owned(),
        "<subscribe node='a' jid='not a jid@@'/>".to_owned(),
        "<unsubscribe/>".to_owned(),
        "<retract/>".to_owned(),
        "<retract node='a'/>".to_owned(),
        "<items/>".to_owned(),
        "<items node='a' max_items='-1'/>".to_owned(),
        "<options/>".to_owned(),
        "<whatever/>".to_owned(),
        String::new(),
    ];
    for (service, namespace) in
        [("pubsub.example.org", ""), ("", ""), ("pubsub.example.org", "#owner"), ("", "#owner")]
    {
        for verb in &verbs {
            let payload = format!("<pubsub xmlns='{PUBSUB}{namespace}'>{verb}</pubsub>");
            let response = send_iq(&mut client, service, "set", &payload);
            let shown = verb.get(..60.min(verb.len())).unwrap_or_default();
            assert!(response.contains("type='error'"), "{service}{namespace} {shown}: {response}");
            assert_eq!(client.sync().matches("asked").count(), 0, "{shown}: answered once");
        }
    }
}
