//! The last items of nodes, for a client that has come online (XEP-0163 4.3.4).
//!
//! The client's own [`User`] knows which nodes the client is interested in. It sends one request to each contact, and
//! to the account itself, which clients do not see. Each of them answers with the notifications for the client.

use super::xep_0115_interests::Interests;
use super::{query_all, read_all};
use crate::Responsible;
use crate::pubsub::model::event;
use crate::pubsub::model::item::{self, Item};
use crate::stanza::xep_0203_delay;
use crate::user::User;
use crate::user::feature::Asked;
use crate::user::iq::{Answer, Origin, Reply, Request};
use stentor_engine::{Effects, Now, Rows};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{BareJid, IqType, Jid, MessageType, Stanza, ns};

impl User {
    /// The interests of a client are known. If it has just become available, it gets the last items.
    pub(crate) fn interests_learnt(&mut self, index: usize, effects: &mut Effects) {
        let is_new = |resource: &mut crate::user::Resource| {
            resource.presence.is_some() && !std::mem::replace(&mut resource.has_last_items, true)
        };
        if self.resources.get_mut(index).is_some_and(is_new) {
            self.ask_for_last_items(index, None, effects);
        }
    }

    /// A contact has allowed the user to see its presence, and with it its nodes.
    pub(crate) fn sees_contact(&mut self, contact: &BareJid, effects: &mut Effects) {
        for index in 0..self.resources.len() {
            if self.resources.get(index).is_some_and(|resource| resource.presence.is_some()) {
                self.ask_for_last_items(index, Some(contact), effects);
            }
        }
    }

    /// Asks one contact, or all contacts and the account itself, for the last items that the client wants.
    fn ask_for_last_items(&mut self, index: usize, of: Option<&BareJid>, effects: &mut Effects) {
        let Some(interests) = self.interests(index, effects).filter(|interests| !interests.is_empty()) else {
            return;
        };
        let Some(resource) = self.resources.get(index) else { return };
        let request = request_for(resource.jid.clone().into(), &interests);
        let is_here =
            |contact: &&BareJid| matches!(self.hosts.responsible(&contact.to_jid()), Responsible::Entity(_));
        match of {
            Some(contact) => self.send_to([contact].into_iter().filter(is_here), &request, effects),
            None => {
                let all = self.roster.subscriptions().chain([&self.jid]);
                self.send_to(all.filter(is_here), &request, effects);
            }
        }
    }
}

/// The request of a client for the last items of the nodes in which it is interested.
fn request_for(client: Jid, interests: &Interests) -> Stanza {
    let ask = ElementBuilder::new("last-items", ns::LAST_ITEMS);
    let ask = interests.iter().fold(ask, |ask, node| ask.open("node", ns::LAST_ITEMS).text(node).close());
    let mut request = Stanza::iq(IqType::Get, "last-items");
    request.push(&ask.build());
    request.set_from(Some(client));
    request
}

/// Answers with the last items of these nodes, for a client that has come online.
pub(crate) fn last_items(user: &User, request: &Request<'_>) -> Answer {
    if user.pep.usage.nodes == 0 || !user.sees_presence(request.from) {
        return Ok(Reply::Itself);
    }
    let next = |user: &mut User, request: &Request<'_>, rows: Vec<Rows>, _: &mut Effects| {
        let wanted: Vec<String> = request.payload.children().map(|node| node.text()).collect();
        let mut nodes = read_all(rows.into_iter().next());
        nodes.retain(|(name, node)| {
            wanted.iter().any(|wanted| **wanted == **name)
                && node.count > 0
                && node.config.sends_last_on_presence()
                && user.admits(node, request.from).is_ok()
        });
        let last = |(name, node): &(Box<str>, crate::pubsub::model::Node)| match &node.last {
            Some(last) => item::query(name, last),
            None => item::query_all(name, node.count),
        };
        let queries = nodes.iter().map(last).collect();
        let next = move |user: &mut User, request: &Request<'_>, rows: Vec<Rows>, effects: &mut Effects| {
            for ((name, node), rows) in nodes.into_iter().zip(rows) {
                let found = match node.last {
                    Some(last) => item::read(Some(&rows)).map(|item| (last, item)),
                    None => item::read_all(&name, Some(rows)).pop(),
                };
                if let Some((id, item)) = found {
                    let item_if_sent = Some(&item).filter(|_| node.config.sends_payloads());
                    let event = event::published(&name, &id, item_if_sent);
                    user.send_copy(&user.of_last(&event, &item), request.from.clone(), effects);
                }
            }
            Ok(Reply::Itself)
        };
        Ok(Reply::Ask(queries, Box::new(next)))
    };
    Ok(Reply::Ask(vec![query_all(user.pep.usage)], Box::new(next)))
}

impl User {
    /// Sends the last items to a client of a contact on another server. That server cannot ask for them.
    pub(crate) fn offer_last_items(
        &mut self,
        now: Now,
        client: &Jid,
        interests: &Interests,
        effects: &mut Effects,
    ) {
        if !interests.is_empty() {
            let mut request = request_for(client.clone(), interests);
            request.set_to(Some(self.jid.to_jid()));
            self.ask(now, Origin::Server, Asked::Account, &request, effects);
        }
    }

    /// The notification with the last item of a node, without `to`.
    pub(super) fn of_last(&self, event: &stentor_xml::Element, item: &Item) -> Stanza {
        let mut stanza = Stanza::message(MessageType::Headline);
        stanza.set_from(Some(self.jid.to_jid()));
        stanza.set_id(Some(&format!("{:x}-{:x}", item.at, item.position)));
        stanza.push(event);
        xep_0203_delay::stamp(&mut stanza, self.jid.as_str(), item.at);
        stanza
    }
}
