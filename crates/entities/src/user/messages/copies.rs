//! Copies of messages for the clients that want them (XEP-0280 7, 8).
//!
//! A copy of a log entry is treated like the entry. It is sent after the commit, in the order of the log, and kept
//! until it is acknowledged. If the client is slow or its user was lost, it is read from the log.

use super::inbox::is_of_device;
use crate::mail::entry::Entry;
use crate::stanza::xep_0297_forwarding::Forwarded;
use crate::user::User;
use crate::user::feature::Passing;
use crate::user::sessions::{Reading, Resource, Source};
use bytes::Bytes;
use stentor_engine::{Effects, LogId, LogRow};
use stentor_xmpp::Stanza;

/// Log entries of which a resource may still need copies.
#[derive(Debug)]
pub(crate) struct Missed {
    /// The first entry that it may need.
    pub from: LogId,
    /// The last entry that it certainly needs.
    pub until: LogId,
    /// The value of `until` when the log was last read for this resource.
    pub asked: LogId,
}

impl Resource {
    /// After an attachment, nobody knows which entries behind the last one were copied. So all up to the end of the
    /// log are checked again.
    pub(crate) fn miss_from(&mut self, tail: LogId) {
        if self.wants_copies() && self.reached < tail {
            self.missed = Some(Box::new(Missed { from: self.reached.next(), until: tail, asked: LogId(0) }));
        }
    }

    /// A copy for the client of this resource. Its sender is the own account.
    fn copy_of(&self, forwarded: &Forwarded, stanza: &Stanza, passing: Passing) -> Bytes {
        let account = self.jid.to_bare().to_jid();
        forwarded.carried_by(stanza.message_type(), &account, &self.jid, tags(passing))
    }

    fn misses(&mut self, id: LogId) {
        match &mut self.missed {
            Some(missed) => missed.until = id,
            None => self.missed = Some(Box::new(Missed { from: id, until: id, asked: LogId(0) })),
        }
    }
}

/// The start and end tags around a copy.
const fn tags(passing: Passing) -> (&'static str, &'static str) {
    match passing {
        Passing::Sent => ("<sent xmlns='urn:xmpp:carbons:2'>", "</sent>"),
        Passing::Received => ("<received xmlns='urn:xmpp:carbons:2'>", "</received>"),
    }
}

impl User {
    /// Copies an entry that was just appended, to resources that want copies and do not get the message itself.
    pub(crate) fn copy_entry(&mut self, passing: Passing, id: LogId, stanza: &Stanza, effects: &mut Effects) {
        let mut written = None;
        for index in 0..self.resources.len() {
            let is_addressed = self.is_for(id, index);
            let limits = &self.hosts.limits;
            let Some(resource) = self.resources.get_mut(index) else { return };
            if is_addressed || !resource.wants_copy(passing, stanza) {
                continue;
            }
            if resource.reading != Reading::Live || resource.is_behind(limits) {
                resource.misses(id);
                if resource.reading == Reading::Live {
                    resource.reading = Reading::CatchingUp(None);
                }
                continue;
            }
            let forwarded = written.get_or_insert_with(|| Forwarded::of(stanza, None));
            let copy = resource.copy_of(forwarded, stanza, passing);
            self.hand_out(index, id, copy, effects);
        }
    }

    /// Copies a message that is not in the log, to the resources that are online.
    pub(crate) fn copy_passing(&mut self, passing: Passing, stanza: &Stanza, effects: &mut Effects) {
        let named = stanza.to().and_then(|to| to.resource()).filter(|_| passing == Passing::Received);
        let named = named.filter(|name| self.resources.iter().any(|resource| resource.name() == *name));
        let mut written = None;
        for index in 0..self.resources.len() {
            let Some(resource) = self.resources.get_mut(index) else { return };
            let is_addressed = passing == Passing::Received
                && named.map_or_else(|| resource.takes_messages(), |name| name == resource.name());
            if is_addressed || !resource.wants_copy(passing, stanza) {
                continue;
            }
            let forwarded = written.get_or_insert_with(|| Forwarded::of(stanza, None));
            let copy = resource.copy_of(forwarded, stanza, passing);
            resource.deliver(copy, Source::Passing, effects);
            self.check_queue(index, effects);
        }
    }

    /// True if the resource may still need a copy of this entry.
    pub(super) fn has_missed(&self, id: LogId, index: usize) -> bool {
        let missed = self.resources.get(index).and_then(|resource| resource.missed.as_deref());
        missed.is_some_and(|missed| missed.from <= id)
    }

    /// Copies an entry that was read from the log, if the resource needs it.
    pub(super) fn copy_row(&mut self, index: usize, row: &LogRow, effects: &mut Effects) {
        let Ok(entry) = Entry::parse(&row.value) else { return };
        let (passing, stanza) = (Passing::of(&entry.way), &entry.stanza);
        let Some(resource) = self.resources.get(index) else { return };
        let is_wanted = resource.wants_copy(passing, stanza) && !self.is_of_blocked(stanza);
        if !is_wanted || is_of_device(&entry) || !self.decide(passing, stanza).is_copied {
            return;
        }
        let stamped = self.stamped_entry(row.id, &entry);
        let forwarded = Forwarded::of(&stamped, Some(entry.at));
        let copy = resource.copy_of(&forwarded, stanza, passing);
        self.hand_out(index, row.id, copy, effects);
    }

    /// The resource needs nothing more of this entry.
    pub(super) fn passed_by(&mut self, id: LogId, index: usize) {
        let missed = self.resources.get_mut(index).and_then(|resource| resource.missed.as_deref_mut());
        if let Some(missed) = missed.filter(|missed| missed.from <= id) {
            missed.from = id.next();
        }
    }

    /// A page of the log was handled, up to the entry `last`, or until the resource could take no more. A short page
    /// ends at the end of the log at the time of the question.
    pub(super) fn end_missed(&mut self, index: usize, is_short: bool, last: Option<LogId>) {
        let Some(resource) = self.resources.get_mut(index) else { return };
        let Some(missed) = resource.missed.as_deref_mut() else { return };
        let is_through = is_short && last.is_none_or(|last| missed.from > last);
        if is_through {
            missed.from = missed.from.max(missed.asked.next());
        }
        if missed.from > missed.until {
            resource.missed = None;
        }
    }
}
