//! Decides whether two accounts of one domain reach each other. If either is restricted, they need a common group.
//!
//! An account knows its own groups, but the other members only of those that give it contacts. So a sender names its
//! groups in each stanza to somebody who is no such contact, and the recipient decides.

use super::{BOUNDARY_TEXT, boundary_error};
use crate::user::User;
use crate::user::received::ReceivedStanza;
use std::borrow::Cow;
use stentor_engine::{Effects, EntityKey, ForwardOutcome};
use stentor_entity_core::protocol::accounts::{BoundaryPass, SenderGroups};
use stentor_entity_core::protocol::{self, InternalElement};
use stentor_xmpp::{Stanza, StanzaKind};

impl User {
    /// Adds the account's groups to the stanzas that an event sends to other accounts of the domain. It is the last step
    /// of the event, so it covers each way to send, and the groups are never stored with a message.
    pub(in crate::user) fn add_sender_groups(&self, effects: &mut Effects) {
        let groups = self.all_listeners().group_memberships();
        if groups.all().is_empty() && !groups.is_restricted() {
            return;
        }
        let mut element = None;
        for (to, stanza) in effects.stanzas_to_entities() {
            let EntityKey::User(to) = to else { continue };
            let is_other_account =
                to.local().is_some() && to.domain() == self.jid.domain() && *to != self.jid;
            if is_other_account && !self.is_shared_contact(to) {
                stanza.push(element.get_or_insert_with(|| {
                    let ids = groups.effective().map(|(id, _)| id.clone()).collect();
                    SenderGroups { is_restricted: self.is_restricted(), ids }.to_element()
                }));
            }
        }
    }

    /// Returns a received stanza without its sender's groups, or the outcome if the two accounts do not reach each other.
    pub(in crate::user) fn check_sender_groups<'a>(
        &mut self,
        received: ReceivedStanza<'a>,
        effects: &mut Effects,
    ) -> Result<Cow<'a, Stanza>, ForwardOutcome> {
        let sender_groups = SenderGroups::from_stanza(received.stanza);
        let mut stanza = Cow::Borrowed(received.stanza);
        if sender_groups.is_some() {
            SenderGroups::remove_from(stanza.to_mut());
        }
        if self.is_in_reach(&stanza, sender_groups) || is_written_by_server(&stanza, received.is_reliable) {
            return Ok(stanza);
        }
        match stanza.kind() {
            StanzaKind::Presence => {
                self.on_blocked_presence(received.now, &stanza, effects);
                return Err(ForwardOutcome::Accepted);
            }
            // Later stanzas must not wait for a response that is refused.
            StanzaKind::Iq => self.finish_in_flight(&stanza),
            StanzaKind::Message => {}
        }
        Err(ForwardOutcome::Rejected(boundary_error()))
    }

    fn is_in_reach(&self, stanza: &Stanza, sender_groups: Option<SenderGroups>) -> bool {
        let Some(from) = stanza.from() else { return true };
        let is_other_account =
            from.local().is_some() && from.domain() == self.jid.domain() && from.bare() != self.jid.as_str();
        let (is_sender_restricted, ids) =
            sender_groups.map_or((false, Vec::new()), |groups| (groups.is_restricted, groups.ids));
        if !is_other_account || !(is_sender_restricted || self.is_restricted()) {
            return true;
        }
        let own_groups = self.all_listeners().group_memberships();
        if ids.iter().any(|id| own_groups.get(id).is_some()) {
            return true;
        }
        // A restricted sender knows before the recipient's roster does that a group no longer counts for it.
        !is_sender_restricted && self.is_shared_contact(&from.to_bare())
    }
}

/// True for a stanza without words of its sender: a message between the entities, or an error such as the refusal at a
/// boundary. Errors of clients do not arrive by reliable delivery.
fn is_written_by_server(stanza: &Stanza, is_reliable: bool) -> bool {
    if stanza.is_error() {
        let has_other_text =
            stanza.error().and_then(|error| error.text).is_some_and(|text| &*text != BOUNDARY_TEXT);
        return is_reliable || stanza.children().len() == 1 && !has_other_text;
    }
    let is_internal_message = stanza.kind() == StanzaKind::Message
        && stanza.children().len() > 0
        && stanza.children().all(|child| protocol::is_internal(child.namespace));
    is_internal_message || BoundaryPass::is_in(stanza)
}
