//! Personal nodes and nodes of the PubSub service.

use super::{Connection, Destination, Model, Place, Verdict, toggle};
use crate::actions::{AccessModel, Rule};
use crate::cast::{Node, Person, Token};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Debug)]
pub(super) struct NodeState {
    access: AccessModel,
    members: BTreeSet<Person>,
    outcasts: BTreeMap<Person, Verdict>,
    subscribers: BTreeMap<Person, Verdict>,
    pub items: Vec<Token>,
}

impl Model {
    /// Whether the node's access model and affiliations allow the person.
    fn has_node_access(&self, node: Node, person: Person) -> Verdict {
        let Some(state) = self.nodes.get(&node) else { return Verdict::No };
        let is_member = state.members.contains(&person);
        let by_model = match state.access {
            AccessModel::Open => Verdict::Yes,
            AccessModel::Presence => self.is_contact(node.owner, person) | (Verdict::Maybe & is_member),
            AccessModel::Whitelist => is_member.into(),
        };
        let is_outcast = state.outcasts.get(&person).copied().unwrap_or_default();
        (by_model & !is_outcast) | (person == node.owner)
    }

    pub(super) fn may_read_node(&self, node: Node, person: Person) -> Verdict {
        let host = node.owner.domain();
        let is_blocked = self.blocks(node.owner, person);
        let is_refused =
            self.is_closed(host) || self.is_banned_at(person, host) || (node.is_personal && is_blocked);
        let is_open =
            is_blocked || self.blocks(person, node.owner) || self.is_banned_at(node.owner, person.domain());
        self.has_node_access(node, person)
            & self.may_reach_node(node, person)
            & Verdict::open_if(is_open)
            & !is_refused
    }

    /// With `strangers = false`, a subscription is refused if its notifications would be. A service is nobody's contact.
    pub(super) fn may_subscribe_to_node(&self, node: Node, person: Person) -> Verdict {
        let is_stranger = person.is_local() && self.is_foreign(node.owner.domain(), person);
        let knows_owner = self.has_in_roster(person, node.owner) | self.has_sent_presence(person, node.owner);
        let is_exempt = knows_owner & node.is_personal;
        self.may_read_node(node, person) & (is_exempt | !is_stranger)
    }

    /// True if the node has this item, and the person may read it now.
    pub(crate) fn may_read_item(&self, node: Node, token: Token, person: Person) -> bool {
        self.may_read_node(node, person).is_possible() && self.has_item(node, token)
    }

    pub(super) fn has_item(&self, node: Node, token: Token) -> bool {
        self.nodes.get(&node).is_some_and(|state| state.items.contains(&token))
    }

    pub(super) fn configure_node(&mut self, node: Node, access: AccessModel) {
        let new = NodeState {
            access,
            members: BTreeSet::new(),
            outcasts: BTreeMap::new(),
            subscribers: BTreeMap::new(),
            items: Vec::new(),
        };
        self.nodes.entry(node).or_insert(new).access = access;
    }

    pub(crate) fn has_node(&self, node: Node) -> bool {
        self.nodes.contains_key(&node)
    }

    pub(super) fn affiliate_at_node(
        &mut self,
        node: Node,
        person: Person,
        is_member: bool,
        is_outcast: Verdict,
    ) {
        let state = self.nodes.get_mut(&node).unwrap();
        toggle(&mut state.members, person, is_member);
        state.outcasts.insert(person, is_outcast);
    }

    pub(super) fn subscribe_to_node(&mut self, person: Person, node: Node) {
        self.nodes.get_mut(&node).unwrap().subscribers.insert(person, Verdict::Yes);
    }

    /// A deleted account loses its nodes, and its rights at other nodes. It need not lose a ban.
    pub(super) fn remove_from_nodes(&mut self, person: Person) {
        self.nodes.retain(|node, _| node.owner != person);
        for state in self.nodes.values_mut() {
            state.members.remove(&person);
            state.subscribers.remove(&person);
            if let Some(is_outcast) = state.outcasts.get_mut(&person) {
                *is_outcast = *is_outcast & Verdict::Maybe;
            }
        }
    }

    pub(super) fn publish(&mut self, author: Person, node: Node, is_accepted: bool) {
        self.create_secret(Some(author), Place::Node(node), is_accepted);
        if !is_accepted {
            return;
        }
        self.nodes.get_mut(&node).unwrap().items.push(self.token);
        if !node.is_personal {
            self.expect(Destination::Webhook("item.published"));
        }
        for person in Person::ALL {
            let may_read = self.may_read_node(node, person);
            if may_read.is_possible() {
                self.current_secret().readers.insert(person);
            }
            let is_subscribed =
                self.nodes.get(&node).unwrap().subscribers.get(&person).copied().unwrap_or_default();
            let may_be_refused = self.has_rule(Rule::NoStrangers) || self.has_rule(Rule::BlockListed(author));
            if (may_read & is_subscribed & !may_be_refused).is_certain() {
                for device in self.online_devices(person) {
                    self.expect(Destination::Stream(device));
                }
            }
        }
    }

    /// A sleeping phone's stream can get a node's last item while the person may read it.
    pub(super) fn grant_last_items(&mut self) {
        let mut grants = Vec::new();
        for (node, state) in &self.nodes {
            for person in Person::LOCAL {
                if self.connection(person.phone()) == Connection::Asleep
                    && self.may_read_node(*node, person).is_possible()
                {
                    grants.extend(state.items.last().map(|item| (*item, person)));
                }
            }
        }
        for (item, person) in grants {
            self.secrets.get_mut(&item).unwrap().readers.insert(person);
        }
    }

    /// Who loses access also loses the subscription.
    pub(super) fn enforce_node_rules(&mut self) {
        let mut subscriptions = Vec::new();
        for (node, state) in &self.nodes {
            for (person, verdict) in &state.subscribers {
                let stays = self.may_read_node(*node, *person) | Verdict::Maybe;
                subscriptions.push((*node, *person, *verdict & stays));
            }
        }
        for (node, person, verdict) in subscriptions {
            self.nodes.get_mut(&node).unwrap().subscribers.insert(person, verdict);
        }
    }
}
