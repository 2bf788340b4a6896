//! Commands of remote domains while the server starts.

use super::pair::pair;
use std::sync::{Arc, mpsc};
use std::time::Duration;
use stentor_engine::{EntityCommand, EntityKey, PeerCommand};
use stentor_runtime::{PeerDialer, RemoteDomainHandle};
use stentor_xmpp::{BareJid, Stanza};

struct RecordingDialer(mpsc::Sender<BareJid>);

impl PeerDialer for RecordingDialer {
    fn execute(&self, handle: RemoteDomainHandle, command: PeerCommand) {
        if matches!(command, PeerCommand::Connect(..)) {
            let _ = self.0.send(handle.domain().clone());
        }
    }
}

/// An account with a pending message can be loaded before the dialer is set.
#[actix_rt::test]
async fn domain_dialed_before_the_dialer_is_set_is_dialed_again() {
    let pair = pair().await;
    let domain = BareJid::parse("b.example").expect("a JID");
    let presence = "<presence xmlns='jabber:client' from='romeo@a.example/x' to='juliet@b.example'/>";
    pair.a.runtime.handle().send_remote(Stanza::parse(presence).expect("a stanza"));
    // The reply arrives after the domain's first command.
    let _ = pair.a.runtime.handle().request(EntityKey::Domain(domain.clone()), EntityCommand::Describe).await;
    let (sender, called) = mpsc::channel();
    pair.a.runtime.shared().set_dialer(Arc::new(RecordingDialer(sender)));
    let called = actix_rt::task::spawn_blocking(move || called.recv_timeout(Duration::from_secs(60))).await;
    assert_eq!(called.expect("it ran"), Ok(domain));
}
