//! The directory entry of a room. The room reports it to its service by reliable delivery, and the service
//! indexes it.

use super::search_terms::{self, WORDS};
use crate::directory::DirectoryEntry;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use stentor_engine::Collection;

/// The directory entry of a room. This is also the service's record.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RoomListing {
    /// The room's name. It may be empty.
    pub name: String,
    /// The room's description.
    pub description: String,
    /// The language of the discussion.
    pub language: String,
    /// True if the room is shown to everybody.
    pub is_public: bool,
    /// True if everybody may enter.
    pub is_open: bool,
    /// True if everybody in the room sees the addresses of the others.
    pub is_non_anonymous: bool,
    /// The number of people in it at the last report.
    pub users: usize,
}

/// Copies of the public listings, by [`rank`].
pub const RANKED: Collection = Collection("ranked");

/// The name of a room in [`RANKED`]. Rooms with more people come first.
pub fn rank(room: &str, listing: &RoomListing) -> String {
    format!("{:05} {room}", 99_999_usize.saturating_sub(listing.users))
}

/// The part of an address before the `@`. A text without one is returned whole.
pub fn localpart(room: &str) -> &str {
    room.split('@').next().unwrap_or_default()
}

impl DirectoryEntry for RoomListing {
    fn is_public(&self) -> bool {
        self.is_public
    }

    fn indexes(&self, room: &str) -> BTreeMap<(Collection, String), String> {
        let words = search_terms::indexed_words(room, self)
            .into_iter()
            .map(|word| ((WORDS, format!("{word} {room}")), String::new()));
        words.chain([((RANKED, rank(room, self)), serde_json::json!(self).to_string())]).collect()
    }
}

impl RoomListing {
    /// The name of the room. If it has none, its localpart.
    pub fn display_name<'a>(&'a self, room: &'a str) -> &'a str {
        if self.name.is_empty() { localpart(room) } else { &self.name }
    }
}
