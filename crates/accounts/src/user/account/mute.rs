//! The [mute](stentor_entity_core::mutes) of an account. Its record is loaded with the account, so a stanza needs no
//! read. The first event after its end removes it, so it needs no timer.

use crate::user::contacts::bare_presence;
use crate::user::feature::StanzaDirection;
use crate::user::{Resource, User};
use stentor_engine::{Effects, Now};
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::mutes::{
    MUTED, Mute, MuteRecord, MuteScope, neutral_address, strip_presence, strip_text,
};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::rooms::MutedSender;
use stentor_entity_core::stanza::response::StanzaResult;
use stentor_entity_core::state::stored;
use stentor_xmpp::{Jid, PresenceType, Stanza, StanzaKind, ns};

impl Resource {
    /// The client's addresses in rooms, of this server and of others.
    fn room_addresses(&self) -> impl Iterator<Item = &Jid> {
        let recipients = self.directed.iter().flat_map(|directed| directed.iter());
        recipients
            .filter(|to| self.occupant_records.is_present(to.bare()) || self.is_in_remote_room(to.bare()))
    }
}

impl User {
    /// Mutes the account, or lifts its mute.
    pub(in crate::user) fn set_mute(&mut self, now: Now, mute: Option<Mute>, effects: &mut Effects) {
        let Some(mute) = mute else {
            self.mute = None;
            return effects.delete(STATE, MUTED);
        };
        let addresses = self.resources.iter().flat_map(Resource::room_addresses);
        let nicknames = addresses.filter_map(Jid::resource).map(str::to_owned);
        let record = MuteRecord::new(mute, self.mute.as_deref(), nicknames);
        effects.put(STATE, MUTED, stored::encode(&record));
        self.mute = Some(Box::new(record));
        self.withdraw_status(now, effects);
    }

    /// Removes a mute whose time is over. It runs before each event.
    pub(in crate::user) fn end_expired_mute(&mut self, now: Now, effects: &mut Effects) {
        if self.mute.as_ref().is_some_and(|record| record.mute.until <= now.unix) {
            self.set_mute(now, None, effects);
        }
    }

    /// Replaces all presence that others have of the account by one without text.
    fn withdraw_status(&mut self, now: Now, effects: &mut Effects) {
        if let Some((at, _)) = self.last_activity {
            self.put_last_activity(at, "", effects);
        }
        self.change_presence(strip_presence, effects);
        let attachments: Vec<u64> = self.resources.iter().map(|resource| resource.attachment).collect();
        for attachment in attachments {
            let Some(index) = self.index_of(attachment) else { continue };
            let Some(resource) = self.resources.get(index) else { continue };
            // The content of directed presence is not kept, so the client's own presence takes its place.
            let presence = match &resource.presence {
                Some(presence) => presence.stanza.clone(),
                None => bare_presence(PresenceType::Available, resource.jid.to_jid()),
            };
            for to in resource.directed.clone().iter().flat_map(|directed| directed.iter()) {
                let directed = presence.clone().with_to(to.clone());
                if self.check_guards(StanzaDirection::Sent, &directed).is_none() {
                    self.on_directed_presence(now, index, directed, effects);
                }
            }
        }
    }

    /// Applies the mute to a stanza in the account's name.
    pub(in crate::user) fn filter_muted(&self, stanza: &mut Stanza) -> StanzaResult {
        match &self.mute {
            Some(record) if !strip_text(stanza) => Err(record.mute.error(MuteScope::Account)),
            _ => Ok(()),
        }
    }

    /// Applies the mute to a stanza of the client at `index`, and to the nickname that it asks for.
    pub(in crate::user) fn filter_muted_client(&self, index: usize, stanza: &mut Stanza) -> StanzaResult {
        let Some((record, resource)) = self.mute.as_deref().zip(self.resources.get(index)) else {
            return Ok(());
        };
        self.filter_muted(stanza)?;
        let Some((to, nickname)) = stanza.to().cloned().zip(requested_nickname(stanza)) else {
            return Ok(());
        };
        let is_known_nickname = record.is_known_nickname(&self.jid, &nickname);
        if self.hosts.is_room_service(to.domain()) {
            stanza.push(&MutedSender { until: record.mute.until, is_known_nickname }.to_element());
            return Ok(());
        }
        if stanza.kind() == StanzaKind::Iq {
            return if is_known_nickname { Ok(()) } else { Err(record.mute.error(MuteScope::Account)) };
        }
        // A room of another server knows nothing of the mute, so the account chooses the nickname.
        let is_join = stanza.has_child("x", ns::MUC);
        let current =
            resource.is_in_remote_room(to.bare()).then(|| resource.occupant_jid(to.bare())).flatten();
        match current {
            Some(_) if resource.has_directed_presence(&to) => {}
            Some(current) if is_join => stanza.set_to(Some(current.clone())),
            Some(_) => return Err(record.mute.presence_error(MuteScope::Account)),
            None if is_join && !is_known_nickname => {
                stanza.set_to(Some(neutral_address(&self.hosts, &to.to_bare(), &self.jid).into()));
            }
            None => {}
        }
        Ok(())
    }
}

/// The nickname that a stanza asks for, if it goes to a room: in presence, or for a subscription (MucSub).
fn requested_nickname(stanza: &Stanza) -> Option<String> {
    match stanza.kind() {
        StanzaKind::Presence if stanza.presence_type() == PresenceType::Available => {
            stanza.to()?.resource().map(str::to_owned)
        }
        StanzaKind::Iq if stanza.is_request() => {
            stanza.child("subscribe", ns::MUCSUB)?.attribute("nick").map(str::to_owned)
        }
        _ => None,
    }
}
