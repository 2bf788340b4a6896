//! XEP-0115 Entity Capabilities, version 1.6.0, of contacts on other servers: the nodes in which each of their clients
//! is interested. Their servers pass on every notification, so the account itself sends only those that a client wants
//! (XEP-0163 4.3.2). For contacts on this server, `notify.rs` has the rules.
//!
//! An account remembers these clients from the moment at which it asks its contacts for presence, until its own last
//! client is unavailable. In between it knows all clients of a contact.

use super::xep_0115_interests::{hash_of, interests_of, wants};
use super::{Nodes, Pep};
use crate::hosts::Interests;
use crate::user::bare_presence;
use std::collections::{BTreeMap, VecDeque};
use stentor_engine::{Key, Now};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{BareJid, IqType, Jid, PresenceType, Stanza, ns};

/// Contacts whose clients are remembered, and clients of each. A contact beyond either limit gets all notifications.
const CONTACTS_MAX: usize = 2_000;
const CLIENTS_MAX: usize = 20;
/// Bytes of a hash and the name of its program. A client with more is not asked, and gets all notifications.
const HASH_BYTES_MAX: usize = 512;
/// Questions without an answer. Other clients wait for their turn, and often need no question then, because another
/// client with the same hash has answered.
const QUESTIONS_MAX: usize = 16;
/// Milliseconds after which a question makes room for another. A later answer has no effect.
const ANSWER_WITHIN: u64 = 60_000;
/// Milliseconds in which a contact's server shows all its clients, after it has shown the first.
const DOUBTED_FOR: u64 = 30_000;

/// The clients of contacts on other servers.
#[derive(Debug, Default)]
pub(super) struct ContactClients {
    /// `None` if the contacts were not asked for presence. A part of a contact's clients would be no help: the others
    /// would get nothing.
    contacts: Option<BTreeMap<BareJid, Vec<Client>>>,
    questions: Vec<Question>,
    /// The number of the last question.
    last: u64,
    /// Contacts that have answered after their server was lost, and when their doubted clients count as gone, on the
    /// monotonic clock.
    answered: VecDeque<(u64, BareJid)>,
}

#[derive(Debug)]
struct Client {
    jid: Jid,
    /// The program and the hash in its presence, as the question names them: `NODE#HASH`.
    name: Box<str>,
    /// True if the hash is SHA-1, so that an answer can be checked against it.
    is_checkable: bool,
    is_asked: bool,
    /// `None` if they are not known, or not yet.
    interests: Option<Interests>,
    /// True if it gets the last items of nodes once its interests are known.
    is_new: bool,
    /// The nodes whose last items it has got under an earlier hash.
    served: Interests,
    /// True if its server was lost, and has not shown it since.
    is_doubted: bool,
}

/// An open question to a client.
#[derive(Debug)]
struct Question {
    id: Box<str>,
    client: Jid,
    /// When it was sent, on the monotonic clock.
    at: u64,
}

impl Pep {
    /// The contacts are about to be asked for their presence. Their clients are remembered from now on.
    pub(crate) fn watch_contacts(&mut self) {
        self.contact_clients.contacts.get_or_insert_default();
    }

    /// The user's last client is unavailable, so contacts send no more presence.
    pub(crate) fn forget_contacts(&mut self) {
        self.contact_clients = ContactClients::default();
    }

    /// The server of these contacts was lost. Their clients may have gone without a notice.
    pub(crate) fn doubt_contacts(&mut self, domain: &str) {
        let contacts = self.contact_clients.contacts.iter_mut().flatten();
        let of_domain = contacts.filter(|(contact, _)| contact.domain() == domain);
        of_domain.flat_map(|(_, clients)| clients).for_each(|client| client.is_doubted = true);
    }
}

impl ContactClients {
    /// The clients of a contact that get notifications of a node. `None` if the contact's clients are not known. Then
    /// one notification goes to the contact's bare JID (XEP-0163 4.3.2, 2).
    ///
    /// A client whose interests are not known gets the notification too. 4.3.2 demands nothing for this case. Most
    /// clients answer within a moment, and would otherwise miss what happens in it.
    pub(super) fn interested(&self, contact: &BareJid, node: &str) -> Option<Vec<Jid>> {
        let clients = self.contacts.as_ref()?.get(contact).filter(|clients| clients.len() < CLIENTS_MAX)?;
        let is_wanted = move |client: &&Client| client.interests.as_ref().is_none_or(|all| wants(all, node));
        Some(clients.iter().filter(is_wanted).map(|client| client.jid.clone()).collect())
    }

    fn find(&mut self, jid: &Jid) -> Option<&mut Client> {
        self.contacts.as_mut()?.get_mut(&jid.to_bare())?.iter_mut().find(|client| client.jid == *jid)
    }

    /// The clients of a contact that `is_meant` selects.
    fn of(&self, contact: &BareJid, is_meant: impl Fn(&Client) -> bool) -> Vec<Jid> {
        let clients = self.contacts.as_ref().and_then(|contacts| contacts.get(contact));
        let meant = clients.into_iter().flatten().filter(|client| is_meant(client));
        meant.map(|client| client.jid.clone()).collect()
    }

    /// Remembers the hash in a client's presence. Returns false if there is nothing to find out.
    fn note(&mut self, from: &Jid, presence: &Stanza) -> bool {
        let caps = presence.child("c", ns::CAPS);
        let attribute = |name| caps.as_ref().and_then(|caps| caps.attribute(name));
        let name = attribute("node").zip(attribute("ver")).map(|(node, hash)| format!("{node}#{hash}"));
        // A client without capabilities has asked for no notifications.
        let interests = name.is_none().then(Interests::default);
        let mut name = name.unwrap_or_default();
        let is_asked = name.len() > HASH_BYTES_MAX;
        name.truncate(name.floor_char_boundary(HASH_BYTES_MAX));
        let is_checkable = attribute("hash") == Some("sha-1");
        let is_doubted = false;
        // The answer to a probe goes to the client that sent the probe. This is no initial presence (4.3.3, 2).
        let mut is_new = presence.to().is_none_or(Jid::is_bare);
        let mut served = Interests::default();
        if let Some(known) = self.find(from) {
            known.is_doubted = false;
            if *known.name == *name {
                return false;
            }
            // It gets the last items of the nodes that it adds.
            is_new = known.is_new || known.interests.is_some();
            served =
                known.interests.clone().filter(|_| !known.is_new).unwrap_or_else(|| known.served.clone());
        }
        self.forget(from);
        let Some(contacts) = &mut self.contacts else { return false };
        let contact = from.to_bare();
        if contacts.len() >= CONTACTS_MAX && !contacts.contains_key(&contact) {
            return false;
        }
        let clients = contacts.entry(contact).or_default();
        if clients.len() < CLIENTS_MAX {
            let (jid, name) = (from.clone(), name.into());
            clients.push(Client { jid, name, is_checkable, is_asked, interests, is_new, served, is_doubted });
        }
        true
    }

    /// Forgets a client that is unavailable or has changed. A bare JID stands for all clients of the contact.
    fn forget(&mut self, from: &Jid) {
        self.questions.retain(|question| question.client != *from);
        let (Some(contacts), contact) = (&mut self.contacts, from.to_bare()) else { return };
        if let Some(clients) = contacts.get_mut(&contact) {
            clients.retain(|client| client.jid != *from && !from.is_bare());
            if clients.is_empty() {
                contacts.remove(&contact);
            }
        }
    }

    /// A contact has shown a client. Returns true if others of its clients are doubted, and no end is set for that.
    fn answers(&mut self, now: Now, contact: &BareJid) -> bool {
        let clients = self.contacts.as_ref().and_then(|contacts| contacts.get(contact));
        let is_due = clients.is_some_and(|clients| clients.iter().any(|client| client.is_doubted))
            && !self.answered.iter().any(|(_, answered)| answered == contact);
        if is_due {
            self.answered.push_back((now.monotonic + DOUBTED_FOR, contact.clone()));
        }
        is_due
    }

    /// Clients whose interests are not known.
    fn unknown(&self) -> Vec<Jid> {
        let clients = self.contacts.iter().flat_map(BTreeMap::values).flatten();
        clients.filter(|client| client.interests.is_none()).map(|client| client.jid.clone()).collect()
    }
}

impl Nodes<'_> {
    /// Handles presence of a contact. If it is on another server, the account finds out what the client wants.
    pub(crate) fn learn_from_contact(&mut self, presence: &Stanza) {
        let now = self.now;
        let Some(from) = presence.from().filter(|_| self.contact_clients.contacts.is_some()) else { return };
        if presence.presence_type() == PresenceType::Unavailable {
            if from.is_bare() {
                // Many clients do not know that this stands for all clients of the contact.
                let gone = self.contact_clients.of(&from.to_bare(), |_| true);
                gone.into_iter().for_each(|client| self.contact_client_is_gone(client));
            }
            return self.contact_clients.forget(from);
        }
        if self.contact_clients.answers(now, &from.to_bare()) {
            self.out.set_timer(DOUBTED_FOR, super::DOUBTED_CLIENTS);
        }
        let is_seen = self.roster().get(&from.to_bare()).is_some_and(|item| item.subscription.state.is_to());
        let is_remote = || matches!(self.hosts().entity_of(from), Some(Key::Domain(_)));
        let is_available = presence.presence_type() == PresenceType::Available;
        if is_available && is_seen && is_remote() && self.contact_clients.note(from, presence) {
            self.learn_interests_of(from);
        }
    }

    /// Clients of contacts whose server was lost, and has not shown them again, are gone.
    pub(super) fn end_doubts(&mut self) {
        let now = self.now;
        let is_due = |(at, _): &mut (u64, BareJid)| *at <= now.monotonic;
        while let Some((_, contact)) = self.contact_clients.answered.pop_front_if(is_due) {
            for client in self.contact_clients.of(&contact, |client| client.is_doubted) {
                self.contact_client_is_gone(client);
            }
        }
    }

    /// Notifies the account's clients, as the contact's server would have done.
    fn contact_client_is_gone(&mut self, client: Jid) {
        self.contact_clients.forget(&client);
        self.receive_presence(&bare_presence(PresenceType::Unavailable, client).with_to(self.jid()));
    }

    /// Finds out what a contact's client wants: from other clients with the same hash, or by a question.
    fn learn_interests_of(&mut self, jid: &Jid) {
        let now = self.now;
        if !self.sees_presence(jid) {
            // It gets no notifications. A question would show it that this account is online.
            return;
        }
        let questions = &mut self.contact_clients.questions;
        questions.retain(|question| question.at + ANSWER_WITHIN > now.monotonic);
        let has_room = questions.len() < QUESTIONS_MAX;
        let unknown = self.contact_clients.find(jid).filter(|it| it.interests.is_none() && it.is_checkable);
        let hash = unknown.map(|client| client.name.rsplit_once('#').map_or("", |(_, hash)| hash).to_owned());
        let known = hash.and_then(|hash| self.hosts().known_hashes.get(&hash));
        let Some(client) = self.contact_clients.find(jid) else { return };
        client.interests = client.interests.take().or(known);
        if let Some(interests) = client.interests.clone() {
            if std::mem::take(&mut client.is_new) {
                let served = std::mem::take(&mut client.served);
                let added: Vec<&str> =
                    interests.iter().map(AsRef::as_ref).filter(|node| !wants(&served, node)).collect();
                self.offer_last_items(jid, &added);
            }
        } else if has_room && !std::mem::replace(&mut client.is_asked, true) {
            let query = ElementBuilder::new("query", ns::DISCO_INFO).attr("node", &client.name).build();
            self.contact_clients.last += 1;
            let id = format!("capabilities-{}", self.contact_clients.last);
            let question = Stanza::iq(IqType::Get, &id).with(&query).with_from(self.jid());
            let (id, client) = (id.into(), jid.clone());
            self.contact_clients.questions.push(Question { id, client, at: now.monotonic });
            self.send_copy(&question, jid.clone());
        }
    }

    /// Handles a contact's answer to such a question. Other answers are ignored. After an error, for example because
    /// the other server cannot be reached, the client's interests stay unknown.
    pub(crate) fn contact_answered(&mut self, answer: &Stanza) {
        let questions = &mut self.contact_clients.questions;
        let is_it = |question: &Question| {
            answer.id() == Some(&*question.id) && answer.from() == Some(&question.client)
        };
        let Some(at) = questions.iter().position(is_it) else { return };
        let jid = questions.swap_remove(at).client;
        let info = answer.child("query", ns::DISCO_INFO).filter(|_| answer.iq_type() == IqType::Result);
        // A client with too many interests gets all notifications.
        if let (Some(info), Some(client)) = (info, self.contact_clients.find(&jid))
            && let (interests, true) = interests_of(&info)
        {
            client.interests = Some(interests.clone());
            if let Some(hash) = hash_of(&info)
                .filter(|hash| client.is_checkable && client.name.ends_with(&format!("#{hash}")))
            {
                self.hosts().known_hashes.put(&hash, interests);
            }
        }
        for jid in [jid].into_iter().chain(self.contact_clients.unknown()) {
            self.learn_interests_of(&jid);
        }
    }

    /// A contact on another server was allowed to see the account's presence. Its clients get the last items, too
    /// (XEP-0163 4.3.4).
    pub(crate) fn welcome_contact(&mut self, contact: &BareJid) {
        let contacts = self.contact_clients.contacts.as_mut();
        let Some(clients) = contacts.and_then(|contacts| contacts.get_mut(contact)) else { return };
        clients.iter_mut().for_each(|client| (client.is_new, client.served) = (true, Interests::default()));
        for jid in clients.iter().map(|client| client.jid.clone()).collect::<Vec<_>>() {
            self.learn_interests_of(&jid);
        }
    }
}
