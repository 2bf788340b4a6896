//! Sends a client the messages and the presence that it missed because a member died: the member of the room, or that of the client's
//! account. The account knows the last message that the client got ([`crate::user`]'s `missed_in_rooms`).

use super::Room;
use stentor_engine::{Effects, Now};
use stentor_xml::Node;
use stentor_xmpp::{FullJid, MessageType, Stanza, ns};

/// Milliseconds in which a client may have missed messages. This counts for a client that has got none since it entered.
const MISSED_WITHIN: u64 = 15_000;

impl Room {
    /// Handles the question of an account that was lost with its member, and is served by another one now. Returns false
    /// for other messages. The answer comes before the messages, so that the account knows which ones are repeated.
    pub(super) fn answer_catch_up(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) -> bool {
        let Some(heard) = stanza.child("heard", ns::STENTOR_ROOMS) else { return false };
        let Some(client) = stanza.from().and_then(|from| from.to_full()) else { return true };
        let mut answer = Stanza::message(MessageType::Normal);
        answer.set_from(Some(self.jid.to_jid()));
        answer.set_id(stanza.id());
        self.send_to(&answer, &client, effects);
        self.asked.remove(&client);
        self.catch_up(now, &client, Some(heard.root()), effects);
        true
    }

    /// Sends a client all messages after the last one that it got. Without `heard`, nobody remembers that one, and the
    /// client gets those that were said since the room was loaded.
    pub(super) fn catch_up(
        &mut self,
        now: Now,
        client: &FullJid,
        heard: Option<Node<'_>>,
        effects: &mut Effects,
    ) {
        if self.occupants.of(client).is_none() {
            return;
        }
        let last = match heard {
            Some(heard) => heard.attribute("id").and_then(|id| self.ids.parse(id)),
            None => Some(self.asked.loaded_at()),
        };
        let last = last.unwrap_or_else(|| self.recent.last_before(now.unix.saturating_sub(MISSED_WITHIN)));
        if !self.recent.has_all_after(last) {
            // It enters again, and finds the messages in the archive.
            return self.drop_client(now, client, &[333], effects);
        }
        self.show_changes(client, effects);
        self.missed.forget_after(client, &last);
        for said in self.recent.after(last) {
            self.send_to(&said.repeated(&self.jid), client, effects);
        }
    }
}
