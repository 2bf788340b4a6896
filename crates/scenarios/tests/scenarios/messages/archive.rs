//! XEP-0313, 0059 and 0441: the content of the archive, and how clients page through it.

use stentor_scenarios::Scenario;

const ALICE: &str = "alice@a.example/phone";
const BOB: &str = "bob@b.example/desk";

/// The response to a query: the ids and bodies of the messages, and the `<fin/>`.
struct MamPage {
    messages: Vec<(String, String)>,
    fin: String,
}

impl MamPage {
    fn bodies(&self) -> Vec<&str> {
        self.messages.iter().map(|(_, body)| &**body).collect()
    }

    fn is_complete(&self) -> bool {
        self.fin.contains("complete='true'")
    }

    fn edge(&self, name: &str) -> Option<&str> {
        between(&self.fin, &format!("<{name}>"), "<")
    }
}

fn between<'a>(text: &'a str, start: &str, end: &str) -> Option<&'a str> {
    let (_, rest) = text.split_once(start)?;
    rest.split_once(end).map(|(inner, _)| inner)
}

/// Sends a query with these form fields. `set` is the content of `<set/>`, `more` is further content of the query.
fn query_archive(scenario: &mut Scenario, fields: &[(&str, &str)], set: &str, more: &str) -> MamPage {
    let fields: String = fields
        .iter()
        .map(|(name, value)| format!("<field var='{name}'><value>{value}</value></field>"))
        .collect();
    let query = format!(
        "<iq type='set' id='q'><query xmlns='urn:xmpp:mam:2' queryid='&apos;f27'>\
         <x xmlns='jabber:x:data' type='submit'>{fields}</x>\
         <set xmlns='http://jabber.org/protocol/rsm'>{set}</set>{more}</query></iq>"
    );
    scenario.take(ALICE);
    scenario.sends(ALICE, &query);
    let mut got = scenario.take(ALICE);
    let fin = got.pop().unwrap_or_default();
    let messages = got.iter().map(|message| {
        assert!(message.contains("queryid='&apos;f27'") || message.contains("queryid=\"'f27\""), "{message}");
        let id = between(message, " id='", "'").expect("an id");
        (id.to_owned(), between(message, "<body>", "<").unwrap_or_default().to_owned())
    });
    MamPage { messages: messages.collect(), fin }
}

/// Alice and Bob have exchanged ten messages, one a second. The even ones are from Alice, the odd ones from Bob.
fn conversation() -> Scenario {
    let mut scenario = Scenario::archiving();
    scenario.come_online(&[ALICE, BOB]);
    for number in 0..10 {
        let (from, to) = if number % 2 == 0 { (ALICE, BOB) } else { (BOB, ALICE) };
        scenario.sends(from, &format!("<message to='{to}' type='chat'><body>{number}</body></message>"));
        scenario.advance_time(1);
    }
    scenario.advance_time(20);
    scenario
}

#[test]
fn each_page_has_the_requested_messages() {
    let mut scenario = conversation();
    let all = query_archive(&mut scenario, &[], "", "");
    assert_eq!(all.bodies(), ["0", "1", "2", "3", "4", "5", "6", "7", "8", "9"], "{}", all.fin);
    assert!(all.is_complete());
    let id = |number: usize| &all.messages[number].0;
    for max in 1..=11 {
        for start in 0..=10 {
            for is_backward in [false, true] {
                // A forward page starts at the message `start`. A backward page ends before it.
                let (name, item) = match (is_backward, start) {
                    (true, 10) => ("before", ""),
                    (true, start) => ("before", &**id(start)),
                    (false, 0) => ("after", ""),
                    (false, start) => ("after", &**id(start - 1)),
                };
                let (first, last) = match is_backward {
                    true => (start.saturating_sub(max), start),
                    false => (start, (start + max).min(10)),
                };
                let is_whole = if is_backward { first == 0 } else { last == 10 };
                for flip in ["", "<flip-page/>"] {
                    let set = format!("<max>{max}</max><{name}>{item}</{name}>");
                    let page = query_archive(&mut scenario, &[], &set, flip);
                    let mut expected: Vec<String> = (first..last).map(|number| number.to_string()).collect();
                    if !flip.is_empty() {
                        expected.reverse();
                    }
                    assert_eq!(page.bodies(), expected, "{set} {flip}");
                    assert_eq!(page.is_complete(), is_whole, "{set}: {}", page.fin);
                    let edges = (first < last).then(|| (&**id(first), &**id(last - 1)));
                    assert_eq!(page.edge("first").zip(page.edge("last")), edges, "{set} {flip}");
                }
            }
        }
    }
}

fn error_of(page: &MamPage) -> &str {
    let names =
        ["item-not-found", "bad-request", "feature-not-implemented", "jid-malformed", "policy-violation"];
    names.into_iter().find(|name| page.fin.contains(&format!("<{name} "))).unwrap_or("")
}

#[test]
fn filters_select_matching_messages() {
    let mut scenario = conversation();
    scenario.sends(ALICE, "<message to='alice@a.example' type='chat'><body>own</body></message>");
    scenario.sends(BOB, "<message to='alice@a.example' type='chat'><body>10</body></message>");
    scenario.advance_time(20);
    let all = query_archive(&mut scenario, &[], "", "");
    let id = |number: usize| all.messages[number].0.clone();
    let second = id(1);
    let fifth = id(4);
    // The first message has the time at which the scenario starts, 22:13:20.
    for (section, fields, expected) in [
        ("4.1.1: a bare address", &[("with", "bob@b.example")][..], "0 1 2 3 4 5 6 7 8 9 10"),
        ("4.1.1: a full one", &[("with", BOB)], "0 1 2 3 4 5 6 7 8 9 10"),
        ("4.1.1: another client of his", &[("with", "bob@b.example/away")], ""),
        ("4.1.1: nobody", &[("with", "carol@b.example")], ""),
        ("4.1.1: oneself", &[("with", "alice@a.example")], "own"),
        ("4.1.1: one's own client", &[("with", ALICE)], "0 1 2 3 4 5 6 7 8 9 own"),
        ("4.1.1: another own client", &[("with", "alice@a.example/away")], ""),
        (
            "4.1.2: both borders",
            &[("start", "2023-11-14T22:13:22Z"), ("end", "2023-11-14T22:13:24.000Z")],
            "2 3 4",
        ),
        ("4.1.2: another zone", &[("end", "2023-11-14T23:13:21+01:00")], "0 1"),
        (
            "4.1.2: a fraction",
            &[("start", "2023-11-14T22:13:28.0001Z"), ("end", "2023-11-14T22:13:29.9Z")],
            "9",
        ),
        ("4.1.2: nothing there", &[("start", "2030-01-01T00:00:00Z")], ""),
        (
            "4.1.2: the end of the calendar",
            &[("start", "2023-11-14T22:13:29Z"), ("end", "9999-12-31T23:59:59Z")],
            "9 own 10",
        ),
        ("4.1.2: nothing there at its end", &[("start", "9999-12-31T23:59:59Z")], ""),
        ("4.1.3: between ids", &[("after-id", &second), ("before-id", &fifth)], "2 3"),
        ("4.1.3: nothing between", &[("after-id", &fifth), ("before-id", &second)], ""),
        ("4.1.3: an id", &[("ids", &fifth)], "4"),
        (
            "4.1.4: rooms",
            &[("include-groupchat", "true"), ("with", "bob@b.example"), ("after-id", &fifth)],
            "5 6 7 8 9 10",
        ),
    ] {
        let page = query_archive(&mut scenario, fields, "", "");
        assert_eq!(page.bodies().join(" "), expected, "{section}: {}", page.fin);
        assert!(page.is_complete(), "{section}: {}", page.fin);
    }
    let field = format!(
        "<iq type='set' id='q'><query xmlns='urn:xmpp:mam:2'><x xmlns='jabber:x:data' type='submit'><field var='ids'>\
         <value>{fifth}</value><value>{second}</value><value>{fifth}</value></field></x></query></iq>"
    );
    scenario.sends(ALICE, &field);
    let got = scenario.take(ALICE);
    assert_eq!(got.len(), 3, "4.1.3: each id once, oldest first: {got:?}");
    assert!(got[0].contains("<body>1<") && got[1].contains("<body>4<"), "{got:?}");
}

#[test]
fn field_without_a_value_is_no_filter() {
    let mut scenario = conversation();
    scenario.clear();
    for name in ["with", "start", "end", "after-id", "before-id", "ids"] {
        let form = format!("<x xmlns='jabber:x:data' type='submit'><field var='{name}'/></x>");
        scenario.sends(
            ALICE,
            &format!("<iq type='set' id='q'><query xmlns='urn:xmpp:mam:2'>{form}</query></iq>"),
        );
        let received = scenario.take(ALICE).concat();
        assert_eq!(received.matches("<body>").count(), 10, "{name}: {received}");
    }
}

#[test]
fn invalid_archive_query_is_refused() {
    let mut scenario = conversation();
    for (section, fields, set, expected) in [
        (
            "4.1.3: an id that was never given",
            &[("after-id", "AAAAAAAAAAAAAAAAAAAAAA")][..],
            "",
            "item-not-found",
        ),
        ("4.1.3: one that is none", &[("ids", "1")], "", "item-not-found"),
        ("4.3.2: the same of pages", &[], "<after>1</after>", "item-not-found"),
        ("4.3.2: the same backward", &[], "<before>1</before>", "item-not-found"),
        ("4.1.5: a field that is not known", &[("full-text", "x")], "", "feature-not-implemented"),
        ("4.1.2: no time", &[("start", "yesterday")], "", "bad-request"),
        ("4.1.2: only a day", &[("end", "9999-12-31")], "", "bad-request"),
        ("4.1.1: no address", &[("with", "@")], "", "jid-malformed"),
        ("XEP-0059 2.6: an index", &[], "<index>3</index>", "feature-not-implemented"),
        ("XEP-0059 2.1: no number", &[], "<max>many</max>", "bad-request"),
    ] {
        let page = query_archive(&mut scenario, fields, set, "");
        assert_eq!((error_of(&page), page.messages.len()), (expected, 0), "{section}: {}", page.fin);
    }
    let count = query_archive(&mut scenario, &[], "<max>0</max>", "");
    assert_eq!((count.edge("count"), count.edge("first"), count.messages.len()), (Some("10"), None, 0));
}

/// XEP-0059 2.2.
#[test]
fn first_page_has_a_count_if_all_results_were_read() {
    let mut scenario = conversation();
    for set in ["", "<max>2</max>", "<max>2</max><before/>"] {
        let page = query_archive(&mut scenario, &[], set, "");
        assert_eq!(page.edge("count"), Some("10"), "{set}: {}", page.fin);
    }
    let first = query_archive(&mut scenario, &[], "<max>2</max>", "");
    let after = format!("<after>{}</after>", first.edge("last").unwrap());
    assert_eq!(query_archive(&mut scenario, &[], &after, "").edge("count"), None);
    for _ in 0..30 {
        scenario.sends(ALICE, &format!("<message to='{BOB}' type='chat'><body>more</body></message>"));
    }
    assert_eq!(query_archive(&mut scenario, &[], "<max>2</max>", "").edge("count"), None);
    assert_eq!(query_archive(&mut scenario, &[], "", "").edge("count"), Some("40"));
}

/// XEP-0059 2.7: the count is also right if there are more messages than are read at once.
#[test]
fn messages_are_counted_in_batches() {
    let mut scenario = Scenario::archiving();
    scenario.come_online(&[ALICE, BOB]);
    for number in 0..230 {
        scenario.sends(BOB, &format!("<message to='{ALICE}' type='chat'><body>{number}</body></message>"));
    }
    for before in ["", "<before/>"] {
        let count = query_archive(&mut scenario, &[("with", BOB)], &format!("<max>0</max>{before}"), "");
        assert_eq!((count.edge("count"), count.is_complete()), (Some("230"), false), "{}", count.fin);
    }
}

/// XEP-0313 5 and XEP-0441.
#[test]
fn account_reports_archive_range_and_preferences() {
    let mut scenario = Scenario::archiving();
    scenario.come_online(&[ALICE, BOB]);
    let get = |scenario: &mut Scenario, payload: &str| {
        scenario.sends(ALICE, &format!("<iq type='get' id='m'>{payload}</iq>"));
        scenario.take(ALICE).concat()
    };
    let metadata = "<metadata xmlns='urn:xmpp:mam:2'/>";
    assert!(get(&mut scenario, metadata).contains(metadata), "an empty archive has no edges");
    assert!(
        get(&mut scenario, "<prefs xmlns='urn:xmpp:mam:2'/>").contains("default='always'><always/><never/>")
    );
    let prefs = "<prefs xmlns='urn:xmpp:mam:2' default='never'><always><jid>bob@b.example</jid></always><never>\
                 <jid>bob@b.example/home</jid></never></prefs>";
    scenario.sends(ALICE, &format!("<iq type='set' id='p'>{prefs}</iq>"));
    assert!(scenario.take(ALICE).concat().contains(prefs));
    scenario.restarts();
    scenario.come_online(&[ALICE, BOB]);
    for (to, body) in
        [(BOB, "1"), ("bob@b.example/home", "2"), ("carol@b.example", "3"), ("bob@b.example", "4")]
    {
        scenario.sends(ALICE, &format!("<message to='{to}' type='chat'><body>{body}</body></message>"));
        scenario.advance_time(1);
    }
    let page = query_archive(&mut scenario, &[], "", "");
    assert_eq!(page.bodies(), ["1", "4"]);
    let edges = get(&mut scenario, metadata);
    for (name, (id, _)) in [("start", &page.messages[0]), ("end", &page.messages[1])] {
        assert!(edges.contains(&format!("<{name} id='{id}' timestamp='2023-11-14T22:")), "{edges}");
    }
}

/// When an account is loaded, it reads only its pending messages. Archived messages are not read, and do not
/// keep the account loaded.
#[test]
fn archived_messages_are_not_loaded() {
    use stentor_engine::{Collection, QueryResult, StoreQuery};
    let mut scenario = conversation();
    let open = |scenario: &Scenario, jid: &str| match scenario
        .memory
        .query(&stentor_scenarios::key(jid), &StoreQuery::LogOpen { limit: 99 })
    {
        QueryResult::Log(query_result) => query_result.len(),
        query_result => panic!("{query_result:?}"),
    };
    let is_quiet = |scenario: &Scenario, jid: &str| {
        let query = StoreQuery::Record { collection: Collection("log"), key: "quiet".into() };
        scenario.memory.query(&stentor_scenarios::key(jid), &query) != QueryResult::Record(None)
    };
    assert_eq!((scenario.log(ALICE).len(), open(&scenario, ALICE)), (10, 0));
    assert!(!is_quiet(&scenario, ALICE), "she may be sending");
    scenario.closes(ALICE);
    scenario.sends(BOB, "<message to='alice@a.example' type='chat'><body>waits</body></message>");
    scenario.advance_time(20);
    assert_eq!((scenario.log(ALICE).len(), open(&scenario, ALICE)), (11, 1));
    assert!(is_quiet(&scenario, ALICE), "a message that waits for her wakes nobody");
    scenario.restarts();
    scenario.connects(ALICE);
    scenario.sends(ALICE, "<presence/>");
    let got = scenario.take(ALICE).concat();
    assert_eq!((got.matches("<body>").count(), got.contains("waits")), (1, true), "{got}");
}

/// A refused message stays in its sender's history. The error is a separate entry.
#[test]
fn refused_message_stays_in_the_archive() {
    let mut scenario = conversation();
    scenario.sends(ALICE, "<message to='nobody@b.example' type='chat' id='n'><body>hello?</body></message>");
    scenario.advance_time(20);
    let page = query_archive(&mut scenario, &[("with", "nobody@b.example")], "", "");
    assert_eq!(page.bodies(), ["hello?", ""]);
}

#[test]
fn old_messages_are_deleted_except_offline_ones() {
    let mut scenario = Scenario::archiving_for(1);
    scenario.come_online(&[ALICE, BOB]);
    for number in 0..250 {
        scenario.sends(ALICE, &format!("<message to='{BOB}' type='chat'><body>{number}</body></message>"));
    }
    scenario.sends(ALICE, "<message to='carol@b.example' type='chat'><body>to nobody</body></message>");
    scenario.advance_time(3_600);
    scenario.account("dave@b.example");
    scenario.sends(ALICE, "<message to='dave@b.example' type='chat'><body>waits</body></message>");
    scenario.advance_time(22 * 3_600);
    assert_eq!((scenario.expires().len(), scenario.log(BOB).len()), (0, 250));
    scenario.advance_time(27 * 3_600);
    assert_eq!(scenario.expires().len(), 3);
    assert_eq!(
        (scenario.log(ALICE).len(), scenario.log(BOB).len(), scenario.log("dave@b.example").len()),
        (0, 0, 1)
    );

    // The offline message does not make its account due for expiry again until it is delivered.
    scenario.advance_time(48 * 3_600);
    assert_eq!(scenario.expires(), [""; 0]);
    scenario.drops_idle();
    scenario.come_online(&["dave@b.example/x"]);
    scenario.advance_time(20);
    assert_eq!(scenario.expires(), ["dave@b.example"]);
    assert_eq!(scenario.log("dave@b.example").len(), 0);
}

#[test]
fn delivered_message_expires_after_a_sleeping_stream_is_lost() {
    const LAPTOP: &str = "alice@a.example/laptop";
    let mut scenario = Scenario::archiving_for(1);
    scenario.come_online(&[ALICE, LAPTOP, BOB]);
    scenario.enables_sm(ALICE, true);
    scenario.loses_connection(ALICE);
    scenario.sends(BOB, "<message to='alice@a.example' type='chat'><body>delivered</body></message>");
    scenario.closes(LAPTOP);
    scenario.sends(BOB, "<message to='alice@a.example' type='chat'><body>waiting</body></message>");
    scenario.advance_time(15);
    scenario.restarts();
    scenario.advance_time(3 * 86_400);
    scenario.expires();
    let log = scenario.log(ALICE);
    assert!(log.len() == 1 && log[0].contains("waiting"), "{log:?}");
}

/// Another member, whose clock is ahead, may send the command.
#[test]
fn archive_outlasts_a_leap_of_the_clock() {
    let mut scenario = Scenario::archiving_for(1);
    scenario.come_online(&[ALICE, BOB]);
    scenario.sends(BOB, "<message to='alice@a.example' type='chat'><body>today</body></message>");
    scenario.hosts().limit_expiry_time(scenario.now.unix);
    scenario.advance_time(3 * 86_400);
    scenario.command(ALICE, stentor_engine::EntityCommand::Expire);
    assert_eq!(scenario.log(ALICE).len(), 1);
    scenario.hosts().limit_expiry_time(u64::MAX);
    scenario.command(ALICE, stentor_engine::EntityCommand::Expire);
    assert_eq!(scenario.log(ALICE).len(), 0);
}

#[test]
fn sleeping_account_has_no_timer() {
    const CAROL: &str = "carol@b.example";
    let mut scenario = Scenario::archiving_for(1);
    scenario.account(CAROL);
    scenario.drops_idle();
    scenario.command(CAROL, stentor_engine::EntityCommand::Flush);
    scenario.command(CAROL, stentor_engine::EntityCommand::Expire);
    assert_eq!(scenario.timers_of(&stentor_engine::EntityKey::User(stentor_scenarios::bare(CAROL))), 0);
}

#[test]
fn search_finds_words_under_each_name_of_the_field() {
    let mut scenario = conversation();
    for field in ["{urn:xmpp:fulltext:0}fulltext", "withtext", "full-text-search"] {
        let page = query_archive(&mut scenario, &[(field, "7")], "", "");
        assert!(page.bodies() == ["7"] && page.is_complete(), "{field}: {}", page.fin);
    }
    assert_eq!(query_archive(&mut scenario, &[("withtext", " ")], "", "").messages.len(), 10);
    assert!(
        query_archive(&mut scenario, &[("withtext", "7")], "<max>0</max>", "")
            .fin
            .contains("<count>1</count>")
    );
}

#[test]
fn long_search_stops_early_and_returns_cursor() {
    let mut scenario = Scenario::archiving();
    scenario.come_online(&[ALICE, BOB]);
    let filler = "x".repeat(50_000);
    for number in 0..250 {
        let text = if number % 249 == 0 { "Needle" } else { &filler };
        scenario.sends(BOB, &format!("<message to='{ALICE}' type='chat'><body>{text}</body></message>"));
        scenario.flushes(ALICE, number + 3);
    }
    for (first, edge, further) in
        [("<max>5</max>", "last", "after"), ("<max>5</max><before/>", "first", "before")]
    {
        let page = query_archive(&mut scenario, &[("withtext", "needle")], first, "");
        assert!(page.bodies() == ["Needle"] && !page.is_complete(), "{}", page.fin);
        let set = format!("<{further}>{}</{further}>", page.edge(edge).unwrap());
        let next = query_archive(&mut scenario, &[("withtext", "needle")], &set, "");
        assert!(
            next.is_complete() && next.messages.len() == 1 && next.messages != page.messages,
            "{}",
            next.fin
        );
    }
}

#[test]
fn found_message_is_still_delivered() {
    let mut scenario = Scenario::archiving();
    scenario.come_online(&[ALICE, BOB]);
    scenario.closes(ALICE);
    scenario.sends(BOB, "<message to='alice@a.example' type='chat'><body>needle</body></message>");
    scenario.connects(ALICE);
    assert_eq!(query_archive(&mut scenario, &[("withtext", "needle")], "", "").bodies(), ["needle"]);
    scenario.sends(ALICE, "<presence/>");
    assert!(scenario.take(ALICE).concat().contains("<body>needle"));
}

#[test]
fn long_query_id_is_not_repeated_in_each_result() {
    let mut scenario = conversation();
    scenario.clear();
    let id = "q".repeat(2_000);
    scenario
        .sends(ALICE, &format!("<iq type='set' id='q'><query xmlns='urn:xmpp:mam:2' queryid='{id}'/></iq>"));
    let got = scenario.take(ALICE);
    assert!(got.len() == 1 && got[0].contains("<not-acceptable "), "{got:?}");
}
