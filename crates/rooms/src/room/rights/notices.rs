//! Notices to people who are not in the room: about their affiliation, and about the end of the room.

use super::RoomActor;
use crate::room::Room;
use stentor_engine::{Effects, EntityEvent, EntityKey, Now};
use stentor_entity_core::protocol::rooms::add_author;
use stentor_entity_core::room_model::{NOTICE_LANGUAGE, RoomAffiliation};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{BareJid, Jid, MessageType, Stanza, ns};

/// How people learn of a change while they are not in the room.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NoticeStyle {
    /// By an invitation, or by a notice with the server's English text.
    Standard,
    /// By a notice with the backend's text.
    Text(String),
    /// Only connected clients get an element.
    Silent,
}

impl Room {
    /// The style of the notices of this event.
    pub(crate) fn notice_style(&self) -> NoticeStyle {
        match &self.notice_style {
            Some(style) => (**style).clone(),
            None if self.config.has_silent_changes => NoticeStyle::Silent,
            None => NoticeStyle::Standard,
        }
    }

    /// Gives the notices of this event a backend's text. Without one, they are silent.
    pub(crate) fn use_notice(&mut self, text: Option<String>) {
        self.notice_style = Some(Box::new(text.map_or(NoticeStyle::Silent, NoticeStyle::Text)));
    }

    /// Announces the affiliation of somebody who is not in the room, to the occupants and to that person (16.1).
    pub(super) fn notify_affiliation(
        &mut self,
        now: Now,
        user: &BareJid,
        (before, affiliation): (RoomAffiliation, RoomAffiliation),
        actor: Option<RoomActor<'_>>,
        effects: &mut Effects,
    ) {
        self.notify_occupants(user, affiliation, effects);
        let is_own_change = actor.is_some_and(|actor| actor.jid.bare() == user.as_str());
        // A stranger who is banned as a precaution is not woken for it.
        let is_of_stranger = before.max(affiliation) < RoomAffiliation::Member;
        let style = self.notice_style();
        if is_own_change || is_of_stranger || style == NoticeStyle::Silent {
            let notice = self.room_message(&affiliation_element(user, affiliation)).with_to(user);
            if let Some((target, notice)) = self.on_behalf_of(actor, notice) {
                effects.send(target, EntityEvent::Relay(notice));
            }
            return;
        }
        let is_first_access = self.config.is_members_only && before == RoomAffiliation::None;
        let notice = if is_first_access && style == NoticeStyle::Standard {
            // 9.5: a person who may enter a members-only room for the first time is invited.
            self.invitation(&self.shown_address(actor), None).with_to(user)
        } else {
            self.affiliation_notice(user, affiliation)
        };
        if let Some((target, notice)) = self.on_behalf_of(actor, notice) {
            self.delivery.post(now, target, notice, effects);
        }
    }

    /// The notice of a new affiliation, for a person who is not in the room.
    pub(crate) fn affiliation_notice(&self, user: &BareJid, affiliation: RoomAffiliation) -> Stanza {
        let state = match affiliation {
            RoomAffiliation::Owner => "now an owner of",
            RoomAffiliation::Admin => "now an admin of",
            RoomAffiliation::Member => "now a member of",
            RoomAffiliation::None => "no longer a member of",
            RoomAffiliation::Outcast => "banned from",
        };
        // Chat apps get the text from their domain, so it must not have a name that any user can choose. An app without
        // bookmarks needs the address.
        let text = match self.assigned_name() {
            Some(name) => format!("You are {state} the room “{name}” ({}).", self.jid),
            None => format!("You are {state} the room {}.", self.jid),
        };
        self.notice(user, &affiliation_element(user, affiliation), Some(&text))
    }

    /// The address of an inviter for the invited person. A room that hides addresses shows the nickname, or itself.
    pub(crate) fn shown_address(&self, actor: Option<RoomActor<'_>>) -> Jid {
        match actor {
            Some(actor) if self.config.is_non_anonymous => actor.jid.to_bare().to_jid(),
            Some(RoomActor { nick: Some(nick), .. }) => {
                self.jid.with_resource(nick).map_or_else(|_| self.jid.to_jid(), Into::into)
            }
            _ => self.jid.to_jid(),
        }
    }

    /// Names the actor in a notice, so that the recipient's rules about senders apply. Returns it with the recipient's
    /// entity. `None` if the recipient has no account here.
    fn on_behalf_of(&self, actor: Option<RoomActor<'_>>, mut notice: Stanza) -> Option<(EntityKey, Stanza)> {
        let target @ EntityKey::User(_) = self.hosts.entity_of(notice.to()?)? else { return None };
        if let Some(actor) = actor
            && actor.jid.bare() != target.jid().as_str()
        {
            add_author(&mut notice, actor.jid, &self.hosts);
        }
        Some((target, notice))
    }

    /// The members whom neither a presence nor the end of a subscription would notify of the end of the room.
    pub(crate) fn absent_members(&self) -> Vec<BareJid> {
        let mut members = self.members.affiliated();
        members.retain(|user| {
            self.members.accepted(user) >= RoomAffiliation::Member
                && self.participants_of(user).is_empty()
                && self.check_access(user).is_ok()
        });
        members
    }

    /// Notifies former members that the room has ended.
    pub(crate) fn notify_end(
        &mut self,
        now: Now,
        members: &[BareJid],
        actor: Option<RoomActor<'_>>,
        effects: &mut Effects,
    ) {
        for user in members {
            let is_actor = actor.is_some_and(|actor| actor.jid.bare() == user.as_str());
            if !is_actor && let Some((target, notice)) = self.on_behalf_of(actor, self.end_notice(user)) {
                self.delivery.post(now, target, notice, effects);
            }
        }
    }

    /// The notice that the room has ended, with the reason and the replacement that its owner has named (10.9).
    pub(crate) fn end_notice(&self, to: &BareJid) -> Stanza {
        let destroy = self.lifecycle.destroy_element();
        let x = destroy
            .iter()
            .map(Element::root)
            .fold(ElementBuilder::new("x", ns::MUC_USER), ElementBuilder::child);
        let text = format!("The room {} was destroyed, and its messages were deleted.", self.jid);
        self.notice(to, &x.build(), Some(&text))
    }

    /// The notice of a change, in the style of this event. `text` is the server's own.
    pub(crate) fn notice(&self, to: &BareJid, payload: &Element, text: Option<&str>) -> Stanza {
        match self.notice_style() {
            NoticeStyle::Standard => {
                let mut notice = self.stored_notice(to, payload, text);
                notice.set_lang(text.and(Some(NOTICE_LANGUAGE)));
                notice
            }
            NoticeStyle::Text(own) => self.stored_notice(to, payload, text.and(Some(own.as_str()))),
            NoticeStyle::Silent => self.room_message(payload).with_to(to),
        }
    }

    /// A notice that waits for a person who is offline. With a text, it also wakes phones. It is not archived, so it
    /// begins no chat.
    pub(super) fn stored_notice(&self, to: &BareJid, payload: &Element, text: Option<&str>) -> Stanza {
        let mut notice = Stanza::message(MessageType::Normal).with_from(&self.jid).with_to(to).with(payload);
        if let Some(text) = text {
            notice.push(&ElementBuilder::new("body", ns::CLIENT).text(text).build());
        }
        notice.with(&ElementBuilder::new("no-permanent-store", ns::HINTS).build())
    }

    /// Announces the affiliation of somebody who is not in the room, to occupants who see addresses (10.3), and
    /// may list the members.
    pub(crate) fn notify_occupants(
        &self,
        user: &BareJid,
        affiliation: RoomAffiliation,
        effects: &mut Effects,
    ) {
        let notice = self.room_message(&absent_item(user, affiliation).build());
        for occupant in self.occupants.iter().filter(|occupant| self.sees_addresses(occupant.role)) {
            for client in occupant.clients.iter() {
                if self.may_list_members(&client.jid.to_jid()) {
                    self.send_to(&notice, &client.jid, effects);
                }
            }
        }
    }

    /// A message of the room itself. It is not stored for clients that are offline.
    pub(super) fn room_message(&self, x: &Element) -> Stanza {
        let stanza = Stanza::message(MessageType::Normal).with_from(&self.jid).with(x);
        stanza.with(&ElementBuilder::new("no-store", ns::HINTS).build())
    }
}

/// The element with the affiliation of somebody who is not in the room (10.3). Dino expects the address in each such item.
fn absent_item(user: &BareJid, affiliation: RoomAffiliation) -> ElementBuilder {
    let item = ElementBuilder::new("x", ns::MUC_USER).open("item", ns::MUC_USER);
    item.attr("affiliation", affiliation.name()).attr("jid", user.as_str()).attr("role", "none").close()
}

/// The element that tells a person their affiliation while they are not in the room (16.1).
fn affiliation_element(user: &BareJid, affiliation: RoomAffiliation) -> Element {
    absent_item(user, affiliation).open("status", ns::MUC_USER).attr("code", "101").close().build()
}
