//! The import of an account's messages. An archived one is settled at once, so it is neither sent nor delivered again.

use crate::Archive;
use crate::mail::entry::{Entry, For, Way};
use crate::stanza::xep_0203_delay;
use crate::transfer::{Taken, append_entry, read_message};
use crate::user::User;
use stentor_engine::{Effects, LogId, Now};
use stentor_transfer::Message;
use stentor_xmpp::{Jid, Stanza};

impl User {
    /// Appends an imported message to the log, with its old time and id.
    pub(crate) fn import_message(
        &mut self,
        now: Now,
        message: &Message,
        notes: &mut Vec<String>,
        effects: &mut Effects,
    ) -> Taken {
        let archive =
            self.host.as_ref().filter(|host| host.has_archive()).map_or(Archive::Off, |host| host.archive);
        let is_archived = message.is_archived && archive != Archive::Off;
        if !is_archived && !message.is_waiting {
            return Err("the domain has no archive: set archive = true".to_owned());
        }
        let (at, mut stanza) = read_message(now, message, (&self.jid, archive), notes)?;
        xep_0203_delay::strip(&mut stanza, |from| from == self.jid.domain());
        stanza.set_from(Some(stanza.from().cloned().unwrap_or_else(|| self.jid.to_jid())));
        stanza.set_to(Some(stanza.to().cloned().unwrap_or_else(|| self.jid.to_jid())));
        let is_own = |jid: Option<&Jid>| jid.map(Jid::bare) == Some(self.jid.as_str());
        let way = match (is_own(stanza.from()), is_own(stanza.to())) {
            (true, true) => Way::Own(For::Any, None),
            (true, false) if !message.is_waiting => Way::Out(None),
            _ => Way::In(For::Any),
        };
        let mut entry = Entry { is_archived, ..Entry::new(Now { unix: at, ..now }, way, stanza) };
        self.make_ids(now.unix, effects);
        let id = self.mail.next_id(at);
        let bytes = append_entry(id, &mut entry, message, effects);
        if message.is_waiting {
            self.inbox.recover(id, &entry, bytes);
        } else {
            let waiting = &self.inbox.waiting;
            self.mail.close(id, |range| waiting.range(range.clone()).next().is_some());
        }
        Ok(())
    }

    /// Settles the waiting messages that the old server has delivered since an earlier run.
    pub(crate) fn settle_delivered(&mut self, now: Now, entries: &[u64], effects: &mut Effects) {
        entries.iter().for_each(|id| _ = self.inbox.take(LogId(*id)));
        self.settle_taken();
        self.write_settled(now, effects);
    }

    /// Lets an archived message wait. The old server had sent it to a client, which never acknowledged it.
    pub(crate) fn wait_again(&mut self, now: Now, message: &Message, id: LogId) {
        let Ok(stanza) = Stanza::parse(&message.xml) else { return };
        if !self.inbox.waiting.contains_key(&id) {
            let entry = Entry { is_archived: true, ..Entry::new(now, Way::In(For::Any), stanza) };
            self.inbox.recover(id, &entry, message.xml.len());
            self.mail.reopen(id);
        }
    }
}
