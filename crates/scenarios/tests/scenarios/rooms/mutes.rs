//! Mutes of an account and in a room. The filter's own tests have each kind of element.

use super::{A, B, C, R, administers, configures, join, room, said, says};
use stentor_engine::EntityCommand;
use stentor_entity_core::admin_tasks::AdminCommand;
use stentor_entity_core::mutes::Mute;
use stentor_scenarios::Scenario;

const BOB: &str = "bob@b.example";
const FAR_ROOM: &str = "hall@rooms.far.example";
/// An hour after the start of a scenario.
const UNTIL: u64 = 1_700_003_600_000;
const END: &str = "until 2023-11-14 23:13:20 UTC.";

/// Mutes a person until [`UNTIL`] at `owner`, which is their account or a room.
fn mutes(scenario: &mut Scenario, owner: &str, person: &str) {
    let mute = Some(Mute { until: UNTIL, reason: Some("Insults".to_owned()) });
    let command = AdminCommand::Mute { person: person.to_owned(), mute };
    assert_eq!(scenario.admin_command(owner, command), Some(true));
}

/// Sends a stanza. Returns all that its sender gets, and all that Alice gets.
fn attempt(scenario: &mut Scenario, client: &str, xml: &str) -> (String, String) {
    scenario.clear();
    scenario.sends(client, xml);
    (scenario.take(client).concat(), scenario.take(A).concat())
}

#[track_caller]
fn assert_refused(scenario: &mut Scenario, xml: &str) {
    let (own, others) = attempt(scenario, B, xml);
    assert!(own.contains("type='error'") && own.contains(END), "{xml}: {own}");
    assert_eq!(others, "", "{xml}");
}

/// Asserts that Alice gets this part of Bob's stanza, and not his `TEXT`.
#[track_caller]
fn assert_passes(scenario: &mut Scenario, xml: &str, part: &str) {
    let (own, others) = attempt(scenario, B, xml);
    assert!(!own.contains("type='error'"), "{xml}: {own}");
    assert!(others.contains(part) && !others.contains("TEXT"), "{xml}: {others}");
}

fn chat(content: &str) -> String {
    format!("<message to='{A}' type='chat'>{content}</message>")
}

fn groupchat(content: &str) -> String {
    format!("<message to='{R}' type='groupchat'>{content}</message>")
}

fn leave(nick: &str) -> String {
    format!("<presence type='unavailable' to='{R}/{nick}'><status>TEXT</status></presence>")
}

fn subscribe(room: &str, nick: &str) -> String {
    format!("<iq type='set' id='s' to='{room}'><subscribe xmlns='urn:xmpp:mucsub:0' nick='{nick}'/></iq>")
}

fn publish(node: &str) -> String {
    let item = format!("<publish node='{node}'><item id='i'><data xmlns='urn:example'/></item></publish>");
    format!("<iq type='set' id='p'><pubsub xmlns='http://jabber.org/protocol/pubsub'>{item}</pubsub></iq>")
}

const RECEIPT: &str = "<received xmlns='urn:xmpp:receipts' id='m'/>";
const KEYS: &str = "<encrypted xmlns='urn:xmpp:omemo:2'><header sid='1'/></encrypted>";

#[test]
fn neither_kind_of_mute_lets_text_into_a_room() {
    for owner in [BOB, R] {
        let mut scenario = room(&[("changesubject", "1")], &[(B, "Bobby")]);
        scenario.sends(B, &format!("<presence to='{R}/Bobby'><status>TEXT</status></presence>"));
        scenario.clear();
        mutes(&mut scenario, owner, BOB);
        let shown = scenario.take(A).concat();
        assert!(
            shown.contains("/Bobby'") && !shown.contains("TEXT") && !shown.contains("Insults"),
            "{shown}"
        );
        scenario.sends(C, &join("carol"));
        assert!(!scenario.take(C).concat().contains("TEXT"));

        let invite = "<x xmlns='http://jabber.org/protocol/muc#user'><invite to='alice@a.example'/></x>";
        let register = "<query xmlns='jabber:iq:register'><x xmlns='jabber:x:data' type='submit'/></query>";
        for xml in [
            says("TEXT"),
            groupchat("<subject>TEXT</subject>"),
            groupchat("<reactions xmlns='urn:xmpp:reactions:0' id='1'><reaction>TEXT</reaction></reactions>"),
            format!("<message to='{R}/ann' type='chat'><body>TEXT</body></message>"),
            format!("<message to='{R}'>{invite}</message>"),
            format!("<presence to='{R}/TEXT'/>"),
            format!("<iq type='set' id='r' to='{R}'>{register}</iq>"),
            format!("<iq type='set' id='t' to='{R}/ann'><taunt xmlns='urn:example'>TEXT</taunt></iq>"),
        ] {
            assert_refused(&mut scenario, &xml);
        }
        let away = format!("<presence to='{R}/Bobby'><show>away</show><status>TEXT</status></presence>");
        assert_passes(&mut scenario, &away, "<show>away</show>");
        assert_passes(&mut scenario, &groupchat(RECEIPT), "<received");
        assert_passes(&mut scenario, &groupchat(KEYS), "<header");
        scenario.sends(A, &says("1"));
        scenario.assert_received(B, &[&said(B, "ann", "1")]);
    }
}

#[test]
fn muted_person_rejoins_and_subscribes_without_a_new_nickname() {
    for (owner, replacement) in [(BOB, "/user-"), (R, "/Bobby'")] {
        let mut scenario = room(&[], &[(B, "Bobby")]);
        mutes(&mut scenario, owner, BOB);
        assert_passes(&mut scenario, &leave("Bobby"), "unavailable");
        let (own, others) = attempt(&mut scenario, B, &join("TEXT"));
        assert!(own.contains("<status code='210'/>") && own.contains("<subject"), "{own}");
        assert!(others.contains(replacement) && !others.contains("TEXT"), "{others}");
        // The app has lost its state.
        let (own, others) = attempt(&mut scenario, B, &join("TEXT"));
        assert!(own.contains(replacement) && !others.contains("TEXT"), "{own} {others}");
        assert_refused(&mut scenario, &says("TEXT"));
        for nick in ["Bobby", "Bob"] {
            assert_passes(&mut scenario, &leave("TEXT"), "unavailable");
            assert_passes(&mut scenario, &join(nick), &format!("/{nick}'"));
        }
        let (own, _) = attempt(&mut scenario, B, &subscribe(R, "TEXT"));
        assert!(own.contains("nick='Bob'") && !own.contains("TEXT"), "{own}");
    }
}

#[test]
fn muted_account_loses_its_status_and_keeps_keys_bookmarks_and_reports() {
    let mut scenario = Scenario::online(&[A, B, C]);
    scenario.befriends("alice@a.example", BOB);
    scenario.sends(B, "<presence><show>dnd</show><status>TEXT</status></presence>");
    scenario.sends(B, &format!("<presence to='{C}'><status>TEXT</status></presence>"));
    scenario.clear();
    mutes(&mut scenario, BOB, BOB);
    for client in [A, C] {
        scenario.assert_received(client, &["<presence …from='bob@b.example/x'…><show>dnd</show></presence>"]);
    }
    for xml in [
        chat("<body>TEXT</body>"),
        publish("http://jabber.org/protocol/nick"),
        "<iq type='set' id='v'><vCard xmlns='vcard-temp'><FN>TEXT</FN></vCard></iq>".to_owned(),
        "<presence to='new@rooms.a.example/bob'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
            .to_owned(),
        subscribe("new@rooms.a.example", "bob"),
    ] {
        assert_refused(&mut scenario, &xml);
    }
    assert_passes(&mut scenario, &chat(RECEIPT), "<received");
    assert_passes(&mut scenario, &chat(KEYS), "<header");
    let report = "<report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'/>";
    let block = format!("<block xmlns='urn:xmpp:blocking'><item jid='x@far.example'>{report}</item></block>");
    for xml in [
        publish("urn:xmpp:omemo:2:bundles"),
        publish("urn:xmpp:bookmarks:1"),
        format!("<iq type='set' id='b'>{block}</iq>"),
    ] {
        let (own, _) = attempt(&mut scenario, B, &xml);
        assert!(own.contains("type='result'"), "{xml}: {own}");
    }
    scenario.sends(B, "<presence type='subscribe' to='carol@a.example'><status>TEXT</status></presence>");
    let request = scenario.take(C).concat();
    assert!(request.contains("type='subscribe'") && !request.contains("TEXT"), "{request}");
    assert_passes(
        &mut scenario,
        "<presence type='unavailable'><status>TEXT</status></presence>",
        "unavailable",
    );
}

#[test]
fn mute_removes_the_status_of_the_last_logout() {
    let mut scenario = Scenario::online(&[A, B]);
    scenario.befriends("alice@a.example", BOB);
    scenario.sends(B, "<presence type='unavailable'><status>TEXT</status></presence>");
    scenario.closes(B);
    let query = format!("<iq type='get' id='l' to='{BOB}'><query xmlns='jabber:iq:last'/></iq>");
    assert!(attempt(&mut scenario, A, &query).0.contains("TEXT"));
    mutes(&mut scenario, BOB, BOB);
    let (response, _) = attempt(&mut scenario, A, &query);
    assert!(response.contains("seconds=") && !response.contains("TEXT"), "{response}");
}

#[test]
fn mute_survives_a_takeover_and_a_restart_and_ends_by_itself() {
    for owner in [BOB, R] {
        let mut scenario = Scenario::clustered(&[A, B]);
        scenario.sends(A, &join("ann"));
        configures(&mut scenario, A, &[("persistentroom", "1")]);
        scenario.sends(B, &join("Bobby"));
        mutes(&mut scenario, owner, BOB);
        scenario.takes_over(&scenario.key_of(owner));
        // The room's next owner loads it, and repeats the recent presence.
        scenario.sends(A, &format!("<iq type='get' id='p' to='{R}'><ping xmlns='urn:xmpp:ping'/></iq>"));
        scenario.advance_time(30);
        assert_refused(&mut scenario, &says("1"));
        scenario.restarts();
        scenario.come_online(&[A, B]);
        scenario.sends(A, &join("ann"));
        scenario.sends(B, &join("Bobby"));
        scenario.advance_time(3_560);
        assert_refused(&mut scenario, &says("2"));
        scenario.advance_time(10);
        assert_eq!(scenario.take(B).concat().contains("role='participant'"), owner == R);
        assert_passes(&mut scenario, &says("3"), "<body>3</body>");
        assert_eq!(scenario.exports(owner).1, [""; 0]);
    }
}

#[test]
fn only_its_end_gives_a_muted_occupant_voice() {
    let mut scenario = room(&[("moderatedroom", "1")], &[(B, "bob")]);
    mutes(&mut scenario, R, BOB);
    assert_eq!(scenario.exports(R).1, ["mutes"]);
    scenario.clear();
    administers(&mut scenario, A, "set", "<item nick='bob' role='participant'/>");
    scenario.assert_received(A, &[&format!("<iq …<not-acceptable …{END}…")]);
    configures(&mut scenario, A, &[("moderatedroom", "0")]);
    administers(&mut scenario, A, "set", "<item jid='bob@b.example' affiliation='member'/>");
    assert!(!scenario.take(B).concat().contains("role='participant'"));
    administers(&mut scenario, A, "set", "<item jid='bob@b.example' affiliation='owner'/>");
    assert!(scenario.take(B).concat().contains("role='moderator'"));
    assert_refused(&mut scenario, &says("1"));
    let name = "<query xmlns='http://jabber.org/protocol/muc#owner'><x xmlns='jabber:x:data' type='submit'/></query>";
    assert_refused(&mut scenario, &format!("<iq type='set' id='c' to='{R}'>{name}</iq>"));
    assert_passes(&mut scenario, &chat("<body>Elsewhere</body>"), "Elsewhere");

    scenario.admin_command::<bool>(R, AdminCommand::Mute { person: BOB.to_owned(), mute: None });
    assert_passes(&mut scenario, &says("2"), "<body>2</body>");
}

#[test]
fn removal_of_an_account_ends_its_mutes() {
    let mut scenario = room(&[], &[]);
    for owner in [BOB, R] {
        mutes(&mut scenario, owner, BOB);
    }
    scenario.command(BOB, EntityCommand::RemoveAccount);
    assert_eq!(scenario.exports(R).1, [""; 0]);
    scenario.come_online(&[B]);
    assert_passes(&mut scenario, &join("Robert"), "/Robert'");
    assert_passes(&mut scenario, &says("1"), "<body>1</body>");
}

#[test]
fn user_of_another_server_is_muted_in_a_room() {
    let mut scenario = Scenario::federated(&[A]);
    scenario.sends(A, &join("ann"));
    configures(&mut scenario, A, &[]);
    let from_pest = |xml: String| xml.replacen(' ', " from='pest@far.example/x' ", 1);
    scenario.arrives(&from_pest(join("Pest")));
    scenario.reaches("far.example");
    scenario.sent_to_remote();
    mutes(&mut scenario, R, "pest@far.example");
    let sent = scenario.sent_to_remote().concat();
    assert!(sent.contains("role='visitor'") && sent.contains(END), "{sent}");
    scenario.clear();
    scenario.arrives(&from_pest(says("TEXT")));
    let sent = scenario.sent_to_remote().concat();
    assert!(sent.contains("<forbidden") && sent.contains("Reason: Insults"), "{sent}");
    scenario.assert_received(A, &[]);
}

#[test]
fn muted_account_shows_no_text_in_a_room_of_another_server() {
    let mut scenario = Scenario::federated(&[B]);
    let far_join = |nick: &str| join(nick).replace(R, FAR_ROOM);
    scenario.sends(B, &far_join("Bobby").replace("</presence>", "<status>TEXT</status></presence>"));
    scenario.reaches("rooms.far.example");
    scenario.sent_to_remote();
    mutes(&mut scenario, BOB, BOB);
    scenario.sends(B, &format!("<presence to='{FAR_ROOM}/TEXT'/>"));
    assert!(scenario.take(B).concat().contains("<policy-violation"));
    scenario.sends(B, &leave("Bobby").replace(R, FAR_ROOM));
    scenario.sends(B, &far_join("TEXT"));
    let sent = scenario.sent_to_remote();
    assert!(sent[0].contains("/Bobby'") && sent.concat().contains("/user-"), "{sent:?}");
    assert!(!sent.concat().contains("TEXT") && !sent.concat().contains("urn:stentor"), "{sent:?}");
}
