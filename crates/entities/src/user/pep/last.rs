//! The last items of nodes, for a client that has come online (XEP-0163 4.3.4), or has new interests.
//!
//! The client's own [`User`] knows which nodes the client is interested in. It sends one request to each contact, and
//! to the account itself, which clients do not see. Each of them answers with the notifications for the client.

use super::{query, query_all, read, read_all};
use crate::Responsible;
use crate::protocol::{Internal, nodes::LastItems};
use crate::pubsub::model::item::{self, Item};
use crate::pubsub::model::{NAME_MAX, Node, event};
use crate::stanza::xep_0203_delay;
use crate::user::User;
use crate::user::feature::Asked;
use crate::user::iq::{Answer, Origin, Reply, Request};
use stentor_engine::{Effects, Now, Rows};
use stentor_xmpp::{BareJid, IqType, Jid, MessageType, Stanza};

/// If an account has more nodes than this, only those that a client wants are read.
const READ_ALL_MAX: u32 = 32;

impl User {
    /// Asks all contacts, and the account itself, for the last items of these nodes. `had` names the accounts and nodes
    /// whose last items the client has already.
    pub(super) fn ask_all_for_last_items(
        &self,
        index: usize,
        nodes: &[&str],
        had: &[(BareJid, Box<str>)],
        effects: &mut Effects,
    ) {
        let has_some = |account: &&BareJid| had.iter().any(|(other, _)| other == *account);
        let all = self.roster.subscriptions().chain([&self.jid]);
        let (partly, wholly): (Vec<_>, Vec<_>) = all.partition(has_some);
        self.ask_for_last_items(index, wholly, nodes, effects);
        for account in partly {
            let is_missing =
                |node: &&str| !had.iter().any(|(other, had)| other == account && **had == **node);
            let missing: Vec<&str> = nodes.iter().copied().filter(is_missing).collect();
            self.ask_for_last_items(index, vec![account], &missing, effects);
        }
    }

    /// A contact has allowed the user to see its presence, and with it its nodes.
    pub(crate) fn sees_contact(&mut self, contact: &BareJid, effects: &mut Effects) {
        for index in 0..self.resources.len() {
            if self.resources.get(index).is_some_and(|resource| resource.presence.is_some())
                && let Some(interests) = self.interests(index, effects)
            {
                let nodes: Vec<&str> = interests.iter().map(AsRef::as_ref).collect();
                self.ask_for_last_items(index, vec![contact], &nodes, effects);
            }
        }
    }

    /// Asks these accounts for the last items of these nodes.
    fn ask_for_last_items(&self, index: usize, of: Vec<&BareJid>, nodes: &[&str], effects: &mut Effects) {
        let Some(resource) = self.resources.get(index).filter(|_| !nodes.is_empty()) else { return };
        let request = request_for(resource.jid.clone().into(), nodes);
        let is_here =
            |contact: &&BareJid| matches!(self.hosts.responsible(&contact.to_jid()), Responsible::Entity(_));
        self.send_to(of.into_iter().filter(is_here), &request, effects);
    }
}

/// The request of a client for the last items of the nodes in which it is interested.
fn request_for(client: Jid, nodes: &[&str]) -> Stanza {
    let mut request = Stanza::iq(IqType::Get, "last-items");
    request.push(&LastItems { nodes: nodes.iter().map(|&node| node.into()).collect() }.to_element());
    request.set_from(Some(client));
    request
}

/// Answers with the last items of these nodes, for a client that has come online.
pub(crate) fn last_items(user: &mut User, request: &Request<'_>, effects: &mut Effects) -> Answer {
    if user.pep.usage.nodes == 0 || !user.sees_presence(request.from) {
        return Ok(Reply::Itself);
    }
    user.tend_nodes(request.now, effects);
    let LastItems { nodes: mut wanted } = request.decode()?;
    wanted.retain(|name| name.len() <= NAME_MAX);
    let reads_all = user.pep.usage.nodes <= READ_ALL_MAX;
    let queries = if reads_all {
        vec![query_all(user.pep.usage)]
    } else {
        wanted.iter().map(|name| query(name)).collect()
    };
    let next = move |user: &mut User, request: &Request<'_>, rows: Vec<Rows>, _: &mut Effects| {
        let mut nodes = match reads_all {
            true => read_all(rows.into_iter().next()),
            false => wanted
                .iter()
                .zip(&rows)
                .filter_map(|(name, rows)| Some((name.clone(), read(Some(rows))?)))
                .collect(),
        };
        nodes.retain(|(name, node)| {
            wanted.contains(name)
                && node.count > 0
                && node.config.sends_last_on_presence()
                && user.admits(node, request.from).is_ok()
        });
        let last = |(name, node): &(Box<str>, Node)| match &node.last {
            Some(last) => item::query(name, last),
            None => item::query_all(name, node.count),
        };
        let queries = nodes.iter().map(last).collect();
        let next = move |user: &mut User, request: &Request<'_>, rows: Vec<Rows>, effects: &mut Effects| {
            for ((name, node), rows) in nodes.into_iter().zip(rows) {
                let found = match node.last.clone() {
                    Some(last) => item::read(Some(&rows)).map(|item| (last, item)),
                    None => item::read_all(&name, Some(rows)).pop(),
                };
                if let Some((id, item)) =
                    found.filter(|(_, item)| !node.config.has_expired(item, request.now.unix))
                {
                    user.send_copy(&user.of_last(&name, &node, &id, &item), request.from.clone(), effects);
                }
            }
            Ok(Reply::Itself)
        };
        Ok(Reply::Ask(queries, Box::new(next)))
    };
    Ok(Reply::Ask(queries, Box::new(next)))
}

impl User {
    /// Sends the last items to a client of a contact on another server. That server cannot ask for them.
    pub(crate) fn offer_last_items(&mut self, now: Now, client: &Jid, nodes: &[&str], effects: &mut Effects) {
        if !nodes.is_empty() {
            let mut request = request_for(client.clone(), nodes);
            request.set_to(Some(self.jid.to_jid()));
            self.ask(now, Origin::Server, Asked::Account, &request, effects);
        }
    }

    /// The notification with the last item of a node, without `to`.
    pub(super) fn of_last(&self, name: &str, node: &Node, id: &str, item: &Item) -> Stanza {
        let mut stanza = Stanza::message(MessageType::Headline);
        stanza.set_from(Some(self.jid.to_jid()));
        stanza.set_id(Some(&format!("{:x}-{:x}", item.at, item.position)));
        stanza.push(&event::published(name, id, item, &node.config, self.jid.as_str()));
        xep_0203_delay::stamp(&mut stanza, self.jid.as_str(), item.at);
        stanza
    }
}
