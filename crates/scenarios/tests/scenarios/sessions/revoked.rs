//! Logins and sessions whose access has ended without their knowledge.

use stentor_engine::{CommandReply, EntityCommand, EntityEvent};
use stentor_scenarios::{Scenario, key};
use stentor_xmpp::Stanza;

const ALICE: &str = "alice@a.example";
const PHONE: &str = "alice@a.example/phone";
const LAPTOP: &str = "alice@a.example/laptop";

/// Sends a request about the account's access, and returns the response.
fn request(scenario: &mut Scenario, name: &str, attributes: &str) -> String {
    let xml = format!("<iq type='set' id='o'><{name} xmlns='urn:stentor:clients:1' {attributes}/></iq>");
    match scenario.command(ALICE, EntityCommand::Request(Stanza::parse(&xml).unwrap())) {
        CommandReply::Response(response) => String::from_utf8(response.to_bytes().to_vec()).unwrap(),
        other => panic!("{other:?}"),
    }
}

fn resources(scenario: &mut Scenario) -> Vec<String> {
    match scenario.command(ALICE, EntityCommand::ListSessions) {
        CommandReply::Sessions(sessions) => {
            sessions.iter().map(|session| session.jid.resource().to_owned()).collect()
        }
        other => panic!("{other:?}"),
    }
}

/// The account's member dies after the write, so the sessions do not learn of their end.
#[test]
fn revoked_session_cannot_attach_after_a_takeover() {
    type Revoke = fn(&mut Scenario);
    let cases: [(&str, Revoke, &[&str]); 4] = [
        (
            "new password",
            |scenario| {
                scenario.command(ALICE, EntityCommand::SetCredentials("{}".into(), Some("laptop".into())));
            },
            &["laptop"],
        ),
        (
            "removed device",
            |scenario| {
                request(scenario, "login", "id='1' resource='phone'");
                request(scenario, "remove", "id='1'");
            },
            &["laptop"],
        ),
        (
            "enabled again",
            |scenario| {
                request(scenario, "disable", "");
                request(scenario, "enable", "");
            },
            &[],
        ),
        (
            "new account",
            |scenario| {
                scenario.command(ALICE, EntityCommand::RemoveAccount);
                scenario.account(ALICE);
            },
            &[],
        ),
    ];
    for (case, revoke, expected) in cases {
        let mut scenario = Scenario::clustered(&[PHONE, LAPTOP]);
        let handovers = [PHONE, LAPTOP].map(|client| scenario.would_attach(client));
        revoke(&mut scenario);
        scenario.moves(ALICE);
        for (session, attach) in handovers {
            scenario.dispatch(key(ALICE), EntityEvent::Session(session, attach));
        }
        scenario.gathered(ALICE);
        assert_eq!(resources(&mut scenario), expected, "{case}");
    }
}

#[test]
fn session_from_after_a_revocation_survives_a_takeover() {
    let mut scenario = Scenario::clustered(&[PHONE]);
    scenario.command(ALICE, EntityCommand::SetCredentials("{}".into(), None));
    scenario.connects(PHONE);
    scenario.moves(ALICE);
    scenario.attaches(PHONE);
    scenario.gathered(ALICE);
    assert_eq!(resources(&mut scenario), ["phone"]);
}

/// The device is removed after its session has checked the token, and before the login is recorded.
#[test]
fn revoked_token_earns_no_new_one() {
    const NEW_TOKEN: &str = "mechanism='HT-SHA-256-NONE' credential='c' token=";
    let mut scenario = Scenario::new();
    scenario.account(ALICE);
    request(&mut scenario, "login", &format!("id='1' {NEW_TOKEN}'first'"));
    let renewal = format!("id='1' used='first' {NEW_TOKEN}'second'");
    assert!(request(&mut scenario, "login", &renewal).contains(" ends="));
    request(&mut scenario, "remove", "id='1'");
    assert!(request(&mut scenario, "login", &renewal).contains("<not-authorized"));
    assert!(!request(&mut scenario, "clients", "").contains("id='1'"));
}
