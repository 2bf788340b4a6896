//! Rooms with occupants from two servers. One server is killed and started again.

use super::bench::{Bench, OURS, Proof, THEIRS};
use super::peers::Peer;
use super::{Result, inside, until};
use stentor_testkit::client::Client;

#[test]
#[ignore = "needs Prosody, namespaces"]
fn rooms_survive_the_crash_of_one_server() -> Result {
    inside("rooms::rooms_survive_the_crash_of_one_server", "prosody", meet)
}

fn meet(bench: &Bench) -> Result {
    let _stentor = bench.stentor(Proof::Certificate)?;
    bench.command(&["user", "add", "--password-stdin", "juliet@our.test"], "secret\n")?;
    let prosody = Peer::Prosody { is_managed: true }.start(bench, Proof::Certificate)?;
    let mut juliet = bench.log_in(OURS, "juliet")?;
    let mut romeo = bench.log_in(THEIRS, "romeo")?;
    let (ours, theirs) = ("hall@rooms.our.test", "hall@rooms.their.test");
    for room in [ours, theirs] {
        // The first occupant owns the room.
        let (first, second) =
            if room == ours { (&mut juliet, &mut romeo) } else { (&mut romeo, &mut juliet) };
        let names = if room == ours { ["juliet", "romeo"] } else { ["romeo", "juliet"] };
        enter(first, room, names[0])?;
        say(first, room, "hello")?;
        until(first, &said(room, names[0], "hello"))?;
        enter(second, room, names[1])?;
        say(first, room, "here")?;
        until(second, &said(room, names[0], "here"))?;
    }
    // A message that the room has shown to her has arrived. The other server may be killed before it acknowledges the
    // message.
    say(&mut juliet, theirs, "once")?;
    until(&mut juliet, &said(theirs, "juliet", "once"))?;
    drop((romeo, prosody));
    // The message waits through the short outage. The new server does not know Romeo's client, so he leaves the room.
    say(&mut juliet, ours, "are you there?")?;
    let _prosody = Peer::Prosody { is_managed: false }.start(bench, Proof::Certificate)?;
    until(&mut juliet, "<presence type='unavailable' from='hall@rooms.our.test/romeo'/>")?;
    let mut romeo = bench.log_in(THEIRS, "romeo")?;
    // Prosody has lost its room and the list of occupants. Juliet is in the room again without any action, before Romeo
    // or after him.
    ask_to_enter(&mut romeo, theirs, "romeo")?;
    until(&mut romeo, "<presence from='hall@rooms.their.test/juliet'/>")?;
    say(&mut romeo, theirs, "welcome back")?;
    hears_next(&mut juliet, theirs, "welcome back")?;
    say(&mut juliet, theirs, "was I away?")?;
    hears_next(&mut romeo, theirs, "welcome back")?;
    hears_next(&mut romeo, theirs, "was I away?")
}

/// Checks that the next message from a room has this text, and that no message to the room came back as an error.
fn hears_next(client: &mut Client, room: &str, text: &str) -> Result {
    loop {
        let stanza = client.receive()?;
        let is_of_room = stanza.attribute("from").is_some_and(|from| from.starts_with(room));
        let body = stanza.child("body").filter(|_| is_of_room && stanza.name == "message");
        match (stanza.attribute("type"), body) {
            (Some("groupchat"), Some(body)) if body.text == text => return Ok(()),
            (_, Some(_)) => return Err(format!("{stanza}, not {text}")),
            _ => {}
        }
    }
}

fn ask_to_enter(client: &mut Client, room: &str, nick: &str) -> Result {
    client.try_send(&format!(
        "<presence to='{room}/{nick}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    ))
}

fn enter(client: &mut Client, room: &str, nick: &str) -> Result {
    ask_to_enter(client, room, nick)?;
    until(client, &format!("<presence from='{room}/{nick}'/>"))
}

fn say(client: &mut Client, room: &str, body: &str) -> Result {
    client
        .try_send(&format!("<message to='{room}' type='groupchat' id='{body}'><body>{body}</body></message>"))
}

/// A message as the occupants of the room get it.
fn said(room: &str, nick: &str, body: &str) -> String {
    format!("<message from='{room}/{nick}' type='groupchat'><body>{body}</body></message>")
}
