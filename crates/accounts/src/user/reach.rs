//! Decides whether a sender may reach the account: with a message, a contact request, an invitation, a mention, or a
//! subscription that the sender makes for it.
//!
//! The rules go by the *actor*, the person who acts. That is the stanza's sender, or the author for whom a room sends
//! it. A stanza is exempt only because of who sent it, since a sender can choose any form.

use super::User;
use super::contacts::RosterItem;
use super::received::{FilterStep, ReceivedStanza, rejected};
use super::sessions::Resource;
use stentor_engine::{Effects, ForwardOutcome, InjectedBugs};
use stentor_entity_core::node_model::action_element;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::rooms::MessageAuthor;
use stentor_xmpp::{
    IqType, Jid, MessageType, PresenceType, Stanza, StanzaCondition, StanzaError, StanzaKind, ns,
};

/// The author that a message of any room names: the inviter, the person who declines, or the occupant who mentions.
pub(crate) fn named_author(message: &Stanza) -> Option<Jid> {
    if !message.from()?.is_bare() {
        return None;
    }
    let of_invitation = || {
        let x = message.child("x", ns::MUC_USER)?;
        let element = x.child("invite", ns::MUC_USER).or_else(|| x.child("decline", ns::MUC_USER))?;
        Jid::parse(element.attribute("from")?).ok()
    };
    let of_mention = || {
        let mentions = message.child("mentions", "urn:xmpp:mmn:0")?;
        let element = mentions.child("forwarded", ns::FORWARD)?.child("message", ns::CLIENT)?;
        Jid::parse(element.attribute("from")?).ok()
    };
    of_invitation().or_else(of_mention)
}

/// True for a stanza with which somebody addresses the person. An error does that only if it has a text of its own.
fn addresses_person(stanza: &Stanza) -> bool {
    match stanza.kind() {
        StanzaKind::Message => !stanza.is_error() || stanza.has_child("body", ns::CLIENT),
        StanzaKind::Presence => stanza.presence_type() == PresenceType::Subscribe,
        StanzaKind::Iq => false,
    }
}

impl User {
    /// Decides whether `actor` may reach the account with a stanza. It applies blocking, bans, the rule about
    /// non-contacts, and the listeners' rules: block lists and scripts.
    pub(super) fn check_reach(
        &mut self,
        actor: &Jid,
        received: ReceivedStanza<'_>,
        effects: &mut Effects,
    ) -> FilterStep {
        let ReceivedStanza { now, stanza, is_reliable, .. } = received;
        let Some(from) = stanza.from() else { return FilterStep::Continue };
        // Even a name that cannot be verified counts against a stanza.
        let named = named_author(stanza);
        let mut authors =
            [Some(actor), named.as_ref()].into_iter().flatten().filter(|author| *author != from);
        let is_relayed = authors.clone().next().is_some();
        // A ban of the stanza's own sender is enforced where the stanza enters the host.
        let is_excluded = |author: &Jid| self.is_blocked_or_banned(author);
        let is_message = stanza.kind() == StanzaKind::Message && !stanza.is_error();
        let is_refused = self.is_blocked(from)
            || authors.any(is_excluded)
                && !self.hosts.injected_bugs.is_enabled(InjectedBugs::IGNORE_BLOCKED_AUTHORS)
            || is_message && self.is_unwanted_non_contact(actor);
        if !is_refused {
            return self.filter_sender(now, actor, stanza, effects);
        }
        // A room of this server passes the error on to the author. Another room might remove the user for it
        // (XEP-0045 16.1.2).
        let passes_error_on = is_reliable && self.hosts.is_room_service(from.domain());
        if is_relayed && !passes_error_on {
            return FilterStep::CONSUMED;
        }
        FilterStep::Done(rejected(StanzaCondition::ServiceUnavailable))
    }

    /// Applies [`Self::check_reach`] to a stanza that is about to be delivered.
    pub(super) fn filter_by_actor(
        &mut self,
        received: ReceivedStanza<'_>,
        effects: &mut Effects,
    ) -> FilterStep {
        if !addresses_person(received.stanza) {
            return FilterStep::Continue;
        }
        // Earlier filters have checked the sender of a direct message. Only block lists and scripts could add to that.
        let is_direct =
            received.author.is_none() && received.stanza.from().is_some_and(|from| !from.is_bare());
        if is_direct && self.hosts.scripts.is_empty() && self.hosts.block_lists().is_none() {
            return FilterStep::Continue;
        }
        match self.actor(received) {
            Some(actor) => self.check_reach(&actor, received, effects),
            None => FilterStep::Continue,
        }
    }

    fn is_blocked_or_banned(&self, person: &Jid) -> bool {
        self.refuses_sender(person) || self.hosts.is_banned(person.bare(), self.jid.domain())
    }

    /// Refuses a request to a device, such as a call, that a room passes on for a blocked or banned person. The room
    /// applies the block lists itself.
    pub(super) fn filter_relayed_request(
        &mut self,
        received: ReceivedStanza<'_>,
        _: &mut Effects,
    ) -> FilterStep {
        if received.author.is_some_and(|author| self.is_blocked_or_banned(author)) {
            return FilterStep::Done(rejected(StanzaCondition::ServiceUnavailable));
        }
        FilterStep::Continue
    }

    /// Decides a node's message for a subscription that an owner has given to the account. The node ends the
    /// subscription after `forbidden`, which no other refusal of its messages has.
    pub(super) fn filter_given_subscription(
        &mut self,
        received: ReceivedStanza<'_>,
        effects: &mut Effects,
    ) -> FilterStep {
        let is_service = |from: &Jid| self.hosts.is_pubsub_service(from.domain());
        if received.author.is_none() || !received.stanza.from().is_some_and(is_service) {
            return FilterStep::Continue;
        }
        match self.filter_by_actor(received, effects) {
            step @ (FilterStep::Continue | FilterStep::Done(ForwardOutcome::Deferred)) => step,
            FilterStep::Done(_) if received.is_reliable => {
                FilterStep::Done(rejected(StanzaCondition::Forbidden))
            }
            FilterStep::Done(_) => FilterStep::CONSUMED,
        }
    }

    /// The person who acts. `None` for the account itself, the server, a room of this server in its own name, and a
    /// message to all occupants of a room.
    fn actor(&self, received: ReceivedStanza<'_>) -> Option<Jid> {
        let from = received.stanza.from()?;
        if received.stanza.message_type() == MessageType::Groupchat && self.is_known_room(from) {
            return None;
        }
        let actor = self.credible_author(received).unwrap_or_else(|| from.clone());
        let is_exempt = actor.bare() == self.jid.as_str()
            || self.hosts.serves(actor.bare())
            || actor.is_bare() && self.hosts.is_room_service(actor.domain());
        (!is_exempt).then_some(actor)
    }

    /// True for an address in a room of this server, or in another server's room that a client has joined.
    fn is_known_room(&self, address: &Jid) -> bool {
        if self.hosts.serves(address.domain()) {
            return self.hosts.is_room_service(address.domain());
        }
        self.resources.iter().any(|resource| resource.is_in_remote_room(address.bare()))
    }

    /// The author for whom a room has sent a message. Another server's room can name anybody, so it is believed only
    /// if it is at the author's own domain or below it.
    fn credible_author(&self, received: ReceivedStanza<'_>) -> Option<Jid> {
        if let Some(author) = received.author {
            return Some(author.clone());
        }
        let author = named_author(received.stanza)?;
        let domain = received.stanza.from()?.domain();
        let is_credible = if self.hosts.serves(domain) {
            self.hosts.is_room_service(domain)
        } else {
            domain
                .strip_suffix(author.domain())
                .is_some_and(|prefix| prefix.is_empty() || prefix.ends_with('.'))
        };
        is_credible.then_some(author)
    }

    /// Takes the author's real address out of a stanza that a room or a node of this server sends for somebody, and
    /// runs the filters on the rest.
    pub(super) fn extract_author(
        &mut self,
        received: ReceivedStanza<'_>,
        effects: &mut Effects,
    ) -> FilterStep {
        let Some(MessageAuthor { jid }) = MessageAuthor::from_stanza(received.stanza) else {
            return FilterStep::Continue;
        };
        let mut shown = received.stanza.clone();
        MessageAuthor::remove_from(&mut shown);
        let received = ReceivedStanza { stanza: &shown, author: Some(&jid), ..received };
        FilterStep::Done(self.run_filters(received, effects))
    }

    /// Refuses a message from an unwanted non-contact, before any listener acts on it. A room that sends for a contact
    /// does not count as one.
    pub(super) fn reject_non_contact(&mut self, received: ReceivedStanza<'_>, _: &mut Effects) -> FilterStep {
        let is_unwanted = |from: &Jid| {
            self.is_unwanted_non_contact(from)
                && self.credible_author(received).is_none_or(|author| self.is_unwanted_non_contact(&author))
        };
        // A room of this server sends these only in response to a query.
        let is_archive_result = |from: &Jid| {
            from.is_bare()
                && self.hosts.is_room_service(from.domain())
                && received.stanza.has_child("result", ns::ARCHIVE)
        };
        let is_refused = |from: &Jid| is_unwanted(from) && !is_archive_result(from);
        if !received.stanza.is_error() && received.stanza.from().is_some_and(is_refused) {
            return FilterStep::Done(rejected(StanzaCondition::ServiceUnavailable));
        }
        FilterStep::Continue
    }

    /// The error for the account's request for a subscription whose notifications [`Self::reject_non_contact`] would
    /// refuse. They cannot be exempt, because the account does not record its subscriptions at other servers, and any
    /// sender can make a message look like a notification.
    pub(super) fn check_subscription_request(&self, request: &Stanza) -> Option<StanzaError> {
        // A host subscribes to block lists, which are fetched.
        let is_account = self.jid.local().is_some();
        let to = request.to()?;
        if !is_account || request.iq_type() != IqType::Set || !self.is_unwanted_non_contact(to) {
            return None;
        }
        let payload = request.payload()?;
        let is_subscription = match payload.namespace() {
            ns::PUBSUB => action_element(&payload).is_some_and(|action| action.name() == "subscribe"),
            // A room of this server has its own rules for subscribers.
            ns::MUCSUB => payload.name() == "subscribe" && !self.hosts.serves(to.domain()),
            _ => false,
        };
        if !is_subscription {
            return None;
        }
        let text = format!(
            "This server accepts messages from other domains only from your contacts, so no notification would \
             arrive. Add {} to your contacts, and subscribe again.",
            to.bare()
        );
        Some(StanzaError::new(StanzaCondition::NotAllowed).with_text(text))
    }

    /// True for a non-contact on another server or of another tenant, if this server does not accept their messages.
    /// Addresses to which a client has sent presence, such as rooms, count as contacts.
    pub(crate) fn is_unwanted_non_contact(&self, from: &Jid) -> bool {
        let accepts_non_contacts = match &self.hosts.federation {
            Some(federation) => federation.accepts_non_contacts,
            None => self.hosts.accepts_other_tenants || !self.hosts.serves(from.domain()),
        };
        let is_local = || match self.hosts.serves(from.domain()) {
            true => !self.hosts.are_different_tenants(from.domain(), self.jid.domain()),
            false => self.hosts.components.contains_key(from.domain()),
        };
        if accepts_non_contacts || is_local() {
            return false;
        }
        let account = from.to_bare();
        let is_shown = |resource: &Resource| {
            resource.directed.iter().flat_map(|directed| directed.iter()).any(|to| to.to_bare() == account)
        };
        !self.roster.get(&account).is_some_and(RosterItem::is_visible) && !self.resources.iter().any(is_shown)
    }
}
