//! Block lists, whose source is the server's own service, and servers that an operator blocks.

use sha2::{Digest, Sha256};
use stentor_testkit::checked::peer::{DOMAIN, header, proved};
use stentor_testkit::client::{TlsSetup, ask};

use super::*;

const SERVICE: &str = "pubsub.example.org";
const PUBSUB: &str = "http://jabber.org/protocol/pubsub";
const TYBALT: &str = "tybalt@example.net";

fn to_node(client: &mut Client, owner: &str, order: &str) {
    has(
        &ask(client, SERVICE, "set", &format!("<pubsub xmlns='{PUBSUB}{owner}'>{order}</pubsub>")),
        "type='result'",
    );
}

fn publish(client: &mut Client, node: &str, id: &str) {
    to_node(
        client,
        "",
        &format!(
            "<publish node='{node}'><item id='{id}'><report xmlns='urn:xmpp:reporting:1'/></item></publish>"
        ),
    );
}

fn has_entries(server: &Server, expected: [u64; 2]) {
    let entries = || [0, 1].map(|list| server.told(&["s2s", "blocked"])["lists"][list]["entries"].as_u64());
    wait_for("the lists are fetched", || entries() == expected.map(Some));
}

#[test]
fn lists_follow_their_sources_and_spare_contacts_and_members() {
    let (server, room) = (start(), "ball@rooms.example.org");
    server.account(TYBALT);
    run(&server, &format!("user befriend {ROMEO} {TYBALT}")).unwrap();
    run(&server, &format!("room create {room} --owner {ROMEO}")).unwrap();
    let (mut juliet, mut romeo, mut tybalt) =
        (online(&server, JULIET), online(&server, ROMEO), online(&server, TYBALT));
    let form = "<x xmlns='jabber:x:data' type='submit'><field var='pubsub#max_items'><value>1000</value></field></x>";
    for node in ["hashes", "domains"] {
        to_node(&mut juliet, "", &format!("<create node='{node}'/><configure>{form}</configure>"));
    }
    (0..600).for_each(|number| publish(&mut juliet, "domains", &format!("spam{number}.example")));
    let file = server.folder().join("stentor.toml");
    let before = fs::read_to_string(&file).unwrap();
    let list = |node| format!("[[block_list]]\nname = '{node}'\nservice = '{SERVICE}'\nnode = '{node}'\n");
    fs::write(&file, format!("{before}\n{}{}", list("hashes"), list("domains"))).unwrap();
    run(&server, "reload").unwrap();
    has_entries(&server, [0, 600]);
    has(&run(&server, "s2s blocked x@spam599.example").unwrap(), "is on the list domains");
    has(&enter(&mut tybalt, room, "t"), "code='110'");

    let hash = data_encoding::HEXLOWER.encode(&Sha256::digest(TYBALT));
    publish(&mut juliet, "hashes", &hash);
    has_entries(&server, [1, 600]);
    enter(&mut romeo, room, "r");
    tybalt.until("code='307'");
    has(&enter(&mut tybalt, room, "t"), "block list hashes");
    run(&server, &format!("room affiliate {room} {TYBALT} member")).unwrap();
    has(&enter(&mut tybalt, room, "t"), "code='110'");
    tybalt.send(&(chat(JULIET, "hi") + &chat(ROMEO, "hi")));
    tybalt.until("block list hashes");
    romeo.until("<body>hi");

    to_node(&mut juliet, "#owner", "<purge node='domains'/>");
    has_entries(&server, [1, 0]);
    to_node(&mut juliet, "#owner", "<delete node='hashes'/>");
    let server = with_queues(server.kill_and_restart());
    wait_for("the source fails", || run(&server, "overview").unwrap().contains("item-not-found"));
    has(&run(&server, &format!("s2s blocked {TYBALT}")).unwrap(), "is on the list hashes");
    fs::write(&file, before).unwrap();
    run(&server, "reload").unwrap();
    wait_for("the lists end", || {
        run(&server, &format!("s2s blocked {TYBALT}")).unwrap().contains("is on no list")
    });
}

#[test]
fn server_is_blocked_at_run_time() {
    let server = Server::start(&[
        ("STENTOR__FEDERATION__ENABLED", "true"),
        ("STENTOR__FEDERATION__LISTEN_TLS", "['127.0.0.1:0']"),
        ("STENTOR__FEDERATION__AUTHORITIES", "['clients.crt']"),
    ]);
    let name = rcgen::SanType::DnsName(DOMAIN.try_into().unwrap());
    let certified = server.authority().user(&[], |params| params.subject_alt_names.push(name));
    let setup = TlsSetup {
        certificate: Some((certified.certificate, certified.key)),
        ..TlsSetup::new("example.org")
    };
    let is_welcome = |server: &Server| {
        let mut peer = Client::peer(server, address("peer"), &setup);
        peer.send(&header(DOMAIN));
        peer.gets_features()
    };
    let mut connected = proved(&server, &setup, "");
    has(&run(&server, "s2s block example.org").unwrap_err(), "is served here");
    run(&server, &format!("s2s block {DOMAIN}")).unwrap();
    connected.rest();
    let server = with_queues(server.kill_and_restart());
    assert!(!is_welcome(&server));
    has(&run(&server, "s2s blocked").unwrap(), DOMAIN);
    run(&server, &format!("s2s unblock {DOMAIN}")).unwrap();
    wait_for("the block ends", || is_welcome(&server));
}
