//! The records of one client in the rooms of this server, and their form in a snapshot.
//!
//! A snapshot has no field for them, because the wire and the store are shared with earlier releases. It has the address
//! among the recipients of directed presence unless the client has left, and the rest in properties.

use super::occupant_state::{OccupantProgress, OccupantRecord, OccupantState};
use crate::user::sessions::Resource;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use stentor_engine::{OccupantSession, ResourceProperties, RoomCursors};
use stentor_xmpp::{Jid, Stanza};

/// The property with the join request. In each name, a space and the room's address follow.
const JOIN_PROPERTY: &str = "enters";
/// The property with the address of a client that has left.
const LEAVE_PROPERTY: &str = "leaves";
/// The empty property for [`OccupantProgress::awaits_history`].
const HISTORY_PROPERTY: &str = "history";
/// The property for [`OccupantProgress::presence_position`].
const PRESENCE_PROPERTY: &str = "room-presence";

/// A client's records, sorted by room. Each has a cursor in the client's [`RoomCursors`], which limits their number.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct OccupantRecords(Vec<OccupantRecord>);

impl OccupantRecords {
    fn find(&self, room: &str) -> Result<usize, usize> {
        self.0.binary_search_by(|record| record.address.bare().cmp(room))
    }

    /// True if the client has a record in this room.
    pub(crate) fn contains(&self, room: &str) -> bool {
        self.find(room).is_ok()
    }

    /// True if the client has joined this room or asked to, and has not left since.
    pub(crate) fn is_present(&self, room: &str) -> bool {
        self.get(room).is_some_and(|record| !record.state.has_left())
    }

    pub(super) fn get(&self, room: &str) -> Option<&OccupantRecord> {
        self.0.get(self.find(room).ok()?)
    }

    pub(super) fn get_mut(&mut self, room: &str) -> Option<&mut OccupantRecord> {
        let index = self.find(room).ok()?;
        self.0.get_mut(index)
    }

    /// The addresses of the rooms.
    pub(super) fn rooms(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|record| record.address.bare())
    }

    /// Adds a record, unless its room has one.
    pub(super) fn add(&mut self, record: OccupantRecord) {
        if let Err(index) = self.find(record.address.bare()) {
            // Most clients are in few rooms.
            self.0.reserve_exact(1);
            self.0.insert(index, record);
        }
    }

    pub(super) fn remove(&mut self, room: &str) {
        if let Ok(index) = self.find(room) {
            self.0.remove(index);
            self.0.shrink_to(2 * self.0.len());
        }
    }

    /// Writes the records into the properties of a snapshot.
    pub(crate) fn store_in(&self, properties: &mut ResourceProperties) {
        for OccupantRecord { address, state } in &self.0 {
            let mut set = |name: &str, value: &str| {
                properties.set(&property_name(name, address.bare()), Some(value));
            };
            if let Some(request) = state.request() {
                set(JOIN_PROPERTY, &String::from_utf8_lossy(&request.to_bytes()));
            }
            if state.has_left() && !address.is_bare() {
                set(LEAVE_PROPERTY, address.as_str());
            }
            let progress = state.progress().unwrap_or_default();
            if progress.awaits_history {
                set(HISTORY_PROPERTY, "");
            }
            if let Some(position) = progress.presence_position {
                set(PRESENCE_PROPERTY, &position.to_string());
            }
        }
    }

    /// Removes the records from the properties of a snapshot, and returns them.
    pub(crate) fn take_from(
        properties: &mut ResourceProperties,
        cursors: Option<&RoomCursors>,
        directed: Option<&BTreeSet<Jid>>,
    ) -> Self {
        let mut addresses = BTreeMap::new();
        for to in directed.into_iter().flatten() {
            addresses.entry(to.bare()).or_insert(to);
        }
        let mut records = Self::default();
        for session in cursors.into_iter().flat_map(RoomCursors::iter) {
            if let Some(record) = take_record(properties, session, addresses.get(session.room).copied()) {
                records.add(record);
            }
        }
        records
    }
}

fn property_name(name: &str, room: &str) -> String {
    [name, room].join(" ")
}

/// Removes the properties of one occupant session, and returns its record. `directed` is the address in the room that has
/// the client's presence.
fn take_record(
    properties: &mut ResourceProperties,
    session: OccupantSession<'_>,
    directed: Option<&Jid>,
) -> Option<OccupantRecord> {
    let mut take = |name: &str| properties.take(&property_name(name, session.room));
    let request = take(JOIN_PROPERTY).and_then(|text| Stanza::parse(&text).ok()).map(Box::new);
    let left_address = take(LEAVE_PROPERTY);
    let awaits_history = take(HISTORY_PROPERTY).is_some();
    let presence_position = take(PRESENCE_PROPERTY).and_then(|text| text.parse().ok());
    let progress = session.last.map(|_| OccupantProgress { awaits_history, presence_position });
    let state = match (directed, request, progress) {
        (Some(_), Some(request), None) => OccupantState::Joining(request),
        (Some(_), Some(request), Some(progress)) => OccupantState::Rejoining(request, progress),
        (Some(_), None, Some(progress)) => OccupantState::Joined(progress),
        (None, _, Some(progress)) => OccupantState::Leaving(progress),
        (None, _, None) | (Some(_), None, None) => OccupantState::Cancelling,
    };
    let address = match directed {
        Some(address) => address.clone(),
        None => Jid::parse(left_address.as_deref().map_or(session.room, String::as_str)).ok()?,
    };
    Some(OccupantRecord { address, state })
}

impl Resource {
    /// The resource's address in this room, which can be of another server. `None` if it has left.
    pub(crate) fn occupant_jid(&self, room: &str) -> Option<&Jid> {
        self.directed.as_ref()?.iter().find(|to| to.bare() == room)
    }

    /// Makes the recipients of directed presence agree with the record in this room: they have its address unless the
    /// client has left, and no other address of the room. Returns whether that is a change.
    pub(super) fn update_directed(&mut self, room: &str) -> bool {
        let record = self.occupant_records.get(room).filter(|record| !record.state.has_left());
        let address = record.map(|record| &record.address);
        let known = self.directed.iter().flat_map(|directed| directed.iter());
        if known.filter(|to| to.bare() == room).eq(address) {
            return false;
        }
        let directed = Arc::make_mut(self.directed.get_or_insert_default());
        directed.retain(|to| to.bare() != room);
        directed.extend(address.cloned());
        true
    }
}
