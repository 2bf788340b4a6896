//! A component that may have three connections.

use super::scenario::RemoteScenario;
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::{
    ClusterMemberId, EntityEvent, EntityKey, ForwardOutcome, ForwardedStanza, FromSession, LogId,
    OutboxEntryId, OutgoingEffect, SessionKey, ToSession,
};
use stentor_xmpp::{BareJid, Stanza};

const POOL: &str = "pool.capulet.example";
const SENDERS: u64 = 30;

/// The component's processes. Each has a number, and connects to the member with that number.
struct ComponentPool {
    scenario: RemoteScenario,
    /// The stanzas that arrived, in order: the connection, the sender's number, and the id.
    received: Vec<(u64, u64, String)>,
    /// The last ping on each connection, unless it has got its response.
    pings: BTreeMap<u64, Stanza>,
    /// The connections that the server has ended.
    ended: Vec<u64>,
    /// The numbers of messages that were confirmed to their senders as accepted, and as rejected.
    outcomes: (u64, u64),
}

impl ComponentPool {
    fn new(connections: &[u64]) -> Self {
        let mut pool = Self {
            scenario: RemoteScenario::for_domain(POOL),
            received: Vec::new(),
            pings: BTreeMap::new(),
            ended: Vec::new(),
            outcomes: (0, 0),
        };
        for &number in connections {
            pool.connects(number);
        }
        pool
    }

    fn handle(&mut self, event: EntityEvent) {
        for effect in self.scenario.effects_of(event).outgoing() {
            match effect {
                OutgoingEffect::Session(session, ToSession::Outbound { stanza, .. }) => {
                    let stanza = Stanza::from_bytes(stanza).unwrap();
                    let from = stanza.from().unwrap();
                    let id = stanza.id().unwrap().to_owned();
                    if id.starts_with("s2s-ping-") {
                        assert_eq!(from.as_str(), "capulet.example");
                        self.pings.insert(session.serial, stanza);
                    } else {
                        self.received.push((
                            session.serial,
                            from.local().map_or(0, |local| local.parse().unwrap()),
                            id,
                        ));
                    }
                }
                OutgoingEffect::Session(session, ToSession::End(_)) => self.ended.push(session.serial),
                OutgoingEffect::Event(_, EntityEvent::Confirm(confirm)) => {
                    self.outcomes.0 += u64::from(confirm.outcome == ForwardOutcome::Accepted);
                    self.outcomes.1 += u64::from(matches!(confirm.outcome, ForwardOutcome::Rejected(_)));
                }
                _ => {}
            }
        }
    }

    fn connects(&mut self, serial: u64) {
        let bind = FromSession::Bind { resource: serial.to_string().into(), peer: None };
        self.handle(EntityEvent::Session(
            SessionKey { member: ClusterMemberId(serial), arbiter: 0, serial },
            bind,
        ));
    }

    fn dies(&mut self, number: u64) {
        self.handle(EntityEvent::MemberLost { member: ClusterMemberId(number), was_previous_owner: false });
    }

    fn advance_time(&mut self, milliseconds: u64) {
        self.scenario.wait(milliseconds);
        self.handle(EntityEvent::Timer(0));
    }

    /// These connections respond to pings until there are no more.
    fn respond_to_pings(&mut self, connections: &[u64]) {
        while let Some(ping) = connections.iter().find_map(|number| self.pings.remove(number)) {
            self.handle(EntityEvent::Relay(ping.result_reply(None)));
        }
    }

    fn writes(&mut self, sender: u64, id: u64) {
        let from = format!("{sender}@capulet.example");
        let text = format!("<message from='{from}/x' to='{POOL}' id='{id}'><body>Hi</body></message>");
        let name = OutboxEntryId { sender: EntityKey::User(BareJid::parse(&from).unwrap()), id: LogId(id) };
        self.handle(EntityEvent::Forward(ForwardedStanza {
            name,
            previous: None,
            stanza: Stanza::parse(&text).unwrap(),
        }));
    }

    fn all_write(&mut self, id: u64) {
        for sender in 0..SENDERS {
            self.writes(sender, id);
        }
    }

    fn all_send_presence(&mut self, kind: &str) {
        for sender in 0..SENDERS {
            let text = format!("<presence{kind} id='p' from='{sender}@capulet.example/x' to='{POOL}'/>");
            self.handle(EntityEvent::Relay(Stanza::parse(&text).unwrap()));
        }
    }

    /// The connection and the ids of each sender's stanzas since the last call. Asserts one connection per sender.
    #[track_caller]
    fn take(&mut self) -> BTreeMap<u64, (u64, String)> {
        let mut all = BTreeMap::new();
        for (connection, sender, id) in std::mem::take(&mut self.received) {
            let (first, ids) = all.entry(sender).or_insert((connection, String::new()));
            assert_eq!(*first, connection, "sender {sender}");
            ids.push_str(&id);
        }
        all
    }

    /// The connections that received stanzas since the last call. Asserts that each sender's stanzas had these ids.
    #[track_caller]
    fn used_for(&mut self, ids: &str) -> Vec<u64> {
        let got = self.take();
        assert_eq!(got.values().filter(|(_, got)| got == ids).count() as u64, SENDERS, "{got:?}");
        got.values().map(|(connection, _)| *connection).collect::<BTreeSet<_>>().into_iter().collect()
    }
}

#[test]
fn each_sender_keeps_to_one_connection() {
    let mut pool = ComponentPool::new(&[1, 2, 3]);
    for id in 1..=3 {
        pool.all_write(id);
        pool.all_write(id);
        assert_eq!(pool.outcomes, ((id - 1) * SENDERS, 0), "a repeat confirms nothing");
        pool.respond_to_pings(&[1, 2, 3]);
    }
    assert_eq!(pool.used_for("123"), [1, 2, 3]);
}

#[test]
fn unconfirmed_stanzas_move_to_remaining_connections() {
    let losses: [fn(&mut ComponentPool); 2] = [|pool| pool.dies(2), |pool| pool.advance_time(60_000)];
    for loses in losses {
        let mut pool = ComponentPool::new(&[1, 2, 3]);
        pool.all_send_presence("");
        pool.all_write(1);
        pool.all_write(2);
        pool.respond_to_pings(&[1, 3]);
        let mut lost = pool.take();
        lost.retain(|_, (connection, _)| *connection == 2);
        loses(&mut pool);
        for sender in lost.keys() {
            pool.writes(*sender, 3);
        }
        pool.respond_to_pings(&[1, 3]);
        let again = pool.take();
        assert!(!lost.is_empty() && again.keys().eq(lost.keys()), "{again:?}");
        assert!(again.values().all(|(connection, ids)| *connection != 2 && ids == "p123"), "{again:?}");
        assert_eq!(pool.outcomes, (2 * SENDERS + lost.len() as u64, 0));
    }
}

#[test]
fn new_connection_takes_only_unpinned_senders() {
    let mut pool = ComponentPool::new(&[1]);
    pool.all_write(1);
    pool.connects(2);
    pool.all_write(2);
    pool.all_send_presence("");
    assert_eq!(pool.used_for("12p"), [1], "their messages are not confirmed");
    pool.respond_to_pings(&[1]);
    pool.all_send_presence(" type='unavailable'");
    assert_eq!(pool.used_for("p"), [1], "it has their presence");
    pool.all_write(3);
    assert_eq!(pool.used_for("3"), [1, 2]);
}

#[test]
fn messages_wait_when_all_connections_are_lost() {
    let mut pool = ComponentPool::new(&[1, 2]);
    pool.all_send_presence("");
    pool.all_write(1);
    pool.dies(1);
    pool.dies(2);
    pool.all_write(2);
    pool.advance_time(10_000);
    pool.received.clear();
    pool.connects(3);
    pool.respond_to_pings(&[3]);
    assert_eq!(pool.used_for("p12"), [3]);
    assert_eq!(pool.outcomes, (2 * SENDERS, 0));
}

#[test]
fn fourth_connection_replaces_only_a_silent_one() {
    for (responding, ended) in [(&[1, 2, 3][..], 4), (&[1, 3], 2)] {
        let mut pool = ComponentPool::new(&[1, 2, 3, 4]);
        pool.respond_to_pings(responding);
        pool.advance_time(5_000);
        assert_eq!(pool.ended, [ended]);
        pool.all_write(1);
        assert_eq!(pool.used_for("1"), (1..=4).filter(|number| *number != ended).collect::<Vec<_>>());
    }
}

#[test]
fn message_that_ends_every_connection_is_refused() {
    let mut pool = ComponentPool::new(&[1, 2]);
    pool.writes(0, 1);
    for next in 3..8 {
        let (connection, ..) = pool.received.pop().unwrap();
        pool.dies(connection);
        pool.connects(next);
    }
    assert_eq!((pool.received.len(), pool.outcomes), (0, (0, 1)));
}

#[test]
fn delegated_requests_are_spread_by_their_account() {
    let mut pool = ComponentPool::new(&[1, 2, 3]);
    for account in 0..SENDERS {
        let text = format!(
            "<iq type='set' id='delegated-1-1-{account}@capulet.example' from='capulet.example' to='{POOL}'/>"
        );
        pool.handle(EntityEvent::Relay(Stanza::parse(&text).unwrap()));
    }
    assert_eq!(pool.received.iter().map(|(connection, ..)| connection).collect::<BTreeSet<_>>().len(), 3);
}
