//! Another server that refuses a message, and that is lost and started again.

use super::bench::{Bench, OURS, Proof, THEIRS};
use super::peers::Peer;
use super::{Result, message, they_subscribe, until};
use stentor_testkit::client::Client;

#[test]
#[ignore = "needs Prosody, namespaces"]
fn one_refused_message_and_an_outage_do_no_harm() -> Result {
    let name = "outages::one_refused_message_and_an_outage_do_no_harm";
    super::inside(name, "prosody", story)
}

fn story(bench: &Bench) -> Result {
    let _stentor = bench.stentor(Proof::Certificate)?;
    bench.command(&["user", "add", "--password-stdin", "juliet@our.test"], "secret\n")?;
    let mut juliet = bench.log_in(OURS, "juliet")?;
    let mut is_first = true;
    for peer in [Peer::Prosody { is_managed: true }, Peer::BothWays { is_managed: false }] {
        let prosody = peer.start(bench, Proof::Certificate)?;
        let mut romeo = bench.log_in(THEIRS, "romeo")?;
        if std::mem::take(&mut is_first) {
            they_subscribe(&mut juliet, &mut romeo)?;
            only_the_large_message_returns(&mut juliet, &mut romeo)?;
        } else {
            romeo.try_send("<presence/>")?;
            until(&mut juliet, "<presence from='romeo@their.test/home'/>")?;
        }
        // Romeo does not return after the outage.
        drop((prosody, romeo));
        message(&mut juliet, "romeo@their.test", "while you were away")?;
        let _prosody = peer.start(bench, Proof::Certificate)?;
        until(&mut juliet, "<presence type='unavailable' from='romeo@their.test/home'/>")?;
    }
    Ok(())
}

/// Prosody ends the stream because of the second of three messages.
fn only_the_large_message_returns(juliet: &mut Client, romeo: &mut Client) -> Result {
    let came = |body: &str| {
        format!("<message from='juliet@our.test/home' type='chat'><body>{body}</body></message>")
    };
    let large = "x".repeat(20_000);
    message(juliet, "romeo@their.test", "before")?;
    juliet.try_send(&format!(
        "<message to='romeo@their.test' type='chat' id='large'><body>{large}</body></message>"
    ))?;
    message(juliet, "romeo@their.test", "after")?;
    until(romeo, &came("before"))?;
    until(juliet, "<message type='error' id='large' from='romeo@their.test'/>")?;
    until(romeo, &came("after"))
}
