//! The last message that a client got in each room.

use stentor_engine::{Heard, Switches};

fn message(room: &str, by: &str, id: &str) -> String {
    format!(
        "<message to='a@b/c' from='{room}/from=1>' type='groupchat' id='x'><body>&lt;stanza-id</body>\
         <stanza-id xmlns='urn:xmpp:sid:0' by='other@rooms.b' id='no'/>\
         <stanza-id xmlns='urn:xmpp:sid:0' by='{by}' id='{id}'/><delay xmlns='urn:xmpp:delay'/></message>"
    )
}

#[test]
fn last_message_of_each_room_is_remembered() {
    let mut heard = Heard::default();
    for (room, id) in [("x@rooms.b", "1"), ("a@rooms.b", "2"), ("x@rooms.b", "3")] {
        heard.note(message(room, room, id).as_bytes());
    }
    // Nothing of this is a message that a room of this server has named.
    heard.note(message("x@rooms.b", "y@rooms.b", "4").as_bytes());
    heard.note(message("x@rooms.b", "x@rooms.b", "5").replace("groupchat", "chat").as_bytes());
    heard.note(b"<message to='a@b/c' from='x@rooms.b' type='groupchat'><subject/></message>");
    heard.note(b"<presence/>");
    // This message comes after later ones.
    let delay = "<delay xmlns='urn:xmpp:delay'/><stanza-id xmlns='urn:xmpp:sid:0' by='x";
    heard.note(
        message("x@rooms.b", "x@rooms.b", "6")
            .replace("<stanza-id xmlns='urn:xmpp:sid:0' by='x", delay)
            .as_bytes(),
    );
    let lasts = ["a@rooms.b", "x@rooms.b", "y@rooms.b"].map(|room| heard.last(room));
    assert_eq!(lasts, [Some("2"), Some("3"), None]);

    let mut switches = Switches::default();
    assert_eq!(Heard::of(&switches), None);
    heard.put(&mut switches);
    assert_eq!(Heard::of(&switches), Some(heard));
    Heard::ask_for(&mut switches);
    assert_eq!(Heard::of(&switches), Some(Heard::default()));
}
