//! XEP-0191: the examples of the specification. A blocked person learns nothing about the account, and the account
//! gets nothing from that person.

use stentor_engine::{CommandReply, EntityCommand};
use stentor_scenarios::{Scenario, bare, error};

const JULIET: &str = "juliet@a.example/chamber";
const BALCONY: &str = "juliet@a.example/balcony";
const ROMEO: &str = "romeo@b.example/orchard";

const BLOCK: &str = "<block xmlns='urn:xmpp:blocking'><item jid='romeo@b.example'/></block>";

fn new_scenario() -> Scenario {
    let mut scenario = Scenario::archiving();
    scenario.come_online(&[JULIET, BALCONY, ROMEO]);
    scenario.befriends("juliet@a.example", "romeo@b.example");
    scenario.sends(BALCONY, "<iq type='get' id='blocklist1'><blocklist xmlns='urn:xmpp:blocking'/></iq>");
    scenario.assert_received(BALCONY, &["<iq to='juliet@a.example/balcony'…type='result' id='blocklist1'><blocklist xmlns='urn:xmpp:blocking'/></iq>"]);
    scenario.clear();
    scenario
}

#[test]
fn block_list_is_stored_and_pushed() {
    let mut scenario = new_scenario();
    scenario.sends(JULIET, &format!("<iq type='set' id='block1'>{BLOCK}</iq>"));
    scenario.assert_received(JULIET, &["<iq…type='result' id='block1'/>"]);
    scenario.assert_received(BALCONY, &[&format!("<iq to='{BALCONY}' type='set' id='…'>{BLOCK}</iq>")]);
    scenario.restarts();
    scenario.connects(JULIET);
    scenario.sends(JULIET, "<iq type='get' id='b'><blocklist xmlns='urn:xmpp:blocking'/></iq>");
    let list = "<blocklist xmlns='urn:xmpp:blocking'><item jid='romeo@b.example'/></blocklist></iq>";
    scenario.assert_received(JULIET, &[&format!("<iq…id='b'>{list}")]);
    scenario.sends(JULIET, "<iq type='set' id='u'><unblock xmlns='urn:xmpp:blocking'/></iq>");
    let push = format!("<iq to='{JULIET}' type='set' id='…'><unblock xmlns='urn:xmpp:blocking'/></iq>");
    scenario.assert_received(JULIET, &[&push, "<iq…type='result' id='u'/>"]);
    scenario.sends(JULIET, "<iq type='set' id='e'><block xmlns='urn:xmpp:blocking'/></iq>");
    assert!(scenario.take(JULIET).concat().contains("<bad-request "), "3.3: nobody is named");
}

/// 3.3: "the user's server MUST NOT deliver any XML stanzas from the JID", including those received before the block.
#[test]
fn earlier_stanzas_of_a_blocked_person_do_not_arrive() {
    let mut scenario = new_scenario();
    let block = |scenario: &mut Scenario, client: &str| {
        scenario.sends(client, &format!("<iq type='set' id='block1'>{BLOCK}</iq>"));
        scenario.clear();
    };
    let unblock = |scenario: &mut Scenario| {
        scenario.sends(JULIET, "<iq type='set' id='u'><unblock xmlns='urn:xmpp:blocking'/></iq>");
        scenario.clear();
    };
    // While she was offline.
    scenario.closes(JULIET);
    scenario.closes(BALCONY);
    scenario.account("nurse@b.example");
    scenario.connects("nurse@b.example/x");
    for (from, body) in [(ROMEO, "before"), ("nurse@b.example/x", "other"), (ROMEO, "again")] {
        scenario.sends(
            from,
            &format!("<message to='juliet@a.example' type='chat'><body>{body}</body></message>"),
        );
    }
    scenario.connects(JULIET);
    block(&mut scenario, JULIET);
    scenario.sends(JULIET, "<presence/>");
    let got = scenario.take(JULIET).concat();
    assert!(got.contains("other") && !got.contains("before") && !got.contains("again"), "{got}");
    scenario.advance_time(10);
    assert_eq!(scenario.log(JULIET).len(), 3, "the archive keeps them");
    unblock(&mut scenario);

    // While her stream waited to be resumed.
    scenario.enables_sm(JULIET, true);
    scenario.clear();
    scenario.loses_connection(JULIET);
    scenario.sends(ROMEO, &format!("<message to='{JULIET}' type='chat'><body>cut</body></message>"));
    scenario.sends(
        "nurse@b.example/x",
        &format!("<message to='{JULIET}' type='chat'><body>kept</body></message>"),
    );
    scenario.come_online(&[BALCONY]);
    block(&mut scenario, BALCONY);
    scenario.resumes(JULIET, 0);
    let got = scenario.take(JULIET);
    let bodies = got.iter().filter(|text| text.contains("<body>")).count();
    assert!(bodies == 1 && got.concat().contains("kept"), "{got:?}");
    assert!(
        got.contains(&format!("<message to='{JULIET}' from='juliet@a.example' type='headline'/>")),
        "{got:?}"
    );
    let count = u32::try_from(got.len() - 1).unwrap();
    scenario.acks(JULIET, count);
    scenario.assert_received(JULIET, &[]);
}

#[test]
fn subscription_request_is_hidden_while_sender_is_blocked() {
    let mut scenario = new_scenario();
    scenario.come_online(&["tybalt@b.example/x"]);
    scenario.sends("tybalt@b.example/x", "<presence to='juliet@a.example' type='subscribe'/>");
    assert!(scenario.take(JULIET).concat().contains("type='subscribe'"));
    let item = "<item jid='tybalt@b.example'/>";
    scenario.sends(
        JULIET,
        &format!("<iq type='set' id='b'><block xmlns='urn:xmpp:blocking'>{item}</block></iq>"),
    );
    scenario.connects("juliet@a.example/new");
    scenario.sends("juliet@a.example/new", "<presence/>");
    assert!(!scenario.take("juliet@a.example/new").concat().contains("subscribe"));
    scenario.sends(JULIET, "<iq type='set' id='u'><unblock xmlns='urn:xmpp:blocking'/></iq>");
    assert!(scenario.take("juliet@a.example/new").concat().contains("type='subscribe'"));
}

/// 5: only one client of a contact is blocked.
#[test]
fn account_looks_offline_to_a_blocked_client() {
    const GARDEN: &str = "romeo@b.example/garden";
    let mut scenario = new_scenario();
    scenario.come_online(&[GARDEN]);
    let item = format!("<item jid='{ROMEO}'/>");
    scenario.sends(
        JULIET,
        &format!("<iq type='set' id='b'><block xmlns='urn:xmpp:blocking'>{item}</block></iq>"),
    );
    let gone = scenario.take(ROMEO);
    assert!(gone.len() == 2 && gone.iter().all(|text| text.contains("type='unavailable'")), "{gone:?}");
    scenario.assert_received(GARDEN, &[]);
    scenario.sends(JULIET, "<presence><show>away</show></presence>");
    scenario.assert_received(ROMEO, &[]);
    scenario.assert_received(
        GARDEN,
        &[&format!("<presence to='romeo@b.example' from='{JULIET}'><show>away</show></presence>")],
    );
    scenario.sends(
        JULIET,
        &format!("<iq type='set' id='u'><unblock xmlns='urn:xmpp:blocking'>{item}</unblock></iq>"),
    );
    assert_eq!(scenario.take(ROMEO).len(), 2);
}

/// Another server delivers presence to all clients. So unavailable presence to the blocked one follows.
#[test]
fn account_looks_offline_to_a_blocked_remote_client() {
    let mut scenario = Scenario::federated(&[]);
    scenario.account("juliet@a.example");
    let contact = EntityCommand::AddContact { jid: bare("romeo@there.example"), name: String::new() };
    assert_eq!(scenario.command(JULIET, contact), CommandReply::Done);
    scenario.come_online(&[JULIET]);
    scenario.reaches("there.example");
    scenario.sent_to_remote();
    let item = "<item jid='romeo@there.example/orchard'/>";
    scenario.sends(
        JULIET,
        &format!("<iq type='set' id='b'><block xmlns='urn:xmpp:blocking'>{item}</block></iq>"),
    );
    let gone = format!("<presence to='romeo@there.example/orchard' from='{JULIET}' type='unavailable'/>");
    assert_eq!(scenario.sent_to_remote(), std::slice::from_ref(&gone));
    scenario.sends(JULIET, "<presence><show>away</show></presence>");
    let away = format!("<presence to='romeo@there.example' from='{JULIET}'><show>away</show></presence>");
    assert_eq!(scenario.sent_to_remote(), [away, gone]);
}

/// 6: a block never separates the user's own clients, and their messages are archived.
#[test]
fn blocking_own_domain_does_not_block_notes_to_self() {
    let mut scenario = new_scenario();
    let item = "<item jid='a.example'/>";
    scenario.sends(
        JULIET,
        &format!("<iq type='set' id='b'><block xmlns='urn:xmpp:blocking'>{item}</block></iq>"),
    );
    scenario.clear();
    scenario.sends(JULIET, "<message to='juliet@a.example' type='chat'><body>note</body></message>");
    assert!(scenario.take(BALCONY).concat().contains("note"));
    assert!(scenario.log(JULIET).concat().contains("archive='1'"));
}

#[test]
fn account_looks_offline_to_a_blocked_person() {
    let mut scenario = new_scenario();
    scenario.sends(JULIET, &format!("<iq type='set' id='block1'>{BLOCK}</iq>"));
    let gone = scenario.take(ROMEO);
    assert!(gone.len() == 2 && gone.iter().all(|text| text.contains("type='unavailable'")), "{gone:?}");
    scenario.clear();
    // 3.3: messages and requests get an error, and presence gets no response. No client of the account receives
    // anything.
    scenario.sends(ROMEO, "<message to='juliet@a.example' type='chat' id='m'><body>hi</body></message>");
    let refused = "<message to='romeo@b.example/orchard' from='juliet@a.example' type='error' id='m'>";
    let refused =
        error(refused, "cancel", "service-unavailable").replace("</message>", "<stanza-id…/></message>");
    scenario.assert_received(ROMEO, &[&refused]);
    scenario.sends(ROMEO, &format!("<iq to='{JULIET}' type='get' id='i'><ping xmlns='urn:xmpp:ping'/></iq>"));
    assert!(scenario.take(ROMEO).concat().contains("<service-unavailable "));
    scenario.sends(ROMEO, "<presence><show>away</show></presence>");
    scenario.take(ROMEO);
    scenario.sends(ROMEO, &format!("<presence to='{JULIET}'/>"));
    scenario.sends(JULIET, "<presence><show>away</show></presence>");
    scenario.assert_received(ROMEO, &[]);
    assert!(!scenario.take(BALCONY).concat().contains("romeo"), "no trace of him");
    scenario.take(JULIET);
    // 3.3, example 8.
    scenario.sends(JULIET, "<message to='romeo@b.example' type='chat' id='o'><body>hello?</body></message>");
    let got = scenario.take(JULIET).concat();
    let blocked = "<not-acceptable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/><blocked xmlns='urn:xmpp:blocking:errors'/>";
    assert!(got.contains("<error type='cancel'>") && got.contains(blocked), "{got}");
    assert_eq!(scenario.log(JULIET).iter().filter(|entry| entry.contains("archive='1'")).count(), 0);
    // 3.4: once unblocked, he sees at once who is available.
    scenario.sends(JULIET, "<iq type='set' id='u'><unblock xmlns='urn:xmpp:blocking'><item jid='romeo@b.example'/></unblock></iq>");
    assert_eq!(scenario.take(ROMEO).len(), 2);
    // She also gets his current presence.
    let got = scenario.take(JULIET).concat();
    assert!(got.contains(&format!("from='{ROMEO}'")) && got.contains("<show>away</show>"), "{got}");
}

#[test]
fn block_ends_directed_presence() {
    const TYBALT: &str = "tybalt@b.example/x";
    let mut scenario = new_scenario();
    scenario.come_online(&[TYBALT]);
    scenario.sends(JULIET, "<presence to='tybalt@b.example'/>");
    scenario.clear();
    let block = BLOCK.replace("romeo", "tybalt");
    scenario.sends(JULIET, &format!("<iq type='set' id='b'>{block}</iq>"));
    scenario.assert_received(TYBALT, &["<presence …type='unavailable'…"]);
    scenario.closes(JULIET);
    scenario.assert_received(TYBALT, &[]);
}
