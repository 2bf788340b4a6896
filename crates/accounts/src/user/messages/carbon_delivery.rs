//! Copies of messages for the clients that want them (XEP-0280 7, 8).
//!
//! A copy of a log entry is treated like the entry. It is sent after the commit, in the order of the log, and kept
//! until it is acknowledged. If the client is slow or its user was lost, it is read from the log.

use super::inbox::is_device_only;
use crate::user::User;
use crate::user::feature::StanzaDirection;
use crate::user::sessions::{DeliveryMode, Resource, StanzaSource};
use bytes::Bytes;
use stentor_engine::{Effects, LogId, LogRow};
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry};
use stentor_entity_core::protocol::is_internal;
use stentor_entity_core::stanza::xep_0297_forwarding::ForwardedMessage;
use stentor_xmpp::{Jid, Stanza};

/// Log entries of which a resource may still need copies.
#[derive(Debug)]
pub(crate) struct MissedCarbons {
    /// The first entry that it may need.
    pub from: LogId,
    /// The last entry that it certainly needs.
    pub until: LogId,
    /// The value of `until` when the log was last read for this resource.
    pub queried_until: LogId,
}

impl Resource {
    /// After an attachment, it is unknown which entries after the last one were copied. So all up to the end of the
    /// log are checked again.
    pub(crate) fn mark_missed_until(&mut self, tail: LogId) {
        if self.wants_carbons() && self.log_position < tail {
            self.missed = Some(Box::new(MissedCarbons {
                from: self.log_position.next(),
                until: tail,
                queried_until: LogId(0),
            }));
        }
    }

    /// A copy for the client of this resource. Its sender is the own account.
    fn carbon(&self, forwarded: &ForwardedMessage, stanza: &Stanza, direction: StanzaDirection) -> Bytes {
        let account = self.jid.to_bare().to_jid();
        forwarded.wrap(stanza.message_type(), &account, &self.jid, tags(direction))
    }

    fn mark_missed(&mut self, id: LogId) {
        match &mut self.missed {
            Some(missed) => missed.until = id,
            None => {
                self.missed = Some(Box::new(MissedCarbons { from: id, until: id, queried_until: LogId(0) }))
            }
        }
    }
}

/// The start and end tags around a copy.
const fn tags(direction: StanzaDirection) -> (&'static [&'static str], &'static str) {
    match direction {
        StanzaDirection::Sent => (&["<sent xmlns='urn:xmpp:carbons:2'>"], "</sent>"),
        StanzaDirection::Received => (&["<received xmlns='urn:xmpp:carbons:2'>"], "</received>"),
    }
}

/// True for the account's own message to another entity. It is in the log because that is also the outbox, and it can
/// contain what the user must not see, such as the real address of a mention's author.
fn is_internal_message(entry: &LogEntry) -> bool {
    matches!(entry.direction, EntryDirection::Out(_))
        && !entry.is_archived
        && entry.stanza.from().is_none_or(Jid::is_bare)
        && entry.stanza.children().any(|child| is_internal(child.namespace))
}

impl User {
    /// Copies an entry that was just appended, to resources that want copies and do not get the message itself.
    pub(crate) fn send_entry_carbons(
        &mut self,
        direction: StanzaDirection,
        id: LogId,
        stanza: &Stanza,
        effects: &mut Effects,
    ) {
        let mut written = None;
        for index in 0..self.resources.len() {
            let is_addressed = self.is_for(id, index);
            let limits = &self.hosts.limits;
            let Some(resource) = self.resources.get_mut(index) else { return };
            if is_addressed || !resource.wants_carbon(direction, stanza) {
                continue;
            }
            if resource.delivery_mode != DeliveryMode::Live || resource.is_behind(limits) {
                resource.mark_missed(id);
                if resource.delivery_mode == DeliveryMode::Live {
                    resource.delivery_mode = DeliveryMode::CatchingUp(None);
                }
                continue;
            }
            let forwarded = written.get_or_insert_with(|| ForwardedMessage::new(stanza, None));
            let copy = resource.carbon(forwarded, stanza, direction);
            self.deliver_entry(index, id, copy, effects);
        }
    }

    /// Copies a message that is not in the log, to the resources that are online.
    pub(crate) fn send_transient_carbons(
        &mut self,
        direction: StanzaDirection,
        stanza: &Stanza,
        effects: &mut Effects,
    ) {
        let named = if direction == StanzaDirection::Received {
            stanza.to().and_then(|to| to.resource())
        } else {
            None
        };
        let named = named.filter(|name| self.resources.iter().any(|resource| resource.name() == *name));
        let mut written = None;
        for index in 0..self.resources.len() {
            let Some(resource) = self.resources.get_mut(index) else { return };
            let is_addressed = direction == StanzaDirection::Received
                && named.map_or_else(|| resource.accepts_messages(), |name| name == resource.name());
            if is_addressed || !resource.wants_carbon(direction, stanza) {
                continue;
            }
            let forwarded = written.get_or_insert_with(|| ForwardedMessage::new(stanza, None));
            let copy = resource.carbon(forwarded, stanza, direction);
            resource.deliver(copy, StanzaSource::Transient, effects);
            self.check_queue(index, effects);
        }
    }

    /// True if the resource may still need a copy of this entry.
    pub(super) fn has_missed(&self, id: LogId, index: usize) -> bool {
        let missed = self.resources.get(index).and_then(|resource| resource.missed.as_deref());
        missed.is_some_and(|missed| missed.from <= id)
    }

    /// Copies an entry that was read from the log, if the resource needs it.
    pub(super) fn send_row_carbon(&mut self, index: usize, row: &LogRow, effects: &mut Effects) {
        let Ok(entry) = LogEntry::from_row(row) else { return };
        if is_internal_message(&entry) {
            return;
        }
        let direction = StanzaDirection::from_entry(&entry.direction);
        let stanza = &entry.stanza;
        let Some(resource) = self.resources.get(index) else { return };
        let is_wanted = resource.wants_carbon(direction, stanza) && !self.is_from_blocked(stanza);
        if !is_wanted || is_device_only(&entry) || !self.message_handling(direction, stanza).is_copied {
            return;
        }
        let stamped = self.entry_with_stanza_id(row.id, &entry);
        let forwarded = ForwardedMessage::new(&stamped, Some(entry.at));
        let copy = resource.carbon(&forwarded, stanza, direction);
        self.deliver_entry(index, row.id, copy, effects);
    }

    /// The resource needs nothing more of this entry.
    pub(super) fn advance_missed(&mut self, id: LogId, index: usize) {
        let missed = self.resources.get_mut(index).and_then(|resource| resource.missed.as_deref_mut());
        if let Some(missed) = missed.filter(|missed| missed.from <= id) {
            missed.from = id.next();
        }
    }

    /// A page of the log was handled, up to the entry `last`, or until the resource could take no more. A short page
    /// ends at the end of the log at the time of the query.
    pub(super) fn end_missed(&mut self, index: usize, is_short: bool, last: Option<LogId>) {
        let Some(resource) = self.resources.get_mut(index) else { return };
        let Some(missed) = resource.missed.as_deref_mut() else { return };
        let is_exhausted = is_short && last.is_none_or(|last| missed.from > last);
        if is_exhausted {
            missed.from = missed.from.max(missed.queried_until.next());
        }
        if missed.from > missed.until {
            resource.missed = None;
        }
    }
}
