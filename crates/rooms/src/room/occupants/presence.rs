//! The presence that occupants see of each other, with `muc#user` (XEP-0045 7.2.2 to 7.2.5).

use super::table::{Occupant, OccupantClient};
use super::xep_0421_occupant_ids::stamp;
use crate::room::Room;
use stentor_engine::{Effects, InjectedBugs, LogId};
use stentor_entity_core::protocol::occupant_session::{OccupantSignal, OccupantWelcome};
use stentor_entity_core::room_model::OccupantRole;
use stentor_entity_core::stanza::xep_0045_status::with_codes;
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{FullJid, Jid, PresenceType, Stanza, ns};

/// Additional information in an occupant's presence.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PresenceDetails<'a> {
    /// True if the occupant has left the room or the nickname.
    pub is_unavailable: bool,
    /// The room has ended too.
    pub is_destroyed: bool,
    /// The presence that the occupant sent on leaving.
    pub leave_presence: Option<&'a Stanza>,
    /// The occupant's next nickname.
    pub new_nick: Option<&'a str>,
    /// The nickname of the person who caused the change, and the reason.
    pub actor: Option<&'a str>,
    pub reason: Option<&'a str>,
    /// Status codes for everybody, and those for the occupant alone, besides 110.
    pub codes: &'a [u16],
    pub own_codes: &'a [u16],
    /// The id of the stanza to which this presence responds, for the occupant alone.
    pub id: Option<&'a str>,
    /// The client whose occupant session begins with this presence.
    pub joining_client: Option<&'a FullJid>,
    /// The position before the history that this client gets, if its account tracks the history.
    pub history_after: Option<LogId>,
    /// True if this client was in the room already, and is to keep its position.
    pub continues: bool,
}

impl Room {
    /// True if an occupant with this role sees the addresses of others.
    pub(crate) fn sees_addresses(&self, role: OccupantRole) -> bool {
        self.config.is_non_anonymous
            || role == OccupantRole::Moderator
            || self.hosts.injected_bugs.is_enabled(InjectedBugs::REVEAL_REAL_JIDS)
    }

    /// An occupant's presence for the clients of one other occupant, or for the occupant's own.
    pub(crate) fn presence_of(
        &self,
        occupant: &Occupant,
        details: &PresenceDetails<'_>,
        sees_address: bool,
        is_own: bool,
    ) -> Stanza {
        let shown = occupant.primary_client();
        let mut stanza = match details.leave_presence {
            Some(leave_presence) => leave_presence.clone(),
            None if details.is_unavailable => Stanza::presence(PresenceType::Unavailable),
            None => shown.map_or_else(|| Stanza::presence(PresenceType::Available), OccupantClient::presence),
        };
        stanza.set_from(Some(occupant.address.clone().into()));
        stanza.set_id(if is_own { details.id } else { None });
        let address = if sees_address || is_own { shown.map(|client| &client.jid) } else { None };
        stanza.push(&self.user_element(occupant, details, address, is_own));
        if !details.is_unavailable
            && let Some(hats) = self.hats.presence_element(&occupant.bare_jid())
        {
            stanza.push(&hats);
        }
        stamp(&mut stanza, &occupant.id);
        stanza
    }

    fn user_element(
        &self,
        occupant: &Occupant,
        details: &PresenceDetails<'_>,
        address: Option<&FullJid>,
        is_own: bool,
    ) -> Element {
        let role = if details.is_unavailable && details.new_nick.is_none() {
            OccupantRole::None
        } else {
            occupant.role
        };
        let affiliation = self.members.effective(&occupant.bare_jid()).name();
        let mut x = ElementBuilder::new("x", ns::MUC_USER).open("item", ns::MUC_USER);
        x = x.attr("affiliation", affiliation).attr("role", role.name());
        if let Some(address) = address {
            x = x.attr("jid", address.as_str());
        }
        if let Some(nick) = details.new_nick {
            x = x.attr("nick", nick);
        }
        if let Some(actor) = details.actor {
            x = x.open("actor", ns::MUC_USER).attr("nick", actor).close();
        }
        if let Some(reason) = details.reason {
            x = x.open("reason", ns::MUC_USER).text(reason).close();
        }
        x = x.close();
        if details.is_destroyed {
            x = x.open("destroy", ns::MUC_USER).close();
        }
        if is_own {
            x = with_codes(with_codes(x, &[110]), details.own_codes);
        }
        with_codes(x, details.codes).build()
    }

    /// Shows an occupant to all others in the room, and then to the occupant's own clients.
    pub(crate) fn broadcast_presence(
        &self,
        occupant: &Occupant,
        details: &PresenceDetails<'_>,
        effects: &mut Effects,
    ) {
        self.send_presence_to_others(occupant, details, effects);
        self.send_self_presence(occupant, details, effects);
    }

    /// Shows an occupant to their own clients.
    pub(crate) fn send_self_presence(
        &self,
        occupant: &Occupant,
        details: &PresenceDetails<'_>,
        effects: &mut Effects,
    ) {
        let own = self.presence_of(occupant, details, true, true);
        for client in &occupant.clients {
            self.send_self_presence_to(&own, client, details, effects);
        }
    }

    /// Sends a client its own presence. For the account of a local client, it names the occupant session.
    pub(crate) fn send_self_presence_to(
        &self,
        own: &Stanza,
        client: &OccupantClient,
        details: &PresenceDetails<'_>,
        effects: &mut Effects,
    ) {
        let mut own = own.clone();
        if details.joining_client == Some(&client.jid) && client.session.id != 0 {
            OccupantSignal::Welcome(OccupantWelcome {
                session_id: client.session.id,
                position: &self.ids.encode(details.history_after.unwrap_or(client.session.start)),
                has_history: details.history_after.is_some(),
                continues: details.continues,
                presence_position: self.reported_presence_position(),
            })
            .add_to(&mut own);
        } else {
            client.session.add_to(&mut own);
        }
        self.send_to(&own, &client.jid, effects);
    }

    /// Sends to all occupants with another nickname, if they may see this one. Stanzas with the same content are sent
    /// directly after each other, so those for one member of the cluster become one frame.
    pub(crate) fn send_presence_to_others(
        &self,
        occupant: &Occupant,
        details: &PresenceDetails<'_>,
        effects: &mut Effects,
    ) {
        if !occupant.is_visible {
            return;
        }
        let own = self.occupants.get(occupant.nick()).into_iter().flat_map(|own| &own.clients);
        let mut except: Vec<Jid> = own.map(|client| client.jid.to_jid()).collect();
        let mut stanza = self.presence_of(occupant, details, true, false);
        if !self.config.is_non_anonymous {
            let moderators = self.occupants.moderators().filter(|other| other.address != occupant.address);
            for client in moderators.flat_map(|moderator| &moderator.clients) {
                self.send_to(&stanza, &client.jid, effects);
                except.push(client.jid.to_jid());
            }
            stanza = self.presence_of(occupant, details, false, false);
        }
        self.send_to_all_except(&stanza, &except, effects);
        self.notify_joining_clients(occupant, details, effects);
    }

    /// Sends a stanza to every client in the room.
    pub(crate) fn send_to_all(&self, stanza: &Stanza, effects: &mut Effects) {
        self.send_to_all_except(stanza, &[], effects);
    }

    fn send_to_all_except(&self, stanza: &Stanza, except: &[Jid], effects: &mut Effects) {
        for to in self.occupants.clients().by_domain() {
            self.hosts.broadcast(stanza, to, except, effects);
        }
    }

    /// Sends a stanza to one client.
    pub(crate) fn send_to(&self, stanza: &Stanza, client: &FullJid, effects: &mut Effects) {
        self.hosts.send(stanza.clone().with_to(client), effects);
    }
}
