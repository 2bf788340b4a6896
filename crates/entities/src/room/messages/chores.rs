//! The part of a room in the [chores](crate::chores) of operators: it traces and removes the messages of one person.

use super::moderation::Moderation;
use crate::chores::purge::{Purge, Purged, next_after};
use crate::chores::trace::{Fate, Side, Sighting, Trace, View};
use crate::chores::{Order, answer};
use crate::mail::entry::{Entry, Way};
use crate::protocol::Internal;
use crate::room::rights::Affiliation;
use crate::room::{Due, Room};
use stentor_engine::{Ask, Effects, LogId, LogRow, Now, Query, Reply, Rows};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{BareJid, FullJid, Stanza, ns};

/// Orders that wait for the store.
const WAITING_MAX: usize = 16;
/// XEP-0045 8.2: the status code for an occupant who is removed.
const KICKED: u16 = 307;

/// An order that waits for the store.
#[derive(Debug)]
pub(crate) struct Chore {
    ask: Ask,
    request: Stanza,
    person: BareJid,
    work: Work,
}

#[derive(Debug)]
enum Work {
    Trace(Trace),
    /// The position is set if the portion has all entries behind it, and not only the person's.
    Purge(Purge, Option<LogId>),
}

/// The entry of a row, if it is a message of this person.
fn said_by(person: &BareJid, row: &LogRow) -> Option<(LogId, Entry)> {
    let entry = Entry::parse(&row.value).ok()?;
    matches!(&entry.way, Way::Said(author) if author == person).then_some((row.id, entry))
}

impl Room {
    /// Begins to carry out the order in a request.
    pub(crate) fn take_order(&mut self, ask: Ask, request: Stanza, effects: &mut Effects) {
        if !self.stage.exists() {
            return effects.reply(ask, Reply::NotFound);
        }
        let planned = Order::within(&request).and_then(|order| self.plan(order));
        let has_room = self.questions.count(|due| matches!(due, Due::Order(_))) < WAITING_MAX;
        let Some((person, work, queries)) = planned.filter(|_| has_room) else {
            return effects.reply(ask, Reply::Failed);
        };
        self.questions.ask(Due::Order(Box::new(Chore { ask, request, person, work })), queries, effects);
    }

    /// Messages that are not archived cannot be found by their author. They only matter at the end of the log, which
    /// is read whole.
    fn plan(&self, order: Order) -> Option<(BareJid, Work, Vec<Query>)> {
        match order {
            Order::Trace(trace) => {
                let person = BareJid::parse(&trace.peer).ok()?;
                let end = Query::LogBefore { before: None, limit: super::log::LOG_READ };
                let queries = vec![trace.query(&person), end];
                Some((person, Work::Trace(trace), queries))
            }
            Order::Purge(purge) => {
                let person = BareJid::parse(&purge.sender).ok()?;
                let shown =
                    self.oldest_shown().map(|oldest| LogId(oldest.0.saturating_sub(1)).max(purge.start()));
                let shown = shown.filter(|shown| shown.next() < purge.end());
                let query =
                    purge.query(Some(&person).filter(|_| shown.is_none()), shown.unwrap_or(purge.start()));
                Some((person, Work::Purge(purge, shown), vec![query]))
            }
            _ => None,
        }
    }

    /// Continues an order with the store's answer.
    pub(crate) fn order_goes_on(&mut self, now: Now, chore: Chore, rows: &[Rows], effects: &mut Effects) {
        let Chore { ask, request, person, work } = chore;
        let payload = match (work, rows) {
            _ if !self.stage.exists() => return effects.reply(ask, Reply::NotFound),
            (Work::Trace(trace), [Rows::Log(archived), Rows::Log(end)]) => {
                self.view(&trace, &person, archived, end)
            }
            (Work::Purge(purge, shown), [Rows::Log(rows)]) => {
                let older = shown.filter(|shown| *shown > purge.start()).map(|shown| shown.next().0);
                let next = next_after(rows).or(older);
                answer(&Purged { next, ..self.purge(now, &purge, &person, rows, effects) })
            }
            _ => return effects.reply(ask, Reply::Failed),
        };
        effects.reply(ask, Reply::Answer(request.result_reply(Some(&payload))));
    }

    fn view(&self, trace: &Trace, person: &BareJid, archived: &[LogRow], end: &[LogRow]) -> Element {
        let sighting = |(id, Entry { at, stanza, .. })| {
            Sighting::of(Side::Received, &stanza, at, Some(id), Fate::Done(Some(at)))
        };
        let sightings = archived.iter().chain(end).filter_map(|row| said_by(person, row)).map(sighting);
        let view = View::of(trace, sightings.collect(), archived.len() >= trace.sightings_max() as usize);
        let room = &self.jid;
        let obstacle = match self.affiliations.of(person) {
            Affiliation::Outcast => Some(format!("{person} is banned from {room}")),
            _ => self.clients_of(person).is_empty().then(|| format!("{person} is not in {room}")),
        };
        answer(&View { obstacle, ..view })
    }

    fn clients_of(&self, person: &BareJid) -> Vec<FullJid> {
        self.occupants.clients().of(person).collect()
    }

    /// Replaces the person's messages in a portion by tombstones, and removes him from the room.
    fn purge(
        &mut self,
        now: Now,
        order: &Purge,
        person: &BareJid,
        rows: &[LogRow],
        effects: &mut Effects,
    ) -> Purged {
        let is_meant = |(_, said): &(LogId, Entry)| {
            said.at >= order.since && !said.stanza.has_child("retracted", ns::RETRACT)
        };
        let spam: Vec<_> = rows.iter().filter_map(|row| said_by(person, row)).filter(is_meant).collect();
        let is_sole_owner = self.affiliations.list(Affiliation::Owner).map(|(owner, _)| owner).eq([person]);
        let purged = Purged { archived: spam.len() as u64, is_sole_owner, ..Purged::default() };
        if order.is_dry {
            return purged;
        }
        for (number, (id, said)) in (0..).zip(spam) {
            if number < order.retractions {
                let (name, person) = (self.ids.text(id), self.jid.clone());
                self.moderated(now, id, said, &Moderation { name, person, by: None, reason: None }, effects);
            } else {
                let stamp = crate::stanza::xep_0203_delay::timestamp(now.unix);
                let retracted = ElementBuilder::new("retracted", ns::RETRACT).attr("stamp", stamp);
                self.entomb(id, said, &retracted.open("moderated", ns::MODERATE).build(), effects);
            }
        }
        for client in self.clients_of(person) {
            self.drop_client(now, &client, &[KICKED], effects);
        }
        purged
    }
}
