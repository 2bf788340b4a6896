//! Large rooms do not show all occupants to everybody. Otherwise, each arrival and departure would cost a stanza for
//! each occupant, and a phone that enters would get thousands. Moderators are always shown. The configuration says
//! how many of the others are shown (the field `presencemax`). When one of them leaves, the next one is shown.
//! So all occupants see the same list at any time.

use super::presence::PresenceDetails;
use crate::room::{Room, RoomTimer};
use stentor_engine::Effects;
use stentor_entity_core::room_model::{OccupantRole, RoomConfig, VISIBLE_LIMIT};

/// The number of stanzas that are sent at once if many occupants have to be shown or hidden, for example after a
/// change of the configuration.
const BATCH_SIZE: usize = 20_000;
/// The milliseconds until the next batch is sent.
const BATCH_INTERVAL: u64 = 200;

/// The state of the pending work to show and hide occupants.
#[derive(Debug, Default)]
pub(crate) struct VisibilityUpdate {
    /// There may be occupants who have to be shown or hidden, or to whom the room has to give voice.
    is_dirty: bool,
    /// The limit was lowered, and more occupants may still be shown than it allows.
    is_limit_lowered: bool,
}

/// The most occupants who are shown besides the moderators.
fn visible_max(config: &RoomConfig) -> usize {
    if config.shown_max == 0 { VISIBLE_LIMIT } else { config.shown_max }
}

impl Room {
    /// True if an occupant with this role is to be shown to the others. `is_visible` says whether he is shown now.
    pub(crate) fn should_be_visible(&self, role: OccupantRole, is_visible: bool) -> bool {
        self.is_eligible_for_visibility(role, is_visible || self.has_visible_capacity())
    }

    fn is_eligible_for_visibility(&self, role: OccupantRole, has_visible_capacity: bool) -> bool {
        self.config.shown_roles.contains(&role) && (has_visible_capacity || role == OccupantRole::Moderator)
    }

    /// True if the room can show one more occupant who is not a moderator.
    fn has_visible_capacity(&self) -> bool {
        let max = visible_max(&self.config);
        self.occupants.len() < max || self.occupants.visible_count() < max
    }

    /// The configuration has changed who is shown, or who has voice.
    pub(crate) fn invalidate_visibility(&mut self) {
        self.visibility.is_dirty = true;
    }

    /// The configuration has changed from `before`, which may have shown other occupants.
    pub(crate) fn on_visibility_configured(&mut self, before: &RoomConfig) {
        self.visibility.is_limit_lowered |= visible_max(&self.config) < visible_max(before);
        self.invalidate_visibility();
    }

    /// Called after each event. Gives voice to visitors if the room is no longer moderated. Shows occupants who now fit
    /// within the limit, and hides those who are no longer to be shown.
    pub(crate) fn update_visibility(&mut self, effects: &mut Effects) {
        self.visibility.is_dirty |= self.occupants.take_left();
        if !self.visibility.is_dirty || effects.is_timer_set(RoomTimer::Visibility as u64) {
            return;
        }
        if !self.grant_pending_voice(BATCH_SIZE, effects) {
            RoomTimer::Visibility.set(BATCH_INTERVAL, effects);
            return;
        }
        for _ in 0..(BATCH_SIZE / self.occupants.len().max(1)).max(1) {
            let has_visible_capacity = self.has_visible_capacity();
            self.visibility.is_limit_lowered = self.visibility.is_limit_lowered
                && self.occupants.visible_count() > visible_max(&self.config);
            let wrong = self.occupants.iter().find_map(|occupant| {
                let keeps_place = occupant.is_visible && !self.visibility.is_limit_lowered;
                let is_visible =
                    self.is_eligible_for_visibility(occupant.role, has_visible_capacity || keeps_place);
                (is_visible != occupant.is_visible).then(|| (occupant.clone(), is_visible))
            });
            let Some((before, is_visible)) = wrong else {
                self.visibility.is_dirty = false;
                return;
            };
            self.occupants.change(before.nick(), before.role, is_visible, effects);
            if !is_visible {
                self.send_presence_to_others(
                    &before,
                    &PresenceDetails { is_unavailable: true, ..PresenceDetails::default() },
                    effects,
                );
            } else if let Some(occupant) = self.occupants.get(before.nick()) {
                self.send_presence_to_others(occupant, &PresenceDetails::default(), effects);
            }
        }
        RoomTimer::Visibility.set(BATCH_INTERVAL, effects);
    }
}
