//! Reports of a room to its service, which lists the room for others (XEP-0045 6.3, XEP-0433).

use super::lifecycle::Stage;
use super::{Room, Timer};
use crate::protocol::{Internal, rooms};
use crate::room_service::Listing;
use stentor_engine::{Effects, Key, Now};

/// Milliseconds after which a changed number of occupants is reported to the service.
const COUNTED_AFTER: u64 = 10 * 60_000;

/// The number of occupants that the service knows.
#[derive(Debug, Default)]
pub(super) struct Listed {
    users: usize,
    is_timed: bool,
}

impl Room {
    /// Reports to the service how the room is listed, or that the room has ended.
    pub(super) fn list(&mut self, now: Now, effects: &mut Effects) {
        let config = &self.config;
        self.listed.users = self.occupants.len();
        let listing = self.stage.exists().then(|| Listing {
            name: config.name.clone(),
            description: config.description.clone(),
            language: config.language.clone(),
            is_public: config.is_public,
            is_open: !config.is_members_only && config.password().is_none(),
            is_non_anonymous: config.is_non_anonymous,
            users: self.listed.users,
        });
        let service = self.jid.to_domain();
        let stanza = rooms::Listed { listing }.to_message(&self.jid, &service);
        self.mail.post(now, Key::Service(service), stanza, effects);
    }

    /// Runs after each event, and makes sure that the service gets the number of people in a public room. Each report
    /// is a write, so several changes are reported together. If everybody has left, the report is sent at once, since
    /// the room may then be unloaded.
    pub(super) fn count_people(&mut self, now: Now, effects: &mut Effects) {
        let users = self.occupants.len();
        if !matches!(self.stage, Stage::Open) || !self.config.is_public || users == self.listed.users {
            return;
        }
        if users == 0 {
            self.list(now, effects);
        } else if !std::mem::replace(&mut self.listed.is_timed, true) {
            Timer::Count.set(COUNTED_AFTER, effects);
        }
    }

    /// Reports the number of occupants when the timer has run out.
    pub(super) fn tell_count(&mut self, now: Now, effects: &mut Effects) {
        self.listed.is_timed = false;
        if matches!(self.stage, Stage::Open) && self.occupants.len() != self.listed.users {
            self.list(now, effects);
        }
    }

    /// After loading, the room assumes that the service knows the current number.
    pub(super) fn recover_count(&mut self) {
        self.listed.users = self.occupants.len();
    }
}
