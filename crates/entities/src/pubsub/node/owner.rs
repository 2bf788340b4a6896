//! Requests of owners (XEP-0060 8.2 to 8.5): to configure, empty and delete a node.

use super::ServiceNode;
use super::requests::Request;
use crate::pubsub::model::{Config, Home, Refusal, event, named_groups};
use crate::stanza::answer::{Answer, Answered};
use crate::stanza::xep_0004_forms::Submitted;
use std::collections::BTreeSet;
use stentor_engine::Effects;
use stentor_xml::{ElementBuilder, Node as Xml};
use stentor_xmpp::{BareJid, Condition, IqType, ns};

impl ServiceNode {
    /// Handles a request that only owners may send.
    pub(super) fn owned(&mut self, request: &Request<'_>, verb: Xml<'_>, effects: &mut Effects) -> Answered {
        let is_get = request.stanza.iq_type() == IqType::Get;
        match (verb.name(), is_get) {
            ("configure", true) => {
                let answer =
                    ElementBuilder::new("pubsub", ns::PUBSUB_OWNER).open("configure", ns::PUBSUB_OWNER);
                let form = self.node.config.to_form(Home::Service, "form", &named_groups(request.stanza));
                Ok(Answer::With(answer.attr("node", &*self.name).child(form.root()).build()))
            }
            ("configure", false) => self.configure(request, verb, effects),
            ("delete", false) => {
                self.end(request.now, event::redirect_of(verb), effects);
                Ok(Answer::Done)
            }
            ("purge", false) => {
                if !self.node.config.keeps_items() {
                    return Err(Refusal::Unsupported("persistent-items").into());
                }
                self.empty(effects);
                if self.node.config.notifies() {
                    // 8.5.2: one notification for all items.
                    self.notify(request.now, &event::of_node(&self.name, "purge"), effects);
                }
                Ok(Answer::Done)
            }
            ("affiliations", true) => Ok(self.affiliations()),
            ("affiliations", false) => self.affiliate(request, effects),
            ("subscriptions", true) => self.subscriptions(request),
            ("subscriptions", false) => self.manage(request, verb, effects),
            _ => Err(Condition::BadRequest.into()),
        }
    }

    fn configure(&mut self, request: &Request<'_>, verb: Xml<'_>, effects: &mut Effects) -> Answered {
        let form = Submitted::within(verb).ok_or(Condition::BadRequest)?;
        if form.is_cancelled() {
            return Ok(Answer::Done);
        }
        let config = self.node.config.submit(Home::Service, &form).map_err(Refusal::from)?;
        let before = std::mem::replace(&mut self.node.config, config);
        if before == self.node.config {
            return Ok(Answer::Done);
        }
        self.put_node(effects);
        let config = &self.node.config;
        let listed = |config: &Config| (config.access(), config.title().to_owned());
        let is_followed = config.sends_last_on_presence();
        if listed(&before) != listed(config) {
            self.list(request.now, effects);
        }
        if before.sends_last_on_presence() != is_followed {
            let people: BTreeSet<BareJid> = self.subscribers.people().collect();
            self.tell_accounts(request.now, people.into_iter().collect(), effects);
        }
        self.check_subscribers(request.now, &before, effects);
        self.shrink(request.now, effects);
        if self.node.config.notifies_config() {
            let event = match self.node.config.sends_payloads() {
                true => {
                    event::configured(&self.name, &self.node.config.to_form(Home::Service, "result", &[]))
                }
                false => event::of_node(&self.name, "configuration"),
            };
            self.notify(request.now, &event, effects);
        }
        Ok(Answer::Done)
    }
}
