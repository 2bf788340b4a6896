//! A subscriber takes part in a room like an occupant.

use super::subscribers::{between, new_scenario, request, subscribed, texts};
use super::{A, B, C, R, administers, done, refused, said, says};
use std::assert_matches;
use stentor_engine::CommandReply;
use stentor_entity_core::submission::StanzaSubmission;
use stentor_scenarios::Scenario;

const USER: &str = "xmlns='http://jabber.org/protocol/muc#user'";

fn makes_bob_admin(scenario: &mut Scenario) {
    administers(scenario, A, "set", "<item nick='bob' affiliation='admin'/>");
    scenario.clear();
}

#[test]
fn silenced_subscriber_reads_on_and_can_ask_for_voice() {
    let mut scenario = new_scenario();
    administers(&mut scenario, A, "set", "<item nick='bob' role='visitor'/>");
    scenario.assert_received(A, &[&done(A)]);
    scenario.room_dies(R);
    scenario.sends(B, &request("nick='other'", &["messages"]));
    scenario.clear();
    scenario.sends(B, &says("rude"));
    scenario.assert_received(B, &["…type='error'…<forbidden …"]);
    scenario.sends(A, &says("1"));
    assert_eq!([A, B].map(|client| texts(&mut scenario, client)), ["1", "[1]"]);

    let form = |fields: &str| {
        let kind = "<field var='FORM_TYPE'><value>http://jabber.org/protocol/muc#request</value></field>";
        format!("<message to='{R}'><x xmlns='jabber:x:data' type='submit'>{kind}{fields}</x></message>")
    };
    scenario.sends(B, &form("<field var='muc#role'><value>participant</value></field>"));
    scenario.assert_received(A, &["…<value>bob@b.example</value>…<value>other</value>…"]);
    let allow = "<field var='muc#roomnick'><value>other</value></field><field var='muc#request_allow'><value>1</value></field>";
    scenario.sends(A, &form(allow));
    scenario.sends(B, &says("sorry"));
    scenario.assert_received(A, &[&said(A, "other", "sorry")]);
}

#[test]
fn kick_ends_a_subscription_until_the_person_subscribes_again() {
    let mut scenario = new_scenario();
    administers(&mut scenario, A, "set", "<item nick='bob' role='none'/>");
    scenario.assert_received(B, &["…<unsubscribe …You no longer get the messages…"]);
    scenario.sends(A, &says("1"));
    scenario.sends(B, &says("rude"));
    scenario.assert_received(B, &["…<not-acceptable …"]);
    scenario.sends(B, &request("nick='bob'", &["messages"]));
    scenario.sends(A, &says("2"));
    assert_eq!(texts(&mut scenario, B), "[2]");
}

#[test]
fn subscriber_moderates_by_rank() {
    let mut scenario = new_scenario();
    scenario.sends(C, &request("nick='carol'", &["messages"]));
    scenario.sends(C, &says("rude"));
    let id = between(&scenario.take(B).concat(), "<item id='", "'").to_owned();
    let retract = "<retract xmlns='urn:xmpp:message-retract:1'/>";
    let moderate = format!(
        "<iq type='set' id='q' to='{R}'><moderate xmlns='urn:xmpp:message-moderate:1' id='{id}'>{retract}</moderate></iq>"
    );
    scenario.sends(B, &moderate);
    scenario.assert_received(B, &[&refused(B, "forbidden")]);
    scenario.clear();
    administers(&mut scenario, A, "set", "<item nick='bob' role='moderator'/>");
    scenario.assert_received(A, &[&refused(A, "not-acceptable")]);

    makes_bob_admin(&mut scenario);
    scenario.sends(B, &moderate);
    scenario.assert_received(A, &[&format!("…<moderated …by='{R}/bob'>…")]);
    scenario.clear();
    administers(&mut scenario, B, "set", "<item nick='carol' role='visitor'/>");
    administers(&mut scenario, B, "set", "<item nick='ann' role='none'/>");
    scenario.assert_received(B, &[&done(B), &refused(B, "not-allowed")]);
}

#[test]
fn admin_cannot_unsubscribe_an_owner() {
    let mut scenario = new_scenario();
    scenario.sends(A, &request("nick='ann'", &["messages"]));
    makes_bob_admin(&mut scenario);
    let unsubscribe = "<unsubscribe xmlns='urn:xmpp:mucsub:0' jid='alice@a.example'/>";
    scenario.sends(B, &format!("<iq type='set' id='q' to='{R}'>{unsubscribe}</iq>"));
    scenario.assert_received(B, &[&refused(B, "not-allowed")]);
}

#[test]
fn subscriber_invites_and_gets_the_decline() {
    let mut scenario = new_scenario();
    scenario.sends(B, &format!("<message to='{R}'><x {USER}><invite to='carol@a.example'/></x></message>"));
    scenario.assert_received(C, &[&format!("…<invite from='{R}/bob'/>…")]);
    scenario.sends(C, &format!("<message to='{R}'><x {USER}><decline to='{R}/bob'/></x></message>"));
    scenario.assert_received(B, &["…<decline from='carol@a.example'/>…"]);
}

#[test]
fn subscribers_nickname_is_theirs_for_all_requests() {
    let mut scenario = new_scenario();
    let field = "<field var='muc#register_roomnick'><value>Bob</value></field>";
    let register = format!(
        "<query xmlns='jabber:iq:register'><x xmlns='jabber:x:data' type='submit'>{field}</x></query>"
    );
    scenario.sends(C, &format!("<iq type='set' id='q' to='{R}'>{register}</iq>"));
    scenario.assert_received(C, &[&refused(C, "conflict")]);

    scenario.sends(B, "<iq type='set' id='v'><vCard xmlns='vcard-temp'><FN>Robert</FN></vCard></iq>");
    scenario.clear();
    scenario.sends(A, &format!("<iq type='get' id='v' to='{R}/bob'><vCard xmlns='vcard-temp'/></iq>"));
    scenario.assert_received(A, &[&format!("<iq …from='{R}/bob' type='result'…Robert…")]);
    // XEP-0410: the subscriber's client is not in the room.
    scenario.sends(B, &format!("<iq type='get' id='p' to='{R}/bob'><ping xmlns='urn:xmpp:ping'/></iq>"));
    scenario.assert_received(B, &["…<not-acceptable …"]);
}

#[test]
fn backend_writes_as_a_subscriber() {
    let mut scenario = subscribed(Scenario::archiving(), &[]);
    for account in ["bob@b.example", "carol@a.example"] {
        let submission = StanzaSubmission { stanza: says("hi"), receipt: None, expired: Vec::new() };
        let reply = scenario.command(account, submission.command());
        assert_matches!(&reply, CommandReply::Response(result) if !result.is_error());
    }
    scenario.assert_received(A, &[&said(A, "bob", "hi")]);
    assert_eq!(texts(&mut scenario, B), "[hi]");
    scenario.assert_received(C, &["…type='error'…<not-acceptable …"]);
}
