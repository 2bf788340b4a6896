//! The room of a [group](crate::groups). The group creates it, and decides who is a member. It has no owner, unless an
//! operator names one.

use super::Room;
use super::collection::ROOM;
use super::rights::{Affiliated, Affiliation};
use crate::groups::{self, ROOM_RECORD, RoomClaim};
use crate::protocol::{
    Internal,
    groups::{RoomUpdate, RoomUpdated},
};
use stentor_engine::{Effects, Now};
use stentor_xmpp::BareJid;

impl Room {
    /// Applies and confirms an update of the group, unless a later one was applied.
    pub(super) fn follow_group(&mut self, now: Now, update: RoomUpdate, effects: &mut Effects) {
        let Ok(host) = BareJid::parse(&update.host) else { return };
        if update.is_wanted && self.claim.is_none() {
            self.join_group(now, &update, effects);
        }
        let mut since = None;
        if let Some(claim) = self.claim.as_mut().filter(|claim| claim.host == update.host) {
            if update.version < claim.version {
                return;
            }
            (claim.version, since) = (update.version, Some(claim.since));
            let is_renamed = std::mem::replace(&mut claim.name, update.name.clone()) != update.name;
            effects.put(ROOM, ROOM_RECORD, serde_json::to_vec(claim).unwrap_or_default());
            if is_renamed {
                let mut config = self.config.clone();
                config.name.clone_from(&update.name);
                self.apply(now, config, effects);
            }
            for (local, is_member) in &update.people {
                let Ok(person) = BareJid::new(Some(local), &update.host) else { continue };
                self.follow_member(now, &person, *is_member, effects);
            }
        }
        let (id, people) = (self.jid.local().unwrap_or_default().to_owned(), update.people.into_iter());
        let people = people.map(|(local, _)| local).collect();
        RoomUpdated { id, version: update.version, people, since }.send(groups::key(&host), effects);
    }

    /// Creates the room. One that exists is taken only if it was imported, as the group was.
    fn join_group(&mut self, now: Now, update: &RoomUpdate, effects: &mut Effects) {
        if !self.stage.exists() {
            self.found(now, None, effects);
            let config = &mut self.config;
            config.name.clone_from(&update.name);
            // Clients encrypt in a room that has only members, and shows their addresses.
            (config.is_members_only, config.is_non_anonymous, config.is_persistent) = (true, true, true);
            (config.is_public, config.members_invite) = (false, false);
            self.put_config(effects);
            self.unlock(now, effects);
        } else if !(update.is_imported && self.imported.is_some()) {
            return;
        }
        let (host, name, version) = (update.host.clone(), update.name.clone(), update.version);
        self.claim = Some(Box::new(RoomClaim { v: 1, host, name, since: version, version }));
    }

    /// A person who leaves the group also loses a higher affiliation. A ban stays. Nobody is invited, since members get a bookmark.
    fn follow_member(&mut self, now: Now, person: &BareJid, is_member: bool, effects: &mut Effects) {
        match (is_member, self.affiliations.get(person).map(|it| it.affiliation)) {
            (true, None) => match self.affiliations.check_room_for(person) {
                Ok(()) => {
                    self.set_affiliation(now, person, Affiliated::new(Affiliation::Member), effects);
                    self.tell_occupants(person, Affiliation::Member, effects);
                }
                Err(error) => effects.limit_reached(error.text.unwrap_or_default()),
            },
            (true, Some(_)) | (false, None | Some(Affiliation::Outcast)) => {}
            (false, Some(_)) => {
                self.affiliate(now, person, Affiliated::new(Affiliation::None), None, effects)
            }
        }
    }
}
