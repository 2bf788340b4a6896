//! The import of an account's messages. An archived one is settled at once, so it is neither sent nor delivered again.

use crate::user::{AccountFact, User};
use stentor_engine::{Effects, LogId, Now};
use stentor_entity_core::ArchiveRetention;
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry, TargetResources};
use stentor_entity_core::stanza::xep_0203_delay;
use stentor_entity_core::transfer::{ImportResult, append_entry, parse_message};
use stentor_transfer::TransferMessage;
use stentor_xmpp::{Jid, Stanza};

impl User {
    /// Appends an imported message to the log, with its old time and id.
    pub(crate) fn import_message(
        &mut self,
        now: Now,
        message: &TransferMessage,
        notes: &mut Vec<String>,
        effects: &mut Effects,
    ) -> ImportResult {
        let archive = self
            .host
            .as_ref()
            .filter(|host| host.has_archive())
            .map_or(ArchiveRetention::Off, |host| host.archive);
        let is_archived = message.is_archived && archive != ArchiveRetention::Off;
        if !is_archived && !message.is_waiting {
            return Err("the domain has no archive: set archive = true".to_owned());
        }
        let (at, mut stanza) = parse_message(now, message, (&self.jid, archive), notes)?;
        xep_0203_delay::strip(&mut stanza, |from| from == self.jid.domain());
        stanza.set_from(Some(stanza.from().cloned().unwrap_or_else(|| self.jid.to_jid())));
        stanza.set_to(Some(stanza.to().cloned().unwrap_or_else(|| self.jid.to_jid())));
        let is_own = |jid: Option<&Jid>| jid.map(Jid::bare) == Some(self.jid.as_str());
        let direction = match (is_own(stanza.from()), is_own(stanza.to())) {
            (true, true) => EntryDirection::ToSelf(TargetResources::Any, None),
            (true, false) if !message.is_waiting => EntryDirection::Out(None),
            _ => EntryDirection::In(self.imported_targets(&stanza)),
        };
        let mut entry = LogEntry { is_archived, ..LogEntry::new(Now { unix: at, ..now }, direction, stanza) };
        entry.is_read = !message.is_waiting;
        self.ensure_id_key(now.unix, effects);
        let id = self.delivery.next_id(at);
        let bytes = append_entry(id, &mut entry, message, effects);
        if message.is_waiting {
            self.inbox.recover(id, &entry, bytes, &self.hosts);
        } else {
            let waiting = &self.inbox.waiting;
            self.delivery.mark_settled(id, |range| waiting.range(range.clone()).next().is_some());
        }
        Ok(())
    }

    /// Settles the offline messages that the old server has delivered since an earlier run.
    pub(crate) fn settle_delivered(&mut self, now: Now, entries: &[u64], effects: &mut Effects) {
        for id in entries {
            self.inbox.mark_delivered(LogId(*id));
        }
        self.settle_acknowledged();
        self.write_settled(now, effects);
        if !entries.is_empty() {
            self.emit(now, AccountFact::DeliveredByOldServer(entries), effects);
        }
    }

    /// Requeues an archived message for delivery. The old server had sent it to a client, which never acknowledged it.
    pub(crate) fn requeue_imported(&mut self, now: Now, message: &TransferMessage, id: LogId) {
        let Ok(stanza) = Stanza::parse(&message.xml) else { return };
        if !self.inbox.waiting.contains_key(&id) {
            let entry = LogEntry {
                is_archived: true,
                ..LogEntry::new(now, EntryDirection::In(TargetResources::Any), stanza)
            };
            self.inbox.recover(id, &entry, message.xml.len(), &self.hosts);
            self.delivery.mark_unsettled(id);
        }
    }
}
