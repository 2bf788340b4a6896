//! An account that stays offline until its inbox is full.

use std::assert_matches;
use stentor_scenarios::Scenario;

const JULIET: &str = "juliet@a.example/phone";
const ROMEO: &str = "romeo@b.example/x";
const NON_CONTACT: &str = "paris@b.example/x";
const MARKER: &str = "<displayed xmlns='urn:xmpp:chat-markers:0' id='1'/>";
const OFFLINE_MESSAGES_MAX: usize = 100;

/// The inbox of Juliet, who is Romeo's contact, is full of messages with this content.
fn full(mut scenario: Scenario, content: &str) -> Scenario {
    scenario.hosts_mut().limits.offline_messages_max = OFFLINE_MESSAGES_MAX;
    scenario.come_online(&[ROMEO, NON_CONTACT]);
    scenario.account("juliet@a.example");
    scenario.befriends("juliet@a.example", "romeo@b.example");
    for number in 0..OFFLINE_MESSAGES_MAX {
        assert!(is_accepted(&mut scenario, ROMEO, &format!("old{number}"), content));
    }
    scenario
}

fn is_accepted(scenario: &mut Scenario, from: &str, id: &str, content: &str) -> bool {
    scenario
        .sends(from, &format!("<message to='juliet@a.example' type='chat' id='{id}'>{content}</message>"));
    let errors = scenario.take(from);
    let limit = format!("at most {} messages", scenario.hosts().limits.offline_messages_max);
    assert!(errors.iter().all(|error| error.contains(&limit)), "{errors:?}");
    errors.is_empty()
}

/// The messages that Juliet gets at her next login: those of others, and the server's notices.
fn waiting(scenario: &mut Scenario) -> (Vec<String>, Vec<String>) {
    scenario.connects(JULIET);
    scenario.sends(JULIET, "<presence/>");
    let messages = scenario.take(JULIET).into_iter().filter(|stanza| stanza.starts_with("<message"));
    messages.partition(|message| !message.contains(" from='a.example' type='chat'"))
}

#[test]
fn text_messages_evict_read_markers() {
    for scenario in [Scenario::new(), Scenario::archiving()] {
        let mut scenario = full(scenario, MARKER);
        for number in 0..OFFLINE_MESSAGES_MAX {
            assert!(is_accepted(&mut scenario, NON_CONTACT, &number.to_string(), "<body>hi</body>"));
        }
        assert!(!is_accepted(&mut scenario, ROMEO, "marker", MARKER));
        let (waiting, notices) = waiting(&mut scenario);
        assert_matches!(&*notices, [notice] if notice.contains("read markers"));
        assert!(
            waiting.len() == OFFLINE_MESSAGES_MAX && waiting.iter().all(|message| message.contains("<body>"))
        );
    }
}

#[test]
fn contacts_message_evicts_archived_offline_message() {
    let mut scenario = full(Scenario::archiving(), "<body>hi</body>");
    assert!(!is_accepted(&mut scenario, NON_CONTACT, "spam", "<body>hi</body>"));
    assert!(is_accepted(&mut scenario, ROMEO, "new", "<body>Call me</body>"));
    let (waiting, _) = waiting(&mut scenario);
    assert!(
        waiting[0].contains("id='old1'") && waiting[OFFLINE_MESSAGES_MAX - 1].contains("Call me"),
        "{waiting:?}"
    );
    scenario.advance_time(10);
    assert!(scenario.log("juliet@a.example").concat().contains("id='old0'"), "the archive has it");
}

/// Romeo opens a room, and makes Juliet a member, of which she gets a notice.
fn adds_to_room(scenario: &mut Scenario, number: usize) -> String {
    let room = format!("room{number}@rooms.a.example");
    scenario.sends(
        ROMEO,
        &format!("<presence to='{room}/r'><x xmlns='http://jabber.org/protocol/muc'/></presence>"),
    );
    let defaults = "<query xmlns='http://jabber.org/protocol/muc#owner'><x xmlns='jabber:x:data' type='submit'/></query>";
    scenario.sends(ROMEO, &format!("<iq type='set' id='c' to='{room}'>{defaults}</iq>"));
    let item = "<item jid='juliet@a.example' affiliation='member'/>";
    let query = format!("<query xmlns='http://jabber.org/protocol/muc#admin'>{item}</query>");
    scenario.sends(ROMEO, &format!("<iq type='set' id='a' to='{room}'>{query}</iq>"));
    scenario.clear();
    room
}

#[test]
fn persons_message_evicts_the_oldest_notice_of_a_room_but_no_mention() {
    for mut scenario in [Scenario::new(), Scenario::archiving()] {
        scenario.hosts_mut().limits.offline_messages_max = 4;
        scenario.come_online(&[ROMEO, NON_CONTACT]);
        scenario.account("juliet@a.example");
        let room = adds_to_room(&mut scenario, 0);
        let mention = "<reference xmlns='urn:xmpp:reference:0' type='mention' uri='xmpp:juliet@a.example'/>";
        scenario.sends(
            ROMEO,
            &format!("<message to='{room}' type='groupchat'><body>look</body>{mention}</message>"),
        );
        adds_to_room(&mut scenario, 1);
        adds_to_room(&mut scenario, 2);
        assert!(
            !is_accepted(&mut scenario, NON_CONTACT, "marker", MARKER),
            "{:#?}",
            scenario.log("juliet@a.example")
        );
        assert!(is_accepted(&mut scenario, NON_CONTACT, "1", "<body>first</body>"));
        scenario.reloads("juliet@a.example");
        assert!(is_accepted(&mut scenario, NON_CONTACT, "2", "<body>second</body>"));
        assert!(scenario.limits_reached.concat().contains("Dropped: 1 (notices)"));

        let (waiting, notices) = waiting(&mut scenario);
        let expected = ["<mentions", "from='room2@", "first", "second"];
        assert!(
            waiting.len() == 4 && waiting.iter().zip(expected).all(|(message, part)| message.contains(part)),
            "{waiting:#?}"
        );
        assert_matches!(&*notices, [notice] if notice.contains("Check your rooms"));
    }
}

#[test]
fn unarchived_text_message_is_never_evicted() {
    let mut scenario = full(Scenario::new(), "<body>hi</body>");
    assert!(!is_accepted(&mut scenario, ROMEO, "new", "<body>Call me</body>"));
    let mut scenario =
        full(Scenario::archiving(), "<body>hi</body><no-permanent-store xmlns='urn:xmpp:hints'/>");
    assert!(!is_accepted(&mut scenario, ROMEO, "new", "<body>Call me</body>"));
}

#[test]
fn evictions_cause_one_notice_for_each_absence_and_a_log_line() {
    let mut scenario = full(Scenario::archiving(), "<body>hi</body>");
    for number in 0..2 * OFFLINE_MESSAGES_MAX {
        assert!(is_accepted(&mut scenario, ROMEO, &format!("new{number}"), "<body>hi</body>"));
        if number == 10 {
            scenario.crashes();
            scenario.come_online(&[ROMEO]);
        }
    }
    assert!(scenario.limits_reached.concat().contains("The offline storage is full"));
    let (messages, notices) = waiting(&mut scenario);
    assert_eq!(messages.len(), OFFLINE_MESSAGES_MAX);
    assert_matches!(&*notices, [notice] if notice.contains("your message archive"));

    scenario.closes(JULIET);
    scenario.clear();
    for number in 0..=OFFLINE_MESSAGES_MAX {
        assert!(is_accepted(&mut scenario, ROMEO, &format!("later{number}"), "<body>hi</body>"));
    }
    assert_eq!(waiting(&mut scenario).1.len(), 1);
}

#[test]
fn eviction_is_reported_again_if_a_lost_connection_was_sent_its_notice() {
    let mut scenario = Scenario::archiving();
    scenario.hosts_mut().limits.online_messages_max = OFFLINE_MESSAGES_MAX;
    let mut scenario = full(scenario, "<body>hi</body>");
    assert!(is_accepted(&mut scenario, ROMEO, "new", "<body>hi</body>"));
    scenario.connects(JULIET);
    scenario.enables_sm(JULIET, true);
    scenario.sends(JULIET, "<presence/>");
    let read = scenario.take(JULIET);
    assert_eq!(read.concat().matches("your message archive").count(), 1);

    scenario.loses_connection(JULIET);
    scenario.clear();
    for number in 0..2 * OFFLINE_MESSAGES_MAX {
        assert!(is_accepted(&mut scenario, ROMEO, &format!("later{number}"), "<body>hi</body>"));
    }
    scenario.resumes(JULIET, read.len() as u32);
    assert_eq!(scenario.take(JULIET).concat().matches("your message archive").count(), 1);
}
