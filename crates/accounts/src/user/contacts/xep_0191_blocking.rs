//! XEP-0191 Blocking Command, version 1.3. A blocked address cannot reach the account, and sees it as offline. Its
//! stanzas are not archived, copied or forwarded. A block can contain a report to the operator
//! (`listeners/reports/xep_0377_reports.rs`).
//!
//! Messages and requests that have arrived before the block, and still wait, are held back until it ends. The same
//! applies when the operator blocks their server. Errors for the account's own messages still arrive.

use super::rfc_6121_presence::bare_presence;
use crate::user::feature::{IqTarget, ProtocolFeature, StanzaDirection};
use crate::user::iq::{HandlerResponse, HandlerResult, IqRequest};
use crate::user::sessions::{StanzaSource, UnackedStanza};
use crate::user::{AccountFact, User, named_author};
use core::ops::Bound;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::BTreeSet;
use stentor_engine::{Effects, EntityKey, LogId, Now};
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::HiddenResource;
use stentor_entity_core::stanza::limit;
use stentor_entity_core::state::stored;
use stentor_transfer::TransferRecord;
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{
    BareJid, IqType, Jid, MessageType, PresenceType, Stanza, StanzaCondition, StanzaError, StanzaKind,
    UnackedQueue, ns,
};

pub(crate) const FEATURE: ProtocolFeature = ProtocolFeature {
    server_features: &[ns::BLOCKING],
    requests: &[(IqTarget::OwnAccount, ns::BLOCKING, handle_request)],
    guard: Some(guard),
    records: &[(BLOCKED, |user, record| user.blocklist = Blocklist::recover(record))],
    on_removed: |user, _, _| user.blocklist = Blocklist::default(),
    ..ProtocolFeature::named("XEP-0191", "Blocking Command", "1.3")
};

/// The name of the record with the list, in the collection `state`.
const BLOCKED: &str = "blocked";
/// The maximum number of blocked addresses of one account.
const BLOCKED_MAX: usize = 1_000;
/// The property of a client that has requested the list, and so gets its changes.
const INTEREST_PROPERTY: &str = "blocklist";

/// The blocked addresses: full and bare ones, and domains.
#[derive(Debug, Default)]
pub(crate) struct Blocklist(BTreeSet<Box<str>>);

#[derive(Serialize, Deserialize)]
struct StoredBlocklist {
    v: u8,
    jids: BTreeSet<Box<str>>,
}

impl Blocklist {
    /// Restores the list from its record.
    fn recover(value: &[u8]) -> Self {
        let stored = stored::decode::<StoredBlocklist>(value);
        Self(stored.map(|stored| stored.jids).unwrap_or_default())
    }

    /// The list in a record, if it is this feature's.
    pub(crate) fn exported(record: &stentor_engine::StoredRecord) -> Option<TransferRecord> {
        let jids = (&*record.key == BLOCKED).then(|| Self::recover(&record.value).0)?;
        (!jids.is_empty()).then(|| TransferRecord::Blocked(jids.into_iter().map(Into::into).collect()))
    }

    /// 5: whether the resource, the account, the domain's resource, or the domain is blocked.
    pub(crate) fn contains(&self, jid: &Jid) -> bool {
        !self.0.is_empty()
            && (self.0.contains(jid.as_str())
                || self.0.contains(jid.to_bare().as_str())
                || self.0.contains(jid.domain()))
    }

    /// The blocked clients of a contact, if the contact itself is not blocked.
    fn clients_of(&self, contact: &Jid) -> Vec<Jid> {
        if self.0.is_empty() || !contact.is_bare() || self.contains(contact) {
            return Vec::new();
        }
        let prefix = format!("{contact}/");
        let from = (Bound::Included(&*prefix), Bound::Unbounded);
        let clients = self.0.range::<str, _>(from).take_while(|jid| jid.starts_with(&prefix));
        clients.filter_map(|jid| Jid::parse(jid).ok()).collect()
    }
}

/// 3.3: refuses stanzas from and to blocked addresses.
fn guard(user: &User, direction: StanzaDirection, stanza: &Stanza) -> Option<StanzaError> {
    let other = if direction == StanzaDirection::Sent { stanza.to() } else { stanza.from() };
    other.is_some_and(|other| user.is_on_blocklist(other)).then(|| match direction {
        StanzaDirection::Received => StanzaCondition::ServiceUnavailable.into(),
        StanzaDirection::Sent => StanzaError::new(StanzaCondition::NotAcceptable)
            .with_type(stentor_xmpp::StanzaErrorType::Cancel)
            .with_application(format!("<blocked xmlns='{}'/>", ns::BLOCKING_ERRORS)),
    })
}

fn handle_request(user: &mut User, request: &IqRequest<'_>, effects: &mut Effects) -> HandlerResult {
    match (request.payload.name(), request.kind) {
        ("blocklist", IqType::Get) => {
            if let Some(resource) = user.client_of(request) {
                resource.properties.set(INTEREST_PROPERTY, Some("1"));
                resource.send_snapshot(effects);
            }
            Ok(HandlerResponse::Payload(list("blocklist", &user.blocklist.0)))
        }
        ("block", IqType::Set) => {
            let items = items(&request.payload)?;
            if items.is_empty() {
                return Err(StanzaCondition::BadRequest.into());
            }
            let response = user.block(request.now, items, effects)?;
            user.emit(request.now, AccountFact::Blocked(request), effects);
            Ok(response)
        }
        ("unblock", IqType::Set) => user.unblock(request.now, &items(&request.payload)?, effects),
        _ => Err(StanzaCondition::BadRequest.into()),
    }
}

/// Splits presence from a contact into the stanza and the names of this account's clients that the contact has
/// blocked individually.
pub(crate) fn hidden_from(presence: &Stanza) -> (Cow<'_, Stanza>, Vec<String>) {
    if !HiddenResource::is_in(presence) {
        return (Cow::Borrowed(presence), Vec::new());
    }
    let hidden =
        presence.children().filter_map(|child| HiddenResource::from_element(presence.element(child).root()));
    let names = hidden.map(|hidden| hidden.resource).collect();
    let mut shown = presence.clone();
    HiddenResource::remove_from(&mut shown);
    (Cow::Owned(shown), names)
}

/// The sender of the message of which this is a copy (XEP-0280).
pub(crate) fn carbon_sender(stanza: &Stanza) -> Option<Jid> {
    let copy = stanza.child("received", ns::CARBONS)?;
    let message = copy.child("forwarded", ns::FORWARD)?.child("message", ns::CLIENT)?;
    Jid::parse(message.attribute("from")?).ok()
}

fn items(payload: &Element) -> Result<BTreeSet<Box<str>>, StanzaCondition> {
    let items = payload.children().filter(|child| child.is("item", ns::BLOCKING));
    let jid = |text: Option<&str>| Jid::parse(text?).ok().map(|jid| jid.as_str().into());
    items.map(|item| jid(item.attribute("jid")).ok_or(StanzaCondition::JidMalformed)).collect()
}

fn list(name: &str, jids: &BTreeSet<Box<str>>) -> Element {
    let item = |list: ElementBuilder, jid| list.open("item", ns::BLOCKING).attr("jid", jid).close();
    jids.iter().fold(ElementBuilder::new(name, ns::BLOCKING), item).build()
}

impl User {
    /// 3.3: blocks addresses. They first get unavailable presence, while that is still possible.
    fn block(&mut self, now: Now, items: BTreeSet<Box<str>>, effects: &mut Effects) -> HandlerResult {
        if self.blocklist.0.union(&items).count() > BLOCKED_MAX {
            return Err(limit::quota("blocked addresses", BLOCKED_MAX));
        }
        let added = Blocklist(items.difference(&self.blocklist.0).cloned().collect());
        for to in self.subscribers_of(&added) {
            self.send_presence_to_address(&to, false, effects);
        }
        self.blocklist.0.extend(added.0.iter().cloned());
        self.end_blocked_directed_presence(now, effects);
        self.hold_back_blocked(effects);
        self.on_blocklist_changed(&list("block", &items), effects);
        self.emit(now, AccountFact::BlocklistChanged { addresses: &added.0, is_blocked: true }, effects);
        Ok(HandlerResponse::Empty)
    }

    /// 3.3: keeps what blocked senders have sent earlier from the clients, also from a stream that is resumed.
    fn hold_back_blocked(&mut self, effects: &mut Effects) {
        self.apply_blocks_to_inbox();
        let is_withdrawn = |user: &Self, stanza: &Stanza, entry: Option<LogId>| {
            // A message that is held back stays in a stream until its resumption shows whether the client has it.
            let is_held_back = entry.is_some_and(|id| user.is_entry_held_back(id));
            // The client must learn that the rooms and contacts of a blocked server are gone.
            let is_departure = stanza.kind() == StanzaKind::Presence
                && stanza.presence_type() == PresenceType::Unavailable
                && stanza.from().is_some_and(|from| !user.is_blocked(from));
            !is_held_back && !is_departure && user.is_blocked_or_carbon(stanza)
        };
        self.withdraw_unacknowledged(is_withdrawn, effects);
    }

    /// Delivers the messages and requests that a block has held back. `was_blocked` selects the senders of requests.
    fn release_unblocked(&mut self, was_blocked: impl Fn(&Jid) -> bool, effects: &mut Effects) {
        // Clients that became available during the block have not seen these requests.
        for request in self.pending_requests() {
            if request.from().is_some_and(&was_blocked) {
                self.send_to_available(&request, effects);
            }
        }
        if self.apply_blocks_to_inbox() {
            self.deliver_waiting(effects);
        }
    }

    /// Applies a change of the servers that the operator has blocked.
    pub(crate) fn follow_server_blocks(&mut self, effects: &mut Effects) {
        let Some(before) = self.hosts_before_blocks.take() else { return };
        self.release_unblocked(|sender| before.is_server_blocked(sender.domain()), effects);
        self.hold_back_blocked(effects);
    }

    fn is_entry_held_back(&self, id: LogId) -> bool {
        self.inbox.waiting.get(&id).is_some_and(|entry| entry.is_held_back())
            || self.inbox.outcomes.is_ending(id)
    }

    /// Ends the directed presence to blocked addresses, and so leaves blocked rooms. No later presence reaches them, so
    /// they would see the client as available forever.
    pub(crate) fn end_blocked_directed_presence(&mut self, now: Now, effects: &mut Effects) {
        for index in 0..self.resources.len() {
            let Some(resource) = self.resources.get(index) else { return };
            let Some(directed) = resource.directed.as_deref() else { continue };
            let blocked: Vec<Jid> = directed.iter().filter(|to| self.is_blocked(to)).cloned().collect();
            let unavailable = bare_presence(PresenceType::Unavailable, resource.jid.to_jid());
            for to in blocked {
                self.on_directed_presence(now, index, unavailable.clone().with_to(to), effects);
            }
        }
    }

    /// Stores an imported list, even if it is above the limit.
    pub(crate) fn import_blocked(&mut self, jids: &[String], notes: &mut Vec<String>, effects: &mut Effects) {
        for jid in jids {
            match Jid::parse(jid) {
                Ok(jid) => {
                    self.blocklist.0.insert(jid.as_str().into());
                }
                Err(_) => notes.push(format!("the address {jid} is invalid, so nothing can come from it")),
            }
        }
        if self.blocklist.0.len() > BLOCKED_MAX {
            notes.push(format!("it has more than {BLOCKED_MAX} addresses, so none can be added"));
        }
        self.apply_blocks_to_inbox();
        self.on_blocklist_changed(&list("block", &BTreeSet::new()), effects);
    }

    /// 3.4, 3.5: unblocks these addresses, or all if none is named.
    fn unblock(&mut self, now: Now, items: &BTreeSet<Box<str>>, effects: &mut Effects) -> HandlerResult {
        let unblocked = if items.is_empty() {
            std::mem::take(&mut self.blocklist.0)
        } else {
            self.blocklist.0.extract_if(.., |jid| items.contains(jid)).collect()
        };
        let unblocked = Blocklist(unblocked);
        for to in self.subscribers_of(&unblocked) {
            self.send_presence_to_address(&to, true, effects);
        }
        self.release_unblocked(|sender| unblocked.contains(sender), effects);
        // The user's clients missed the presence of these contacts while they were blocked. So it is requested again.
        let is_seen_again =
            |contact: &Jid| unblocked.contains(contact) || !unblocked.clients_of(contact).is_empty();
        let seen = self.roster.subscriptions().filter(|contact| is_seen_again(&contact.to_jid()));
        let seen: Vec<BareJid> = seen.cloned().collect();
        for resource in self.resources.iter().filter(|resource| resource.presence.is_some()) {
            let probe = bare_presence(PresenceType::Probe, resource.jid.clone().into());
            self.send_to(seen.iter(), &probe, effects);
        }
        self.on_blocklist_changed(&list("unblock", items), effects);
        self.emit(now, AccountFact::BlocklistChanged { addresses: &unblocked.0, is_blocked: false }, effects);
        Ok(HandlerResponse::Empty)
    }

    /// The addresses in the list that get the user's presence: contacts, and clients of contacts.
    fn subscribers_of(&self, blocklist: &Blocklist) -> Vec<Jid> {
        let of = |contact: Jid| match blocklist.contains(&contact) {
            true => vec![contact],
            false => blocklist.clients_of(&contact),
        };
        self.roster.subscribers().flat_map(|contact| of(contact.to_jid())).collect()
    }

    /// True if stanzas from and to this address are refused: the user has blocked it, or it lies beyond a boundary.
    pub(crate) fn is_blocked(&self, other: &Jid) -> bool {
        self.is_on_blocklist(other) || self.is_beyond_boundary(other)
    }

    /// True if the user has blocked this address. The user's own clients are never blocked (6). They need their own
    /// server to change the list, even if its domain is blocked.
    pub(crate) fn is_on_blocklist(&self, other: &Jid) -> bool {
        let is_own = || match other.local() {
            Some(_) => other.bare() == self.jid.as_str(),
            None => other.domain() == self.jid.domain(),
        };
        self.blocklist.contains(other) && !is_own()
    }

    /// False if neither the user nor the operator has blocked anybody.
    pub(crate) fn has_blocks(&self) -> bool {
        !self.blocklist.0.is_empty() || self.hosts.has_blocked_servers()
    }

    /// True if the user has blocked this address, or the operator its server.
    pub(crate) fn is_blocked_sender(&self, sender: &Jid) -> bool {
        self.is_on_blocklist(sender) || self.hosts.is_server_blocked(sender.domain())
    }

    /// True if nothing that this address has sent may be delivered, because of a block or a boundary.
    pub(crate) fn refuses_sender(&self, sender: &Jid) -> bool {
        self.is_blocked_sender(sender) || self.is_beyond_boundary(sender)
    }

    /// True if a stanza for this user is from a blocked sender. Errors do not count: they respond to the user's own
    /// stanzas, and the server writes most of them.
    pub(crate) fn is_from_blocked(&self, stanza: &Stanza) -> bool {
        let is_blocked = |sender: Option<&Jid>| sender.is_some_and(|sender| self.refuses_sender(sender));
        let has_blocked_author = || self.has_blocks() && is_blocked(named_author(stanza).as_ref());
        !stanza.is_error() && (is_blocked(stanza.from()) || has_blocked_author())
    }

    /// Withdraws the matching stanzas from the clients that have not acknowledged them. A client counts stanzas, so
    /// empty messages replace them. The predicate also gets a stanza's log entry, if it has one.
    pub(crate) fn withdraw_unacknowledged(
        &mut self,
        predicate: impl Fn(&Self, &Stanza, Option<LogId>) -> bool,
        effects: &mut Effects,
    ) {
        for index in 0..self.resources.len() {
            self.withdraw_from(index, &predicate, effects);
        }
    }

    /// Withdraws the matching stanzas from the client at `index`, as [`Self::withdraw_unacknowledged`] describes.
    pub(crate) fn withdraw_from(
        &mut self,
        index: usize,
        predicate: &impl Fn(&Self, &Stanza, Option<LogId>) -> bool,
        effects: &mut Effects,
    ) {
        let Some(resource) = self.resources.get_mut(index) else { return };
        let jid = resource.jid.clone();
        let is_connected = resource.session.is_some();
        let Some(management) = &mut resource.management else { return };
        let queue = std::mem::take(&mut management.queue);
        let mut left = UnackedQueue::starting_at(queue.acknowledged());
        for mut unacked_stanza in queue {
            let entry = unacked_stanza.source.pending_entry();
            let stanza =
                Stanza::from_bytes(&unacked_stanza.bytes).filter(|stanza| predicate(self, stanza, entry));
            // A connected client is about to respond to the request.
            if stanza.is_some_and(|stanza| !is_connected || stanza.kind() != StanzaKind::Iq) {
                self.bounce_request(&unacked_stanza.bytes, effects);
                let empty = Stanza::message(MessageType::Headline).with_from(&self.jid).with_to(&jid);
                let source = match entry {
                    // The acknowledgement of the empty message must not settle the entry.
                    Some(id) if self.is_entry_held_back(id) => {
                        self.release_entry(id);
                        StanzaSource::Transient
                    }
                    Some(id) => StanzaSource::Log(id),
                    None => StanzaSource::Transient,
                };
                unacked_stanza = UnackedStanza { bytes: empty.to_bytes(), source, ..unacked_stanza };
            }
            let size = unacked_stanza.bytes.len();
            left.push(unacked_stanza, size);
        }
        if let Some(management) = self.resources.get_mut(index).and_then(|r| r.management.as_mut()) {
            management.queue = left;
        }
    }

    /// True if a stanza is from a blocked sender, or is a copy of such a message (XEP-0280).
    fn is_blocked_or_carbon(&self, stanza: &Stanza) -> bool {
        self.is_from_blocked(stanza) || carbon_sender(stanza).is_some_and(|from| self.refuses_sender(&from))
    }

    /// 5: presence to a contact must not reach those of its clients that are blocked. An account of this server gets
    /// their names. Other servers deliver the presence to all clients, so unavailable presence to these follows.
    pub(crate) fn hide_from_clients(
        &self,
        stanza: &mut Stanza,
        target: &EntityKey,
    ) -> Vec<(EntityKey, Stanza)> {
        let is_shown =
            stanza.kind() == StanzaKind::Presence && stanza.presence_type() == PresenceType::Available;
        let contact = if is_shown { stanza.to() } else { None };
        let clients = contact.map(|contact| self.blocklist.clients_of(contact)).unwrap_or_default();
        if matches!(target, EntityKey::User(_)) {
            for name in clients.iter().filter_map(|client| client.resource()) {
                stanza.push(&HiddenResource { resource: name.into() }.to_element());
            }
            return Vec::new();
        }
        let from = stanza.from().cloned();
        let unavailable = |client: Jid| {
            Some((target.clone(), bare_presence(PresenceType::Unavailable, from.clone()?).with_to(client)))
        };
        clients.into_iter().filter_map(unavailable).collect()
    }

    /// Stores the list, and notifies the clients that have asked for it.
    fn on_blocklist_changed(&mut self, push: &Element, effects: &mut Effects) {
        let stored = StoredBlocklist { v: 1, jids: self.blocklist.0.clone() };
        effects.put(STATE, BLOCKED, stored::encode(&stored));
        for index in 0..self.resources.len() {
            let watches =
                |resource: &&mut crate::user::Resource| resource.properties.get(INTEREST_PROPERTY).is_some();
            let Some(resource) = self.resources.get_mut(index).filter(watches) else { continue };
            let stanza = Stanza::iq(IqType::Set, &resource.next_iq_id()).with_to(&resource.jid).with(push);
            self.reply(index, &stanza, effects);
        }
    }

    /// True if a message comes from a blocked occupant, through a room that is not blocked and that one of the user's
    /// clients is in. The message is dropped without an error: an error from the client would remove it from the room
    /// (XEP-0045 16.1.2). A room of this server uses reliable delivery (`is_reliable`). Its messages may be refused:
    /// the error goes to the occupant, and nobody is removed.
    pub(crate) fn is_from_blocked_occupant(&self, message: &Stanza, is_reliable: bool) -> bool {
        let Some(from) = message.from().filter(|from| !from.is_bare()) else { return false };
        let room = from.to_bare();
        let is_in = |resource: &crate::user::Resource| {
            let mut directed = resource.directed.iter().flat_map(|directed| directed.iter());
            directed.any(|to| !to.is_bare() && to.to_bare() == room)
        };
        !(is_reliable && self.hosts.is_room_service(room.domain()))
            && self.blocklist.contains(from)
            && !self.blocklist.contains(&room.to_jid())
            && self.resources.iter().any(is_in)
    }

    /// True if a stanza must not be sent, since its recipient is blocked. This holds for presence and for
    /// notifications of the user's nodes, but not for errors.
    pub(crate) fn hides_from(&self, stanza: &Stanza) -> bool {
        let is_notification = stanza.kind() == StanzaKind::Presence
            || stanza.kind() == StanzaKind::Message && !stanza.is_error();
        is_notification && stanza.to().is_some_and(|to| self.is_blocked(to))
    }
}
