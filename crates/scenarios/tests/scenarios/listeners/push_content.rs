//! Titles, badges and VoIP pushes of the configured apps.

use super::push_apps::{
    BOB, PHONE, ROOM, new_scenario, registers, responds_to_calls, says, subscribe, writes,
};
use std::assert_matches;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::push::{PushRequest, PushVerdict};
use stentor_scenarios::Scenario;

const DESKTOP: &str = "alice@a.example/desk";
const CAROL: &str = "carol@a.example/desk";

fn title(scenario: &mut Scenario) -> Option<String> {
    let mut accepted = responds_to_calls(scenario, PushVerdict::Accepted);
    assert_eq!(accepted.len(), 1);
    accepted.remove(0).title
}

/// The token, the kind and the count of each request, which the service accepts.
fn requests(scenario: &mut Scenario) -> Vec<String> {
    let describe = |call| {
        let PushRequest { to, notification, .. } = PushRequest::from_stanza(call).unwrap();
        format!("{} {} {}", to.device.id().unwrap(), notification.kind, notification.message_count.unwrap())
    };
    let described = scenario.calls.iter().map(describe).collect();
    responds_to_calls(scenario, PushVerdict::Accepted);
    described
}

fn replaces_registration(scenario: &mut Scenario, forms: &[&[(&str, &str)]]) {
    scenario.connects(PHONE);
    for form in forms {
        registers(scenario, PHONE, form);
    }
    scenario.closes(PHONE);
}

#[test]
fn title_is_the_name_in_the_roster_or_else_in_the_vcard() {
    let mut scenario = new_scenario(true);
    scenario.come_online(&[DESKTOP, CAROL]);
    let carol_writes = |scenario: &mut Scenario| {
        scenario.sends(CAROL, "<message to='alice@a.example' type='chat'><body>Hi</body></message>");
        title(scenario)
    };
    assert_eq!(carol_writes(&mut scenario), None);
    scenario
        .sends(CAROL, "<iq type='set' id='v'><vCard xmlns='vcard-temp'><FN>Carol\n Müller</FN></vCard></iq>");
    assert_eq!(carol_writes(&mut scenario).as_deref(), Some("Carol Müller"));
    let item = "<item jid='carol@a.example' name='Mum'/>";
    scenario.sends(
        DESKTOP,
        &format!("<iq type='set' id='r'><query xmlns='jabber:iq:roster'>{item}</query></iq>"),
    );
    assert_eq!(carol_writes(&mut scenario).as_deref(), Some("Mum"));
}

#[test]
fn title_of_a_room_has_the_nickname_and_the_name() {
    let mut scenario = new_scenario(true);
    scenario.sends(BOB, &subscribe("nick='bob'"));
    scenario.connects(DESKTOP);
    scenario.sends(DESKTOP, &subscribe("nick='ann'"));
    scenario.closes(DESKTOP);
    scenario.sends(BOB, &says("1"));
    assert_eq!(title(&mut scenario).as_deref(), Some("bob @ coven"));
    let form = "<x xmlns='jabber:x:data' type='submit'>\
        <field var='muc#roomconfig_roomname'><value>The Coven</value></field></x>";
    let query = format!("<query xmlns='http://jabber.org/protocol/muc#owner'>{form}</query>");
    scenario.sends(BOB, &format!("<iq type='set' id='c' to='{ROOM}'>{query}</iq>"));
    scenario.sends(BOB, &says("2"));
    assert_eq!(title(&mut scenario).as_deref(), Some("bob @ The Coven"));
}

#[test]
fn app_without_content_gets_no_title() {
    let mut scenario = new_scenario(false);
    scenario.come_online(&[CAROL]);
    scenario.sends(CAROL, "<iq type='set' id='v'><vCard xmlns='vcard-temp'><FN>Carol</FN></vCard></iq>");
    scenario.sends(CAROL, "<message to='alice@a.example' type='chat'><body>Hi</body></message>");
    assert_eq!(title(&mut scenario), None);
}

#[test]
fn badge_falls_after_reading_on_another_device() {
    for (app, option, falls) in
        [("ios", "", true), ("ios", "false", false), ("android", "", false), ("android", "true", true)]
    {
        let mut scenario = new_scenario(true);
        replaces_registration(&mut scenario, &[&[("app", app), ("device_id", "t"), ("badge", option)]]);
        scenario.come_online(&[DESKTOP]);
        for text in ["1", "2"] {
            writes(&mut scenario, text);
            assert_eq!(requests(&mut scenario), [format!("t message {text}")]);
        }
        let marker = "<displayed xmlns='urn:xmpp:chat-markers:0' id='2'/>";
        scenario.sends(DESKTOP, &format!("<message to='bob@b.example' type='chat'>{marker}</message>"));
        scenario.advance_time(4);
        assert_eq!(requests(&mut scenario), ["t badge 0"][..usize::from(falls)], "{app} {option}");
        scenario.advance_time(3_600);
        assert!(scenario.calls.is_empty());
    }
}

#[test]
fn badge_falls_after_a_marker_to_a_blocked_sender() {
    let mut scenario = new_scenario(true);
    replaces_registration(&mut scenario, &[&[("app", "ios"), ("device_id", "t")]]);
    scenario.come_online(&[DESKTOP]);
    writes(&mut scenario, "1");
    assert_eq!(requests(&mut scenario), ["t message 1"]);
    let block = "<block xmlns='urn:xmpp:blocking'><item jid='bob@b.example'/></block>";
    scenario.sends(DESKTOP, &format!("<iq type='set' id='b'>{block}</iq>"));
    let marker = "<displayed xmlns='urn:xmpp:chat-markers:0' id='1'/>";
    scenario.sends(DESKTOP, &format!("<message to='bob@b.example' type='chat'>{marker}</message>"));
    scenario.advance_time(4);
    assert_eq!(requests(&mut scenario), ["t badge 0"]);
}

#[test]
fn voip_token_gets_only_calls_that_ring() {
    let mut scenario = new_scenario(true);
    let ordinary = [("app", "android"), ("device_id", "alert")];
    let voip = [("app", "ios"), ("device_id", "voip"), ("push_type", "voip")];
    replaces_registration(&mut scenario, &[&ordinary, &voip]);
    writes(&mut scenario, "1");
    assert_eq!(requests(&mut scenario), ["alert message 1"]);
    let calls = |scenario: &mut Scenario, id: &str| {
        let video = "<description xmlns='urn:xmpp:jingle:apps:rtp:1' media='video'/>";
        let propose = format!("<propose xmlns='urn:xmpp:jingle-message:0' id='{id}'>{video}</propose>");
        scenario
            .sends(BOB, &format!("<message to='alice@a.example' type='chat' id='{id}'>{propose}</message>"));
    };
    calls(&mut scenario, "first");
    let call = PushRequest::from_stanza(&scenario.calls[0]).unwrap().notification;
    assert_eq!((call.call_id.as_deref(), call.call_media.as_deref()), (Some("first"), Some("video")));
    assert_matches!(&*requests(&mut scenario), [call] if call.starts_with("voip call"));

    calls(&mut scenario, "second");
    responds_to_calls(&mut scenario, PushVerdict::Later(0));
    scenario.advance_time(46);
    let late = requests(&mut scenario);
    assert_matches!(&*late, [missed] if missed.starts_with("alert message"));
}
