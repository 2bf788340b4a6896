//! Private messages and invitations, which the room passes from one person to another by its own mail. If the
//! recipient refuses one, its sender gets the error, once. The sender is stored for as long as the mail is under way.

use crate::room::Room;
use crate::room::collection::ERRANDS;
use crate::stored;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use stentor_engine::{Effects, LogId, Now, Record};
use stentor_xmpp::{Condition, FullJid, Jid, Stanza, StanzaError, ns};

/// The original message behind a mail of the room.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Errand {
    v: u8,
    /// The client that sent it, and the address in the room to which it was sent.
    from: String,
    to: String,
    /// The id of the message.
    id: Option<String>,
}

/// The original messages, by the log ids of the room's mail.
#[derive(Debug, Default)]
pub(crate) struct Errands(BTreeMap<LogId, Errand>);

impl Errands {
    /// Restores the original messages from their records.
    pub(crate) fn recover(&mut self, records: &[Record]) {
        let read = |record: &Record| Some((LogId(record.key.parse().ok()?), stored::read(&record.value)?));
        self.0 = records.iter().filter_map(read).collect();
    }

    /// Stores all of them again, after the room has erased its records.
    pub(crate) fn record_all(&self, effects: &mut Effects) {
        for (id, errand) in &self.0 {
            effects.put(ERRANDS, name(*id), stored::write_sorted(errand));
        }
    }

    fn take(&mut self, id: LogId, effects: &mut Effects) -> Option<Errand> {
        let errand = self.0.remove(&id)?;
        effects.delete(ERRANDS, name(id));
        Some(errand)
    }
}

/// The name of a record. Names sort like the ids.
fn name(id: LogId) -> String {
    format!("{:020}", id.0)
}

impl Room {
    /// Checks that the room's outbox has room for a message to this address. Otherwise one sender could fill the memory
    /// with messages for a server that is away.
    pub(crate) fn check_outbox(&self, to: &Jid) -> Result<(), StanzaError> {
        let limits = &self.hosts.limits;
        if self.hosts.entity_of(to).is_some_and(|target| self.mail.is_full(limits, &target)) {
            let (messages, bytes) = (limits.outbox_max, limits.outbox_bytes_max);
            let text = format!(
                "The limit of private messages and invitations that wait in a room is {messages}, or {bytes} bytes. \
                 Half of them may be for one other server."
            );
            return Err(StanzaError::from(Condition::ResourceConstraint).with_text(text));
        }
        Ok(())
    }

    /// Sends a message on behalf of the client that sent `original`, with its id. Returns whether an entity answers
    /// for the recipient's address.
    pub(crate) fn pass_on(
        &mut self,
        now: Now,
        original: (&FullJid, &Jid, Option<&str>),
        mut stanza: Stanza,
        effects: &mut Effects,
    ) -> bool {
        let Some(target) = stanza.to().and_then(|to| self.hosts.entity_of(to)) else { return false };
        let (from, to, id) = original;
        stanza.set_id(id);
        self.mail.post(now, target, stanza, effects);
        let errand =
            Errand { v: 1, from: from.to_string(), to: to.to_string(), id: id.map(ToOwned::to_owned) };
        let place = self.mail.tail();
        effects.put(ERRANDS, name(place), stored::write_sorted(&errand));
        self.errands.0.insert(place, errand);
        true
    }

    /// Removes delivered and refused mail from the log. The original sender of a refused one gets the error.
    pub(crate) fn clear_mail(&mut self, now: Now, effects: &mut Effects) {
        while let Some((id, refused, error)) = self.mail.first_refused() {
            let mut error = error.clone();
            let is_invitation =
                refused.child("x", ns::MUC_USER).is_some_and(|x| x.child("invite", ns::MUC_USER).is_some());
            let invited = refused.to().filter(|_| is_invitation).map(Jid::to_bare);
            self.mail.withdraw(id);
            effects.remove(id);
            let Some(errand) = self.errands.take(id, effects) else { continue };
            if let Some(person) = invited {
                error = self.invitation_failed(now, &person, error, effects);
            }
            // A message causes only one error, even if it went to several clients.
            let others = self.errands.0.iter().filter(|(_, other)| **other == errand).map(|(id, _)| *id);
            for other in others.collect::<Vec<LogId>>() {
                self.errands.take(other, effects);
            }
            let mut original = Stanza::message(stentor_xmpp::MessageType::Normal);
            original.set_from(Jid::parse(&errand.from).ok());
            original.set_to(Jid::parse(&errand.to).ok());
            original.set_id(errand.id.as_deref());
            let target = original.from().and_then(|from| self.hosts.entity_of(from));
            if let Some((target, reply)) = target.zip(original.error_reply(error)) {
                self.mail.post(now, target, reply, effects);
            }
        }
        for settled in self.mail.take_settled(now, effects) {
            self.errands.take(settled.id, effects);
            effects.remove(settled.id);
        }
    }
}
