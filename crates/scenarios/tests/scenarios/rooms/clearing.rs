//! An operator clears a room's history, and lists rooms with their privacy.

use super::subscribers::{logs_in, new_scenario, texts};
use super::{A, B, C, R, join, room, says};
use stentor_engine::{CommandReply, EntityCommand, LogId};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::rooms::{ClearRoomHistory, ClearedBatch};
use stentor_scenarios::Scenario;
use stentor_xmpp::Stanza;

fn commands(scenario: &mut Scenario, to: &str, request: Stanza) -> Stanza {
    match scenario.commands(scenario.key_of(to), EntityCommand::Request(request)) {
        CommandReply::Response(response) => response,
        other => panic!("{other:?}"),
    }
}

#[test]
fn cleared_messages_leave_history_archive_and_subscriptions() {
    for is_reloaded in [false, true] {
        let mut scenario = new_scenario();
        scenario.closes(B);
        for number in 0..250 {
            scenario.sends(A, &says(&format!("old {number}")));
        }
        scenario.flushes(A, 250);
        let first = commands(&mut scenario, R, ClearRoomHistory { after: LogId(0), before: None }.to_iq());
        let first = ClearedBatch::from_stanza(&first).unwrap();
        let rest = ClearRoomHistory { after: first.next.unwrap(), before: Some(first.before) };
        let second = ClearedBatch::from_stanza(&commands(&mut scenario, R, rest.to_iq())).unwrap();
        assert_eq!((first.messages + second.messages, second.next), (250, None));
        if is_reloaded {
            scenario.room_dies(R);
        }
        scenario.clear();
        scenario.sends(A, &says("new"));
        scenario.advance_time(3);
        scenario.sends(C, &join("carol"));
        scenario.sends(C, &format!("<iq type='set' id='m' to='{R}'><query xmlns='urn:xmpp:mam:2'/></iq>"));
        logs_in(&mut scenario, B);
        assert_eq!([A, C].map(|client| texts(&mut scenario, client)), ["new", "new new"]);
        let got = texts(&mut scenario, B);
        assert!(got.starts_with("[new]") && !got.contains("old"), "{got}");
    }
}

#[test]
fn only_the_operators_list_has_the_privacy_of_rooms() {
    let mut scenario = room(&[("membersonly", "1")], &[]);
    let request = "<iq type='get' id='l' to='rooms.a.example'><query xmlns='http://jabber.org/protocol/disco#items'/></iq>";
    let list = commands(&mut scenario, "rooms.a.example", Stanza::parse(request).unwrap()).to_bytes();
    assert!(String::from_utf8_lossy(&list).contains("name='coven' public='true' open='false'/>"), "{list:?}");
    scenario.sends(B, request);
    scenario.assert_received(B, &["…name='coven'/>…"]);
}
