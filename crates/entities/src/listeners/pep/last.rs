//! The last items of nodes, for a client that has come online (XEP-0163 4.3.4), or has new interests.
//!
//! The client's own [`User`] knows which nodes the client is interested in. It sends one request to each contact, and
//! to the account itself, which clients do not see. Each of them answers with the notifications for the client.

use super::{Nodes, query, query_all, read, read_all};
use crate::Responsible;
use crate::protocol::{Internal, nodes::LastItems};
use crate::pubsub::model::item::{self, Item};
use crate::pubsub::model::{NAME_MAX, Node, event};
use crate::stanza::xep_0203_delay;
use crate::user::{Answer, Asked, Origin, Reply, Request, ask};
use stentor_engine::Rows;
use stentor_xmpp::{BareJid, IqType, Jid, MessageType, Stanza};

/// If an account has more nodes than this, only those that a client wants are read.
const READ_ALL_MAX: u32 = 32;

impl Nodes<'_> {
    /// Asks all contacts, and the account itself, for the last items of these nodes. `had` names the accounts and nodes
    /// whose last items the client has already.
    pub(super) fn ask_all_for_last_items(
        &mut self,
        index: usize,
        nodes: &[&str],
        had: &[(BareJid, Box<str>)],
    ) {
        let has_some = |contact: &BareJid| had.iter().any(|(other, _)| other == contact);
        let all = self.roster().subscriptions().chain([self.jid()]).cloned();
        let (partly, wholly): (Vec<_>, Vec<_>) = all.partition(has_some);
        self.ask_for_last_items(index, wholly, nodes);
        for account in partly {
            let is_missing =
                |node: &&str| !had.iter().any(|(other, had)| *other == account && **had == **node);
            let missing: Vec<&str> = nodes.iter().copied().filter(is_missing).collect();
            self.ask_for_last_items(index, vec![account], &missing);
        }
    }

    /// A contact has allowed the user to see its presence, and with it its nodes.
    pub(crate) fn sees_contact(&mut self, contact: &BareJid) {
        for index in 0..self.clients().len() {
            if self.clients().get(index).is_some_and(|resource| resource.presence.is_some())
                && let Some(interests) = self.interests(index)
            {
                let nodes: Vec<&str> = interests.iter().map(AsRef::as_ref).collect();
                self.ask_for_last_items(index, vec![contact.clone()], &nodes);
            }
        }
    }

    /// Asks these accounts for the last items of these nodes.
    fn ask_for_last_items(&mut self, index: usize, of: Vec<BareJid>, nodes: &[&str]) {
        let Some(resource) = self.clients().get(index).filter(|_| !nodes.is_empty()) else { return };
        let request = request_for(resource.jid.clone().into(), nodes);
        for contact in of.iter().map(BareJid::to_jid) {
            if matches!(self.hosts().responsible(&contact), Responsible::Entity(_)) {
                self.send_copy(&request, contact);
            }
        }
    }
}

/// The request of a client for the last items of the nodes in which it is interested.
fn request_for(client: Jid, nodes: &[&str]) -> Stanza {
    let wanted = LastItems { nodes: nodes.iter().map(|&node| node.into()).collect() };
    Stanza::iq(IqType::Get, "last-items").with_from(client).with(&wanted.to_element())
}

/// Answers with the last items of these nodes, for a client that has come online.
pub(crate) fn last_items(account: &mut Nodes<'_>, request: &Request<'_>) -> Answer {
    if account.usage.nodes == 0 || !account.sees_presence(request.from) {
        return Ok(Reply::Itself);
    }
    account.tend_nodes();
    let LastItems { nodes: mut wanted } = request.decode()?;
    wanted.retain(|name| name.len() <= NAME_MAX);
    let reads_all = account.usage.nodes <= READ_ALL_MAX;
    let each = wanted.iter().map(|name| query(name));
    let queries = if reads_all { vec![query_all(account.usage)] } else { each.collect() };
    let next = move |account: &mut Nodes<'_>, request: &Request<'_>, rows: Vec<Rows>| {
        let mut nodes = match reads_all {
            true => read_all(rows.into_iter().next()),
            false => {
                let answers = wanted.iter().zip(&rows);
                answers.filter_map(|(name, rows)| Some((name.clone(), read(Some(rows))?))).collect()
            }
        };
        nodes.retain(|(name, node)| {
            wanted.contains(name)
                && node.count > 0
                && node.config.sends_last_on_presence()
                && account.admits(node, request.from).is_ok()
        });
        let last = |(name, node): &(Box<str>, Node)| match &node.last {
            Some(last) => item::query(name, last),
            None => item::query_all(name, node.count),
        };
        let queries = nodes.iter().map(last).collect();
        let next = move |account: &mut Nodes<'_>, request: &Request<'_>, rows: Vec<Rows>| {
            for ((name, node), rows) in nodes.into_iter().zip(rows) {
                let found = match node.last.clone() {
                    Some(last) => item::read(Some(&rows)).map(|item| (last, item)),
                    None => item::read_all(&name, Some(rows)).pop(),
                };
                if let Some((id, item)) =
                    found.filter(|(_, item)| !node.config.has_expired(item, request.now.unix))
                {
                    let last = account.of_last(&name, &node, &id, &item);
                    account.send_copy(&last, request.from.clone());
                }
            }
            Ok(Reply::Itself)
        };
        ask(queries, next)
    };
    ask(queries, next)
}

impl Nodes<'_> {
    /// Sends the last items to a client of a contact on another server. That server cannot ask for them.
    pub(crate) fn offer_last_items(&mut self, client: &Jid, nodes: &[&str]) {
        if !nodes.is_empty() {
            let request = request_for(client.clone(), nodes).with_to(self.jid());
            self.serve(Origin::Server, Asked::Account, &request);
        }
    }

    /// The notification with the last item of a node, without `to`.
    pub(super) fn of_last(&self, name: &str, node: &Node, id: &str, item: &Item) -> Stanza {
        let mut stanza = Stanza::message(MessageType::Headline).with_from(self.jid());
        stanza.set_id(Some(&format!("{:x}-{:x}", item.at, item.position)));
        stanza.push(&event::published(name, id, item, &node.config, self.jid().as_str()));
        xep_0203_delay::stamp(&mut stanza, self.jid().as_str(), item.at);
        stanza
    }
}
