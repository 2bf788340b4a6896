//! Messages that arrive while a client logs in, and concurrent logins.

use stentor_engine::{ClusterMemberId, EntityCommand, EntityEvent, FromSession, SessionKey};
use stentor_entity_core::UserLimits;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::BeginSession;
use stentor_scenarios::{Scenario, error, key};

const ALICE: &str = "alice@a.example/x";
const BOB: &str = "bob@b.example/x";

fn writes(scenario: &mut Scenario, to: &str, id: &str) {
    scenario.sends(BOB, &format!("<message to='{to}' type='chat' id='{id}'><body>b</body></message>"));
}

/// The ids of the messages that the client got.
fn got(scenario: &mut Scenario, client: &str) -> Vec<String> {
    let messages = scenario.take(client).into_iter().filter(|stanza| stanza.starts_with("<message "));
    messages.filter_map(|stanza| Some(stanza.split_once(" id='")?.1.split_once('\'')?.0.to_owned())).collect()
}

#[test]
fn message_to_a_silent_client_waits_for_the_next_login() {
    for resumable in [true, false] {
        let mut scenario = Scenario::online(&[BOB]);
        scenario.account("alice@a.example");
        scenario.connects(ALICE);
        writes(&mut scenario, ALICE, "m");
        assert_eq!(got(&mut scenario, ALICE), Vec::<String>::new(), "it has shown no life");
        if resumable {
            scenario.loses_connection(ALICE)
        } else {
            scenario.closes(ALICE)
        }
        scenario.connects(ALICE);
        scenario.sends(ALICE, "<presence/>");
        assert_eq!(got(&mut scenario, ALICE), ["m"]);
        scenario.assert_received(BOB, &[]);
    }
}

/// RFC 6121 8.5.3.1.
#[test]
fn client_that_only_listens_gets_its_messages() {
    let mut scenario = Scenario::online(&[BOB]);
    scenario.account("alice@a.example");
    writes(&mut scenario, "alice@a.example", "stored");
    scenario.connects(ALICE);
    writes(&mut scenario, ALICE, "m");
    scenario.advance_time(3);
    assert_eq!(got(&mut scenario, ALICE), ["m"]);
    writes(&mut scenario, ALICE, "n");
    assert_eq!(got(&mut scenario, ALICE), ["n"]);
}

/// Alice has bound her resource and is silent. More messages wait for her than she may get without showing that she reads.
fn silent_with_backlog() -> (Scenario, Vec<String>) {
    let limits = UserLimits { offline_messages_max: 8, online_messages_max: 8, ..UserLimits::default() };
    let mut scenario = Scenario::with_limits(limits);
    scenario.come_online(&[BOB]);
    scenario.account("alice@a.example");
    scenario.connects(ALICE);
    let ids: Vec<String> = (0..8).map(|id| id.to_string()).collect();
    for id in &ids {
        writes(&mut scenario, ALICE, id);
    }
    scenario.advance_time(3);
    (scenario, ids)
}

#[test]
fn silent_connection_loses_no_message_of_a_full_inbox() {
    let (mut scenario, ids) = silent_with_backlog();
    scenario.loses_connection(ALICE);
    scenario.clear();
    scenario.connects(ALICE);
    scenario.sends(ALICE, "<presence/>");
    assert_eq!(got(&mut scenario, ALICE), ids);
}

#[test]
fn client_that_only_listens_gets_a_full_inbox_after_it_answers_a_ping() {
    type Answer = fn(&mut Scenario, &str);
    let answers: [Answer; 3] = [
        |scenario, id| scenario.sends(ALICE, &format!("<iq type='result' id='{id}' to='a.example'/>")),
        |scenario, id| {
            let error = "<error type='cancel'><service-unavailable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error>";
            scenario.sends(ALICE, &format!("<iq type='error' id='{id}' to='a.example'>{error}</iq>"));
        },
        |scenario, _| scenario.enables_sm(ALICE, true),
    ];
    for answer in answers {
        let (mut scenario, ids) = silent_with_backlog();
        let first = scenario.take(ALICE);
        let [_, _, _, _, ping] = &*first else { panic!("{first:?}") };
        assert!(ping.contains("urn:xmpp:ping"), "{ping}");
        answer(&mut scenario, ping.split_once(" id='").unwrap().1.split_once('\'').unwrap().0);
        assert_eq!(got(&mut scenario, ALICE), ids[4..]);
    }
}

/// The client is silent because its connection hangs. Its `<enable/>` may still arrive after it has given up.
#[test]
fn silent_connection_loses_no_message() {
    type End = fn(&mut Scenario);
    let ends: [(End, &[&str]); 4] = [
        (|scenario| scenario.loses_connection(ALICE), &["m"]),
        (
            |scenario| {
                scenario.enables_sm(ALICE, false);
                scenario.sends(ALICE, "<presence/>");
                scenario.loses_connection(ALICE);
            },
            &["m"],
        ),
        (|scenario| scenario.closes(ALICE), &[]),
        (
            |scenario| {
                scenario.sends(ALICE, "<presence/>");
                scenario.loses_connection(ALICE);
            },
            &[],
        ),
    ];
    for (case, (end, again)) in ends.into_iter().enumerate() {
        let mut scenario = Scenario::online(&[BOB]);
        scenario.account("alice@a.example");
        scenario.connects(ALICE);
        writes(&mut scenario, ALICE, "m");
        scenario.advance_time(3);
        assert_eq!(got(&mut scenario, ALICE), ["m"]);
        end(&mut scenario);
        scenario.connects(ALICE);
        scenario.sends(ALICE, "<presence/>");
        assert_eq!(got(&mut scenario, ALICE), again, "case {case}");
    }
}

/// A session cannot tell whether a silent client reads. So the account's next owner keeps the messages too, and does
/// not send them twice on the stream.
#[test]
fn silent_connection_loses_no_message_when_its_account_moves() {
    type Step = fn(&mut Scenario);
    let nothing: Step = |_| {};
    let enable: Step = |scenario| scenario.enables_sm(ALICE, true);
    let presence: Step = |scenario| scenario.sends(ALICE, "<presence/>");
    let acknowledge: Step = |scenario| scenario.acks(ALICE, 0);
    let cases: [(&str, Step, Step, &[&str]); 6] = [
        ("stays silent", nothing, nothing, &["m"]),
        ("enables stream management before the move", enable, nothing, &["m"]),
        ("enables stream management after the move", nothing, enable, &["m"]),
        ("sends a stanza before the move", presence, nothing, &[]),
        ("sends a stanza after the move", nothing, presence, &[]),
        ("acknowledges after the move", enable, acknowledge, &[]),
    ];
    let changes: [Step; 2] = [|scenario| scenario.hands_over(ALICE), |scenario| scenario.moves(ALICE)];
    for (case, before, after, again) in cases {
        for change_owner in changes {
            let mut scenario = Scenario::clustered(&[BOB]);
            scenario.account("alice@a.example");
            scenario.connects(ALICE);
            writes(&mut scenario, ALICE, "m");
            scenario.advance_time(3);
            before(&mut scenario);
            change_owner(&mut scenario);
            scenario.attaches(ALICE);
            scenario.gathered(ALICE);
            scenario.advance_time(3);
            after(&mut scenario);
            assert_eq!(got(&mut scenario, ALICE), ["m"], "{case}");

            scenario.loses_connection(ALICE);
            scenario.connects(ALICE);
            scenario.sends(ALICE, "<presence/>");
            assert_eq!(got(&mut scenario, ALICE), again, "{case}");
        }
    }
}

/// The login is so slow that a message precedes `<enabled/>`. The stream then has no session when its user is replaced.
#[test]
fn message_before_stream_management_is_not_repeated_on_resumption() {
    for is_clustered in [true, false] {
        for resumes in [true, false] {
            let mut scenario =
                if is_clustered { Scenario::clustered(&[BOB]) } else { Scenario::online(&[BOB]) };
            scenario.account("alice@a.example");
            scenario.connects(ALICE);
            writes(&mut scenario, ALICE, "m");
            scenario.advance_time(3);
            assert_eq!(got(&mut scenario, ALICE), ["m"]);
            scenario.enables_sm(ALICE, true);
            scenario.loses_connection(ALICE);
            scenario.advance_time(1);
            if is_clustered {
                scenario.hands_over(ALICE);
                scenario.gathered(ALICE);
            } else {
                scenario.restarts_as_planned();
            }
            if resumes {
                scenario.resumes(ALICE, 0);
            } else {
                scenario.connects(ALICE);
            }
            scenario.sends(ALICE, "<presence/>");
            assert_eq!(got(&mut scenario, ALICE).len(), usize::from(!resumes), "{is_clustered} {resumes}");
        }
    }
}

/// With Bind 2, a client gets carbon copies before it has sent anything. They include those of offline messages.
#[test]
fn carbon_copy_to_a_silent_connection_loses_no_message_when_its_account_moves() {
    let mut scenario = Scenario::clustered(&[BOB]);
    scenario.account("alice@a.example");
    scenario.connects(ALICE);
    let begin = BeginSession { resource: "x".into(), wants_carbons: true };
    scenario.command("alice@a.example", EntityCommand::Request(begin.to_iq()));
    writes(&mut scenario, "alice@a.example", "m");
    scenario.advance_time(3);
    assert_eq!(got(&mut scenario, ALICE), ["m"], "the copy");

    scenario.moves(ALICE);
    scenario.attaches(ALICE);
    scenario.gathered(ALICE);
    scenario.loses_connection(ALICE);
    scenario.connects(ALICE);
    scenario.sends(ALICE, "<presence/>");
    assert_eq!(got(&mut scenario, ALICE), ["m"]);
}

#[test]
fn message_that_another_client_got_stays_delivered_when_the_account_moves() {
    const LAPTOP: &str = "alice@a.example/laptop";
    let mut scenario = Scenario::clustered(&[LAPTOP, BOB]);
    scenario.connects(ALICE);
    scenario.enables_sm(ALICE, true);
    scenario.sends(ALICE, "<presence/>");
    writes(&mut scenario, "alice@a.example", "m");
    assert_eq!(got(&mut scenario, LAPTOP), ["m"]);
    scenario.closes(LAPTOP);
    scenario.loses_connection(ALICE);
    scenario.resumes(ALICE, 0);
    scenario.moves(ALICE);
    scenario.attaches(ALICE);
    scenario.gathered(ALICE);
    scenario.connects(LAPTOP);
    scenario.sends(LAPTOP, "<presence/>");
    assert!(got(&mut scenario, LAPTOP).is_empty());
}

#[test]
fn message_waits_until_the_client_sends_something() {
    let mut scenario = Scenario::online(&[BOB]);
    scenario.account("alice@a.example");
    scenario.connects(ALICE);
    writes(&mut scenario, ALICE, "m");
    scenario.enables_sm(ALICE, true);
    writes(&mut scenario, ALICE, "n");
    assert_eq!(got(&mut scenario, ALICE), ["m", "n"]);
}

/// A message to the full address does not overtake stored messages. A client that never sends presence still gets it.
#[test]
fn stored_messages_come_before_those_to_the_full_address() {
    for is_available in [true, false] {
        let mut scenario = Scenario::online(&[BOB]);
        scenario.account("alice@a.example");
        writes(&mut scenario, "alice@a.example", "stored");
        scenario.connects(ALICE);
        scenario.enables_sm(ALICE, true);
        writes(&mut scenario, ALICE, "named");
        assert_eq!(got(&mut scenario, ALICE), Vec::<String>::new());
        if is_available {
            scenario.sends(ALICE, "<presence/>");
            assert_eq!(got(&mut scenario, ALICE), ["stored", "named"]);
        } else {
            scenario.advance_time(3);
            assert_eq!(got(&mut scenario, ALICE), ["named"]);
        }
    }
}

#[test]
fn aborted_login_does_not_take_over_the_resource() {
    let mut scenario = Scenario::online(&[ALICE]);
    let gone = SessionKey { member: ClusterMemberId(1), arbiter: 0, serial: 9_999 };
    let bind = FromSession::Bind { resource: "x".into(), peer: None };
    scenario.dispatch(key(ALICE), EntityEvent::Session(gone, bind));
    scenario.dispatch(key(ALICE), EntityEvent::Session(gone, FromSession::Aborted));
    scenario.assert_received(ALICE, &[]);
    // A client that is connected does take the resource (RFC 6120 7.7.2.2).
    scenario.sends(ALICE, "<iq type='get' id='1'><ping xmlns='urn:xmpp:ping'/></iq>");
    scenario.assert_received(ALICE, &["<iq to='alice@a.example/x' type='result' id='1'/>"]);
}

#[test]
fn login_evicts_disconnected_sessions_at_the_resource_limit() {
    let mut scenario = Scenario::with_limits(UserLimits { resources_max: 3, ..UserLimits::default() });
    scenario.account("alice@a.example");
    for number in 0..5 {
        let client = format!("alice@a.example/{number}");
        scenario.connects(&client);
        scenario.enables_sm(&client, true);
        scenario.loses_connection(&client);
        scenario.assert_received(&client, &[]);
        scenario.advance_time(1);
    }
    // The three latest streams can be resumed.
    scenario.resumes("alice@a.example/2", 0);
    scenario.assert_received("alice@a.example/2", &["resumed, handled 0, acknowledged 0"]);
    scenario.resumes("alice@a.example/1", 0);
    scenario.assert_received("alice@a.example/1", &["not resumed, handled 0"]);
    for client in ["alice@a.example/3", "alice@a.example/4"] {
        scenario.resumes(client, 0);
        scenario.take(client);
    }
    scenario.connects("alice@a.example/5");
    scenario.assert_received("alice@a.example/5", &["no resource: resource-constraint"]);
}

/// A client sends a message again, because it has not seen the error yet. It gets one error.
#[test]
fn retransmitted_rejected_message_gets_one_error() {
    const MESSAGE: &str = "<message to='nobody@b.example' type='chat' id='m'><body>b</body>\
                           <origin-id xmlns='urn:xmpp:sid:0' id='o'/></message>";
    let refusal = |to: &str| {
        let head = format!("<message to='{to}' from='nobody@b.example' type='error' id='m'>");
        error(&head, "cancel", "service-unavailable")
    };
    let mut scenario = Scenario::new();
    scenario.account("alice@a.example");
    scenario.connects(ALICE);
    scenario.enables_sm(ALICE, true);
    scenario.sends(ALICE, MESSAGE);
    assert_eq!(scenario.take(ALICE).len(), 1);
    scenario.loses_connection(ALICE);
    let retransmit = |scenario: &mut Scenario| {
        scenario.connects("alice@a.example/y");
        scenario.sends("alice@a.example/y", MESSAGE);
        scenario.assert_received("alice@a.example/y", &[]);
        scenario.closes("alice@a.example/y");
    };
    retransmit(&mut scenario);
    scenario.restarts();
    retransmit(&mut scenario);
    scenario.connects(ALICE);
    scenario.sends(ALICE, "<presence/>");
    let delayed = refusal(ALICE).replace("</message>", "<delay …");
    scenario.assert_received(ALICE, &["<presence to='alice@a.example' from='alice@a.example/x'/>", &delayed]);
    // The client has seen the error, and sends the message once more.
    scenario.sends(ALICE, MESSAGE);
    scenario.assert_received(ALICE, &[&refusal(ALICE)]);
}

#[test]
fn error_goes_to_the_sending_client_only() {
    const OTHER: &str = "alice@a.example/y";
    let mut scenario = Scenario::online(&[ALICE, OTHER]);
    scenario.sends(ALICE, "<message to='nobody@b.example' id='m'><body>b</body></message>");
    assert_eq!(got(&mut scenario, ALICE), ["m"]);
    scenario.closes(ALICE);
    assert_eq!(got(&mut scenario, OTHER), Vec::<String>::new());
}

#[test]
fn unstorable_message_to_offline_user_is_refused() {
    let mut scenario = Scenario::online(&[BOB]);
    scenario.account("alice@a.example");
    let message =
        "<message to='alice@a.example' id='m'><body>b</body><no-store xmlns='urn:xmpp:hints'/></message>";
    scenario.sends(BOB, message);
    let head = "<message to='bob@b.example/x' from='alice@a.example' type='error' id='m'>";
    scenario.assert_received(BOB, &[&error(head, "cancel", "service-unavailable")]);
}
