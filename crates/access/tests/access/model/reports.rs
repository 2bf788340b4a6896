//! The copies that reports keep of a room's messages.

use super::{Model, Verdict};
use crate::actions::Action;
use crate::cast::{Person, Room, Token};

impl Model {
    /// A report blocks the nickname for a moment. It must not undo an earlier block.
    pub(super) fn can_report(&self, reporter: Person, room: Room, author: Person) -> bool {
        reporter.is_local()
            && reporter != author
            && !self.blocks_anybody_in(reporter, room)
            && self.last_text_in(room, Some(author)).is_some()
    }

    /// Only the domain of the room gets a copy. It stays, whatever happens to the message, until the report is closed.
    pub(super) fn apply_report(&mut self, action: Action) {
        match action {
            Action::Report { by, room, author } if by.person.domain() == room.host() => {
                self.reported.insert((room.host(), self.last_text_in(room, Some(author)).unwrap()));
            }
            Action::DismissReports(person) => self.reported.retain(|(domain, _)| *domain != person.domain()),
            _ => {}
        }
    }

    pub(super) fn tokens_of_reports(&self, person: Person) -> Vec<(Token, Verdict)> {
        let own = self.reported.iter().filter(|(domain, _)| *domain == person.domain());
        own.map(|(_, token)| (*token, Verdict::Yes)).collect()
    }
}
