//! The boundaries that the operator draws: sealed tenants.

use super::Model;
use crate::actions::Rule;
use crate::cast::{Domain, Person, Room};

impl Model {
    /// True if nothing passes between the two domains.
    pub(super) fn are_sealed_apart(&self, one: Domain, other: Domain) -> bool {
        self.has_rule(Rule::TenantSealed) && one.is_local() && other.is_local() && one != other
    }

    /// True if the person's account neither sends to the other person nor accepts anything from them.
    pub(super) fn is_cut_off_from(&self, person: Person, other: Person) -> bool {
        self.are_sealed_apart(person.domain(), other.domain())
    }

    /// True if the person's account neither sends to the room nor accepts anything from it.
    pub(super) fn is_cut_off_from_room(&self, person: Person, room: Room) -> bool {
        self.are_sealed_apart(person.domain(), room.host())
    }

    /// Applies the boundaries that have moved since `before`. Like a block, a boundary holds back waiting messages.
    pub(super) fn enforce_boundaries(&mut self, before: &Self) {
        for person in Person::LOCAL {
            let is_new =
                |other| self.is_cut_off_from(person, other) && !before.is_cut_off_from(person, other);
            let lost: Vec<Person> = Person::ALL.into_iter().filter(|other| is_new(*other)).collect();
            for other in lost {
                let account = self.account_mut(person);
                account.undelivered.clear();
                for recipients in account.presence_recipients.values_mut() {
                    recipients.remove(&other);
                }
            }
            for room in Room::ALL {
                let is_cut_off = self.is_cut_off_from_room(person, room);
                if is_cut_off != before.is_cut_off_from_room(person, room) {
                    self.on_room_boundary_changed(person, room, is_cut_off);
                }
            }
        }
    }

    fn on_room_boundary_changed(&mut self, person: Person, room: Room, is_cut_off: bool) {
        self.account_mut(person).undelivered.clear();
        if is_cut_off && self.rooms.contains_key(&room) {
            for device in person.devices() {
                self.leave(device, room);
            }
        }
        self.on_room_block_changed(person, room, is_cut_off);
    }
}
