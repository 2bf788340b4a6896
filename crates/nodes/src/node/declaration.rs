//! A backend declares the options and the people of a node. All is checked before anything changes, and a declaration
//! that changes nothing writes and sends nothing.

use super::ServiceNode;
use super::access::{depends_on_roster, has_local_roster};
use super::load::DEFAULTS;
use super::subscribers::NodeSubscription;
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::{Effects, FormatChange, Now};
use stentor_entity_core::node_model::{NodeAffiliation, NodeConfig, NodeHost, NodeRecord, PubSubError};
use stentor_entity_core::protocol::declarations::UserCreatedPolicy;
use stentor_entity_core::protocol::node_commands::{NodeDeclaration, NodeDeclared};
use stentor_entity_core::transfer::Importer;
use stentor_xmpp::{BareJid, Jid, StanzaCondition, StanzaError};

/// How a declared node differs from one that a client creates: it is private, and its notifications are durable.
const DECLARED_DEFAULTS: &[(&str, &str)] = &[("access_model", "whitelist"), ("notification_type", "normal")];

/// The checked changes of a declaration.
struct DeclarationPlan {
    config: NodeConfig,
    /// The affiliations from now on. A person without one also loses their subscriptions.
    people: BTreeMap<BareJid, Option<NodeAffiliation>>,
    subscribers: BTreeSet<Jid>,
    removed_devices: BTreeSet<Jid>,
}

impl ServiceNode {
    /// Creates or changes the node.
    pub(super) fn declare(
        &mut self,
        now: Now,
        declaration: &NodeDeclaration,
        effects: &mut Effects,
    ) -> Result<NodeDeclared, StanzaError> {
        let user_creator = self.unnamed_user_creator(declaration);
        let is_created = match (&user_creator, declaration.if_user_created) {
            (Some(creator), UserCreatedPolicy::Refuse) => {
                let text = format!(
                    "{creator} has created this node; name that account as an owner, or set `if_user_created` to \
                     `take_over`, which deletes its items and people, or to `keep`"
                );
                return Err(StanzaError::new(StanzaCondition::Conflict).with_text(text));
            }
            (Some(_), UserCreatedPolicy::TakeOver) => true,
            _ => self.creation.is_none(),
        };
        let plan = self.plan_declaration(declaration, is_created)?;
        if is_created {
            if self.creation.is_some() {
                self.delete(now, None, effects);
            }
            self.discard_import(now, effects);
            self.node = NodeRecord::new(plan.config.clone());
            let service = self.service.clone();
            self.finish_creation(now, service.as_str(), true, effects);
        }
        // The people come first, so that a stricter access model ends no subscription of theirs.
        let mut changed = self.apply_affiliations(now, &plan.people, effects);
        self.apply_config(now, plan.config, effects);
        for device in &plan.removed_devices {
            for jid in self.tagged_with(device).iter().chain([device]) {
                if self.subscribers.get(jid).is_some() {
                    self.resolve_subscription(now, jid, false, effects);
                }
            }
        }
        for jid in &plan.subscribers {
            if self.subscribers.get(jid).is_none() {
                self.put_subscription(now, jid, NodeSubscription::new(true, None)?, effects);
                self.notify_owners(now, jid, "subscribed", effects);
                self.send_last(jid, effects);
                self.announce_if_temporary(now, jid, effects);
                changed.insert(jid.to_bare());
            } else {
                self.renew_subscription(now, jid, effects);
            }
        }
        self.report_users(now, Vec::from_iter(changed), effects);
        let affiliated = plan.people.iter().filter(|(_, affiliation)| affiliation.is_some());
        Ok(NodeDeclared {
            is_created,
            user_creator,
            options: self.node.config.to_values(),
            people: affiliated.map(|(who, _)| self.describe_person(who)).collect(),
        })
    }

    /// The user who has created the node, unless the declaration names that user as an owner.
    fn unnamed_user_creator(&self, declaration: &NodeDeclaration) -> Option<String> {
        let creation = self.creation.as_ref()?;
        let is_named = declaration.people.get(&*creation.by) == Some(&Some(NodeAffiliation::Owner));
        let is_of_user = !creation.is_by_operator && *creation.by != *self.service.as_str();
        (is_of_user && !is_named).then(|| creation.by.to_string())
    }

    /// Checks the declaration against the node, or with `is_new` against an empty one.
    fn plan_declaration(
        &self,
        declaration: &NodeDeclaration,
        is_new: bool,
    ) -> Result<DeclarationPlan, StanzaError> {
        let mut people = BTreeMap::new();
        if declaration.removes_others && !is_new {
            let mut others = self.related_users();
            others.retain(|who| self.node.affiliation(who.as_str()) != Some(NodeAffiliation::Outcast));
            people.extend(others.into_iter().map(|who| (who, None)));
        }
        for (who, affiliation) in &declaration.people {
            people.insert(BareJid::parse(who).map_err(|_| PubSubError::InvalidJid)?, *affiliation);
        }
        let subscribers = parse_addresses(&declaration.subscribers)?;
        let removed_devices = parse_addresses(&declaration.removed_devices)?;

        let new_node =
            NodeRecord::new(NodeConfig::for_host(NodeHost::Service, &[DEFAULTS, DECLARED_DEFAULTS].concat()));
        let node = if is_new { &new_node } else { &self.node };
        let config = node.config.with_values(&declaration.options).map_err(PubSubError::from)?;
        if config.reports_outcomes() {
            let allowed = self.hosts.level.require(FormatChange::NotificationOutcomes, "report_outcomes");
            allowed.map_err(|error| {
                StanzaError::new(StanzaCondition::NotAcceptable).with_text(error.to_string())
            })?;
        }
        let changes = people.iter().map(|(who, affiliation)| (who.as_str(), *affiliation));
        node.check_affiliation_capacity(self.hosts.level, changes)?;
        if depends_on_roster(&config)
            && !owners_after(node, &people).iter().any(|owner| has_local_roster(owner, &self.hosts))
        {
            let text = "this access model follows the roster of an owner; name an account of this server in `owners`";
            return Err(StanzaError::new(StanzaCondition::NotAcceptable).with_text(text));
        }
        self.subscribers.check_capacity_for_all(&self.hosts, &subscribers)?;
        Ok(DeclarationPlan { config, people, subscribers, removed_devices })
    }

    /// Sets the affiliations, and adapts the subscriptions to them. Returns the people whose affiliation has changed.
    fn apply_affiliations(
        &mut self,
        now: Now,
        people: &BTreeMap<BareJid, Option<NodeAffiliation>>,
        effects: &mut Effects,
    ) -> BTreeSet<BareJid> {
        let roster_owner = self.roster_owner();
        let mut changed = BTreeSet::new();
        for (who, affiliation) in removals_first(people) {
            if self.node.affiliation(who.as_str()) != affiliation {
                self.node.put_affiliation(who.as_str(), affiliation, effects);
                changed.insert(who.clone());
            }
            if affiliation.is_some() {
                self.adapt_subscriptions(now, who, affiliation, effects);
                continue;
            }
            let own: Vec<Jid> = self.subscribers.for_user(who).map(|(jid, _)| jid.clone()).collect();
            for jid in &own {
                self.resolve_subscription(now, jid, false, effects);
            }
        }
        if !changed.is_empty() {
            self.put_node(effects);
            self.check_roster_owner(now, roster_owner, effects);
        }
        changed
    }
}

/// The owners of a node after these changes.
fn owners_after(node: &NodeRecord, people: &BTreeMap<BareJid, Option<NodeAffiliation>>) -> Vec<BareJid> {
    let current = node.owners().filter_map(|owner| BareJid::parse(owner).ok());
    let unchanged = current.filter(|owner| !people.contains_key(owner));
    let named = people.iter().filter(|(_, affiliation)| **affiliation == Some(NodeAffiliation::Owner));
    unchanged.chain(named.map(|(owner, _)| owner.clone())).collect()
}

fn parse_addresses(addresses: &[String]) -> Result<BTreeSet<Jid>, PubSubError> {
    addresses.iter().map(|jid| Jid::parse(jid).map_err(|_| PubSubError::InvalidJid)).collect()
}

/// The order in which a full node can replace its people.
fn removals_first(
    people: &BTreeMap<BareJid, Option<NodeAffiliation>>,
) -> impl Iterator<Item = (&BareJid, Option<NodeAffiliation>)> {
    let removed = people.iter().filter(|(_, affiliation)| affiliation.is_none());
    let affiliated = people.iter().filter(|(_, affiliation)| affiliation.is_some());
    removed.chain(affiliated).map(|(who, affiliation)| (who, *affiliation))
}
