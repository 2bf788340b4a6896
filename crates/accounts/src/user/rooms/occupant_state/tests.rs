//! Each pair of state and input. A row has the outcomes for `Joining`, `Cancelling`, `Joined`, `Rejoining` and `Leaving`:
//! the next state if it is another one, and the actions.

use super::NamedSession::{Current, Earlier, OfPreviousOwner};
use super::*;
use crate::user::rooms::OccupantRecords;
use std::collections::BTreeSet;
use stentor_engine::{ResourceProperties, RoomCursors};

const ROOM: &str = "hall@rooms.a";
const JOIN: &str = "<x xmlns='http://jabber.org/protocol/muc'/>";
const PROGRESS: OccupantProgress = OccupantProgress { awaits_history: true, presence_position: Some(7) };
const WELCOME: OccupantWelcome<'_> = OccupantWelcome {
    session_id: 1,
    position: "p",
    has_history: true,
    continues: false,
    presence_position: Some(9),
};

fn to_room(nick: &str, content: &str) -> Stanza {
    Stanza::parse(&format!("<presence from='b@a/x' to='{ROOM}/{nick}' id='j'>{content}</presence>")).unwrap()
}

fn from_room(nick: &str, attributes: &str, content: &str) -> Stanza {
    Stanza::parse(&format!("<presence from='{ROOM}/{nick}' to='b@a/x' {attributes}>{content}</presence>"))
        .unwrap()
}

fn with_code(code: u16) -> String {
    format!("<x xmlns='http://jabber.org/protocol/muc#user'><status code='{code}'/></x>")
}

fn error(kind: &str, condition: &str, id: &str, content: &str) -> Stanza {
    let error =
        format!("<error type='{kind}'><{condition} xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error>");
    from_room("bob", &format!("type='error' id='{id}'"), &format!("{error}{content}"))
}

fn records() -> [OccupantRecord; 5] {
    let request = || Box::new(to_room("bob", JOIN));
    let address = Jid::parse(&format!("{ROOM}/bob")).unwrap();
    [Joining(request()), Cancelling, Joined(PROGRESS), Rejoining(request(), PROGRESS), Leaving(PROGRESS)]
        .map(|state| OccupantRecord { address: address.clone(), state })
}

/// The name of an enum's variant.
fn name(value: &impl std::fmt::Debug) -> String {
    format!("{value:?}").chars().take_while(char::is_ascii_alphabetic).collect()
}

/// The records after an input.
fn after(input: OccupantInput<'_>) -> [OccupantRecord; 5] {
    records().map(|mut record| {
        record.apply(input);
        record
    })
}

#[track_caller]
fn check(input: OccupantInput<'_>, expected: [&str; 5]) {
    let outcomes = records().map(|mut record| {
        let before = name(&record.state);
        let mut words: Vec<String> = record.apply(input).iter().map(name).collect();
        if name(&record.state) != before {
            words.insert(0, format!("{}:", name(&record.state)));
        }
        words.join(" ")
    });
    assert_eq!(outcomes, expected);
}

fn nicks(records: &[OccupantRecord; 5]) -> [&str; 5] {
    records.each_ref().map(|record| record.address.resource().unwrap())
}

#[test]
fn join_begins_a_session_and_keeps_the_messages_of_an_earlier_one() {
    let request = to_room("new", JOIN);
    let begin = "BeginSession AwaitResponse";
    let [joining, rejoining] = ["Joining", "Rejoining"].map(|state| format!("{state}: {begin}"));
    check(OccupantInput::Join(&request), [begin, &joining, &rejoining, begin, &rejoining]);
    let records = after(OccupantInput::Join(&request));
    assert!(records.iter().all(|record| record.state.request() == Some(&request)));
    assert_eq!(nicks(&records), ["bob", "new", "bob", "bob", "new"]);
}

#[test]
fn presence_updates_a_pending_request() {
    let away = to_room("new", "<show>away</show>");
    check(OccupantInput::Presence(&away), ["", "", "", "", "Joined:"]);
    let records = after(OccupantInput::Presence(&away));
    let updated = to_room("new", &format!("<show>away</show>{JOIN}"));
    let requests = records.each_ref().map(|record| record.state.request());
    assert_eq!(requests, [Some(&updated), None, None, Some(&updated), None]);
    assert_eq!(nicks(&records), ["bob", "bob", "bob", "bob", "new"]);
}

#[test]
fn leave_awaits_its_response() {
    let leaving = "Leaving: AwaitResponse";
    check(
        OccupantInput::Leave,
        ["Cancelling: AwaitResponse", "AwaitResponse", leaving, leaving, "AwaitResponse"],
    );
}

#[test]
fn welcome_of_the_current_session_admits() {
    let presence = from_room("new", "id='j'", "");
    let input = OccupantInput::Welcome(&presence, Current, WELCOME);
    let admitted = "Joined: SetPosition Admitted Deliver";
    let renamed = "SetPosition Admitted Deliver";
    check(input, [admitted, "Leaving: SetPosition Deliver", renamed, admitted, "SetPosition Deliver"]);
    let records = after(input);
    assert_eq!(nicks(&records), ["new", "bob", "new", "new", "bob"]);
    let progress = OccupantProgress { awaits_history: true, presence_position: Some(9) };
    assert!(records.iter().all(|record| record.state.progress() == Some(progress)));
}

#[test]
fn welcome_that_continues_keeps_a_position() {
    let presence = from_room("bob", "id='j'", "");
    check(
        OccupantInput::Welcome(&presence, Current, OccupantWelcome { continues: true, ..WELCOME }),
        [
            "Joined: SetPosition Admitted Deliver",
            "Leaving: SetPosition Deliver",
            "Admitted Deliver",
            "Joined: Admitted Deliver",
            "Deliver",
        ],
    );
}

#[test]
fn welcome_of_a_new_room_is_reported() {
    let presence = from_room("bob", "id='j'", &with_code(201));
    let admitted = "SetPosition RoomCreated Admitted Deliver";
    let joined = format!("Joined: {admitted}");
    check(
        OccupantInput::Welcome(&presence, Current, WELCOME),
        [&joined, "Leaving: SetPosition Deliver", admitted, &joined, "SetPosition Deliver"],
    );
}

#[test]
fn welcome_of_another_session_gives_messages_unless_its_request_was_replayed() {
    let deliver = "SetPosition Deliver";
    let gives_messages =
        ["Rejoining: SetPosition Deliver", "Leaving: SetPosition Deliver", deliver, deliver, deliver];
    let same = from_room("bob", "id='j'", "");
    check(OccupantInput::Welcome(&same, Earlier, WELCOME), gives_messages);
    check(
        OccupantInput::Welcome(&same, OfPreviousOwner, WELCOME),
        ["", gives_messages[1], deliver, "", deliver],
    );
    for presence in [from_room("bob", "id='other'", ""), from_room("bob", "id='j'", &with_code(201))] {
        check(OccupantInput::Welcome(&presence, OfPreviousOwner, WELCOME), gives_messages);
    }
}

#[test]
fn refusal_ends_a_join_and_keeps_a_session_that_the_room_retains() {
    let error = &error("cancel", "conflict", "j", JOIN);
    let refusal = |session, retained| OccupantInput::Refusal { error, session, retained };
    check(refusal(Current, None), ["End Deliver", "Deliver", "Deliver", "End Deliver", "Deliver"]);
    check(
        refusal(Current, Some(1)),
        ["End AwaitResponse Deliver", "Deliver", "Deliver", "Joined: RestoreSession Deliver", "Reply"],
    );
    check(refusal(Earlier, None), ["Deliver"; 5]);
    check(refusal(Earlier, Some(1)), ["Deliver", "Deliver", "Deliver", "Deliver", "Reply"]);
}

#[test]
fn refusal_that_looks_temporary_is_not_retried() {
    let error = &error("wait", "resource-constraint", "j", JOIN);
    check(
        OccupantInput::Refusal { error, session: Current, retained: None },
        ["End Reply", "Deliver", "Reply", "End Reply", "Deliver"],
    );
}

#[test]
fn own_unavailable_ends_only_its_session() {
    let exit = from_room("bob", "type='unavailable'", &with_code(110));
    let end = "Deliver End";
    check(OccupantInput::SelfPresence(&exit, Current), ["", end, end, end, end]);
    check(
        OccupantInput::SelfPresence(&exit, Earlier),
        ["Deliver", end, "Deliver", "Joining: SetPosition Deliver", end],
    );
}

#[test]
fn own_presence_confirms_a_nickname() {
    let old = from_room("bob", "type='unavailable'", &with_code(303));
    let same = from_room("bob", "", "");
    let new = from_room("new", "", "");
    for presence in [&old, &same] {
        check(
            OccupantInput::SelfPresence(presence, Current),
            ["", "Deliver", "Deliver", "Deliver", "Deliver"],
        );
    }
    let input = OccupantInput::SelfPresence(&new, Current);
    check(input, ["", "Deliver", "Deliver", "Deliver", "Deliver"]);
    assert_eq!(nicks(&after(input)), ["bob", "bob", "new", "new", "bob"]);
    for presence in [&old, &new] {
        check(OccupantInput::SelfPresence(presence, Earlier), ["Deliver"; 5]);
        assert_eq!(after(OccupantInput::SelfPresence(presence, Earlier)), records());
    }
}

#[test]
fn probe_is_answered_unless_the_client_has_left() {
    check(
        OccupantInput::Probe(&from_room("bob", "type='probe'", "")),
        ["Send", "PassOn", "Send", "Send", "PassOn"],
    );
}

#[test]
fn temporary_bounce_is_retried_or_hidden() {
    let bounce = |error, allows_retry| OccupantInput::Bounce { error, allows_retry };
    let of_join = error("wait", "resource-constraint", "j", JOIN);
    let of_probe_response = error("wait", "resource-constraint", &format!("{PROBE_ID_PREFIX}1"), "");
    let of_presence = error("wait", "resource-constraint", "p", "");
    let (retry, end) = ("RetrySoon", "End PassOn");
    check(bounce(&of_join, true), [retry, retry, "", retry, retry]);
    check(bounce(&of_probe_response, true), [retry, retry, "", retry, retry]);
    check(bounce(&of_presence, true), [retry, retry, "PassOn", retry, retry]);
    check(bounce(&of_join, false), [end, end, "", "PassOn", end]);
}

#[test]
fn final_bounce_reaches_the_client() {
    let end = "End PassOn";
    for (content, while_leaving) in [(JOIN, "PassOn"), ("", end)] {
        let error = &error("modify", "jid-malformed", "j", content);
        check(
            OccupantInput::Bounce { error, allows_retry: false },
            [end, end, "PassOn", "PassOn", while_leaving],
        );
    }
}

#[test]
fn only_an_admitted_client_gets_messages_and_progresses() {
    check(OccupantInput::UnorderedMessage, ["", "", "PassOn", "PassOn", "PassOn"]);
    let subject = &Stanza::parse("<message type='groupchat'><subject/></message>").unwrap();
    let history_end = |is_join_response| OccupantInput::HistoryEnd { subject, is_join_response };
    check(history_end(true), ["", "", "Deliver HistoryReceived", "Deliver", "Deliver"]);
    check(history_end(false), ["", "", "Deliver", "Deliver", "Deliver"]);
    check(OccupantInput::PresencePosition(8), [""; 5]);
    for (input, progress) in [
        (history_end(true), OccupantProgress { awaits_history: false, ..PROGRESS }),
        (OccupantInput::PresencePosition(8), OccupantProgress { presence_position: Some(8), ..PROGRESS }),
    ] {
        let admitted = Some(progress);
        assert_eq!(
            after(input).map(|record| record.state.progress()),
            [None, None, admitted, admitted, admitted]
        );
    }
}

#[test]
fn last_page_completes_a_request_only_after_the_history() {
    for (is_last, awaits_history, has_all) in
        [(true, false, true), (true, true, false), (false, false, false)]
    {
        check(OccupantInput::Page { is_last }, ["", "", "PageReceived", "", ""]);
        let [.., mut record] = records();
        record.state = Joined(OccupantProgress { awaits_history, ..PROGRESS });
        assert_eq!(record.apply(OccupantInput::Page { is_last }), [Action::PageReceived { has_all }]);
    }
}

#[test]
fn unknown_session_is_retried_or_ended() {
    for (content, while_joined) in [(String::new(), ""), (with_code(333), "Deliver End")] {
        let response =
            Stanza::parse(&format!("<message from='{ROOM}' to='b@a/x'>{content}</message>")).unwrap();
        check(
            OccupantInput::NotJoined(&response),
            ["RetryJoin", "End", while_joined, "RetryJoin", "Deliver End"],
        );
    }
}

#[test]
fn room_that_cannot_be_loaded_fails_a_join() {
    let error = error("wait", "internal-server-error", "s", "");
    check(OccupantInput::SyncFailure(&error), ["End Reply", "", "", "End Reply", ""]);
}

#[test]
fn timeout_asks_for_what_the_client_awaits() {
    use OccupantQuery::{JoinStatus, LeaveStatus, MissedMessages};
    let queries = records().map(|record| record.state.due_query());
    assert_eq!(queries, [JoinStatus, LeaveStatus, MissedMessages, JoinStatus, LeaveStatus]);
}

/// Members of the previous release read and write these properties too.
#[test]
fn takeover_restores_each_state_from_the_properties_of_a_snapshot() {
    let admitted = format!("history {ROOM}=, room-presence {ROOM}=7");
    let enters = format!("enters {ROOM}={}", String::from_utf8_lossy(&to_room("bob", JOIN).to_bytes()));
    let leaves = format!("leaves {ROOM}={ROOM}/bob");
    let leaving = admitted.replace(", ", &format!(", {leaves}, "));
    let forms = [&enters, &leaves, &admitted, &format!("{enters}, {admitted}"), &leaving];
    for (record, form) in records().into_iter().zip(forms) {
        let mut cursors = RoomCursors::default();
        cursors.begin(ROOM, 1);
        cursors.set_last(ROOM, record.state.progress().map(|_| "p"));
        let directed = BTreeSet::from_iter((!record.state.has_left()).then(|| record.address.clone()));
        let mut records = OccupantRecords::default();
        records.add(record);
        let mut properties = ResourceProperties::default();
        records.store_in(&mut properties);
        let stored: Vec<String> = properties.iter().map(|(name, value)| format!("{name}={value}")).collect();
        assert_eq!(&stored.join(", "), form);
        assert_eq!(OccupantRecords::take_from(&mut properties, Some(&cursors), Some(&directed)), records);
        assert_eq!(properties, ResourceProperties::default());
    }
}
