//! The accounts of a domain that is closed, or is being removed.
//!
//! A closed account has no sessions, and refuses messages and requests from other hosts. It still sends the rest of its
//! outbox. Its erasure has three stages, and each waits until the outbox is empty:
//!
//! 1. Senders at other hosts get an error for each message that no client has received. Subscriptions end.
//! 2. The account is removed, which notifies its rooms and nodes. Senders at other hosts settle their messages to it.
//! 3. The data that these notifications have left is erased.

use super::access::AccessScope;
use crate::user::User;
use crate::user::contacts::Roster;
use crate::user::messages::Inbox;
use crate::user::received::{FilterStep, ReceivedStanza};
use stentor_engine::{CommandReply, Effects, EntityKey, ForwardOutcome, Now, StoreWrite};
use stentor_entity_core::account_model::collection::{ACCOUNT, ROSTER};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::SettleRequest;
use stentor_entity_core::{closed_error, erasure};
use stentor_xmpp::{
    BareJid, IqType, Jid, MessageType, PresenceType, Stanza, StanzaKind, StreamCondition, StreamError,
};

/// A record of [`ACCOUNT`] between the second and the third stage. It keeps the address in the store's list of
/// accounts, where the removal of the domain finds it again after a crash.
const LEAVING: &str = "leaving";

impl User {
    /// Ends the sessions of a closed account, also those that wait to be resumed. Its tokens, grants and push
    /// registrations are checked against its status when they are used, so they work again if the domain is reopened.
    pub(crate) fn end_sessions_if_closed(&mut self, now: Now, effects: &mut Effects) {
        if self.is_closed && !self.resources.is_empty() {
            let error = StreamError::new(StreamCondition::HostGone).with_text("the domain is closed");
            self.end_access(now, AccessScope::Sessions(&|_| true), &error, effects);
        }
    }

    /// Refuses a message, a request or a contact request to a closed account. Stanzas in flight from the same host still
    /// arrive, since their sender could not read an error.
    pub(crate) fn reject_if_closed(&mut self, received: ReceivedStanza<'_>, _: &mut Effects) -> FilterStep {
        let stanza = received.stanza;
        let is_message_or_request = || match stanza.kind() {
            StanzaKind::Message => {
                !matches!(stanza.message_type(), MessageType::Error | MessageType::Headline)
            }
            StanzaKind::Iq => matches!(stanza.iq_type(), IqType::Get | IqType::Set),
            StanzaKind::Presence => stanza.presence_type() == PresenceType::Subscribe,
        };
        if self.is_closed && is_message_or_request() && !self.is_from_own_host(stanza) {
            return FilterStep::Done(ForwardOutcome::Rejected(closed_error()));
        }
        FilterStep::Continue
    }

    pub(super) fn is_from_own_host(&self, stanza: &Stanza) -> bool {
        stanza.from().is_some_and(|from| self.hosts.share_host(from.domain(), self.jid.domain()))
    }

    /// Handles a request of [`erasure`], and does the next stage.
    pub(super) fn erase(&mut self, now: Now, mut request: Stanza, effects: &mut Effects) -> CommandReply {
        if let Some(reply) = erasure::handle_request(&self.hosts, self.jid.domain(), &request, effects) {
            return reply;
        }
        self.end_sessions_if_closed(now, effects);
        self.end_subscriptions(now, effects);
        if self.account.is_some() && self.must_read_before_removal() {
            request.set_from(Some(self.jid.to_domain().to_jid()));
            let (queries, next) = self.bounce_query(Box::new(|_, _, _| {}));
            self.read_for_server(&request, queries, next, effects);
            return CommandReply::Exists;
        }
        if !self.delivery.is_idle() {
            return CommandReply::Exists;
        }
        if self.remove(now, effects) == CommandReply::Done {
            effects.put(ACCOUNT, LEAVING, "{\"v\":1}");
            self.request_settling(now, effects);
            return CommandReply::Exists;
        }
        effects.write(StoreWrite::Erase);
        self.delivery = self.delivery.reset();
        self.inbox = Inbox::default();
        self.settled = Vec::new();
        self.delivery.preserve_tail(effects);
        CommandReply::Done
    }

    /// Asks the senders at other hosts to settle the messages that this account has confirmed. The erasure keeps no
    /// record of them, so a retransmission after a crash could reach a new account once the domain is added again.
    fn request_settling(&mut self, now: Now, effects: &mut Effects) {
        let mut requests = Vec::new();
        for sender in self.delivery.known_senders() {
            if sender.local().is_some()
                && !self.hosts.share_host(sender.domain(), self.jid.domain())
                && let Some(account @ EntityKey::User(_)) = self.hosts.entity_of(&sender.to_jid())
            {
                requests.push((account, SettleRequest {}.to_message(&self.jid, sender)));
            }
        }
        self.delivery.post_all(now, requests, effects);
    }

    /// Handles the request of an account that is being erased. Its confirmation waits for the write.
    pub(crate) fn handle_settle_request(
        &mut self,
        received: ReceivedStanza<'_>,
        effects: &mut Effects,
    ) -> FilterStep {
        if !received.stanza.from().is_some_and(Jid::is_bare) || !SettleRequest::is_in(received.stanza) {
            return FilterStep::Continue;
        }
        self.write_settled_sent(received.now, effects);
        FilterStep::CONSUMED
    }

    /// Notifies the contacts by reliable delivery, so that the next owner of the domain inherits no subscription.
    fn end_subscriptions(&mut self, now: Now, effects: &mut Effects) {
        let contacts: Vec<BareJid> = self.roster.iter().map(|item| item.jid.clone()).collect();
        for contact in contacts {
            self.cancel_subscriptions(now, &contact, effects);
            effects.delete(ROSTER, contact.as_str());
        }
        self.roster = Roster::default();
    }
}
