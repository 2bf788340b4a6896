//! Refuses the people on [block lists](stentor_entity_core::HostRules::lists). Accounts exempt their contacts. Rooms
//! apply the lists in `rooms/src/room/rights/access.rs`. The job that fetches the lists is in the crate `jobs`.

use crate::user::{self, AccountView, FilterStage, FilterStep, named_author};
use stentor_engine::ForwardOutcome;
use stentor_xmpp::{IqType, Jid, PresenceType, Stanza, StanzaCondition, StanzaError, StanzaKind, ns};

fn blocked_error(list: &str) -> StanzaError {
    StanzaError::new(StanzaCondition::Forbidden)
        .with_text(format!("Your address is on the block list {list}. Ask the administrator of this server."))
}

/// True for presence or a request that a device would show or act on. Messages and contact requests are decided in
/// `filter_sender`. Presence that only ends an earlier one passes, so that nobody seems online for ever.
fn is_for_device(stanza: &Stanza) -> bool {
    match stanza.kind() {
        StanzaKind::Message => false,
        StanzaKind::Presence => match stanza.presence_type() {
            PresenceType::Available => true,
            PresenceType::Unavailable | PresenceType::Error => stanza.has_child("status", ns::CLIENT),
            _ => false,
        },
        StanzaKind::Iq => {
            matches!(stanza.iq_type(), IqType::Get | IqType::Set)
                && stanza.to().is_some_and(|to| !to.is_bare())
        }
    }
}

/// Applies the block lists to accounts. A host gets the notifications of the lists' sources.
#[derive(Default)]
pub(crate) struct AccountBlockLists;

impl user::AccountListener for AccountBlockLists {
    #[inline]
    fn filter_incoming(
        account: &mut AccountView<'_, Self>,
        filter_stage: FilterStage,
        stanza: &Stanza,
    ) -> FilterStep {
        if filter_stage == FilterStage::Guarded
            && account.jid().local().is_none()
            && stanza.has_child("event", ns::PUBSUB_EVENT)
        {
            account.out.call(stanza.clone());
            return FilterStep::CONSUMED;
        }
        if filter_stage == FilterStage::Last && stanza.kind() != StanzaKind::Message {
            return account.filter_for_device(stanza);
        }
        FilterStep::Continue
    }

    fn filter_sender(account: &mut AccountView<'_, Self>, actor: &Jid, stanza: &Stanza) -> FilterStep {
        if account.hosts().block_lists().is_none() {
            return FilterStep::Continue;
        }
        let named = named_author(stanza);
        let list = [Some(actor), stanza.from(), named.as_ref()]
            .into_iter()
            .flatten()
            .find_map(|sender| account.refusing_list(sender));
        list.map_or(FilterStep::Continue, |list| {
            FilterStep::Done(ForwardOutcome::Rejected(blocked_error(list)))
        })
    }
}

impl AccountView<'_, AccountBlockLists> {
    /// The name of a list that has the sender, unless the account exempts the sender.
    fn refusing_list(&self, sender: &Jid) -> Option<&str> {
        let is_exempt = sender.bare() == self.jid().as_str()
            || self.roster().get(&sender.to_bare()).is_some_and(|item| item.is_visible_or_dormant());
        if is_exempt { None } else { self.hosts().find_block_list(sender) }
    }

    /// True if a client has sent presence to this account or room, for example to join it.
    fn has_sent_presence_to(&self, other: &Jid) -> bool {
        let mut recipients = self.clients().iter().filter_map(|client| client.directed.as_deref()).flatten();
        recipients.any(|recipient| recipient.bare() == other.bare())
    }

    /// Drops a listed sender's directed presence, and refuses its requests to a device, such as a call.
    fn filter_for_device(&self, stanza: &Stanza) -> FilterStep {
        if self.hosts().block_lists().is_none() || !is_for_device(stanza) {
            return FilterStep::Continue;
        }
        let Some(from) = stanza.from() else { return FilterStep::Continue };
        // A room of this server applies the lists itself.
        if self.hosts().is_room_service(from.domain()) || self.has_sent_presence_to(from) {
            return FilterStep::Continue;
        }
        match self.refusing_list(from) {
            None => FilterStep::Continue,
            Some(_) if stanza.kind() == StanzaKind::Presence => FilterStep::CONSUMED,
            Some(list) => FilterStep::Done(ForwardOutcome::Rejected(blocked_error(list))),
        }
    }
}
