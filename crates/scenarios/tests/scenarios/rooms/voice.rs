//! Voice in moderated rooms: requests for it, and the decisions of moderators (XEP-0045 5.1, 7.13, 8.3 to 8.6).

use super::subscribers::request;
use super::{A, B, C, R, administers, configures, done, join, refused, room, said, says};
use stentor_scenarios::Scenario;

const MODERATED: &[(&str, &str)] = &[("moderatedroom", "1")];

/// A form about voice with these fields.
fn form(fields: &[(&str, &str)]) -> String {
    let about = [("FORM_TYPE", "http://jabber.org/protocol/muc#request")];
    let field = |(var, value): &(&str, &str)| format!("<field var='{var}'><value>{value}</value></field>");
    let fields: String = about.iter().chain(fields).map(field).collect();
    format!("<message id='v' to='{R}'><x xmlns='jabber:x:data' type='submit'>{fields}</x></message>")
}

fn requests_voice(scenario: &mut Scenario, client: &str) {
    scenario.sends(client, &form(&[("muc#role", "participant")]));
}

/// Alice approves the voice request of this person, who had this nickname at the time of the request.
fn approves(scenario: &mut Scenario, jid: &str, nick: &str) {
    let fields = [("muc#jid", jid), ("muc#roomnick", nick), ("muc#request_allow", "true")];
    scenario.sends(A, &form(&fields));
}

fn leaves(scenario: &mut Scenario, client: &str, nick: &str) {
    scenario.sends(client, &format!("<presence type='unavailable' to='{R}/{nick}'/>"));
}

/// True if the room sends a message of this client to everybody.
fn speaks(scenario: &mut Scenario, client: &str) -> bool {
    scenario.clear();
    scenario.sends(client, &says("may I?"));
    let got = scenario.take(client).concat();
    assert!(got.contains("type='groupchat'") || got.contains("<forbidden"), "{got}");
    got.contains("type='groupchat'")
}

#[test]
fn moderator_grants_and_revokes_voice() {
    let mut scenario = room(MODERATED, &[(B, "bob")]);
    scenario.sends(B, &says("1"));
    scenario.assert_received(B, &["<message …type='error' id='1'><error type='auth'><forbidden …"]);
    requests_voice(&mut scenario, B);
    scenario
        .assert_received(A, &["<message …type='form'>…<value>bob@b.example/x</value>…<value>bob</value>…"]);
    scenario.sends(A, &form(&[("muc#roomnick", "bob"), ("muc#request_allow", "true")]));
    scenario.assert_received(B, &["<presence …/bob'>…role='participant' …"]);
    scenario.sends(B, &says("2"));
    scenario.assert_received(B, &[&said(B, "bob", "2")]);
    scenario.clear();
    administers(&mut scenario, A, "set", "<item nick='bob' role='visitor'/>");
    scenario.assert_received(B, &["<presence …/bob'>…role='visitor' …"]);
    administers(&mut scenario, A, "get", "<item role='visitor'/>");
    scenario.assert_received(
        A,
        &[
            &done(A),
            "<presence …",
            "<iq …<item affiliation='none' jid='bob@b.example/x' nick='bob' role='visitor'/>…",
        ],
    );
}

/// If no moderator is in the room, the next one who enters gets the request. So does an occupant who becomes a
/// moderator.
#[test]
fn a_request_for_voice_waits_for_a_moderator() {
    let mut scenario = room(MODERATED, &[(B, "bob"), (C, "carol")]);
    leaves(&mut scenario, A, "ann");
    requests_voice(&mut scenario, B);
    requests_voice(&mut scenario, B);
    scenario.clear();
    scenario.sends(A, &join("ann"));
    let count = |got: Vec<String>| got.iter().filter(|got| got.contains("muc#request_allow")).count();
    assert_eq!(count(scenario.take(A)), 1, "once for each person");
    administers(&mut scenario, A, "set", "<item nick='carol' role='moderator'/>");
    assert_eq!(count(scenario.take(C)), 1);
    // The moderators ignore the request.
    scenario.clear();
    scenario.sends(A, &format!("<message to='{R}'><x xmlns='jabber:x:data' type='cancel'/></message>"));
    scenario.assert_received(A, &[]);
    scenario.advance_time(61);
    scenario.clear();
    requests_voice(&mut scenario, B);
    assert_eq!(count(scenario.take(A)), 1);
}

#[test]
fn voice_request_waits_for_a_subscribed_owner_who_is_offline() {
    let mut scenario = room(MODERATED, &[(B, "bob")]);
    scenario.sends(A, &request("nick='ann'", &["messages"]));
    leaves(&mut scenario, A, "ann");
    scenario.closes(A);
    requests_voice(&mut scenario, B);
    scenario.advance_time(61);
    requests_voice(&mut scenario, B);
    scenario.clear();
    scenario.connects(A);
    scenario.sends(A, "<presence/>");
    let got = scenario.take(A).concat();
    assert_eq!(got.matches("muc#request_allow").count(), 1, "{got}");
    approves(&mut scenario, B, "bob");
    assert!(speaks(&mut scenario, B));
}

#[test]
fn visitors_who_rejoin_store_one_voice_request_each() {
    let visitors = [(B, "bob"), (C, "carol")];
    let mut scenario = room(MODERATED, &visitors);
    scenario.sends(A, &request("nick='ann'", &["messages"]));
    leaves(&mut scenario, A, "ann");
    scenario.closes(A);
    for _ in 0..3 {
        for ((asking, _), (other, nick)) in [(visitors[0], visitors[1]), (visitors[1], visitors[0])] {
            leaves(&mut scenario, other, nick);
            requests_voice(&mut scenario, asking);
            scenario.sends(other, &join(nick));
        }
    }
    scenario.clear();
    scenario.connects(A);
    scenario.sends(A, "<presence/>");
    let got = scenario.take(A).concat();
    assert_eq!(got.matches("muc#request_allow").count(), 2, "{got}");
}

/// A moderator has given voice without answering the form, and has revoked it later.
#[test]
fn voice_can_be_requested_again_after_revocation() {
    let mut scenario = room(MODERATED, &[(B, "bob")]);
    for _ in 0..2 {
        requests_voice(&mut scenario, B);
        scenario.assert_received(A, &["<message …muc#request_allow…"]);
        for role in ["participant", "visitor"] {
            administers(&mut scenario, A, "set", &format!("<item nick='bob' role='{role}'/>"));
        }
        scenario.clear();
    }
}

/// A nickname may belong to somebody else when the moderator responds.
#[test]
fn voice_goes_to_the_person_who_asked() {
    let mut scenario = room(MODERATED, &[(B, "bob"), (C, "carol")]);
    requests_voice(&mut scenario, C);
    scenario.sends(C, &format!("<presence to='{R}/cat'/>"));
    scenario.sends(B, &format!("<presence to='{R}/carol'/>"));
    scenario.clear();
    scenario.sends(A, &form(&[("muc#roomnick", "carol"), ("muc#request_allow", "true")]));
    scenario.assert_received(A, &["<message …type='error' id='v'>…<item-not-found …"]);
    // The request can also be approved after the room was reloaded.
    scenario.room_dies(R);
    approves(&mut scenario, C, "carol");
    scenario.assert_received(C, &["<presence …/cat'>…role='participant' …"]);
    assert!(speaks(&mut scenario, C) && !speaks(&mut scenario, B));
}

/// 9.7: nobody can take the role of moderator from an admin.
#[test]
fn old_voice_request_does_not_demote_an_admin() {
    let mut scenario = room(MODERATED, &[(B, "bob")]);
    requests_voice(&mut scenario, B);
    administers(&mut scenario, A, "set", "<item jid='bob@b.example' affiliation='admin'/>");
    scenario.clear();
    approves(&mut scenario, B, "bob");
    scenario.assert_received(B, &[]);
    administers(&mut scenario, B, "get", "<item role='moderator'/>");
    assert!(scenario.take(B).concat().contains("nick='bob' role='moderator'"));
}

/// 5.1: a moderator's decision also applies at the next visit, and to a second device with another nickname.
#[test]
fn voice_lasts_for_later_visits() {
    let phone = "bob@b.example/phone";
    let mut scenario = room(MODERATED, &[]);
    administers(&mut scenario, A, "set", "<item jid='bob@b.example' affiliation='member'/>");
    super::entered(&mut scenario, &[(B, "bob"), (C, "carol")]);
    administers(
        &mut scenario,
        A,
        "set",
        "<item nick='bob' role='visitor'/><item nick='carol' role='participant'/>",
    );
    scenario.come_online(&[phone]);
    scenario.sends(phone, &join("rob"));
    assert!(!speaks(&mut scenario, phone));
    for is_restart in [false, true] {
        leaves(&mut scenario, B, "bob");
        leaves(&mut scenario, C, "carol");
        if is_restart {
            scenario.restarts();
            scenario.come_online(&[A, B, C]);
            scenario.sends(A, &join("ann"));
        }
        scenario.sends(B, &join("bob"));
        scenario.sends(C, &join("carol"));
        assert!(!speaks(&mut scenario, B) && speaks(&mut scenario, C), "restart: {is_restart}");
    }
    // 5.1.3: a change of affiliation resets the decision.
    leaves(&mut scenario, C, "carol");
    for affiliation in ["outcast", "none"] {
        let item = format!("<item jid='carol@a.example' affiliation='{affiliation}'/>");
        administers(&mut scenario, A, "set", &item);
    }
    scenario.sends(C, &join("carol"));
    assert!(!speaks(&mut scenario, C));
    // A new account with the same name does not inherit the decision either.
    administers(&mut scenario, A, "set", "<item nick='carol' role='participant'/>");
    scenario.command("carol@a.example", stentor_engine::EntityCommand::RemoveAccount);
    scenario.account("carol@a.example");
    scenario.come_online(&[C]);
    scenario.sends(C, &join("carol"));
    assert!(!speaks(&mut scenario, C));
}

/// Members have voice, and in an open room everybody can register as a member.
#[test]
fn registration_does_not_restore_voice() {
    let mut scenario = room(&[], &[(B, "bob"), (C, "carol")]);
    administers(&mut scenario, A, "set", "<item jid='carol@a.example' affiliation='member'/>");
    administers(
        &mut scenario,
        A,
        "set",
        "<item nick='bob' role='visitor'/><item nick='carol' role='visitor'/>",
    );
    let field = |nick| format!("<field var='muc#register_roomnick'><value>{nick}</value></field>");
    for (client, nick) in [(B, "bob"), (C, "carol")] {
        let form = format!("<x xmlns='jabber:x:data' type='submit'>{}</x>", field(nick));
        for content in [form.as_str(), "<remove/>", &form] {
            let query = format!("<query xmlns='jabber:iq:register'>{content}</query>");
            scenario.sends(client, &format!("<iq type='set' id='q' to='{R}'>{query}</iq>"));
            assert!(!speaks(&mut scenario, client), "{nick}: {content}");
        }
    }
}

/// In an unmoderated room, everybody may speak. That includes the visitors who are already in it.
#[test]
fn visitors_speak_when_the_room_is_no_longer_moderated() {
    let mut scenario = room(MODERATED, &[(B, "bob"), (C, "carol")]);
    administers(&mut scenario, A, "set", "<item jid='bob@b.example' affiliation='member'/>");
    administers(&mut scenario, A, "set", "<item nick='bob' role='visitor'/>");
    assert!(!speaks(&mut scenario, B) && !speaks(&mut scenario, C));
    configures(&mut scenario, A, &[("moderatedroom", "0")]);
    let got = scenario.take(C).concat();
    assert!(got.contains("/carol'") && got.contains("role='participant'"), "{got}");
    assert!(speaks(&mut scenario, B) && speaks(&mut scenario, C));
    // A moderator can still revoke the voice of one person.
    administers(&mut scenario, A, "set", "<item nick='carol' role='visitor'/>");
    leaves(&mut scenario, C, "carol");
    scenario.sends(C, &join("carol"));
    assert!(!speaks(&mut scenario, C));
}

/// 8.4: the error has the items that are not allowed.
#[test]
fn an_owner_keeps_voice() {
    let mut scenario = room(MODERATED, &[(B, "bob"), (C, "carol")]);
    administers(&mut scenario, A, "set", "<item jid='bob@b.example' affiliation='admin'/>");
    scenario.clear();
    administers(
        &mut scenario,
        B,
        "set",
        "<item nick='carol' role='participant'/><item nick='ann' role='visitor'/>",
    );
    let query =
        "<query xmlns='http://jabber.org/protocol/muc#admin'><item nick='ann' role='visitor'/></query>";
    scenario.assert_received(B, &[&format!("{}{query}</iq>", refused(B, "not-allowed"))]);
    scenario.assert_received(C, &[]);
}
