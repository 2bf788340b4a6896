//! Reports of a room to its service, which lists the room for others (XEP-0045 6.3, XEP-0433).

use crate::room::{RoomFact, RoomLifecycle, RoomListener, RoomView};
use stentor_entity_core::protocol::{InternalElement, rooms};
use stentor_entity_core::room_model::RoomListing;

/// Milliseconds after which a changed number of occupants is reported to the service.
const COUNT_REPORT_DELAY: u64 = 10 * 60_000;

/// The number of occupants that the service knows.
#[derive(Debug, Default)]
pub(crate) struct RoomListingReporter {
    users: usize,
}

impl RoomListener for RoomListingReporter {
    const OUTLIVES_ROOM: bool = true;

    fn on_fact(room: &mut RoomView<'_, Self>, fact: RoomFact<'_>) {
        match fact {
            // The room assumes that the service knows the current number.
            RoomFact::Loaded => room.users = room.occupants().len(),
            RoomFact::Changed => room.report_listing(),
            // Each report is a write, so several changes are reported together. If everybody has left, the report is
            // sent at once, since the room may then be unloaded.
            RoomFact::EventHandled if room.config().is_public && room.has_count_changed() => {
                if room.occupants().is_empty() {
                    room.report_listing();
                } else {
                    room.out.ensure_timer(COUNT_REPORT_DELAY, 0);
                }
            }
            _ => {}
        }
    }

    fn on_timer(room: &mut RoomView<'_, Self>, _: u64) {
        if room.has_count_changed() {
            room.report_listing();
        }
    }
}

impl RoomView<'_, RoomListingReporter> {
    fn has_count_changed(&self) -> bool {
        matches!(self.lifecycle(), RoomLifecycle::Open) && self.occupants().len() != self.users
    }

    /// Reports to the service how the room is listed, or that the room has ended.
    fn report_listing(&mut self) {
        self.users = self.occupants().len();
        let config = self.config();
        let listing = self.lifecycle().exists().then(|| RoomListing {
            name: config.name.clone(),
            description: config.description.clone(),
            language: config.language.clone(),
            is_public: config.is_public,
            is_open: !config.is_members_only && config.password().is_none(),
            is_non_anonymous: config.is_non_anonymous,
            users: self.users,
        });
        let service = self.jid().to_domain();
        let stanza = rooms::RoomListingUpdate { listing }.to_message(self.jid(), &service);
        self.report_to_service(stanza);
    }
}
