//! XEP-0191: the examples of the specification. A blocked person learns nothing about the account, and the account
//! gets nothing from that person.

use crate::scene::{Scenario, bare, error};
use stentor_engine::{CommandReply, EntityCommand};

const JULIET: &str = "juliet@a.example/chamber";
const BALCONY: &str = "juliet@a.example/balcony";
const ROMEO: &str = "romeo@b.example/orchard";

const BLOCK: &str = "<block xmlns='urn:xmpp:blocking'><item jid='romeo@b.example'/></block>";

fn scenario() -> Scenario {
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
    let mut scene = scenario();
    scene.sends(JULIET, &format!("<iq type='set' id='block1'>{BLOCK}</iq>"));
    scene.assert_received(JULIET, &["<iq…type='result' id='block1'/>"]);
    scene.assert_received(BALCONY, &[&format!("<iq to='{BALCONY}' type='set' id='…'>{BLOCK}</iq>")]);
    scene.restarts();
    scene.connects(JULIET);
    scene.sends(JULIET, "<iq type='get' id='b'><blocklist xmlns='urn:xmpp:blocking'/></iq>");
    let list = "<blocklist xmlns='urn:xmpp:blocking'><item jid='romeo@b.example'/></blocklist></iq>";
    scene.assert_received(JULIET, &[&format!("<iq…id='b'>{list}")]);
    scene.sends(JULIET, "<iq type='set' id='u'><unblock xmlns='urn:xmpp:blocking'/></iq>");
    let push = format!("<iq to='{JULIET}' type='set' id='…'><unblock xmlns='urn:xmpp:blocking'/></iq>");
    scene.assert_received(JULIET, &[&push, "<iq…type='result' id='u'/>"]);
    scene.sends(JULIET, "<iq type='set' id='e'><block xmlns='urn:xmpp:blocking'/></iq>");
    assert!(scene.take(JULIET).concat().contains("<bad-request "), "3.3: nobody is named");
}

/// 3.3: "the user's server MUST NOT deliver any XML stanzas from the JID", also those that came before the block.
#[test]
fn earlier_stanzas_of_a_blocked_person_do_not_arrive() {
    let mut scene = scenario();
    let block = |scene: &mut Scenario, client: &str| {
        scene.sends(client, &format!("<iq type='set' id='block1'>{BLOCK}</iq>"));
        scene.clear();
    };
    let unblock = |scene: &mut Scenario| {
        scene.sends(JULIET, "<iq type='set' id='u'><unblock xmlns='urn:xmpp:blocking'/></iq>");
        scene.clear();
    };
    // While she was offline.
    scene.closes(JULIET);
    scene.closes(BALCONY);
    scene.account("nurse@b.example");
    scene.connects("nurse@b.example/x");
    for (from, body) in [(ROMEO, "before"), ("nurse@b.example/x", "other"), (ROMEO, "again")] {
        scene.sends(
            from,
            &format!("<message to='juliet@a.example' type='chat'><body>{body}</body></message>"),
        );
    }
    scene.connects(JULIET);
    block(&mut scene, JULIET);
    scene.sends(JULIET, "<presence/>");
    let got = scene.take(JULIET).concat();
    assert!(got.contains("other") && !got.contains("before") && !got.contains("again"), "{got}");
    scene.advance_time(10);
    assert_eq!(scene.log(JULIET).len(), 3, "the archive keeps them");
    unblock(&mut scene);

    // While her stream waited to be resumed.
    scene.enables_sm(JULIET, true);
    scene.clear();
    scene.loses_connection(JULIET);
    scene.sends(ROMEO, &format!("<message to='{JULIET}' type='chat'><body>cut</body></message>"));
    scene.sends(
        "nurse@b.example/x",
        &format!("<message to='{JULIET}' type='chat'><body>kept</body></message>"),
    );
    scene.come_online(&[BALCONY]);
    block(&mut scene, BALCONY);
    scene.resumes(JULIET, 0);
    let got = scene.take(JULIET);
    let bodies = got.iter().filter(|text| text.contains("<body>")).count();
    assert!(bodies == 1 && got.concat().contains("kept"), "{got:?}");
    assert!(
        got.contains(&format!("<message to='{JULIET}' from='juliet@a.example' type='headline'/>")),
        "{got:?}"
    );
    let count = u32::try_from(got.len() - 1).unwrap();
    scene.acks(JULIET, count);
    scene.assert_received(JULIET, &[]);
}

#[test]
fn request_of_a_blocked_person_waits_for_the_end_of_the_block() {
    let mut scene = scenario();
    scene.come_online(&["tybalt@b.example/x"]);
    scene.sends("tybalt@b.example/x", "<presence to='juliet@a.example' type='subscribe'/>");
    assert!(scene.take(JULIET).concat().contains("type='subscribe'"));
    let item = "<item jid='tybalt@b.example'/>";
    scene.sends(
        JULIET,
        &format!("<iq type='set' id='b'><block xmlns='urn:xmpp:blocking'>{item}</block></iq>"),
    );
    scene.connects("juliet@a.example/new");
    scene.sends("juliet@a.example/new", "<presence/>");
    assert!(!scene.take("juliet@a.example/new").concat().contains("subscribe"));
    scene.sends(JULIET, "<iq type='set' id='u'><unblock xmlns='urn:xmpp:blocking'/></iq>");
    assert!(scene.take("juliet@a.example/new").concat().contains("type='subscribe'"));
}

/// 5: only one client of a contact is blocked.
#[test]
fn account_looks_offline_to_a_blocked_client() {
    const GARDEN: &str = "romeo@b.example/garden";
    let mut scene = scenario();
    scene.come_online(&[GARDEN]);
    let item = format!("<item jid='{ROMEO}'/>");
    scene.sends(
        JULIET,
        &format!("<iq type='set' id='b'><block xmlns='urn:xmpp:blocking'>{item}</block></iq>"),
    );
    let gone = scene.take(ROMEO);
    assert!(gone.len() == 2 && gone.iter().all(|text| text.contains("type='unavailable'")), "{gone:?}");
    scene.assert_received(GARDEN, &[]);
    scene.sends(JULIET, "<presence><show>away</show></presence>");
    scene.assert_received(ROMEO, &[]);
    scene.assert_received(
        GARDEN,
        &[&format!("<presence to='romeo@b.example' from='{JULIET}'><show>away</show></presence>")],
    );
    scene.sends(
        JULIET,
        &format!("<iq type='set' id='u'><unblock xmlns='urn:xmpp:blocking'>{item}</unblock></iq>"),
    );
    assert_eq!(scene.take(ROMEO).len(), 2);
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
fn notes_to_oneself_survive_a_block_of_the_own_domain() {
    let mut scene = scenario();
    let item = "<item jid='a.example'/>";
    scene.sends(
        JULIET,
        &format!("<iq type='set' id='b'><block xmlns='urn:xmpp:blocking'>{item}</block></iq>"),
    );
    scene.clear();
    scene.sends(JULIET, "<message to='juliet@a.example' type='chat'><body>note</body></message>");
    assert!(scene.take(BALCONY).concat().contains("note"));
    assert!(scene.log(JULIET).concat().contains("archive='1'"));
}

#[test]
fn account_looks_offline_to_a_blocked_person() {
    let mut scene = scenario();
    scene.sends(JULIET, &format!("<iq type='set' id='block1'>{BLOCK}</iq>"));
    let gone = scene.take(ROMEO);
    assert!(gone.len() == 2 && gone.iter().all(|text| text.contains("type='unavailable'")), "{gone:?}");
    scene.clear();
    // 3.3: messages and requests get an error, and presence gets no answer. No client of the account receives
    // anything.
    scene.sends(ROMEO, "<message to='juliet@a.example' type='chat' id='m'><body>hi</body></message>");
    let refused = "<message to='romeo@b.example/orchard' from='juliet@a.example' type='error' id='m'>";
    let refused =
        error(refused, "cancel", "service-unavailable").replace("</message>", "<stanza-id…/></message>");
    scene.assert_received(ROMEO, &[&refused]);
    scene.sends(ROMEO, &format!("<iq to='{JULIET}' type='get' id='i'><ping xmlns='urn:xmpp:ping'/></iq>"));
    assert!(scene.take(ROMEO).concat().contains("<service-unavailable "));
    scene.sends(ROMEO, "<presence><show>away</show></presence>");
    scene.take(ROMEO);
    scene.sends(ROMEO, &format!("<presence to='{JULIET}'/>"));
    scene.sends(JULIET, "<presence><show>away</show></presence>");
    scene.assert_received(ROMEO, &[]);
    assert!(!scene.take(BALCONY).concat().contains("romeo"), "no trace of him");
    scene.take(JULIET);
    // 3.3, example 8.
    scene.sends(JULIET, "<message to='romeo@b.example' type='chat' id='o'><body>hello?</body></message>");
    let got = scene.take(JULIET).concat();
    let blocked = "<not-acceptable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/><blocked xmlns='urn:xmpp:blocking:errors'/>";
    assert!(got.contains("<error type='cancel'>") && got.contains(blocked), "{got}");
    assert_eq!(scene.log(JULIET).iter().filter(|entry| entry.contains("archive='1'")).count(), 0);
    // 3.4: once unblocked, he sees at once who is available.
    scene.sends(JULIET, "<iq type='set' id='u'><unblock xmlns='urn:xmpp:blocking'><item jid='romeo@b.example'/></unblock></iq>");
    assert_eq!(scene.take(ROMEO).len(), 2);
    // She also gets his current presence.
    let got = scene.take(JULIET).concat();
    assert!(got.contains(&format!("from='{ROMEO}'")) && got.contains("<show>away</show>"), "{got}");
}
