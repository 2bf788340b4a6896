//! Connections to a member's ports from programs that are not members.

use super::ca::ClusterTestCa;
use super::harness::{EMPTY, InProcessCluster, InProcessClusterMember, create, settled, until, users};
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, RootCertStore};
use sha2::{Digest, Sha256};
use std::assert_matches;
use std::net::SocketAddr;
use std::sync::Arc;
use stentor_cluster::wire::{LinkHello, ReceivedCounts};
use stentor_engine::{
    ClusterMemberId, ClusterMemberInfo, CommandReply, EntityCommand, RegistryRequest, RegistryResponse,
};
use stentor_runtime::cluster::{ClusterCertificates, ClusterJoinError, ClusterTlsError};
use stentor_store::ClusterRegister;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

fn cluster(name: &str) -> u64 {
    let digest: [u8; 32] = Sha256::new_with_prefix(b"stentor cluster ").chain_update(name).finalize().into();
    u64::from_be_bytes(digest[..8].try_into().expect("eight"))
}

/// The hello frame that a connecting member sends.
fn hello(from: ClusterMemberId, name: &str, to: &InProcessClusterMember) -> LinkHello {
    LinkHello {
        wire: stentor_cluster::wire::WireVersion::RANGE,
        cluster: cluster("c1"),
        from,
        to: to.id,
        name: name.into(),
        received: ReceivedCounts::default(),
    }
}

fn link(of: &InProcessClusterMember) -> SocketAddr {
    of.handle.table().member(of.id).expect("a member").info.link
}

/// Connects to the member with this name, and presents these certificates.
async fn connect(
    material: ClusterCertificates,
    to: &InProcessClusterMember,
    name: &str,
) -> std::io::Result<TlsStream<TcpStream>> {
    let mut roots = RootCertStore::empty();
    roots.add(material.ca.first().expect("one").clone()).expect("an authority");
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .expect("spoken")
        .with_root_certificates(roots)
        .with_client_auth_cert(material.chain, material.key)
        .expect("usable");
    let name = ServerName::try_from(format!("{name}.stentor-cluster")).expect("a name");
    let stream = TcpStream::connect(link(to)).await?;
    TlsConnector::from(Arc::new(config)).connect(name, stream).await
}

/// Sends these bytes, and reads until the connection ends.
async fn send_and_read(mut stream: TlsStream<TcpStream>, bytes: &[u8]) -> Vec<u8> {
    let mut response = Vec::new();
    // The member may close before it has read everything.
    let _ = stream.write_all(bytes).await;
    let _ = stream.read_to_end(&mut response).await;
    response
}

async fn wait_for_refusal(by: &InProcessClusterMember, kind: &'static str) {
    until(kind, || async { by.status().await.refused_connections.get(kind).is_some_and(|count| *count > 0) })
        .await;
}

#[actix_rt::test]
async fn unauthenticated_peer_is_refused_with_the_right_reason() {
    let world = InProcessCluster::new();
    let members = world.start_members(&["a", "b"]).await;
    let [a, b] = members.as_slice() else { panic!("two") };

    // The certificate is from another CA. The peer does not accept ours either.
    let other_ca = ClusterTestCa::new();
    assert!(connect(other_ca.issue("a"), b, "b").await.is_err());
    wait_for_refusal(b, "tls").await;
    // The certificate is from another CA, but the peer accepts ours.
    let mut other = other_ca.issue("a");
    other.ca = world.ca.issue("a").ca;
    if let Ok(stream) = connect(other, b, "b").await {
        assert_eq!(send_and_read(stream, b"").await, b"");
    }
    until("twice", || async { b.status().await.refused_connections.get("tls") == Some(&2) }).await;

    let cases = [
        ("other-cluster", "a", LinkHello { cluster: cluster("c2"), ..hello(a.id, "a", b) }),
        ("other-member", "a", LinkHello { to: ClusterMemberId(99), ..hello(a.id, "a", b) }),
        ("unknown-member", "x", hello(a.id, "x", b)),
        ("name", "x", hello(a.id, "a", b)),
        ("no-version", "a", LinkHello { wire: (8, 9), ..hello(a.id, "a", b) }),
    ];
    for (kind, certificate, hello) in cases {
        let stream = connect(world.ca.issue(certificate), b, "b").await.expect("of this cluster");
        let response = send_and_read(stream, hello.encode().expect("short").bytes()).await;
        assert_eq!(response.is_empty(), kind == "name", "{kind} is told, but not to who lies");
        wait_for_refusal(b, kind).await;
    }
    let stream = connect(world.ca.issue("a"), b, "b").await.expect("of this cluster");
    assert_eq!(send_and_read(stream, &[0xff; 64]).await, b"");
    wait_for_refusal(b, "no-greeting").await;
    settled(&[a, b]).await;
}

#[actix_rt::test]
async fn member_accepts_only_its_own_certificate() {
    let cluster = InProcessCluster::new();
    let mut config = cluster.config("a");
    config.tls = cluster.ca.issue("b");
    let error = cluster.start_with(config).await.err();
    assert_matches!(error, Some(ClusterJoinError::Tls(ClusterTlsError::OtherName(_))));
    let mut config = cluster.config("a");
    config.name = "a.b".into();
    let error = cluster.start_with(config).await.err();
    assert_matches!(error, Some(ClusterJoinError::Tls(ClusterTlsError::Name(_))));

    let a = cluster.start("a").await.expect("it joins");
    assert!(a.handle.set_tls(cluster.ca.issue("b")).is_err());
    let next = ClusterTestCa::new();
    a.handle.set_tls(next.issue("a")).expect("its own");
    until("it has changed", || async { connect(next.issue("b"), &a, "a").await.is_ok() }).await;
    assert!(connect(cluster.ca.issue("b"), &a, "a").await.is_err());
}

/// SplitMix64.
struct GarbageGenerator(u64);

impl GarbageGenerator {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        mixed ^ (mixed >> 31)
    }

    fn bytes(&mut self) -> Vec<u8> {
        let length = self.next() % 600;
        (0..length).map(|_| self.next() as u8).collect()
    }

    /// Frames with a correct length and version, a random kind and a random body.
    fn frames(&mut self) -> Vec<u8> {
        let mut frames = Vec::new();
        for _ in 0..8 {
            let body = self.bytes();
            frames.extend((body.len() as u32 + 2).to_be_bytes());
            frames.extend([2, self.next() as u8]);
            frames.extend(body);
        }
        frames
    }
}

#[actix_rt::test]
async fn random_bytes_do_not_harm_a_member() {
    let cluster = InProcessCluster::new();
    let a = cluster.start_members(&["a"]).await.remove(0);
    // The register lists this as a member. Members that join later connect to it.
    let mut register = cluster.store.clone();
    let nowhere = SocketAddr::from(([127, 0, 0, 1], 1));
    let a_info = a.handle.table().member(a.id).expect("a member").info.clone();
    let info = ClusterMemberInfo { name: "z".into(), link: nowhere, gossip: nowhere, ..a_info };
    let RegistryResponse::Joined { member: z, .. } = register.request(&RegistryRequest::Join(info)) else {
        panic!("its name is free")
    };
    let b = cluster.start("b").await.expect("it joins");
    let user = users().remove(0);
    assert_eq!(a.request(&user, create()).await, Some(CommandReply::Done));
    let mut generator = GarbageGenerator(1);
    let gossip = b.handle.table().member(b.id).expect("a member").info.gossip;
    let socket = UdpSocket::bind("127.0.0.1:0").await.expect("a port");
    let material = cluster.ca.issue("z");
    let hello_frame = hello(z, "z", &b).encode().expect("short").bytes().to_vec();
    for round in 0..64 {
        register.request(&RegistryRequest::Renew(z));
        socket.send_to(&generator.bytes(), gossip).await.expect("sent");
        let mut clear = TcpStream::connect(link(&b)).await.expect("taken");
        let _ = clear.write_all(&generator.bytes()).await;
        drop(clear);
        let bytes = match round % 4 {
            0 => generator.bytes(),
            1 => generator.frames(),
            2 => [hello_frame.as_slice(), &generator.bytes()].concat(),
            _ => [hello_frame.as_slice(), &generator.frames()].concat(),
        };
        let mut stream = connect(material.clone(), &b, "b").await.expect("of this cluster");
        let _ = stream.write_all(&bytes).await;
        let _ = stream.shutdown().await;
    }
    until("they were taken for what they are", || async {
        register.clone().request(&RegistryRequest::Renew(z));
        let status = b.status().await;
        let z = status.members.iter().find(|member| member.member == z.0);
        z.is_some_and(|z| z.malformed_frames > 0)
            && status.refused_gossip.values().sum::<u64>() > 0
            && ["tls", "no-greeting"].iter().all(|kind| status.refused_connections.contains_key(kind))
    })
    .await;
    settled(&[&a, &b]).await;
    assert_eq!(b.request(&user, EntityCommand::Describe).await, Some(EMPTY));
}
