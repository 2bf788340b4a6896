//! Subscribing, with options and an owner's approval (XEP-0060 6.1 to 6.4, 8.6).

use super::ServiceNode;
use super::requests::NodeRequest;
use super::subscribers::{NodeSubscription, default_options};
use crate::service::{AUTHORIZATION, command_stage, command_warning};
use stentor_engine::{Effects, EntityKey, FormatChange, Now};
use stentor_entity_core::node_model::{AccessModel, NodeAffiliation, PubSubError, event};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::OnlyIfTemporary;
use stentor_entity_core::stanza::response::{IqResponse, IqResult, StanzaResult};
use stentor_entity_core::stanza::xep_0004_forms::{self as forms, FormField, SubmittedForm};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{IqType, Jid, MessageType, Stanza, StanzaCondition, is_resource_id, ns, tag_address};

/// The number of requests that are sent to an owner again at once.
const PENDING_MAX: usize = 1_000;

impl ServiceNode {
    /// `<subscribe/>` (6.1), which may come with options (6.3.7).
    pub(super) fn subscribe(&mut self, request: &NodeRequest<'_>, effects: &mut Effects) -> IqResult {
        let client = Self::subscriber(request, PubSubError::InvalidJid)?;
        let jid = self.subscribed_address(&client);
        // 6.1.3.6: a guest's account ends soon, and nobody would end its subscription.
        if stentor_xmpp::is_guest(request.requester) {
            return Err(PubSubError::Forbidden.into());
        }
        if !self.node.config.allows_subscriptions() {
            return Err(PubSubError::Unsupported("subscribe").into());
        }
        let options = request.payload.child("options", ns::PUBSUB);
        // 6.3.7: only the element before this one may have the node and the address.
        if options.is_some_and(|options| options.attribute("node").or(options.attribute("jid")).is_some()) {
            return Err(StanzaCondition::BadRequest.into());
        }
        let options = options.and_then(SubmittedForm::find_in);
        let needs_approval = self.node.config.access_model() == AccessModel::Authorize;
        if let Some(known) = self.subscribers.get(&jid).filter(|known| known.is_approved || needs_approval) {
            if !known.is_approved {
                return Err(PubSubError::PendingSubscription.into());
            }
            let mut subscription = known.clone();
            subscription.ends_with_presence = false;
            if let Some(options) = &options {
                subscription.submit(options)?;
                self.put_subscription(request.now, &jid, subscription.clone(), effects);
            } else {
                self.renew_subscription(request.now, &jid, effects);
            }
            let mut response = self.subscribe_response(&jid, &subscription, options.is_some());
            // A device that reconnects subscribes again to get the current value. A backend only retries.
            if !self.hosts.is_operator_request(request.stanza) {
                response = self.respond_with_last(request.stanza, &client, response, effects);
            }
            self.announce_if_temporary(request.now, &jid, effects);
            return Ok(response);
        }
        let is_named = self.node.affiliation(request.requester.as_str()).is_some();
        let needs_approval = needs_approval && !is_named;
        if !needs_approval && !self.authorize_read(request, effects)? {
            return Ok(IqResponse::Deferred);
        }
        if self.subscribers.has_relays() {
            self.check_outbox()?;
        }
        let subscription = NodeSubscription::new(!needs_approval, options.as_ref())?;
        if !needs_approval {
            // They may have used up the person's limit.
            self.remove_tagged(&jid, effects);
        }
        self.evict_temporary(request.now, request.requester, effects);
        self.subscribers.check_capacity(&self.hosts, &jid)?;
        self.put_subscription(request.now, &jid, subscription.clone(), effects);
        let mut response = self.subscribe_response(&jid, &subscription, options.is_some());
        if needs_approval {
            self.request_approval(request.now, &jid, effects);
        } else {
            self.notify_owners(request.now, &jid, "subscribed", effects);
            response = self.respond_with_last(request.stanza, &client, response, effects);
        }
        // This comes last, so that the last item does not wait for the confirmations of these reports.
        self.report_users(request.now, [request.requester.clone()], effects);
        self.announce_if_temporary(request.now, &jid, effects);
        self.announce_earlier_unnamed(request.now, &jid, effects);
        Ok(response)
    }

    /// True if notifications to a tag reach this person's clients.
    fn is_reached_by_tag(&self, jid: &Jid) -> bool {
        self.hosts.level.allows(FormatChange::DeviceSubscriptions)
            && matches!(self.hosts.entity_of(jid), Some(EntityKey::User(_)))
    }

    /// The address of the subscription that a client means. One with a tag subscribes under that, since the rest of its
    /// resourcepart may change at each start.
    fn subscribed_address(&self, client: &Jid) -> Jid {
        match tag_address(client) {
            Some(device) if self.subscribers.get(client).is_none() && self.is_reached_by_tag(client) => {
                device
            }
            _ => client.clone(),
        }
    }

    /// The subscriptions of single resources with the tag in this address. Before format level 8, a client got no other.
    pub(super) fn tagged_with(&self, device: &Jid) -> Vec<Jid> {
        if device.is_bare() || !self.is_reached_by_tag(device) {
            return Vec::new();
        }
        let who = device.to_bare();
        let own = self.subscribers.for_user(&who).map(|(jid, _)| jid);
        own.filter(|jid| tag_address(jid).as_ref() == Some(device)).cloned().collect()
    }

    /// Ends the subscriptions that one of this address replaces, because they would get each item twice.
    fn remove_tagged(&mut self, device: &Jid, effects: &mut Effects) {
        for jid in &self.tagged_with(device) {
            self.subscribers.unsubscribe(jid, effects);
        }
    }

    /// Handles a repeated request for a subscription, without options. It asks for one that lasts.
    pub(super) fn renew_subscription(&mut self, now: Now, jid: &Jid, effects: &mut Effects) {
        let Some(known) = self.subscribers.get(jid) else { return };
        let is_changed = known.ends_with_presence || known.may_be_unnamed(jid);
        if is_changed && self.hosts.level.allows(FormatChange::DeviceSubscriptions) {
            let mut subscription = known.clone();
            subscription.ends_with_presence = false;
            self.put_subscription(now, jid, subscription, effects);
        }
    }

    /// Stores a subscription that may be new.
    pub(super) fn put_subscription(
        &mut self,
        now: Now,
        jid: &Jid,
        mut subscription: NodeSubscription,
        effects: &mut Effects,
    ) {
        if subscription.is_approved {
            self.remove_tagged(jid, effects);
        }
        subscription.is_named = jid.resource().is_some_and(is_resource_id);
        subscription.requested_at = now.unix;
        let account = self.hosts.entity_of(jid);
        if account.and_then(|account| self.delivery.last_unconfirmed(&account)).is_some() {
            self.subscribers.put_direct(&self.hosts, jid, subscription, effects);
        } else {
            self.subscribers.put(&self.hosts, jid, subscription, effects);
        }
    }

    fn subscribe_response(
        &self,
        jid: &Jid,
        subscription: &NodeSubscription,
        has_options: bool,
    ) -> IqResponse {
        let payload = ElementBuilder::new("pubsub", ns::PUBSUB).open("subscription", ns::PUBSUB);
        let payload = payload.attr("node", &*self.name).attr("jid", jid.as_str());
        let payload = payload.attr("subscription", subscription.state()).close();
        IqResponse::Payload(match has_options {
            true => payload.open("options", ns::PUBSUB).child(subscription.to_form("result").root()).build(),
            false => payload.build(),
        })
    }

    /// `<unsubscribe/>` (6.2).
    pub(super) fn unsubscribe(&mut self, request: &NodeRequest<'_>, effects: &mut Effects) -> IqResult {
        let client = Self::subscriber(request, PubSubError::Forbidden)?;
        if OnlyIfTemporary::is_in(request.stanza) {
            self.on_session_ended(request.now, &client, effects);
            return Ok(IqResponse::Empty);
        }
        let jid = self.subscribed_address(&client);
        self.subscribers.get(&jid).ok_or(PubSubError::NotSubscribed)?;
        // A backend acts for a subscriber who may stay away for weeks, and whom no retraction would reach any more.
        if self.hosts.is_operator_request(request.stanza) {
            self.revoke_subscription(request.now, &jid, effects);
        } else {
            self.subscribers.unsubscribe(&jid, effects);
        }
        self.notify_owners(request.now, &jid, "none", effects);
        self.report_users(request.now, [request.requester.clone()], effects);
        let payload = ElementBuilder::new("pubsub", ns::PUBSUB).open("subscription", ns::PUBSUB);
        let payload =
            payload.attr("node", &*self.name).attr("jid", jid.as_str()).attr("subscription", "none");
        Ok(IqResponse::Payload(payload.build()))
    }

    /// `<options/>` (6.3): a request for the form, or the submitted form.
    pub(super) fn options(&mut self, request: &NodeRequest<'_>, effects: &mut Effects) -> IqResult {
        let jid = self.subscribed_address(&Self::subscriber(request, PubSubError::Forbidden)?);
        let mut subscription = self.subscribers.get(&jid).cloned().ok_or(PubSubError::NotSubscribed)?;
        if request.stanza.iq_type() == IqType::Get {
            let payload = ElementBuilder::new("pubsub", ns::PUBSUB).open("options", ns::PUBSUB);
            let payload = payload.attr("node", &*self.name).attr("jid", jid.as_str());
            return Ok(IqResponse::Payload(payload.child(subscription.to_form("form").root()).build()));
        }
        let form = SubmittedForm::find_in(request.action()?).ok_or(PubSubError::InvalidOptions)?;
        if !form.is_cancelled() {
            subscription.submit(&form)?;
            self.subscribers.put(&self.hosts, &jid, subscription, effects);
            self.announce_if_temporary(request.now, &jid, effects);
        }
        Ok(IqResponse::Empty)
    }

    /// `<default/>`: the default options of a subscription (6.4).
    pub(super) fn default_subscription(&self) -> IqResponse {
        let payload = ElementBuilder::new("pubsub", ns::PUBSUB).open("default", ns::PUBSUB);
        IqResponse::Payload(payload.attr("node", &*self.name).child(default_options().root()).build())
    }

    /// `<subscriptions/>`: the sender's subscriptions (5.6).
    pub(super) fn own_subscriptions(&self, request: &NodeRequest<'_>) -> IqResponse {
        let list = ElementBuilder::new("pubsub", ns::PUBSUB).open("subscriptions", ns::PUBSUB);
        let own = self.subscribers.for_user(request.requester);
        let list = own.fold(list.attr("node", &*self.name), |list, (jid, subscription)| {
            let one =
                list.open("subscription", ns::PUBSUB).attr("node", &*self.name).attr("jid", jid.as_str());
            one.attr("subscription", subscription.state()).close()
        });
        IqResponse::Payload(list.build())
    }

    /// `<affiliations/>`: the sender's affiliation (5.7).
    pub(super) fn own_affiliation(&self, request: &NodeRequest<'_>) -> IqResponse {
        let list = ElementBuilder::new("pubsub", ns::PUBSUB).open("affiliations", ns::PUBSUB);
        let own = self.node.affiliation(request.requester.as_str()).map(NodeAffiliation::name);
        let mut list = list.attr("node", &*self.name);
        if let Some(own) = own {
            list = list
                .open("affiliation", ns::PUBSUB)
                .attr("node", &*self.name)
                .attr("affiliation", own)
                .close();
        }
        IqResponse::Payload(list.build())
    }

    /// 8.6: asks every owner for approval. The first response counts.
    fn request_approval(&mut self, now: Now, jid: &Jid, effects: &mut Effects) {
        let owners: Vec<Jid> = self.owners().filter_map(|owner| Jid::parse(owner).ok()).collect();
        let request = self.approval_request(jid);
        for owner in owners.iter() {
            self.send_reliably(now, owner, request.clone(), effects);
        }
    }

    /// 8.7: sends all pending approval requests again to the owner who asks for them.
    pub(super) fn resend_pending_approvals(
        &mut self,
        request: &NodeRequest<'_>,
        effects: &mut Effects,
    ) -> IqResult {
        let owner = request.stanza.from().ok_or(StanzaCondition::BadRequest)?;
        let mut pending = self.subscribers.iter().filter(|(_, subscription)| !subscription.is_approved);
        let messages: Vec<Stanza> =
            pending.by_ref().take(PENDING_MAX).map(|(jid, _)| self.approval_request(jid)).collect();
        let note = pending.last().map(|_| {
            let text = format!(
                "Only {PENDING_MAX} requests are sent at once. Approve or deny them, then run the \
                 command again."
            );
            command_warning(&text)
        });
        for message in messages {
            self.send_reliably(request.now, owner, message, effects);
        }
        let session = self.hosts.command_session_id(request.stanza.payload().as_ref());
        Ok(IqResponse::Payload(command_stage(&session, "completed", note.as_slice())))
    }

    /// A message with the form with which an owner approves or denies a request.
    fn approval_request(&self, jid: &Jid) -> Stanza {
        let field = |name, kind, label, value| FormField::new(name, kind, label).with_value(value);
        let fields = [
            field("pubsub#node", "text-single", "Node", &*self.name),
            field("pubsub#subscriber_jid", "jid-single", "Subscriber", jid.as_str()),
            field("pubsub#allow", "boolean", "Allow this address to subscribe to the node", "0"),
        ];
        Stanza::message(MessageType::Normal).with(&forms::unrequested(
            "Subscription request",
            AUTHORIZATION,
            fields,
        ))
    }

    /// Handles an owner's response to an approval request.
    ///
    /// # Errors
    /// The message is no such response, or its sender is no owner.
    pub(super) fn handle_approval(
        &mut self,
        now: Now,
        stanza: &Stanza,
        effects: &mut Effects,
    ) -> StanzaResult {
        let form = stanza.child("x", ns::DATA_FORMS).and_then(|form| SubmittedForm::parse(form.root()));
        let form = form.ok_or(StanzaCondition::ServiceUnavailable)?;
        let who = stanza.from().map(Jid::to_bare).ok_or(StanzaCondition::Forbidden)?;
        if self.node.affiliation(who.as_str()) != Some(NodeAffiliation::Owner) {
            return Err(StanzaCondition::Forbidden.into());
        }
        let jid = form.value("pubsub#subscriber_jid").and_then(|jid| Jid::parse(jid).ok());
        let is_allowed = form.value("pubsub#allow").and_then(forms::parse_bool);
        // 8.6: an owner who cancels the form leaves the decision to the others.
        if form.is_cancelled() {
            return Ok(());
        }
        let (jid, is_allowed) = jid.zip(is_allowed).ok_or(StanzaCondition::BadRequest)?;
        // Another owner may have responded before.
        if self.subscribers.get(&jid).is_some_and(|subscription| !subscription.is_approved) {
            self.resolve_subscription(now, &jid, is_allowed, effects);
        }
        Ok(())
    }

    /// Approves or ends a subscription, and notifies the subscriber (12.13).
    pub(super) fn resolve_subscription(
        &mut self,
        now: Now,
        jid: &Jid,
        is_allowed: bool,
        effects: &mut Effects,
    ) {
        let before = self.subscribers.get(jid).cloned();
        let state = if is_allowed { "subscribed" } else { "none" };
        let event = event::subscription(&self.name, jid.as_str(), state);
        let notice = Stanza::message(MessageType::Normal).with(&event);
        if is_allowed {
            let subscription = before.map(NodeSubscription::approved);
            let Some(subscription) = subscription.or_else(|| NodeSubscription::new(true, None).ok()) else {
                return;
            };
            self.put_subscription(now, jid, subscription, effects);
        } else {
            self.revoke_subscription(now, jid, effects);
        }
        self.report_users(now, [jid.to_bare()], effects);
        let notice = self.subscribers.with_giver(jid, notice);
        self.send_reliably(now, jid, notice, effects);
        self.notify_owners(now, jid, state, effects);
        if is_allowed {
            self.send_last(jid, effects);
            self.announce_if_temporary(now, jid, effects);
        }
    }
}
