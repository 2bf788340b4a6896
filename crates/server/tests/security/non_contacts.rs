//! S109: a non-contact gets the same responses for a user who is online, for one who is offline, and for a name without
//! an account.

use std::time::Instant;

use crate::SecurityCase;
use stentor_testkit::checked::{CheckedServer, address};
use stentor_testkit::client::TestClient;

pub(crate) const ROWS: &[SecurityCase] = &[("S109 what a stranger learns", non_contact_learns_nothing)];

/// A user who is online, one who is offline, and a name without an account.
const TARGETS: [&str; 3] = ["s109", "away109", "nobody109"];

const PROBES: &[&str] = &[
    "<presence type='probe' to='TO'/>",
    "<presence type='unsubscribe' to='TO'/>",
    "<presence type='unsubscribed' to='TO'/>",
    "<presence to='TO'/>",
    "<presence type='unavailable' to='TO'/>",
    "<iq type='get' id='1' to='TO'><query xmlns='jabber:iq:last'/></iq>",
    "<iq type='get' id='2' to='TO'><query xmlns='http://jabber.org/protocol/disco#info'/></iq>",
    "<iq type='get' id='3' to='TO'><query xmlns='http://jabber.org/protocol/disco#items'/></iq>",
    "<iq type='get' id='4' to='TO'><ping xmlns='urn:xmpp:ping'/></iq>",
    "<iq type='get' id='5' to='TO'><query xmlns='jabber:iq:version'/></iq>",
    "<iq type='get' id='6' to='TO'><vCard xmlns='vcard-temp'/></iq>",
    "<iq type='get' id='7' to='TO'><query xmlns='jabber:iq:roster'/></iq>",
    "<iq type='get' id='8' to='TO'><query xmlns='jabber:iq:register'/></iq>",
    "<iq type='get' id='9' to='TO'><time xmlns='urn:xmpp:time'/></iq>",
    "<iq type='set' id='10' to='TO'><x xmlns='urn:x'/></iq>",
];

/// Sends a stanza, and returns the responses without the recipient's name.
fn probe(non_contact: &mut TestClient, local: &str, to: &str, text: &str) -> String {
    non_contact.send(&text.replace("TO", &to.replace("NAME", local)));
    // The same user responds to this request after the probe, unless the probe's response comes from the store.
    let behind = format!("<iq type='get' id='behind' to='{local}@example.org'><x xmlns='urn:x'/></iq>");
    non_contact.send(&behind);
    let mut got = non_contact.read_until("id='behind'") + &non_contact.read_until("</iq>");
    let id = text.split("id=").nth(1).and_then(|rest| rest.split(' ').next()).map(|id| format!("id={id}"));
    if let Some(id) = id.filter(|id| !got.contains(id)) {
        got += &(non_contact.read_until(&id) + &non_contact.read_until("</iq>"));
    }
    let mut responses: Vec<&str> = got.split_inclusive("</iq>").collect();
    responses.sort_unstable();
    responses.concat().replace(local, "NAME")
}

fn assert_same_responses(non_contact: &mut TestClient, text: &str) {
    // Only the first user has the resource `a`. Nobody has the resource `guess`.
    for to in ["NAME@example.org", "NAME@example.org/a", "NAME@example.org/guess"] {
        // Requests to a connected client reach it, as on other servers. File transfer depends on that.
        if text.starts_with("<iq") && to.contains('/') {
            continue;
        }
        let [here, away, nobody] = TARGETS.map(|local| probe(non_contact, local, to, text));
        assert_eq!(here, nobody, "{text} to {to}");
        assert_eq!(away, nobody, "{text} to {to}");
    }
}

fn non_contact_learns_nothing(server: &CheckedServer) {
    let from = address("S109");
    for local in ["s109", "away109", "stranger"] {
        server.ensure_account(&format!("{local}@example.org"));
    }
    let mut online = TestClient::online(server, from, "s109@example.org/a");
    let mut non_contact = TestClient::online(server, from, "stranger@example.org/a");
    for text in PROBES.iter() {
        assert_same_responses(&mut non_contact, text);
    }
    let seen = online.sync();
    assert!(!seen.contains("<iq type='get'") && !seen.contains("<iq type='set'"), "{seen}");
    // The user sends presence to the non-contact and then withdraws it. After that, the responses are as before.
    online.send("<presence to='stranger@example.org/a'/>");
    non_contact.read_until("from='s109@example.org/a'");
    online.send("<presence to='stranger@example.org/a' type='unavailable'/>");
    non_contact.read_until("type='unavailable'");
    non_contact.sync();
    for text in PROBES.iter() {
        assert_same_responses(&mut non_contact, text);
    }
    let times = TARGETS.map(|local| {
        let begun = Instant::now();
        for _ in 0..100 {
            drop(probe(&mut non_contact, local, "NAME@example.org", PROBES[8]));
        }
        begun.elapsed() / 100
    });
    println!("S109: {TARGETS:?} answer, all in all, within {times:?}");
    // This comes last, because a subscription request makes the non-contact known to the user.
    assert_same_responses(&mut non_contact, "<presence type='subscribe' to='TO'/>");
    online.read_until("type='subscribe'");
    for text in PROBES.iter() {
        assert_same_responses(&mut non_contact, text);
    }
}
