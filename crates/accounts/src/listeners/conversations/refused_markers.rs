//! Read markers that were refused or not archived, of an account that has no list yet. The list finds all other markers
//! in the archive when it is built.

use super::ConversationView;
use super::records::ReadMarker;
use serde::{Deserialize, Serialize};
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::state::stored;

/// The record of [`RefusedMarkers`] in the collection `state`.
pub(super) const REFUSED_MARKERS_RECORD: &str = "refused markers";
/// Chats with such a marker. Usually there is one: that with the server's announcements.
const CHATS_MAX: usize = 100;

/// The last refused marker of each chat.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct RefusedMarkers {
    markers: Vec<ReadMarker>,
}

impl ConversationView<'_> {
    /// Stores a marker until the list is built.
    pub(super) fn keep_refused_marker(&mut self, marker: ReadMarker) {
        let markers = &mut self.refused_markers.markers;
        markers.retain(|other| other.with != marker.with);
        if markers.len() >= CHATS_MAX {
            self.out
                .limit_reached("Too many read markers were refused, so a chat may stay unread in the list.");
            return;
        }
        markers.push(marker);
        let record = stored::encode(&self.refused_markers);
        self.out.put(STATE, REFUSED_MARKERS_RECORD, record);
    }

    /// Removes the stored markers, for the list that is being built.
    pub(super) fn take_refused_markers(&mut self) -> Vec<ReadMarker> {
        let markers = std::mem::take(&mut self.refused_markers.markers);
        if !markers.is_empty() {
            self.out.delete(STATE, REFUSED_MARKERS_RECORD);
        }
        markers
    }
}
