//! Reports of a room to its service, which lists the room for others (XEP-0045 6.3, XEP-0433).

use crate::protocol::{Internal, rooms};
use crate::room::{Fact, InRoom, Listener, Stage};
use crate::room_service::Listing;
use stentor_engine::Key;

/// Milliseconds after which a changed number of occupants is reported to the service.
const COUNTED_AFTER: u64 = 10 * 60_000;

/// The number of occupants that the service knows.
#[derive(Debug, Default)]
pub(crate) struct Listed {
    users: usize,
    is_timed: bool,
}

impl Listener for Listed {
    const OUTLIVES_ROOM: bool = true;

    fn hear(room: &mut InRoom<'_, Self>, fact: Fact<'_>) {
        match fact {
            // The room assumes that the service knows the current number.
            Fact::Loaded => room.users = room.occupants().len(),
            Fact::Changed => room.list(),
            // Each report is a write, so several changes are reported together. If everybody has left, the report is
            // sent at once, since the room may then be unloaded.
            Fact::EventEnds if room.config().is_public && room.has_other_count() => {
                if room.occupants().is_empty() {
                    room.list();
                } else if !std::mem::replace(&mut room.is_timed, true) {
                    room.out.set_timer(COUNTED_AFTER, 0);
                }
            }
            _ => {}
        }
    }

    fn go_on(room: &mut InRoom<'_, Self>, _: u64) {
        room.is_timed = false;
        if room.has_other_count() {
            room.list();
        }
    }
}

impl InRoom<'_, Listed> {
    fn has_other_count(&self) -> bool {
        matches!(self.stage(), Stage::Open) && self.occupants().len() != self.users
    }

    /// Reports to the service how the room is listed, or that the room has ended.
    fn list(&mut self) {
        self.users = self.occupants().len();
        let config = self.config();
        let listing = self.stage().exists().then(|| Listing {
            name: config.name.clone(),
            description: config.description.clone(),
            language: config.language.clone(),
            is_public: config.is_public,
            is_open: !config.is_members_only && config.password().is_none(),
            is_non_anonymous: config.is_non_anonymous,
            users: self.users,
        });
        let service = self.jid().to_domain();
        let stanza = rooms::Listed { listing }.to_message(self.jid(), &service);
        self.post([(Key::Service(service), stanza)]);
    }
}
