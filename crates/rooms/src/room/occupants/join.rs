//! Entering a room, and changing what others see (XEP-0045 7.2, 7.7).

use super::admission::JoinRequest;
use super::lists::{AfterListAction, OccupantListTransfer};
use super::presence::PresenceDetails;
use super::table::{OccupantClient, OccupantSession};
use super::xep_0317_hats as hats;
use super::xep_0421_occupant_ids::stamp;
use crate::room::Room;
use crate::room::lifecycle::RoomCreator;
use stentor_engine::{Effects, Now};
use stentor_entity_core::mutes::strip_presence;
use stentor_entity_core::protocol::occupant_session::{OccupantSignal, without_signals};
use stentor_entity_core::protocol::scripts::LoginClaims;
use stentor_entity_core::protocol::{InternalElement, is_internal};
use stentor_entity_core::room_model::OccupantRole;
use stentor_entity_core::stanza::limit;
use stentor_entity_core::stanza::xep_0045_status::{self_presence_codes, with_codes};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{FullJid, Jid, PresenceType, Stanza, StanzaCondition, StanzaError, ns};

/// Bytes of one client's presence, which every occupant gets.
const PRESENCE_BYTES_MAX: usize = 8 * 1024;

/// The password in the element `x` of a request to enter.
fn password_in(join: &Element) -> Option<String> {
    join.child("password", ns::MUC).map(|password| password.text())
}

impl Room {
    /// Handles presence that was sent to the room.
    pub(crate) fn handle_presence(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        if self.on_probe_response(now, stanza, effects) {
            return;
        }
        let Some(from) = stanza.from().and_then(Jid::to_full) else {
            // An occupant is a client with a full address. Components and other servers can send from a bare one.
            if stanza.presence_type() == PresenceType::Available && stanza.has_child("x", ns::MUC) {
                let text = "The sender's address has no resource. Add one to enter a room.";
                self.reject_join(
                    stanza,
                    StanzaError::new(StanzaCondition::BadRequest).with_text(text),
                    effects,
                );
            }
            return;
        };
        match stanza.presence_type() {
            PresenceType::Available => self.handle_available(now, &from, stanza, effects),
            PresenceType::Unavailable => self.handle_leave(now, &from, stanza, effects),
            PresenceType::Error => self.handle_bounce(now, stanza, effects),
            // 17.3: a probe is neither a request to enter nor one to leave.
            _ => {}
        }
    }

    fn handle_available(&mut self, now: Now, from: &FullJid, stanza: &Stanza, effects: &mut Effects) {
        let join = stanza.child("x", ns::MUC);
        let Some(address) = stanza.to().and_then(Jid::to_full) else {
            // 7.2.1: the address has no nickname.
            self.reject_join(stanza, StanzaCondition::JidMalformed.into(), effects);
            return;
        };
        let claims = stanza.child_in(LoginClaims::NAMESPACE).map_or(0, |(_, claims)| claims.bytes.len());
        if without_signals(stanza).size() > PRESENCE_BYTES_MAX + claims {
            let error = limit::reached(
                StanzaCondition::PolicyViolation,
                "bytes of presence in a room",
                PRESENCE_BYTES_MAX,
            );
            self.reject_join(stanza, error, effects);
            return;
        }
        let current = self.occupants.by_client(from).map(|occupant| occupant.address.clone());
        match (current, join) {
            (None, None) => match self.occupant_lists.join_request(from) {
                // The client is still entering. This presence replaces the one with which it will be shown.
                Some(request) => {
                    let join = request.child("x", ns::MUC);
                    *request = stanza.clone();
                    if let Some(join) = &join {
                        request.push(join);
                    }
                }
                // The client waits to enter. Its presence waits behind its request.
                None => {
                    if !self.park_presence(from, &address, stanza, effects) {
                        self.send_not_in_room(from, &address, stanza, effects);
                    }
                }
            },
            (_, Some(_)) if self.park_presence(from, &address, stanza, effects) => {}
            // 7.1: a client that asks to enter first gets the list of occupants.
            (None, Some(join)) => {
                let address = self.permitted_address(stanza, &from.to_bare(), address);
                let address = self.free_address(from, &address);
                let list = OccupantListTransfer::new(from, &address, AfterListAction::Enter(stanza.clone()));
                let enter = |room: &mut Self, effects: &mut Effects| room.begin_list(now, list, effects);
                let password = password_in(&join);
                let request = JoinRequest {
                    user: &from.to_bare(),
                    address: &address,
                    password: password.as_deref(),
                    stanza,
                };
                if let Err(error) = self.authorize_join(now, request, enter, effects) {
                    self.reject_join(stanza, error, effects);
                }
            }
            (Some(current), join) => {
                // An app that has lost its state asks for its usual nickname, which a mute may have replaced.
                let keeps_address = join.is_some() && self.check_not_muted(stanza).is_err();
                let address = if keeps_address { current.clone() } else { address };
                if current == address {
                    self.update_presence(from, &address, stanza, effects);
                } else if !self.change_nick(now, from, &address, stanza, effects) {
                    return;
                }
                if join.is_some() {
                    self.record_session_end(now, from);
                    self.probes.remove(from);
                    // 17.3: the client has lost its state, so it gets everything that it would get on entering.
                    self.begin_list(
                        now,
                        OccupantListTransfer::new(from, &address, AfterListAction::Welcome(stanza.clone())),
                        effects,
                    );
                }
            }
        }
    }

    /// 7.2.18: a client that is not in the room has sent presence as if it were. This presence tells the client that
    /// it is not.
    fn send_not_in_room(&self, from: &FullJid, address: &FullJid, presence: &Stanza, effects: &mut Effects) {
        let mut x = ElementBuilder::new("x", ns::MUC_USER).open("item", ns::MUC_USER);
        x = x.attr("affiliation", "none").attr("role", "none");
        x = x.open("reason", ns::MUC_USER).text("You are not in the room.").close().close();
        let x = with_codes(x, &[110, 307, 333]);
        let mut stanza = Stanza::presence(PresenceType::Unavailable).with_from(address);
        stanza.push(&x.build());
        stamp(&mut stanza, &self.occupant_id_key.occupant_id(&from.to_bare()));
        OccupantSession::from_presence(presence, self.last_message).add_to(&mut stanza);
        self.send_to(&stanza, from, effects);
    }

    pub(super) fn reject_join(&self, stanza: &Stanza, error: StanzaError, effects: &mut Effects) {
        if let Some(mut reply) = stanza.error_reply(error) {
            reply.push(&ElementBuilder::new("x", ns::MUC).build());
            if let Some(session_id) = OccupantSignal::session_id_in(stanza) {
                let retained = stanza.from().and_then(|from| self.occupants.session_of(&from.to_full()?));
                OccupantSignal::Rejection { session_id, retained: retained.map(|retained| retained.id) }
                    .add_to(&mut reply);
            }
            self.hosts.send(reply, effects);
        }
    }

    /// Sends the first batch of a list, and finishes the list if that is all.
    pub(super) fn begin_list(&mut self, now: Now, list: OccupantListTransfer, effects: &mut Effects) {
        self.track_join(now, &list, effects);
        if let Some(list) = self.send_list(list, effects) {
            self.finish_list(now, list, effects);
        }
    }

    /// True if the client may still get the rest of the list. A client that is entering and no longer may gets an
    /// error.
    pub(crate) fn may_continue_list(
        &self,
        now: Now,
        list: &OccupantListTransfer,
        effects: &mut Effects,
    ) -> bool {
        let AfterListAction::Enter(request) = &list.then else {
            return self.occupants.by_client(&list.client).is_some();
        };
        let Some(join) = request.child("x", ns::MUC) else { return false };
        let password = password_in(&join);
        let user = &list.client.to_bare();
        let join =
            JoinRequest { user, address: &list.address, password: password.as_deref(), stanza: request };
        match self.check_join(now, join) {
            Ok(()) => true,
            Err(error) => {
                self.reject_join(request, error, effects);
                false
            }
        }
    }

    /// A client has received the whole list of occupants.
    pub(crate) fn finish_list(&mut self, now: Now, list: OccupantListTransfer, effects: &mut Effects) {
        let OccupantListTransfer { client, address, then: action, .. } = list;
        match action {
            AfterListAction::Enter(request) => self.add_occupant(now, &client, &address, &request, effects),
            AfterListAction::Welcome(request) => {
                let session = OccupantSession::from_presence(&request, self.last_message);
                let renewed = self.occupants.renew_session(&client, session, effects);
                let Some((renewed, occupant)) = renewed.zip(self.occupants.by_client(&client)) else {
                    return;
                };
                let own_codes =
                    &self_presence_codes(&request, &address, &[(100, self.config.is_non_anonymous)]);
                let history = self.select_history(now, &client, &request);
                let details = PresenceDetails {
                    own_codes,
                    id: request.id(),
                    joining_client: Some(&client),
                    history_after: Some(history.after),
                    continues: self.may_skip_messages(&history, &request),
                    ..PresenceDetails::default()
                };
                self.send_self_presence_to(
                    &self.presence_of(occupant, &details, true, true),
                    &renewed,
                    &details,
                    effects,
                );
                self.send_history(now, &client, history, effects);
            }
            AfterListAction::Nothing => {}
        }
    }

    /// Makes the client an occupant.
    fn add_occupant(
        &mut self,
        now: Now,
        from: &FullJid,
        address: &FullJid,
        stanza: &Stanza,
        effects: &mut Effects,
    ) {
        let user = from.to_bare();
        let is_new = !self.lifecycle.exists();
        if is_new {
            self.create(now, RoomCreator::User(&user), effects);
        }
        self.accept_invitation(now, &user, effects);
        let role = self.role_of(from, address);
        let is_visible = self.should_be_visible(role, false);
        let mut presence = sanitize(stanza);
        // The mute may have begun while the client got the list of occupants.
        if self.mutes.contains(&user) {
            strip_presence(&mut presence);
        }
        let session = OccupantSession::from_presence(stanza, self.last_message);
        let client = OccupantClient::new(from.clone(), session, &presence);
        self.occupants.put(
            address,
            (role, is_visible),
            client,
            self.occupant_id_key.occupant_id(&user),
            effects,
        );
        self.record_activity(stanza.from(), effects);
        let codes =
            self_presence_codes(stanza, address, &[(100, self.config.is_non_anonymous), (201, is_new)]);
        let history = self.select_history(now, from, stanza);
        let reason = self.mute_reason(&user);
        let details = PresenceDetails {
            reason: reason.as_deref(),
            own_codes: &codes,
            id: stanza.id(),
            joining_client: Some(from),
            history_after: Some(history.after),
            ..PresenceDetails::default()
        };
        if let Some(occupant) = self.occupants.get(address.resource()) {
            self.broadcast_presence(occupant, &details, effects);
        }
        self.send_history(now, from, history, effects);
        if is_new && self.hosts.room_service_host(self.jid.domain()).is_some_and(|host| !host.locks_new_rooms)
        {
            self.unlock(now, effects);
        }
    }

    /// The role that a client has with this nickname, or would have.
    pub(crate) fn role_of(&self, client: &FullJid, address: &FullJid) -> OccupantRole {
        let occupant = self.occupants.get(address.resource());
        occupant.map_or_else(|| self.initial_role(&client.to_bare()), |occupant| occupant.role)
    }

    /// An occupant changes their presence (7.7).
    fn update_presence(&mut self, from: &FullJid, address: &FullJid, stanza: &Stanza, effects: &mut Effects) {
        let is_join = stanza.has_child("x", ns::MUC);
        let Some(occupant) = self.occupants.get(address.resource()) else { return };
        let session = self.occupants.session_of(from).unwrap_or_default();
        let client = OccupantClient::new(from.clone(), session, &sanitize(stanza));
        // 17.3: a repeated request to enter is shown to others only if the presence has changed.
        if is_join && occupant.primary_client() == Some(&client) {
            return;
        }
        let role = (occupant.role, occupant.is_visible);
        let id = occupant.id.clone();
        self.occupants.put(address, role, client, id, effects);
        if let Some(occupant) = self.occupants.get(address.resource()) {
            let own_codes = &self_presence_codes(stanza, address, &[]);
            let details = PresenceDetails { own_codes, id: stanza.id(), ..PresenceDetails::default() };
            self.send_presence_to_others(occupant, &details, effects);
            if !is_join {
                self.send_self_presence(occupant, &details, effects);
            }
        }
    }
}

/// A client's stanza without addresses and id, and without elements that only the room may add (17.3, XEP-0421 4).
pub(crate) fn sanitize(stanza: &Stanza) -> Stanza {
    let mut stanza = stanza.clone();
    stanza.set_to(None);
    stanza.set_from(None);
    stanza.set_id(None);
    stanza.remove(|child| {
        let is_claim =
            matches!(child.namespace, ns::MUC | ns::MUC_USER | ns::OCCUPANT_ID | ns::STANZA_IDS | ns::DELAY);
        is_claim || is_internal(child.namespace) || child.is("hats", hats::NS)
    });
    stanza
}
