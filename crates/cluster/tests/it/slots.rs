//! Events for slots that are taken over and given away.

use core::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::assert_matches;
use std::sync::Arc;
use stentor_cluster::limits::HELD_EVENTS_MAX;
use stentor_cluster::{RouteDecision, SlotRouter};
use stentor_engine::{
    ClusterMemberId, ClusterMemberInfo, EntityCommand, EntityEvent, EntityKey, Epoch, FromSession, RequestId,
    RoutingTable, RoutingTableChange, SessionKey,
};
use stentor_xmpp::{BareJid, Stanza};

const ME: ClusterMemberId = ClusterMemberId(1);
const OTHER: ClusterMemberId = ClusterMemberId(2);

fn key() -> EntityKey {
    EntityKey::User(BareJid::parse("romeo@example.org").expect("an address"))
}

fn event(number: u64) -> EntityEvent {
    EntityEvent::Command(RequestId(number), EntityCommand::Describe)
}

fn numbers(events: &[(EntityKey, EntityEvent)]) -> Vec<u64> {
    let number = |event: &EntityEvent| match event {
        EntityEvent::Command(RequestId(number), _) => *number,
        _ => 0,
    };
    events.iter().map(|(_, event)| number(event)).collect()
}

/// The next version of the table, in which this member owns the slot of [`key`].
fn next(table: &RoutingTable, member: ClusterMemberId) -> Arc<RoutingTable> {
    let mut table = table.clone();
    let change = RoutingTableChange {
        base_version: table.version(),
        moves: vec![(key().slot(), member)],
        ..RoutingTableChange::default()
    };
    table.apply(&change).expect("made from this version");
    Arc::new(table)
}

fn initial_table() -> Arc<RoutingTable> {
    let mut table = RoutingTable::empty();
    for id in [ME, OTHER] {
        let address = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 1);
        let name = id.0.to_string().into();
        let info = ClusterMemberInfo {
            name,
            link: address,
            gossip: address,
            weight: 1,
            wire_versions: (1, 1),
            settings_digest: 0,
            levels: Default::default(),
        };
        table.join(id, info);
    }
    Arc::new(table)
}

#[test]
fn events_for_unowned_slot_wait_for_its_owner() {
    for owner in [OTHER, ME] {
        let mut slot_router = SlotRouter::new(ME, initial_table());
        assert_matches!(slot_router.admit(&key(), event(1)), RouteDecision::Held);
        assert!(!slot_router.is_gathering(key().slot()) && slot_router.quiesce([key().slot()]).is_empty());
        assert_eq!(numbers(&slot_router.finish_gathering([key().slot()])), [0; 0], "it is nobody's");
        let table = next(slot_router.table(), owner);
        let moved = slot_router.install(table);
        assert!(moved.slots.contains(&key().slot()) && moved.lost.is_empty());
        assert_eq!((numbers(&moved.released), slot_router.waiting()), (vec![1], 0));
        match slot_router.admit(&key(), event(1)) {
            RouteDecision::Held => assert!(owner == ME && slot_router.is_gathering(key().slot())),
            RouteDecision::Remote(member, Epoch(1), _) => assert_eq!((member, owner), (OTHER, OTHER)),
            other => panic!("{other:?}"),
        }
        assert_eq!(slot_router.is_current(&key(), Epoch(1)), owner == ME);
    }
}

/// The last member of a cluster has nobody to give its slots to. Its successor starts with a table that still names it.
#[test]
fn events_for_slot_of_removed_member_wait_for_the_next_owner() {
    let mut table = RoutingTable::clone(&next(&initial_table(), OTHER));
    let removal = RoutingTableChange {
        base_version: table.version(),
        removed: vec![OTHER],
        ..RoutingTableChange::default()
    };
    table.apply(&removal).expect("made from this version");
    let mut slot_router = SlotRouter::new(ME, Arc::new(table));
    assert_matches!(slot_router.admit(&key(), event(1)), RouteDecision::Held);
    let moved = slot_router.install(next(slot_router.table(), ME));
    assert_eq!(numbers(&moved.released), [1]);
}

#[test]
fn gathering_slot_accepts_only_session_ends() {
    let mut slot_router = SlotRouter::new(ME, initial_table());
    let table = next(slot_router.table(), ME);
    slot_router.install(table);
    let session = SessionKey { member: OTHER, arbiter: 0, serial: 1 };
    assert_matches!(slot_router.admit(&key(), event(1)), RouteDecision::Held);
    let gone = EntityEvent::Session(session, FromSession::Aborted);
    assert_matches!(slot_router.admit(&key(), gone), RouteDecision::Local(Epoch(1), _));
    assert_matches!(slot_router.admit(&key(), event(2)), RouteDecision::Held);
    assert_eq!(slot_router.waiting(), 2);
    assert!(slot_router.is_gathering(key().slot()));
    assert_eq!(numbers(&slot_router.finish_gathering([key().slot()])), [1, 2]);
    assert!(!slot_router.is_gathering(key().slot()));
    assert_matches!(slot_router.admit(&key(), event(3)), RouteDecision::Local(Epoch(1), _));
    assert_eq!(slot_router.waiting(), 0);
}

#[test]
fn component_binds_before_the_events_that_wait_for_its_domain() {
    let domain = EntityKey::Domain(BareJid::parse("bot.example.org").expect("an address"));
    let mut table = RoutingTable::clone(&initial_table());
    let change = RoutingTableChange {
        base_version: table.version(),
        moves: vec![(domain.slot(), ME)],
        ..RoutingTableChange::default()
    };
    table.apply(&change).expect("made from this version");
    let mut slot_router = SlotRouter::new(ME, initial_table());
    slot_router.install(Arc::new(table));
    assert_matches!(slot_router.admit(&domain, event(1)), RouteDecision::Held);
    let session = SessionKey { member: OTHER, arbiter: 0, serial: 1 };
    let bind = EntityEvent::Session(session, FromSession::Bind { resource: "x".into(), peer: None });
    assert_matches!(slot_router.admit(&domain, bind), RouteDecision::Local(Epoch(1), _));
    assert_eq!(numbers(&slot_router.finish_gathering([domain.slot()])), [1]);
}

#[test]
fn dead_members_session_events_are_dropped() {
    let mut slot_router = SlotRouter::new(ME, initial_table());
    let table = next(slot_router.table(), ME);
    slot_router.install(table);
    let bind = |member| {
        let session = SessionKey { member, arbiter: 0, serial: 1 };
        EntityEvent::Session(session, FromSession::Bind { resource: "x".into(), peer: None })
    };
    for event in [bind(OTHER), event(1), bind(ME)] {
        assert_matches!(slot_router.admit(&key(), event), RouteDecision::Held);
    }
    slot_router.on_member_removed(OTHER);
    assert_eq!(slot_router.waiting(), 2);
    assert_eq!(numbers(&slot_router.finish_gathering([key().slot()])), [1, 0]);
}

#[test]
fn waiting_events_follow_a_moved_slot() {
    let mut slot_router = SlotRouter::new(ME, initial_table());
    let table = next(slot_router.table(), ME);
    slot_router.install(table);
    assert_eq!(slot_router.quiesce([key().slot()]), [], "it is gathering");
    slot_router.finish_gathering([key().slot()]);
    assert_eq!(slot_router.quiesce([key().slot()]), [key().slot()]);
    assert!(!slot_router.is_gathering(key().slot()));
    assert_matches!(slot_router.admit(&key(), event(1)), RouteDecision::Held);
    assert_matches!(slot_router.admit(&key(), EntityEvent::Timer(7)), RouteDecision::Held);
    assert_eq!(numbers(&slot_router.finish_gathering([key().slot()])), [0; 0], "it is not gathering");
    let table = next(slot_router.table(), OTHER);
    let moved = slot_router.install(table);
    assert_eq!(numbers(&moved.released), [1], "a timer stays");
    assert!(moved.lost.contains(&key().slot()));
    assert_matches!(slot_router.admit(&key(), event(2)), RouteDecision::Remote(OTHER, Epoch(2), _));
    assert!(slot_router.is_stale(key().slot(), Epoch(1)) && !slot_router.is_stale(key().slot(), Epoch(2)));
}

#[test]
fn waiting_events_return_to_a_slot_that_stays() {
    let mut slot_router = SlotRouter::new(ME, initial_table());
    let table = next(slot_router.table(), ME);
    slot_router.install(table);
    slot_router.finish_gathering([key().slot()]);
    slot_router.quiesce([key().slot()]);
    assert_matches!(slot_router.admit(&key(), event(1)), RouteDecision::Held);
    let moved = slot_router.install(next(slot_router.table(), ME));
    assert!(moved.lost.contains(&key().slot()) && moved.slots.contains(&key().slot()));
    let (key, event) = moved.released.into_iter().next().expect("what waited");
    assert_matches!(slot_router.admit(&key, event), RouteDecision::Held);
    assert_eq!(numbers(&slot_router.finish_gathering([key.slot()])), [1]);
    assert_matches!(slot_router.admit(&key, self::event(2)), RouteDecision::Local(Epoch(2), _));
}

#[test]
fn waiting_presence_does_not_follow_a_moved_slot() {
    for owner in [OTHER, ME] {
        let mut slot_router = SlotRouter::new(ME, initial_table());
        slot_router.install(next(slot_router.table(), ME));
        slot_router.finish_gathering([key().slot()]);
        slot_router.quiesce([key().slot()]);
        let presence = EntityEvent::Relay(Stanza::parse("<presence/>").unwrap());
        for event in [event(1), presence] {
            assert_matches!(slot_router.admit(&key(), event), RouteDecision::Held);
        }
        let moved = slot_router.install(next(slot_router.table(), owner));
        let stays = usize::from(owner == ME);
        assert_eq!((moved.released.len(), moved.declined.len()), (1 + stays, 1 - stays));
        assert_eq!(slot_router.waiting(), 0);
    }
}

/// The slot counts as handed over gracefully while the previous owner lives, and also if it drained and left.
#[test]
fn handover_is_not_graceful_if_the_previous_owner_dies() {
    for (leaves, is_graceful) in [(false, false), (true, true)] {
        let mut slot_router = SlotRouter::new(ME, initial_table());
        slot_router.install(next(slot_router.table(), OTHER));
        let moved = next(slot_router.table(), ME);
        slot_router.install(moved);
        slot_router.finish_gathering([key().slot()]);
        let slot_is_given = |slot_router: &SlotRouter| {
            slot_router.taken_over(key().slot()).is_some_and(|over| over.is_graceful)
        };
        assert!(slot_is_given(&slot_router));
        let mut table = RoutingTable::clone(slot_router.table());
        let draining = leaves.then_some(OTHER);
        let changes = [
            RoutingTableChange { draining, ..RoutingTableChange::default() },
            RoutingTableChange { removed: vec![OTHER], ..RoutingTableChange::default() },
        ];
        for change in changes {
            let base_version = table.version();
            table.apply(&RoutingTableChange { base_version, ..change }).unwrap();
            slot_router.install(Arc::new(table.clone()));
        }
        assert_eq!(slot_router.on_member_removed(OTHER).contains(&key().slot()), !is_graceful);
        assert_eq!(slot_is_given(&slot_router), is_graceful);
    }
}

#[test]
fn an_older_table_changes_nothing() {
    let mut slot_router = SlotRouter::new(ME, initial_table());
    let older = Arc::clone(slot_router.table());
    let newer = next(&older, ME);
    slot_router.install(newer);
    assert!(slot_router.install(older).slots.is_empty());
    assert_eq!(slot_router.owned_epoch(key().slot()), Some(Epoch(1)));
}

#[test]
fn number_of_waiting_events_is_limited() {
    let mut slot_router = SlotRouter::new(ME, initial_table());
    let table = next(slot_router.table(), ME);
    slot_router.install(table);
    for number in 0..HELD_EVENTS_MAX as u64 {
        assert_matches!(slot_router.admit(&key(), event(number)), RouteDecision::Held);
    }
    assert_matches!(slot_router.admit(&key(), event(0)), RouteDecision::Rejected(_));
}
