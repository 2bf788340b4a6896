//! The boundaries that the operator draws: sealed tenants, and restricted accounts.

use super::{Model, Verdict};
use crate::actions::Rule;
use crate::cast::{Domain, Node, Person, Room};

impl Model {
    /// True if nothing passes between the two domains.
    pub(super) fn are_sealed_apart(&self, one: Domain, other: Domain) -> bool {
        self.has_rule(Rule::TenantSealed) && one.is_local() && other.is_local() && one != other
    }

    /// True if the person's account neither sends to the other person nor accepts anything from them.
    pub(super) fn is_cut_off_from(&self, person: Person, other: Person) -> bool {
        self.are_sealed_apart(person.domain(), other.domain())
            || (self.is_restricted(person) && other.domain() != person.domain())
    }

    /// True if the person's account neither sends to the room nor accepts anything from it.
    pub(super) fn is_cut_off_from_room(&self, person: Person, room: Room) -> bool {
        let is_of_own_group = room == Room::Sales && self.group.contains(&person);
        self.are_sealed_apart(person.domain(), room.host())
            || (self.is_restricted(person) && !is_of_own_group)
    }

    pub(crate) fn is_restricted(&self, person: Person) -> bool {
        !self.account(person).classes.is_empty()
    }

    /// True if two accounts of one domain need a common group to reach each other, and have none.
    pub(super) fn lack_common_group(&self, one: Person, other: Person) -> bool {
        one != other
            && one.domain() == other.domain()
            && (self.is_restricted(one) || self.is_restricted(other))
            && !self.share_group(one, other)
    }

    /// Whether the sender reaches the recipient through a room that both reach. There they need no common group.
    pub(super) fn may_reach_in_room(&self, sender: Person, recipient: Person) -> Verdict {
        if !self.lack_common_group(sender, recipient) {
            return self.may_reach(sender, recipient);
        }
        let mut unrestricted = self.clone();
        unrestricted.account_mut(sender).classes.clear();
        unrestricted.account_mut(recipient).classes.clear();
        unrestricted.may_reach(sender, recipient)
    }

    /// Whether the restrictions of the person and of the owner leave the node to the person.
    pub(super) fn may_reach_node(&self, node: Node, person: Person) -> Verdict {
        if node.is_personal {
            return (!self.is_cut_off_from(person, node.owner)
                && !self.lack_common_group(person, node.owner))
            .into();
        }
        // The node may not learn who the contacts of a restricted owner are.
        Verdict::open_if(self.is_restricted(node.owner)) & !self.is_restricted(person)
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
