//! Another server that refuses a message, and that is lost and started again.

use super::peers::PeerServer;
use super::testbed::{DomainProof, FederationTestbed, OURS, THEIRS};
use super::{Result, check_subscriptions, message, read_until};
use stentor_testkit::client::TestClient;

#[test]
#[ignore = "needs Prosody, namespaces"]
fn one_refused_message_and_an_outage_do_no_harm() -> Result {
    let name = "outages::one_refused_message_and_an_outage_do_no_harm";
    super::run_isolated(name, "prosody", scenario)
}

fn scenario(testbed: &FederationTestbed) -> Result {
    let _stentor = testbed.stentor(DomainProof::Certificate)?;
    testbed.command(&["user", "create", "--password-stdin", "juliet@our.test"], "secret\n")?;
    let mut juliet = testbed.log_in(OURS, "juliet")?;
    let mut is_first = true;
    for peer in [PeerServer::Prosody { is_managed: true }, PeerServer::ProsodyBidi { is_managed: false }] {
        let prosody = peer.start(testbed, DomainProof::Certificate)?;
        let mut romeo = testbed.log_in(THEIRS, "romeo")?;
        if is_first {
            is_first = false;
            check_subscriptions(&mut juliet, &mut romeo)?;
            only_the_large_message_bounces(&mut juliet, &mut romeo)?;
        } else {
            romeo.try_send("<presence/>")?;
            read_until(&mut juliet, "<presence from='romeo@their.test/home'/>")?;
        }
        // Romeo does not return after the outage.
        drop((prosody, romeo));
        message(&mut juliet, "romeo@their.test", "while you were away")?;
        let _prosody = peer.start(testbed, DomainProof::Certificate)?;
        read_until(&mut juliet, "<presence type='unavailable' from='romeo@their.test/home'/>")?;
    }
    Ok(())
}

/// Prosody ends the stream because of the second of three messages.
fn only_the_large_message_bounces(juliet: &mut TestClient, romeo: &mut TestClient) -> Result {
    let chat_pattern = |body: &str| {
        format!("<message from='juliet@our.test/home' type='chat'><body>{body}</body></message>")
    };
    let large = "x".repeat(20_000);
    message(juliet, "romeo@their.test", "before")?;
    juliet.try_send(&format!(
        "<message to='romeo@their.test' type='chat' id='large'><body>{large}</body></message>"
    ))?;
    message(juliet, "romeo@their.test", "after")?;
    read_until(romeo, &chat_pattern("before"))?;
    read_until(juliet, "<message type='error' id='large' from='romeo@their.test'/>")?;
    read_until(romeo, &chat_pattern("after"))
}
