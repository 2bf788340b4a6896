//! A listener's view of a room, and the actions that the listener can trigger.

use super::AccessKind;
use super::lifecycle::{RoomCreator, RoomLifecycle};
use super::listener::{RoomListener, listener_index};
use super::messages::RoomHistory;
use super::occupants::{Occupant, OccupantTable, PresenceDetails};
use super::rights::NoticeStyle;
use super::{
    JoinRequest, Participant, Room, RoomFact, RoomMemberDelivery, RoomMemberTable, RoomQuery, RoomRequest,
};
use crate::room::rights::OccupantPrivileges;
use std::cell::OnceCell;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use stentor_engine::{Effects, EntityKey, LogId, Now, QueryResult, StoreQuery};
use stentor_entity_core::Hosts;
use stentor_entity_core::delivery::ReliableDelivery;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::BoundaryPass;
use stentor_entity_core::room_model::JoinTerms;
use stentor_entity_core::room_model::{AffiliationRecord, RoomAffiliation, RoomConfig};
use stentor_entity_core::stanza::response::StanzaResult;
use stentor_entity_core::state::{ListenerEffects, READS_MAX};
use stentor_entity_core::webhooks::EventDraft;
use stentor_xml::Element;
use stentor_xmpp::{BareJid, FullJid, Jid, Stanza, StanzaError};

/// A room during one event. It dereferences to the listener's state, which takes no memory before its first change.
pub(crate) struct RoomView<'a, L> {
    pub now: Now,
    pub out: ListenerEffects<'a>,
    room: &'a mut Room,
    default_state: OnceCell<L>,
}

/// Continues a listener's work with the query results.
pub(super) type RoomQueryCallback = Box<dyn FnOnce(&mut Room, Now, Vec<QueryResult>, &mut Effects) + Send>;

impl<L: RoomListener> Deref for RoomView<'_, L> {
    type Target = L;

    fn deref(&self) -> &L {
        self.room.listeners.get().unwrap_or_else(|| self.default_state.get_or_init(L::default))
    }
}

impl<L: RoomListener> DerefMut for RoomView<'_, L> {
    fn deref_mut(&mut self) -> &mut L {
        self.room.listeners.entry()
    }
}

impl<'a, L: RoomListener> RoomView<'a, L> {
    #[inline]
    pub(super) fn new(room: &'a mut Room, now: Now, effects: &'a mut Effects) -> Self {
        Self {
            now,
            out: ListenerEffects { effects, listener_index: listener_index::<L>() },
            room,
            default_state: OnceCell::new(),
        }
    }

    pub(crate) fn jid(&self) -> &BareJid {
        &self.room.jid
    }

    pub(crate) fn hosts(&self) -> &Arc<Hosts> {
        &self.room.hosts
    }

    /// The names that clients use for log entries.
    pub(crate) fn ids(&self) -> &stentor_entity_core::archive::ArchiveIdCipher {
        &self.room.ids
    }

    pub(crate) fn lifecycle(&self) -> &RoomLifecycle {
        &self.room.lifecycle
    }

    pub(crate) fn config(&self) -> &RoomConfig {
        &self.room.config
    }

    pub(crate) fn occupants(&self) -> &OccupantTable {
        &self.room.occupants
    }

    pub(crate) fn members(&self) -> &RoomMemberTable {
        &self.room.members
    }

    /// The affiliation of a person, or of that person's domain.
    pub(crate) fn affiliation_of(&self, who: &Jid) -> RoomAffiliation {
        self.room.affiliation_of(who)
    }

    /// The affiliation and the role of an address.
    pub(crate) fn privileges_of(&self, who: &Jid) -> OccupantPrivileges {
        self.room.privileges_of(who)
    }

    /// Checks all rules about a person except scripts and the password.
    pub(crate) fn check_access(&self, user: &BareJid) -> StanzaResult {
        self.room.check_access(user)
    }

    /// True if the sender of a request may read the room's messages.
    pub(crate) fn may_read(&self, request: RoomRequest<'_>) -> bool {
        self.room.may_read(request)
    }

    /// True if the sender may learn who the members and subscribers are.
    pub(crate) fn may_list_members(&self, who: &Jid) -> bool {
        self.room.may_list_members(who)
    }

    /// True if a decision about somebody who has sent no request must begin with [`Self::request_claims`].
    pub(crate) fn needs_claims(&self) -> bool {
        self.room.needs_claims()
    }

    /// Makes the room get a message from this person's bare address, with `task` and the person's claims.
    pub(crate) fn request_claims(&mut self, user: &BareJid, task: &Element) {
        self.room.request_claims(self.now, user, task, self.out.effects);
    }

    /// Decides whether a person has access, by the response to [`Self::request_claims`]. `None` if that is parked.
    pub(crate) fn authorize_person(
        &mut self,
        user: &BareJid,
        kind: AccessKind,
        response: &Stanza,
    ) -> Option<Result<JoinTerms, StanzaError>> {
        self.room.authorize_person(self.now, user, kind, response, self.out.effects)
    }

    /// Applies a transition to a person's state of delivery, and stores the difference. Returns the state before.
    pub(crate) fn change_delivery(
        &mut self,
        user: &BareJid,
        transition: impl FnOnce(RoomMemberDelivery) -> RoomMemberDelivery,
    ) -> RoomMemberDelivery {
        self.room.members.change_delivery(user, transition, self.out.effects)
    }

    /// Records the entry of the outbox that carries a subscription to its account.
    pub(crate) fn record_sent(&mut self, user: &BareJid, id: LogId) {
        self.room.members.record_sent(user, id);
    }

    /// Records that a subscriber's account was notified of the messages up to this one.
    pub(crate) fn record_confirmed(&mut self, user: &BareJid, id: LogId) {
        self.room.members.record_confirmed(user, id);
    }

    /// Borrows the room's members and the listener's effects at the same time.
    pub(crate) fn split_members(&mut self) -> (&RoomMemberTable, &mut ListenerEffects<'a>) {
        (&self.room.members, &mut self.out)
    }

    /// How long the room keeps its messages.
    pub(crate) fn archive_retention(&self) -> stentor_entity_core::ArchiveRetention {
        self.room.archive_retention()
    }

    /// The last messages that people read.
    pub(crate) fn history(&self) -> &RoomHistory {
        &self.room.history
    }

    /// When the subject was set, in milliseconds since 1970 UTC.
    pub(crate) fn subject_time(&self) -> Option<u64> {
        self.room.subject.as_ref().map(|subject| subject.at)
    }

    /// True if a message is from this person, under any nickname.
    pub(crate) fn has_occupant_id_of(&self, user: &BareJid, message: &Stanza) -> bool {
        self.room.has_occupant_id_of(user, message)
    }

    /// The position in the log that an account knows by this name.
    pub(crate) fn position_of(&self, name: &str) -> Option<LogId> {
        self.room.position_of(name)
    }

    /// The last message in the log.
    pub(crate) fn last_message(&self) -> LogId {
        self.room.last_message
    }

    /// The occupant or subscriber who sends from this address.
    pub(crate) fn participant(&self, sender: &Jid) -> Option<Participant> {
        self.room.participant(sender)
    }

    /// The occupant or subscriber with this nickname.
    pub(crate) fn participant_by_nick(&self, nick: &str) -> Option<Participant> {
        self.room.participant_by_nick(nick)
    }

    /// The addresses at which a participant gets messages. The last one stands for the participant.
    pub(crate) fn addresses_of(&self, participant: &Participant) -> Vec<Jid> {
        self.room.addresses_of(participant)
    }

    /// The nickname of somebody who has named none.
    pub(crate) fn usual_nick(&self, user: &BareJid) -> String {
        self.room.usual_nick(user)
    }

    /// The only address that a person can have, if the room has fixed nicknames.
    pub(crate) fn fixed_address(&self, user: &BareJid) -> Option<FullJid> {
        self.room.fixed_address(user)
    }

    /// The address under which a request may subscribe a person, if its sender is muted. Otherwise the wanted one.
    pub(crate) fn permitted_address(&self, request: &Stanza, user: &BareJid, wanted: FullJid) -> FullJid {
        self.room.permitted_address(request, user, wanted)
    }

    /// The first free one of this nickname and those with a number behind it.
    pub(crate) fn free_nick(&self, nick: &str, user: &BareJid) -> String {
        super::rights::numbered_nick(nick, |nick| self.is_nick_taken(nick, user))
    }

    /// The last message that this person may not read.
    pub(crate) fn hidden_until(&self, user: &BareJid) -> LogId {
        self.room.hidden_until(user)
    }

    /// A notice of a change. With a text, it wakes phones.
    pub(crate) fn notice(&self, to: &BareJid, payload: &Element, text: Option<&str>) -> Stanza {
        self.room.notice(to, payload, text)
    }

    /// True if the changes of this event are announced only to connected clients.
    pub(crate) fn is_silent(&self) -> bool {
        self.room.notice_style() == NoticeStyle::Silent
    }

    /// The notice that the room has ended.
    pub(crate) fn end_notice(&self, to: &BareJid) -> Stanza {
        self.room.end_notice(to)
    }

    /// True if somebody else has this nickname.
    pub(crate) fn is_nick_taken(&self, nick: &str, user: &BareJid) -> bool {
        self.room.is_nick_taken(nick, user)
    }

    /// The presence that a participant sees of an occupant.
    pub(crate) fn presence_of(&self, occupant: &Occupant) -> Stanza {
        self.room.presence_of(occupant, &PresenceDetails::default(), self.room.config.is_non_anonymous, false)
    }

    /// Decides a request like a join, but adds no occupant. Creates a room that does not exist. With `is_own`, the
    /// person has asked, and so accepts an invitation. Returns false if the request's stanza is parked.
    pub(crate) fn authorize_join(
        &mut self,
        join: JoinRequest<'_>,
        is_own: bool,
    ) -> Result<bool, StanzaError> {
        let now = self.now;
        let then = |room: &mut Room, effects: &mut Effects| {
            if !room.lifecycle.exists() {
                room.create(now, RoomCreator::User(join.user), effects);
            } else if is_own {
                room.accept_invitation(now, join.user, effects);
            }
        };
        let is_admitted = self.room.authorize_join(now, join, then, self.out.effects)?;
        if is_admitted {
            self.room.unlock(now, self.out.effects);
        }
        Ok(is_admitted)
    }

    pub(crate) fn is_imported(&self) -> bool {
        self.room.imported.is_some()
    }

    pub(crate) fn delivery(&self) -> &ReliableDelivery {
        &self.room.delivery
    }

    /// Queries the store, and calls `callback` with the results. Returns false if too many such queries are pending.
    pub(crate) fn query_store(
        &mut self,
        queries: Vec<StoreQuery>,
        callback: impl FnOnce(&mut RoomView<'_, L>, Vec<QueryResult>) + Send + 'static,
    ) -> bool {
        let listener_index = self.out.listener_index;
        let pending_queries = &mut self.room.queries;
        let pending = pending_queries
            .count(|room_query| matches!(room_query, RoomQuery::Listener(of, _) if *of == listener_index));
        if pending >= READS_MAX {
            return false;
        }
        let callback: RoomQueryCallback = Box::new(|room, now, query_result, effects| {
            callback(&mut RoomView::new(room, now, effects), query_result)
        });
        pending_queries.query(RoomQuery::Listener(listener_index, callback), queries, self.out.effects);
        true
    }

    /// Parks an intercepted stanza, which the listener gets again once it no longer waits for the sender.
    pub(crate) fn park(&mut self, stanza: &Stanza) {
        self.room.parked.park(stanza);
    }

    /// Sends stanzas that must not be lost.
    pub(crate) fn post(&mut self, stanzas: impl IntoIterator<Item = (EntityKey, Stanza)>) {
        self.room.delivery.post_all(self.now, stanzas.into_iter().collect(), self.out.effects);
    }

    /// Sends a report to the room's service. The response to the request that has caused it waits for its confirmation.
    pub(crate) fn report_to_service(&mut self, report: Stanza) {
        let room = &mut *self.room;
        room.delivery.post(self.now, EntityKey::Service(room.jid.to_domain()), report, self.out.effects);
        room.parked_responses.await_report(room.delivery.tail(), &room.hosts, self.out.effects);
    }

    /// Reports one of this listener's own facts to all listeners.
    pub(crate) fn emit(&mut self, fact: RoomFact<'_>) {
        self.room.emit_fact(self.now, fact, self.out.effects);
    }

    /// Notifies the listeners of an event, and sends it to each webhook that wants it.
    pub(crate) fn emit_event(&mut self, event_draft: EventDraft<'_>) {
        self.room.emit_fact(self.now, RoomFact::EventEmitted(&event_draft), self.out.effects);
        self.room.delivery.emit_event(self.now, &self.room.hosts, event_draft, self.out.effects);
    }

    /// Sends a stanza to its address. It may be lost.
    pub(crate) fn route(&mut self, stanza: Stanza) {
        self.room.hosts.send(stanza, self.out.effects);
    }

    /// Sends a stanza to one client, or to all in the room.
    pub(crate) fn send_to(&mut self, stanza: &Stanza, client: Option<&FullJid>) {
        match client {
            Some(client) => self.room.send_to(stanza, client, self.out.effects),
            None => self.room.send_to_all(stanza, self.out.effects),
        }
    }

    /// Notifies the occupants that they should read the room's information again.
    pub(crate) fn notify_config_change(&mut self) {
        self.room.broadcast_status(&[RoomConfig::CHANGED], self.out.effects);
    }

    /// Changes the configuration. A room that does not exist is created with it, and has no owner.
    pub(crate) fn configure(&mut self, change: impl FnOnce(&mut RoomConfig)) {
        let room = &mut *self.room;
        let effects = &mut *self.out.effects;
        if room.lifecycle.exists() {
            let mut config = room.config.clone();
            change(&mut config);
            room.apply_config(self.now, config, None, effects);
            return;
        }
        room.create(self.now, RoomCreator::Operator { owner: None }, effects);
        change(&mut room.config);
        room.put_config(effects);
        room.unlock(self.now, effects);
    }

    /// Makes a member of the room's group a member of the room. With `is_announced`, they get a notice, but no invitation.
    pub(crate) fn add_member(&mut self, user: &BareJid, is_announced: bool) -> Result<(), StanzaError> {
        self.room.members.check_capacity_for(user)?;
        let member = AffiliationRecord::new(RoomAffiliation::Member);
        if self.room.occupants.nicks_of(user).is_empty() {
            self.room.set_affiliation(self.now, user, member, self.out.effects);
            self.room.notify_occupants(user, RoomAffiliation::Member, self.out.effects);
            if is_announced {
                let mut notice = self.room.affiliation_notice(user, RoomAffiliation::Member);
                // A restricted account learns only afterwards that the room is within its reach.
                notice.push(&BoundaryPass {}.to_element());
                self.post([(EntityKey::User(user.clone()), notice)]);
            }
        } else {
            // A visitor gets voice.
            self.room.change_affiliation(self.now, user, member, None, self.out.effects);
        }
        Ok(())
    }

    /// Gives somebody a former affiliation back, with the part of the history that it has shown.
    pub(crate) fn restore_affiliation(
        &mut self,
        user: &BareJid,
        record: AffiliationRecord,
    ) -> Result<(), StanzaError> {
        self.room.members.check_capacity_for(user)?;
        if self.room.occupants.nicks_of(user).is_empty() {
            self.room.set_affiliation(self.now, user, record.clone(), self.out.effects);
            self.room.notify_occupants(user, record.affiliation, self.out.effects);
        } else {
            self.room.change_affiliation(self.now, user, record.clone(), None, self.out.effects);
        }
        // Both calls begin the history at the present message.
        self.room.members.set_affiliation(user, record, self.out.effects);
        Ok(())
    }

    /// Borrows the listener's state and its effects at the same time.
    pub(crate) fn split(&mut self) -> (&mut L, &mut ListenerEffects<'a>) {
        (self.room.listeners.entry(), &mut self.out)
    }

    /// Ends somebody's affiliation.
    pub(crate) fn remove_member(&mut self, user: &BareJid) {
        self.room.change_affiliation(
            self.now,
            user,
            AffiliationRecord::new(RoomAffiliation::None),
            None,
            self.out.effects,
        );
    }
}
