//! Finds the members of a room by their state of delivery.

use super::{RoomMemberDelivery, RoomMemberTable, RoomSubscriber, WaitingRoomMember};
use stentor_engine::LogId;
use stentor_xmpp::BareJid;

impl RoomMemberTable {
    /// The state of delivery to a person.
    pub(crate) fn delivery(&self, user: &BareJid) -> &RoomMemberDelivery {
        self.by_jid.get(user).map_or(&RoomMemberDelivery::Off, |member| &member.delivery)
    }

    /// A person's subscription, whether it gives access or not.
    pub(crate) fn subscriber(&self, user: &BareJid) -> Option<&RoomSubscriber> {
        self.delivery(user).subscriber()
    }

    /// The subscribers, each with the subscription and its state.
    pub(crate) fn subscribers(
        &self,
    ) -> impl Iterator<Item = (&BareJid, &RoomSubscriber, &RoomMemberDelivery)> {
        let members = self.by_jid.iter();
        let subscribers = members
            .filter_map(|(user, member)| Some((user, member.delivery.subscriber()?, &member.delivery)));
        // A room without subscribers does not walk its members.
        subscribers.take(self.counts.subscribed)
    }

    /// The addresses of the subscribers.
    pub(crate) fn subscribed(&self) -> Vec<BareJid> {
        self.subscribers().map(|(user, ..)| user.clone()).collect()
    }

    /// The subscribers who are participants.
    pub(crate) fn active_subscribers(&self) -> impl Iterator<Item = &BareJid> {
        self.subscribers().filter(|(.., delivery)| delivery.active().is_some()).map(|(user, ..)| user)
    }

    /// The number of subscribers.
    pub(crate) fn subscriber_count(&self) -> usize {
        self.counts.subscribed
    }

    /// True if the room has a subscriber.
    pub(crate) fn has_subscribers(&self) -> bool {
        self.counts.subscribed > 0
    }

    /// True if a subscriber gets the changes of affiliations or of subscribers. Otherwise, such a change need not walk
    /// the members.
    pub(crate) fn has_member_watchers(&self) -> bool {
        self.counts.watching_members > 0
    }

    /// True if the room has subscribers, or members who wait for a subscription.
    pub(crate) fn has_deliveries(&self) -> bool {
        self.has_subscribers() || self.counts.waiting > 0
    }

    /// True if the scripts have yet to admit a subscriber.
    pub(crate) fn awaits_scripts(&self) -> bool {
        self.counts.awaiting_scripts > 0
    }

    /// The members who wait for a subscription.
    pub(crate) fn waiting(&self) -> impl Iterator<Item = (&BareJid, &WaitingRoomMember)> {
        let waiting =
            self.by_jid.iter().filter_map(|(user, member)| Some((user, member.delivery.waiting()?)));
        waiting.take(self.counts.waiting)
    }

    /// The subscriber who has this nickname, or one that looks like it.
    pub(crate) fn subscriber_by_nick(&self, nick: &str) -> Option<&BareJid> {
        self.holders(nick, |user| Some(self.subscriber(user)?.nick.as_str())).min()
    }

    /// Records the entry of the outbox that carries a subscription to its account.
    pub(in crate::room) fn record_sent(&mut self, user: &BareJid, id: LogId) {
        if let Some(subscriber) = self.subscriber_mut(user) {
            subscriber.sent = id;
        }
    }

    /// Records that an account was notified of the messages up to this one.
    pub(in crate::room) fn record_confirmed(&mut self, user: &BareJid, id: LogId) {
        if let Some(subscriber) = self.subscriber_mut(user) {
            subscriber.confirmed = subscriber.confirmed.max(id);
        }
    }

    /// For the fields that are neither stored nor indexed.
    fn subscriber_mut(&mut self, user: &BareJid) -> Option<&mut RoomSubscriber> {
        self.by_jid.get_mut(user)?.delivery.subscriber_mut()
    }
}
