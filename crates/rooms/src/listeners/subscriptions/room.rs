//! The room's side: it notifies the accounts of subscribers of each message. A notice may be lost. So a
//! while later, the room polls each account with the end of its log, until the account has confirmed that.

use super::changes::ChangeNotice;
use super::transfer;
use crate::room::{RoomFact, RoomListener, RoomRequest, RoomSubscriber, RoomView};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::{EntityKey, LogId};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::declarations::{DescribeRoomMembers, SubscriptionObstacle};
use stentor_entity_core::protocol::subscriptions::{
    DeclineSubscription, LastRoomMessages, NS, PendingMember, PendingSubscription, ResumeSubscription,
    RoomLogPosition, RoomLogTailAck, RoomLogTailNotice, RoomSubscription, RoomSubscriptionEnd,
    SubscriberCheck, TransientEventMarker,
};
use stentor_entity_core::room_model::RoomAffiliation;
use stentor_entity_core::room_model::collection::ROOM;
use stentor_entity_core::stanza::mucsub::{self, MucSubNode};
use stentor_entity_core::stanza::response::{IqResponse, IqResult};
use stentor_entity_core::stanza::xep_0045_status::{absent, with_codes};
use stentor_entity_core::state::{ListenerRecoverFn, stored};
use stentor_entity_core::transfer::{ExportStage, ImportResult};
use stentor_transfer::TransferRecord;
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{BareJid, Jid, MessageType, PresenceType, Stanza, StanzaKind, ns};

/// The record of [`MucSubProgress`].
const PROGRESS_RECORD: &str = "subscribers";
/// Milliseconds between two polls of an account. Each poll costs it one write, for all messages of that time.
const POLL_INTERVAL: u64 = 5_000;
/// The timer that polls the accounts.
const POLL_TIMER: u64 = 0;
/// The timer that tries again to subscribe members.
pub(super) const RETRY_TIMER: u64 = 1;
/// The timer that tries again to send the room's details.
pub(super) const DETAILS_TIMER: u64 = 2;

/// The work that a room has pending for its subscribers.
#[derive(Default)]
pub(crate) struct RoomMucSub {
    pub(super) progress: MucSubProgress,
    /// True from the loading of the room until the check that [`MucSubProgress::unchecked_after`] marks begins again.
    pub(super) is_check_lost: bool,
    /// The accounts that may not know yet that a subscription has ended or was paused, each with the outbox entry that
    /// tells them.
    pub(super) unconfirmed_ends: BTreeMap<BareJid, LogId>,
    /// When the scripts may be asked about the suspended subscribers again, on the monotonic clock.
    pub(super) next_suspended_check: u64,
    /// Milliseconds until the next attempt to subscribe members about whom the scripts have not decided.
    pub(super) retry_delay: u64,
    /// While the room ends: its recent messages, for each subscriber who may read them.
    pub(super) last_messages: BTreeMap<BareJid, LastRoomMessages>,
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct MucSubProgress {
    /// All accounts that are not suspended were notified of the messages up to here.
    pub told: u64,
    /// True if the setting that subscribes members was applied to the members of that moment.
    pub has_members: bool,
    /// The digests of the scripts that have admitted the subscribers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub scripts: Vec<String>,
    /// The last message before those scripts, until they have admitted all subscribers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unchecked_after: Option<u64>,
    /// True if the accounts have yet to be sent a change of the room's details.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_unsent_details: bool,
}

pub(super) type RoomMucSubView<'a> = RoomView<'a, RoomMucSub>;

impl RoomListener for RoomMucSub {
    const RECORDS: &[(&str, ListenerRecoverFn<Self>)] = &[(PROGRESS_RECORD, |state, record| {
        state.progress = stored::decode(record).unwrap_or_default();
        state.is_check_lost = state.progress.unchecked_after.is_some();
    })];
    const EXPORTED: &[ExportStage] = &[ExportStage::Records(ROOM, transfer::export)];
    /// The subscriptions end only after their accounts were notified.
    const OUTLIVES_ROOM: bool = true;

    fn on_fact(room: &mut RoomMucSubView<'_>, fact: RoomFact<'_>) {
        match fact {
            RoomFact::Loaded => {
                room.recover_unconfirmed();
                room.resume_waiting();
                if room.progress.has_unsent_details {
                    room.send_details();
                }
                room.apply_auto_subscribe(None, true);
                if room.lifecycle().exists()
                    && room.members().has_subscribers()
                    && room.last_message().0 != room.progress.told
                {
                    room.schedule_poll(0);
                }
            }
            RoomFact::Changed if !room.lifecycle().exists() => {
                room.unsubscribe_all(ChangeNotice::Text);
                room.apply_auto_subscribe(None, true);
            }
            RoomFact::Opened => room.on_opened(),
            RoomFact::Configured { codes, actor } => {
                room.apply_auto_subscribe(actor, true);
                if !codes.is_empty() {
                    let x = with_codes(ElementBuilder::new("x", ns::MUC_USER), codes);
                    room.publish_notice(MucSubNode::Config, x, |_| true);
                }
            }
            RoomFact::Affiliated { user, before, actor } => {
                room.follow_affiliation(user, before, actor);
                room.publish_affiliation(user, before);
            }
            RoomFact::OfflineDeliveryRequested { user, nick } => room.subscribe_registered(user, nick),
            _ if !room.members().has_deliveries() => {}
            RoomFact::OfflineDeliveryShown(user) => room.mark_in_form(user),
            RoomFact::OfflineDeliveryDeclined(user) => room.opt_out(user.clone(), ChangeNotice::None),
            RoomFact::Changed => room.unsubscribe_excluded(),
            RoomFact::RulesChanged => {
                room.unsubscribe_excluded();
                room.recheck_if_scripts_changed();
                room.retry_members(SubscriptionObstacle::Excluded);
            }
            RoomFact::Redeclared { user, has_no_account } => room.retry_declared(user, has_no_account),
            RoomFact::Kicked(user) => room.opt_out(user.clone(), ChangeNotice::Text),
            RoomFact::Banned(user) => room.on_banned(user),
            RoomFact::ImportDiscarded => room.unsubscribe_all(ChangeNotice::None),
            RoomFact::TakenOver => room.unsubscribe_all(ChangeNotice::Transient),
            _ if !room.members().has_subscribers() => {}
            RoomFact::Ending => room.keep_last_messages(),
            RoomFact::MessagesImported { after } => room.skip_imported_messages(after),
            RoomFact::DetailsChanged => room.send_details(),
            RoomFact::Renamed { user, before, nick } => room.rename_subscriber(user, before, nick),
            RoomFact::Rejected { id, message, error } => room.on_rejected(id, message, error),
            RoomFact::Logged { by, said } => {
                let position = RoomLogPosition { after: said.after, id: said.id, by: by.clone() };
                room.send_logged(said.stanza.clone().with(&position.to_element()));
                room.schedule_poll(POLL_INTERVAL);
            }
            RoomFact::TransientSent(message) => {
                room.publish(MucSubNode::for_message(message), || mucsub::payload(message), |_| true)
            }
            RoomFact::PresenceChanged(nicks) => {
                for nick in nicks.iter() {
                    room.publish_presence(nick);
                }
            }
            _ => {}
        }
    }

    fn intercept(room: &mut RoomMucSubView<'_>, stanza: &Stanza) -> bool {
        let is_from_suspended = |from: &Jid| room.members().delivery(&from.to_bare()).is_suspended();
        if room.members().awaits_scripts()
            && stanza.child_in(NS).is_none()
            && stanza.from().is_some_and(is_from_suspended)
        {
            room.recheck_suspended_if_due();
        }
        if stanza.kind() == StanzaKind::Iq {
            return room.handle_request(stanza);
        }
        let Some(user) = stanza.child_in(NS).and(stanza.from()).map(Jid::to_bare) else { return false };
        if let Some(RoomLogTailAck { id }) = RoomLogTailAck::from_stanza(stanza)
            && room.members().has_subscribers()
        {
            room.record_confirmed(&user, id);
        } else if DeclineSubscription::is_in(stanza) {
            room.unsubscribe([user], ChangeNotice::None);
        } else if let Some(dormant) = ResumeSubscription::from_stanza(stanza) {
            room.resume_imported_subscription(&user, &dormant);
        } else if SubscriberCheck::is_in(stanza) {
            room.emit(RoomFact::AccountChanged(&user));
            room.recheck_subscriber(user, stanza);
        } else if PendingMember::is_in(stanza) {
            room.resume_member(&user, stanza);
        } else if let Some(pending) = PendingSubscription::from_stanza(stanza) {
            room.resume_subscribe(&pending, stanza);
        }
        true
    }

    /// Responds to the operator, whose requests are commands and are not intercepted.
    fn handle_iq(room: &mut RoomMucSubView<'_>, request: RoomRequest<'_>) -> Option<IqResult> {
        let RoomRequest { stanza, from, payload, .. } = request;
        if let Some(request) = DescribeRoomMembers::from_element(payload.root()) {
            return Some(Ok(IqResponse::Payload(room.describe_members(&request).to_element())));
        }
        (payload.namespace() == ns::MUCSUB).then(|| room.respond(stanza, from, payload))
    }

    fn import(room: &mut RoomMucSubView<'_>, record: &TransferRecord) -> Option<ImportResult> {
        let TransferRecord::RoomSubscriber { jid, nick, nodes } = record else { return None };
        Some(room.import_subscriber(jid, nick, nodes))
    }

    fn must_resume(room: &RoomMucSubView<'_>) -> bool {
        [POLL_TIMER, RETRY_TIMER, DETAILS_TIMER].into_iter().any(|timer| room.out.is_timer_set(timer))
    }

    fn on_timer(room: &mut RoomMucSubView<'_>, timer: u64) {
        if timer == RETRY_TIMER {
            room.on_retry_timer();
            return;
        }
        if timer == DETAILS_TIMER {
            if room.progress.has_unsent_details {
                room.send_details();
            }
            return;
        }
        let last = room.last_message();
        let told = LogId(room.progress.told);
        // A closed domain's room polls too, since nothing would load it when the domain is opened again.
        if !room.members().has_subscribers() {
            return;
        }
        room.recheck_suspended_if_due();
        let is_notified = |subscriber: &RoomSubscriber| subscriber.confirmed.max(told) >= last;
        if room.members().subscribers().filter_map(|(.., delivery)| delivery.active()).all(is_notified) {
            room.progress.told = last.0;
            room.put_progress();
            return;
        }
        // An account that has not got its subscription yet would decline it.
        let awaited: BTreeSet<EntityKey> =
            room.delivery().outbox_entries().map(|entry| entry.target.clone()).collect();
        let query = RoomLogTailNotice { id: last }.to_message(room.jid(), room.jid());
        room.send_all(query, |user, subscriber| {
            subscriber.confirmed < last && !awaited.contains(&EntityKey::User(user.clone()))
        });
        room.schedule_poll(POLL_INTERVAL);
    }
}

/// True for the message that tells an account of the end or the pause of its subscription.
fn limits_readable_log(message: &Stanza) -> bool {
    RoomSubscriptionEnd::is_in(message)
        || RoomSubscription::from_stanza(message).is_some_and(|subscription| !subscription.gaps.is_empty())
}

impl RoomMucSubView<'_> {
    fn schedule_poll(&mut self, milliseconds: u64) {
        if !self.out.is_timer_set(POLL_TIMER) {
            self.out.set_timer(milliseconds, POLL_TIMER);
            self.out.stay_loaded_for(POLL_TIMER);
        }
    }

    /// Polls until all accounts have confirmed the messages after this one, which one of them has not been notified of.
    pub(super) fn poll_after(&mut self, notified: LogId) {
        if notified.0 < self.progress.told {
            self.progress.told = notified.0;
            self.put_progress();
        }
        self.schedule_poll(POLL_INTERVAL);
    }

    pub(super) fn put_progress(&mut self) {
        let record = stored::encode(&self.progress);
        self.out.put(ROOM, PROGRESS_RECORD, record);
    }

    /// Restores [`RoomMucSub::unconfirmed_ends`] and [`RoomSubscriber::sent`] from the outbox.
    fn recover_unconfirmed(&mut self) {
        let entries = self.delivery().outbox_entries().filter(|entry| RoomSubscription::is_in(entry.stanza));
        let sent: Vec<_> = entries.map(|entry| (entry.target.jid().clone(), entry.id)).collect();
        for (user, id) in sent {
            self.record_sent(&user, id);
        }
        let entries = self.delivery().outbox_entries();
        let ends: BTreeMap<BareJid, LogId> = entries
            .filter(|entry| limits_readable_log(entry.stanza))
            .map(|entry| (entry.target.jid().clone(), entry.id))
            .collect();
        if !ends.is_empty() {
            self.unconfirmed_ends = ends;
        }
    }

    /// Records that the last entry of the outbox ends or pauses this account's subscription.
    pub(super) fn add_unconfirmed_end(&mut self, user: BareJid) {
        // Only at these sizes, so that removing all members takes linear time.
        if self.unconfirmed_ends.len().is_power_of_two() {
            self.unconfirmed_ends = self.take_unconfirmed_ends();
        }
        let id = self.delivery().tail();
        self.unconfirmed_ends.insert(user, id);
    }

    /// Removes [`RoomMucSub::unconfirmed_ends`], and returns those that are still unconfirmed.
    fn take_unconfirmed_ends(&mut self) -> BTreeMap<BareJid, LogId> {
        let mut ends = std::mem::take(&mut self.unconfirmed_ends);
        ends.retain(|_, id| self.delivery().outbox_entry(*id).is_some());
        ends
    }

    /// Sends the notice of a new message. It must not overtake the end of an earlier subscription, because the account
    /// would then read the messages between the two subscriptions. Such an account learns of the message by a poll.
    fn send_logged(&mut self, notice: Stanza) {
        let ends = self.take_unconfirmed_ends();
        self.send_all(notice, |user, _| !ends.contains_key(user));
        self.unconfirmed_ends = ends;
    }

    /// Sends a stanza to the accounts that `predicate` selects. The copies for one cluster member become one frame.
    fn send_all(&mut self, mut stanza: Stanza, predicate: impl Fn(&BareJid, &RoomSubscriber) -> bool) {
        let (members, out) = self.split_members();
        for (user, subscriber, delivery) in members.subscribers() {
            if !delivery.is_on() || !predicate(user, subscriber) {
                continue;
            }
            stanza.set_to(Some(user.to_jid()));
            out.relay(EntityKey::User(user.clone()), stanza.clone());
        }
    }

    /// Sends an event that is not stored to the subscribers of its node.
    fn publish(
        &mut self,
        node: MucSubNode,
        payload: impl FnOnce() -> Option<Element>,
        predicate: impl Fn(&BareJid) -> bool,
    ) {
        let is_wanted = self.members().subscribers().any(|(_, subscriber, _)| node.is_in(subscriber.nodes));
        if is_wanted && let Some(payload) = payload() {
            let event =
                mucsub::event(self.jid(), node, None, &payload).with(&TransientEventMarker {}.to_element());
            let excluded = self.excluded_from(node);
            self.send_all(event, |user, subscriber| {
                node.is_in(subscriber.nodes) && !excluded.contains(user) && predicate(user)
            });
        }
    }

    /// The subscribers of a node who do not get its events, because these name members.
    fn excluded_from(&self, node: MucSubNode) -> BTreeSet<BareJid> {
        let mut excluded = BTreeSet::new();
        if matches!(node, MucSubNode::Affiliations | MucSubNode::Subscribers) {
            for (user, subscriber, _) in self.members().subscribers() {
                if node.is_in(subscriber.nodes) && !self.may_list_members(&user.to_jid()) {
                    excluded.insert(user.clone());
                }
            }
        }
        excluded
    }

    fn publish_presence(&mut self, nick: &str) {
        let presence = match self.occupants().get(nick).filter(|occupant| occupant.is_visible) {
            Some(occupant) => Some(self.presence_of(occupant)),
            None => self.jid().with_resource(nick).ok().map(|address| {
                Stanza::presence(PresenceType::Unavailable).with_from(&address).with(&absent().build())
            }),
        };
        self.publish(MucSubNode::Presence, || mucsub::payload(&presence?), |_| true);
    }

    /// Publishes a message of the room itself with this element.
    fn publish_notice(&mut self, node: MucSubNode, x: ElementBuilder, predicate: impl Fn(&BareJid) -> bool) {
        let kind = if node == MucSubNode::Config { MessageType::Groupchat } else { MessageType::Normal };
        let message = Stanza::message(kind).with_from(self.jid()).with(&x.build());
        self.publish(node, || mucsub::payload(&message), predicate);
    }

    /// Notifies the subscribers that one has subscribed or unsubscribed.
    pub(super) fn publish_subscriber(&mut self, change: &str, nick: &str) {
        if !self.members().has_member_watchers() {
            return;
        }
        let element = || Some(ElementBuilder::new(change, ns::MUCSUB).attr("nick", nick).build());
        self.publish(MucSubNode::Subscribers, element, |_| true);
    }

    fn publish_affiliation(&mut self, user: &BareJid, before: RoomAffiliation) {
        let affiliation = self.members().accepted(user);
        if before == affiliation || !self.members().has_member_watchers() {
            return;
        }
        let ranks = [RoomAffiliation::Owner, RoomAffiliation::Admin].into_iter();
        let admins: BTreeSet<_> =
            ranks.flat_map(|rank| self.members().list(rank)).map(|entry| entry.0.clone()).collect();
        let item = ElementBuilder::new("x", ns::MUC_USER).open("item", ns::MUC_USER);
        let x = item.attr("affiliation", affiliation.name()).attr("jid", user.as_str()).attr("role", "none");
        let is_open = self.config().is_non_anonymous;
        self.publish_notice(MucSubNode::Affiliations, x.close(), |reader| is_open || admins.contains(reader));
    }
}
