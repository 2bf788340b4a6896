//! Each queue of parked requests, against a timeout, an overflow, a move and a crash. Each request gets one response.

use stentor_engine::{EntityCommand, EntityEvent, EntityKey, InboundDelivery, RequestId};
use stentor_entity_core::node_model::address::node_address;
use stentor_scenarios::{Scenario, bare, key};
use stentor_xmpp::Stanza;

const OWNER: &str = "ann@a.example/phone";
const SENDER: &str = "bob@a.example/desk";
const SERVICE: &str = "pubsub.a.example";
const ROOM: &str = "tea@rooms.a.example";
const PUBSUB: &str = "http://jabber.org/protocol/pubsub";
const MUC: &str = "http://jabber.org/protocol/muc";
/// More requests than a room reads at once, and more than fit into any queue, with or without padding.
const COUNTS: (usize, usize) = (40, 1_100);
const PADDING_BYTES: usize = 16 * 1024;
/// Seconds after which each deadline has passed that a scenario can reach.
const LONGEST_WAIT: u64 = 130;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    Timeout,
    Overflow,
    Move,
    Crash,
}

/// How the requests reach the entity.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Route {
    /// Directly, so that the sender's account does not park them first.
    Relay,
    /// The same, while the store is slow.
    SlowStore,
    /// The same, to a queue that waits only for the store, and so has no deadline.
    OnlyStore,
    Client,
    /// From another server. Here the replies to its stream are counted.
    Stream,
}

struct QueueUse {
    name: &'static str,
    /// Makes requests wait, and returns the entity at which they do.
    prepare: fn(&mut Scenario) -> EntityKey,
    /// A request with the id `ID`.
    request: fn() -> String,
    route: Route,
}

const USES: [QueueUse; 11] = [
    QueueUse { name: "owner's roster", prepare: silent_roster, request: read_items, route: Route::Relay },
    QueueUse {
        name: "check of subscribers",
        prepare: open_recheck,
        request: read_items,
        route: Route::Relay,
    },
    QueueUse { name: "node's reports", prepare: open_node_report, request: node_info, route: Route::Relay },
    QueueUse { name: "room's reports", prepare: open_room_report, request: ping_room, route: Route::Relay },
    QueueUse { name: "room's archive", prepare: create_room, request: read_archive, route: Route::SlowStore },
    QueueUse { name: "joins", prepare: silent_occupant, request: take_nickname, route: Route::Relay },
    QueueUse { name: "client's input", prepare: lost_change, request: list_rooms, route: Route::Client },
    QueueUse { name: "stream's requests", prepare: silent_roster, request: read_items, route: Route::Stream },
    QueueUse {
        name: "account's lock",
        prepare: create_personal_node,
        request: subscribe_to_owner,
        route: Route::OnlyStore,
    },
    QueueUse { name: "list of rooms", prepare: room_service, request: list_rooms, route: Route::OnlyStore },
    QueueUse { name: "list of nodes", prepare: node_service, request: list_nodes, route: Route::OnlyStore },
];

fn iq(kind: &str, to: &str, payload: &str) -> String {
    format!("<iq type='{kind}' id='ID' to='{to}'>{payload}</iq>")
}

fn form(name: &str, value: &str) -> String {
    format!("<x xmlns='jabber:x:data' type='submit'><field var='{name}'><value>{value}</value></field></x>")
}

fn read_items() -> String {
    iq("get", SERVICE, &format!("<pubsub xmlns='{PUBSUB}'><items node='n'/></pubsub>"))
}

fn node_info() -> String {
    iq("get", SERVICE, "<query xmlns='http://jabber.org/protocol/disco#info' node='n'/>")
}

fn ping_room() -> String {
    iq("get", ROOM, "<ping xmlns='urn:xmpp:ping'/>")
}

fn read_archive() -> String {
    iq("set", ROOM, "<query xmlns='urn:xmpp:mam:2'/>")
}

fn take_nickname() -> String {
    format!("<presence id='ID' to='{ROOM}/ann'><x xmlns='{MUC}'/></presence>")
}

fn list_rooms() -> String {
    iq("get", "rooms.a.example", "<query xmlns='http://jabber.org/protocol/disco#items'/>")
}

fn list_nodes() -> String {
    iq("get", SERVICE, "<query xmlns='http://jabber.org/protocol/disco#items'/>")
}

fn subscribe_to_owner() -> String {
    let subscribe = format!("<subscribe node='n' jid='{}'/>", bare(SENDER));
    iq("set", bare(OWNER).as_str(), &format!("<pubsub xmlns='{PUBSUB}'>{subscribe}</pubsub>"))
}

fn name_room(name: &str) -> String {
    iq("set", ROOM, &format!("<query xmlns='{MUC}#owner'>{}</query>", form("muc#roomconfig_roomname", name)))
}

fn create_node(scenario: &mut Scenario) -> EntityKey {
    scenario
        .sends(OWNER, &iq("set", SERVICE, &format!("<pubsub xmlns='{PUBSUB}'><create node='n'/></pubsub>")));
    EntityKey::Node(node_address(&bare(SERVICE), "n").unwrap())
}

fn create_personal_node(scenario: &mut Scenario) -> EntityKey {
    let create = format!("<create node='n'/><configure>{}</configure>", form("pubsub#access_model", "open"));
    scenario.sends(
        OWNER,
        &iq("set", bare(OWNER).as_str(), &format!("<pubsub xmlns='{PUBSUB}'>{create}</pubsub>")),
    );
    key(OWNER)
}

fn room_service(_: &mut Scenario) -> EntityKey {
    EntityKey::Service(bare("rooms.a.example"))
}

fn node_service(_: &mut Scenario) -> EntityKey {
    EntityKey::Service(bare(SERVICE))
}

fn subscribe(scenario: &mut Scenario) {
    let subscribe = format!("<pubsub xmlns='{PUBSUB}'><subscribe node='n' jid='{}'/></pubsub>", bare(SENDER));
    scenario.sends(SENDER, &iq("set", SERVICE, &subscribe));
}

fn restrict_node(scenario: &mut Scenario) {
    let configure = format!("<configure node='n'>{}</configure>", form("pubsub#access_model", "presence"));
    scenario
        .sends(OWNER, &iq("set", SERVICE, &format!("<pubsub xmlns='{PUBSUB}#owner'>{configure}</pubsub>")));
}

fn silent_roster(scenario: &mut Scenario) -> EntityKey {
    let node = create_node(scenario);
    restrict_node(scenario);
    scenario.cut_off = Some((key(OWNER), Vec::new()));
    node
}

fn open_recheck(scenario: &mut Scenario) -> EntityKey {
    let node = create_node(scenario);
    subscribe(scenario);
    scenario.unreachable = Some(key(OWNER));
    restrict_node(scenario);
    node
}

fn open_node_report(scenario: &mut Scenario) -> EntityKey {
    let node = create_node(scenario);
    scenario.loses_forwards = true;
    subscribe(scenario);
    node
}

fn create_room(scenario: &mut Scenario) -> EntityKey {
    scenario.sends(OWNER, &take_nickname());
    scenario.sends(OWNER, &name_room("Tea"));
    scenario.sends(OWNER, &format!("<message to='{ROOM}' type='groupchat'><body>Hello</body></message>"));
    scenario.key_of(ROOM)
}

fn open_room_report(scenario: &mut Scenario) -> EntityKey {
    let room = create_room(scenario);
    let public = form("muc#roomconfig_publicroom", "1");
    scenario.sends(OWNER, &iq("set", ROOM, &format!("<query xmlns='{MUC}#owner'>{public}</query>")));
    scenario.loses_forwards = true;
    scenario.sends(OWNER, &name_room("Coffee"));
    room
}

fn silent_occupant(scenario: &mut Scenario) -> EntityKey {
    let room = create_room(scenario);
    scenario.room_dies(ROOM);
    scenario.cut_off = Some((key(OWNER), Vec::new()));
    scenario.wakes_room(ROOM);
    room
}

fn lost_change(scenario: &mut Scenario) -> EntityKey {
    scenario.cut_off = Some((scenario.key_of(ROOM), Vec::new()));
    scenario.sends(SENDER, &name_room("Tea"));
    key(SENDER)
}

fn send(scenario: &mut Scenario, entity: &EntityKey, queue_use: &QueueUse, count: usize) {
    let request = (queue_use.request)();
    let is_padded = count == COUNTS.1 && request.starts_with("<iq");
    let padding = "x".repeat(if is_padded { PADDING_BYTES } else { 0 });
    for number in 1..=count as u64 {
        let xml = request.replace("ID", &format!("request-{number}-{padding}"));
        let from =
            |sender: &str| Stanza::parse(&xml.replacen(' ', &format!(" from='{sender}' "), 1)).unwrap();
        match queue_use.route {
            Route::Client => scenario.sends(SENDER, &xml),
            Route::Relay | Route::SlowStore | Route::OnlyStore => {
                scenario.dispatch(entity.clone(), EntityEvent::Relay(from(SENDER)))
            }
            Route::Stream => {
                let stanza = from("eve@there.example/x");
                let delivery =
                    EntityCommand::Deliver(InboundDelivery { stream: 1, number, previous: None, stanza });
                scenario.dispatch(entity.clone(), EntityEvent::Command(RequestId(number), delivery));
            }
        }
    }
}

/// The numbers of the requests that have got a response since the last call.
fn responses(scenario: &mut Scenario) -> Vec<usize> {
    let number = |xml: &String| xml.split_once(" id='request-")?.1.split('-').next()?.parse().ok();
    scenario.take(SENDER).iter().filter_map(number).collect()
}

fn check(queue_use: &QueueUse, fault: Fault) {
    let mut scenario = Scenario::archiving().without_golden_files();
    scenario.hosts_mut().is_clustered = true;
    scenario.come_online(&[OWNER, SENDER]);
    let entity = (queue_use.prepare)(&mut scenario);
    let count = if fault == Fault::Overflow { COUNTS.1 } else { COUNTS.0 };
    let start = |scenario: &mut Scenario| {
        send(scenario, &entity, queue_use, count);
        if fault != Fault::Overflow {
            assert_eq!((responses(scenario), scenario.take_replies()), (vec![], vec![]), "the requests wait");
        }
    };
    let cause = |scenario: &mut Scenario| match fault {
        Fault::Timeout => scenario.advance_time(LONGEST_WAIT),
        Fault::Overflow => {}
        Fault::Move if queue_use.route == Route::Client => {
            scenario.hands_over(SENDER);
            scenario.attaches(SENDER);
            scenario.gathered(SENDER);
        }
        Fault::Move => {
            // The sender's account would consume the error for a join, and send the join again.
            scenario.cut_off = Some((key(SENDER), Vec::new()));
            scenario.retires(&entity);
            let errors = scenario.cut_off.take().into_iter().flat_map(|(_, errors)| errors);
            let errors = errors.map(|error| String::from_utf8_lossy(&error.to_bytes()).into_owned());
            scenario.clients.get_mut(SENDER).unwrap().received.extend(errors);
        }
        Fault::Crash => scenario.reloads_entity(&entity),
    };
    let mut is_reported = false;
    let mut inject = |scenario: &mut Scenario| {
        cause(scenario);
        is_reported = !scenario.limits_reached.is_empty();
    };
    if matches!(queue_use.route, Route::SlowStore | Route::OnlyStore) {
        scenario.with_slow_queries(start, inject);
    } else {
        start(&mut scenario);
        inject(&mut scenario);
    }
    let has_expired = fault == Fault::Timeout && queue_use.route != Route::OnlyStore;
    assert_eq!(is_reported, has_expired || fault == Fault::Overflow, "{:?}", scenario.limits_reached);
    scenario.advance_time(LONGEST_WAIT);
    if queue_use.route == Route::Stream {
        assert_eq!(scenario.take_replies().len(), count);
    } else {
        let mut numbers = responses(&mut scenario);
        numbers.sort_unstable();
        assert_eq!(numbers, (1..=count).collect::<Vec<_>>());
    }
}

#[test]
fn each_parked_request_gets_one_response() {
    let mut failed = Vec::new();
    for queue_use in &USES {
        for fault in [Fault::Timeout, Fault::Overflow, Fault::Move, Fault::Crash] {
            if std::panic::catch_unwind(|| check(queue_use, fault)).is_err() {
                failed.push((queue_use.name, fault));
            }
        }
    }
    assert_eq!(failed, []);
}

#[test]
fn no_publication_reaches_a_subscriber_who_was_not_checked() {
    let item = "<publish node='n'><item id='i'><a xmlns='urn:example:a'>secret</a></item></publish>";
    let publish = iq("set", SERVICE, &format!("<pubsub xmlns='{PUBSUB}'>{item}</pubsub>"));
    for (is_of_backend, has_crashed) in [(false, false), (true, false), (false, true)] {
        let mut scenario = Scenario::online(&[OWNER, SENDER]).without_golden_files();
        let node = open_recheck(&mut scenario);
        if has_crashed {
            scenario.dies(&node);
        }
        if is_of_backend {
            let stanza = publish.replacen(' ', &format!(" from='{}' ", bare(OWNER)), 1);
            let submission = stentor_entity_core::submission::StanzaSubmission {
                stanza,
                receipt: None,
                expired: Vec::new(),
            };
            scenario.command_entity(node, submission.command());
        } else {
            scenario.sends(OWNER, &publish);
        }
        scenario.advance_time(LONGEST_WAIT);
        assert!(!scenario.take(SENDER).concat().contains("secret"), "{is_of_backend} {has_crashed}");
        scenario.unreachable = None;
        scenario.advance_time(10);
        assert!(scenario.take(SENDER).concat().contains("subscription='none'"));
    }
}
