//! Records who has written the private messages and invitations that this server's rooms pass on, for reports and bans.

use crate::user::User;
use crate::user::received::ReceivedStanza;
use stentor_engine::{Effects, FormatChange};
use stentor_entity_core::account_model::relayed_authors::RelayedAuthor;
use stentor_xmpp::{BareJid, Stanza, ns};

/// True for a mediated invitation or decline (XEP-0045 7.8.2).
fn is_invitation_or_decline(message: &Stanza) -> bool {
    let Some(x) = message.child("x", ns::MUC_USER) else { return false };
    x.children().any(|child| matches!(child.name(), "invite" | "decline"))
}

impl User {
    /// Records the author of a message that is about to be stored, and returns that author for its entry. `None` for
    /// other messages, such as a mention, which its room withdraws by itself.
    pub(crate) fn record_relayed_author(
        &self,
        received: ReceivedStanza<'_>,
        effects: &mut Effects,
    ) -> Option<BareJid> {
        let author = received.author?.to_bare();
        let from = received.stanza.from()?;
        let is_relayed = self.hosts.is_room_service(from.domain())
            && (!from.is_bare() || is_invitation_or_decline(received.stanza));
        // An erasure by the previous release would leave the address behind.
        if !is_relayed || !self.hosts.level.allows(FormatChange::RelayedAuthors) {
            return None;
        }
        RelayedAuthor::new(&author, from).put(effects);
        Some(author)
    }
}
