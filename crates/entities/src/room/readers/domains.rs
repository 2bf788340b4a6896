//! Other servers as readers of the log. The entity of a domain gets each message once, with the clients there that are to
//! get it, and reports how far the other server has acknowledged them (`remote/readers.rs`). That entity stores nothing.
//! So while messages are under way to a domain, the room has a record of its position.

use super::catch_up::{Page, Reader};
use crate::protocol::Internal;
use crate::protocol::stay::{Advance, Awaited, Progress};
use crate::room::collection::READERS;
use crate::room::messages::Said;
use crate::room::{Room, Timer};
use crate::stored;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use stentor_engine::{Effects, Event, Key, LogId, Now, Record};
use stentor_xmpp::{FullJid, Jid, Stanza};

/// Milliseconds after which a domain that has not acknowledged everything is asked for its position.
const ASK_AFTER: u64 = 2_000;
/// Copies of messages in one page. This is half of what may wait for a domain.
const COPIES_MAX: usize = 500;
/// Bytes of the addresses in one stanza, which must fit into a frame between members. Further clients get their
/// messages without a position.
const ADDRESS_BYTES_MAX: usize = 1024 * 1024;

/// The domains that have not acknowledged all messages, each with the last one that it has.
#[derive(Debug, Default)]
pub(crate) struct Domains {
    settled: BTreeMap<Key, LogId>,
    is_timed: bool,
}

#[derive(Serialize, Deserialize)]
struct Stored {
    v: u8,
    settled: u64,
}

impl Room {
    /// Restores the positions, and asks the domains for theirs.
    pub(crate) fn recover_domains(&mut self, records: &[Record], effects: &mut Effects) {
        let read = |record: &Record| {
            let domain = self.hosts.entity_of(&Jid::parse(&record.key).ok()?)?;
            Some((domain, LogId(stored::read::<Stored>(&record.value)?.settled)))
        };
        self.domains.settled = records.iter().filter_map(read).collect();
        self.ask_domains_later(effects);
    }

    /// Sends a new message to these clients of a domain.
    pub(crate) fn send_to_domain(
        &mut self,
        domain: &Key,
        clients: Vec<FullJid>,
        said: &Said,
        effects: &mut Effects,
    ) {
        if !self.domains.settled.contains_key(domain) {
            self.settle(domain, Some(said.after), effects);
            self.ask_domains_later(effects);
        }
        self.advance(domain, (said.after, said.id), clients, said.stanza.clone(), effects);
    }

    /// Marks a message of the history that is also under way to the client, which has asked to enter once more.
    pub(crate) fn mark_if_awaited(&self, client: &FullJid, id: LogId, message: &mut Stanza) {
        let settled = self.domains.settled.get(&Key::Domain(client.to_bare().to_domain()));
        if settled
            .is_some_and(|at| self.occupants.stay_of(client).is_some_and(|stay| id > stay.start.max(*at)))
        {
            message.push(&Awaited { id }.to_element());
        }
    }

    /// Handles the report of a domain. Returns false for other messages.
    pub(crate) fn take_progress(&mut self, stanza: &Stanza, effects: &mut Effects) -> bool {
        let Some(Progress { handled, is_behind }) = Progress::within(stanza) else { return false };
        let Some(domain) = stanza.from().and_then(|from| self.hosts.entity_of(from)) else { return true };
        let Some(settled) = self.domains.settled.get(&domain).copied() else { return true };
        if handled >= self.last_said {
            self.settle(&domain, None, effects);
            return true;
        }
        if handled > settled {
            self.settle(&domain, Some(handled), effects);
        }
        if is_behind && handled >= settled {
            self.read_page(handled, Reader::Domain(domain), String::new(), effects);
        }
        true
    }

    /// Sends a domain the page behind its position. Each client gets only the messages of its own stay.
    pub(crate) fn send_domain_page(
        &mut self,
        now: Now,
        domain: &Key,
        mut after: LogId,
        page: &Page,
        effects: &mut Effects,
    ) {
        for client in page.lost.map(|lost| self.clients_at(domain, lost)).unwrap_or_default() {
            self.drop_client(now, &client, &[333], effects);
        }
        let (mut copies, mut end, mut has_more) = (0, page.end, page.has_more);
        for said in &page.said {
            if copies >= COPIES_MAX {
                (end, has_more) = (after, true);
                break;
            }
            let clients = self.clients_at(domain, said.id);
            if !clients.is_empty() {
                copies += clients.len();
                self.advance(domain, (after, said.id), clients, said.repeated(&self.jid), effects);
                after = said.id;
            }
        }
        let step = Advance { has_more, ..self.step(domain, (after, end)) };
        Self::send_step(domain, step, self.empty_message(), effects);
        if !has_more && copies == 0 {
            self.settle(domain, None, effects);
        }
    }

    /// The timer has run out. Tells the domains where the log ends. Each answers once nothing waits for its server.
    pub(crate) fn ask_domains(&mut self, effects: &mut Effects) {
        self.domains.is_timed = false;
        for domain in self.domains.settled.keys() {
            let step = self.step(domain, (self.last_said, self.last_said));
            Self::send_step(domain, step, self.empty_message(), effects);
        }
        self.ask_domains_later(effects);
    }

    fn ask_domains_later(&mut self, effects: &mut Effects) {
        if !self.domains.settled.is_empty() && !std::mem::replace(&mut self.domains.is_timed, true) {
            Timer::Domains.set(ASK_AFTER, effects);
        }
    }

    /// The clients of a domain that were in the room when this message was said, and still are.
    fn clients_at(&self, domain: &Key, id: LogId) -> Vec<FullJid> {
        let was_there = |client: &FullJid| self.occupants.stay_of(client).is_some_and(|stay| stay.start < id);
        self.occupants.clients().at(domain.jid().domain()).filter(was_there).collect()
    }

    /// Stores the position of a domain. `None` if it has acknowledged everything.
    fn settle(&mut self, domain: &Key, settled: Option<LogId>, effects: &mut Effects) {
        let name = domain.jid().as_str();
        match settled {
            Some(settled) => {
                self.domains.settled.insert(domain.clone(), settled);
                effects.put(READERS, name, stored::write_sorted(&Stored { v: 1, settled: settled.0 }));
            }
            None if self.domains.settled.remove(domain).is_some() => effects.delete(READERS, name),
            None => {}
        }
    }

    fn advance(
        &self,
        domain: &Key,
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
        clients.extract_if(.., is_too_much).for_each(|client| self.send_to(&stanza, &client, effects));
        Self::send_step(domain, Advance { clients, ..self.step(domain, between) }, stanza, effects);
    }

    fn step(&self, domain: &Key, (after, id): (LogId, LogId)) -> Advance {
        let settled = self.domains.settled.get(domain).copied().unwrap_or(self.last_said);
        Advance { founded: self.founded, settled, after, id, has_more: false, clients: Vec::new() }
    }

    fn send_step(domain: &Key, step: Advance, stanza: Stanza, effects: &mut Effects) {
        effects.send(domain.clone(), Event::Relay(stanza.with_to(domain.jid()).with(&step.to_element())));
    }
}
