//! The room of a [group](stentor_entity_core::groups). The group creates it, and decides who is a member. It has no
//! owner, unless an operator names one.

use crate::room::{RoomFact, RoomListener, RoomView};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use stentor_entity_core::groups::{self, ROOM_RECORD, RoomClaim};
use stentor_entity_core::protocol::groups::{GroupRoomLoss, GroupRoomUpdate, GroupRoomUpdateAck};
use stentor_entity_core::protocol::{InternalElement, json};
use stentor_entity_core::room_model::collection::ROOM;
use stentor_entity_core::room_model::{AffiliationRecord, RoomAffiliation};
use stentor_entity_core::state::{ListenerRecoverFn, stored};
use stentor_xmpp::{BareJid, Stanza};

/// The prefix of the name of each [`ListedGroupMember`].
const MEMBER_PREFIX: &str = "group member ";

/// A room's state of the group to which it belongs.
#[derive(Default)]
pub(crate) struct GroupRoomListener {
    /// `None` if the room belongs to no group.
    claim: Option<RoomClaim>,
    /// The accounts in the group, if [`RoomClaim::lists_members`], each with its [`ListedGroupMember::dormant`]. The room
    /// can have further members.
    members: BTreeMap<BareJid, Option<AffiliationRecord>>,
}

/// The record of an account that is in the room's group.
#[derive(Serialize, Deserialize)]
struct ListedGroupMember {
    jid: String,
    /// The affiliation that the account gets back when the group is no longer dormant. From format level 8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    dormant: Option<AffiliationRecord>,
}

impl RoomListener for GroupRoomListener {
    const RECORDS: &[(&str, ListenerRecoverFn<Self>)] = &[
        (ROOM_RECORD, |state, record| state.claim = stored::decode(record)),
        (MEMBER_PREFIX, |state, record| {
            let member = stored::decode::<ListedGroupMember>(record);
            state
                .members
                .extend(member.and_then(|member| Some((BareJid::parse(&member.jid).ok()?, member.dormant))));
        }),
    ];
    /// The claim ends only after the group was notified.
    const OUTLIVES_ROOM: bool = true;

    fn on_fact(room: &mut RoomView<'_, Self>, fact: RoomFact<'_>) {
        match fact {
            RoomFact::Loaded | RoomFact::RulesChanged => room.request_member_list(),
            RoomFact::Unaffiliated(user) => room.report_loss(Some(user)),
            RoomFact::Changed if !room.lifecycle().exists() && room.claim.is_some() => {
                room.report_loss(None);
                room.claim = None;
                room.members.clear();
            }
            _ => {}
        }
    }

    fn intercept(room: &mut RoomView<'_, Self>, stanza: &Stanza) -> bool {
        let Some(update) = GroupRoomUpdate::from_stanza(stanza) else { return false };
        room.apply_group_update(update);
        true
    }

    fn manages_membership(&self) -> bool {
        self.claim.is_some()
    }

    fn assigned_name(&self) -> Option<&str> {
        self.claim.as_ref().map(|claim| claim.name.as_str())
    }

    fn manages_member(&self, user: &BareJid) -> bool {
        self.members.get(user).is_some_and(Option::is_none)
    }
}

impl RoomView<'_, GroupRoomListener> {
    /// Asks the group for all its members, if the room became the group's below format level 4.
    fn request_member_list(&mut self) {
        let is_due = self.claim.as_ref().is_some_and(|claim| !claim.lists_members)
            && !self.hosts().is_closed(self.jid().domain());
        if !is_due {
            return;
        }
        let Some(claim) = self.claim.as_mut() else { return };
        claim.lists_members = true;
        let record = json(claim);
        self.out.put(ROOM, ROOM_RECORD, record);
        self.report_loss(None);
    }

    /// Asks the group to resend whether this person is a member, or to recreate the whole room.
    fn report_loss(&mut self, user: Option<&BareJid>) {
        let Some(host) = self.claim.as_ref().and_then(|claim| BareJid::parse(&claim.host).ok()) else {
            return;
        };
        let local = user.and_then(BareJid::local).map(str::to_owned);
        let is_outside_host = user.is_some_and(|user| local.is_none() || user.domain() != host.domain());
        if is_outside_host || self.hosts().is_closed(host.domain()) {
            return;
        }
        let id = self.jid().local().unwrap_or_default().to_owned();
        let key = groups::key(&host);
        let report = GroupRoomLoss { id, local }.to_message(self.jid(), key.jid());
        self.post([(key, report)]);
    }

    /// Applies and confirms an update of the group, unless a later one was applied.
    fn apply_group_update(&mut self, update: GroupRoomUpdate) {
        let Ok(host) = BareJid::parse(&update.host) else { return };
        if update.is_wanted && self.claim.is_none() {
            self.join_group(&update);
        }
        let mut since = None;
        if let Some(claim) = self.claim.as_mut().filter(|claim| claim.host == update.host) {
            if update.version < claim.version {
                return;
            }
            // The room of an earlier group takes nobody in. The members of that group may still have to leave.
            let is_own = claim.belongs_to(update.created);
            claim.version = update.version;
            since = is_own.then_some(claim.since);
            let is_renamed = is_own && claim.name != update.name;
            if is_renamed {
                claim.name.clone_from(&update.name);
            }
            let lists_members = claim.lists_members;
            let record = json(claim);
            self.out.put(ROOM, ROOM_RECORD, record);
            if is_renamed {
                self.configure(|config| config.name.clone_from(&update.name));
            }
            for (local, is_member) in &update.people {
                let Ok(user) = BareJid::new(Some(local), &update.host) else { continue };
                let is_member = *is_member && is_own;
                if is_member && update.is_dormant {
                    self.suspend_affiliation(&user);
                    continue;
                }
                // A member whose ban was lifted is not new. A notice would let a blocked admin reach that person.
                let is_announced = update.announced.contains(local) && !self.members.contains_key(&user);
                if is_member && lists_members {
                    self.activate_member(&user);
                }
                self.sync_member(&user, is_member, is_announced);
                if !is_member && self.members.remove(&user).is_some() {
                    self.out.delete(ROOM, format!("{MEMBER_PREFIX}{user}"));
                }
            }
        }
        let id = self.jid().local().unwrap_or_default().to_owned();
        let key = groups::key(&host);
        let users = update.people.into_iter().map(|(local, _)| local).collect();
        let ack =
            GroupRoomUpdateAck { id, version: update.version, people: users, since }.to_command(key.jid());
        self.out.relay(key, ack);
    }

    /// Creates the room. One that exists is taken only if it was imported, as the group was.
    fn join_group(&mut self, update: &GroupRoomUpdate) {
        if !self.lifecycle().exists() {
            self.configure(|config| {
                config.name.clone_from(&update.name);
                // Clients encrypt in a room that has only members, and shows their addresses.
                config.is_members_only = true;
                config.is_non_anonymous = true;
                config.is_persistent = true;
                config.is_public = false;
                config.members_invite = false;
            });
        } else if !(update.is_imported && self.is_imported()) {
            return;
        }
        let host = update.host.clone();
        let name = update.name.clone();
        let version = update.version;
        self.claim = Some(RoomClaim { v: 1, host, name, since: version, version, lists_members: true });
    }

    /// Stores that an account is in the group, and returns the affiliation that it had while the group was active.
    fn list_member(
        &mut self,
        user: &BareJid,
        dormant: Option<AffiliationRecord>,
    ) -> Option<AffiliationRecord> {
        let before = self.members.insert(user.clone(), dormant.clone());
        if before.as_ref() != Some(&dormant) {
            let member = ListedGroupMember { jid: user.to_string(), dormant };
            self.out.put(ROOM, format!("{MEMBER_PREFIX}{user}"), stored::encode(&member));
        }
        before.flatten()
    }

    /// Takes a member of a dormant group out of the room, and keeps the affiliation. A ban stays in force.
    fn suspend_affiliation(&mut self, user: &BareJid) {
        let is_suspended = self.members.get(user).is_some_and(Option::is_some);
        let Some(record) = self.members().affiliation(user).cloned() else { return };
        if !is_suspended && record.affiliation >= RoomAffiliation::Member {
            self.list_member(user, Some(record));
            self.remove_member(user);
        }
    }

    /// Lists a member of an active group. A suspended affiliation returns, unless the room has set another one meanwhile.
    fn activate_member(&mut self, user: &BareJid) {
        let Some(record) = self.list_member(user, None) else { return };
        if self.members().accepted(user) == RoomAffiliation::None
            && let Err(error) = self.restore_affiliation(user, record)
        {
            self.out.limit_reached(error.text.unwrap_or_default());
        }
    }

    /// Adds or removes a member. A person who leaves the group also loses a higher affiliation. A ban stays. Members
    /// get a bookmark, and no invitation.
    fn sync_member(&mut self, user: &BareJid, is_member: bool, is_announced: bool) {
        // A membership by invitation is provisional, and the group's replaces it.
        let record = self.members().affiliation(user).filter(|record| !(is_member && record.is_invited));
        match (is_member, record.map(|record| record.affiliation)) {
            (true, None) => {
                if let Err(error) = self.add_member(user, is_announced) {
                    self.out.limit_reached(error.text.unwrap_or_default());
                }
            }
            (true, Some(_)) | (false, None | Some(RoomAffiliation::Outcast)) => {}
            (false, Some(_)) => self.remove_member(user),
        }
    }
}
