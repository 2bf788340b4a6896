use super::*;
use crate::cluster::links::ClusterCertificates;
use bytes::Bytes;
use rcgen::{CertificateParams, KeyPair};
use rustls::pki_types::PrivateKeyDer;
use std::net::Ipv4Addr;
use tokio::sync::mpsc::unbounded_channel;

fn info(name: &str) -> ClusterMemberInfo {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
    ClusterMemberInfo {
        name: name.into(),
        link: address,
        gossip: address,
        weight: 1,
        wire_versions: WireVersion::RANGE,
        settings_digest: 0,
        levels: Default::default(),
    }
}

fn tls(name: &str) -> ClusterTls {
    let key = KeyPair::generate().expect("a key");
    let params = CertificateParams::new(vec![format!("{name}.stentor-cluster")]).expect("a name");
    let chain = vec![params.self_signed(&key).expect("signed").der().clone()];
    let key = PrivateKeyDer::try_from(key.serialize_der()).expect("a key");
    ClusterTls::new(name, ClusterCertificates { ca: chain.clone(), chain, key }).expect("it is for that name")
}

async fn core() -> ClusterCore {
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("a port");
    ClusterCore::new(ClusterCoreParts {
        info: info("a"),
        cluster: "c1".into(),
        keys: GossipKeys::new(&[[7; 32].into()]).expect("a key"),
        socket: Rc::new(socket),
        links_state: Arc::new(ClusterLinks::new(tls("a"), unbounded_channel().0)),
        published: Arc::new(ClusterWatches::new()),
        register: RegisterClient::new(std::sync::mpsc::channel().0),
        joining: oneshot::channel().0,
    })
}

/// A member may respond to datagrams and have no link for hours. Gossip has a message for it every few seconds.
#[actix_rt::test]
async fn gossip_does_not_queue_for_unlinked_members() {
    let mut core = core().await;
    let other = ClusterMemberId(2);
    core.on_joined(ClusterMemberId(1));
    core.connect(other, info("b"));
    let swap = || GossipOutput::SendOnLink(other, PeerMessage::Membership(Bytes::from_static(b"all")));
    let waiting = |core: &ClusterCore| core.members.get(&other).expect("it is known").channel.waiting().0;
    core.gossip(|_, _, out| out.push(swap()));
    assert_eq!(waiting(&core), 0, "another follows once they are linked");
    core.send_peer_message(other, PeerMessage::Version(1));
    assert_eq!(waiting(&core), 1, "what the steward says waits for the link");
    core.members.get_mut(&other).expect("it is known").is_linked = true;
    core.gossip(|_, _, out| out.push(swap()));
    assert_eq!(waiting(&core), 2);
}
