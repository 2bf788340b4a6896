//! Changes of affiliations and subscriptions by owners (XEP-0060 8.8, 8.9).

use super::ServiceNode;
use super::requests::NodeRequest;
use std::collections::BTreeSet;
use stentor_engine::{Effects, Now};
use stentor_entity_core::node_model::{AccessModel, NodeAffiliation, NodeRecord, PubSubError, changes};
use stentor_entity_core::stanza::response::{IqResponse, IqResult, StanzaResult};
use stentor_xml::ElementRef as Xml;
use stentor_xmpp::{BareJid, Jid};

impl ServiceNode {
    /// The people with an affiliation (8.9.1).
    pub(super) fn affiliations(&self, request: &NodeRequest<'_>) -> IqResult {
        let named = self.node.affiliations().map(|(who, affiliation)| (who, affiliation.name()));
        Ok(IqResponse::Payload(changes::list_page(request.payload, &self.name, "affiliation", named)?))
    }

    /// The subscribers (8.8.1), without pending ones.
    pub(super) fn subscriptions(&self, request: &NodeRequest<'_>) -> IqResult {
        let approved = self.subscribers.iter().filter(|(_, subscription)| subscription.is_approved);
        let approved = approved.map(|(jid, _)| (jid.as_str(), "subscribed"));
        Ok(IqResponse::Payload(changes::list_page(request.payload, &self.name, "subscription", approved)?))
    }

    /// Gives people affiliations, or takes them away (8.9.2).
    pub(super) fn set_affiliations(&mut self, request: &NodeRequest<'_>, effects: &mut Effects) -> IqResult {
        self.check_enrolment(request, |jid| {
            self.node.affiliation(jid.bare()) == Some(NodeAffiliation::Owner)
        })?;
        let mut rejected = Vec::new();
        let mut limit = None;
        let roster_owner = self.roster_owner();
        for (who, affiliation) in changes::parse_affiliations(request.action()?)? {
            let before = self.node.affiliation(who.as_str());
            // 8.9.2.4: a node needs an owner.
            let is_last =
                before == Some(NodeAffiliation::Owner) && affiliation != before && self.owners().count() == 1;
            let mut is_rejected = is_last || !can_become(before, affiliation);
            if !is_rejected && let Err(full) = self.set_affiliation(&who, affiliation, effects) {
                limit = Some(full);
                is_rejected = true;
            }
            if is_rejected {
                rejected.push((who.as_str().to_owned(), before.map_or("none", NodeAffiliation::name)));
            } else if affiliation != before {
                self.adapt_subscriptions(request.now, &who, affiliation, effects);
                self.report_users(request.now, [who], effects);
            }
        }
        self.put_node(effects);
        self.check_roster_owner(request.now, roster_owner, effects);
        self.respond_to_changes(request, "affiliation", &rejected, limit, effects)
    }

    /// Gives a person an affiliation, if the node has the capacity, or takes it away. The caller stores the node's record.
    pub(super) fn set_affiliation(
        &mut self,
        who: &BareJid,
        affiliation: Option<NodeAffiliation>,
        effects: &mut Effects,
    ) -> Result<(), PubSubError> {
        self.node.check_affiliation_capacity(self.hosts.level, [(who.as_str(), affiliation)])?;
        self.node.put_affiliation(who.as_str(), affiliation, effects);
        Ok(())
    }

    /// Adapts a person's subscriptions to their affiliation (8.7, note).
    pub(super) fn adapt_subscriptions(
        &mut self,
        now: Now,
        who: &BareJid,
        affiliation: Option<NodeAffiliation>,
        effects: &mut Effects,
    ) {
        let own =
            self.subscribers.for_user(who).map(|(jid, subscription)| (jid.clone(), subscription.is_approved));
        for (jid, is_approved) in own.collect::<Vec<_>>() {
            let is_allowed = match affiliation {
                Some(NodeAffiliation::Outcast | NodeAffiliation::PublishOnly) => false,
                Some(_) if !is_approved => true,
                None if self.node.config.access_model() == AccessModel::Whitelist => false,
                _ => continue,
            };
            self.resolve_subscription(now, &jid, is_allowed, effects);
        }
        if affiliation.is_none() && self.depends_on_roster() && self.is_subscribed(who) {
            self.request_relations(now, &BTreeSet::from([who.clone()]), effects);
        }
    }

    /// An account was removed. Deletes its relations with the node, because another person may take the name later.
    /// If the account was the last owner, the node is deleted.
    pub(super) fn on_account_removed(
        &mut self,
        now: Now,
        who: &BareJid,
        keeps_node: bool,
        effects: &mut Effects,
    ) {
        let own: Vec<Jid> = self.subscribers.for_user(who).map(|(jid, _)| jid.clone()).collect();
        for jid in &own {
            self.subscribers.remove(jid, effects);
            self.notify_owners(now, jid, "none", effects);
        }
        let has_owner = |node: &NodeRecord| node.owners().next().is_some();
        let had_owner = has_owner(&self.node);
        let roster_owner = self.roster_owner();
        if self.node.affiliation(who.as_str()).is_some() {
            self.node.put_affiliation(who.as_str(), None, effects);
            self.put_node(effects);
        }
        if had_owner && !has_owner(&self.node) && !keeps_node {
            self.delete(now, None, effects);
        } else if roster_owner.as_ref() == Some(who) {
            self.check_roster_owner(now, None, effects);
        }
        self.report_users(now, [who.clone()], effects);
    }

    /// Subscribes people, or ends their subscriptions (8.8.2).
    pub(super) fn manage_subscriptions(
        &mut self,
        request: &NodeRequest<'_>,
        verb: Xml<'_>,
        effects: &mut Effects,
    ) -> IqResult {
        self.check_enrolment(request, |jid| self.subscribers.get(jid).is_some())?;
        let mut changes = Vec::new();
        for entity in verb.children() {
            let jid = entity
                .attribute("jid")
                .and_then(|jid| Jid::parse(jid).ok())
                .ok_or(PubSubError::InvalidJid)?;
            // 8.8.2.1: without the attribute nothing changes.
            let Some(state) = entity.attribute("subscription") else { continue };
            changes.push((jid, state));
        }
        let mut rejected = Vec::new();
        let mut limit = None;
        for (jid, state) in changes {
            let before = self.subscribers.get(&jid).map(|subscription| subscription.state());
            let affiliation = self.node.affiliation(jid.bare());
            let may_read =
                !matches!(affiliation, Some(NodeAffiliation::Outcast | NodeAffiliation::PublishOnly));
            let capacity = self.subscribers.check_capacity(&self.hosts, &jid);
            let has_room = capacity.is_ok();
            if let Err(full) = capacity {
                limit = Some(full);
            }
            match state {
                "subscribed" if before == Some("subscribed") => {}
                "subscribed" if has_room && may_read => {
                    // A pending subscriber has asked for the subscription.
                    if before.is_none()
                        && let Some(owner) = request.stanza.from()
                    {
                        self.subscribers.record_giver(&self.hosts, &jid, owner);
                    }
                    self.resolve_subscription(request.now, &jid, true, effects);
                }
                "none" if before.is_some() => self.resolve_subscription(request.now, &jid, false, effects),
                "none" => {}
                _ => rejected.push((jid.as_str().to_owned(), before.unwrap_or("none"))),
            }
        }
        self.respond_to_changes(request, "subscription", &rejected, limit, effects)
    }

    /// Refuses a request with which a user without direct chats would subscribe another person, or make one an owner.
    /// `is_enrolled` is true for an address that is so already, or has asked for it.
    fn check_enrolment(&self, request: &NodeRequest<'_>, is_enrolled: impl Fn(&Jid) -> bool) -> StanzaResult {
        let is_of_client = request.stanza.from().is_some_and(|from| !from.is_bare());
        let is_limited = is_of_client && !self.hosts.has_direct_chats(request.requester.domain());
        let mut others = changes::enrolled_others(request.action()?, request.requester.as_str());
        if is_limited && others.any(|jid| !is_enrolled(&jid)) {
            return Err(PubSubError::NoDirectChats.into());
        }
        Ok(())
    }

    /// Responds with an empty result, or with an error that lists unchanged entries and their states.
    fn respond_to_changes(
        &self,
        request: &NodeRequest<'_>,
        name: &str,
        rejected: &[(String, &str)],
        limit: Option<PubSubError>,
        effects: &mut Effects,
    ) -> IqResult {
        let Some(error) = changes::error(request.stanza, &self.name, name, rejected, limit) else {
            return Ok(IqResponse::Empty);
        };
        self.hosts.send(error, effects);
        Ok(IqResponse::Deferred)
    }
}

/// 4.1, table 2: an owner can only resign, and a publisher cannot directly become a member.
fn can_become(before: Option<NodeAffiliation>, after: Option<NodeAffiliation>) -> bool {
    match (before, after) {
        (Some(NodeAffiliation::Owner), after) => matches!(after, None | Some(NodeAffiliation::Owner)),
        (Some(NodeAffiliation::Publisher), Some(NodeAffiliation::Member)) => false,
        _ => true,
    }
}
