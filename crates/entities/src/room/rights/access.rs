//! Read access for people who need not be in the room: to its archive, its subject and its picture (XEP-0045 14.4,
//! XEP-0313 6.1.2).

use super::privileges::RoomAffiliation;
use crate::room::Room;
use crate::room::lifecycle::RoomLifecycle;
use stentor_xmpp::Jid;

impl Room {
    /// True if `reader` may read the room's messages: as an occupant, as a subscriber, or as somebody who could enter
    /// without a password.
    pub(crate) fn is_readable_by(&self, reader: &Jid) -> bool {
        // Some apps query the archive right after their request to enter, which had the password.
        let is_in =
            |client| self.occupants.by_client(&client).is_some() || self.occupant_lists.is_admitted(&client);
        match self.affiliation_of(reader) {
            RoomAffiliation::Owner => true,
            RoomAffiliation::Outcast => false,
            _ if matches!(self.lifecycle, RoomLifecycle::Locked) => false,
            _ if reader.to_full().is_some_and(is_in) => true,
            _ if self.subscribers().all().contains_key(&reader.to_bare()) => true,
            _ if self.config.password().is_some() => false,
            affiliation => affiliation >= RoomAffiliation::Member || !self.config.is_members_only,
        }
    }
}
