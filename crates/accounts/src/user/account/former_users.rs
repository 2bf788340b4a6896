//! The rights of a [former user](FormerUserRecord) of an old server. They are dormant while the name has no account.
//! They return with the same person, and end with anybody else, in the write that creates the account.

use crate::user::User;
use stentor_engine::{CommandReply, Effects, EntityKey, Now};
use stentor_entity_core::account_model::collection::{AUTHORSHIP, STATE};
use stentor_entity_core::account_model::{DormantRights, FormerUserRecord};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::RecordFormerUser;
use stentor_entity_core::protocol::nodes::NodeUserRemoval;
use stentor_entity_core::protocol::rooms::RoomUserRemoval;
use stentor_entity_core::protocol::subscriptions::ResumeSubscription;
use stentor_entity_core::state::stored;
use stentor_xmpp::{BareJid, PresenceType, Stanza, is_guest};

/// The person who gets a name, compared with the former user whom imported data means by it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NameHolder {
    /// An import or a login provider brings the account. An operator may create it in advance for the provider.
    Same,
    /// An operator creates the account, or somebody registers it.
    New,
}

/// The reason why a former user's rights end.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RightsEnd {
    NameTaken,
    Removal,
}

impl User {
    /// Restores the record of a name without an account.
    pub(crate) fn recover_dormant_rights(&mut self, record: &[u8]) {
        if let Some(FormerUserRecord::Dormant(rights)) = stored::decode(record) {
            self.dormant_rights = Some(Box::new(rights));
        }
    }

    /// Stores the dormant rights, if there are any.
    pub(crate) fn put_dormant_rights(&self, effects: &mut Effects) {
        if let Some(rights) = &self.dormant_rights {
            FormerUserRecord::Dormant((**rights).clone()).put(effects);
        }
    }

    /// Handles an import's report that its data mentions this name.
    pub(super) fn record_former_user(
        &mut self,
        request: RecordFormerUser,
        effects: &mut Effects,
    ) -> CommandReply {
        if self.account.is_some() && request.is_taken {
            FormerUserRecord::Taken.put(effects);
        } else if self.account.is_some() {
            put_authorship(&request.rights, effects);
        } else if self.can_have_account() {
            self.dormant_rights.get_or_insert_default().merge(request.rights);
            self.put_dormant_rights(effects);
        }
        CommandReply::Done
    }

    /// Removes a former user for an erasure. That leaves the same state as the removal of an account.
    pub(super) fn remove_former_user(&mut self, now: Now, effects: &mut Effects) -> CommandReply {
        if self.account.is_some() {
            return CommandReply::Exists;
        }
        if self.can_have_account() {
            let rights = self.dormant_rights.take().unwrap_or_default();
            self.clear_name(now, true, effects);
            self.end_rights(now, &rights, RightsEnd::Removal, effects);
        }
        CommandReply::Done
    }

    /// Returns the dormant rights to the account that has just been created, or ends them.
    pub(super) fn settle_dormant_rights(
        &mut self,
        now: Now,
        rights: DormantRights,
        holder: NameHolder,
        effects: &mut Effects,
    ) {
        if holder == NameHolder::New {
            FormerUserRecord::Taken.put(effects);
            self.end_rights(now, &rights, RightsEnd::NameTaken, effects);
            return;
        }
        effects.delete(STATE, FormerUserRecord::KEY);
        put_authorship(&rights, effects);
        for (room, subscription) in rights.subscriptions {
            let Ok(room) = BareJid::parse(&room) else { continue };
            let request = ResumeSubscription { nick: subscription.nick, nodes: subscription.nodes };
            let message = request.to_message(&self.jid, &room);
            self.delivery.post(now, EntityKey::Room(room), message, effects);
        }
    }

    fn can_have_account(&self) -> bool {
        self.jid.local().is_some() && !self.is_closed && !is_guest(&self.jid)
    }

    /// Sends each grantor the messages that a removed account would.
    fn end_rights(&mut self, now: Now, rights: &DormantRights, end: RightsEnd, effects: &mut Effects) {
        let is_taken = end == RightsEnd::NameTaken;
        let room_removal = RoomUserRemoval { is_imported_only: is_taken };
        let node_removal = NodeUserRemoval { jid: None, keeps_node: is_taken };
        for grantor in &rights.grantors {
            let Ok(to) = BareJid::parse(grantor) else { continue };
            let Some(target) = self.hosts.entity_of(&to.to_jid()) else { continue };
            let presence = |kind| Stanza::presence(kind).with_from(&self.jid).with_to(&to);
            let stanzas = match target {
                EntityKey::Room(_) => vec![room_removal.to_message(&self.jid, &to)],
                EntityKey::Node(_) => vec![node_removal.to_message(&self.jid, &to)],
                // RFC 6121 2.5.2
                EntityKey::User(_) => vec![
                    presence(PresenceType::Unsubscribe),
                    presence(PresenceType::Unsubscribed),
                    node_removal.to_message(&self.jid, &to),
                ],
                _ => continue,
            };
            for stanza in stanzas {
                self.delivery.post(now, target.clone(), stanza, effects);
            }
        }
    }
}

fn put_authorship(rights: &DormantRights, effects: &mut Effects) {
    for address in &rights.written_in {
        effects.put(AUTHORSHIP, address.as_str(), "{}");
    }
}
