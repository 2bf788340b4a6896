//! The removal of an account loses no message.

use std::assert_matches;
use stentor_engine::{Collection, CommandReply, EntityCommand};
use stentor_entity_core::DomainState;
use stentor_entity_core::account_model::SUSPENDED;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::{DisableAccount, EnableIfAllowed, SetRole, SuspendAccount};
use stentor_scenarios::{SENDERS_RETENTION_SECONDS, Scenario};

const A: &str = "alice@a.example/x";
const B: &str = "bob@a.example/x";
const REMOVE: &str = "<iq type='set' id='1'><query xmlns='jabber:iq:register'><remove/></query></iq>";

fn chat(to: &str, id: &str) -> String {
    format!("<message to='{to}' type='chat' id='{id}'><body>hello</body></message>")
}

/// The messages that a client has received.
fn messages(scenario: &mut Scenario, client: &str) -> Vec<String> {
    scenario.take(client).into_iter().filter(|stanza| stanza.starts_with("<message")).collect()
}

fn assert_refused(got: &[String], ids: &[&str]) {
    assert_eq!(got.len(), ids.len(), "{got:?}");
    for (error, id) in got.iter().zip(ids) {
        assert!(error.contains(&format!("id='{id}'")) && error.contains("<service-unavailable"), "{error}");
    }
}

#[test]
fn senders_of_offline_messages_get_one_error() {
    let mut scenario = Scenario::online(&[B]);
    scenario.account("alice@a.example");
    scenario.sends(B, &chat("alice@a.example", "m1"));
    scenario.sends(B, &chat("alice@a.example", "m2"));
    scenario.advance_time(60);
    // The process dies before the errors have arrived.
    scenario.loses_forwards = true;
    assert_eq!(scenario.command("alice@a.example", EntityCommand::RemoveAccount), CommandReply::Done);
    scenario.loses_forwards = false;
    scenario.restarts();
    scenario.wakes_all();
    scenario.connects(B);
    scenario.sends(B, "<presence/>");
    scenario.advance_time(10);
    assert_refused(&messages(&mut scenario, B), &["m1", "m2"]);
    scenario.advance_time(SENDERS_RETENTION_SECONDS);
    assert_eq!(scenario.rows("alice@a.example"), 0);
}

/// Alice's client gets a message of Bob. Then her account is removed, before his log shows that it has arrived.
fn removed_after_a_message() -> Scenario {
    let mut scenario = Scenario::online(&[A, B]);
    scenario.sends(B, &chat("alice@a.example", "m1"));
    assert_eq!(messages(&mut scenario, A).len(), 1);
    scenario.closes(A);
    assert_eq!(scenario.command("alice@a.example", EntityCommand::RemoveAccount), CommandReply::Done);
    scenario
}

#[test]
fn retransmitted_message_does_not_reach_the_next_account() {
    let mut scenario = removed_after_a_message();
    scenario.restarts();
    scenario.come_online(&[A]);
    scenario.wakes_all();
    assert_eq!(messages(&mut scenario, A), [""; 0]);
    scenario.come_online(&[B]);
    scenario.sends(B, &chat("alice@a.example", "m2"));
    assert_eq!(messages(&mut scenario, A).len(), 1);
    assert_eq!(scenario.records("alice@a.example", SUSPENDED), 0);
}

#[test]
fn records_of_senders_expire_only_while_the_server_runs() {
    let mut scenario = removed_after_a_message();
    scenario.restarts();
    scenario.advance_time(86_400);
    assert_eq!(scenario.records("alice@a.example", SUSPENDED), 1, "the next process loads the entity");
    scenario.command("alice@a.example", EntityCommand::Flush);
    scenario.advance_time(SENDERS_RETENTION_SECONDS - 1);
    assert_eq!(scenario.records("alice@a.example", Collection("seen")), 1);
    scenario.advance_time(1);
    assert_eq!(scenario.rows("alice@a.example"), 0);
}

#[test]
fn removal_by_client_bounces_offline_messages() {
    let mut scenario = Scenario::online(&[B]);
    scenario.account("alice@a.example");
    scenario.sends(B, &chat("alice@a.example", "m1"));
    scenario.connects(A);
    scenario.clear();
    scenario.sends(A, REMOVE);
    scenario
        .assert_received(A, &["<iq to='alice@a.example/x' type='result' id='1'/>", "end: not-authorized"]);
    assert_refused(&messages(&mut scenario, B), &["m1"]);
}

#[test]
fn outbox_of_a_removed_account_is_still_sent() {
    let mut scenario = Scenario::archiving();
    scenario.come_online(&[A, B]);
    scenario.loses_forwards = true;
    scenario.sends(A, &chat("bob@a.example", "goodbye"));
    scenario.sends(A, &chat("nobody@a.example", "refused"));
    scenario.sends(A, REMOVE);
    scenario.loses_forwards = false;
    scenario.advance_time(20);
    let got = messages(&mut scenario, B);
    assert_matches!(&got[..], [one] if one.contains("id='goodbye'"));
    assert_eq!(
        scenario.rows("alice@a.example"),
        0,
        "the next owner of the name finds no archive and no error"
    );
}

#[test]
fn client_cannot_remove_an_account_with_a_role_or_against_the_settings() {
    const READER: &str = r#"{"v":1,"role":"read","domain":null,"since":0}"#;
    for (users_may_delete, role, expected) in [(false, "", "Only an administrator"), (true, READER, "role")] {
        let mut scenario = Scenario::new();
        scenario.changes_profile(|profile| profile.users_delete_account = users_may_delete);
        scenario.come_online(&[A]);
        let set_role = SetRole { record: role.to_owned() };
        scenario.command("alice@a.example", EntityCommand::Request(set_role.to_iq()));
        scenario.sends(A, REMOVE);
        let response = scenario.take(A).concat();
        assert!(response.contains("<not-allowed") && response.contains(expected), "{response}");
        assert_ne!(scenario.command("alice@a.example", EntityCommand::Describe), CommandReply::NotFound);
    }
}

#[test]
fn client_removes_an_account_whose_role_has_ended() {
    use DomainState::{Closed, Open, Removed};
    const OF_CLUB: &str = r#"{"v":1,"role":"read","domain":"club.example","since":1}"#;
    const EXPIRED: &str = r#"{"v":1,"role":"read","domain":null,"since":1,"expires":2}"#;
    for (role, states_of_club, has_ended) in [
        (OF_CLUB, &[Open, Closed][..], false),
        (OF_CLUB, &[Open, Removed], true),
        (OF_CLUB, &[Open, Removed, Open], true),
        (EXPIRED, &[], true),
    ] {
        let mut scenario = Scenario::new();
        scenario.changes_profile(|profile| profile.users_delete_account = true);
        scenario.come_online(&[A]);
        let set_role = SetRole { record: role.to_owned() };
        scenario.command("alice@a.example", EntityCommand::Request(set_role.to_iq()));
        for state in states_of_club {
            scenario.stores_domain("club.example", *state);
        }
        scenario.sends(A, REMOVE);
        let is_removed =
            scenario.command("alice@a.example", EntityCommand::Describe) == CommandReply::NotFound;
        assert_eq!(is_removed, has_ended, "{role} {states_of_club:?}");
    }
}

#[test]
fn moderator_does_not_enable_a_suspended_account() {
    let mut scenario = Scenario::new();
    scenario.account("alice@a.example");
    let mut is_refused = |request| {
        let reply = scenario.command("alice@a.example", EntityCommand::Request(request));
        matches!(reply, CommandReply::Response(response) if response.is_error())
    };
    assert!(!is_refused(DisableAccount { reason: None, cause: None }.to_iq()));
    assert!(!is_refused(EnableIfAllowed { only_leaver: false, only_ban: false }.to_iq()));
    assert!(!is_refused(SuspendAccount { reason: None }.to_iq()));
    assert!(is_refused(EnableIfAllowed { only_leaver: false, only_ban: false }.to_iq()));
}
