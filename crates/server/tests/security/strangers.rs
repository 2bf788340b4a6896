//! S109: a stranger gets the same answers for a user who is online, for one who is away, and for a name without an
//! account.

use std::time::Instant;

use crate::Row;
use stentor_testkit::checked::{Server, address};
use stentor_testkit::client::Client;

pub(crate) const ROWS: &[Row] = &[("S109 what a stranger learns", stranger_learns_nothing)];

/// A user who is online, one who is away, and a name without an account.
const THEY: [&str; 3] = ["s109", "away109", "nobody109"];

const ASKED: &[&str] = &[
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

/// Sends a stanza, and returns the answers without the recipient's name.
fn ask(stranger: &mut Client, local: &str, to: &str, text: &str) -> String {
    stranger.send(&text.replace("TO", &to.replace("NAME", local)));
    // The same user answers this request later, except for answers that come from the store.
    let behind = format!("<iq type='get' id='behind' to='{local}@example.org'><x xmlns='urn:x'/></iq>");
    stranger.send(&behind);
    let mut got = stranger.until("id='behind'") + &stranger.until("</iq>");
    let id = text.split("id=").nth(1).and_then(|rest| rest.split(' ').next()).map(|id| format!("id={id}"));
    if let Some(id) = id.filter(|id| !got.contains(id)) {
        got += &(stranger.until(&id) + &stranger.until("</iq>"));
    }
    let mut answers: Vec<&str> = got.split_inclusive("</iq>").collect();
    answers.sort_unstable();
    answers.concat().replace(local, "NAME")
}

fn all_alike(stranger: &mut Client, text: &str) {
    // Only the first user has the resource `a`. Nobody has the resource `guess`.
    for to in ["NAME@example.org", "NAME@example.org/a", "NAME@example.org/guess"] {
        // Requests to a connected client reach it, as on other servers. File transfer depends on that.
        if text.starts_with("<iq") && to.contains('/') {
            continue;
        }
        let [here, away, nobody] = THEY.map(|local| ask(stranger, local, to, text));
        assert_eq!(here, nobody, "{text} to {to}");
        assert_eq!(away, nobody, "{text} to {to}");
    }
}

fn stranger_learns_nothing(server: &Server) {
    let from = address("S109");
    for local in ["s109", "away109", "stranger"] {
        server.account(&format!("{local}@example.org"));
    }
    let mut online = Client::online(server, from, "s109@example.org/a");
    let mut stranger = Client::online(server, from, "stranger@example.org/a");
    ASKED.iter().for_each(|text| all_alike(&mut stranger, text));
    let seen = online.settle();
    assert!(!seen.contains("<iq type='get'") && !seen.contains("<iq type='set'"), "{seen}");
    // The user shows presence to the stranger and then takes it back. After that, the answers are the same as before.
    online.send("<presence to='stranger@example.org/a'/>");
    stranger.until("from='s109@example.org/a'");
    online.send("<presence to='stranger@example.org/a' type='unavailable'/>");
    stranger.until("type='unavailable'");
    stranger.settle();
    ASKED.iter().for_each(|text| all_alike(&mut stranger, text));
    let times = THEY.map(|local| {
        let begun = Instant::now();
        (0..100).for_each(|_| drop(ask(&mut stranger, local, "NAME@example.org", ASKED[8])));
        begun.elapsed() / 100
    });
    println!("S109: {THEY:?} answer, all in all, within {times:?}");
    // This comes last, because a subscription request makes the stranger known to the user.
    all_alike(&mut stranger, "<presence type='subscribe' to='TO'/>");
    online.until("type='subscribe'");
    ASKED.iter().for_each(|text| all_alike(&mut stranger, text));
}
