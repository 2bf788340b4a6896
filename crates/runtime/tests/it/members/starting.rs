//! Orders of remote domains while the server starts.

use super::pair::pair;
use std::sync::{Arc, mpsc};
use std::time::Duration;
use stentor_engine::{Command, Key, PeerOrder};
use stentor_runtime::{Dialler, Home};
use stentor_xmpp::{BareJid, Stanza};

struct Calls(mpsc::Sender<BareJid>);

impl Dialler for Calls {
    fn order(&self, home: Home, order: PeerOrder) {
        if matches!(order, PeerOrder::Connect(..)) {
            let _ = self.0.send(home.domain().clone());
        }
    }
}

/// An account with a waiting message can be loaded before the part that makes connections.
#[actix_rt::test]
async fn domain_that_was_called_too_early_is_called_again() {
    let pair = pair().await;
    let domain = BareJid::parse("b.example").expect("a JID");
    let presence = "<presence xmlns='jabber:client' from='romeo@a.example/x' to='juliet@b.example'/>";
    pair.a.runtime.administration().send_foreign(Stanza::parse(presence).expect("a stanza"));
    // The answer comes after the domain's first order.
    let _ = pair.a.runtime.administration().ask(Key::Domain(domain.clone()), Command::Describe).await;
    let (sender, called) = mpsc::channel();
    pair.a.runtime.shared().dial_by(Arc::new(Calls(sender)));
    let called = actix_rt::task::spawn_blocking(move || called.recv_timeout(Duration::from_secs(60))).await;
    assert_eq!(called.expect("it ran"), Ok(domain));
}
