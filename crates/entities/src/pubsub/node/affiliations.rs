//! Changes of affiliations and subscriptions by owners (XEP-0060 8.8, 8.9).

use super::ServiceNode;
use super::requests::Request;
use crate::pubsub::model::{Access, Affiliation, Node, Refusal, changes};
use crate::stanza::answer::{Answer, Answered};
use crate::stanza::xep_0059_paging::{self as paging, Page};
use std::collections::BTreeSet;
use stentor_engine::{Effects, Now};
use stentor_xml::{Element, ElementBuilder, Node as Xml};
use stentor_xmpp::{BareJid, Jid, ns};

/// Subscribers in one answer.
const LISTED_MAX: usize = 10_000;

impl ServiceNode {
    /// The people with an affiliation (8.9.1).
    pub(super) fn affiliations(&self) -> Answer {
        let named = self.node.affiliations().map(|(who, affiliation)| (who, affiliation.name()));
        Answer::With(changes::list(&self.name, "affiliation", named))
    }

    /// The subscribers (8.8.1), without pending ones. A list that is too long for one answer has pages (XEP-0059).
    pub(super) fn subscriptions(&self, request: &Request<'_>) -> Answered {
        let approved = self.subscribers.iter().filter(|(_, subscription)| subscription.is_approved);
        let mut all: Vec<&str> = approved.map(|(jid, _)| jid.as_str()).collect();
        let (count, mut set) = (all.len(), None);
        if count > LISTED_MAX {
            let wanted = request.payload.child("set", ns::RESULT_SETS);
            let page = Page::parse(wanted, LISTED_MAX, |jid| Ok(jid.to_owned()))?;
            all.retain(|jid| page.after.as_deref().is_none_or(|after| *jid > after));
            all.retain(|jid| page.before.as_deref().is_none_or(|before| *jid < before));
            all.sort();
            all.drain(..if page.is_backward { all.len().saturating_sub(page.max) } else { 0 });
            all.truncate(page.max);
            let edges = all.first().zip(all.last()).map(|(first, last)| ((*first).into(), (*last).into()));
            set = Some(paging::set(edges, Some(count)));
        }
        let list = changes::list(&self.name, "subscription", all.into_iter().map(|jid| (jid, "subscribed")));
        let parts = list.root().children().chain(set.as_ref().map(Element::root));
        Ok(Answer::With(
            parts.fold(ElementBuilder::new("pubsub", ns::PUBSUB_OWNER), ElementBuilder::child).build(),
        ))
    }

    /// Gives people affiliations, or takes them away (8.9.2).
    pub(super) fn affiliate(&mut self, request: &Request<'_>, effects: &mut Effects) -> Answered {
        let (mut refused, mut limit, deciding) = (Vec::new(), None, self.roster_owner());
        for (who, affiliation) in changes::affiliations(request.verb()?)? {
            let before = self.node.affiliation(who.as_str());
            // 8.9.2.4: a node needs an owner.
            let is_last =
                before == Some(Affiliation::Owner) && affiliation != before && self.owners().count() == 1;
            let mut change =
                || self.node.affiliate(who.as_str(), affiliation).map_err(|full| limit = Some(full));
            if is_last || !can_become(before, affiliation) || change().is_err() {
                refused.push((who.as_str().to_owned(), before.map_or("none", Affiliation::name)));
            } else if affiliation != before {
                self.follow(request.now, &who, affiliation, effects);
            }
        }
        self.put_node(effects);
        self.check_deciding_owner(request.now, deciding, effects);
        self.outcome(request, "affiliation", &refused, limit, effects)
    }

    /// Adapts a person's subscriptions to their affiliation (8.7, note).
    fn follow(&mut self, now: Now, who: &BareJid, affiliation: Option<Affiliation>, effects: &mut Effects) {
        let own = self.subscribers.of(who).map(|(jid, subscription)| (jid.clone(), subscription.is_approved));
        for (jid, is_approved) in own.collect::<Vec<_>>() {
            let is_allowed = match affiliation {
                Some(Affiliation::Outcast | Affiliation::PublishOnly) => false,
                Some(_) if !is_approved => true,
                None if self.node.config.access() == Access::Whitelist => false,
                _ => continue,
            };
            self.decide(now, &jid, is_allowed, effects);
        }
        if affiliation.is_none() && self.depends_on_roster() && self.is_subscribed(who) {
            self.ask_about(now, &BTreeSet::from([who.clone()]), effects);
        }
        self.index(now, [who.clone()], effects);
    }

    /// An account was removed. Deletes its relations with the node, because another person may take the name later.
    /// If the account was the last owner, the node is deleted.
    pub(super) fn account_removed(&mut self, now: Now, who: &BareJid, effects: &mut Effects) {
        let own: Vec<Jid> = self.subscribers.of(who).map(|(jid, _)| jid.clone()).collect();
        for jid in &own {
            self.subscribers.remove(jid, effects);
            self.notify_owners(now, jid, "none", effects);
        }
        let has_owner = |node: &Node| node.affiliations().any(|(_, what)| what == Affiliation::Owner);
        let (had_owner, deciding) = (has_owner(&self.node), self.roster_owner());
        if self.node.affiliation(who.as_str()).is_some() && self.node.affiliate(who.as_str(), None).is_ok() {
            self.put_node(effects);
        }
        if had_owner && !has_owner(&self.node) {
            self.end(now, None, effects);
        } else if deciding.as_ref() == Some(who) {
            self.check_deciding_owner(now, None, effects);
        }
        self.index(now, [who.clone()], effects);
    }

    /// Subscribes people, or ends their subscriptions (8.8.2).
    pub(super) fn manage(&mut self, request: &Request<'_>, verb: Xml<'_>, effects: &mut Effects) -> Answered {
        let mut changes = Vec::new();
        for entity in verb.children() {
            let jid =
                entity.attribute("jid").and_then(|jid| Jid::parse(jid).ok()).ok_or(Refusal::InvalidJid)?;
            // 8.8.2.1: without the attribute nothing changes.
            let Some(state) = entity.attribute("subscription") else { continue };
            changes.push((jid, state));
        }
        let (mut refused, mut limit) = (Vec::new(), None);
        for (jid, state) in changes {
            let before = self.subscribers.get(&jid).map(|subscription| subscription.state());
            let is_outcast = self.node.affiliation(jid.bare()) == Some(Affiliation::Outcast);
            let has_room = self
                .subscribers
                .check_room(&self.hosts, &jid)
                .inspect_err(|full| limit = Some(*full))
                .is_ok();
            match state {
                "subscribed" if before == Some("subscribed") => {}
                "subscribed" if has_room && !is_outcast => self.decide(request.now, &jid, true, effects),
                "none" if before.is_some() => self.decide(request.now, &jid, false, effects),
                "none" => {}
                _ => refused.push((jid.as_str().to_owned(), before.unwrap_or("none"))),
            }
        }
        self.outcome(request, "subscription", &refused, limit, effects)
    }

    /// Answers with an empty result, or with an error that lists unchanged entries and their states.
    fn outcome(
        &self,
        request: &Request<'_>,
        name: &str,
        refused: &[(String, &str)],
        limit: Option<Refusal>,
        effects: &mut Effects,
    ) -> Answered {
        let Some(error) = changes::error(request.stanza, &self.name, name, refused, limit) else {
            return Ok(Answer::Done);
        };
        self.hosts.send(error, effects);
        Ok(Answer::Itself)
    }
}

/// 4.1, table 2: an owner can only resign, and a publisher cannot directly become a member.
fn can_become(before: Option<Affiliation>, after: Option<Affiliation>) -> bool {
    match (before, after) {
        (Some(Affiliation::Owner), after) => matches!(after, None | Some(Affiliation::Owner)),
        (Some(Affiliation::Publisher), Some(Affiliation::Member)) => false,
        _ => true,
    }
}
