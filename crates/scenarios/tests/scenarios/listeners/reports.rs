//! XEP-0377: the operator learns which addresses users have blocked, and why. `b.example` has an XMPP address as its
//! contact for abuse, and `a.example` has none.

use stentor_engine::{AbuseReason, EntityKey, FormatLevel};
use stentor_entity_core::admin_tasks::reports;
use stentor_scenarios::{Scenario, bare, key};

const JULIET: &str = "juliet@b.example/chamber";
const ABUSE: &str = "abuse@b.example/desk";

/// Blocks `romeo@example.net` with this report.
fn block(report: &str) -> String {
    let item = format!("<item jid='romeo@example.net'>{report}</item>");
    format!("<iq type='set' id='block1'><block xmlns='urn:xmpp:blocking'>{item}</block></iq>")
}

/// The last example of section 6.
const WITH_IDS: &str = "<report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'>\
    <stanza-id xmlns='urn:xmpp:sid:0' by='romeo@example.net' id='28482-98726-73623'/>\
    <stanza-id xmlns='urn:xmpp:sid:0' by='romeo@example.net' id='38383-38018-18385'/>\
    <text xml:lang='en'>\n  Never came trouble to my house like this.\n</text></report>";

#[test]
fn export_names_the_reports_that_it_omits() {
    let mut scenario = Scenario::online(&[JULIET, ABUSE]);
    assert!(scenario.exports("b.example").1.is_empty());
    scenario.sends(JULIET, &block(WITH_IDS));
    assert_eq!(scenario.exports("b.example").1, ["abuse reports"]);
}

#[test]
fn report_reaches_the_contact_for_abuse() {
    let mut scenario = Scenario::online(&[JULIET, ABUSE]);
    scenario.sends(JULIET, &block(WITH_IDS));
    scenario.assert_received(JULIET, &["<iq…type='result' id='block1'/>"]);
    let text = "juliet@b.example blocked and reported romeo@example.net.\nReason: spam\n\
        Comment: Never came trouble to my house like this.\nMessages: 28482-98726-73623, 38383-38018-18385";
    scenario.assert_received(
        ABUSE,
        &[&format!(
            "<message to='abuse@b.example' from='b.example' type='chat'><body>{text}</body><stanza-id…/></message>"
        )],
    );
    let report = scenario.reports.pop().expect("a report for the log");
    assert_eq!(
        (report.reporter.as_str(), report.reported.as_str()),
        ("juliet@b.example", "romeo@example.net")
    );
    assert_eq!((report.reason, report.messages), (AbuseReason::Spam, 2));

    // An address that is blocked already can be reported too.
    scenario
        .sends(JULIET, &block("<report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:abuse'/>"));
    let text = "juliet@b.example blocked and reported romeo@example.net.\nReason: abuse";
    scenario.assert_received(ABUSE, &[&format!("<message…><body>{text}</body><stanza-id…/></message>")]);
    scenario.sends(JULIET, &block(""));
    scenario.assert_received(ABUSE, &[]);
    assert_eq!(scenario.reports.len(), 1, "a block without a report is private");
}

#[test]
fn report_names_the_time_of_archived_messages() {
    let mut scenario = Scenario::archiving();
    scenario.come_online(&[JULIET, ABUSE, "romeo@a.example/x"]);
    scenario
        .sends("romeo@a.example/x", "<message to='juliet@b.example' type='chat'><body>buy</body></message>");
    let got = scenario.take(JULIET).concat();
    let (_, id) = got.split_once("<stanza-id ").unwrap();
    let id = format!("<stanza-id {}/>", id.split_once("/>").unwrap().0);
    let unknown = "<stanza-id xmlns='urn:xmpp:sid:0' by='juliet@b.example' id='x'/>".repeat(21);
    scenario.sends(JULIET, &block(&format!("<report xmlns='urn:xmpp:reporting:1'>{id}{unknown}</report>")));
    let got = scenario.take(ABUSE).concat();
    assert!(
        got.contains("Reason: none\nMessages: 2023-11-14T22:13:20") && got.contains("x, and 2 more<"),
        "{got}"
    );
    assert!(!got.contains("buy"), "messages stay with the user: {got}");
}

#[test]
fn report_survives_a_refused_commit_once() {
    let mut scenario = Scenario::online(&[JULIET, ABUSE]);
    scenario.rejects_commit(JULIET);
    scenario.sends(JULIET, &block(WITH_IDS));
    assert_eq!(scenario.take(ABUSE).len(), 1);
    assert_eq!(scenario.reports.len(), 1);
}

#[test]
fn user_gets_no_error_for_an_unread_report() {
    // The account for abuse does not exist.
    let mut scenario = Scenario::online(&[JULIET]);
    scenario.sends(JULIET, &block(WITH_IDS));
    scenario.assert_received(JULIET, &["<iq…type='result' id='block1'/>"]);
    scenario.advance_time(10);
    scenario.assert_received(JULIET, &[]);
    assert!(scenario.log(JULIET).is_empty(), "nothing waits");
    assert_eq!(scenario.reports.len(), 1);
}

#[test]
fn many_reports_at_once_are_limited() {
    let mut scenario = Scenario::online(&["juliet@a.example/chamber"]);
    let report = "<report xmlns='urn:xmpp:reporting:1' reason='urn:example:boring'/>";
    let items: String =
        (0..50).map(|number| format!("<item jid='{number}@example.net'>{report}</item>")).collect();
    let block = format!("<iq type='set' id='b'><block xmlns='urn:xmpp:blocking'>{items}</block></iq>");
    scenario.sends("juliet@a.example/chamber", &block);
    let got = scenario.take("juliet@a.example/chamber").concat();
    assert!(got.contains("type='result' id='b'") && got.contains("only the first 10 were reported"), "{got}");
    assert_eq!(scenario.reports.len(), 10);
    assert!(scenario.reports.iter().all(|report| report.reason == AbuseReason::Other));
}

#[test]
fn report_marks_truncated_text() {
    let mut scenario = Scenario::online(&[JULIET, ABUSE]);
    let long = "x".repeat(129);
    let id = format!("<stanza-id xmlns='urn:xmpp:sid:0' by='romeo@example.net' id='{long}'/>");
    scenario.sends(
        JULIET,
        &block(&format!("<report xmlns='urn:xmpp:reporting:1' reason='{long}'>{id}</report>")),
    );
    assert_eq!(scenario.take(ABUSE).concat().matches("x [truncated after 128 bytes]").count(), 2);
}

#[test]
fn nickname_report_reveals_author_only_to_room_host() {
    const ROOM: &str = "ball@rooms.a.example";
    const SPAMMER: &str = "mallory@a.example/bot";
    for (reporter, host, is_named) in [("ann@a.example/x", "a.example", true), (JULIET, "b.example", false)] {
        let mut scenario = Scenario::archiving();
        scenario.come_online(&[reporter, SPAMMER]);
        let muc = "http://jabber.org/protocol/muc";
        scenario.sends(SPAMMER, &format!("<presence to='{ROOM}/Pills'><x xmlns='{muc}'/></presence>"));
        let open = format!("<query xmlns='{muc}#owner'><x xmlns='jabber:x:data' type='submit'/></query>");
        scenario.sends(SPAMMER, &format!("<iq type='set' id='o' to='{ROOM}'>{open}</iq>"));
        scenario.sends(reporter, &format!("<presence to='{ROOM}/Ann'><x xmlns='{muc}'/></presence>"));
        scenario.sends(SPAMMER, &format!("<message to='{ROOM}' type='groupchat'><body>buy</body></message>"));
        let got = scenario.take(reporter).concat();
        let id = got.rsplit_once("<stanza-id ").expect(&got).1.split_once("/>").unwrap().0;
        scenario.closes(SPAMMER);
        let report = format!("<report xmlns='urn:xmpp:reporting:1'><stanza-id {id}/></report>");
        scenario.sends(reporter, &block(&report).replace("romeo@example.net", &format!("{ROOM}/Pills")));
        let about =
            |about| reports::parse_reports(&scenario.read(host, &[reports::page_query(about, None, 9, 0)])).0;
        assert_eq!(about(None).len(), 1);
        assert_eq!(about(Some("mallory@a.example")).len(), usize::from(is_named), "{host}");
    }
}

const CLUB: &str = "club@rooms.a.example";
const JONAS: &str = "jonas@a.example/x";
const EMMA: &str = "emma@a.example/x";
const MAX: &str = "max@a.example/x";

fn enter(scenario: &mut Scenario, client: &str, nick: &str) {
    scenario.sends(
        client,
        &format!("<presence to='{CLUB}/{nick}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"),
    );
}

/// An anonymous room with Jonas, and with Emma as Em.
fn club(mut scenario: Scenario) -> Scenario {
    scenario.come_online(&[JONAS, EMMA, MAX]);
    enter(&mut scenario, JONAS, "Jonas");
    let open = "<query xmlns='http://jabber.org/protocol/muc#owner'><x xmlns='jabber:x:data' type='submit'/></query>";
    scenario.sends(JONAS, &format!("<iq type='set' id='o' to='{CLUB}'>{open}</iq>"));
    enter(&mut scenario, EMMA, "Em");
    scenario
}

/// Sends Jonas a private message, and returns the element by which he names it.
fn whisper(scenario: &mut Scenario, client: &str) -> String {
    scenario.sends(client, &format!("<message to='{CLUB}/Jonas' type='chat'><body>psst</body></message>"));
    let got = scenario.take(JONAS).concat();
    format!("<stanza-id {}/>", got.rsplit_once("<stanza-id ").expect(&got).1.split_once("/>").unwrap().0)
}

/// Jonas reports a nickname. Returns the author that the report names, and the number of its copies.
fn report_nickname(scenario: &mut Scenario, nick: &str, messages: &str) -> (String, usize) {
    let report = format!("<report xmlns='urn:xmpp:reporting:1'>{messages}</report>");
    scenario.sends(JONAS, &block(&report).replace("romeo@example.net", &format!("{CLUB}/{nick}")));
    let (found, _) =
        reports::parse_reports(&scenario.read("a.example", &[reports::page_query(None, None, 9, 0)]));
    let report = found.into_iter().find(|report| report.reported.ends_with(nick)).expect("a report");
    let copies =
        reports::parse_copies(&scenario.read("a.example", &[reports::copies_query(&report.id())])[0]);
    (report.author.unwrap_or_default(), copies.len())
}

#[test]
fn report_of_a_private_message_names_its_author_and_nobody_else() {
    for level in [FormatLevel::PREVIOUS, FormatLevel::NEWEST] {
        let mut scenario = Scenario::archiving();
        scenario.hosts_mut().level = level;
        let mut scenario = club(scenario);
        let by_emma = whisper(&mut scenario, EMMA);
        scenario.sends(EMMA, &format!("<presence to='{CLUB}/Other'/>"));
        scenario.closes(EMMA);
        enter(&mut scenario, MAX, "Em");
        let by_max = whisper(&mut scenario, MAX);
        let named = report_nickname(&mut scenario, "Em", &format!("{by_emma}{by_max}"));
        assert_eq!(named, ("emma@a.example".to_owned(), 1), "{level}");
        scenario.sends(MAX, &format!("<presence to='{CLUB}/Max'/>"));
        assert_eq!(report_nickname(&mut scenario, "Max", &by_emma), (String::new(), 0), "{level}");
    }
}

#[test]
fn report_without_an_archived_message_names_the_only_private_author() {
    for is_named in [true, false] {
        let mut scenario = club(Scenario::online(&[]));
        let message = whisper(&mut scenario, EMMA);
        scenario.closes(EMMA);
        scenario.advance_time(60);
        let named = report_nickname(&mut scenario, "Em", if is_named { &message } else { "" });
        assert_eq!(named, ("emma@a.example".to_owned(), 0), "{is_named}");
    }
}

#[test]
fn report_is_completed_after_a_crash_on_its_way_to_the_room() {
    // The host and the room are lost after each number of steps, until the report is complete before that.
    for steps in 0.. {
        let mut scenario = club(Scenario::archiving().without_golden_files());
        scenario.sends(EMMA, &format!("<message to='{CLUB}' type='groupchat'><body>insult</body></message>"));
        let got = scenario.take(JONAS).concat();
        let id = got.rsplit_once("<stanza-id ").expect(&got).1.split_once("/>").unwrap().0;
        let report = format!("<report xmlns='urn:xmpp:reporting:1'><stanza-id {id}/></report>");
        scenario.begins_race();
        scenario.sends(JONAS, &block(&report).replace("romeo@example.net", &format!("{CLUB}/Em")));
        let is_unfinished = (0..steps).all(|_| scenario.takes_step(0));
        scenario.takes_over(&key("a.example"));
        scenario.takes_over(&EntityKey::Room(bare(CLUB)));
        scenario.ends_race();
        scenario.crashes();
        scenario.advance_time(60);
        let (found, _) =
            reports::parse_reports(&scenario.read("a.example", &[reports::page_query(None, None, 9, 0)]));
        assert!(found.iter().all(|report| report.author.as_deref() == Some("emma@a.example")), "{steps}");
        if !is_unfinished {
            assert_eq!(found.len(), 1);
            break;
        }
    }
}
