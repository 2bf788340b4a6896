//! A client's stays in rooms, and the last message that it got in each.

use stentor_engine::{Heard, Switches};

fn message(room: &str, by: &str, id: &str) -> String {
    format!(
        "<message to='a@b/c' from='{room}/from=1>' type='groupchat' id='x'><body>&lt;stanza-id</body>\
         <stanza-id xmlns='urn:xmpp:sid:0' by='other@rooms.b' id='no'/>\
         <stanza-id xmlns='urn:xmpp:sid:0' by='{by}' id='{id}'/><delay xmlns='urn:xmpp:delay'/></message>"
    )
}

#[test]
fn last_message_of_each_stay_is_remembered() {
    let mut heard = Heard::default();
    for (room, id) in [("x@rooms.b", 1), ("a@rooms.b", 2), ("entering@rooms.b", 3)] {
        assert!(heard.begin(room, id));
        heard.get_mut(room).unwrap().last = (id < 3).then(|| "start".to_owned());
    }
    for (room, id) in [("x@rooms.b", "1"), ("a@rooms.b", "2"), ("entering@rooms.b", "2"), ("y@rooms.b", "2")]
    {
        heard.note(message(room, room, id).as_bytes());
    }
    // The room itself announces a retraction.
    heard.note(message("x@rooms.b", "x@rooms.b", "3").replace("/from=1>", "").as_bytes());
    // Nothing of this is a message that a room of this server has named.
    heard.note(message("x@rooms.b", "y@rooms.b", "4").as_bytes());
    heard.note(message("x@rooms.b", "x@rooms.b", "5").replace("groupchat", "chat").as_bytes());
    heard.note(message("x@rooms.b", "x@rooms.b", "6").replace("</message>", "</x></message>").as_bytes());
    heard.note(b"<message to='a@b/c' from='x@rooms.b' type='groupchat'><subject/></message>");
    heard.note(b"<presence/>");
    let stays: Vec<_> = heard.iter().map(|stay| (&*stay.room, stay.id, stay.last.as_deref())).collect();
    assert_eq!(
        stays,
        [("a@rooms.b", 2, Some("2")), ("entering@rooms.b", 3, None), ("x@rooms.b", 1, Some("3"))]
    );

    let mut switches = Switches::default();
    heard.put(&mut switches);
    assert_eq!(Heard::take(&mut switches), Some(Box::new(heard)));
    assert_eq!(Heard::take(&mut switches), None);
}
