//! Slots that move, and the messages that are in flight to them.

use super::client::SocketlessClient;
use super::pair::{A, ARBITERS, B, ClusterMemberPair, PairedClusterMember, change, pair};
use bytes::Bytes;
use std::assert_matches;
use std::sync::atomic::Ordering;
use std::sync::{Arc, mpsc};
use stentor_cluster::wire::EventSource;
use stentor_engine::{
    CommandReply, EntityCommand, EntityEvent, EntityKey, Epoch, FromSession, SessionKey, Slot, StreamId,
};
use stentor_runtime::{ArbiterReport, ToClusterMember};
use stentor_xmpp::BareJid;

fn user() -> EntityKey {
    EntityKey::User(BareJid::parse("romeo@a.example").expect("a JID"))
}

async fn request(member: &PairedClusterMember, command: EntityCommand) -> Option<CommandReply> {
    member.runtime.handle().request(user(), command).await
}

fn create() -> EntityCommand {
    EntityCommand::CreateAccount(Bytes::from_static(b"{\"v\":1}"))
}

const EMPTY: CommandReply = CommandReply::Account { contacts: 0, waiting: 0 };

#[actix_rt::test]
async fn owner_replies_to_a_forwarded_request() {
    let pair = pair().await;
    assert_eq!(request(&pair.b, create()).await, Some(CommandReply::Done));
    assert_eq!(request(&pair.a, EntityCommand::Describe).await, Some(EMPTY));
    assert_eq!(*pair.log.lock().expect("unharmed"), ["event", "reply"]);
}

#[actix_rt::test]
async fn pending_request_follows_a_moved_slot() {
    let mut pair = pair().await;
    assert_eq!(request(&pair.a, create()).await, Some(CommandReply::Done));
    let slot = user().slot();
    pair.a.runtime.shared().quiesce(&Arc::from([slot]));
    while pair.a.reports.recv().await != Some(ArbiterReport::Quiesced(slot)) {}
    assert_eq!(pair.a.runtime.handle().count().await.0, 0, "its entity has ended");

    // At this moment no member serves the slot. The request waits for the next table.
    let runtime = pair.a.runtime.handle();
    let waiting = actix_rt::spawn(async move { runtime.request(user(), EntityCommand::Describe).await });
    let table = change(&pair.table, vec![(slot, B)]);
    pair.b.runtime.shared().install_table(&table);
    pair.a.runtime.shared().install_table(&table);
    for member in [&mut pair.a, &mut pair.b] {
        for _ in 0..ARBITERS {
            let report = member.reports.recv().await;
            assert_matches!(report, Some(ArbiterReport::HandedOver { version: 4, .. }));
        }
    }
    pair.b.runtime.shared().on_gathered(&Arc::from([slot]), false);
    assert_eq!(waiting.await.expect("it ran"), Some(EMPTY));
    assert_eq!(pair.b.runtime.handle().count().await.0, 1, "its entity is there now");
    assert_eq!(pair.a.runtime.handle().count().await.0, 0);
}

/// If the request were forwarded, its reply would pass through a member that may have left by then.
#[actix_rt::test]
async fn pending_request_returns_to_the_requesting_member() {
    let mut pair = pair().await;
    assert_eq!(request(&pair.a, create()).await, Some(CommandReply::Done));
    let slot = user().slot();
    pair.a.runtime.shared().quiesce(&Arc::from([slot]));
    while pair.a.reports.recv().await != Some(ArbiterReport::Quiesced(slot)) {}
    let runtime = pair.b.runtime.handle();
    let waiting = actix_rt::spawn(async move { runtime.request(user(), EntityCommand::Describe).await });
    while pair.log.lock().expect("unharmed").is_empty() {
        tokio::task::yield_now().await;
    }
    let table = change(&pair.table, vec![(slot, B)]);
    for member in [&pair.b, &pair.a] {
        member.runtime.shared().install_table(&table);
    }
    pair.b.runtime.shared().on_gathered(&Arc::from([slot]), false);
    assert_eq!(waiting.await.expect("it ran"), Some(EMPTY));
    let mut log = pair.log.lock().expect("unharmed").clone();
    log.retain(|kind| *kind != "handed over");
    assert_eq!(log, ["event", "returned"]);
}

#[actix_rt::test]
async fn quiesced_slot_that_stays_replies_and_keeps_its_sessions() {
    let mut pair = pair().await;
    assert_eq!(request(&pair.a, create()).await, Some(CommandReply::Done));
    let mut session = SocketlessClient::online(&pair.b, "romeo@a.example", "orchard").await;
    let slots: Arc<[Slot]> = Arc::from([user().slot()]);
    pair.a.runtime.shared().quiesce(&slots);
    while pair.a.reports.recv().await != Some(ArbiterReport::Quiesced(user().slot())) {}
    let runtime = pair.a.runtime.handle();
    let waiting = actix_rt::spawn(async move { runtime.request(user(), EntityCommand::ListSessions).await });
    let table = change(&pair.table, vec![(user().slot(), A)]);
    pair.a.runtime.shared().install_table(&table);
    pair.b.runtime.shared().install_table(&table);
    for member in [&mut pair.a, &mut pair.b] {
        for _ in 0..ARBITERS {
            while !matches!(member.reports.recv().await, Some(ArbiterReport::HandedOver { version: 4, .. })) {
            }
        }
    }
    pair.a.runtime.shared().on_gathered(&slots, false);
    session.receive_until("attached").await;
    let Some(CommandReply::Sessions(sessions)) = waiting.await.expect("it ran") else {
        panic!("no sessions")
    };
    assert_eq!(sessions.len(), 1);
}

/// Waits until the user has a stream that can be resumed.
async fn wait_for_resumable_stream(member: &PairedClusterMember) {
    loop {
        let reply = request(member, EntityCommand::ListSessions).await;
        let Some(CommandReply::Sessions(sessions)) = reply else { panic!("no sessions: {reply:?}") };
        if sessions.iter().any(|session| !session.is_connected) {
            return;
        }
    }
}

#[actix_rt::test]
async fn resumable_streams_move_with_their_slot() {
    let mut pair = pair().await;
    assert_eq!(request(&pair.a, create()).await, Some(CommandReply::Done));
    let stream = StreamId(7);
    let mut romeo = SocketlessClient::online(&pair.a, "romeo@a.example", "orchard").await;
    romeo.enable_sm(stream).await;
    let mut home = SocketlessClient::online(&pair.a, "romeo@a.example", "home").await;
    // Without stream management, the session could not hand over its message, and would end.
    home.enable_sm(StreamId(8)).await;
    romeo.receive_until("/home'").await;
    romeo.drop_connection().await;
    wait_for_resumable_stream(&pair.a).await;
    home.send("<message to='romeo@a.example/orchard'><body>Farewell</body></message>").await;

    let slots: Arc<[Slot]> = Arc::from([user().slot()]);
    pair.a.runtime.shared().quiesce(&slots);
    while pair.a.reports.recv().await != Some(ArbiterReport::Quiesced(user().slot())) {}
    let table = change(&pair.table, vec![(user().slot(), B)]);
    pair.b.runtime.shared().install_table(&table);
    // A client that returns before the handover is complete has to wait for it.
    let mut romeo = SocketlessClient::resuming(&pair.b, "romeo@a.example", stream).await;
    pair.a.runtime.shared().install_table(&table);
    for member in [&mut pair.a, &mut pair.b] {
        for _ in 0..ARBITERS {
            while !matches!(member.reports.recv().await, Some(ArbiterReport::HandedOver { version: 4, .. })) {
            }
        }
    }
    pair.b.runtime.shared().on_gathered(&slots, false);
    let received = romeo.receive_until("Farewell").await;
    assert!(received.iter().any(|message| message.starts_with("resumed")), "{received:?}");
}

/// The moment at which a client loses its connection.
#[derive(Clone, Copy, PartialEq)]
enum DisconnectTiming {
    /// When the slot of its user is quiesced.
    Before,
    /// When only the previous owner knows that the slot has moved.
    Between,
}

/// The user belongs to member A and moves to member B. `of` is the member of the client's session.
async fn check_disconnect_during_slot_move(
    of: fn(&ClusterMemberPair) -> &PairedClusterMember,
    when: DisconnectTiming,
) {
    let mut pair = pair().await;
    assert_eq!(request(&pair.a, create()).await, Some(CommandReply::Done));
    let stream = StreamId(7);
    let mut romeo = SocketlessClient::online(of(&pair), "romeo@a.example", "orchard").await;
    romeo.enable_sm(stream).await;
    let mut home = SocketlessClient::online(&pair.a, "romeo@a.example", "home").await;
    home.enable_sm(StreamId(8)).await;
    home.send("<message to='romeo@a.example/orchard'><body>Farewell</body></message>").await;
    romeo.receive_until("Farewell").await;

    let slots: Arc<[Slot]> = Arc::from([user().slot()]);
    pair.a.runtime.shared().quiesce(&slots);
    while pair.a.reports.recv().await != Some(ArbiterReport::Quiesced(user().slot())) {}
    let table = change(&pair.table, vec![(user().slot(), B)]);
    if when == DisconnectTiming::Between {
        pair.a.runtime.shared().install_table(&table);
    }
    romeo.drop_connection().await;
    for member in [&pair.b, &pair.a] {
        // The count is handled after everything that the session has sent.
        member.runtime.handle().count().await;
    }
    pair.b.runtime.shared().install_table(&table);
    let mut romeo = SocketlessClient::resuming(&pair.b, "romeo@a.example", stream).await;
    if when == DisconnectTiming::Before {
        pair.a.runtime.shared().install_table(&table);
    }
    for member in [&mut pair.a, &mut pair.b] {
        for _ in 0..ARBITERS {
            while !matches!(member.reports.recv().await, Some(ArbiterReport::HandedOver { version: 4, .. })) {
            }
        }
    }
    pair.b.runtime.shared().on_gathered(&slots, false);
    let received = romeo.receive_until("esume").await;
    let is_whole = |message: &String| message.starts_with("resumed") && message.contains("Farewell");
    assert!(received.last().is_some_and(is_whole), "{received:?}");
}

#[actix_rt::test]
async fn stream_cut_during_a_move_can_be_resumed() {
    check_disconnect_during_slot_move(|pair| &pair.a, DisconnectTiming::Before).await;
    check_disconnect_during_slot_move(|pair| &pair.b, DisconnectTiming::Before).await;
    check_disconnect_during_slot_move(|pair| &pair.b, DisconnectTiming::Between).await;
}

#[actix_rt::test]
async fn message_of_an_older_table_is_sent_again() {
    let pair = pair().await;
    assert_eq!(request(&pair.a, create()).await, Some(CommandReply::Done));
    // Member A now owns the slot in a newer epoch. Member B does not know that yet.
    let slot = user().slot();
    let table = change(&change(&pair.table, vec![(slot, B)]), vec![(slot, A)]);
    pair.a.runtime.shared().install_table(&table);
    pair.a.runtime.shared().on_gathered(&Arc::from([slot]), false);
    assert_eq!(request(&pair.a, EntityCommand::Describe).await, Some(EMPTY));
    let runtime = pair.b.runtime.handle();
    let waiting = actix_rt::spawn(async move { runtime.request(user(), EntityCommand::Describe).await });
    while !pair.log.lock().expect("unharmed").contains(&"returned") {
        tokio::task::yield_now().await;
    }
    pair.b.runtime.shared().install_table(&table);
    assert_eq!(waiting.await.expect("it ran"), Some(EMPTY));
    let log = pair.log.lock().expect("unharmed").clone();
    let carried: Vec<&str> = log.into_iter().filter(|kind| *kind != "handed over").collect();
    assert_eq!(carried, ["event", "returned", "event", "reply"]);
}

#[actix_rt::test]
async fn request_over_a_full_link_fails_at_once() {
    let pair = pair().await;
    pair.is_full.store(true, Ordering::Release);
    assert_eq!(request(&pair.b, create()).await, Some(CommandReply::Failed));
    pair.is_full.store(false, Ordering::Release);
    assert_eq!(request(&pair.b, create()).await, Some(CommandReply::Done));
}

#[actix_rt::test]
async fn remote_session_ends_when_its_link_is_full() {
    let pair = pair().await;
    assert_eq!(request(&pair.a, create()).await, Some(CommandReply::Done));
    pair.is_full.store(true, Ordering::Release);
    let session = SessionKey { member: B, arbiter: 0, serial: 1 };
    let event = EntityEvent::Session(session, FromSession::Bind { resource: "x".into(), peer: None });
    let bind = ToClusterMember::Event { source: EventSource::Member, key: user(), epoch: Epoch(1), event };
    pair.a.runtime.shared().dispatch_from_member(B, vec![bind]);
    // Before the second reply, the returned messages have been handled.
    for _ in 0..2 {
        assert_eq!(request(&pair.a, EntityCommand::Describe).await, Some(EMPTY));
    }
    assert_eq!(*pair.log.lock().expect("nobody panics with it"), ["end"]);
    assert_eq!(request(&pair.a, EntityCommand::ListSessions).await, Some(CommandReply::Sessions(Vec::new())));
}

fn juliet() -> EntityKey {
    EntityKey::User(BareJid::parse("juliet@a.example").expect("a JID"))
}

/// Waits until the log has this number of entries of this kind.
async fn logged(pair: &ClusterMemberPair, kind: &str, count: usize) {
    let is_kind = |other: &&&str| **other == kind;
    while pair.log.lock().expect("unharmed").iter().filter(is_kind).count() < count {
        tokio::task::yield_now().await;
    }
}

#[actix_rt::test]
async fn handover_waits_for_attachments_through_other_arbiters() {
    let pair = pair().await;
    // A session that was placed freely runs on the first arbiter. Juliet's user has to run on another one.
    let (sender, is_here) = tokio::sync::oneshot::channel();
    pair.b.runtime.spawn_least_loaded(move |_load| {
        let _ = sender.send(stentor_runtime::is_local(&juliet()));
    });
    assert!(!is_here.await.expect("it ran"), "another user is wanted here");
    let done = pair.a.runtime.handle().request(juliet(), create()).await;
    assert_eq!(done, Some(CommandReply::Done));
    let mut session = SocketlessClient::online(&pair.b, "juliet@a.example", "balcony").await;

    // The first arbiter waits until the other one knows the new table. Then the other one waits.
    let (go, wait) = mpsc::channel::<()>();
    let (release, held) = mpsc::channel::<()>();
    let (waits, is_waiting) = tokio::sync::oneshot::channel();
    pair.b.runtime.spawn_least_loaded(move |_load| {
        let _ = waits.send(());
        let _ = wait.recv();
        let (stands, standing) = mpsc::channel();
        stentor_runtime::spawn_at(&juliet(), move |_load| {
            let _ = stands.send(());
            let _ = held.recv();
        });
        let _ = standing.recv();
    });
    is_waiting.await.expect("it runs");
    let slot = juliet().slot();
    let table = change(&change(&pair.table, vec![(slot, B)]), vec![(slot, A)]);
    pair.a.runtime.shared().install_table(&table);
    logged(&pair, "handed over", ARBITERS).await;
    pair.log.lock().expect("unharmed").clear();
    pair.b.runtime.shared().install_table(&table);
    let runtime = pair.b.runtime.handle();
    let _request = actix_rt::spawn(async move { runtime.request(juliet(), EntityCommand::Describe).await });
    logged(&pair, "event", 1).await;
    let _ = go.send(());
    session.receive_until("reattach").await;
    let _ = release.send(());

    logged(&pair, "handed over", ARBITERS).await;
    let log = pair.log.lock().expect("unharmed").clone();
    let last = log.iter().rposition(|kind| *kind == "handed over");
    let before = log.iter().take(last.expect("one of each")).filter(|kind| **kind == "event");
    assert_eq!(before.count(), 2, "the question and the attachment: {log:?}");
}
