//! The room of a [group](crate::groups). The group creates it, and decides who is a member. It has no owner, unless an
//! operator names one.

use crate::groups::{self, ROOM_RECORD, RoomClaim};
use crate::protocol::groups::{RoomLoss, RoomUpdate, RoomUpdated};
use crate::protocol::{Internal, json};
use crate::room::collection::ROOM;
use crate::room::{Affiliation, Fact, InRoom, Listener};
use crate::stored;
use crate::user::Recover;
use stentor_engine::FormatLevel;
use stentor_xmpp::{BareJid, Stanza};

/// The claim of a group, if the room belongs to one.
#[derive(Default)]
pub(crate) struct Claimed(Option<RoomClaim>);

impl Listener for Claimed {
    const RECORDS: &[(&str, Recover<Self>)] =
        &[(ROOM_RECORD, |claim, record| claim.0 = stored::read(record))];
    /// The claim ends only after the group was told.
    const OUTLIVES_ROOM: bool = true;

    fn hear(room: &mut InRoom<'_, Self>, fact: Fact<'_>) {
        match fact {
            Fact::Unaffiliated(person) => room.report_loss(Some(person)),
            Fact::Changed if !room.stage().exists() && room.0.is_some() => {
                room.report_loss(None);
                room.0 = None;
            }
            _ => {}
        }
    }

    fn take(room: &mut InRoom<'_, Self>, stanza: &Stanza) -> bool {
        RoomUpdate::within(stanza).map(|update| room.follow_group(update)).is_some()
    }

    fn governs(&self) -> bool {
        self.0.is_some()
    }
}

impl InRoom<'_, Claimed> {
    /// Asks the group to say again whether this person is a member, or to make the whole room again.
    fn report_loss(&mut self, person: Option<&BareJid>) {
        let Some(host) = self.0.as_ref().and_then(|claim| BareJid::parse(&claim.host).ok()) else { return };
        let local = person.and_then(BareJid::local).map(str::to_owned);
        let is_stranger = person.is_some_and(|person| local.is_none() || person.domain() != host.domain());
        if is_stranger || self.hosts().level < FormatLevel::V3 || self.hosts().is_closed(host.domain()) {
            return;
        }
        let (id, key) = (self.jid().local().unwrap_or_default().to_owned(), groups::key(&host));
        let report = RoomLoss { id, local }.to_message(self.jid(), key.jid());
        self.post([(key, report)]);
    }

    /// Applies and confirms an update of the group, unless a later one was applied.
    fn follow_group(&mut self, update: RoomUpdate) {
        let Ok(host) = BareJid::parse(&update.host) else { return };
        if update.is_wanted && self.0.is_none() {
            self.join_group(&update);
        }
        let mut since = None;
        if let Some(claim) = self.0.as_mut().filter(|claim| claim.host == update.host) {
            if update.version < claim.version {
                return;
            }
            // The room of an earlier group takes nobody in. The members of that group may still have to leave.
            let is_own = claim.is_of(update.created);
            (claim.version, since) = (update.version, is_own.then_some(claim.since));
            let is_renamed = is_own && std::mem::replace(&mut claim.name, update.name.clone()) != update.name;
            let record = json(claim);
            self.out.put(ROOM, ROOM_RECORD, record);
            if is_renamed {
                self.configure(|config| config.name.clone_from(&update.name));
            }
            for (local, is_member) in &update.people {
                let Ok(person) = BareJid::new(Some(local), &update.host) else { continue };
                self.follow_member(&person, *is_member && is_own);
            }
        }
        let (id, key) = (self.jid().local().unwrap_or_default().to_owned(), groups::key(&host));
        let people = update.people.into_iter().map(|(local, _)| local).collect();
        let answer = RoomUpdated { id, version: update.version, people, since }.to_order(key.jid());
        self.out.relay(key, answer);
    }

    /// Creates the room. One that exists is taken only if it was imported, as the group was.
    fn join_group(&mut self, update: &RoomUpdate) {
        if !self.stage().exists() {
            self.configure(|config| {
                config.name.clone_from(&update.name);
                // Clients encrypt in a room that has only members, and shows their addresses.
                (config.is_members_only, config.is_non_anonymous, config.is_persistent) = (true, true, true);
                (config.is_public, config.members_invite) = (false, false);
            });
        } else if !(update.is_imported && self.is_imported()) {
            return;
        }
        let (host, name, version) = (update.host.clone(), update.name.clone(), update.version);
        self.0 = Some(RoomClaim { v: 1, host, name, since: version, version });
    }

    /// A person who leaves the group also loses a higher affiliation. A ban stays. Members get a bookmark, and no invitation.
    fn follow_member(&mut self, person: &BareJid, is_member: bool) {
        match (is_member, self.affiliations().get(person).map(|it| it.affiliation)) {
            (true, None) => {
                if let Err(error) = self.add_member(person) {
                    self.out.limit_reached(error.text.unwrap_or_default());
                }
            }
            (true, Some(_)) | (false, None | Some(Affiliation::Outcast)) => {}
            (false, Some(_)) => self.remove_member(person),
        }
    }
}
