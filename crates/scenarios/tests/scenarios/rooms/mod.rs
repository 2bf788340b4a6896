//! XEP-0045 as transcripts: people create a room, talk, leave, and read the messages that they missed.

mod access;
mod administration;
mod archive;
mod blocked;
mod catching_up;
mod chat_details;
mod chat_list;
mod clearing;
mod corrections;
mod declarations;
mod declared_nicknames;
mod ended_memberships;
mod ended_subscriptions;
mod hidden_members;
mod imported;
mod invitations;
mod large;
mod leaving;
mod limits;
mod many_rooms;
mod missed;
mod mutes;
mod nicknames;
mod non_occupants;
mod notices;
mod occupant_sessions;
mod occupants;
mod offline_field;
mod owners;
mod participants;
mod private_messages;
mod relaying;
mod remote_journal;
mod remote_lists;
mod remote_occupants;
mod remote_rooms;
mod room_search;
mod script_refusals;
mod settings;
mod subscribers;
mod takeovers;
mod user_created;
mod voice;
mod without_direct_chats;

use stentor_entity_core::room_model::{OWN_FIELDS, RoomConfig};
use stentor_scenarios::Scenario;

const R: &str = "coven@rooms.a.example";
const A: &str = "alice@a.example/x";
const B: &str = "bob@b.example/x";
const C: &str = "carol@a.example/x";

fn join(nick: &str) -> String {
    format!("<presence to='{R}/{nick}'><x xmlns='http://jabber.org/protocol/muc'/></presence>")
}

fn says(body: &str) -> String {
    format!("<message to='{R}' type='groupchat' id='{body}'><body>{body}</body></message>")
}

/// A message as an occupant gets it, live or from the history.
fn said(to: &str, nick: &str, body: &str) -> String {
    format!("<message to='{to}' from='{R}/{nick}' type='groupchat' id='{body}'><body>{body}</body>…")
}

/// Alice creates the room with this configuration. Then the others enter.
fn room(config: &[(&str, &str)], others: &[(&str, &str)]) -> Scenario {
    let mut scenario = Scenario::online(&[A, B, C]);
    scenario.sends(A, &join("ann"));
    configures(&mut scenario, A, config);
    entered(&mut scenario, others);
    scenario
}

/// Submits the form with these fields.
fn configures(scenario: &mut Scenario, client: &str, config: &[(&str, &str)]) {
    configures_at(scenario, client, R, config);
}

/// Submits the form with these fields to another room.
fn configures_at(scenario: &mut Scenario, client: &str, room: &str, config: &[(&str, &str)]) {
    let known = RoomConfig::default().fields();
    let field = |(name, value): &(&str, &str)| {
        let own = format!("{OWN_FIELDS}{name}");
        let var = if name.contains('#') {
            (*name).to_owned()
        } else if known.iter().any(|field| field.name == own) {
            own
        } else {
            format!("muc#roomconfig_{name}")
        };
        format!("<field var='{var}'><value>{value}</value></field>")
    };
    let fields: String = config.iter().map(field).collect();
    let query = "<query xmlns='http://jabber.org/protocol/muc#owner'>";
    let form = format!("<x xmlns='jabber:x:data' type='submit'>{fields}</x>");
    scenario.sends(client, &format!("<iq type='set' id='c' to='{room}'>{query}{form}</query></iq>"));
}

/// Sends the room a request of `muc#admin`.
fn administers(scenario: &mut Scenario, client: &str, kind: &str, items: &str) {
    let query = format!("<query xmlns='http://jabber.org/protocol/muc#admin'>{items}</query>");
    scenario.sends(client, &format!("<iq type='{kind}' id='q' to='{R}'>{query}</iq>"));
}

/// The successful response to a request of `muc#admin`.
fn done(to: &str) -> String {
    format!("<iq to='{to}' from='{R}' type='result' id='q'/>")
}

fn refused(to: &str, condition: &str) -> String {
    format!("<iq to='{to}' from='{R}' type='error' id='q'><error type='…'><{condition} …")
}

fn entered(scenario: &mut Scenario, clients: &[(&str, &str)]) {
    for (client, nick) in clients {
        scenario.sends(client, &join(nick));
    }
    scenario.clear();
}

#[test]
fn occupant_reads_missed_messages() {
    let mut scenario = Scenario::online(&[A, B, C]);
    scenario.sends(A, &join("ann"));
    scenario.assert_received(
        A,
        &[
            "<presence to='alice@a.example/x' from='coven@rooms.a.example/ann'>\
             <x xmlns='http://jabber.org/protocol/muc#user'>\
             <item affiliation='owner' role='moderator' jid='alice@a.example/x'/>\
             <status code='110'/><status code='201'/></x>\
             <occupant-id xmlns='urn:xmpp:occupant-id:0' id='…'/></presence>",
            "<message to='alice@a.example/x' from='coven@rooms.a.example' type='groupchat'><subject/></message>",
        ],
    );
    // 7.2.10: the room is locked until it is configured.
    scenario.sends(B, &join("bob"));
    scenario.assert_received(B, &["<presence …type='error'><error type='cancel'…><item-not-found …"]);
    configures(&mut scenario, A, &[]);
    scenario.clear();
    scenario.sends(B, &join("bob"));
    scenario.assert_received(
        B,
        &[
            "<presence to='bob@b.example/x' from='coven@rooms.a.example/ann'>…role='moderator'/></x>…",
            "<presence to='bob@b.example/x' from='coven@rooms.a.example/bob'>\
             …role='participant' jid='bob@b.example/x'/><status code='110'/></x>…",
            "<message …><subject/></message>",
        ],
    );
    scenario
        .assert_received(A, &["<presence …from='coven@rooms.a.example/bob'>…jid='bob@b.example/x'/></x>…"]);
    scenario.sends(A, &says("1"));
    scenario.assert_received(A, &[&said(A, "ann", "1")]);
    scenario.assert_received(B, &[&said(B, "ann", "1")]);

    scenario.sends(B, &format!("<presence type='unavailable' to='{R}/bob'><status>bye</status></presence>"));
    scenario.assert_received(
        B,
        &["<presence to='bob@b.example/x' from='coven@rooms.a.example/bob' type='unavailable'>\
           <status>bye</status>…role='none' jid='bob@b.example/x'/><status code='110'/></x>…"],
    );
    scenario.sends(A, &says("2"));
    scenario.restarts();
    scenario.come_online(&[A, B, C]);
    entered(&mut scenario, &[(A, "ann")]);
    scenario.sends(A, &says("3"));
    scenario.sends(B, &join("bob"));
    let got = scenario.take(B);
    assert_eq!(got.len(), 6, "{got:#?}");
    for (got, body) in got[2..].iter().zip(["1", "2", "3"]) {
        assert!(got.contains(&format!("<body>{body}</body>")) && got.contains("<delay "), "{got}");
    }
    assert!(got[5].contains("<subject/>"), "{got:#?}");
}

/// A service discovery request to the room.
fn discovers_room() -> String {
    format!("<iq type='get' id='d' to='{R}'><query xmlns='http://jabber.org/protocol/disco#info'/></iq>")
}

#[test]
fn private_message_of_an_outsider_to_a_locked_room_is_not_acceptable() {
    let mut scenario = Scenario::online(&[A, B]);
    scenario.sends(A, &join("ann"));
    scenario.sends(B, &format!("<message to='{R}/ann' type='chat'><body>Hi</body></message>"));
    scenario.assert_received(B, &["<message …type='error'…<not-acceptable …"]);
}
