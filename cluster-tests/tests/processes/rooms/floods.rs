//! One client sends to a room faster than the server can deliver. It is slowed down, nothing is lost or reordered, and
//! `status` names the room and the sender.

use super::{Result, room};
use crate::cpu_lock;
use std::net::SocketAddr;
use stentor_testkit::client::TestClient;
use stentor_testkit::server::{DOMAIN, StandaloneServer, TestServer, TlsMode, cluster};

const ACCOUNTS: usize = 10;
const CLIENTS_PER_ACCOUNT: usize = 10;
/// The messages of one burst. They fit into a client's burst of bytes, and into the buffers of the sockets.
const BURST: usize = 400;
const BURSTS_MAX: usize = 20;

#[test]
fn flooder_is_slowed_down_and_loses_nothing() -> Result {
    let _alone = cpu_lock::exclusive();
    let server = StandaloneServer::with_plain("")?;
    flood(&server, &[server.address(TlsMode::Direct)], || Ok(vec![server.run_command(&["status"])?]))
}

#[test]
#[ignore = "needs PostgreSQL"]
fn each_member_names_a_flooder() -> Result {
    let _alone = cpu_lock::exclusive();
    let members = ["a", "b", "c"];
    let mut cluster = cluster(&members)?;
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
    for (number, address) in (0..ACCOUNTS * CLIENTS_PER_ACCOUNT).zip(addresses.iter().cycle()) {
        let name = format!("person{}", number % ACCOUNTS);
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
fn send_burst(clients: &mut [TestClient], sender: usize, label: &str, hint: &str) {
    let bodies: Vec<String> = (0..BURST).map(|number| format!("<body>m{label}-{number}</body>")).collect();
    let message = |body: &String| format!("<message to='{}' type='groupchat'>{body}{hint}</message>", room());
    clients.get_mut(sender).expect("it has joined").send(&bodies.iter().map(message).collect::<String>());
    for client in clients {
        for body in &bodies {
            let received = client.read_until(body);
            assert_eq!(received.matches("<body>m").count(), 1, "{received}");
        }
    }
}
