//! Limits of rooms are above ordinary use, and an error names the limit that was reached.

use super::{A, B, C, R, administers, discovers_room, join, room, says};
use std::collections::BTreeSet;

#[test]
fn all_invitations_are_sent_or_none() {
    for (count, members) in [(60, 60), (501, 0)] {
        let mut scenario = room(&[("membersonly", "1")], &[]);
        for number in 0..members {
            scenario.account(&format!("{number}@a.example"));
        }
        let invites: String = (0..count).map(|number| format!("<invite to='{number}@a.example'/>")).collect();
        let x = format!("<x xmlns='http://jabber.org/protocol/muc#user'>{invites}</x>");
        scenario.sends(A, &format!("<message to='{R}'>{x}</message>"));
        let is_refused = scenario.take(A).concat().contains("The limit of invitations in a message is 500.");
        administers(&mut scenario, A, "get", "<item affiliation='member'/>");
        assert_eq!(
            (scenario.take(A).concat().matches("<item ").count(), is_refused),
            (members, members == 0)
        );
    }
}

#[test]
fn nicknames_of_phones_can_enter() {
    for (nick, shown) in [("Ann · work", "Ann · work"), ("Ann \u{2764}\u{fe0f}", "Ann \u{2764}")] {
        let mut scenario = room(&[], &[]);
        scenario.sends(B, &join(nick));
        scenario.assert_received(A, &[&format!("<presence …from='{R}/{shown}'>…")]);
    }
}

#[test]
fn forms_have_the_fields_that_clients_expect() {
    let mut scenario = room(&[("roomname", "Coven")], &[]);
    scenario.sends(B, &discovers_room());
    scenario.assert_received(B, &["<iq …<field var='muc#roomconfig_roomname'><value>Coven</value>…"]);
    scenario.sends(B, &format!("<iq type='get' id='r' to='{R}'><query xmlns='jabber:iq:register'/></iq>"));
    scenario.assert_received(B, &["<iq …var='muc#register_roomnick'…<required/></field>…"]);
}

#[test]
fn everybody_who_is_mentioned_is_notified_or_counted() {
    let mention =
        |who: &str| format!("<reference xmlns='urn:xmpp:reference:0' type='mention' uri='xmpp:{who}'/>");
    let mut scenario = room(&[], &[]);
    let members =
        "<item affiliation='member' jid='carol@a.example'/><item affiliation='member' jid='bob@b.example'/>";
    administers(&mut scenario, A, "set", members);
    let mentions =
        mention("stranger@a.example").repeat(500) + &mention("bob@b.example") + &mention("carol@a.example");
    let message = format!("<message to='{R}' type='groupchat'><body>look</body>{mentions}</message>");
    for (outbox_max, notified) in [(1_000, 2), (1, 1)] {
        scenario.hosts_mut().limits.outbox_max = outbox_max;
        scenario.room_dies(R);
        scenario.wakes_room(R);
        scenario.clear();
        scenario.sends(A, &message);
        let got = [B, C].map(|client| scenario.take(client).concat()).concat();
        assert_eq!(got.matches("<mentions ").count(), notified);
        assert_eq!(scenario.take(A).concat().contains("1 of the people whom you mentioned"), notified == 1);
    }
}

#[test]
fn long_message_does_not_empty_the_history() {
    let mut scenario = room(&[], &[]);
    let long =
        format!("<message to='{R}' type='groupchat'><body>{}</body></message>", "x".repeat(100 * 1024));
    scenario.sends_together(A, &[says("before"), long, says("after")]);
    scenario.sends(B, &join("bob"));
    assert_eq!(scenario.take(B).concat().matches("<body>").count(), 3);
}

#[test]
fn errors_name_the_limit() {
    let status =
        format!("<presence from='{A}' to='{R}/ann'><status>{}</status></presence>", "x".repeat(8 * 1024));
    let mut scenario = room(&[], &[]);
    scenario.sends(A, &says("oops"));
    let got = scenario.take(A).concat();
    let id =
        got.split_once("<stanza-id ").unwrap().1.split_once(" id='").unwrap().1.split_once('\'').unwrap().0;
    let retract = format!("<retract xmlns='urn:xmpp:message-retract:1' id='{id}'/>");
    let own = format!("<message from='{A}' to='{R}' type='groupchat'>{retract}</message>");
    let moderate = format!("<moderate xmlns='urn:xmpp:message-moderate:1' id='{id}'>{retract}</moderate>");
    let moderate = format!("<iq type='set' id='m' from='{A}' to='{R}'>{moderate}</iq>");
    let cases = [
        (status, 1, "bytes of presence in a room is 8192"),
        (own, 257, "pending retractions in a room is 256"),
        (moderate, 1, "pending retractions in a room is 256"),
    ];
    for (stanza, count, limit) in cases {
        // An isolated room gets no results for its store queries, so all retractions stay pending.
        let sent = (0..count).flat_map(|_| scenario.send_to_room(R, &stanza));
        let errors = sent.filter(|sent| String::from_utf8_lossy(&sent.to_bytes()).contains(limit));
        assert_eq!(errors.count(), 1, "{stanza}");
    }
}

#[test]
fn all_rejected_presence_is_retransmitted_in_batches() {
    const PENDING_PRESENCE: u64 = 8;
    let mut scenario = room(&[], &[]);
    scenario.fills_room(R, 100);
    let error =
        "<error type='wait'><resource-constraint xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error>";
    let pair =
        |number| (format!("person{:04}@a.example/x", number % 100 + 1), format!("{R}/left{}", number / 100));
    let mut missed: BTreeSet<(String, String)> = (0..9_000).map(pair).collect();
    for (client, other) in &missed {
        scenario.send_to_room(
            R,
            &format!("<presence type='error' from='{client}' to='{other}'>{error}</presence>"),
        );
    }
    let mut retransmit_batch = |missed: &mut BTreeSet<(String, String)>| {
        for stanza in scenario.room_timer_expires(R, PENDING_PRESENCE) {
            missed.remove(&(stanza.to().unwrap().to_string(), stanza.from().unwrap().to_string()));
        }
    };
    retransmit_batch(&mut missed);
    assert!(!missed.is_empty());
    retransmit_batch(&mut missed);
    assert!(missed.is_empty());
}

#[test]
fn room_loads_every_stored_occupant() {
    let mut scenario = room(&[], &[]);
    scenario.fills_room(R, 20_001);
    let typing = "<composing xmlns='http://jabber.org/protocol/chatstates'/>";
    let sent = scenario
        .send_to_room(R, &format!("<message from='{A}' to='{R}' type='groupchat'>{typing}</message>"));
    assert_eq!(sent.len(), 20_002);
}

#[test]
fn request_with_many_affiliations_cannot_exceed_the_limit() {
    let mut scenario = room(&[], &[]);
    let mut is_refused = |part: &str, content: &str| {
        let query = format!("<query xmlns='http://jabber.org/protocol/muc#{part}'>{content}</query>");
        let sent =
            scenario.send_to_room(R, &format!("<iq type='set' id='q' from='{A}' to='{R}'>{query}</iq>"));
        sent.iter().any(|sent| String::from_utf8_lossy(&sent.to_bytes()).contains("bans of a room is 10000"))
    };
    let bans = |batch: usize, count: usize| -> String {
        (0..count)
            .map(|number| format!("<item affiliation='outcast' jid='{batch}-{number}@spam.example'/>"))
            .collect()
    };
    for batch in 0..39 {
        assert!(!is_refused("admin", &bans(batch, 250)));
    }
    // The owner has an affiliation too.
    assert!(is_refused("admin", &bans(39, 250)));
    assert!(!is_refused("admin", &bans(39, 249)));
    let admins = "<field var='muc#roomconfig_roomadmins'><value>bob@b.example</value></field>";
    assert!(is_refused("owner", &format!("<x xmlns='jabber:x:data' type='submit'>{admins}</x>")));
}
