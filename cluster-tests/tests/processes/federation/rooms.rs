//! Rooms with occupants from two servers. One server is killed and started again.

use super::peers::PeerServer;
use super::testbed::{DomainProof, FederationTestbed, OURS, THEIRS};
use super::{Result, read_until, run_isolated};
use stentor_testkit::client::TestClient;

#[test]
#[ignore = "needs Prosody, namespaces"]
fn rooms_survive_the_crash_of_one_server() -> Result {
    run_isolated("rooms::rooms_survive_the_crash_of_one_server", "prosody", run_scenario)
}

fn run_scenario(testbed: &FederationTestbed) -> Result {
    let _stentor = testbed.stentor(DomainProof::Certificate)?;
    testbed.command(&["user", "create", "--password-stdin", "juliet@our.test"], "secret\n")?;
    let prosody = PeerServer::Prosody { is_managed: true }.start(testbed, DomainProof::Certificate)?;
    let mut juliet = testbed.log_in(OURS, "juliet")?;
    let mut romeo = testbed.log_in(THEIRS, "romeo")?;
    let ours = "hall@rooms.our.test";
    let theirs = "hall@rooms.their.test";
    for room in [ours, theirs] {
        // The first occupant owns the room.
        let (first, second) =
            if room == ours { (&mut juliet, &mut romeo) } else { (&mut romeo, &mut juliet) };
        let names = if room == ours { ["juliet", "romeo"] } else { ["romeo", "juliet"] };
        enter(first, room, names[0])?;
        send_groupchat(first, room, "hello")?;
        read_until(first, &groupchat_pattern(room, names[0], "hello"))?;
        enter(second, room, names[1])?;
        send_groupchat(first, room, "here")?;
        read_until(second, &groupchat_pattern(room, names[0], "here"))?;
    }
    // A message that the room has shown to her has arrived. The other server may be killed before it acknowledges the
    // message.
    send_groupchat(&mut juliet, theirs, "once")?;
    read_until(&mut juliet, &groupchat_pattern(theirs, "juliet", "once"))?;
    drop((romeo, prosody));
    // The message waits through the short outage. The new server does not know Romeo's client, so he leaves the room.
    send_groupchat(&mut juliet, ours, "are you there?")?;
    let _prosody = PeerServer::Prosody { is_managed: false }.start(testbed, DomainProof::Certificate)?;
    read_until(&mut juliet, "<presence type='unavailable' from='hall@rooms.our.test/romeo'/>")?;
    let mut romeo = testbed.log_in(THEIRS, "romeo")?;
    // Prosody has lost its room and the list of occupants. Juliet is told so, and joins again.
    read_until(
        &mut juliet,
        "<presence type='unavailable' from='hall@rooms.their.test/juliet'>\
         <x xmlns='http://jabber.org/protocol/muc#user'><item role='none'/><status code='110'/><status code='333'/></x>\
         </presence>",
    )?;
    enter(&mut romeo, theirs, "romeo")?;
    enter(&mut juliet, theirs, "juliet")?;
    send_groupchat(&mut romeo, theirs, "welcome back")?;
    expect_next_message(&mut juliet, theirs, "welcome back")?;
    send_groupchat(&mut juliet, theirs, "was I away?")?;
    expect_next_message(&mut romeo, theirs, "welcome back")?;
    expect_next_message(&mut romeo, theirs, "was I away?")
}

/// Checks that the next message from a room has this text, and that no message to the room came back as an error.
fn expect_next_message(client: &mut TestClient, room: &str, text: &str) -> Result {
    loop {
        let stanza = client.receive()?;
        let is_of_room = stanza.attribute("from").is_some_and(|from| from.starts_with(room));
        let body = if is_of_room && stanza.name == "message" { stanza.child("body") } else { None };
        match (stanza.attribute("type"), body) {
            (Some("groupchat"), Some(body)) if body.text == text => return Ok(()),
            (_, Some(_)) => return Err(format!("{stanza}, not {text}")),
            _ => {}
        }
    }
}

fn enter(client: &mut TestClient, room: &str, nick: &str) -> Result {
    client.try_send(&format!(
        "<presence to='{room}/{nick}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    ))?;
    read_until(client, &format!("<presence from='{room}/{nick}'/>"))
}

fn send_groupchat(client: &mut TestClient, room: &str, body: &str) -> Result {
    client
        .try_send(&format!("<message to='{room}' type='groupchat' id='{body}'><body>{body}</body></message>"))
}

/// A message as the occupants of the room get it.
fn groupchat_pattern(room: &str, nick: &str, body: &str) -> String {
    format!("<message from='{room}/{nick}' type='groupchat'><body>{body}</body></message>")
}
