//! Notifications of a user's nodes (XEP-0163 4.3).
//!
//! A contact on this server gets one notification, to the bare JID. The contact's own [`User`](crate::user::User) passes it to the
//! clients that are interested in the node. So nobody needs to know the clients of their contacts, or what these
//! want. Other servers do not filter notifications, so their users get them by client ([`ContactClients`]).
//!
//! A node can also have explicit subscribers, which are notified even if they declared no interest (4.3.2). For a
//! contact on this server, the notification lists the subscribed addresses, and the contact's [`User`](crate::user::User) picks the
//! recipients, so that no client gets it twice.
//!
//! [`ContactClients`]: super::xep_0115_contacts::ContactClients

use super::PepView;
use super::xep_0115_interests::{ClientCapabilities, capabilities, wants};
use crate::user::FilterStep;
use std::collections::HashMap;
use stentor_engine::EntityKey;
use stentor_entity_core::node_model::{NodeRecord, event};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::SubscribedAddresses;
use stentor_xml::Element;
use stentor_xmpp::{BareJid, Jid, MessageType, Stanza, ns};

/// The recipients of a notification among the clients of one account.
#[derive(Clone, Copy, Debug)]
struct EventRecipients<'a> {
    /// Addresses of the account that have subscribed to the node.
    subscribed: &'a [Jid],
    /// True if interested clients have the item already, because they got it when they came online.
    is_last: bool,
}

impl PepView<'_> {
    /// Notifies the user's own clients, contacts and subscribers of an event at a node, if they may read the node and
    /// are interested.
    pub(super) fn notify(&mut self, name: &str, node: &NodeRecord, event: &Element) {
        let subscribed: Vec<Jid> = node.subscribers().filter_map(|jid| Jid::parse(jid).ok()).collect();
        let mut by_user = HashMap::<&str, Vec<Jid>>::new();
        for jid in subscribed.iter() {
            by_user.entry(jid.bare()).or_default().push(jid.clone());
        }
        let subscribed_of = |who: &BareJid| by_user.get(who.as_str()).map_or(&[][..], Vec::as_slice);
        let stanza = self.notification(event);
        let own = subscribed_of(self.jid());
        self.dispatch_to_clients(name, &stanza, EventRecipients { subscribed: own, is_last: false });
        let admitted = self.roster().subscribers().filter(|who| self.check_reader(node, who).is_ok());
        for contact in &admitted.cloned().collect::<Vec<_>>() {
            let own = subscribed_of(contact);
            match self.contact_clients.interested(contact, name) {
                Some(clients) => {
                    // 4.3.2, 3 and 4.
                    let is_missed =
                        |jid: &&Jid| !clients.contains(jid) && (!jid.is_bare() || clients.is_empty());
                    let all = clients.iter().chain(own.iter().filter(is_missed));
                    for jid in all {
                        self.send_copy(&stanza, jid.clone());
                    }
                }
                None => self.send_to_contact(&stanza, contact, own, false),
            }
        }
        for subscriber in subscribed {
            let who = subscriber.to_bare();
            // Everybody who sees the presence was notified already.
            if !self.sees_presence(&subscriber) && self.check_reader(node, &who).is_ok() {
                self.send_copy(&stanza, subscriber);
            }
        }
    }

    /// Sends a notification to the bare JID of a contact. If the contact is on this server, it names the contact's
    /// addresses that have subscribed.
    fn send_to_contact(&mut self, stanza: &Stanza, contact: &BareJid, subscribed: &[Jid], is_last: bool) {
        let is_local = || matches!(self.hosts().entity_of(&contact.to_jid()), Some(EntityKey::User(_)));
        if subscribed.is_empty() || !is_local() {
            self.send_copy(stanza, contact.to_jid());
            return;
        }
        let mut stanza = stanza.clone();
        stanza.push(&SubscribedAddresses { is_last, addresses: subscribed.to_vec() }.to_element());
        self.send_copy(&stanza, contact.to_jid());
    }

    /// Sends the last item of a node to a new subscriber, unless the client has it already because it asked for
    /// notifications (4.3.4).
    pub(super) fn send_last_to_subscriber(&mut self, who: &Jid, name: &str, stanza: &Stanza) {
        let contact = who.to_bare();
        let subscribed = std::slice::from_ref(who);
        if contact == *self.jid() {
            self.dispatch_to_clients(name, stanza, EventRecipients { subscribed, is_last: true });
            return;
        }
        if !self.sees_presence(who) {
            self.send_copy(stanza, who.clone());
            return;
        }
        match self.contact_clients.interested(&contact, name) {
            Some(clients) => {
                if !clients.iter().any(|client| client == who || who.is_bare()) {
                    self.send_copy(stanza, who.clone());
                }
            }
            None if matches!(self.hosts().entity_of(who), Some(EntityKey::User(_))) => {
                self.send_to_contact(stanza, &contact, subscribed, true);
            }
            None => self.send_copy(stanza, who.clone()),
        }
    }

    /// A notification with this event, without `to`.
    pub(super) fn notification(&mut self, event: &Element) -> Stanza {
        let mut stanza = Stanza::message(MessageType::Headline).with_from(self.jid());
        self.event_count += 1;
        stanza.set_id(Some(&format!("{:x}-{:x}", self.now.unix, self.event_count)));
        stanza.push(event);
        stanza
    }

    /// Notifies the user's own clients that are interested in the node.
    pub(crate) fn notify_own_clients(&mut self, name: &str, event: &Element) {
        let stanza = self.notification(event);
        self.dispatch_to_clients(name, &stanza, EventRecipients { subscribed: &[], is_last: false });
    }

    /// Notifies all available clients of the user.
    pub(super) fn notify_owner(&mut self, event: &Element) {
        let stanza = self.notification(event);
        self.send_copy(&stanza, self.jid().to_jid());
    }

    /// True if one of the user's own clients is interested in the node, or is being asked for its interests.
    pub(super) fn any_client_may_want(&mut self, node: &str) -> bool {
        self.any_client_wants(node)
            || self.clients().iter().filter_map(capabilities).any(ClientCapabilities::is_request_pending)
    }

    /// True if one of the user's own clients is interested in the node.
    fn any_client_wants(&mut self, node: &str) -> bool {
        (0..self.clients().len()).any(|index| self.interests(index).is_some_and(|all| wants(&all, node)))
    }

    /// Passes a notification from a contact's node to the clients that want it.
    pub(crate) fn forward_contact_event(&mut self, stanza: &Stanza) -> FilterStep {
        let is_bare = |jid: Option<&Jid>| jid.is_some_and(Jid::is_bare);
        if stanza.message_type() != MessageType::Headline || !is_bare(stanza.to()) || !is_bare(stanza.from())
        {
            return FilterStep::Continue;
        }
        // A notification from somebody else is for a client that has subscribed to the node itself. There can be very
        // many of them, so they are not read here.
        let is_contact = |from: &Jid| {
            self.roster().get(&from.to_bare()).is_some_and(|item| item.subscription.state.is_to())
        };
        if !stanza.has_child("event", ns::PUBSUB_EVENT) || !stanza.from().is_some_and(is_contact) {
            return FilterStep::Continue;
        }
        let event = stanza.child("event", ns::PUBSUB_EVENT);
        // The end of a subscription concerns the subscriber, whatever its clients are interested in.
        if event.as_ref().is_some_and(|event| event.child("subscription", ns::PUBSUB_EVENT).is_some()) {
            return FilterStep::Continue;
        }
        let Some(node) = event.as_ref().and_then(event::node_name) else { return FilterStep::Continue };
        let Some(SubscribedAddresses { is_last, addresses }) = SubscribedAddresses::from_stanza(stanza)
        else {
            self.dispatch_to_clients(node, stanza, EventRecipients { subscribed: &[], is_last: false });
            return FilterStep::CONSUMED;
        };
        let recipients = EventRecipients { subscribed: &addresses, is_last };
        let mut stanza = stanza.clone();
        SubscribedAddresses::remove_from(&mut stanza);
        self.dispatch_to_clients(node, &stanza, recipients);
        FilterStep::CONSUMED
    }

    /// Sends a notification to each available client that is interested in this node, and to those that have
    /// subscribed. If the account has subscribed with its bare JID, and no client is interested, all of them get it.
    fn dispatch_to_clients(&mut self, node: &str, stanza: &Stanza, recipients: EventRecipients<'_>) {
        let EventRecipients { subscribed, is_last } = recipients;
        let is_for_account = subscribed.iter().any(Jid::is_bare) && !self.any_client_wants(node);
        for index in 0..self.clients().len() {
            let is_interested = self.interests(index).is_some_and(|interests| wants(&interests, node));
            let Some(resource) = self.clients().get(index) else { continue };
            let is_named =
                || subscribed.iter().filter_map(Jid::resource).any(|name| resource.has_device_name(name));
            let to = if is_interested && resource.presence.is_some() {
                if is_last { None } else { Some(resource.jid.clone().into()) }
            } else if is_named() {
                Some(resource.jid.clone().into())
            } else if is_for_account && resource.accepts_messages() {
                Some(resource.jid.to_bare().to_jid())
            } else {
                None
            };
            if to.is_some() {
                let mut stanza = stanza.clone();
                stanza.set_to(to);
                self.deliver(index, &stanza);
            } else if resource.presence.is_some()
                && !is_last
                && let Some(capabilities) = self.capabilities(index)
            {
                capabilities.park(node, stanza);
            }
        }
    }
}
