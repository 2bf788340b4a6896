//! Large rooms do not show all occupants to everybody. Otherwise, each arrival and departure would cost a stanza for
//! each occupant, and a phone that enters would get thousands. Moderators are always shown. The configuration says
//! how many of the others are shown (the field `presencemax`). When one of them leaves, the next one is shown.
//! So all occupants see the same list at any time.

use super::presence::Notice;
use crate::room::lifecycle::SHOWN_LIMIT;
use crate::room::rights::Role;
use crate::room::{Room, Timer};
use stentor_engine::Effects;

/// The number of stanzas that are sent at once if many occupants have to be shown or hidden, for example after a
/// change of the configuration.
const AT_ONCE: usize = 20_000;
/// The milliseconds until the next ones are sent.
const MORE_AFTER: u64 = 200;

/// The work that is left.
#[derive(Debug, Default)]
pub(crate) struct Crowd {
    /// There may be occupants who have to be shown or hidden, or to whom the room has to give voice.
    is_unsettled: bool,
    /// The timer for the rest of the work is set.
    is_timed: bool,
}

impl Room {
    /// True if an occupant with this role is to be shown to the others. `is_shown` says whether he is shown now.
    pub(crate) fn should_show(&self, role: Role, is_shown: bool) -> bool {
        self.is_to_be_shown(role, is_shown || self.has_place())
    }

    fn is_to_be_shown(&self, role: Role, has_place: bool) -> bool {
        self.config.shown_roles.contains(&role) && (has_place || role == Role::Moderator)
    }

    /// True if the room can show one more occupant who is not a moderator.
    fn has_place(&self) -> bool {
        let most = if self.config.shown_max == 0 { SHOWN_LIMIT } else { self.config.shown_max };
        self.occupants.len() < most || self.occupants.shown() < most
    }

    /// The configuration has changed who is shown, or who has voice.
    pub(crate) fn unsettle_crowd(&mut self) {
        self.crowd.is_unsettled = true;
    }

    /// The timer has expired: continues the work.
    pub(crate) fn crowd_goes_on(&mut self, effects: &mut Effects) {
        self.crowd.is_timed = false;
        self.settle_crowd(effects);
    }

    /// Called after each event. Gives voice to visitors if the room is no longer moderated. Shows occupants for whom there is room now, and hides those who are no longer to be
    /// shown.
    pub(crate) fn settle_crowd(&mut self, effects: &mut Effects) {
        self.crowd.is_unsettled |= self.occupants.take_left();
        if !self.crowd.is_unsettled || self.crowd.is_timed {
            return;
        }
        if !self.give_due_voice(AT_ONCE, effects) {
            self.crowd.is_timed = true;
            return Timer::Crowd.set(MORE_AFTER, effects);
        }
        for _ in 0..(AT_ONCE / self.occupants.len().max(1)).max(1) {
            let has_place = self.has_place();
            let wrong = self.occupants.iter().find_map(|occupant| {
                let is_shown = self.is_to_be_shown(occupant.role, has_place || occupant.is_shown);
                (is_shown != occupant.is_shown).then(|| (occupant.clone(), is_shown))
            });
            let Some((before, is_shown)) = wrong else {
                return self.crowd.is_unsettled = false;
            };
            self.occupants.change(before.nick(), before.role, is_shown, effects);
            if !is_shown {
                self.show_others(&before, &Notice { is_gone: true, ..Notice::default() }, effects);
            } else if let Some(occupant) = self.occupants.get(before.nick()) {
                self.show_others(occupant, &Notice::default(), effects);
            }
        }
        self.crowd.is_timed = true;
        Timer::Crowd.set(MORE_AFTER, effects);
    }
}
