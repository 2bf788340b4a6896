//! XEP-0115 Entity Capabilities, version 1.6.0, of contacts on other servers: the nodes in which each of their clients
//! is interested. Their servers pass on every notification, so the account itself sends only those that a client wants
//! (XEP-0163 4.3.2). For contacts on this server, `notify.rs` has the rules.
//!
//! From the moment at which an account asks its contacts for presence, until its own last client is unavailable, it
//! knows all clients of a contact. At other times it knows only those whose presence has arrived since it was loaded.
//! That is enough to send each new client the last items (XEP-0163 4.3.4).

use super::xep_0115_interests::{caps_hash, parse_interests, wants};
use super::{PepListener, PepView};
use crate::user::bare_presence;
use std::collections::{BTreeMap, VecDeque};
use stentor_engine::Now;
use stentor_entity_core::hosts::NotifyInterests;
use stentor_xml::ElementBuilder;
use stentor_xmpp::{BareJid, IqType, Jid, PresenceType, Stanza, ns};

/// Contacts whose clients are remembered, and clients of each. A contact beyond either limit gets all notifications.
const CONTACTS_MAX: usize = 2_000;
const CLIENTS_MAX: usize = 20;
/// Bytes of a hash and the name of its program. A client with more is not asked, and gets all notifications.
const HASH_BYTES_MAX: usize = 512;
/// Requests in flight. Other clients wait for their turn, and often need no request then, because another client with
/// the same hash has responded.
const PENDING_REQUESTS_MAX: usize = 16;
/// Milliseconds after which a request times out and makes room for another. A later response has no effect.
const RESPONSE_TIMEOUT: u64 = 60_000;
/// Milliseconds within which a contact's server sends the presence of all its clients, after that of the first.
const SUSPECT_TIMEOUT: u64 = 30_000;

/// The clients of contacts on other servers.
#[derive(Debug, Default)]
pub(super) struct ContactClients {
    contacts: BTreeMap<BareJid, Vec<ContactClient>>,
    /// True if the contacts were asked for presence. Otherwise notifications cannot go by client, because the unknown
    /// clients would get nothing.
    is_complete: bool,
    requests: Vec<ContactCapsRequest>,
    /// The number of the last request.
    last: u64,
    /// Contacts that have responded after their server was lost, and when their suspect clients count as gone, on the
    /// monotonic clock.
    suspect_deadlines: VecDeque<(u64, BareJid)>,
}

#[derive(Debug)]
struct ContactClient {
    jid: Jid,
    /// The software and the hash in its presence, as the request names them: `NODE#HASH`.
    name: Box<str>,
    /// True if the hash is SHA-1, so that a response can be checked against it.
    is_verifiable: bool,
    is_requested: bool,
    /// `None` if they are not known, or not yet.
    interests: Option<NotifyInterests>,
    /// True if it gets the last items of nodes once its interests are known.
    is_new: bool,
    /// The nodes whose last items it has got under an earlier hash.
    served: NotifyInterests,
    /// True if its server was lost, and has not sent its presence since.
    is_suspect: bool,
}

/// A pending request to a client.
#[derive(Debug)]
struct ContactCapsRequest {
    id: Box<str>,
    client: Jid,
    /// When it was sent, on the monotonic clock.
    at: u64,
}

impl PepListener {
    /// The contacts are about to be asked for their presence. All their clients are known from now on.
    pub(crate) fn watch_contacts(&mut self) {
        if !self.contact_clients.is_complete {
            self.contact_clients.start_over(true);
        }
    }

    /// The user's last client is unavailable, so the contacts' servers may stop sending presence.
    pub(crate) fn forget_contacts(&mut self) {
        self.contact_clients.start_over(false);
    }

    /// The server of these contacts was lost. Their clients may have gone without a notice.
    pub(crate) fn mark_contacts_suspect(&mut self, domain: &str) {
        let contacts = self.contact_clients.contacts.iter_mut();
        let of_domain = contacts.filter(|(contact, _)| contact.domain() == domain);
        for client in of_domain.flat_map(|(_, clients)| clients) {
            client.is_suspect = true;
        }
    }

    /// The known clients of all contacts.
    pub(super) fn known_clients(&self) -> impl Iterator<Item = &Jid> {
        self.contact_clients.contacts.values().flatten().map(|client| &client.jid)
    }

    /// Takes the result of [`Self::known_clients`] from before a restart. The contacts are about to be asked again.
    pub(super) fn restore_contact_clients(&mut self, clients: &[Jid]) {
        self.watch_contacts();
        for jid in clients {
            self.contact_clients.forget(jid);
            self.contact_clients.contacts.entry(jid.to_bare()).or_default().push(ContactClient {
                jid: jid.clone(),
                name: Box::default(),
                is_verifiable: false,
                // There is no hash to ask for until its presence arrives.
                is_requested: true,
                interests: None,
                is_new: false,
                served: NotifyInterests::default(),
                is_suspect: true,
            });
        }
    }
}

impl ContactClients {
    /// Forgets all clients, except those that are being asked for their interests. They may wait for last items.
    fn start_over(&mut self, is_complete: bool) {
        self.is_complete = is_complete;
        self.suspect_deadlines.clear();
        self.contacts.retain(|_, clients| {
            clients.retain(|client| self.requests.iter().any(|request| request.client == client.jid));
            !clients.is_empty()
        });
    }

    /// The clients of a contact that get notifications of a node. `None` if the contact's clients are not known. Then
    /// one notification goes to the contact's bare JID (XEP-0163 4.3.2, 2).
    ///
    /// A client whose interests are not known gets the notification too. 4.3.2 demands nothing for this case. Most
    /// clients respond within a moment, and would otherwise miss the events in between.
    pub(super) fn interested(&self, contact: &BareJid, node: &str) -> Option<Vec<Jid>> {
        if !self.is_complete {
            return None;
        }
        let clients = self.contacts.get(contact).filter(|clients| clients.len() < CLIENTS_MAX)?;
        let is_wanted =
            move |client: &&ContactClient| client.interests.as_ref().is_none_or(|all| wants(all, node));
        Some(clients.iter().filter(is_wanted).map(|client| client.jid.clone()).collect())
    }

    fn find(&mut self, jid: &Jid) -> Option<&mut ContactClient> {
        self.contacts.get_mut(&jid.to_bare())?.iter_mut().find(|client| client.jid == *jid)
    }

    /// The clients of a contact that `predicate` selects.
    fn matching(&self, contact: &BareJid, predicate: impl Fn(&ContactClient) -> bool) -> Vec<Jid> {
        let clients = self.contacts.get(contact);
        let selected = clients.into_iter().flatten().filter(|client| predicate(client));
        selected.map(|client| client.jid.clone()).collect()
    }

    /// Remembers the hash in a client's presence. Returns false if there is nothing to find out.
    fn record_presence(&mut self, from: &Jid, presence: &Stanza) -> bool {
        let caps = presence.child("c", ns::CAPS);
        let attribute = |name| caps.as_ref().and_then(|caps| caps.attribute(name));
        let name = attribute("node").zip(attribute("ver")).map(|(node, hash)| format!("{node}#{hash}"));
        // A client without capabilities has asked for no notifications.
        let interests = name.is_none().then(NotifyInterests::default);
        let mut name = name.unwrap_or_default();
        let is_requested = name.len() > HASH_BYTES_MAX;
        name.truncate(name.floor_char_boundary(HASH_BYTES_MAX));
        let is_verifiable = attribute("hash") == Some("sha-1");
        let is_suspect = false;
        // The response to a probe is sent to the client that sent the probe. This is no initial presence (4.3.3, 2).
        let mut is_new = presence.to().is_none_or(Jid::is_bare);
        let mut served = NotifyInterests::default();
        match self.find(from) {
            // It has missed the notifications of the outage, and may have logged in again meanwhile.
            Some(known) if known.is_suspect => is_new = true,
            Some(known) if *known.name == *name => return false,
            // It gets the last items of the nodes that it adds.
            Some(known) => {
                is_new = known.is_new || known.interests.is_some();
                served = match &known.interests {
                    Some(interests) if !known.is_new => interests.clone(),
                    _ => known.served.clone(),
                };
            }
            None => {}
        }
        self.forget(from);
        let contact = from.to_bare();
        if self.contacts.len() >= CONTACTS_MAX && !self.contacts.contains_key(&contact) {
            return false;
        }
        let clients = self.contacts.entry(contact).or_default();
        if clients.len() < CLIENTS_MAX {
            let jid = from.clone();
            let name = name.into();
            clients.push(ContactClient {
                jid,
                name,
                is_verifiable,
                is_requested,
                interests,
                is_new,
                served,
                is_suspect,
            });
        }
        true
    }

    /// Forgets a client that is unavailable or has changed. A bare JID stands for all clients of the contact.
    fn forget(&mut self, from: &Jid) {
        self.requests.retain(|request| request.client != *from);
        let contact = from.to_bare();
        if let Some(clients) = self.contacts.get_mut(&contact) {
            clients.retain(|client| client.jid != *from && !from.is_bare());
            if clients.is_empty() {
                self.contacts.remove(&contact);
            }
        }
    }

    /// Sets a deadline for a contact's suspect clients, if it has any and no deadline yet. Returns whether it set one.
    fn set_suspect_deadline(&mut self, now: Now, contact: &BareJid) -> bool {
        let clients = self.contacts.get(contact);
        let is_due = clients.is_some_and(|clients| clients.iter().any(|client| client.is_suspect))
            && !self.suspect_deadlines.iter().any(|(_, other)| other == contact);
        if is_due {
            self.suspect_deadlines.push_back((now.monotonic + SUSPECT_TIMEOUT, contact.clone()));
        }
        is_due
    }

    /// Clients whose interests are not known.
    fn unknown(&self) -> Vec<Jid> {
        let clients = self.contacts.values().flatten();
        clients.filter(|client| client.interests.is_none()).map(|client| client.jid.clone()).collect()
    }
}

impl PepView<'_> {
    /// Handles presence of a contact. If it is on another server, the account finds out what the client wants.
    pub(crate) fn on_contact_presence(&mut self, presence: &Stanza) {
        let now = self.now;
        if !self.contact_clients.is_complete && self.usage.nodes == 0 {
            return;
        }
        let Some(from) = presence.from() else { return };
        if presence.presence_type() == PresenceType::Unavailable {
            if from.is_bare() {
                // Many clients do not know that this stands for all clients of the contact.
                let gone = self.contact_clients.matching(&from.to_bare(), |_| true);
                for client in gone {
                    self.on_contact_client_lost(client);
                }
            }
            self.contact_clients.forget(from);
            return;
        }
        if self.contact_clients.set_suspect_deadline(now, &from.to_bare()) {
            self.out.ensure_timer(SUSPECT_TIMEOUT, super::SUSPECT_CLIENTS_TIMER);
        }
        let is_seen = self.roster().get(&from.to_bare()).is_some_and(|item| item.subscription.state.is_to());
        let is_available = presence.presence_type() == PresenceType::Available;
        if is_available
            && is_seen
            && self.hosts().is_remote(from)
            && self.contact_clients.record_presence(from, presence)
        {
            self.discover_contact_interests(from);
        }
    }

    /// Removes the clients of contacts whose server was lost and has not sent their presence again.
    pub(super) fn expire_suspect_clients(&mut self) {
        let now = self.now;
        let is_due = |(at, _): &mut (u64, BareJid)| *at <= now.monotonic;
        while let Some((_, contact)) = self.contact_clients.suspect_deadlines.pop_front_if(is_due) {
            for client in self.contact_clients.matching(&contact, |client| client.is_suspect) {
                self.on_contact_client_lost(client);
            }
        }
        if let Some(next) = self.contact_clients.suspect_deadlines.front().map(|(at, _)| *at) {
            self.out.ensure_timer(next - now.monotonic, super::SUSPECT_CLIENTS_TIMER);
        }
    }

    /// Notifies the account's clients, as the contact's server would have done.
    fn on_contact_client_lost(&mut self, client: Jid) {
        self.contact_clients.forget(&client);
        self.receive_presence(&bare_presence(PresenceType::Unavailable, client).with_to(self.jid()));
    }

    /// Discovers the interests of a contact's client: from other clients with the same hash, or by a request.
    fn discover_contact_interests(&mut self, jid: &Jid) {
        let now = self.now;
        if !self.sees_presence(jid) {
            // It gets no notifications. A request would reveal that this account is online.
            return;
        }
        let requests = &mut self.contact_clients.requests;
        requests.retain(|request| request.at + RESPONSE_TIMEOUT > now.monotonic);
        let has_room = requests.len() < PENDING_REQUESTS_MAX;
        let unknown = self
            .contact_clients
            .find(jid)
            .filter(|client| client.interests.is_none() && client.is_verifiable);
        let hash = unknown.map(|client| client.name.rsplit_once('#').map_or("", |(_, hash)| hash).to_owned());
        let known = hash.and_then(|hash| self.hosts().caps_cache.get(&hash));
        let Some(client) = self.contact_clients.find(jid) else { return };
        client.interests = client.interests.take().or(known);
        if let Some(interests) = client.interests.clone() {
            if std::mem::take(&mut client.is_new) {
                let served = std::mem::take(&mut client.served);
                let added: Vec<&str> =
                    interests.iter().map(AsRef::as_ref).filter(|node| !wants(&served, node)).collect();
                self.send_last_items(jid, &added);
            }
        } else if has_room && !std::mem::replace(&mut client.is_requested, true) {
            let query = ElementBuilder::new("query", ns::DISCO_INFO).attr("node", &client.name).build();
            self.contact_clients.last += 1;
            let id = format!("capabilities-{}", self.contact_clients.last);
            let request = Stanza::iq(IqType::Get, &id).with(&query).with_from(self.jid());
            let id = id.into();
            let client = jid.clone();
            self.contact_clients.requests.push(ContactCapsRequest { id, client, at: now.monotonic });
            self.send_copy(&request, jid.clone());
        }
    }

    /// Handles a contact's response to a capabilities request. Other responses are ignored. After an error, for example
    /// because the other server cannot be reached, the client's interests stay unknown.
    pub(crate) fn on_contact_caps_response(&mut self, response: &Stanza) {
        let requests = &mut self.contact_clients.requests;
        let is_matching = |request: &ContactCapsRequest| {
            response.id() == Some(&*request.id) && response.from() == Some(&request.client)
        };
        let Some(at) = requests.iter().position(is_matching) else { return };
        let jid = requests.swap_remove(at).client;
        let is_result = response.iq_type() == IqType::Result;
        let info = if is_result { response.child("query", ns::DISCO_INFO) } else { None };
        // A client with too many interests gets all notifications.
        if let (Some(info), Some(client)) = (info, self.contact_clients.find(&jid))
            && let (interests, true) = parse_interests(&info)
        {
            client.interests = Some(interests.clone());
            if let Some(hash) = caps_hash(&info)
                .filter(|hash| client.is_verifiable && client.name.ends_with(&format!("#{hash}")))
            {
                self.hosts().caps_cache.put(&hash, interests);
            }
        }
        for jid in [jid].into_iter().chain(self.contact_clients.unknown()) {
            self.discover_contact_interests(&jid);
        }
    }

    /// A contact on another server was allowed to see the account's presence. Its clients get the last items, too
    /// (XEP-0163 4.3.4).
    pub(crate) fn send_last_to_contact(&mut self, contact: &BareJid) {
        let Some(clients) = self.contact_clients.contacts.get_mut(contact) else { return };
        for client in clients.iter_mut() {
            client.is_new = true;
            client.served = NotifyInterests::default();
        }
        for jid in clients.iter().map(|client| client.jid.clone()).collect::<Vec<_>>() {
            self.discover_contact_interests(&jid);
        }
    }
}
