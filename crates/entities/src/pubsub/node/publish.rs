//! Publishing and retracting items (XEP-0060 7, 8.5).

use super::ServiceNode;
use super::items::Head;
use super::requests::Request;
use crate::mail::Mark;
use crate::protocol::{Internal, nodes::Stamp};
use crate::pubsub::model::item::{self, ITEMS, Item, check_id, text_of};
use crate::pubsub::model::{Affiliation, BYTES_MAX, Home, Refusal, event};
use crate::stanza::answer::{Answer, Answered, Decided};
use crate::stanza::xep_0004_forms::{self as forms, Submitted};
use crate::webhooks::{Change, Kind, Text};
use serde_json::json;
use stentor_engine::{Effects, Now};
use stentor_xml::{ElementBuilder, Node as Xml};
use stentor_xmpp::ns;

const PUBLISH_OPTIONS: &str = "http://jabber.org/protocol/pubsub#publish-options";
/// An item in a publication: its id, if the publisher gave one, and its payload.
type Given = (Option<Box<str>>, Box<str>);

impl ServiceNode {
    /// `<publish/>` (7.1).
    pub(super) fn publish(&mut self, request: &Request<'_>, effects: &mut Effects) -> Answered {
        let (now, who, verb) = (request.now, request.who, request.verb()?);
        self.node.takes_from(who.as_str(), || self.is_subscribed(who))?;
        let given = self.read_item(verb)?;
        let mark = mark_of(request, given.as_ref());
        let stamp = Stamp::within(request.stanza);
        if let Some(item) = stamp.and_then(|stamp| self.repeated(mark, stamp)) {
            return Ok(self.published(item));
        }
        if !self.hosts.unlimited.contains(who) {
            self.rates.take(now, who, self.hosts.nodes.items_per_minute_max)?;
        }
        self.check_options(request)?;
        self.check_outbox()?;
        let Some((id, xml)) = given else {
            stamp.into_iter().for_each(|stamp| self.signals.add(mark, stamp.round));
            self.announce(now, None, Some(who.as_str()), effects);
            if self.node.config.notifies() {
                self.notify(now, &event::happened(&self.name), effects);
            }
            return Ok(self.published(None));
        };
        let id = id.unwrap_or_else(|| self.node.next_id(now.unix));
        let mut item = Item::new(0, now.unix, xml);
        item.by = Some(who.as_str().into());
        (item.request, item.round) = stamp.map(|stamp| (mark.to_string().into(), stamp.round)).unzip();
        self.take_item(now, &id, item, effects)?;
        Ok(self.published(Some(&id)))
    }

    /// 7.1.2: the answer to the publisher of this item.
    fn published(&self, id: Option<&str>) -> Answer {
        let result = ElementBuilder::new("pubsub", ns::PUBSUB).open("publish", ns::PUBSUB);
        let result = result.attr("node", &*self.name);
        Answer::With(match id {
            Some(id) => result.open("item", ns::PUBSUB).attr("id", id).build(),
            None => result.build(),
        })
    }

    /// 7.1.5: the node must be configured as the publisher expects.
    fn check_options(&self, request: &Request<'_>) -> Result<(), Refusal> {
        let options = request.payload.child("publish-options", ns::PUBSUB).and_then(Submitted::within);
        let Some(options) = options else { return Ok(()) };
        if options.form_type() != Some(PUBLISH_OPTIONS) {
            return Err(Refusal::BadForm);
        }
        let config = &self.node.config;
        let is_so = config.changed_by(Home::Service, &options).as_ref() == Ok(config);
        if is_so { Ok(()) } else { Err(Refusal::PreconditionNotMet) }
    }

    /// The id and the payload of the item. The id may be missing. `None` for a node without items (4.3, 7.1.3.6).
    fn read_item(&self, verb: Xml<'_>) -> Result<Option<Given>, Refusal> {
        let config = &self.node.config;
        let takes_items = config.keeps_items() || config.sends_payloads();
        let mut items = verb.children();
        let item = match (items.next(), items.next()) {
            (None, _) if !takes_items => return Ok(None),
            (Some(_), _) if !takes_items => return Err(Refusal::ItemForbidden),
            (Some(item), None) => item,
            (Some(_), Some(_)) => return Err(Refusal::SeveralItems),
            (None, _) => return Err(Refusal::ItemRequired),
        };
        let id = item.attribute("id").filter(|id| !id.is_empty());
        id.map_or(Ok(()), check_id)?;
        let mut payloads = item.children();
        let xml = match (payloads.next(), payloads.next()) {
            (Some(payload), None) => {
                let namespace = config.payload_namespace();
                if namespace.is_some_and(|namespace| namespace != payload.namespace()) {
                    return Err(Refusal::InvalidPayload);
                }
                text_of(payload)
            }
            (None, _) if config.sends_payloads() => return Err(Refusal::PayloadRequired),
            (None, _) => Box::default(),
            _ => return Err(Refusal::InvalidPayload),
        };
        if let Some(max) = config.payload_max(Home::Service).filter(|max| xml.len() > *max) {
            return Err(Refusal::TooBig("An item of this node", max));
        }
        Ok(Some((id.map(Into::into), xml)))
    }

    fn take_item(&mut self, now: Now, id: &str, mut item: Item, effects: &mut Effects) -> Decided {
        let (size, replaced) = (item.xml.len(), self.items.get(id).map(|head| head.size as u64));
        let mut dropped = Vec::new();
        if !self.node.config.refuses_when_full() {
            let needed = (size as u64).saturating_sub(replaced.unwrap_or(0));
            while self.node.bytes + needed > BYTES_MAX
                && self.items.oldest().is_some_and(|head| *head.id != *id)
            {
                dropped.extend(self.drop_oldest(effects));
            }
        }
        let place = self.node.publish(id, size, replaced)?;
        self.items.remove(id);
        for _ in 0..place.removes {
            dropped.extend(self.drop_oldest(effects));
        }
        item.position = place.position;
        effects.put(ITEMS, item::key(&self.name, id), item.to_json());
        self.items.insert(place.position, Head::of(id, &item));
        self.settle(now, effects);
        self.announce(now, Some((id, &item.xml)), item.by.as_deref(), effects);
        if self.node.config.notifies() {
            let event = event::published(&self.name, id, &item, &self.node.config, self.first_owner());
            self.notify(now, &event, effects);
        }
        if !dropped.is_empty() && self.node.config.retracts_oldest() {
            self.notify(now, &event::retracted(&self.name, dropped.iter().map(AsRef::as_ref)), effects);
        }
        self.expire(now, effects);
        Ok(())
    }

    /// Makes the event for webhooks. A publication has an item's id and payload, unless its node takes no items.
    fn announce(&mut self, now: Now, item: Option<(&str, &str)>, by: Option<&str>, effects: &mut Effects) {
        if self.hosts.has_webhook(Kind::ItemPublished, self.service.domain()) {
            let (service, (id, xml)) = (self.service.as_str(), item.unzip());
            let data = json!({ "service": service, "node": self.name, "item_id": id, "publisher": by });
            let text = xml.map(|xml| Text::Field("xml", xml));
            let change = Change { text, ..Change::new(Kind::ItemPublished, data) };
            self.mail.announce(now, &self.hosts, change, effects);
        }
    }

    /// Removes the oldest item, and returns its id.
    pub(super) fn drop_oldest(&mut self, effects: &mut Effects) -> Option<Box<str>> {
        let id = self.items.oldest()?.id.clone();
        self.drop_item(&id, effects);
        Some(id)
    }

    fn drop_item(&mut self, id: &str, effects: &mut Effects) {
        if let Some(head) = self.items.remove(id) {
            self.node.removed(id, head.size as u64);
            effects.delete(ITEMS, item::key(&self.name, id));
        }
    }

    /// `<retract/>` (7.2): an owner may remove any item, a publisher only their own.
    pub(super) fn retract(&mut self, request: &Request<'_>, effects: &mut Effects) -> Answered {
        let verb = request.verb()?;
        if !self.node.config.keeps_items() {
            return Err(Refusal::Unsupported("persistent-items").into());
        }
        let affiliation = self.node.affiliation(request.who.as_str());
        self.node.takes_from(request.who.as_str(), || self.is_subscribed(request.who))?;
        let ids: Vec<&str> = verb.children().filter_map(|item| item.attribute("id")).collect();
        if ids.is_empty() || ids.len() != verb.children().count() {
            return Err(Refusal::ItemRequired.into());
        }
        // 12.14: either all of them are removed, or none.
        for id in &ids {
            let head = self.items.get(id).ok_or(Refusal::NoNode)?;
            if affiliation != Some(Affiliation::Owner) && *head.by != *request.who.as_str() {
                return Err(Refusal::Forbidden.into());
            }
        }
        for id in &ids {
            self.drop_item(id, effects);
        }
        let must_notify = verb.attribute("notify").and_then(forms::boolean).unwrap_or(false);
        if must_notify || self.node.config.notifies_retract() {
            self.notify(request.now, &event::retracted(&self.name, ids), effects);
        }
        Ok(Answer::Done)
    }

    /// Removes the oldest items, if the configuration has become smaller.
    pub(super) fn shrink(&mut self, now: Now, effects: &mut Effects) {
        self.expiry.forget_timer();
        while self.items.len() > self.node.config.items_max() {
            self.drop_oldest(effects);
        }
        self.expire(now, effects);
    }
}

/// The mark that identifies this publication. It is computed from the sender, the id of the request, and the content.
fn mark_of(request: &Request<'_>, given: Option<&Given>) -> Mark {
    let id = request.stanza.id().unwrap_or_default();
    let (item, xml) = given.map_or(("", ""), |(item, xml)| (item.as_deref().unwrap_or_default(), &**xml));
    Mark::of_texts([request.who.as_str(), id, item, xml])
}
