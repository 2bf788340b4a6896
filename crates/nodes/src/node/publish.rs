//! Publishing and retracting items (XEP-0060 7, 8.5).

use super::ServiceNode;
use super::items::ItemHeader;
use super::requests::NodeRequest;
use serde_json::json;
use stentor_engine::{Effects, Now};
use stentor_entity_core::delivery::DedupKey;
use stentor_entity_core::node_model::item::{self, ITEMS, ItemRecord, check_id, serialize_payload};
use stentor_entity_core::node_model::{
    BYTES_MAX, NodeAffiliation, NodeHost, PubSubError, event, publish_options,
};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::PublishRound;
use stentor_entity_core::stanza::response::{IqResponse, IqResult, StanzaResult};
use stentor_entity_core::stanza::xep_0004_forms as forms;
use stentor_entity_core::webhooks::{EventDraft, EventText, WebhookEventKind};
use stentor_xml::{ElementBuilder, ElementRef as Xml};
use stentor_xmpp::ns;

/// Ids in one notification of an operator's retraction, so that the stanza stays small.
const RETRACTED_PER_EVENT_MAX: usize = 50;

/// An item in a publication: its id, if the publisher gave one, and its payload.
type SubmittedItem = (Option<Box<str>>, Box<str>);

impl ServiceNode {
    /// `<publish/>` (7.1).
    pub(super) fn publish(&mut self, request: &NodeRequest<'_>, effects: &mut Effects) -> IqResult {
        let now = request.now;
        let requester = request.requester;
        let verb = request.action()?;
        self.node.check_publisher(requester.as_str(), || self.is_subscribed(requester))?;
        let given = self.parse_item(verb)?;
        let dedup_key = publication_dedup_key(request, given.as_ref());
        let publish_round = PublishRound::from_stanza(request.stanza);
        if let Some(item) =
            publish_round.and_then(|publish_round| self.find_duplicate(dedup_key, publish_round))
        {
            return Ok(self.publish_response(item));
        }
        if !self.hosts.unlimited_publishers.contains(requester) {
            self.rates.try_acquire(now, requester, self.hosts.nodes.items_per_minute_max)?;
        }
        self.check_options(request)?;
        self.check_outbox()?;
        let Some((id, xml)) = given else {
            if let Some(publish_round) = publish_round {
                self.itemless_publications.push(dedup_key, publish_round.round);
            }
            self.emit_webhook_event(now, None, Some(requester.as_str()), effects);
            if self.node.config.notifies() {
                self.notify_published(now, &event::itemless(&self.name), Some(requester.as_str()), effects);
            }
            return Ok(self.publish_response(None));
        };
        let id = id.unwrap_or_else(|| self.node.next_id(now.unix));
        let mut item = ItemRecord::new(0, now.unix, xml);
        item.by = Some(requester.as_str().into());
        if let Some(publish_round) = publish_round {
            item.request = Some(dedup_key.to_string().into());
            item.round = Some(publish_round.round);
        }
        self.store_item(now, &id, item, effects)?;
        Ok(self.publish_response(Some(&id)))
    }

    /// 7.1.2: the response to the publisher of this item.
    fn publish_response(&self, id: Option<&str>) -> IqResponse {
        let result = ElementBuilder::new("pubsub", ns::PUBSUB).open("publish", ns::PUBSUB);
        let result = result.attr("node", &*self.name);
        IqResponse::Payload(match id {
            Some(id) => result.open("item", ns::PUBSUB).attr("id", id).build(),
            None => result.build(),
        })
    }

    /// 7.1.5: the node must be configured as the publisher expects.
    fn check_options(&self, request: &NodeRequest<'_>) -> Result<(), PubSubError> {
        let Some(options) = publish_options(request.payload)? else { return Ok(()) };
        let config = &self.node.config;
        let is_matching = config.with_publish_options(NodeHost::Service, &options).as_ref() == Ok(config);
        if is_matching { Ok(()) } else { Err(PubSubError::PreconditionNotMet) }
    }

    /// The id and the payload of the item. The id may be missing. `None` for a node without items (4.3, 7.1.3.6).
    fn parse_item(&self, verb: Xml<'_>) -> Result<Option<SubmittedItem>, PubSubError> {
        let config = &self.node.config;
        let takes_items = config.persists_items() || config.sends_payloads();
        let mut items = verb.children();
        let item = match (items.next(), items.next()) {
            (None, _) if !takes_items => return Ok(None),
            (Some(_), _) if !takes_items => return Err(PubSubError::ItemForbidden),
            (Some(item), None) => item,
            (Some(_), Some(_)) => return Err(PubSubError::SeveralItems),
            (None, _) => return Err(PubSubError::ItemRequired),
        };
        let id = item.attribute("id").filter(|id| !id.is_empty());
        id.map_or(Ok(()), check_id)?;
        let mut payloads = item.children();
        let xml = match (payloads.next(), payloads.next()) {
            (Some(payload), None) => serialize_payload(payload),
            (None, _) if config.sends_payloads() => return Err(PubSubError::PayloadRequired),
            (None, _) => Box::default(),
            _ => return Err(PubSubError::InvalidPayload),
        };
        if let Some(max) = config.payload_max(NodeHost::Service).filter(|max| xml.len() > *max) {
            return Err(PubSubError::TooBig("An item of this node", max));
        }
        Ok(Some((id.map(Into::into), xml)))
    }

    fn store_item(
        &mut self,
        now: Now,
        id: &str,
        mut item: ItemRecord,
        effects: &mut Effects,
    ) -> StanzaResult {
        let size = item.xml.len();
        let replaced = self.items.get(id).map(|item_header| item_header.size as u64);
        let mut dropped = Vec::new();
        if !self.node.config.rejects_when_full() {
            let needed = (size as u64).saturating_sub(replaced.unwrap_or(0));
            while self.node.bytes + needed > BYTES_MAX
                && self.items.oldest().is_some_and(|item_header| *item_header.id != *id)
            {
                dropped.extend(self.drop_oldest(effects));
            }
        }
        let placement = self.node.publish(id, size, replaced)?;
        self.items.remove(id);
        for _ in 0..placement.evictions {
            dropped.extend(self.drop_oldest(effects));
        }
        item.position = placement.position;
        effects.put(ITEMS, item::key(&self.name, id), item.to_json());
        self.items.insert(placement.position, ItemHeader::from_item(id, &item));
        self.settle(now, effects);
        self.emit_webhook_event(now, Some((id, &item.xml)), item.by.as_deref(), effects);
        if self.node.config.notifies() {
            let event = event::published(&self.name, id, &item, &self.node.config, self.first_owner());
            self.notify_published(now, &event, item.by.as_deref(), effects);
            self.cancel_last_items();
        }
        if !dropped.is_empty() && self.node.config.retracts_oldest() {
            self.notify(now, &event::retracted(&self.name, dropped.iter().map(AsRef::as_ref)), effects);
        }
        self.expire(now, effects);
        Ok(())
    }

    /// Makes the event for webhooks. A publication has an item's id and payload, unless its node takes no items.
    fn emit_webhook_event(
        &mut self,
        now: Now,
        item: Option<(&str, &str)>,
        by: Option<&str>,
        effects: &mut Effects,
    ) {
        if self.hosts.has_webhook(WebhookEventKind::ItemPublished, self.service.domain()) {
            let service = self.service.as_str();
            let (id, xml) = item.unzip();
            let data = json!({ "service": service, "node": self.name, "item_id": id, "publisher": by });
            let text = xml.map(|xml| EventText::Field("xml", xml));
            let event_draft = EventDraft { text, ..EventDraft::new(WebhookEventKind::ItemPublished, data) };
            self.delivery.emit_event(now, &self.hosts, event_draft, effects);
        }
    }

    /// Removes the oldest item, and returns its id.
    pub(super) fn drop_oldest(&mut self, effects: &mut Effects) -> Option<Box<str>> {
        let id = self.items.oldest()?.id.clone();
        self.drop_item(&id, effects);
        Some(id)
    }

    fn drop_item(&mut self, id: &str, effects: &mut Effects) {
        if let Some(header) = self.items.remove(id) {
            self.node.on_item_removed(id, header.size as u64);
            effects.delete(ITEMS, item::key(&self.name, id));
        }
    }

    /// `<retract/>` (7.2): an owner may remove any item, a publisher only their own.
    pub(super) fn retract(&mut self, request: &NodeRequest<'_>, effects: &mut Effects) -> IqResult {
        let verb = request.action()?;
        if !self.node.config.persists_items() {
            return Err(PubSubError::Unsupported("persistent-items").into());
        }
        let affiliation = self.node.affiliation(request.requester.as_str());
        self.node.check_publisher(request.requester.as_str(), || self.is_subscribed(request.requester))?;
        let ids: Vec<&str> = verb.children().filter_map(|item| item.attribute("id")).collect();
        if ids.is_empty() || ids.len() != verb.children().count() {
            return Err(PubSubError::ItemRequired.into());
        }
        // 12.14: either all of them are removed, or none.
        for id in &ids {
            let header = self.items.get(id).ok_or(PubSubError::NodeNotFound)?;
            if affiliation != Some(NodeAffiliation::Owner) && *header.by != *request.requester.as_str() {
                return Err(PubSubError::Forbidden.into());
            }
        }
        for id in &ids {
            self.drop_item(id, effects);
        }
        self.withdraw_items(request.now, &ids, effects);
        let must_notify = verb.attribute("notify").and_then(forms::parse_bool).unwrap_or(false);
        if must_notify || self.node.config.notifies_retract() {
            self.notify(request.now, &event::retracted(&self.name, ids), effects);
        }
        Ok(IqResponse::Empty)
    }

    /// Retracts all items of a publisher, for an operator.
    pub(super) fn retract_all_by(&mut self, now: Now, publisher: &str, effects: &mut Effects) {
        let own = self.items.iter().filter(|(_, header)| *header.by == *publisher);
        let ids: Vec<Box<str>> = own.map(|(_, header)| header.id.clone()).collect();
        for id in &ids {
            self.drop_item(id, effects);
        }
        if self.node.config.notifies_retract() {
            for batch in ids.chunks(RETRACTED_PER_EVENT_MAX) {
                let ids: Vec<&str> = batch.iter().map(AsRef::as_ref).collect();
                self.notify(now, &event::retracted(&self.name, ids), effects);
            }
        }
    }

    /// Removes the oldest items, if the configuration has become smaller.
    pub(super) fn shrink(&mut self, now: Now, effects: &mut Effects) {
        while self.items.len() > self.node.config.items_max() {
            self.drop_oldest(effects);
        }
        self.expire(now, effects);
    }
}

/// The dedup key of this publication. It is computed from the sender, the id of the request, and the content.
fn publication_dedup_key(request: &NodeRequest<'_>, submitted_item: Option<&SubmittedItem>) -> DedupKey {
    let id = request.stanza.id().unwrap_or_default();
    let (item, xml) =
        submitted_item.map_or(("", ""), |(item, xml)| (item.as_deref().unwrap_or_default(), &**xml));
    DedupKey::from_parts([request.requester.as_str(), id, item, xml])
}
