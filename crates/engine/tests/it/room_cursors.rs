//! A client's occupant sessions, and the last message that it received in each.

use std::collections::BTreeMap;
use stentor_engine::{OccupantSession, ResourceProperties, RoomCursors};

fn message(room: &str, by: &str, id: &str) -> String {
    format!(
        "<message to='a@b/c' from='{room}/from=1>' type='groupchat' id='x'><body>&lt;stanza-id</body>\
         <stanza-id xmlns='urn:xmpp:sid:0' by='other@rooms.b' id='no'/>\
         <stanza-id xmlns='urn:xmpp:sid:0' by='{by}' id='{id}'/><delay xmlns='urn:xmpp:delay'/></message>"
    )
}

#[test]
fn last_message_of_each_occupant_session_is_recorded() {
    let mut room_cursors = RoomCursors::default();
    for (room, id) in [("x@rooms.b", 1), ("a@rooms.b", 2), ("entering@rooms.b", 3)] {
        assert!(room_cursors.begin(room, id));
        room_cursors.set_last(room, (id < 3).then_some("start"));
    }
    for (room, id) in [("x@rooms.b", "1"), ("a@rooms.b", "2"), ("entering@rooms.b", "2"), ("y@rooms.b", "2")]
    {
        room_cursors.record_stanza(message(room, room, id).as_bytes());
    }
    // The room itself announces a retraction.
    room_cursors.record_stanza(message("x@rooms.b", "x@rooms.b", "3").replace("/from=1>", "").as_bytes());
    // None of these is a message with a stanza id from a room of this server.
    room_cursors.record_stanza(message("x@rooms.b", "y@rooms.b", "4").as_bytes());
    room_cursors.record_stanza(message("x@rooms.bb", "x@rooms.b", "4").as_bytes());
    room_cursors
        .record_stanza(message("x@rooms.b", "x@rooms.b", "5").replace("groupchat", "chat").as_bytes());
    room_cursors.record_stanza(
        message("x@rooms.b", "x@rooms.b", "6").replace("</message>", "</x></message>").as_bytes(),
    );
    room_cursors.record_stanza(b"<message to='a@b/c' from='x@rooms.b' type='groupchat'><subject/></message>");
    room_cursors.record_stanza(b"<presence/>");
    let sessions: Vec<_> =
        room_cursors.iter().map(|session| (session.room, session.id, session.last)).collect();
    assert_eq!(
        sessions,
        [("a@rooms.b", 2, Some("2")), ("entering@rooms.b", 3, None), ("x@rooms.b", 1, Some("3"))]
    );

    let mut properties = ResourceProperties::default();
    room_cursors.store_in(&mut properties);
    let before = room_cursors.clone();
    assert!(room_cursors.advance("x@rooms.b", "3", "7"));
    assert_ne!(room_cursors, before);
    assert_eq!(RoomCursors::take_from(&mut properties), Some(before), "a later change is not shared");
    assert_eq!(RoomCursors::take_from(&mut properties), None);
}

/// The names have different lengths, and some begin with others.
#[test]
fn cursors_behave_like_a_map() {
    let mut room_cursors = RoomCursors::default();
    let mut map = BTreeMap::<String, (u64, Option<String>)>::new();
    for step in 0..5_000_u64 {
        let draw = step.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
        let room = format!("{}@b{}", "ä".repeat(1 + draw as usize % 7), ".c".repeat(draw as usize / 7 % 3));
        let position = "p ".repeat(draw as usize % 5) + &step.to_string();
        match draw / 21 % 6 {
            0 | 1 => {
                assert!(room_cursors.begin(&room, step));
                map.entry(room.clone()).or_default().0 = step;
            }
            2 => {
                room_cursors.set_last(&room, Some(&position));
                map.entry(room.clone()).and_modify(|session| session.1 = Some(position));
            }
            3 => {
                let last = map.get_mut(&room).and_then(|session| session.1.as_mut());
                assert!(!room_cursors.advance(&room, "elsewhere", "wrong"));
                let after = last.as_deref().cloned().unwrap_or_default();
                assert_eq!(room_cursors.advance(&room, &after, &position), last.is_some());
                if let Some(last) = last {
                    last.clone_from(&position);
                }
            }
            4 => {
                room_cursors.set_last(&room, None);
                map.entry(room.clone()).and_modify(|session| session.1 = None);
            }
            _ => {
                room_cursors.end(&room);
                map.remove(&room);
            }
        }
        let expected: Vec<_> = map
            .iter()
            .map(|(room, (id, last))| OccupantSession { room, id: *id, last: last.as_deref() })
            .collect();
        assert_eq!(room_cursors.iter().collect::<Vec<_>>(), expected);
        assert_eq!(room_cursors.get(&room), expected.into_iter().find(|session| session.room == room));
    }
}

#[test]
fn occupant_sessions_are_limited() {
    let mut room_cursors = RoomCursors::default();
    assert_eq!((0..4_000).filter(|n| room_cursors.begin(&format!("r{n}@b"), *n)).count(), 3_000);
    assert!(room_cursors.begin("r7@b", 9), "a new stay replaces the earlier one in its room");
}
