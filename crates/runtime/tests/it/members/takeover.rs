//! One member dies, and the other takes over.

use super::client::SocketlessClient;
use super::pair::{A, ARBITERS, B, ClusterMemberPair, PairedClusterMember, pair};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use stentor_engine::{CommandReply, EntityCommand, EntityKey, RoutingTable, RoutingTableChange, Slot};
use stentor_runtime::ArbiterReport;
use stentor_xmpp::BareJid;

const ROMEO: &str = "romeo@a.example";
const JULIET: &str = "juliet@a.example";
const MERCUTIO: &str = "mercutio@a.example";

async fn request(member: &PairedClusterMember, user: &str, command: EntityCommand) -> Option<CommandReply> {
    let key = EntityKey::User(BareJid::parse(user).expect("a JID"));
    member.runtime.handle().request(key, command).await
}

/// Two members. Member A owns all slots. Juliet has both of the others as contacts.
async fn pair_with_contacts() -> ClusterMemberPair {
    let pair = pair().await;
    for user in [ROMEO, JULIET, MERCUTIO] {
        let create = EntityCommand::CreateAccount("{\"v\":1}".into());
        assert_eq!(request(&pair.a, user, create).await, Some(CommandReply::Done));
    }
    for (user, contact) in [(ROMEO, JULIET), (JULIET, ROMEO), (MERCUTIO, JULIET), (JULIET, MERCUTIO)] {
        let jid = BareJid::parse(contact).expect("a JID");
        let add = EntityCommand::AddContact { jid, name: String::new() };
        assert_eq!(request(&pair.a, user, add).await, Some(CommandReply::Done));
    }
    pair
}

/// Member A dies, and member B takes over its slots.
async fn kill_and_take_over(pair: &mut ClusterMemberPair) {
    pair.dead.store(A.0, Ordering::Relaxed);
    let slots: Arc<[Slot]> = Slot::all().collect();
    let mut table = RoutingTable::clone(&pair.table);
    let moves = slots.iter().map(|slot| (*slot, B)).collect();
    let change = RoutingTableChange {
        base_version: table.version(),
        removed: vec![A],
        moves,
        ..RoutingTableChange::default()
    };
    table.apply(&change).expect("made from this version");
    let table = Arc::new(table);
    let shared = pair.b.runtime.shared();
    shared.install_table(&table);
    shared.on_member_removed(A);
    for _ in 0..ARBITERS {
        while !matches!(pair.b.reports.recv().await, Some(ArbiterReport::HandedOver { version: 4, .. })) {}
    }
    shared.on_gathered(&slots, false);
}

fn unavailable(received: &[String]) -> Vec<&str> {
    let gone = received.iter().filter(|stanza| stanza.contains("type='unavailable'"));
    let mut from: Vec<&str> =
        gone.filter_map(|stanza| stanza.split("from='").nth(1)?.split('\'').next()).collect();
    // An offline contact responds to the probe of a login from the bare address. That response can arrive at any time.
    from.retain(|from| from.contains('/'));
    from.sort_unstable();
    from
}

#[actix_rt::test]
async fn contacts_get_one_unavailable_presence_per_lost_client() {
    let mut pair = pair_with_contacts().await;
    let mut juliet = SocketlessClient::online(&pair.b, JULIET, "balcony").await;
    let mut romeo = SocketlessClient::online(&pair.b, ROMEO, "orchard").await;
    juliet.receive_until("romeo@a.example/orchard").await;
    let _home = SocketlessClient::online(&pair.a, ROMEO, "home").await;
    juliet.receive_until("romeo@a.example/home").await;
    // Mercutio has no other client. After the death of member A, only a record shows that he was available.
    let _street = SocketlessClient::online(&pair.a, MERCUTIO, "street").await;
    juliet.receive_until("mercutio@a.example/street").await;

    kill_and_take_over(&mut pair).await;
    romeo.receive_until("attached").await;
    let mut received = Vec::new();
    while unavailable(&received).len() < 2 {
        received.extend(juliet.receive_until("type='unavailable'").await);
    }
    romeo.send(&format!("<message to='{JULIET}'><body>It is the east</body></message>")).await;
    received.extend(juliet.receive_until("It is the east").await);
    assert_eq!(unavailable(&received), ["mercutio@a.example/street", "romeo@a.example/home"]);
}

#[actix_rt::test]
async fn request_to_a_dead_member_fails_at_once() {
    let pair = pair_with_contacts().await;
    pair.dead.store(A.0, Ordering::Relaxed);
    let runtime = pair.b.runtime.handle();
    let key = EntityKey::User(BareJid::parse(ROMEO).expect("a JID"));
    let waiting = actix_rt::spawn(async move { runtime.request(key, EntityCommand::Describe).await });
    // The request was sent once the router has handled a later one.
    tokio::task::yield_now().await;
    pair.b.runtime.handle().count().await;
    pair.b.runtime.shared().on_member_removed(A);
    let reply = tokio::time::timeout(Duration::from_secs(20), waiting).await;
    assert_eq!(reply.expect("not only when it has waited long enough").expect("it ran"), None);
}

#[actix_rt::test]
async fn sessions_of_a_dead_member_are_detached() {
    let pair = pair_with_contacts().await;
    let mut juliet = SocketlessClient::online(&pair.a, JULIET, "balcony").await;
    let _romeo = SocketlessClient::online(&pair.b, ROMEO, "orchard").await;
    juliet.receive_until("romeo@a.example/orchard").await;
    pair.dead.store(B.0, Ordering::Relaxed);
    pair.a.runtime.shared().on_member_removed(B);
    let mut received = Vec::new();
    while unavailable(&received).is_empty() {
        received.extend(juliet.receive_until("type='unavailable'").await);
    }
    assert_eq!(unavailable(&received), ["romeo@a.example/orchard"]);
}

#[actix_rt::test]
async fn sessions_of_unreachable_users_end() {
    let pair = pair_with_contacts().await;
    let mut juliet = SocketlessClient::online(&pair.b, JULIET, "balcony").await;
    pair.b.runtime.shared().on_member_unreachable(A);
    juliet.receive_until("Lost").await;
}

#[actix_rt::test]
async fn stopping_member_notifies_sessions_whether_they_are_resumable() {
    let pair = pair_with_contacts().await;
    let mut juliet = SocketlessClient::online(&pair.b, JULIET, "balcony").await;
    let mut romeo = SocketlessClient::online(&pair.a, ROMEO, "orchard").await;
    pair.b.runtime.handle().end_sessions().await;
    juliet.receive_until("Shutdown { is_resumable: true }").await;
    pair.a.runtime.handle().end_sessions().await;
    romeo.receive_until("Shutdown { is_resumable: false }").await;
}
