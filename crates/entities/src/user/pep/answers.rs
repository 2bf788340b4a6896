//! Which answers of publish-subscribe nodes have reached the account's clients.
//!
//! If a connection breaks before the answer comes, a program sends its publication again. The node recognises that by
//! the id and the content of the request. But a device that connects for each reading may use the same id each time, and
//! two readings can be equal. So the account tells the node since when answers can be missing. An equal publication from
//! before that time was answered, and the next one is new.

use crate::user::User;
use crate::user::received::{Received, Step};
use crate::user::sessions::Resource;
use serde::{Deserialize, Serialize};
use stentor_engine::{Effects, Now};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{IqType, Jid, Stanza, ns};

/// The milliseconds for which a node remembers a publication.
pub(crate) const REMEMBERED: u64 = 120_000;
/// Clients whose requests are counted. With more, the first is forgotten, and its repeated publications are new ones.
const CLIENTS_MAX: usize = 64;

/// See the module.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Answers {
    /// When a client had all its answers at the end of its connection, in milliseconds since 1970 UTC.
    all_at: u64,
    #[serde(skip)]
    clients: Vec<Client>,
}

/// A client that has sent requests to nodes.
#[derive(Debug)]
struct Client {
    resource: Box<str>,
    /// When the resource was bound. A later client may have the same resource.
    since: u64,
    /// Its requests without an answer.
    open: u32,
    /// True if it has closed its stream, and did not wait for these answers.
    is_gone: bool,
}

impl Client {
    fn is(&self, resource: &Resource) -> bool {
        !self.is_gone && self.since == resource.since && *self.resource == *resource.name()
    }
}

impl User {
    /// Counts a request to a node, and tells the node since when answers can be missing.
    pub(crate) fn asks_node(&mut self, now: Now, index: usize, stanza: &mut Stanza) {
        if !stanza.to().is_some_and(|to| self.hosts.has_nodes(to.domain())) {
            return;
        }
        let Some(resource) = self.resources.get(index) else { return };
        let answers = self.pep.followed.answers.get_or_insert_default();
        if let Some(client) = answers.clients.iter_mut().find(|client| client.is(resource)) {
            client.open = client.open.saturating_add(1);
        } else {
            let resources = &self.resources;
            let is_here = |client: &Client| resources.iter().any(|resource| client.is(resource));
            answers.clients.retain(|client| client.is_gone || is_here(client));
            if answers.clients.len() >= CLIENTS_MAX {
                answers.clients.remove(0);
            }
            let (name, since) = (resource.name().into(), resource.since);
            answers.clients.push(Client { resource: name, since, open: 1, is_gone: false });
        }
        let ago = now.unix.saturating_sub(answers.all_at);
        if stanza.iq_type() == IqType::Set && ago < REMEMBERED {
            let answered = ElementBuilder::new("answered", ns::STENTOR_NODES);
            stanza.push(&answered.attr("ago", ago.to_string()).build());
        }
    }

    /// Counts the answer to such a request.
    pub(crate) fn count_node_answer(&mut self, received: Received<'_>, _: &mut Effects) -> Step {
        if matches!(received.stanza.iq_type(), IqType::Result | IqType::Error) {
            self.node_answered(received.now, received.stanza);
        }
        Step::Continue
    }

    fn node_answered(&mut self, now: Now, stanza: &Stanza) {
        let Some(answers) = &mut self.pep.followed.answers else { return };
        let name = stanza.to().and_then(Jid::resource).unwrap_or_default();
        let is_it = |client: &Client| *client.resource == *name && client.open > 0;
        let Some(at) = answers.clients.iter().position(is_it) else { return };
        if !stanza.from().is_some_and(|from| self.hosts.has_nodes(from.domain())) {
            return;
        }
        let Some(client) = answers.clients.get_mut(at) else { return };
        client.open -= 1;
        if client.is_gone && client.open == 0 {
            answers.all_at = now.unix;
            answers.clients.remove(at);
        }
    }

    /// The connection of a client has ended. With `is_closed`, the client has closed its stream, and needs no more
    /// answers. If it only lost the connection, it may still have acknowledged all of them.
    pub(crate) fn stops_asking(&mut self, now: Now, index: usize, is_closed: bool) {
        let (Some(answers), Some(resource)) = (&mut self.pep.followed.answers, self.resources.get(index))
        else {
            return;
        };
        let Some(at) = answers.clients.iter().position(|client| client.is(resource)) else { return };
        let Some(client) = answers.clients.get_mut(at) else { return };
        let has_acknowledged = || resource.management.as_ref().is_some_and(|it| it.queue.is_empty());
        if is_closed || client.open == 0 && has_acknowledged() {
            answers.all_at = now.unix;
        }
        if is_closed {
            client.is_gone = true;
            if client.open == 0 {
                answers.clients.remove(at);
            }
        }
    }

    /// Stores the time for the next user, if a node may still need it.
    pub(crate) fn record_answers(&mut self, now: Now, effects: &mut Effects) {
        let answers = self.pep.followed.answers.as_ref();
        if answers.is_some_and(|answers| now.unix < answers.all_at.saturating_add(REMEMBERED)) {
            self.put_followed(effects);
        }
    }
}
