//! One client sends to a room faster than the server can deliver. It is slowed down, nothing is lost or reordered, and
//! `status` names the room and the sender.

use super::{Result, room};
use crate::cpu_lock;
use std::iter::repeat_n;
use std::net::SocketAddr;
use std::thread;
use stentor_testkit::client::TestClient;
use stentor_testkit::server::{DOMAIN, StandaloneServer, TestServer, TlsMode, cluster};

const ACCOUNTS: usize = 50;
/// So many of the accounts have several clients in the room.
const BUSY_ACCOUNTS: usize = 5;
const CLIENTS_PER_BUSY_ACCOUNT: usize = 10;
/// The messages of one burst.
const BURST: usize = 1_200;
/// The messages that the flooder keeps on their way. Their deliveries keep the room behind, and those for a busy account are
/// more than its gate has room for.
const IN_FLIGHT: usize = 800;
const BURSTS_MAX: usize = 20;
/// More than all bursts together, so that the rate limit does not slow the flooder first.
const BURST_BYTES: &str = "10_000_000";

#[test]
fn flooder_is_slowed_down_and_loses_nothing() -> Result {
    let _alone = cpu_lock::exclusive();
    let server = StandaloneServer::with_plain(&format!("burst_bytes = {BURST_BYTES}\n"))?;
    flood(&server, &[server.address(TlsMode::Direct)], || Ok(vec![server.run_command(&["status"])?]))
}

#[test]
#[ignore = "needs PostgreSQL"]
fn each_member_names_a_flooder() -> Result {
    let _alone = cpu_lock::exclusive();
    let members = ["a", "b", "c"];
    let mut cluster = cluster(&members)?;
    for member in members {
        cluster.set(member, "LIMITS__BURST_BYTES", BURST_BYTES);
    }
    cluster.start(&members)?;
    let addresses = members.map(|member| cluster.client_address(member, TlsMode::Direct));
    let status = |member| Ok(cluster.run_json(member, &["status"])?.to_string());
    flood(&cluster, &addresses, || members.into_iter().map(status).collect())
}

/// Floods a room with messages that are stored, and then with some that are not.
fn flood(
    server: &dyn TestServer,
    addresses: &[SocketAddr],
    status: impl Fn() -> Result<Vec<String>>,
) -> Result {
    let mut clients = Vec::new();
    let further = (0..BUSY_ACCOUNTS).flat_map(|account| repeat_n(account, CLIENTS_PER_BUSY_ACCOUNT - 1));
    for (number, (account, address)) in (0..ACCOUNTS).chain(further).zip(addresses.iter().cycle()).enumerate()
    {
        let name = format!("person{account}");
        if number < ACCOUNTS {
            server.add_user(&name, "secret")?;
        }
        let mut client =
            TestClient::log_in(*address, server.ca_file(), &name, "secret", &format!("x{number}"))?;
        client.send(&format!(
            "<presence to='{}/n{number}'><x xmlns='http://jabber.org/protocol/muc'/></presence>",
            room()
        ));
        client.read_until("<subject");
        if number == 0 {
            // The creator's first message unlocks the room.
            client.send(&format!("<message to='{}' type='groupchat'><body>open</body></message>", room()));
            client.read_until("<body>open</body>");
        }
        clients.push(client);
    }
    for (sender, hint) in [(1, ""), (2, "<no-store xmlns='urn:xmpp:hints'/>")] {
        let is_named = |status: &String| {
            status.contains(&room()) && status.contains(&format!("person{sender}@{DOMAIN}"))
        };
        let mut bursts = 0;
        while !status()?.iter().all(is_named) {
            bursts += 1;
            assert!(bursts <= BURSTS_MAX, "{:?}", status());
            send_burst(&mut clients, sender, &format!("{sender}-{bursts}"), hint);
        }
    }
    assert!(!status()?.concat().contains("person0@"), "an occupant who only reads is not named");
    Ok(())
}

/// Sends a burst, and checks that each client gets each message once, in order.
fn send_burst(clients: &mut Vec<TestClient>, sender: usize, label: &str, hint: &str) {
    let bodies: Vec<String> = (0..BURST).map(|number| format!("<body>m{label}-{number}</body>")).collect();
    let mut flooder = clients.remove(sender);
    thread::scope(|scope| {
        scope.spawn(|| keep_sending(&mut flooder, &bodies, hint));
        // The readers take turns. TCP waits ever longer before it retries a socket that stays full.
        for body in &bodies {
            for reader in &mut *clients {
                expect_next(reader, body);
            }
        }
    });
    clients.insert(sender, flooder);
}

/// Sends a further message for each that returns. If all were sent at once, the server might have read them before the room
/// falls behind, and would have nobody left to slow down.
fn keep_sending(flooder: &mut TestClient, bodies: &[String], hint: &str) {
    let mut unsent =
        bodies.iter().map(|body| format!("<message to='{}' type='groupchat'>{body}{hint}</message>", room()));
    flooder.send(&unsent.by_ref().take(IN_FLIGHT).collect::<String>());
    for body in bodies {
        expect_next(flooder, body);
        if let Some(message) = unsent.next() {
            flooder.send(&message);
        }
    }
}

fn expect_next(client: &mut TestClient, body: &str) {
    let received = client.read_until(body);
    assert_eq!(received.matches("<body>m").count(), 1, "{received}");
}
