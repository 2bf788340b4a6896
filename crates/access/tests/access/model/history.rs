//! With `hidehistory`, a member reads from the start of the membership, and anybody else from the start of the
//! subscription or of the visit.

use super::{Model, Verdict};
use crate::actions::{Affiliation, Setting};
use crate::cast::{Person, Room, Token};

/// The last tokens that a person may not read, in each of the ways to take part.
#[derive(Clone, Copy, Debug)]
pub(super) struct HistoryStarts {
    pub as_member: Token,
    pub as_subscriber: Token,
    pub as_occupant: Token,
    /// When the person became a member. Later messages are visible in any case.
    pub member_since: Token,
}

impl HistoryStarts {
    pub(super) const NONE: Self =
        Self { as_member: Token(0), as_subscriber: Token(0), as_occupant: Token(0), member_since: Token(0) };
}

impl Model {
    /// The last token that the person must not read.
    pub(super) fn hidden_until(&self, room: Room, person: Person) -> Token {
        let participant = self.participant(room, person);
        if !self.room(room).has(Setting::HidesHistory) {
            return Token(0);
        }
        if participant.affiliation >= Affiliation::Member {
            return participant.history.as_member;
        }
        let subscribed = participant.subscription.is_possible().then_some(participant.history.as_subscriber);
        let joined = self.has_occupant(room, person).then_some(participant.history.as_occupant);
        subscribed.into_iter().chain(joined).fold(self.last_token_in(room), Token::min)
    }

    /// The start of a visit that begins now. It is not the current token, because in a race a message with an earlier
    /// token can follow the join.
    pub(super) fn last_token_in(&self, room: Room) -> Token {
        self.room(room).log.iter().map(|message| message.token).max().unwrap_or(Token(0))
    }

    /// Whether the room's history shows this token to a person who has access.
    pub(super) fn shows(&self, room: Room, person: Person, token: Token) -> Verdict {
        let participant = self.participant(room, person);
        let is_of_membership =
            participant.affiliation >= Affiliation::Member && token > participant.history.member_since;
        let is_visible = !self.room(room).has(Setting::HidesHistory) || is_of_membership;
        Verdict::open_if(!is_visible) & (token > self.hidden_until(room, person))
    }

    /// Records the start of a membership, before the affiliation changes.
    pub(super) fn begin_membership(&mut self, room: Room, person: Person) {
        if self.participant(room, person).affiliation < Affiliation::Member {
            let (hidden_until, now) = (self.hidden_until(room, person), self.token);
            let history = &mut self.participant_mut(room, person).history;
            (history.as_member, history.member_since) = (hidden_until, now);
        }
    }
}
