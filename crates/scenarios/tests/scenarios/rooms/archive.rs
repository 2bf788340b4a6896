//! XEP-0313 for rooms. One log serves as history, as archive and for live messages. Tests who may read it, and when
//! messages are deleted.

use super::{A, B, C, R, configures, join, says};
use stentor_engine::{Collection, EntityEvent, EntityKey, QueryResult, StoreQuery};
use stentor_scenarios::Scenario;
use stentor_xmpp::Stanza;

/// A room of Alice with an archive, and with this configuration.
pub(super) fn archiving(config: &[(&str, &str)]) -> Scenario {
    opened(Scenario::archiving(), config)
}

fn opened(mut scenario: Scenario, config: &[(&str, &str)]) -> Scenario {
    scenario.come_online(&[A, B, C]);
    scenario.sends(A, &join("ann"));
    configures(&mut scenario, A, config);
    scenario.clear();
    scenario
}

fn query(fields: &str) -> String {
    let form = format!("<x xmlns='jabber:x:data' type='submit'>{fields}</x>");
    format!("<iq type='set' id='q' to='{R}'><query xmlns='urn:xmpp:mam:2' queryid='f'>{form}</query></iq>")
}

/// The ids and bodies of the messages that the archive sends to a client, or the error.
fn query_archive(
    scenario: &mut Scenario,
    client: &str,
    fields: &str,
) -> Result<Vec<(String, String)>, String> {
    scenario.take(client);
    scenario.sends(client, &query(fields));
    let mut got = scenario.take(client);
    let fin = got.pop().expect("an answer");
    if fin.contains("type='error'") {
        return Err(fin);
    }
    assert!(fin.contains("<fin ") && fin.contains("complete='true'"), "{fin}");
    Ok(got.iter().map(|got| (between(got, "queryid='f' id='"), between(got, "<body>"))).collect())
}

fn between(text: &str, start: &str) -> String {
    let rest = text.split_once(start).map_or("", |(_, rest)| rest);
    rest.split(['<', '\'']).next().unwrap_or_default().to_owned()
}

/// The archive's id of each message, and its body.
fn received(got: &[String]) -> Vec<(String, String)> {
    let texts = got.iter().filter(|got| got.contains("<body>"));
    texts.map(|got| (between(got, &format!("by='{R}' id='")), between(got, "<body>"))).collect()
}

/// The history that a new occupant gets continues into the live messages without gaps or duplicates. The archive has
/// the same messages.
#[test]
fn history_continues_into_live_messages_without_gaps() {
    let mut scenario = archiving(&[("muc#maxhistoryfetch", "200")]);
    let leaves = format!("<presence type='unavailable' to='{R}/bob'/>");
    let mut all = Vec::new();
    for number in 0..60 {
        scenario.sends(A, &says(&number.to_string()));
        all.extend(received(&scenario.take(A)));
        if number % 3 == 0 {
            scenario.sends(B, &join("bob"));
            scenario.sends(A, &says("between"));
            all.extend(received(&scenario.take(A)));
            assert_eq!(received(&scenario.take(B)), all, "after {number}");
            scenario.sends(B, &leaves);
        }
        if number % 20 == 0 {
            scenario.room_dies(R);
        }
    }
    assert_eq!(all.len(), 80);
    assert_eq!(
        query_archive(&mut scenario, C, ""),
        Ok(all.clone()),
        "who may enter may read, also before he does"
    );
    scenario.restarts();
    scenario.come_online(&[C]);
    assert_eq!(query_archive(&mut scenario, C, ""), Ok(all));
}

/// XEP-0313 6.1.2: everybody who may enter the room may read its archive.
#[test]
fn everybody_who_may_enter_can_read() {
    for (config, is_member, is_in, expected) in [
        (&[][..], false, false, ""),
        (&[("membersonly", "1")], false, false, "forbidden"),
        (&[("membersonly", "1")], true, false, ""),
        (&[("passwordprotectedroom", "1"), ("roomsecret", "x")], false, false, "forbidden"),
        (&[("passwordprotectedroom", "1"), ("roomsecret", "x")], false, true, ""),
        (&[("enablearchiving", "0")], false, true, "service-unavailable"),
    ] {
        let mut scenario = archiving(&[]);
        scenario.sends(A, &says("1"));
        if is_in {
            scenario.sends(B, &join("bob"));
        }
        if is_member {
            super::administers(&mut scenario, A, "set", "<item affiliation='member' jid='bob@b.example'/>");
        }
        configures(&mut scenario, A, config);
        match query_archive(&mut scenario, B, "") {
            Ok(got) => assert_eq!((got.len(), expected), (1, ""), "{config:?}"),
            Err(error) => assert!(!expected.is_empty() && error.contains(expected), "{config:?}: {error}"),
        }
        super::administers(&mut scenario, A, "set", "<item affiliation='outcast' jid='bob@b.example'/>");
        assert!(query_archive(&mut scenario, B, "").is_err(), "{config:?}: an outcast");
    }
}

/// XEP-0313 4.1.1, 6.1.2: the archive shows a sender's real address only to people who may know it.
#[test]
fn archive_hides_real_addresses() {
    let mut scenario = archiving(&[]);
    scenario.sends(B, &join("bob"));
    scenario.sends(B, &says("1"));
    scenario.sends(A, &says("2"));
    let with = |jid: &str| format!("<field var='with'><value>{jid}</value></field>");
    let mut bodies = |client: &str, jid: &str| {
        query_archive(&mut scenario, client, &with(jid))
            .map(|got| got.into_iter().map(|(_, body)| body).collect::<Vec<_>>())
    };
    assert_eq!(bodies(A, "bob@b.example"), Ok(vec!["1".to_owned()]));
    assert_eq!(bodies(C, &format!("{R}/bob")), Ok(vec!["1".to_owned()]));
    assert_eq!(bodies(C, R).map(|all| all.len()), Ok(2));
    assert!(bodies(C, "bob@b.example").is_err_and(|error| error.contains("<forbidden ")));
    let address =
        "<x xmlns='http://jabber.org/protocol/muc#user'><item affiliation='none' jid='bob@b.example'/></x>";
    for (client, sees) in [(A, true), (C, false)] {
        scenario.take(client);
        scenario.sends(client, &query(&with(&format!("{R}/bob"))));
        let got = scenario.take(client).concat();
        assert_eq!(got.contains(address), sees, "{client}: {got}");
        assert!(got.contains(&format!("<message xmlns='jabber:client' from='{R}/bob'")), "{got}");
    }
}

/// XEP-0424 5: a tombstone replaces the retracted message.
#[test]
fn a_retracted_message_leaves_a_tombstone() {
    let mut scenario = archiving(&[]);
    scenario.sends(B, &join("bob"));
    scenario.clear();
    scenario.sends(B, &says("magic"));
    let (id, _) = received(&scenario.take(A)).pop().expect("the message");
    let retract = format!("<retract xmlns='urn:xmpp:message-retract:1' id='{id}'/>");
    scenario.sends(A, &format!("<message type='groupchat' to='{R}' id='no'>{retract}</message>"));
    assert_eq!(
        query_archive(&mut scenario, C, "").map(|all| all[0].1.clone()),
        Ok("magic".to_owned()),
        "not hers"
    );
    scenario.sends(B, &format!("<message type='groupchat' to='{R}' id='back'>{retract}</message>"));
    scenario.take(C);
    scenario.sends(C, &query(""));
    let got = scenario.take(C);
    let tombstone = format!("id='{id}'>");
    assert!(got[0].contains(&tombstone) && got[0].contains("<retracted "), "{got:#?}");
    assert!(!got.concat().contains("<body>magic"), "{got:#?}");
}

#[test]
fn further_elements_do_not_prevent_a_retraction() {
    let retracted = "<retracted xmlns='urn:xmpp:message-retract:1'/>";
    let no_store = "<no-store xmlns='urn:xmpp:hints'/>";
    let message = |content: String| format!("<message type='groupchat' to='{R}' id='m'>{content}</message>");
    for (in_message, in_retraction) in [(retracted, ""), ("", no_store)] {
        let mut scenario = archiving(&[]);
        scenario.sends(A, &message(format!("<body>magic</body>{in_message}")));
        let (id, _) = received(&scenario.take(A)).pop().expect("the message");
        let retract = format!("<retract xmlns='urn:xmpp:message-retract:1' id='{id}'/>{in_retraction}");
        scenario.sends(A, &message(retract));
        let archived = query_archive(&mut scenario, C, "").expect("the archive");
        assert_eq!(archived[0], (id, String::new()), "{in_message}{in_retraction}");
    }
}

#[test]
fn each_of_many_retractions_is_done_or_refused() {
    let mut scenario = archiving(&[]);
    scenario.sends(B, &join("bob"));
    scenario.clear();
    scenario.sends_together(B, &vec![says("magic"); 300]);
    let retract = |(id, _): &(String, String)| {
        let retract = format!("<retract xmlns='urn:xmpp:message-retract:1' id='{id}'/>");
        format!("<message type='groupchat' to='{R}' id='back'>{retract}</message>")
    };
    let retractions: Vec<String> = received(&scenario.take(B)).iter().map(retract).collect();
    scenario.sends_together(B, &retractions);
    // Errors wait until the connection has taken most of the reflections.
    scenario.flushes(B, 550);
    let refused = scenario.take(B).concat().matches("<resource-constraint").count();
    let room = EntityKey::Room(stentor_scenarios::bare(R));
    let all = StoreQuery::LogAfter { after: stentor_engine::LogId(0), limit: 1_000 };
    let QueryResult::Log(query_result) = scenario.memory.query(&room, &all) else { panic!("no log") };
    let left =
        query_result.iter().filter(|row| String::from_utf8_lossy(&row.value).contains("<body>magic")).count();
    assert_eq!((retractions.len(), left), (300, refused));
}

#[test]
fn retracted_subject_is_shown_no_more() {
    let mut scenario = archiving(&[]);
    scenario.sends(A, &format!("<message type='groupchat' to='{R}'><subject>4711</subject></message>"));
    let got = scenario.take(A).concat();
    let id = got.split("<stanza-id ").nth(1).and_then(|rest| rest.split("id='").nth(1)?.split('\'').next());
    let retract = format!("<retract xmlns='urn:xmpp:message-retract:1' id='{}'/>", id.expect("an id"));
    scenario.sends(A, &format!("<message type='groupchat' to='{R}' id='back'>{retract}</message>"));
    scenario.sends(B, &join("bob"));
    let got = scenario.take(B).concat();
    assert!(got.contains("<subject/>") && !got.contains(">4711<"), "{got}");
}

/// The room sets how long messages stay. The host has an upper limit.
#[test]
fn old_messages_are_deleted_from_the_room() {
    for (host, room, left) in [(None, "0", 3), (None, "4", 1), (Some(1), "4", 0), (Some(9), "4", 1)] {
        let scenario = host.map_or_else(Scenario::archiving, Scenario::archiving_for);
        let mut scenario = opened(scenario, &[("archivedays", room)]);
        for number in 0..3 {
            scenario.sends(A, &says(&number.to_string()));
            scenario.advance_time(60 * 3_600);
        }
        assert_eq!(scenario.expires().iter().any(|due| due == R), left < 3, "host {host:?}, room {room}");
        assert_eq!(scenario.expires(), [""; 0]);
        let got = query_archive(&mut scenario, C, "").expect("an answer");
        assert_eq!(got.len(), left, "host {host:?}, room {room}: {got:?}");
        scenario.sends(C, &join("carol"));
        assert_eq!(received(&scenario.take(C)).len(), left, "the history is the same");
    }
}

#[test]
fn history_without_archive_is_due_only_once() {
    let mut scenario = opened(Scenario::archiving_for(1), &[("enablearchiving", "0")]);
    scenario.sends(A, &says("stays"));
    scenario.advance_time(72 * 3_600);
    assert!(scenario.expires().iter().any(|due| due == R));
    scenario.advance_time(72 * 3_600);
    assert_eq!((scenario.expires().len(), scenario.log_of_room(R).len()), (0, 1));
}

/// At the start of the server, only rooms with occupants or unsent messages are loaded. Of the log, such a room reads
/// only the unsent messages.
#[test]
fn empty_room_is_not_loaded_at_start() {
    let mut scenario = archiving(&[]);
    for number in 0..200 {
        scenario.sends(A, &says(&number.to_string()));
    }
    let key = EntityKey::Room(stentor_scenarios::bare(R));
    let is_quiet = |scenario: &Scenario| {
        let query = StoreQuery::Record { collection: Collection("log"), key: "quiet".into() };
        scenario.memory.query(&key, &query) != QueryResult::Record(None)
    };
    let open = |scenario: &Scenario| match scenario.memory.query(&key, &StoreQuery::LogOpen { limit: 999 }) {
        QueryResult::Log(query_result) => query_result.len(),
        query_result => panic!("{query_result:?}"),
    };
    assert!(!is_quiet(&scenario) && open(&scenario) < 100, "{} are open", open(&scenario));
    scenario.sends(A, &format!("<presence type='unavailable' to='{R}/ann'/>"));
    assert_eq!((is_quiet(&scenario), open(&scenario)), (true, 0));
    // A room with an unconfirmed invitation is loaded.
    scenario.sends(A, &join("ann"));
    scenario.loses_forwards = true;
    let invite = "<x xmlns='http://jabber.org/protocol/muc#user'><invite to='bob@b.example'/></x>";
    scenario.dispatch(
        key.clone(),
        EntityEvent::Relay(
            Stanza::parse(&format!("<message from='{A}' to='{R}'>{invite}</message>")).unwrap(),
        ),
    );
    scenario.sends(A, &format!("<presence type='unavailable' to='{R}/ann'/>"));
    assert_eq!((is_quiet(&scenario), open(&scenario)), (false, 1));
    scenario.loses_forwards = false;
    scenario.clear();
    scenario.room_dies(R);
    scenario.wakes_room(R);
    scenario.assert_received(B, &["<message …<invite …"]);
    assert_eq!((is_quiet(&scenario), open(&scenario)), (true, 0));
}

#[test]
fn anonymous_authors_stay_hidden_after_whois_changes() {
    let mut scenario = archiving(&[]);
    scenario.sends(A, &says("before"));
    configures(&mut scenario, A, &[("whois", "anyone")]);
    scenario.sends(A, &says("after"));
    scenario.room_dies(R);
    let by_alice = "<field var='with'><value>alice@a.example</value></field>";
    for (client, known) in [(B, 1), (A, 2)] {
        assert_eq!(query_archive(&mut scenario, client, by_alice).unwrap().len(), known, "{client}");
        scenario.sends(client, &query(""));
        let got = scenario.take(client).concat();
        assert_eq!((got.matches("<body>").count(), got.matches("jid='alice@").count()), (2, known), "{got}");
        assert!(!got.contains("urn:stentor"), "{got}");
    }
}

#[test]
fn id_of_unarchived_message_is_a_position() {
    let mut scenario = archiving(&[]);
    scenario.sends(A, &says("1").replace("</body>", "</body><no-permanent-store xmlns='urn:xmpp:hints'/>"));
    scenario.sends(A, &says("2"));
    let all = received(&scenario.take(A));
    let field = |name: &str| format!("<field var='{name}'><value>{}</value></field>", all[0].0);
    assert_eq!(query_archive(&mut scenario, B, &field("after-id")), Ok(all[1..].to_vec()));
    assert!(
        query_archive(&mut scenario, B, &field("ids")).is_err_and(|error| error.contains("<item-not-found "))
    );
}
