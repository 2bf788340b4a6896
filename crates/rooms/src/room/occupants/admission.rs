//! Decides whether a person may enter a room, or create it (XEP-0045 7.2.6 to 7.2.11, 10.1).

use crate::room::lifecycle::RoomLifecycle;
use crate::room::{AccessKind, AccessRequest, Room};
use stentor_engine::{Effects, EntityKey, Now};
use stentor_entity_core::RoomCreators;
use stentor_entity_core::room_model::{JoinTerms, RoomAffiliation, apply_changes};
use stentor_xmpp::{BareJid, FullJid, Stanza, StanzaCondition, StanzaError, StanzaErrorType};

/// Nicknames above the room's limit that are reserved for owners and admins (7.2.9).
const ADMIN_RESERVE: usize = 20;

/// A request to become an occupant or a subscriber.
#[derive(Clone, Copy)]
pub(crate) struct JoinRequest<'a> {
    pub user: &'a BareJid,
    /// The room's address with the nickname.
    pub address: &'a FullJid,
    pub password: Option<&'a str>,
    /// The stanza that is parked while a listener waits.
    pub stanza: &'a Stanza,
}

impl Room {
    /// Calls `then` if a person may enter. Returns false if the request's stanza is parked.
    pub(crate) fn authorize_join(
        &mut self,
        now: Now,
        join: JoinRequest<'_>,
        then: impl FnOnce(&mut Self, &mut Effects),
        effects: &mut Effects,
    ) -> Result<bool, StanzaError> {
        // In an open room, the affiliation that a script gives can be the reason why the person may enter.
        if !matches!(self.lifecycle, RoomLifecycle::Open) {
            self.check_join(now, join)?;
        }
        let JoinRequest { user, address, stanza, .. } = join;
        let request = AccessRequest { user, nick: address.resource(), kind: AccessKind::Entering, stanza };
        let Some(JoinTerms { affiliation, settings, .. }) = self.authorize(now, request, effects)? else {
            return Ok(false);
        };
        if let Some(affiliation) = affiliation {
            self.check_can_enter(join, affiliation)?;
            self.check_nick(user, address)?;
            self.affiliate_by_script(now, user, affiliation, effects)?;
        }
        self.check_join(now, join)?;
        then(self, effects);
        if let Some(Ok(config)) = settings.map(|settings| apply_changes(self.config.clone(), &settings, &[]))
        {
            self.apply_config(now, config, None, effects);
            self.unlock(now, effects);
        }
        Ok(true)
    }

    /// Checks that a person may enter, and may have this nickname.
    pub(super) fn check_join(&self, now: Now, join: JoinRequest<'_>) -> Result<(), StanzaError> {
        if self.lifecycle.exists() {
            self.check_can_enter(join, self.members.effective(join.user))?;
        } else {
            self.check_can_create(now, join.user)?;
            // Others would see the new room's address.
            self.check_not_muted(join.stanza)?;
        }
        self.check_nick(join.user, join.address)
    }

    /// Checks that somebody may create this room. The configuration of the host says who may. If a room of this name
    /// was destroyed lately, only its owners may (10.9).
    fn check_can_create(&self, now: Now, user: &BareJid) -> Result<(), StanzaError> {
        match &self.lifecycle {
            RoomLifecycle::Destroyed(tombstone)
                if !tombstone.allows_recreation(self.hosts.expiry_time(now.unix), user) =>
            {
                let mut error = StanzaError::new(StanzaCondition::Gone);
                if let Some(alternate) = &tombstone.alternate {
                    error = error.with_uri(format!("xmpp:{alternate}?join"));
                }
                Err(match &tombstone.reason {
                    Some(reason) => error.with_text(reason),
                    None => error,
                })
            }
            // A guest's account ends soon, and would leave the room without an owner.
            _ if stentor_xmpp::is_guest(user) => Err(StanzaCondition::NotAllowed.into()),
            _ => {
                let creators = self.hosts.room_service_host(self.jid.domain()).map(|host| host.room_creators);
                match (creators.unwrap_or_default(), self.hosts.entity_of(&user.to_jid())) {
                    (RoomCreators::Anybody, _) => Ok(()),
                    (RoomCreators::Accounts, Some(EntityKey::User(_)))
                        if !self.hosts.are_different_tenants(user.domain(), self.jid.domain()) =>
                    {
                        Ok(())
                    }
                    _ => Err(StanzaCondition::NotAllowed.into()),
                }
            }
        }
    }

    /// Checks that somebody with this affiliation may enter an existing room (7.2.6 to 7.2.11).
    fn check_can_enter(
        &self,
        JoinRequest { user, address, password, .. }: JoinRequest<'_>,
        affiliation: RoomAffiliation,
    ) -> Result<(), StanzaError> {
        self.check_access_as(user, affiliation)?;
        if !self.config.accepts_password(password) {
            Err(StanzaCondition::NotAuthorized.into())
        } else if self.is_full_for(affiliation, address) {
            Err(StanzaError::new(StanzaCondition::ServiceUnavailable).with_type(StanzaErrorType::Wait))
        } else {
            Ok(())
        }
    }

    /// True if the room has no place for a person with this affiliation. A further client of an occupant needs none.
    pub(super) fn is_full_for(&self, affiliation: RoomAffiliation, address: &FullJid) -> bool {
        let reserve = if affiliation >= RoomAffiliation::Admin { ADMIN_RESERVE } else { 0 };
        self.occupants.len() >= self.config.occupants_max() + reserve
            && self.occupants.get(address.resource()).is_none()
    }
}
