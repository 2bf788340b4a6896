//! XEP-0045 as transcripts: people create a room, talk, leave, and read the messages that they missed.

mod administration;
mod archive;
mod blocked;
mod catching_up;
mod corrections;
mod finding;
mod foreign;
mod invitations;
mod large;
mod limits;
mod lists_abroad;
mod nicknames;
mod occupants;
mod owners;
mod passing;
mod remote_journal;
mod remote_rooms;
mod settings;
mod stays;
mod strangers;
mod subscribers;
mod voice;
mod whispers;

use crate::Scene;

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
fn room(config: &[(&str, &str)], others: &[(&str, &str)]) -> Scene {
    let mut scene = Scene::online(&[A, B, C]);
    scene.sends(A, &join("ann"));
    configures(&mut scene, A, config);
    entered(&mut scene, others);
    scene
}

/// Submits the form with these fields.
fn configures(scene: &mut Scene, client: &str, config: &[(&str, &str)]) {
    configures_at(scene, client, R, config);
}

/// Submits the form with these fields to another room.
fn configures_at(scene: &mut Scene, client: &str, room: &str, config: &[(&str, &str)]) {
    let field = |(var, value): &(&str, &str)| {
        let var = if var.contains('#') { (*var).to_owned() } else { format!("muc#roomconfig_{var}") };
        format!("<field var='{var}'><value>{value}</value></field>")
    };
    let fields: String = config.iter().map(field).collect();
    let query = "<query xmlns='http://jabber.org/protocol/muc#owner'>";
    let form = format!("<x xmlns='jabber:x:data' type='submit'>{fields}</x>");
    scene.sends(client, &format!("<iq type='set' id='c' to='{room}'>{query}{form}</query></iq>"));
}

/// Sends the room a request of `muc#admin`.
fn administers(scene: &mut Scene, client: &str, kind: &str, items: &str) {
    let query = format!("<query xmlns='http://jabber.org/protocol/muc#admin'>{items}</query>");
    scene.sends(client, &format!("<iq type='{kind}' id='q' to='{R}'>{query}</iq>"));
}

/// The successful answer to a request of `muc#admin`.
fn done(to: &str) -> String {
    format!("<iq to='{to}' from='{R}' type='result' id='q'/>")
}

fn refused(to: &str, condition: &str) -> String {
    format!("<iq to='{to}' from='{R}' type='error' id='q'><error type='…'><{condition} …")
}

fn entered(scene: &mut Scene, clients: &[(&str, &str)]) {
    for (client, nick) in clients {
        scene.sends(client, &join(nick));
    }
    scene.clear();
}

#[test]
fn occupant_reads_missed_messages() {
    let mut scene = Scene::online(&[A, B, C]);
    scene.sends(A, &join("ann"));
    scene.gets(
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
    scene.sends(B, &join("bob"));
    scene.gets(B, &["<presence …type='error'><error type='cancel'…><item-not-found …"]);
    configures(&mut scene, A, &[]);
    scene.clear();
    scene.sends(B, &join("bob"));
    scene.gets(
        B,
        &[
            "<presence to='bob@b.example/x' from='coven@rooms.a.example/ann'>…role='moderator'/></x>…",
            "<presence to='bob@b.example/x' from='coven@rooms.a.example/bob'>\
             …role='participant' jid='bob@b.example/x'/><status code='110'/></x>…",
            "<message …><subject/></message>",
        ],
    );
    scene.gets(A, &["<presence …from='coven@rooms.a.example/bob'>…jid='bob@b.example/x'/></x>…"]);
    scene.sends(A, &says("1"));
    scene.gets(A, &[&said(A, "ann", "1")]);
    scene.gets(B, &[&said(B, "ann", "1")]);

    scene.sends(B, &format!("<presence type='unavailable' to='{R}/bob'><status>bye</status></presence>"));
    scene.gets(
        B,
        &["<presence to='bob@b.example/x' from='coven@rooms.a.example/bob' type='unavailable'>\
           <status>bye</status>…role='none' jid='bob@b.example/x'/><status code='110'/></x>…"],
    );
    scene.sends(A, &says("2"));
    scene.restarts();
    scene.come_online(&[A, B, C]);
    entered(&mut scene, &[(A, "ann")]);
    scene.sends(A, &says("3"));
    scene.sends(B, &join("bob"));
    let got = scene.take(B);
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
