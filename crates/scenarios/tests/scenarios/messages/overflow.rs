//! An account that stays offline until its inbox is full.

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
    assert!(errors.iter().all(|error| error.contains("at most 100 messages")), "{errors:?}");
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
        assert!(matches!(&*notices, [notice] if notice.contains("read markers")), "{notices:?}");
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
    assert!(matches!(&*notices, [notice] if notice.contains("your message archive")), "{notices:?}");

    scenario.closes(JULIET);
    scenario.clear();
    for number in 0..=OFFLINE_MESSAGES_MAX {
        assert!(is_accepted(&mut scenario, ROMEO, &format!("later{number}"), "<body>hi</body>"));
    }
    assert_eq!(waiting(&mut scenario).1.len(), 1);
}
