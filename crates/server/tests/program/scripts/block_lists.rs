//! Block lists, whose source is the server's own service, and servers that an operator blocks.

use sha2::{Digest, Sha256};
use stentor_testkit::checked::peer::{DOMAIN, authenticated_stream, header};
use stentor_testkit::client::{TestTlsConfig, send_iq};

use super::*;

const SERVICE: &str = "pubsub.example.org";
const PUBSUB: &str = "http://jabber.org/protocol/pubsub";
const TYBALT: &str = "tybalt@example.net";

fn to_node(client: &mut TestClient, owner: &str, command: &str) {
    assert_contains(
        &send_iq(client, SERVICE, "set", &format!("<pubsub xmlns='{PUBSUB}{owner}'>{command}</pubsub>")),
        "type='result'",
    );
}

fn publish(client: &mut TestClient, node: &str, id: &str) {
    to_node(
        client,
        "",
        &format!(
            "<publish node='{node}'><item id='{id}'><report xmlns='urn:xmpp:reporting:1'/></item></publish>"
        ),
    );
}

fn has_entries(server: &CheckedServer, expected: [u64; 2]) {
    let entries =
        || [0, 1].map(|list| server.run_json(&["s2s", "blocked"])["lists"][list]["entries"].as_u64());
    wait_for("the lists are fetched", || entries() == expected.map(Some));
}

#[test]
fn lists_follow_their_sources_and_exempt_contacts_and_members() {
    let server = start();
    let room = "ball@rooms.example.org";
    server.ensure_account(TYBALT);
    run(&server, &format!("user befriend {ROMEO} {TYBALT}")).unwrap();
    run(&server, &format!("room create {room} --owner {ROMEO}")).unwrap();
    let mut juliet = online(&server, JULIET);
    let mut romeo = online(&server, ROMEO);
    let mut tybalt = online(&server, TYBALT);
    let form = "<x xmlns='jabber:x:data' type='submit'><field var='pubsub#max_items'><value>1000</value></field></x>";
    for node in ["hashes", "domains"] {
        to_node(&mut juliet, "", &format!("<create node='{node}'/><configure>{form}</configure>"));
    }
    // A list that names a domain of this server does not stop its users.
    publish(&mut juliet, "domains", "example.net");
    // A pasted id can end with a space, also the last one of a page.
    for number in 1..600 {
        publish(&mut juliet, "domains", &format!("spam{number}.example "));
    }
    let file = server.folder().join("stentor.toml");
    let before = fs::read_to_string(&file).unwrap();
    let list = |node| format!("[[block_list]]\nname = '{node}'\nservice = '{SERVICE}'\nnode = '{node}'\n");
    fs::write(&file, format!("{before}\n{}{}", list("hashes"), list("domains"))).unwrap();
    run(&server, "reload").unwrap();
    has_entries(&server, [0, 600]);
    assert_contains(&run(&server, "s2s blocked x@spam599.example").unwrap(), "is on the list domains");
    assert_contains(&enter(&mut tybalt, room, "t"), "code='110'");

    let hash = data_encoding::HEXLOWER.encode(&Sha256::digest(TYBALT));
    publish(&mut juliet, "hashes", &hash);
    has_entries(&server, [1, 600]);
    enter(&mut romeo, room, "r");
    tybalt.read_until("code='307'");
    assert_contains(&enter(&mut tybalt, room, "t"), "block list hashes");
    run(&server, &format!("room affiliate {room} {TYBALT} member")).unwrap();
    assert_contains(&enter(&mut tybalt, room, "t"), "code='110'");
    tybalt.send(&(chat(JULIET, "hi") + &chat(ROMEO, "hi")));
    tybalt.read_until("block list hashes");
    romeo.read_until("<body>hi");

    to_node(&mut juliet, "#owner", "<purge node='domains'/>");
    has_entries(&server, [1, 0]);
    to_node(&mut juliet, "#owner", "<delete node='hashes'/>");
    let server = with_queues(server.kill_and_restart());
    wait_for("the source fails", || run(&server, "overview").unwrap().contains("item-not-found"));
    assert_eq!(
        run(&server, "status").unwrap().matches("attention: A block list cannot be fetched").count(),
        1
    );
    let concerns = server.run_json(&["status"])["concerns"].to_string();
    assert!(
        concerns.contains(r#""subject":"block-list""#) && !concerns.contains(r#""subject":"job""#),
        "{concerns}"
    );
    assert_contains(&run(&server, &format!("s2s blocked {TYBALT}")).unwrap(), "is on the list hashes");
    fs::write(&file, &before).unwrap();
    run(&server, "reload").unwrap();
    wait_for("the lists end", || {
        run(&server, &format!("s2s blocked {TYBALT}")).unwrap().contains("is on no list")
    });

    fs::write(&file, format!("{before}\n{}", list("domains"))).unwrap();
    run(&server, "reload").unwrap();
    wait_for("the list is fetched again", || {
        server.run_json(&["s2s", "blocked"])["lists"][0]["entries"] == 0
    });
}

#[test]
fn server_is_blocked_at_run_time() {
    let server = CheckedServer::start(&[
        ("STENTOR__FEDERATION__ENABLED", "true"),
        ("STENTOR__FEDERATION__LISTEN_TLS", "['127.0.0.1:0']"),
        ("STENTOR__FEDERATION__AUTHORITIES", "['clients.crt']"),
        ("STENTOR__COMPONENTS__SECRETS", "{ 'bot.example.org' = 'example.org.key' }"),
    ]);
    let name = rcgen::SanType::DnsName(DOMAIN.try_into().unwrap());
    let certified = server.ca().issue_user(&[], |params| params.subject_alt_names.push(name));
    let setup = TestTlsConfig {
        certificate: Some((certified.certificate, certified.key)),
        ..TestTlsConfig::new("example.org")
    };
    let is_welcome = |server: &CheckedServer| {
        let mut peer = TestClient::connect_as_peer(server, address("peer"), &setup);
        peer.send(&header(DOMAIN));
        peer.gets_features()
    };
    let mut connected = authenticated_stream(&server, &setup, "");
    assert_contains(&run(&server, "s2s block example.org").unwrap_err(), "is served here");
    assert_contains(&run(&server, "s2s block bot.example.org").unwrap_err(), "is a component");
    run(&server, &format!("s2s block {DOMAIN}")).unwrap();
    connected.read_to_end();
    let server = with_queues(server.kill_and_restart());
    assert!(!is_welcome(&server));
    assert_contains(&run(&server, "s2s blocked").unwrap(), DOMAIN);
    run(&server, &format!("s2s block rooms.{DOMAIN}")).unwrap();
    let unblock_rooms = || run(&server, &format!("s2s unblock rooms.{DOMAIN}"));
    unblock_rooms().unwrap();
    assert_contains(&unblock_rooms().unwrap_err(), &format!("the block of {DOMAIN} includes it"));
    run(&server, &format!("s2s unblock {DOMAIN}")).unwrap();
    wait_for("the block ends", || is_welcome(&server));
}
