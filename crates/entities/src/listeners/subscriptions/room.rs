//! The room's side: it stores the subscribers, and notifies their accounts of each message. A notice may be lost. So a
//! while later, the room polls each account with the end of its log, until the account has confirmed that.

use super::mucsub::{self, MucSubNode};
use crate::protocol::InternalElement;
use crate::protocol::subscriptions::{
    DeclineSubscription, NS, RoomLogPosition, RoomLogRange, RoomLogTailAck, RoomLogTailNotice,
    RoomSubscription, RoomSubscriptionEnd, TransientEventMarker,
};
use crate::room::collection::ROOM;
use crate::room::{
    RoomAffiliation, RoomFact, RoomLifecycle, RoomListener, RoomSubscriber, RoomSubscribers, RoomView,
};
use crate::stanza::xep_0045_status::{absent, with_codes};
use crate::user::ListenerRecoverFn;
use crate::{limit, stored};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use stentor_engine::{EntityKey, FormatLevel, LogId};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{
    BareJid, Jid, MessageType, PresenceType, Stanza, StanzaCondition, StanzaError, StanzaKind, ns,
};

/// The record of [`MucSubProgress`], and the prefix of the name of each subscriber's record.
const PROGRESS_RECORD: &str = "subscribers";
const SUBSCRIBER_PREFIX: &str = "subscriber ";
/// Subscribers of one room.
const SUBSCRIBERS_MAX: usize = 10_000;
/// Milliseconds between two polls of an account. Each poll costs it one write, for all messages of that time.
const POLL_INTERVAL: u64 = 5_000;

/// The subscribers of a room.
#[derive(Default)]
pub(crate) struct RoomMucSub {
    all: RoomSubscribers,
    progress: MucSubProgress,
    is_polling: bool,
}

#[derive(Default, Serialize, Deserialize)]
struct MucSubProgress {
    /// All accounts were notified of the messages up to here.
    told: u64,
    /// True if the setting that subscribes members was applied to the members of that moment.
    has_members: bool,
}

pub(super) type RoomMucSubView<'a> = RoomView<'a, RoomMucSub>;
/// Reliable messages to the accounts of subscribers.
pub(super) type SubscriberMessages = Vec<(EntityKey, Stanza)>;

impl RoomListener for RoomMucSub {
    const RECORDS: &[(&str, ListenerRecoverFn<Self>)] = &[
        (PROGRESS_RECORD, |state, record| state.progress = stored::decode(record).unwrap_or_default()),
        (SUBSCRIBER_PREFIX, |state, record| {
            let read = stored::decode::<RoomSubscriber>(record)
                .map(|subscriber| (BareJid::parse(&subscriber.person), subscriber));
            if let Some((Ok(user), subscriber)) = read {
                state.all.insert(user, subscriber);
            }
        }),
    ];
    /// The subscriptions end only after their accounts were notified.
    const OUTLIVES_ROOM: bool = true;

    fn on_fact(room: &mut RoomMucSubView<'_>, fact: RoomFact<'_>) {
        match fact {
            RoomFact::Loaded => {
                room.apply_auto_subscribe();
                if !room.all.all().is_empty() && room.last_message().0 != room.progress.told {
                    room.schedule_poll(0);
                }
            }
            RoomFact::Changed => {
                room.unsubscribe_excluded();
                room.apply_auto_subscribe();
            }
            RoomFact::Affiliated { user, before } => room.on_affiliation_change(user, before),
            _ if room.all.all().is_empty() => {}
            RoomFact::Logged { by, said } => {
                let position = RoomLogPosition { after: said.after, id: said.id, by: by.clone() };
                room.send_all(said.stanza.clone().with(&position.to_element()), |_, _| true);
                room.schedule_poll(POLL_INTERVAL);
            }
            RoomFact::TransientSent(message) => {
                room.publish(MucSubNode::for_message(message), || mucsub::payload(message), |_| true)
            }
            RoomFact::Configured(codes @ [_, ..]) => {
                let x = with_codes(ElementBuilder::new("x", ns::MUC_USER), codes);
                room.publish_notice(MucSubNode::Config, x, |_| true);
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
        if stanza.kind() == StanzaKind::Iq {
            return room.handle_request(stanza);
        }
        let Some(user) = stanza.child_in(NS).and(stanza.from()).map(Jid::to_bare) else { return false };
        if let Some(RoomLogTailAck { id }) = RoomLogTailAck::from_stanza(stanza)
            && !room.all.all().is_empty()
        {
            room.all.confirm(&user, id);
        } else if DeclineSubscription::is_in(stanza) {
            room.unsubscribe([user]);
        }
        true
    }

    fn on_timer(room: &mut RoomMucSubView<'_>, _: u64) {
        room.is_polling = false;
        let last = room.last_message();
        let told = LogId(room.progress.told);
        if room.all.all().is_empty() || room.hosts().is_closed(room.jid().domain()) {
            return;
        }
        if room.all.all().values().all(|subscriber| subscriber.confirmed.max(told) >= last) {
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

    fn subscribers(&self) -> Option<&RoomSubscribers> {
        Some(&self.all)
    }

    fn is_idle(&self) -> bool {
        !self.is_polling
    }
}

impl RoomMucSubView<'_> {
    fn schedule_poll(&mut self, milliseconds: u64) {
        if !std::mem::replace(&mut self.is_polling, true) {
            self.out.set_timer(milliseconds, 0);
        }
    }

    fn put_progress(&mut self) {
        let record = stored::encode(&self.progress);
        self.out.put(ROOM, PROGRESS_RECORD, record);
    }

    /// Sends a stanza to the accounts that `predicate` selects. The copies for one cluster member become one frame.
    fn send_all(&mut self, mut stanza: Stanza, predicate: impl Fn(&BareJid, &RoomSubscriber) -> bool) {
        let (state, out) = self.split();
        for (user, _) in state.all.all().iter().filter(|(user, subscriber)| predicate(user, subscriber)) {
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
        if let Some(payload) =
            self.all.all().values().any(|subscriber| node.is_in(subscriber.nodes)).then(payload).flatten()
        {
            let event =
                mucsub::event(self.jid(), node, None, &payload).with(&TransientEventMarker {}.to_element());
            self.send_all(event, |user, subscriber| node.is_in(subscriber.nodes) && predicate(user));
        }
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

    /// Checks that the room can have this subscriber.
    pub(super) fn check_subscriber(&self, user: &BareJid) -> Result<(), StanzaError> {
        let refused = |text: String| StanzaError::new(StanzaCondition::NotAllowed).with_text(text);
        self.hosts()
            .level
            .require(FormatLevel::V3, "A subscription")
            .map_err(|error| refused(error.to_string()))?;
        if user.local().is_none() || self.hosts().get(user.domain()).is_none() {
            return Err(refused("Only accounts of this server can subscribe.".to_owned()));
        }
        match self.all.all().len() < SUBSCRIBERS_MAX || self.all.all().contains_key(user) {
            true => Ok(()),
            false => Err(limit::full("subscribers of a room", SUBSCRIBERS_MAX)),
        }
    }

    /// Begins or changes a subscription. Returns the reliable message for its account.
    pub(super) fn subscribe(&mut self, user: &BareJid, nick: String, nodes: u16) -> (EntityKey, Stanza) {
        let last = self.last_message();
        let confirmed = self.all.all().get(user).map_or(last, |subscriber| subscriber.confirmed);
        let subscriber = RoomSubscriber { person: user.to_string(), nick: nick.clone(), nodes, confirmed };
        self.out.put(ROOM, format!("{SUBSCRIBER_PREFIX}{user}"), stored::encode(&subscriber));
        self.all.insert(user.clone(), subscriber);
        let log = RoomLogRange {
            ids: self.ids().for_reader(),
            nodes,
            start: last.0,
            last: last.0,
            position: last.0,
        };
        let subscription = RoomSubscription { room: self.jid().to_string(), nick, is_over: false, log };
        (EntityKey::User(user.clone()), subscription.to_message(self.jid(), user))
    }

    /// Notifies the subscribers that one has subscribed or unsubscribed.
    pub(super) fn publish_subscriber(&mut self, change: &str, nick: &str) {
        let element = || Some(ElementBuilder::new(change, ns::MUCSUB).attr("nick", nick).build());
        self.publish(MucSubNode::Subscribers, element, |_| true);
    }

    /// Ends the subscriptions of these people. They still get the messages up to now.
    pub(super) fn unsubscribe(&mut self, users: impl IntoIterator<Item = BareJid>) {
        let last = self.lifecycle().exists().then(|| self.last_message());
        let mut messages = SubscriberMessages::new();
        let users: Vec<_> = users.into_iter().filter(|user| self.all.all().contains_key(user)).collect();
        let ended: Vec<_> =
            users.into_iter().filter_map(|user| Some((self.all.remove(&user)?, user))).collect();
        for (subscriber, user) in ended {
            self.out.delete(ROOM, format!("{SUBSCRIBER_PREFIX}{user}"));
            self.publish_subscriber("unsubscribe", &subscriber.nick);
            messages.push((
                EntityKey::User(user.clone()),
                RoomSubscriptionEnd { last }.to_message(self.jid(), &user),
            ));
        }
        if !messages.is_empty() {
            self.post(messages);
        }
    }

    /// True if this person could not enter any more.
    fn is_excluded(&self, user: &BareJid) -> bool {
        let least =
            if self.config().is_members_only { RoomAffiliation::Member } else { RoomAffiliation::None };
        !self.lifecycle().exists() || self.affiliations().effective(user) < least
    }

    fn unsubscribe_excluded(&mut self) {
        let users: Vec<_> = self.all.all().keys().filter(|user| self.is_excluded(user)).cloned().collect();
        self.unsubscribe(users);
    }

    /// Subscribes all members when the setting is turned on. Members who unsubscribe afterwards stay unsubscribed.
    fn apply_auto_subscribe(&mut self) {
        let is_on = self.subscribes_members();
        if is_on == self.progress.has_members {
            return;
        }
        self.progress.has_members = is_on;
        if self.lifecycle().exists() {
            self.put_progress();
        }
        if !is_on {
            return;
        }
        let ranks = [RoomAffiliation::Owner, RoomAffiliation::Admin, RoomAffiliation::Member].into_iter();
        let members = ranks.flat_map(|rank| self.affiliations().list(rank)).map(|(user, _)| user.clone());
        self.subscribe_members(members.collect());
    }

    fn subscribes_members(&self) -> bool {
        self.config().subscribes_members
            && matches!(self.lifecycle(), RoomLifecycle::Open)
            && self.hosts().level >= FormatLevel::V3
    }

    /// A member gets the reserved nickname, or else the name of the account.
    fn subscribe_members(&mut self, members: Vec<BareJid>) {
        let mut messages = SubscriberMessages::new();
        for user in members {
            let is_new = !self.all.all().contains_key(&user)
                && self.affiliations().accepted(&user) > RoomAffiliation::None;
            if !is_new || self.hosts().are_different_tenants(user.domain(), self.jid().domain()) {
                continue;
            }
            match self.check_subscriber(&user) {
                Ok(()) => {}
                Err(error) if error.condition == StanzaCondition::NotAllowed => continue,
                Err(error) => {
                    self.out.limit_reached(error.text.unwrap_or_default());
                    break;
                }
            }
            let reserved = self.affiliations().get(&user).and_then(|entry| entry.nick.clone());
            let name = reserved.unwrap_or_else(|| user.local().unwrap_or_default().to_owned());
            let mut nicks = [name.clone()].into_iter().chain((2..).map(|number| format!("{name} {number}")));
            if let Some(nick) = nicks.find(|nick| !self.is_nick_taken(nick, &user)) {
                messages.push(self.subscribe(
                    &user,
                    nick,
                    MucSubNode::Messages as u16 | MucSubNode::Subject as u16,
                ));
            }
        }
        if !messages.is_empty() {
            self.post(messages);
        }
    }

    fn on_affiliation_change(&mut self, user: &BareJid, before: RoomAffiliation) {
        let affiliation = self.affiliations().accepted(user);
        let was_member = before > RoomAffiliation::None;
        let is_member = affiliation > RoomAffiliation::None;
        if user.local().is_none() {
            self.unsubscribe_excluded();
        } else if self.is_excluded(user) || self.subscribes_members() && was_member && !is_member {
            self.unsubscribe([user.clone()]);
        } else if self.subscribes_members() && !was_member {
            self.subscribe_members(vec![user.clone()]);
        }
        if before == affiliation || self.all.all().is_empty() {
            return;
        }
        let ranks = [RoomAffiliation::Owner, RoomAffiliation::Admin].into_iter();
        let admins: BTreeSet<_> =
            ranks.flat_map(|rank| self.affiliations().list(rank)).map(|entry| entry.0.clone()).collect();
        let item = ElementBuilder::new("x", ns::MUC_USER).open("item", ns::MUC_USER);
        let x = item.attr("affiliation", affiliation.name()).attr("jid", user.as_str()).attr("role", "none");
        let is_open = self.config().is_non_anonymous;
        self.publish_notice(MucSubNode::Affiliations, x.close(), |reader| is_open || admins.contains(reader));
    }
}
