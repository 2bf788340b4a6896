//! Another server that has several addresses.

use super::peers::PeerServer;
use super::testbed::{DomainProof, FederationTestbed, S2S_PORT, THEIRS};
use super::{Result, run_isolated};
use std::net::{Ipv6Addr, TcpListener};

#[test]
#[ignore = "needs Prosody, namespaces"]
fn next_address_is_tried_if_the_first_closes_the_connection() -> Result {
    run_isolated("addresses::next_address_is_tried_if_the_first_closes_the_connection", "prosody", scenario)
}

fn scenario(testbed: &FederationTestbed) -> Result {
    // A proxy without a backend, at the IPv6 address of Prosody's name.
    let Ok(proxy) = TcpListener::bind((Ipv6Addr::LOCALHOST, S2S_PORT)) else {
        println!("not applicable: this machine has no IPv6");
        return Ok(());
    };
    std::thread::spawn(move || {
        for connection in proxy.incoming() {
            drop(connection);
        }
    });
    let _stentor = testbed.stentor(DomainProof::Certificate)?;
    let _prosody = PeerServer::Prosody { is_managed: true }.start(testbed, DomainProof::Certificate)?;
    testbed.command(&["s2s", "check", THEIRS.0], "").map(drop)
}
