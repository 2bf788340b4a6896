//! Requests of owners (XEP-0060 8.2 to 8.5): to configure, empty and delete a node.

use super::ServiceNode;
use super::requests::NodeRequest;
use std::collections::BTreeSet;
use stentor_engine::{Effects, Now};
use stentor_entity_core::node_model::{NodeConfig, NodeHost, PubSubError, event, roster_groups};
use stentor_entity_core::stanza::response::{IqResponse, IqResult};
use stentor_entity_core::stanza::xep_0004_forms::SubmittedForm;
use stentor_xml::{ElementBuilder, ElementRef as Xml};
use stentor_xmpp::{BareJid, IqType, Jid, StanzaCondition, ns};

impl ServiceNode {
    /// Handles a request that only owners may send.
    pub(super) fn handle_owner_request(
        &mut self,
        request: &NodeRequest<'_>,
        verb: Xml<'_>,
        effects: &mut Effects,
    ) -> IqResult {
        let is_get = request.stanza.iq_type() == IqType::Get;
        match (verb.name(), is_get) {
            ("configure", true) => {
                let payload =
                    ElementBuilder::new("pubsub", ns::PUBSUB_OWNER).open("configure", ns::PUBSUB_OWNER);
                let form =
                    self.node.config.to_form(NodeHost::Service, "form", &roster_groups(request.stanza));
                Ok(IqResponse::Payload(payload.attr("node", &*self.name).child(form.root()).build()))
            }
            ("configure", false) => self.configure(request, verb, effects),
            ("delete", false) => {
                self.delete(request.now, event::redirect_uri(verb), effects);
                Ok(IqResponse::Empty)
            }
            ("purge", false) => {
                if !self.node.config.persists_items() {
                    return Err(PubSubError::Unsupported("persistent-items").into());
                }
                self.purge_items(effects);
                self.withdraw_all(request.now, effects);
                if self.node.config.notifies() {
                    // 8.5.2: one notification for all items.
                    self.notify(request.now, &event::node_event(&self.name, "purge"), effects);
                }
                Ok(IqResponse::Empty)
            }
            ("affiliations", true) => self.affiliations(request),
            ("affiliations", false) => self.set_affiliations(request, effects),
            ("subscriptions", true) => self.subscriptions(request),
            ("subscriptions", false) => self.manage_subscriptions(request, verb, effects),
            _ => Err(StanzaCondition::BadRequest.into()),
        }
    }

    fn configure(&mut self, request: &NodeRequest<'_>, verb: Xml<'_>, effects: &mut Effects) -> IqResult {
        let form = SubmittedForm::find_in(verb).ok_or(StanzaCondition::BadRequest)?;
        if form.is_cancelled() {
            return Ok(IqResponse::Empty);
        }
        let config = self.node.config.submit(NodeHost::Service, &form).map_err(PubSubError::from)?;
        self.apply_config(request.now, config, effects);
        Ok(IqResponse::Empty)
    }

    /// Gives the node this configuration, and adapts its items and subscriptions to it.
    pub(super) fn apply_config(&mut self, now: Now, config: NodeConfig, effects: &mut Effects) {
        let before = std::mem::replace(&mut self.node.config, config);
        if before == self.node.config {
            return;
        }
        self.put_node(effects);
        if before.is_durable() && !self.node.config.is_durable() {
            self.record_was_durable(effects);
        }
        let config = &self.node.config;
        let listed = |config: &NodeConfig| (config.access_model(), config.title().to_owned());
        let is_followed = config.sends_last_on_presence();
        if listed(&before) != listed(config) {
            self.report_listing(now, effects);
        }
        if before.sends_last_on_presence() != is_followed {
            let users: BTreeSet<BareJid> = self.subscribers.users().collect();
            self.notify_presence_interest(now, users.into_iter().collect(), effects);
        }
        if self.node.config.has_temporary_subscriptions() && !before.has_temporary_subscriptions() {
            let all: Vec<Jid> = self.subscribers.iter().map(|(jid, _)| jid.clone()).collect();
            for jid in &all {
                self.announce_if_temporary(now, jid, effects);
            }
        }
        self.check_subscribers(now, &before, effects);
        self.shrink(now, effects);
        if self.node.config.notifies_config() {
            let event = match self.node.config.sends_payloads() {
                true => {
                    event::configured(&self.name, &self.node.config.to_form(NodeHost::Service, "result", &[]))
                }
                false => event::node_event(&self.name, "configuration"),
            };
            self.notify(now, &event, effects);
        }
    }
}
