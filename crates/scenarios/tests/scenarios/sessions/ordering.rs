//! RFC 6120 10.1: stanzas that a client sends together have the same results as if it had waited for each response.

use stentor_engine::{EntityEvent, EntityKey, FromSession, StreamEnd};
use stentor_scenarios::{Scenario, bare, key};

const ANN: &str = "ann@a.example/phone";
const BOB: &str = "bob@a.example/desk";
const SERVICE: &str = "pubsub.a.example";
const ROOM: &str = "tea@rooms.a.example";
const PUBSUB: &str = "http://jabber.org/protocol/pubsub";
const MUC: &str = "http://jabber.org/protocol/muc";
const PUBLISH: &str = "<publish node='n'><item id='i'><a xmlns='urn:example:a'>new</a></item></publish>";

/// A request with the id `ID`. An empty `to` stands for the sender's account.
fn iq(kind: &str, to: &str, payload: &str) -> String {
    let to = if to.is_empty() { String::new() } else { format!(" to='{to}'") };
    format!("<iq type='{kind}' id='ID'{to}>{payload}</iq>")
}

fn pubsub(kind: &str, to: &str, content: &str) -> String {
    iq(kind, to, &format!("<pubsub xmlns='{PUBSUB}'>{content}</pubsub>"))
}

fn owner(kind: &str, to: &str, content: &str) -> String {
    iq(kind, to, &format!("<pubsub xmlns='{PUBSUB}#owner'>{content}</pubsub>"))
}

fn private(kind: &str, content: &str) -> String {
    iq(kind, "", &format!("<query xmlns='jabber:iq:private'>{content}</query>"))
}

fn disco(what: &str, to: &str, attributes: &str) -> String {
    iq("get", to, &format!("<query xmlns='http://jabber.org/protocol/disco#{what}'{attributes}/>"))
}

fn submitted(var: &str, value: &str) -> String {
    format!("<x xmlns='jabber:x:data' type='submit'><field var='{var}'><value>{value}</value></field></x>")
}

/// Ann sends `setup` one by one, and then the pair. Returns what she gets for the pair, sorted.
fn results(setup: &[&str], pair: [&str; 2], is_pipelined: bool) -> Vec<String> {
    let mut scenario = Scenario::online(&[ANN, BOB]);
    for stanza in setup {
        scenario.sends(ANN, stanza);
    }
    scenario.clear();
    let pair = [pair[0].replace("ID", "first"), pair[1].replace("ID", "second")];
    for stanzas in pair.chunks(if is_pipelined { 2 } else { 1 }) {
        scenario.sends_together(ANN, stanzas);
    }
    let mut received = scenario.take(ANN);
    received.sort();
    received
}

#[test]
fn pipelined_pair_equals_sequential_pair() {
    let restrict =
        format!("<configure node='n'>{}</configure>", submitted("pubsub#access_model", "whitelist"));
    let member =
        "<affiliations node='n'><affiliation jid='bob@a.example' affiliation='member'/></affiliations>";
    let card = iq("set", "", "<vCard xmlns='vcard-temp'><FN>new</FN></vCard>");
    let note = private("set", "<a xmlns='urn:example:a'>new</a>");
    let bookmark =
        private("set", "<storage xmlns='storage:bookmarks'><conference jid='new@b.example'/></storage>");
    let own_publish = pubsub("set", "", PUBLISH);
    let create = pubsub("set", SERVICE, "<create node='n'/>");
    let subscribe = pubsub("set", SERVICE, "<subscribe node='n' jid='ann@a.example'/>");
    let join = format!("<presence to='{ROOM}/ann'><x xmlns='{MUC}'/></presence>");
    let unlock = submitted("muc#roomconfig_persistentroom", "0");
    let unlock = iq("set", ROOM, &format!("<query xmlns='{MUC}#owner'>{unlock}</query>"));
    let leave = format!("<presence to='{ROOM}/ann' type='unavailable'/>");
    let rooms = disco("items", "rooms.a.example", "");
    let result = "type='result' id='second'";
    // The setup, the pair, and a part of the second response.
    let cases: [(&[&str], [&str; 2], &str); 18] = [
        (&[], [&card, &iq("get", "", "<vCard xmlns='vcard-temp'/>")], "<FN>new</FN>"),
        (&[], [&note, &private("get", "<a xmlns='urn:example:a'/>")], ">new<"),
        (&[], [&bookmark, &private("get", "<storage xmlns='storage:bookmarks'/>")], "new@b.example"),
        (&[], [&bookmark, &pubsub("get", "", "<items node='urn:xmpp:bookmarks:1'/>")], "new@b.example"),
        (&[], [&own_publish, &pubsub("get", "", "<items node='n'/>")], ">new<"),
        (&[], [&own_publish, &disco("items", "ann@a.example", "")], "node='n'"),
        (
            &[&own_publish],
            [&owner("set", "", "<delete node='n'/>"), &pubsub("get", "", "<items node='n'/>")],
            "item-not-found",
        ),
        (&[], [&create, &pubsub("set", SERVICE, PUBLISH)], result),
        (&[], [&create, &subscribe], "'subscribed'"),
        (&[], [&create, &owner("set", SERVICE, &restrict)], result),
        (&[], [&create, &owner("set", SERVICE, member)], result),
        (&[], [&create, &owner("set", SERVICE, "<delete node='n'/>")], result),
        (&[], [&create, &disco("info", SERVICE, " node='n'")], result),
        (&[], [&create, &disco("items", SERVICE, "")], "node='n'"),
        (&[], [&create, &pubsub("get", SERVICE, "<affiliations/>")], "'owner'"),
        (&[&create], [&subscribe, &pubsub("get", SERVICE, "<subscriptions/>")], "'subscribed'"),
        (&[&join], [&unlock, &rooms], "jid='tea@"),
        (&[&join, &unlock], [&leave, &rooms], "#items'/>"),
    ];
    for (setup, pair, expected) in cases {
        let pipelined = results(setup, pair, true);
        assert_eq!(pipelined, results(setup, pair, false), "{pair:?}");
        let is_expected = |stanza: &String| stanza.contains("id='second'") && stanza.contains(expected);
        assert!(pipelined.iter().any(is_expected), "{pair:?}: {pipelined:?}");
    }
}

#[test]
fn last_item_precedes_the_subscribers_next_publication() {
    let mut scenario = Scenario::online(&[ANN]);
    let old = PUBLISH.replace("id='i'", "id='h'").replace("new", "old");
    scenario
        .sends_together(ANN, &[pubsub("set", SERVICE, "<create node='n'/>"), pubsub("set", SERVICE, &old)]);
    scenario.clear();
    let subscribe = pubsub("set", SERVICE, "<subscribe node='n' jid='ann@a.example'/>");
    scenario.sends_together(ANN, &[subscribe, pubsub("set", SERVICE, PUBLISH)]);
    let received = scenario.take(ANN).concat();
    let positions = ["'subscribed'", ">old<", ">new<"].map(|text| received.find(text).expect(text));
    assert!(positions.is_sorted(), "{received}");
}

/// Bob, who is not Ann's contact, subscribes to her node. Returns her requests to restrict it and to publish.
fn restriction_and_publication(scenario: &mut Scenario) -> [String; 2] {
    scenario.sends(ANN, &pubsub("set", SERVICE, "<create node='n'/>"));
    scenario.sends(BOB, &pubsub("set", SERVICE, "<subscribe node='n' jid='bob@a.example'/>"));
    scenario.clear();
    let restrict =
        format!("<configure node='n'>{}</configure>", submitted("pubsub#access_model", "presence"));
    [owner("set", SERVICE, &restrict), pubsub("set", SERVICE, PUBLISH).replace("ID", "publish")]
}

#[test]
fn publication_after_a_restriction_does_not_reach_excluded_subscribers() {
    let mut scenario = Scenario::online(&[ANN, BOB]);
    let requests = restriction_and_publication(&mut scenario);
    scenario.sends_together(ANN, &requests);
    let responses = scenario.take(ANN).concat();
    assert!(responses.contains("type='result' id='publish'"), "{responses}");
    let received = scenario.take(BOB).concat();
    assert!(received.contains("subscription='none'") && !received.contains(">new<"), "{received}");
}

#[test]
fn publication_is_refused_if_the_owners_roster_does_not_arrive_in_time() {
    let mut scenario = Scenario::online(&[ANN, BOB]);
    let requests = restriction_and_publication(&mut scenario);
    scenario.unreachable = Some(key("ann@a.example"));
    scenario.sends_together(ANN, &requests);
    let early = scenario.take(ANN).concat();
    assert!(!early.contains("id='publish'"), "{early}");
    scenario.advance_time(9);
    let responses = scenario.take(ANN).concat();
    assert!(responses.contains("id='publish'><error type='wait'>"), "{responses}");
}

#[test]
fn lost_request_delays_only_dependent_stanzas_until_the_timeout() {
    let mut scenario = Scenario::online(&[ANN, BOB]);
    scenario.cut_off = Some((key("carol@a.example"), Vec::new()));
    let lost = iq("get", "carol@a.example", "<vCard xmlns='vcard-temp'/>");
    let chat = "<message to='bob@a.example' type='chat'><body>hello</body></message>".to_owned();
    let block = iq("set", "", "<block xmlns='urn:xmpp:blocking'><item jid='carol@a.example'/></block>");
    scenario.sends_together(ANN, &[lost, chat, block]);
    scenario.assert_received(BOB, &["…<body>hello</body>…"]);
    scenario.advance_time(9);
    scenario.assert_received(ANN, &[]);
    scenario.advance_time(3);
    scenario.assert_received(ANN, &["<iq …type='result'…"]);
}

#[test]
fn recipient_that_has_timed_out_delays_nothing_until_it_responds() {
    let mut scenario = Scenario::online(&[ANN]);
    let request = iq("get", "carol@a.example", "<vCard xmlns='vcard-temp'/>");
    let dependent = iq("set", "", "<unblock xmlns='urn:xmpp:blocking'/>");
    let pair = [request.clone(), dependent];
    let results = |scenario: &mut Scenario| scenario.take(ANN).concat().matches("type='result'").count();
    scenario.cut_off = Some((key("carol@a.example"), Vec::new()));
    scenario.sends_together(ANN, &[pair.clone(), pair.clone(), pair.clone()].concat());
    scenario.advance_time(12);
    assert_eq!(results(&mut scenario), 3);
    let cut_off = scenario.cut_off.take();
    scenario.sends(ANN, &request);
    scenario.clear();
    scenario.cut_off = cut_off;
    scenario.sends_together(ANN, &pair);
    assert_eq!(results(&mut scenario), 0);
}

#[test]
fn stanzas_behind_a_creation_survive_the_end_of_the_stream() {
    let mut scenario = Scenario::online(&[ANN, BOB]);
    let (session, _) = scenario.would_attach(ANN);
    scenario.delayed = Some(Vec::new());
    let chat = "<message to='bob@a.example' type='chat'><body>done</body></message>".to_owned();
    scenario.sends_together(
        ANN,
        &[pubsub("set", SERVICE, "<create node='n'/>"), pubsub("set", SERVICE, PUBLISH), chat],
    );
    let closed = FromSession::Detached { attachment: 0, end: StreamEnd::Closed };
    scenario.dispatch(key(ANN), EntityEvent::Session(session, closed));
    for (node, event) in scenario.delayed.take().unwrap() {
        scenario.dispatch(node, event);
    }
    scenario.sends(BOB, &pubsub("get", SERVICE, "<items node='n'/>"));
    scenario.assert_received(BOB, &["…<body>done</body>…", "…>new<…"]);
}

#[test]
fn stanzas_that_wait_are_handled_by_the_next_user() {
    let mut scenario = Scenario::online(&[ANN]);
    scenario.delayed = Some(Vec::new());
    let publish = pubsub("set", SERVICE, PUBLISH).replace("ID", "second");
    scenario.sends_together(ANN, &[pubsub("set", SERVICE, "<create node='n'/>"), publish]);
    scenario.cut_off = Some((key(ANN), Vec::new()));
    for (node, event) in scenario.delayed.take().unwrap() {
        scenario.dispatch(node, event);
    }
    scenario.cut_off = None;
    scenario.reloads(ANN);
    assert!(scenario.take(ANN).iter().any(|stanza| stanza.contains("type='result' id='second'")));
}

#[test]
fn list_request_does_not_overtake_a_late_report_in_a_cluster() {
    let create = pubsub("set", SERVICE, "<create node='n'/>");
    let publish = pubsub("set", SERVICE, PUBLISH);
    let subscribe = pubsub("set", SERVICE, "<subscribe node='n' jid='ann@a.example'/>");
    let join = format!("<presence to='{ROOM}/ann'><x xmlns='{MUC}'/></presence>");
    let unlock = submitted("muc#roomconfig_persistentroom", "0");
    let unlock = iq("set", ROOM, &format!("<query xmlns='{MUC}#owner'>{unlock}</query>"));
    let leave = format!("<presence to='{ROOM}/ann' type='unavailable'/>");
    let nodes = disco("items", SERVICE, "");
    let subscriptions = pubsub("get", SERVICE, "<subscriptions/>");
    let rooms = disco("items", "rooms.a.example", "");
    // The setup, the change, the request for a list, and a part of its response.
    let cases: [(&[&str], &str, &str, &str); 5] = [
        (&[], &create, &nodes, "node='n'"),
        (&[&create], &subscribe, &subscriptions, "'subscribed'"),
        (&[&create, &publish], &subscribe, &subscriptions, "'subscribed'"),
        (&[&join], &unlock, &rooms, "jid='tea@"),
        (&[&join, &unlock], &leave, &rooms, "#items'/>"),
    ];
    for (setup, change, list, expected) in cases {
        let mut scenario = Scenario::clustered(&[ANN]);
        for stanza in setup {
            scenario.sends(ANN, stanza);
        }
        scenario.clear();
        scenario.loses_forwards = true;
        scenario.sends_together(ANN, &[change.to_owned(), list.replace("ID", "list")]);
        let early = scenario.take(ANN).concat();
        assert!(!early.contains("<iq ") && !early.contains(">new<"), "{change}: {early}");
        scenario.loses_forwards = false;
        scenario.advance_time(6);
        let received = scenario.take(ANN);
        let is_expected = |stanza: &String| stanza.contains("id='list'") && stanza.contains(expected);
        assert!(received.iter().any(is_expected), "{change}: {received:?}");
    }
}

#[test]
fn unreachable_service_delays_all_but_publications_until_the_timeout() {
    let mut scenario = Scenario::clustered(&[ANN, BOB]);
    scenario.unreachable = Some(EntityKey::Service(bare(SERVICE)));
    scenario.sends(ANN, &pubsub("set", SERVICE, "<create node='n'/>"));
    scenario.advance_time(7);
    scenario.assert_received(ANN, &[]);
    scenario.sends(BOB, &pubsub("set", SERVICE, PUBLISH));
    scenario.assert_received(BOB, &["<iq …<forbidden…"]);
    scenario.advance_time(2);
    scenario.assert_received(ANN, &["<iq …type='result'…"]);
}

fn enter(nick: &str) -> String {
    format!("<presence to='{ROOM}/{nick}'><x xmlns='{MUC}'/></presence>")
}

fn groupchat(content: &str) -> String {
    format!("<message to='{ROOM}' type='groupchat'>{content}</message>")
}

#[test]
fn message_to_a_missing_room_does_not_delay_the_first_one_after_its_creation() {
    let mut scenario = Scenario::online(&[ANN]);
    let subject = groupchat("<subject>new</subject>");
    scenario.sends_together(
        ANN,
        &[groupchat("<body>early</body>"), enter("ann"), subject, disco("info", ROOM, "")],
    );
    let received = scenario.take(ANN).concat();
    assert!(received.contains("<value>new</value>"), "{received}");
}

#[test]
fn refused_nickname_does_not_drop_the_messages_before_a_leave() {
    let mut scenario = Scenario::online(&[ANN, BOB]);
    scenario.sends_together(BOB, &[enter("bob"), groupchat("<body>open</body>")]);
    scenario.sends(ANN, &enter("ann"));
    scenario.clear();
    let leave = format!("<presence to='{ROOM}/ann' type='unavailable'/>");
    scenario.sends_together(ANN, &[enter("bob"), groupchat("<body>bye</body>"), leave]);
    scenario.assert_received(ANN, &["…<conflict…", "…<body>bye</body>…", "<presence …type='unavailable'…"]);
}

#[test]
fn invalid_join_does_not_drop_the_messages_before_a_leave() {
    let without_nickname = format!("<presence to='{ROOM}'><x xmlns='{MUC}'/></presence>");
    let status = "a".repeat(17 * 1024);
    let too_large = format!("<presence to='{ROOM}/ann'><status>{status}</status></presence>");
    for (presence, error) in [(without_nickname, "…<jid-malformed…"), (too_large, "…<policy-violation…")]
    {
        let mut scenario = Scenario::online(&[ANN, BOB]);
        scenario.sends_together(BOB, &[enter("bob"), groupchat("<body>open</body>")]);
        scenario.sends(ANN, &enter("ann"));
        scenario.clear();
        let leave = format!("<presence to='{ROOM}/ann' type='unavailable'/>");
        scenario.sends_together(ANN, &[presence, groupchat("<body>bye</body>"), leave]);
        scenario.assert_received(ANN, &[error, "…<body>bye</body>…", "<presence …type='unavailable'…"]);
    }
}

#[test]
fn room_list_follows_the_message_that_unlocks_a_room() {
    let mut scenario = Scenario::online(&[ANN]);
    scenario.sends(ANN, &enter("ann"));
    scenario.advance_time(12);
    scenario.sends_together(ANN, &[groupchat("<body>open</body>"), disco("items", "rooms.a.example", "")]);
    let received = scenario.take(ANN);
    assert!(received.iter().any(|stanza| stanza.contains("#items'><item jid='tea@")), "{received:?}");
}

#[test]
fn unavailable_presence_waits_for_a_query_of_a_rooms_archive() {
    let mut scenario = Scenario::archiving();
    scenario.come_online(&[ANN]);
    scenario.sends(ANN, &enter("ann"));
    scenario.clear();
    let stanzas =
        [iq("set", ROOM, "<query xmlns='urn:xmpp:mam:2'/>"), "<presence type='unavailable'/>".to_owned()];
    scenario.with_slow_queries(|scenario| scenario.sends_together(ANN, &stanzas), |_| {});
    let received = scenario.take(ANN).concat();
    assert!(received.contains("<fin ") && received.contains("type='unavailable'"), "{received}");
}

#[test]
fn presence_of_an_approval_does_not_replace_later_directed_presence() {
    let laptop = "ann@a.example/laptop";
    for (sender, other, to) in
        [(ANN, laptop, "bob@a.example"), (laptop, ANN, "bob@a.example"), (ANN, laptop, BOB)]
    {
        let mut scenario = Scenario::online(&[ANN, laptop, BOB]);
        scenario.sends(BOB, "<presence type='subscribe' to='ann@a.example'/>");
        scenario.begins_race();
        scenario.sends(ANN, "<presence type='subscribed' to='bob@a.example'/>");
        scenario.sends(sender, &format!("<presence to='{to}' type='unavailable'/>"));
        scenario.ends_race();
        let received = scenario.take(BOB);
        let last_of = |client: &str| received.iter().rfind(|stanza| stanza.contains(client)).unwrap();
        assert!(last_of(sender).contains("unavailable"), "{received:?}");
        assert!(!last_of(other).contains("unavailable"), "{received:?}");
    }
}

#[test]
fn new_request_follows_the_removal_of_a_blocked_contact() {
    let mut scenario = Scenario::online(&[ANN, BOB]);
    scenario.befriends(ANN, BOB);
    scenario
        .sends(ANN, &iq("set", "", "<block xmlns='urn:xmpp:blocking'><item jid='bob@a.example'/></block>"));
    let stanzas = [
        iq(
            "set",
            "",
            "<query xmlns='jabber:iq:roster'><item jid='bob@a.example' subscription='remove'/></query>",
        ),
        iq("set", "", "<unblock xmlns='urn:xmpp:blocking'/>"),
        "<presence type='subscribe' to='bob@a.example'/>".to_owned(),
    ];
    scenario.sends_together(ANN, &stanzas);
    scenario.clear();
    scenario.sends(ANN, &iq("get", "", "<query xmlns='jabber:iq:roster'/>"));
    scenario.assert_received(ANN, &["…ask='subscribe'…"]);
}

#[test]
fn list_of_subscriptions_follows_a_kick() {
    let laptop = "ann@a.example/laptop";
    let mut scenario = Scenario::online(&[ANN, laptop]);
    scenario.sends(ANN, &enter("ann"));
    scenario.sends(laptop, &enter("laptop"));
    scenario.sends(ANN, &iq("set", ROOM, "<subscribe xmlns='urn:xmpp:mucsub:0' nick='ann'/>"));
    let list = iq("get", "rooms.a.example", "<subscriptions xmlns='urn:xmpp:mucsub:0'/>");
    scenario.clear();
    scenario.sends(ANN, &list);
    scenario.assert_received(ANN, &["…<subscription …"]);
    let kick =
        iq("set", ROOM, &format!("<query xmlns='{MUC}#admin'><item nick='laptop' role='none'/></query>"));
    scenario.sends_together(ANN, &[kick, list]);
    let received = scenario.take(ANN).concat();
    assert!(received.contains("<subscriptions xmlns='urn:xmpp:mucsub:0'/>"), "{received}");
}
