//! Other servers as readers of the log. The entity of a domain gets each message once, with the clients there that are to
//! get it, and reports how far the other server has acknowledged them (`remote/src/domain/readers.rs`). That entity
//! stores nothing. So while messages are in flight to a domain, the room has a record of its position.

use super::catch_up::{CatchUpPage, CatchUpReader};
use crate::room::{Room, RoomTimer};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use stentor_engine::{Effects, EntityEvent, EntityKey, LogId, Now, StoredRecord};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::occupant_session::{PendingAdvance, ReaderProgress, RoomLogAdvance};
use stentor_entity_core::room_model::RoomMessage;
use stentor_entity_core::room_model::collection::READERS;
use stentor_entity_core::state::stored;
use stentor_xmpp::{FullJid, Jid, Stanza};

/// Milliseconds after which a domain that has not acknowledged everything is asked for its position.
const POLL_INTERVAL: u64 = 2_000;
/// Copies of messages in one page. This is half of what may wait for a domain.
const COPIES_MAX: usize = 500;
/// Bytes of the addresses in one stanza, which must fit into a frame between members. Further clients get their
/// messages without a position.
const ADDRESS_BYTES_MAX: usize = 1024 * 1024;

/// The domains that have not acknowledged all messages, each with the last one that it has.
#[derive(Debug, Default)]
pub(crate) struct RemoteReaders {
    settled: BTreeMap<EntityKey, LogId>,
}

#[derive(Serialize, Deserialize)]
struct RemoteReaderRecord {
    v: u8,
    settled: u64,
}

impl Room {
    /// Restores the positions, and asks the domains for theirs.
    pub(crate) fn recover_domains(&mut self, records: &[StoredRecord], effects: &mut Effects) {
        let read = |record: &StoredRecord| {
            let domain = self.hosts.entity_of(&Jid::parse(&record.key).ok()?)?;
            Some((domain, LogId(stored::decode::<RemoteReaderRecord>(&record.value)?.settled)))
        };
        self.remote_readers.settled = records.iter().filter_map(read).collect();
        self.schedule_domain_poll(effects);
    }

    /// Sends a new message to these clients of a domain.
    pub(crate) fn send_to_domain(
        &mut self,
        domain: &EntityKey,
        clients: Vec<FullJid>,
        room_message: &RoomMessage,
        effects: &mut Effects,
    ) {
        if !self.remote_readers.settled.contains_key(domain) {
            self.store_domain_position(domain, Some(room_message.after), effects);
            self.schedule_domain_poll(effects);
        }
        self.advance_domain(
            domain,
            (room_message.after, room_message.id),
            clients,
            room_message.stanza.clone(),
            effects,
        );
    }

    /// Marks a history message that is also in flight to the client, which has sent another join request.
    pub(crate) fn mark_if_in_flight(&self, client: &FullJid, id: LogId, message: &mut Stanza) {
        let settled = self.remote_readers.settled.get(&EntityKey::Domain(client.to_bare().to_domain()));
        if settled.is_some_and(|at| {
            self.occupants.session_of(client).is_some_and(|session| id > session.start.max(*at))
        }) {
            message.push(&PendingAdvance { id }.to_element());
        }
    }

    /// Handles the report of a domain. Returns false for other messages.
    pub(crate) fn handle_progress(&mut self, stanza: &Stanza, effects: &mut Effects) -> bool {
        let Some(ReaderProgress { handled, is_behind }) = ReaderProgress::from_stanza(stanza) else {
            return false;
        };
        let Some(domain) = stanza.from().and_then(|from| self.hosts.entity_of(from)) else { return true };
        let Some(settled) = self.remote_readers.settled.get(&domain).copied() else { return true };
        if handled >= self.last_message {
            self.store_domain_position(&domain, None, effects);
            return true;
        }
        if handled > settled {
            self.store_domain_position(&domain, Some(handled), effects);
        }
        if is_behind && handled >= settled {
            self.read_page(handled, CatchUpReader::Domain(domain), String::new(), effects);
        }
        true
    }

    /// Sends a domain the page after its position. Each client gets only the messages of its own occupant session.
    pub(crate) fn send_domain_page(
        &mut self,
        now: Now,
        domain: &EntityKey,
        mut after: LogId,
        page: &CatchUpPage,
        effects: &mut Effects,
    ) {
        for client in page.lost.map(|lost| self.clients_at(domain, lost)).unwrap_or_default() {
            self.drop_client(now, &client, &[333], effects);
        }
        let mut copies = 0;
        let mut end = page.end;
        let mut has_more = page.has_more;
        for message in &page.messages {
            if copies >= COPIES_MAX {
                end = after;
                has_more = true;
                break;
            }
            let clients = self.clients_at(domain, message.id);
            if !clients.is_empty() {
                copies += clients.len();
                self.advance_domain(
                    domain,
                    (after, message.id),
                    clients,
                    message.with_delay(&self.jid),
                    effects,
                );
                after = message.id;
            }
        }
        let step = RoomLogAdvance { has_more, ..self.build_advance(domain, (after, end)) };
        Self::send_advance(domain, step, self.empty_message(), effects);
        if !has_more && copies == 0 {
            self.store_domain_position(domain, None, effects);
        }
    }

    /// The timer has expired. Reports the end of the log to the domains. Each responds once nothing waits for its server.
    pub(crate) fn poll_domains(&mut self, effects: &mut Effects) {
        for domain in self.remote_readers.settled.keys() {
            let step = self.build_advance(domain, (self.last_message, self.last_message));
            Self::send_advance(domain, step, self.empty_message(), effects);
        }
        self.schedule_domain_poll(effects);
    }

    fn schedule_domain_poll(&self, effects: &mut Effects) {
        if !self.remote_readers.settled.is_empty() {
            RoomTimer::Domains.ensure(POLL_INTERVAL, effects);
        }
    }

    /// The clients of a domain that were in the room when this message was published, and still are.
    fn clients_at(&self, domain: &EntityKey, id: LogId) -> Vec<FullJid> {
        let was_there =
            |client: &FullJid| self.occupants.session_of(client).is_some_and(|session| session.start < id);
        self.occupants.clients().at_domain(domain.jid().domain()).filter(was_there).collect()
    }

    /// Stores the position of a domain. `None` if it has acknowledged everything.
    fn store_domain_position(&mut self, domain: &EntityKey, settled: Option<LogId>, effects: &mut Effects) {
        let name = domain.jid().as_str();
        match settled {
            Some(settled) => {
                self.remote_readers.settled.insert(domain.clone(), settled);
                effects.put(
                    READERS,
                    name,
                    stored::encode_sorted(&RemoteReaderRecord { v: 1, settled: settled.0 }),
                );
            }
            None => {
                if self.remote_readers.settled.remove(domain).is_some() {
                    effects.delete(READERS, name);
                }
            }
        }
    }

    fn advance_domain(
        &self,
        domain: &EntityKey,
        between: (LogId, LogId),
        mut clients: Vec<FullJid>,
        stanza: Stanza,
        effects: &mut Effects,
    ) {
        let mut bytes = 0;
        let is_too_much = |client: &mut FullJid| {
            bytes += client.as_str().len();
            bytes > ADDRESS_BYTES_MAX
        };
        for client in clients.extract_if(.., is_too_much) {
            self.send_to(&stanza, &client, effects);
        }
        Self::send_advance(
            domain,
            RoomLogAdvance { clients, ..self.build_advance(domain, between) },
            stanza,
            effects,
        );
    }

    fn build_advance(&self, domain: &EntityKey, (after, id): (LogId, LogId)) -> RoomLogAdvance {
        let settled = self.remote_readers.settled.get(domain).copied().unwrap_or(self.last_message);
        RoomLogAdvance { founded: self.created_at, settled, after, id, has_more: false, clients: Vec::new() }
    }

    fn send_advance(domain: &EntityKey, step: RoomLogAdvance, stanza: Stanza, effects: &mut Effects) {
        effects
            .send(domain.clone(), EntityEvent::Relay(stanza.with_to(domain.jid()).with(&step.to_element())));
    }
}
