//! Connections between members break and are made again.

use super::ca::ClusterTestCa;
use super::harness::{EMPTY, InProcessCluster, InProcessClusterMember, create, settled, until, users};
use super::proxy::LinkProxy;
use actix::{Actor, Context, Handler};
use std::assert_matches;
use std::net::Ipv4Addr;
use stentor_cluster::GossipKeys;
use stentor_engine::{CommandReply, EntityCommand, EntityKey};
use stentor_runtime::SessionMessage;
use stentor_runtime::cluster::{ClusterEndpoint, ClusterMemberLiveness};
use tokio::sync::mpsc;
use zeroize::Zeroizing;

/// Two members. The first one reaches the second through a proxy.
async fn pair(cluster: &InProcessCluster) -> (InProcessClusterMember, InProcessClusterMember, LinkProxy) {
    let proxy = LinkProxy::new().await;
    let a = cluster.start("a").await.expect("it joins");
    let mut config = cluster.config("b");
    // The system has just assigned this port, and does not assign it again so soon.
    let bound = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
    let bind = bound.local_addr().expect("bound");
    drop(bound);
    config.link = ClusterEndpoint { bind, advertised: proxy.address };
    proxy.set_upstream(bind);
    let b = cluster.start_with(config).await.expect("it joins");
    settled(&[&a, &b]).await;
    (a, b, proxy)
}

#[actix_rt::test]
async fn broken_connection_loses_no_message() {
    let cluster = InProcessCluster::new();
    let (a, b, proxy) = pair(&cluster).await;
    for user in users() {
        assert_eq!(a.request(&user, create()).await, Some(CommandReply::Done));
    }
    let theirs: Vec<EntityKey> = users().into_iter().filter(|user| b.owns(user)).collect();
    let mut waiting = Vec::new();
    for round in 0..400 {
        let user = theirs.get(round % theirs.len()).expect("some").clone();
        let runtime = a.runtime.handle();
        waiting.push(actix_rt::spawn(async move { runtime.request(user, EntityCommand::Describe).await }));
        if round % 40 == 39 {
            // Some messages are in flight in each direction.
            waiting.remove(0).await.expect("it ran");
            proxy.cut();
        }
    }
    for request in waiting {
        assert_eq!(request.await.expect("it ran"), Some(EMPTY));
    }
    let before = a.handle.table();
    settled(&[&a, &b]).await;
    assert_eq!(a.handle.table(), before, "a broken link moves nothing");
}

/// A session with only what the runtime uses of it.
struct SessionStub(mpsc::UnboundedSender<SessionMessage>);

impl Actor for SessionStub {
    type Context = Context<Self>;
}

impl Handler<SessionMessage> for SessionStub {
    type Result = ();

    fn handle(&mut self, message: SessionMessage, _: &mut Self::Context) {
        let _ = self.0.send(message);
    }
}

#[actix_rt::test]
async fn sessions_of_unreachable_users_end() {
    let cluster = InProcessCluster::new();
    let (a, b, proxy) = pair(&cluster).await;
    let user_of = |member: &InProcessClusterMember| {
        users().into_iter().find(|user| member.owns(user)).expect("there is one")
    };
    let mut clients = Vec::new();
    for user in [user_of(&a), user_of(&b)] {
        let (sender, receiver) = mpsc::unbounded_channel();
        a.runtime.spawn_least_loaded(move |_| {
            let session_stub = SessionStub(sender).start().recipient();
            assert!(stentor_runtime::new_session(session_stub, Some(&user)).is_some());
        });
        clients.push(receiver);
    }
    proxy.close();
    let [ours, theirs] = clients.as_mut_slice() else { panic!("two") };
    let message = theirs.recv().await.expect("it is there");
    assert_matches!(message, SessionMessage::Lost);
    assert!(ours.try_recv().is_err(), "its user is here");
    proxy.open();
    settled(&[&a, &b]).await;
}

#[actix_rt::test]
async fn open_link_ends_when_its_ca_is_removed() {
    let cluster = InProcessCluster::new();
    let members = cluster.start_members(&["a", "b"]).await;
    let [a, b] = members.as_slice() else { panic!("two") };
    // The second member drops the old CA, while the first one still has a certificate from it.
    let next = ClusterTestCa::new();
    let mut old = cluster.ca.issue("a");
    old.ca.extend(next.issue("a").ca);
    a.handle.set_tls(old).expect("its own");
    b.handle.set_tls(next.issue("b")).expect("its own");
    until("a new connection is refused", || async {
        a.status().await.refused_connections.contains_key("tls")
            || b.status().await.refused_connections.contains_key("tls")
    })
    .await;
}

#[actix_rt::test]
async fn gossip_keys_can_be_replaced() {
    let cluster = InProcessCluster::new();
    let members = cluster.start_members(&["a", "b"]).await;
    let [a, b] = members.as_slice() else { panic!("two") };
    let next = Zeroizing::new([9; 32]);
    a.handle.set_gossip_keys(GossipKeys::new(std::slice::from_ref(&next)).expect("a key"));
    for member in [a, b] {
        until("each refuses what the other seals", || async {
            member.status().await.refused_gossip.contains_key("key")
        })
        .await;
    }
    b.handle.set_gossip_keys(GossipKeys::new(&[next]).expect("a key"));
    until("they hear each other", || async {
        let [a, b] = [a.status().await, b.status().await];
        [a, b]
            .iter()
            .flat_map(|status| &status.members)
            .all(|member| member.liveness == ClusterMemberLiveness::Alive)
    })
    .await;
}
