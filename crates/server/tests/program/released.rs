//! The program uses the data that earlier commits stored. `crates/store/tests/golden/README.md` describes it. The
//! tests of the store show that all engines and the backup have the same rows.

use std::path::{Path, PathBuf};
use std::process::Command;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustix::process::Signal;

use stentor_testkit::certificates::write_private;
use stentor_testkit::checked::{CheckedServer, address, wait_for};
use stentor_testkit::client::TestClient;
use stentor_testkit::metrics::values;
use stentor_testkit::mock_service::MockService;

use crate::domains::{PROFILE, change_file};

const HALL: &str = "hall@rooms.example.org";
const NODES: &str = "pubsub.example.org";
const ALICE: &str = "alice@example.org";

#[track_caller]
fn assert_contains(text: &str, expected: &[&str]) {
    for expected in expected {
        assert!(text.contains(expected), "{expected}: {text}");
    }
}

/// Sends a request. Returns everything received up to the end of its response.
fn send_iq(client: &mut TestClient, kind: &str, to: &str, payload: &str) -> String {
    client.send(&format!("<iq type='{kind}' id='old' to='{to}'>{payload}</iq>"));
    client.read_until("id='old'") + &client.sync()
}

fn items(node: &str) -> String {
    format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='{node}'/></pubsub>")
}

#[test]
fn data_of_the_last_release_is_used() {
    check_golden_data(CheckedServer::start(&[]).kill_and_unpack(&golden("2da2d77/fjall.tar.gz")), 3);
}

#[test]
fn backup_of_the_last_release_is_used() {
    let server = CheckedServer::start(&[]);
    let backup = server.folder().join("backup");
    let unpacked = Command::new("gzip").arg("-dc").arg(golden("2da2d77/rooms.jsonl.gz")).output().unwrap();
    std::fs::write(&backup, unpacked.stdout).unwrap();
    check_golden_data(server.kill_and_restore(&backup), 3);
}

/// A server on the store of `f7c30a5` or a later release, and the receiver of its webhook.
pub(crate) fn on_data_of(release: &str) -> (CheckedServer, MockService) {
    with_data_of(CheckedServer::start(&[]), release)
}

/// Restarts a server as [`on_data_of`] starts one.
pub(crate) fn with_data_of(server: CheckedServer, release: &str) -> (CheckedServer, MockService) {
    let receiver = MockService::start();
    receiver.respond_always(200, "");
    let secret = STANDARD.encode([1; 32]);
    write_private(&server.folder().join("secrets"), &secret);
    write_private(&server.folder().join("hook"), &format!("whsec_{secret}"));
    let webhook = format!("[[webhook]]\nname = 'backend'\nurl = '{}'\nsecret_file = 'hook'\n", receiver.url);
    change_file(&server, |text| text + PROFILE + "[tls]\nsecret_file = 'secrets'\n" + &webhook);
    (server.kill_and_unpack(&golden(&format!("{release}/fjall.tar.gz"))), receiver)
}

/// Besides the data that `check_golden_data` checks, this store has that of administration, and events for a webhook.
#[test]
fn data_of_format_level_2_is_used() {
    let (server, receiver) = on_data_of("f7c30a5");
    check_outputs(
        &server,
        &[
            ("domain list", &["shop.example", "closed.example", "acme-corp"]),
            ("certificate show shop.example", &["added"]),
            ("group show team@example.org", &["The Team", "gina@example.org", "hugo@example.org"]),
            ("token list", &["billing"]),
            ("admin list", &["gina@example.org", "moderate"]),
            ("audit", &["group.create", "domain.add"]),
            ("user banned", &["spammer@far.example"]),
            ("report list", &["pest@far.example"]),
            ("archive export hugo@example.org", &["hello Hugo", "from a backend"]),
            ("archive export ivy@example.net", &["moved along"]),
        ],
    );
    wait_for("the stored events arrive", || receiver.requests().concat().contains("hugo@example.org"));
    check_golden_data(server, 3);
}

/// Besides the data that `check_golden_data` checks, this store has chat lists, a room's subscriber and a node's relay.
#[test]
fn data_of_format_level_3_is_used() {
    let (server, _receiver) = on_data_of("06ba523");
    check_outputs(
        &server,
        &[
            ("chat list lea@example.org", &["count me", "for subscribers", "Welcome aboard"]),
            ("profile show kim@example.org", &["Kim Example"]),
            ("block list kim@example.org", &["pest.example"]),
            ("welcome show --domain example.org", &["Welcome aboard"]),
        ],
    );
    let mut lea = TestClient::bound(&server, address("released"), "lea@example.org/new");
    lea.send("<presence/>");
    let mut received = lea.read_until("by the relay");
    let mut kim = TestClient::bound(&server, address("released"), "kim@example.org/new");
    let item = "<publish node='large'><item><x xmlns='urn:example'>second item</x></item></publish>";
    send_iq(
        &mut kim,
        "set",
        NODES,
        &format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'>{item}</pubsub>"),
    );
    received += &lea.read_until("second item");
    if !received.contains("for subscribers") {
        received += &lea.read_until("for subscribers");
    }
    assert_contains(&received, &["count me"]);
    check_golden_data(server, 4);
}

/// Besides the data that `check_golden_data` checks, this store has compressed messages, and the records of level 4.
#[test]
fn data_of_format_level_4_is_used() {
    let (server, _receiver) = on_data_of("847f005");
    check_outputs(
        &server,
        &[
            ("chat list nora@example.org", &["to be deleted", "lab@rooms.example.org/Otto", "in private"]),
            ("archive export nora@example.org", &["a compressed message"]),
            ("user search ora", &["Nora Example"]),
            ("room show lab@rooms.example.org", &["node=News"]),
            ("room subscribers lab@rooms.example.org", &["pia@example.org"]),
            ("trace nora@example.org otto@example.org", &["the script rule dropped it"]),
        ],
    );
    assert!(
        !server
            .run_json(&["archive", "search", "otto@example.org", "deleted"])
            .to_string()
            .contains("to be deleted")
    );
    let mut pia = TestClient::bound(&server, address("released"), "pia@example.org/new");
    pia.send("<presence/>");
    let mut received = pia.read_until("waits compressed");
    if !received.contains("after the gap") {
        received += &pia.read_until("after the gap");
    }
    assert!(received.contains("before the gap") && !received.contains("in the gap"), "{received}");
    drop(pia);
    for name in ["lab", "crew"] {
        server.allow_loaded(name);
    }
    check_golden_data(server, 4);
}

/// Besides the data that `check_golden_data` checks, this store has messages as phrases, and the records of level 5.
#[test]
fn data_of_format_level_5_is_used() {
    let (server, _receiver) = on_data_of("49ead88");
    check_outputs(
        &server,
        &[
            ("archive export sam@example.org", &["a short phrase"]),
            ("chat list shop@example.org", &["from the shop", "in the last room"]),
            ("room show deal@rooms.example.org", &["The Deal", "vera@example.org"]),
            ("group show class@example.org", &["tess@example.org", "\"is_restricted\": true"]),
            ("check push sam@example.org", &["push.example.org"]),
        ],
    );
    check_golden_data(server, 4);
}

/// Besides the data that `check_golden_data` checks, this store has the records of level 6.
#[test]
fn data_of_format_level_6_is_used() {
    let (server, _receiver) = on_data_of("0080e56");
    check_outputs(
        &server,
        &[
            ("contact list zoe@example.org", &["Wim Wolf"]),
            ("group show choir@example.org", &["wim@example.org", "xenia@example.org"]),
            ("chat list zoe@example.org", &["quiet@rooms.example.org", "Quiet"]),
            ("check push wim@example.org", &["phone/"]),
            ("token list", &["tenant"]),
            ("room show case@rooms.example.org", &["The Case"]),
            ("room set case@rooms.example.org", &["\"user_created\": true"]),
        ],
    );
    let contacts = server.run_json(&["contact", "list", "zoe@example.org"]);
    assert_eq!(contacts.as_array().unwrap().len(), 1, "dormant members are no contacts: {contacts}");
    check_golden_data(server, 4);
}

/// Besides the data that `check_golden_data` checks, this store has the records of level 7.
#[test]
fn data_of_format_level_7_is_used() {
    let (server, _receiver) = on_data_of("b306cb0");
    check_outputs(
        &server,
        &[
            ("contact list cleo@example.org", &["Bea Berg", "Ida on Bass"]),
            ("user show dirk@example.org", &["\"cause\": \"suspended\""]),
            ("user show kurt@example.org", &["\"cause\": \"banned\""]),
            ("invitation list --expired", &["Jana Jung", "\"is_renewable\": true"]),
            ("token list", &["legacy"]),
            ("node show commands", &["wake_subscribers=1", "van@example.org/phone"]),
            ("node items commands", &["unlock the van"]),
            ("report show fe5d0ac52a5ae5a4a26a@example.org", &["reported in a room"]),
            ("report show fe5d0ac52a56116c4fe8@example.org", &["reported in a chat"]),
            ("room set pier@rooms.example.org --member gus@example.org", &["gus@example.org is left out"]),
        ],
    );
    let contacts = || server.run_json(&["contact", "list", "cleo@example.org"]);
    assert_eq!(contacts().as_array().unwrap().len(), 2, "dormant members are no contacts");
    server.run_json(&["user", "enable", "dirk@example.org"]);
    wait_for("the name that Cleo gave him", || contacts().to_string().contains("The Drummer"));
    check_golden_data(server, 4);
}

/// U+A7DD has a lower case only from Unicode 18 on.
#[test]
fn account_with_a_capital_letter_of_unicode_18_logs_in() {
    let (server, _receiver) = on_data_of("b306cb0");
    let mut client = TestClient::bound(&server, address("released"), "\u{a7dd}na@example.org/a");
    client.send("<presence/>");
    client.read_until("waits for a capital");
    drop(client);
    crate::domains::stop(server);
}

/// Runs each command, and checks that its JSON has these texts.
#[track_caller]
fn check_outputs(server: &CheckedServer, commands: &[(&str, &[&str])]) {
    for (command, expected) in commands {
        let output = server.command(&command.split(' ').chain(["--json"]).collect::<Vec<_>>());
        assert_contains(&String::from_utf8_lossy(&output.stdout), expected);
    }
}

pub(crate) fn golden(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../store/tests/golden").join(name)
}

/// Checks the data that all releases since `2da2d77` have. `node_count` is the number of nodes in the store.
fn check_golden_data(mut server: CheckedServer, node_count: usize) {
    let mut alice = TestClient::bound(&server, address("released"), "alice@example.org/new");
    accounts(&server, &mut alice);
    check_offline_messages(&server);
    rooms(&server, &mut alice);
    assert_contains(&send_iq(&mut alice, "get", NODES, &items("News")), &["item one", "item two"]);
    let subscribers =
        "<pubsub xmlns='http://jabber.org/protocol/pubsub#owner'><subscriptions node='News'/></pubsub>";
    assert_contains(&send_iq(&mut alice, "get", NODES, subscribers), &["bob@example.org"]);
    let list = "<query xmlns='http://jabber.org/protocol/disco#items'/>";
    assert_contains(&send_iq(&mut alice, "get", NODES, list), &["News", "orders", "brief"]);
    assert_contains(&send_iq(&mut alice, "get", "rooms.example.org", list), &["The Hall", "yard@"]);
    directories(&mut alice, node_count);

    let metrics = values(server.http.unwrap());
    let unreadable = metrics.iter().filter(|(name, _)| name.starts_with("stentor_store_unreadable_total"));
    assert_eq!(unreadable.map(|(_, count)| *count).reduce(f64::max), Some(0.0), "{:#?}", server.log());
    server.signal(Signal::TERM);
    assert_eq!(server.wait_for_exit(), Some(0));
}

/// The services have built their indexes, and a person's list has earlier and new nodes.
fn directories(alice: &mut TestClient, node_count: usize) {
    let count = format!("<count>{}</count>", node_count + 1);
    let page = "<set xmlns='http://jabber.org/protocol/rsm'><max>1</max><before/></set>";
    let last = format!("<query xmlns='http://jabber.org/protocol/disco#items'>{page}</query>");
    let form = "<x xmlns='jabber:x:data' type='submit'><field var='q'><value>for all</value></field></x>";
    let search = format!("<search xmlns='urn:xmpp:channel-search:0:search'>{form}</search>");
    let pubsub = |inner| format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'>{inner}</pubsub>");
    for (kind, to, payload, expected) in [
        ("get", "rooms.example.org", &last, &["yard@", "<count>"][..]),
        ("get", "rooms.example.org", &search, &[HALL]),
        ("set", NODES, &pubsub("<create node='added'/>"), &["type='result'"]),
        ("get", NODES, &last, &["orders", &count]),
        ("get", NODES, &pubsub("<affiliations/>"), &["News", "added", "orders"]),
    ] {
        assert_contains(&send_iq(alice, kind, to, payload), expected);
    }
}

fn accounts(server: &CheckedServer, alice: &mut TestClient) {
    let archive = "<query xmlns='urn:xmpp:mam:2'/>";
    let preferences = "<prefs xmlns='urn:xmpp:mam:2'/>";
    let private = "<query xmlns='jabber:iq:private'><notes xmlns='urn:example:notes'/></query>";
    for (kind, payload, expected) in [
        ("get", "<query xmlns='jabber:iq:roster'/>", &["name='Bob'", "Friends", "subscription='both'"][..]),
        ("set", archive, &["hello Bob", "hello Alice", "a note", "waits 2"]),
        ("get", preferences, &["dave@example.org"]),
        ("get", "<blocklist xmlns='urn:xmpp:blocking'/>", &["spam.example", "frank@example.org"]),
        ("get", "<vCard xmlns='vcard-temp'/>", &["Alice Example", "image/png"]),
        ("get", private, &["private note"]),
        ("get", &items("urn:example:diary"), &["personal item"]),
        ("get", &items("urn:xmpp:bookmarks:1"), &[HALL]),
    ] {
        assert_contains(&send_iq(alice, kind, ALICE, payload), expected);
    }
    assert_contains(&send_iq(alice, "get", "bob@example.org", &items("urn:xmpp:vcard4")), &["Bob Example"]);
    assert_contains(&server.run_json(&["device", "list", ALICE]).to_string(), &["d4565fa7", "Phone"]);
    assert_contains(
        &String::from_utf8_lossy(&server.command(&["check", "push", "bob@example.org"]).stdout),
        &["bridge.example.org"],
    );
    let users = server.run_json(&["user", "list"]);
    for name in ["alice", "bob", "carol", "dave", "erin", "frank"] {
        let jid = format!("{name}@example.org");
        let user = users.as_array().unwrap().iter().find(|user| user["jid"] == jid).unwrap();
        assert_eq!(user["is_disabled"], name == "frank", "{user}");
        assert!(user["seen_seconds"].is_u64() || !["carol", "frank"].contains(&name), "{user}");
        assert_eq!(server.run_json(&["user", "show", &jid])["jid"], jid);
    }
}

fn check_offline_messages(server: &CheckedServer) {
    let mut carol = TestClient::bound(server, address("released"), "carol@example.org/sensor");
    carol.send("<iq type='get' id='r'><query xmlns='jabber:iq:roster'/></iq><presence/>");
    let got = carol.read_until("for a device") + &carol.sync();
    assert_contains(&got, &["waits 1", "waits 2", "type='subscribe'", "Dave here"]);
}

fn rooms(server: &CheckedServer, alice: &mut TestClient) {
    let hall = server.run_json(&["room", "show", HALL]);
    assert_eq!(hall["settings"]["roomname"], "The Hall", "{hall}");
    assert_eq!(hall["settings"]["moderatedroom"], "1", "{hall}");
    let people = hall["people"].as_array().unwrap().iter();
    let people: Vec<_> = people.map(|user| user["affiliation"].as_str().unwrap()).collect();
    assert_eq!(people, ["owner", "member", "outcast"]);
    alice
        .send(&format!("<presence to='{HALL}/Alice'><x xmlns='http://jabber.org/protocol/muc'/></presence>"));
    assert_contains(&alice.read_until("<subject>Plans"), &["said 1", "said 2"]);
    let archive = send_iq(alice, "set", HALL, "<query xmlns='urn:xmpp:mam:2'/>");
    assert_contains(&archive, &["said 1", "said 2", "retracted"]);
    assert!(!archive.contains("rude"), "{archive}");
    assert_contains(&send_iq(alice, "get", HALL, "<vCard xmlns='vcard-temp'/>"), &["image/png"]);
    assert_eq!(server.run_json(&["room", "show", HALL])["nicknames"]["alice@example.org/new"], "Alice");
    // These only have to load. `gate` ends once its occupants are gone.
    for room in ["yard@rooms.example.org", "gate@rooms.example.org"] {
        server.command(&["room", "show", room]);
    }
}
