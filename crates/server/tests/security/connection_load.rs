//! Many connections: some that open and close, and some that each hold as much memory as they may. With
//! `STENTOR_FULL=1`, there are many more of them.

use std::io::Write as _;

use crate::SecurityCase;
use stentor_testkit::checked::{CanaryClient, CheckedServer, address, scaled_count, wait_for};
use stentor_testkit::client::{TestClient, TestTlsConfig, connect};
use stentor_testkit::scram;

pub(crate) const ROWS: &[SecurityCase] = &[("S020 connections that come and go", connection_churn)];

/// Opens connections and closes them, each at a different stage.
fn connection_churn(server: &CheckedServer) {
    const STAGES: usize = 8;
    server.ensure_account("s020@example.org");
    let base = server.descriptors();
    let mut hello = Vec::new();
    TestTlsConfig::new("example.org").connection().write_tls(&mut hello).unwrap();
    let mut number = 0;
    let mut stage = |n: usize| {
        // The server refuses an address after too many connections without a login.
        number += 1;
        let from = address(&format!("S020 {}", number / 200));
        let begun = || {
            let mut client = TestClient::connect_plain(server, from);
            client.open_stream();
            client.read_until("</stream:features>");
            client
        };
        match n % STAGES {
            0 => drop(TestClient::connect_plain(server, from)),
            1 => drop(begun()),
            2 => {
                let mut client = begun();
                client.send("<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>");
                client.read_until("<proceed");
                client.reset();
            }
            3 => {
                let mut socket = connect(server.direct_tls_address, from);
                socket.write_all(&hello[..hello.len() / 2]).unwrap();
            }
            4 => TestClient::connect_tls(server, from, &TestTlsConfig::new("example.org")).unwrap().reset(),
            5 => drop(TestClient::starttls(server, from, "example.org")),
            6 => {
                let (mut client, _) = TestClient::starttls(server, from, "example.org");
                scram::begin(&mut client, "SCRAM-SHA-256", "s020", &scram::ClientChannelBinding::None)
                    .unwrap();
            }
            _ => TestClient::bound(server, from, "s020@example.org/a").reset(),
        }
    };
    // After the first round, the process has all the memory that it needs for so many connections. A second round
    // must add nothing. There are three, because other clients also use memory.
    let count = scaled_count(100, 3_125) * STAGES;
    let mut round = || {
        let before = server.resident_bytes();
        for n in 0..count {
            stage(n);
        }
        wait_for("descriptors are closed", || server.descriptors() <= base);
        server.resident_bytes().saturating_sub(before)
    };
    let first = round();
    let later = [round(), round(), round()];
    println!("S020: {first} bytes for {count} connections, and then {later:?} for as many");
    // The limit allows a few pages, and fewer bytes for each connection than the smallest object that could leak.
    let least = later.into_iter().min().unwrap_or_default();
    assert!(least < 32 * 1_024 + 40 * count as u64, "{later:?} bytes for {count} connections that are gone");
}

/// S022: each connection may hold its partial stanza and little more. The memory of the first group is reused for later
/// ones, although the allocator does not return all of it to the system. Fragmentation differs from group to group. So
/// one of the later groups must add almost nothing.
///
/// The test has its own server, because the memory that it leaves free would hide the leaks of later rows.
#[test]
fn s022_partial_stanzas_need_bounded_memory() {
    const BYTES: usize = 262_000;
    const RESOURCES: usize = 20;
    let server = &CheckedServer::start(&[]);
    let _healthy = CanaryClient::start(server);
    let accounts = scaled_count(2, 50);
    let base = server.descriptors();
    // Each group is compared with the one before it, because the allocator may return memory in between.
    let mut before = server.resident_bytes();
    let mut crowd = || {
        let mut held = Vec::new();
        for account in 0..accounts {
            server.ensure_account(&format!("s022-{account}@example.org"));
            let from = address(&format!("S022 {account}"));
            for n in 0..RESOURCES {
                let mut client = TestClient::bound(server, from, &format!("s022-{account}@example.org/{n}"));
                client.send("<message><body>");
                client.send(&"x".repeat(BYTES - 100));
                held.push(client);
            }
        }
        // Clients without a login have a smaller limit. Nine of them may connect from one address.
        for n in 0..accounts * RESOURCES {
            let from = address(&format!("S022 stranger {}", n / 9));
            let mut client = TestClient::connect_plain(server, from);
            client.open_stream();
            client.read_until("</stream:features>");
            client.send(&format!("<auth>{}", "x".repeat(8_000)));
            held.push(client);
        }
        let now = server.resident_bytes();
        let grown = now.saturating_sub(before);
        before = now;
        drop(held);
        wait_for("descriptors are closed", || server.descriptors() <= base);
        grown
    };
    let users = (accounts * RESOURCES) as u64;
    let first = crowd();
    let later = [crowd(), crowd(), crowd()];
    println!(
        "S022: {first} bytes for {users} users and as many strangers with a stanza that is not whole, and then {later:?}"
    );
    // Memory for the stanzas, some 20 kB for each session, and a quarter more for fragmentation.
    let budget = users * (BYTES as u64 + 8_000 + 2 * 20_000) * 5 / 4;
    assert!(first < budget, "{first} bytes, {budget} are allowed");
    let least = later.into_iter().min().unwrap_or_default();
    assert!(least < budget / 4, "{later:?} bytes more for as many again");
}
