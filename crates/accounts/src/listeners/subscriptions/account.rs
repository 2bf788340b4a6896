//! The account's side: it stores its subscriptions, and handles the notices of their rooms.

use super::delivery::SubscriptionPage;
use super::overflow::{OVERFLOW_RECORD, SubscriptionOverflow};
use crate::user::{AccountFact, AccountListener, AccountView, FilterStage, FilterStep, RoomSubscriptions};
use std::collections::BTreeSet;
use stentor_engine::{
    Collection, EntityKey, ForwardOutcome, InjectedBugs, LogId, QueryResult, RoomCursors, StoreQuery,
};
use stentor_entity_core::account_model::collection::{STATE, SUBSCRIPTIONS};
use stentor_entity_core::protocol::subscriptions::{
    DeclineSubscription, NS, RoomDetails, RoomLogPosition, RoomLogRange, RoomLogTailAck, RoomLogTailNotice,
    RoomSubscription, RoomSubscriptionEnd, SUBSCRIPTION_PREFIX, SubscriberMessage, SubscriptionActor,
    SubscriptionGap, TransientEventMarker,
};
use stentor_entity_core::protocol::{InternalElement, IqPayload};
use stentor_entity_core::room_model::RoomMessage;
use stentor_entity_core::stanza::mucsub::MucSubNode;
use stentor_entity_core::stanza::xep_0045_status::codes;
use stentor_entity_core::state::{ListenerRecoverFn, stored};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{BareJid, Jid, MessageType, PresenceType, Stanza, StanzaCondition, StanzaKind, ns};

/// Subscriptions of one account.
const SUBSCRIPTIONS_MAX: usize = 100_000;
/// Gaps of one subscription. With a further one, the messages before the oldest are no longer delivered.
const GAPS_MAX: usize = 100;
/// Milliseconds until positions that have moved are stored.
const SAVE_DELAY: u64 = 1_000;
/// The last entries that can still wake a phone, if their notices were lost.
const MISSED_MAX: u32 = 16;

/// The subscriptions of an account.
#[derive(Default)]
pub(crate) struct AccountMucSub {
    /// Those that are loaded with the account, and those of `overflow` that are in use.
    pub(super) all: RoomSubscriptions,
    pub(super) overflow: SubscriptionOverflow,
    /// The rooms whose subscriptions differ from their records.
    pub(super) unsaved: BTreeSet<Box<str>>,
    /// The rooms whose logs are being read.
    pub(super) reading: BTreeSet<Box<str>>,
    /// The rooms whose logs wait for one of those reads to end.
    pub(super) waiting_reads: BTreeSet<BareJid>,
    /// True if a client may be able to take more, or may have acknowledged some.
    pub(super) is_due: bool,
}

pub(super) type AccountMucSubView<'a> = AccountView<'a, AccountMucSub>;

impl AccountListener for AccountMucSub {
    const RECORDS: &[(&str, ListenerRecoverFn<Self>)] = &[
        (SUBSCRIPTION_PREFIX, |state, record| {
            state.all.extend(
                stored::decode::<RoomSubscription>(record)
                    .map(|subscription| (subscription.room.as_str().into(), subscription)),
            );
            state.is_due = true;
        }),
        (OVERFLOW_RECORD, |state, record| {
            state.overflow = stored::decode(record).unwrap_or_default();
            state.is_due = true;
        }),
    ];

    #[inline]
    fn on_fact(account: &mut AccountMucSubView<'_>, fact: AccountFact<'_>) {
        match fact {
            AccountFact::ClientAwake(_) | AccountFact::PresenceSent(_) if account.has_any() => {
                account.is_due = true
            }
            AccountFact::EventEnd { is_reattaching: false }
                if account.existing_state().is_some_and(|state| state.is_due) =>
            {
                account.deliver_all()
            }
            AccountFact::PresenceReceived(presence) if account.has_any() => {
                account.sync_with_session(presence)
            }
            AccountFact::SubscriptionsRead { rooms, records } => account.take_records(rooms, records),
            AccountFact::RoomRead(room, up_to) => account.skip_read(room, up_to.0),
            AccountFact::Retiring if !account.unsaved.is_empty() => account.save_all(),
            AccountFact::LeavingRooms { subscriptions, .. } if account.overflow.has_records() => {
                account.decline_all(subscriptions.iter().map(|record| record.key.clone()).collect());
                account.drop_overflow();
            }
            AccountFact::Removing { .. } => account.decline_all(account.all.keys().cloned().collect()),
            _ => {}
        }
    }

    /// Handles a room's notices before the guards do, since a room that the account has blocked would retransmit them.
    #[inline]
    fn filter_incoming(
        account: &mut AccountMucSubView<'_>,
        filter_stage: FilterStage,
        stanza: &Stanza,
    ) -> FilterStep {
        match filter_stage {
            FilterStage::First if stanza.child_in(NS).is_some() => account.receive_notice(stanza),
            FilterStage::Last if stanza.kind() == StanzaKind::Iq => {
                FilterStep::consumed_if(account.complete_list(stanza))
            }
            _ => FilterStep::Continue,
        }
    }

    fn rewrite_outgoing(account: &mut AccountMucSubView<'_>, _: usize, stanza: &mut Stanza) {
        account.fill_in_list(stanza);
    }

    fn waits_for(&self, sender: &Jid) -> bool {
        self.overflow.is_wanted(sender.bare())
    }

    fn on_timer(account: &mut AccountMucSubView<'_>, _: u64) {
        account.is_due = true;
        account.save_all();
        account.resume_overflow();
    }

    fn subscriptions(&self) -> Option<&RoomSubscriptions> {
        Some(&self.all)
    }

    fn must_read_subscription(&self, room: &str) -> bool {
        !self.all.contains_key(room) && self.overflow.may_have(room)
    }

    fn stores(&self, collection: Collection) -> bool {
        collection == SUBSCRIPTIONS && self.overflow.has_records()
    }

    fn is_idle(&self) -> bool {
        self.reading.is_empty() && self.overflow.is_idle()
    }
}

/// Returns the store query for a room's entries after `after`, up to the last that the account may read.
pub(super) fn entries_query(
    room: &BareJid,
    after: u64,
    log: &RoomLogRange,
    is_backward: bool,
    limit: u32,
) -> Vec<StoreQuery> {
    let after = LogId(after);
    let before = LogId(log.last).next();
    let between = StoreQuery::LogBetween { contact: None, after, before, is_backward, limit };
    vec![StoreQuery::ForOwner(EntityKey::Room(room.clone()), Box::new(between))]
}

/// The part of a room's message that is meant for the clients.
fn client_part(stanza: &Stanza) -> Stanza {
    let mut notice = stanza.clone();
    notice.remove(|child| child.namespace == NS);
    notice
}

/// Refuses a new subscription. The condition tells the room whether to try again.
fn refuse(condition: StanzaCondition) -> FilterStep {
    FilterStep::Done(ForwardOutcome::Rejected(condition.into()))
}

/// The notice of a room's end, without the reason and the replacement that its owner has named.
fn without_reason(stanza: &Stanza) -> Stanza {
    let mut notice = stanza.clone();
    notice.remove(|child| child.is("x", ns::MUC_USER));
    notice.with(&ElementBuilder::new("x", ns::MUC_USER).open("destroy", ns::MUC_USER).close().build())
}

impl AccountMucSubView<'_> {
    fn has_any(&self) -> bool {
        self.existing_state().is_some_and(|state| !state.all.is_empty() || state.overflow.has_records())
    }

    /// Handles a stanza with one of the protocol's elements.
    pub(super) fn receive_notice(&mut self, stanza: &Stanza) -> FilterStep {
        if stanza.is_error() {
            return FilterStep::CONSUMED;
        }
        let element = stanza.child_in(NS).map(|(_, child)| stanza.element(child));
        let Some(notice) = SubscriberMessage::decode(element.as_ref()) else { return FilterStep::CONSUMED };
        let Some(room) = stanza.from().map(Jid::to_bare) else { return FilterStep::CONSUMED };
        let is_end = matches!(notice, SubscriberMessage::RoomSubscriptionEnd(_));
        let is_new = matches!(notice, SubscriberMessage::RoomSubscription(_));
        if self.must_read_subscription(room.as_str()) {
            let is_reliable = is_new || is_end || matches!(notice, SubscriberMessage::RoomDetails(_));
            return self.read_for_notice(&room, stanza, is_reliable);
        }
        self.serve(room.as_str());
        if is_new && let Err(condition) = self.check_capacity(&room) {
            return refuse(condition);
        }
        let step = if is_end { self.check_end_actor(stanza) } else { self.check_actor(&room, stanza) };
        match step {
            FilterStep::Continue => self.handle_notice(notice, room, stanza),
            FilterStep::Done(ForwardOutcome::Deferred) => return step,
            FilterStep::Done(_) if is_end => self.handle_notice(notice, room, &without_reason(stanza)),
            FilterStep::Done(_) => return refuse(StanzaCondition::Forbidden),
        }
        FilterStep::CONSUMED
    }

    /// Checks that the account can have a subscription to this room.
    fn check_capacity(&mut self, room: &BareJid) -> Result<(), StanzaCondition> {
        if !self.status().exists {
            return Err(StanzaCondition::ItemNotFound);
        }
        if self.all.contains_key(room.as_str())
            || self.preloaded_count() + self.overflow.count() < SUBSCRIPTIONS_MAX
        {
            return Ok(());
        }
        self.notify_limit(&format!(
            "An account can subscribe to at most {SUBSCRIPTIONS_MAX} rooms, so the subscription to {room} was \
             cancelled. Unsubscribe from another room first."
        ));
        Err(StanzaCondition::ResourceConstraint)
    }

    fn decline(&self, room: BareJid) -> (EntityKey, Stanza) {
        let message = DeclineSubscription {}.to_message(self.jid(), &room);
        (EntityKey::Room(room), message)
    }

    fn decline_all(&mut self, rooms: Vec<Box<str>>) {
        let rooms = rooms.iter().filter_map(|room| BareJid::parse(room).ok());
        let messages: Vec<_> = rooms.map(|room| self.decline(room)).collect();
        if !messages.is_empty() {
            self.post(messages);
        }
    }

    /// The readable part of a room's log, unless the account has no subscription there or that has ended.
    fn current_log(&self, room: &BareJid) -> Option<RoomLogRange> {
        let subscription = self.all.get(room.as_str())?;
        if subscription.is_over { None } else { Some(subscription.log) }
    }

    /// Decides a new subscription that somebody else has asked for like an invitation from that person.
    fn check_actor(&mut self, room: &BareJid, stanza: &Stanza) -> FilterStep {
        let actor =
            if self.current_log(room).is_none() { SubscriptionActor::from_stanza(stanza) } else { None };
        let Some(SubscriptionActor { jid: actor }) = actor else { return FilterStep::Continue };
        if self.hosts().injected_bugs.is_enabled(InjectedBugs::ACCEPT_ANY_SUBSCRIPTION) {
            return FilterStep::Continue;
        }
        let x =
            ElementBuilder::new("x", ns::MUC_USER).open("invite", ns::MUC_USER).attr("from", actor.bare());
        let invitation = Stanza::message(MessageType::Normal).with_from(room).with_to(self.jid());
        self.check_reach(&actor, &invitation.with(&x.close().build()))
    }

    /// Decides whether the words of the owner who has destroyed a room may reach the account.
    fn check_end_actor(&mut self, stanza: &Stanza) -> FilterStep {
        match SubscriptionActor::from_stanza(stanza) {
            Some(SubscriptionActor { jid: actor }) => self.check_reach(&actor, &client_part(stanza)),
            None => FilterStep::Continue,
        }
    }

    /// Passes on the part of a room's message that is meant for the clients, if it has one, and reports a silent change.
    fn show_change(&mut self, room: &str, is_subscribed: bool, stanza: &Stanza) {
        if !stanza.has_child("no-permanent-store", ns::HINTS) {
            self.emit(AccountFact::SilentSubscriptionChange { room, is_subscribed });
        }
        let notice = client_part(stanza);
        if notice.has_child("no-store", ns::HINTS) {
            self.receive_transient(notice);
        } else if notice.children().next().is_some() {
            self.receive_message(notice);
        }
    }

    fn handle_notice(&mut self, notice: SubscriberMessage, room: BareJid, stanza: &Stanza) {
        let name = room.as_str();
        match (notice, self.current_log(&room)) {
            (SubscriberMessage::RoomSubscription(new), _) => self.store_subscription(room, new, stanza),
            (SubscriberMessage::RoomLogTailNotice(_), None) => {
                let (room, message) = self.decline(room);
                self.out.relay(room, message);
            }
            (_, None) => {}
            (SubscriberMessage::RoomLogPosition(RoomLogPosition { after, id, by }), Some(log)) => {
                let mut stanza = stanza.clone();
                RoomLogPosition::remove_from(&mut stanza);
                self.wake_for_missed(&room, &log, after.0);
                self.advance_log_end(name, id.0);
                let messages = vec![RoomMessage { id, after, at: self.now.unix, stanza: stanza.clone() }];
                self.deliver_room(
                    &room,
                    Some(&SubscriptionPage { after: after.0, messages, end: id.0, is_live: true }),
                );
                if id.0 > log.last {
                    self.emit_passed(&log, &by, &stanza);
                }
            }
            // The phones are woken first. The room polls again.
            (SubscriberMessage::RoomLogTailNotice(RoomLogTailNotice { id }), Some(log))
                if id.0 > log.last =>
            {
                self.wake_for_missed(&room, &log, id.0);
                self.advance_log_end(name, id.0);
                self.deliver_room(&room, None);
            }
            (SubscriberMessage::RoomLogTailNotice(RoomLogTailNotice { id }), Some(_)) => {
                self.decide_missed(room, id)
            }
            (SubscriberMessage::TransientEventMarker(TransientEventMarker {}), Some(_)) => {
                self.forward_transient_event(name, stanza)
            }
            (SubscriberMessage::RoomDetails(details), Some(_)) => self.store_details(&room, &details),
            (SubscriberMessage::RoomSubscriptionEnd(RoomSubscriptionEnd { last }), Some(_)) => {
                if let Some(subscription) = self.all.get_mut(name) {
                    subscription.is_over = true;
                    if let Some(last) = last {
                        subscription.undecided_after = None;
                        subscription.log.last = last.0;
                    }
                }
                if last.is_none() {
                    self.on_room_ended(&room, stanza);
                }
                self.record_change(name);
                self.deliver_room(&room, None);
                self.save(name);
                self.show_change(name, false, stanza);
            }
        }
    }

    /// Tells the room that its messages up to `id` need no further poll.
    pub(super) fn confirm_poll(&mut self, room: BareJid, id: LogId) {
        self.save(room.as_str());
        let ack = RoomLogTailAck { id }.to_message(self.jid(), &room);
        self.out.relay(EntityKey::Room(room), ack);
    }

    /// Stores a new or changed subscription. One that still has messages to deliver keeps its position.
    fn store_subscription(&mut self, room: BareJid, mut new: RoomSubscription, stanza: &Stanza) {
        new.since = Some(self.now.unix);
        if self.all.get(room.as_str()).is_some_and(|old| !old.last_messages.is_empty()) {
            self.close_log(&room);
        }
        match self.all.get(room.as_str()).cloned() {
            Some(old) => self.continue_subscription(old, &mut new),
            None => self.place_new(room.as_str()),
        }
        self.all.insert(room.as_str().into(), new);
        self.record_change(room.as_str());
        self.save(room.as_str());
        self.is_due = true;
        self.show_change(room.as_str(), true, stanza);
    }

    fn store_details(&mut self, room: &BareJid, details: &RoomDetails) {
        let Some(subscription) = self.all.get_mut(room.as_str()) else { return };
        subscription.details = Some(details.clone());
        self.mark_unsaved(room.as_str());
        self.save(room.as_str());
        self.emit(AccountFact::RoomDetailsChanged(room, details));
    }

    /// Carries over the undelivered messages of `old`, but not those that the room got after its end or in a pause.
    fn continue_subscription(&mut self, old: RoomSubscription, new: &mut RoomSubscription) {
        let pause = new.gaps.pop();
        let between = SubscriptionGap { after: old.log.last, last: new.log.start, is_pause: false };
        let gap = if old.is_over { Some(between) } else { pause };
        if !old.is_over {
            new.since = old.since;
        }
        new.log.start = old.log.start;
        new.log.position = old.log.position;
        new.gaps = old.gaps;
        // Nobody has missed the messages of a pause.
        new.undecided_after = if pause.is_some() { None } else { old.undecided_after };
        let Some(gap) = gap.filter(|gap| gap.after < gap.last) else { return };
        new.gaps.push(gap);
        if new.gaps.len() <= GAPS_MAX {
            return;
        }
        let oldest = new.gaps.remove(0);
        if new.log.position < oldest.after {
            self.notify_limit(&format!(
                "Messages of an earlier subscription to {} were not delivered. Look for them in the room's history.",
                new.room
            ));
        }
        new.log.start = oldest.last;
        new.log.position = new.log.position.max(oldest.last);
    }

    fn record_change(&mut self, room: &str) {
        self.mark_unsaved(room);
        self.emit(AccountFact::Subscription(room));
    }

    pub(super) fn mark_unsaved(&mut self, room: &str) {
        if !self.unsaved.contains(room) {
            self.unsaved.insert(room.into());
        }
    }

    /// Records that the room's log reaches `last`. The room polls until that is stored.
    fn advance_log_end(&mut self, room: &str, last: u64) {
        let watches_missed = self.watches_missed();
        if let Some(subscription) = self.all.get_mut(room)
            && subscription.log.last < last
        {
            if watches_missed {
                subscription.undecided_after.get_or_insert(subscription.log.last);
            }
            subscription.log.last = last;
            self.record_change(room);
        }
    }

    /// Moves the position past the messages that the person has read, so that no new client gets them.
    fn skip_read(&mut self, room: &str, up_to: u64) {
        if let Some(subscription) = self.all.get_mut(room)
            && subscription.log.position < up_to
        {
            subscription.log.position = up_to.min(subscription.log.last);
            self.mark_unsaved(room);
            self.save(room);
        }
    }

    /// Sets the timer that stores the positions and retries failed work.
    pub(super) fn set_timer(&mut self) {
        self.out.ensure_timer(SAVE_DELAY, 0);
        self.out.stay_loaded_for(0);
    }

    fn save_all(&mut self) {
        for room in self.unsaved.clone().iter() {
            self.save(room);
        }
    }

    /// Stores a subscription that has changed. Deletes one that is over and has nothing more to deliver.
    pub(super) fn save(&mut self, room: &str) {
        if !self.unsaved.remove(room) {
            return;
        }
        let is_finished = self.check_finished(room);
        let Some(subscription) = self.all.get(room) else { return };
        let record = (!is_finished).then(|| stored::encode(subscription));
        match record {
            _ if self.overflow.is_loaded(room) => self.save_overflow(room, record),
            Some(record) => self.out.put(STATE, format!("{SUBSCRIPTION_PREFIX}{room}"), record),
            None => self.out.delete(STATE, format!("{SUBSCRIPTION_PREFIX}{room}")),
        }
        if is_finished {
            self.unload(room);
        }
    }

    /// Removes a subscription from memory, with the clients' cursors.
    pub(super) fn unload(&mut self, room: &str) {
        self.all.remove(room);
        self.end_cursors(room);
    }

    pub(super) fn end_cursors(&mut self, room: &str) {
        let cursor = RoomCursors::cursor_name(room);
        for client in 0..self.clients().len() {
            self.update_client(client, |_, cursors| {
                let Some(cursors) = cursors.as_mut().filter(|cursors| cursors.get(&cursor).is_some()) else {
                    return false;
                };
                cursors.end(&cursor);
                true
            });
        }
    }

    /// Notifies the listeners of a message, so that it wakes phones.
    fn emit_passed(&mut self, log: &RoomLogRange, by: &BareJid, message: &Stanza) {
        let is_wanted =
            by != self.jid() && MucSubNode::Messages.is_in(log.nodes) && !self.is_from_blocked(message);
        if is_wanted && self.status().check_active().is_ok() {
            self.emit(AccountFact::DeliveredTransient(message));
        }
    }

    /// Wakes phones for the messages up to `last` whose notices were lost.
    fn wake_for_missed(&mut self, room: &BareJid, log: &RoomLogRange, last: u64) {
        if last <= log.last || self.all_listeners().wakeable().is_empty() {
            return;
        }
        let queries = entries_query(room, log.last, &RoomLogRange { last, ..*log }, true, MISSED_MAX);
        let room = room.clone();
        let log = *log;
        self.query(queries, move |account, query_result| {
            let [QueryResult::Log(query_result)] = &query_result[..] else { return };
            for (room_message, by) in
                query_result.iter().rev().filter_map(|row| RoomMessage::from_row(row, &room, &log.ids))
            {
                account.emit_passed(&log, &by, &room_message.stanza.with_to(account.jid()));
            }
        });
    }

    /// Hands an event that is not stored to the connected clients outside the room.
    fn forward_transient_event(&mut self, room: &str, event: &Stanza) {
        let mut event = event.clone();
        TransientEventMarker::remove_from(&mut event);
        for index in 0..self.clients().len() {
            let can_receive = self.clients().get(index).is_some_and(|client| {
                client.accepts_messages()
                    && client.has_capacity(&self.hosts().limits)
                    && client.occupant_jid(room).is_none()
            });
            if can_receive && !self.is_from_blocked(&event) {
                self.deliver(index, &event);
            }
        }
    }

    /// Moves a client's cursor when it gets its own presence in a room, because its occupant session has begun or is
    /// about to end.
    fn sync_with_session(&mut self, presence: &Stanza) {
        let is_room =
            |from: &&Jid| self.all.contains_key(from.bare()) || self.may_subscribe_unloaded(from.bare());
        let Some(room) = presence.from().filter(is_room).map(Jid::to_bare) else { return };
        if !codes(presence).contains(&110) {
            return;
        }
        self.serve(room.as_str());
        let client = self
            .clients()
            .iter()
            .position(|resource| presence.to().and_then(Jid::resource) == Some(resource.name()));
        if let Some(client) = client {
            self.cursor(client, room.as_str(), presence.presence_type() == PresenceType::Available);
            self.is_due = true;
        }
    }
}
