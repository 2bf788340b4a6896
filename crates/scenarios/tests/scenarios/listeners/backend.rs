//! A backend registers a phone, marks chats as read and mutes them. The phone's notifications follow.

use super::push_apps::{BOB, ROOM, new_scenario, says, shown, subscribe, writes};
use stentor_engine::{CommandReply, EntityCommand};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::RemoveDevice;
use stentor_entity_core::protocol::conversations::{ChatStatus, MuteChat, ReadChat};
use stentor_entity_core::protocol::push::RegisterPushDevice;
use stentor_scenarios::Scenario;
use stentor_xml::Element;
use stentor_xmpp::Stanza;

const ALICE: &str = "alice@a.example";
const CHAT: &str = "bob@b.example";

fn request(scenario: &mut Scenario, request: &impl InternalElement) -> Stanza {
    match scenario.command(ALICE, EntityCommand::Request(request.to_iq())) {
        CommandReply::Response(response) if !response.is_error() => response,
        reply => panic!("{reply:?}"),
    }
}

/// Bob opens a room, and subscribes Alice.
fn subscribes(scenario: &mut Scenario) {
    scenario.sends(BOB, &subscribe("nick='bob'"));
    scenario.sends(BOB, &subscribe("nick='ann' jid='alice@a.example'"));
    shown(scenario);
}

fn writes_in_room(scenario: &mut Scenario, text: &str) {
    scenario.sends(BOB, &says(text));
}

fn mutes(scenario: &mut Scenario, with: &str, seconds: Option<u64>) -> Option<String> {
    let response = request(scenario, &MuteChat { with: with.to_owned(), seconds });
    ChatStatus::from_stanza(&response).unwrap().muted_until
}

#[test]
fn registered_phone_shows_chats_and_rooms_and_its_badge_falls_until_it_is_removed() {
    let mut scenario = new_scenario(true);
    subscribes(&mut scenario);
    request(&mut scenario, &RemoveDevice { id: "/phone".to_owned() });
    let field = |name, value| format!("<field var='{name}'><value>{value}</value></field>");
    let form = format!(
        "<x xmlns='jabber:x:data' type='submit'>{}{}</x>",
        field("app", "ios"),
        field("device_id", "t")
    );
    let enable = format!("<enable xmlns='urn:xmpp:push:0' jid='a.example' node='n'>{form}</enable>");
    let enable = Element::parse(&enable, "").ok();
    request(&mut scenario, &RegisterPushDevice { resource: "tablet".to_owned(), enable });
    scenario.reloads(ALICE);
    writes(&mut scenario, "1");
    assert_eq!(shown(&mut scenario), ["bob@b.example 1 1"]);
    writes_in_room(&mut scenario, "2");
    assert_eq!(shown(&mut scenario), [format!("{ROOM}/bob 2 2")]);

    for (with, badge) in [(ROOM, "- - 1"), (CHAT, "- - 0")] {
        request(&mut scenario, &ReadChat { with: with.to_owned(), up_to: None });
        scenario.advance_time(4);
        assert_eq!(shown(&mut scenario), [badge]);
    }
    request(&mut scenario, &RemoveDevice { id: "/tablet".to_owned() });
    writes(&mut scenario, "3");
    assert_eq!(shown(&mut scenario), [""; 0]);
}

#[test]
fn mute_begins_before_the_first_message_and_ends_by_time_or_on_request() {
    let in_chat: fn(&mut Scenario, &str) = writes;
    for (with, speaks) in [(CHAT, in_chat), (ROOM, writes_in_room)] {
        let mut scenario = new_scenario(true);
        subscribes(&mut scenario);
        let notifies = |scenario: &mut Scenario| {
            speaks(scenario, "hi");
            !shown(scenario).is_empty()
        };
        assert!(mutes(&mut scenario, with, Some(60)).is_some());
        assert!(!notifies(&mut scenario), "{with}");
        scenario.advance_time(45);
        assert!(!notifies(&mut scenario), "{with} stays muted when it is listed");
        scenario.advance_time(20);
        assert!(notifies(&mut scenario), "{with}");

        assert_eq!(mutes(&mut scenario, with, None).as_deref(), Some("9999-01-01T00:00:00.000Z"));
        scenario.reloads(ALICE);
        assert!(!notifies(&mut scenario), "{with}");
        assert_eq!(mutes(&mut scenario, with, Some(0)), None);
        assert!(notifies(&mut scenario), "{with}");
    }
}

#[test]
fn owner_sees_a_phone_that_only_gets_notifications() {
    let mut scenario = new_scenario(true);
    let desk = "alice@a.example/desk";
    scenario.come_online(&[desk]);
    let command = "<command xmlns='http://jabber.org/protocol/commands' node='urn:stentor:devices#remove'/>";
    scenario.sends(desk, &format!("<iq type='set' id='c' to='a.example'>{command}</iq>"));
    let form = scenario.take(desk).concat();
    assert!(form.contains("<value>/phone</value>") && form.contains("<value>/desk</value>"), "{form}");
}
