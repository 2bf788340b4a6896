//! The list of occupants that an entering client gets. A long list is sent in batches, because the client and the
//! connections on the way accept only a limited amount at a time. After each batch, the room sends the client a
//! ping (XEP-0199), to find out when the batch has arrived. For clients of this server, their user entity responds to
//! the ping.
//!
//! The client is in the room when it has the whole list. Until then it is notified of changes to the occupants that
//! it has already been shown. So the list is correct at its end.

use super::presence::PresenceDetails;
use super::table::Occupant;
use crate::room::{Room, RoomTimer};
use std::collections::HashMap;
use stentor_engine::{Effects, EntityEvent, Now, StoredRecord};
use stentor_entity_core::room_model::collection::ENTERING;
use stentor_xml::ElementBuilder;
use stentor_xmpp::{FullJid, IqType, Jid, Stanza, StanzaCondition, ns};

/// The number of stanzas in a batch.
const BATCH_SIZE: usize = 100;
/// A batch ends when it has this many bytes.
const BATCH_BYTES: usize = 64 * 1024;
/// The prefix of the ids of the pings. The number of the batch follows.
const ID_PREFIX: &str = "list-";
/// The milliseconds after which the room retries a ping. A client of another server gets the next batch instead,
/// because some clients never respond.
const PING_TIMEOUT: u64 = 10_000;

/// The step after a client has the whole list.
#[derive(Debug)]
pub(crate) enum AfterListAction {
    /// The client enters with this request.
    Enter(Stanza),
    /// The client is in the room already. It gets the rest of what an entering client gets. The field is its request.
    Welcome(Stanza),
    /// No further step: the list was only sent because the client may now see the others' addresses.
    Nothing,
}

/// A list that is being sent to a client.
#[derive(Debug)]
pub(crate) struct OccupantListTransfer {
    pub client: FullJid,
    /// The client's own address in the room.
    pub address: FullJid,
    pub then: AfterListAction,
    /// The last nickname that the client was shown.
    last: Option<Box<str>>,
    /// The number of the batch after which the last ping was sent.
    number: u64,
    /// The ping was sent before the timer last expired.
    has_waited: bool,
}

impl OccupantListTransfer {
    /// A list of which nothing has been sent yet.
    pub(crate) fn new(client: &FullJid, address: &FullJid, action: AfterListAction) -> Self {
        let client = client.clone();
        let address = address.clone();
        Self { client, address, then: action, last: None, number: 0, has_waited: false }
    }
}

/// The lists that are being sent, by client.
#[derive(Debug, Default)]
pub(crate) struct OccupantListTransfers {
    in_flight: HashMap<FullJid, OccupantListTransfer>,
    last: u64,
}

impl OccupantListTransfers {
    /// True if no list is being sent.
    pub(crate) fn is_empty(&self) -> bool {
        self.in_flight.is_empty()
    }

    /// True if this client is getting a list.
    pub(crate) fn contains(&self, client: &FullJid) -> bool {
        self.in_flight.contains_key(client)
    }

    /// The request of a client that is entering.
    pub(crate) fn join_request(&mut self, client: &FullJid) -> Option<&mut Stanza> {
        match &mut self.in_flight.get_mut(client)?.then {
            AfterListAction::Enter(request) => Some(request),
            AfterListAction::Welcome(_) | AfterListAction::Nothing => None,
        }
    }

    /// True if a client was admitted, and will be in the room when it has the whole list.
    pub(crate) fn is_admitted(&self, client: &FullJid) -> bool {
        self.address_of(client).is_some()
    }

    /// The address in the room that an entering client will have.
    pub(crate) fn address_of(&self, client: &FullJid) -> Option<&FullJid> {
        let list = self.in_flight.get(client)?;
        matches!(list.then, AfterListAction::Enter(_)).then_some(&list.address)
    }

    /// The lists of entering clients that have been shown this nickname.
    fn containing_nick(&self, nick: &str) -> impl Iterator<Item = &OccupantListTransfer> {
        self.in_flight.values().filter(move |list| {
            matches!(list.then, AfterListAction::Enter(_))
                && list.last.as_deref().is_some_and(|last| nick <= last)
        })
    }

    /// The requests of clients that are entering. The room that replaces this one handles them again.
    pub(crate) fn take_requests(&mut self) -> impl Iterator<Item = EntityEvent> {
        std::mem::take(&mut self.in_flight).into_values().filter_map(|list| match list.then {
            AfterListAction::Enter(request) => Some(EntityEvent::Relay(request)),
            AfterListAction::Welcome(_) | AfterListAction::Nothing => None,
        })
    }
}

impl Room {
    /// A client no longer wants to enter.
    pub(crate) fn cancel_list(&mut self, client: &FullJid, effects: &mut Effects) {
        self.probes.drop_parked(client);
        if self.occupant_lists.in_flight.remove(client).is_some() {
            effects.delete(ENTERING, client.as_str());
        }
    }

    /// Retries the join requests of clients that were entering when the room's process died.
    pub(crate) fn retry_joins(&mut self, now: Now, entering: &[StoredRecord], effects: &mut Effects) {
        for record in entering {
            if self.recover_join(record, effects) {
                continue;
            }
            effects.delete(ENTERING, record.key.clone());
            if let Some(request) = Stanza::from_bytes(&record.value) {
                self.handle_presence(now, &request, effects);
            }
        }
    }

    /// True if a client has asked to enter, and is not in the room yet.
    pub(crate) fn is_joining(&self, client: &FullJid) -> bool {
        self.probes.has_parked(client) || self.occupant_lists.is_admitted(client)
    }

    /// Sends the next batch of a list. Returns the list if this was its last batch.
    pub(crate) fn send_list(
        &mut self,
        mut list: OccupantListTransfer,
        effects: &mut Effects,
    ) -> Option<OccupantListTransfer> {
        if !self.send_list_batch(&mut list, effects) {
            return Some(list);
        }
        if list.number == 0
            && let AfterListAction::Enter(request) = &list.then
        {
            effects.put(ENTERING, list.client.as_str(), request.to_bytes());
        }
        self.occupant_lists.last += 1;
        list.number = self.occupant_lists.last;
        list.has_waited = false;
        self.send_list_ping(&list, effects);
        self.occupant_lists.in_flight.insert(list.client.clone(), list);
        RoomTimer::Lists.ensure(PING_TIMEOUT, effects);
        None
    }

    /// The room moves to another member. Entering clients get the rest of the list at once, and are then in the room.
    pub(crate) fn flush_lists(&mut self, now: Now, effects: &mut Effects) {
        for (client, mut list) in std::mem::take(&mut self.occupant_lists.in_flight) {
            effects.delete(ENTERING, client.as_str());
            if self.may_continue_list(now, &list, effects) {
                while self.send_list_batch(&mut list, effects) {}
                self.finish_list(now, list, effects);
            }
        }
    }

    /// Sends a batch. Returns whether there is more.
    fn send_list_batch(&self, list: &mut OccupantListTransfer, effects: &mut Effects) -> bool {
        let sees_addresses = self.sees_addresses(self.role_of(&list.client, &list.address));
        let mut bytes = 0;
        let mut last = None;
        let before = list.last.take();
        let others = self.occupants.visible_after(before.as_deref());
        for (count, other) in others.filter(|other| other.address != list.address).enumerate() {
            if count >= BATCH_SIZE || bytes >= BATCH_BYTES {
                list.last = last.map(Into::into);
                return true;
            }
            let presence = self.presence_of(other, &PresenceDetails::default(), sees_addresses, false);
            bytes += presence.size();
            last = Some(other.nick());
            self.send_to(&presence, &list.client, effects);
        }
        false
    }

    fn send_list_ping(&self, list: &OccupantListTransfer, effects: &mut Effects) {
        let mut ping = Stanza::iq(IqType::Get, &format!("{ID_PREFIX}{}", list.number)).with_from(&self.jid);
        ping.push(&ElementBuilder::new("ping", ns::PING).build());
        self.send_to(&ping, &list.client, effects);
    }

    /// Handles the response to a ping after a batch. Returns whether the stanza is such a response. An error also shows
    /// that the batch has arrived, except for `resource-constraint`. With this error, the server rejects a stanza because
    /// a link between members is full. The timer then retries the ping.
    pub(crate) fn on_list_pong(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) -> bool {
        let number = stanza.id().and_then(|id| id.strip_prefix(ID_PREFIX)?.parse::<u64>().ok());
        let Some((number, client)) = number.zip(stanza.from().and_then(Jid::to_full)) else { return false };
        let has_arrived =
            stanza.error().is_none_or(|error| error.condition != StanzaCondition::ResourceConstraint);
        if has_arrived && self.occupant_lists.in_flight.get(&client).is_some_and(|list| list.number == number)
        {
            self.continue_list(now, &client, effects);
        }
        true
    }

    fn continue_list(&mut self, now: Now, client: &FullJid, effects: &mut Effects) {
        let Some(list) = self.occupant_lists.in_flight.remove(client) else { return };
        // In the meantime, the room may have changed, or another client may have taken the nickname.
        if !self.may_continue_list(now, &list, effects) {
            effects.delete(ENTERING, client.as_str());
        } else if let Some(list) = self.send_list(list, effects) {
            effects.delete(ENTERING, client.as_str());
            self.finish_list(now, list, effects);
        }
    }

    /// The timer has expired: retries the pings that have no response.
    pub(crate) fn on_list_timer(&mut self, now: Now, effects: &mut Effects) {
        let mut late = Vec::new();
        for list in self.occupant_lists.in_flight.values_mut() {
            if list.has_waited {
                late.push(list.client.clone());
            }
            list.has_waited = true;
        }
        for client in late {
            if self.is_remote(&client) {
                self.continue_list(now, &client, effects);
            } else if let Some(list) = self.occupant_lists.in_flight.get(&client) {
                self.send_list_ping(list, effects);
            }
        }
        if !self.occupant_lists.is_empty() {
            RoomTimer::Lists.ensure(PING_TIMEOUT, effects);
        }
    }

    /// An occupant has changed or left. Notifies entering clients that have already been shown him.
    pub(crate) fn notify_joining_clients(
        &self,
        occupant: &Occupant,
        details: &PresenceDetails<'_>,
        effects: &mut Effects,
    ) {
        for list in self.occupant_lists.containing_nick(occupant.nick()) {
            let sees_address = self.sees_addresses(self.role_of(&list.client, &list.address));
            let presence = self.presence_of(occupant, details, sees_address, false);
            self.send_to(&presence, &list.client, effects);
        }
    }
}
