//! The subscriptions beyond those that are loaded with the account. A seller can have a room for each order, and a login
//! must not read them all.
//!
//! Such a subscription is read when a notice of its room arrives, when a client is in the room, or when a request needs
//! it. Those with undelivered messages also have a record in the *backlog*, which is read while a client takes messages.
//! Unused ones leave the memory again, but never while a query is pending: its result would be outdated, and its request
//! may rely on them.

use super::account::AccountMucSubView;
use super::delivery::is_in_use_by;
use crate::user::{AccountFact, AccountListener, FilterStep, Resource};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use stentor_engine::{Collection, ForwardOutcome, QueryResult, StoreQuery, StoredRecord};
use stentor_entity_core::account_model::collection::{STATE, SUBSCRIPTIONS};
use stentor_entity_core::protocol::subscriptions::RoomSubscription;
use stentor_entity_core::state::stored;
use stentor_xmpp::{BareJid, Stanza};

/// The record of [`SubscriptionOverflow`], in the collection `state`.
pub(super) const OVERFLOW_RECORD: &str = "more-subscriptions";
/// A copy of each record of [`SUBSCRIPTIONS`] that has undelivered messages.
const BACKLOG: Collection = Collection("backlog");
/// With more subscriptions in memory, the unused ones leave it. Each costs a cursor in every client.
const LOADED_MAX: usize = 64;
/// With more served subscriptions, the unused ones are no longer served, even while they have to stay in memory.
const SERVED_MAX: usize = 4 * LOADED_MAX;
/// Records of the backlog that are read at once.
const BACKLOG_PAGE_SIZE: u32 = 32;
/// Notices that wait for their subscriptions. Further ones are dropped, and their rooms poll.
const WAITING_NOTICES_MAX: usize = 1_000;

/// The progress of reading the backlog.
enum BacklogScan {
    /// The records after this room have to be read.
    Due(Option<Box<str>>),
    Reading,
    Done,
}

impl Default for BacklogScan {
    fn default() -> Self {
        Self::Due(None)
    }
}

/// The state of an account's further subscriptions.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct SubscriptionOverflow {
    /// The number of records in [`SUBSCRIPTIONS`].
    count: usize,
    #[serde(skip)]
    cache: OverflowCache,
}

#[derive(Default)]
struct OverflowCache {
    /// The rooms whose subscriptions are in memory.
    loaded: BTreeSet<Box<str>>,
    /// Those of them whose messages clients get. The others were only read for a request.
    served: BTreeSet<Box<str>>,
    /// Rooms without a subscription.
    absent: BTreeSet<Box<str>>,
    /// The rooms whose subscriptions have to be read, and the notices that wait for them.
    wanted: BTreeSet<Box<str>>,
    notices: Vec<Stanza>,
    is_reading: bool,
    backlog: BacklogScan,
    /// True after the store has failed, until the timer fires.
    is_paused: bool,
}

impl SubscriptionOverflow {
    pub(super) fn count(&self) -> usize {
        self.count
    }

    pub(super) fn has_records(&self) -> bool {
        self.count > 0
    }

    /// True unless the store is known to have no subscription to this room.
    pub(super) fn may_have(&self, room: &str) -> bool {
        self.count > self.cache.loaded.len() && !self.cache.absent.contains(room)
    }

    pub(super) fn is_loaded(&self, room: &str) -> bool {
        self.cache.loaded.contains(room)
    }

    /// True if clients get the messages of this subscription, which is in memory.
    pub(super) fn is_served(&self, room: &str) -> bool {
        !self.is_loaded(room) || self.cache.served.contains(room)
    }

    pub(super) fn is_wanted(&self, room: &str) -> bool {
        self.cache.wanted.contains(room)
    }

    pub(super) fn is_idle(&self) -> bool {
        self.cache.wanted.is_empty()
    }
}

impl AccountMucSubView<'_> {
    pub(super) fn preloaded_count(&self) -> usize {
        self.all.len() - self.overflow.cache.loaded.len()
    }

    /// Decides where a new subscription is stored.
    pub(super) fn place_new(&mut self, room: &str) {
        self.overflow.cache.absent.remove(room);
        if self.preloaded_count() < self.hosts().limits.preloaded_rooms_max {
            return;
        }
        if !self.overflow.has_records() {
            self.emit(AccountFact::SubscriptionsOverflow);
        }
        self.overflow.cache.loaded.insert(room.into());
        self.serve(room);
        self.set_overflow_count(self.overflow.count + 1);
    }

    fn set_overflow_count(&mut self, count: usize) {
        self.overflow.count = count;
        if count == 0 {
            self.out.delete(STATE, OVERFLOW_RECORD);
        } else {
            let record = stored::encode(&self.overflow);
            self.out.put(STATE, OVERFLOW_RECORD, record);
        }
    }

    /// Writes the record of a further subscription. Without one, the subscription is deleted.
    pub(super) fn save_overflow(&mut self, room: &str, record: Option<Vec<u8>>) {
        // Only the backlog would load an ended subscription again, so that it is deleted.
        let is_pending =
            |subscription: &RoomSubscription| subscription.has_undelivered() || subscription.is_over;
        match &record {
            Some(record) if self.all.get(room).is_some_and(is_pending) => {
                self.out.put(BACKLOG, room, record.clone())
            }
            _ => self.out.delete(BACKLOG, room),
        }
        if let Some(record) = record {
            self.out.put(SUBSCRIPTIONS, room, record);
            return;
        }
        self.out.delete(SUBSCRIPTIONS, room);
        let cache = &mut self.overflow.cache;
        cache.loaded.remove(room);
        cache.served.remove(room);
        cache.absent.insert(room.into());
        self.set_overflow_count(self.overflow.count.saturating_sub(1));
    }

    /// Forgets all further subscriptions. The removal of the account erases their records.
    pub(super) fn drop_overflow(&mut self) {
        for room in std::mem::take(&mut self.overflow.cache).loaded {
            self.unload(&room);
        }
        self.set_overflow_count(0);
    }

    /// Lets clients get the messages of this room, if the account subscribes to it.
    pub(super) fn serve(&mut self, room: &str) {
        if !self.overflow.is_served(room) {
            self.overflow.cache.served.insert(room.into());
        } else if self.may_subscribe_unloaded(room) {
            self.overflow.cache.wanted.insert(room.into());
            self.read_wanted();
        }
    }

    /// Serves the rooms in which a client is, or has a cursor from before a takeover.
    pub(super) fn load_rooms_of_clients(&mut self) {
        if !self.overflow.has_records() {
            return;
        }
        let cursors = self.clients().iter().filter_map(|client| client.room_cursors.clone());
        for cursors in cursors.collect::<Vec<_>>() {
            for room in cursors.rooms() {
                self.serve(room);
            }
        }
    }

    /// Lets a notice wait until its subscription is read. The account parks a reliable one, which is not confirmed so long.
    pub(super) fn read_for_notice(
        &mut self,
        room: &BareJid,
        notice: &Stanza,
        is_reliable: bool,
    ) -> FilterStep {
        if !is_reliable && self.overflow.cache.notices.len() >= WAITING_NOTICES_MAX {
            return FilterStep::CONSUMED;
        }
        self.overflow.cache.wanted.insert(room.as_str().into());
        self.read_wanted();
        if is_reliable {
            return FilterStep::Done(ForwardOutcome::Deferred);
        }
        self.overflow.cache.notices.push(notice.clone());
        FilterStep::CONSUMED
    }

    fn read_wanted(&mut self) {
        let cache = &self.overflow.cache;
        if cache.is_reading || cache.is_paused || cache.wanted.is_empty() {
            return;
        }
        let rooms: Vec<Box<str>> = cache.wanted.iter().cloned().collect();
        let query = StoreQuery::RecordsByKey { collection: SUBSCRIPTIONS, keys: rooms.clone() };
        self.overflow.cache.is_reading = self.query(vec![query], move |account, results| {
            account.overflow.cache.is_reading = false;
            match &results[..] {
                [QueryResult::Records(records)] => account.take_records(&rooms, records),
                _ => account.pause_overflow(),
            }
            account.read_wanted();
        });
        if !self.overflow.cache.is_reading {
            self.pause_overflow();
        }
    }

    fn pause_overflow(&mut self) {
        self.overflow.cache.is_paused = true;
        self.set_timer();
    }

    /// Goes on reading after the store has failed.
    pub(super) fn resume_overflow(&mut self) {
        self.overflow.cache.is_paused = false;
        self.read_wanted();
    }

    /// Takes the records that the store has for these rooms, and handles the notices that have waited for them. A
    /// subscription in memory is at least as new as its record.
    pub(super) fn take_records(&mut self, rooms: &[Box<str>], records: &[StoredRecord]) {
        for record in records {
            if self.must_read_subscription(&record.key)
                && let Some(subscription) = stored::decode(&record.value)
            {
                self.all.insert(record.key.clone(), subscription);
                self.overflow.cache.loaded.insert(record.key.clone());
            }
        }
        for room in rooms {
            if !self.all.contains_key(room) {
                self.overflow.cache.absent.insert(room.clone());
            }
            if self.overflow.cache.wanted.remove(room) {
                self.serve(room);
            }
        }
        self.is_due = true;
        for notice in std::mem::take(&mut self.overflow.cache.notices) {
            self.receive_notice(&notice);
        }
    }

    /// Reads the next rooms with undelivered messages, if a connected client has taken those of the previous ones.
    pub(super) fn read_backlog(&mut self) {
        let cache = &self.overflow.cache;
        let BacklogScan::Due(after) = &cache.backlog else { return };
        let takes_messages = |client: &Resource| client.session.is_some() && client.accepts_messages();
        if !self.overflow.has_records() || cache.is_paused || !self.clients().iter().any(takes_messages) {
            return;
        }
        let is_joined = |room: &str| self.clients().iter().any(|client| client.occupant_jid(room).is_some());
        if cache.served.iter().filter(|room| !is_joined(room)).count() > LOADED_MAX {
            return;
        }
        let after = after.clone();
        let query =
            StoreQuery::Records { collection: BACKLOG, after: after.clone(), limit: BACKLOG_PAGE_SIZE };
        let is_reading = self.query(vec![query], move |account, results| {
            let [QueryResult::Records(records)] = &results[..] else {
                account.overflow.cache.backlog = BacklogScan::Due(after);
                account.pause_overflow();
                return;
            };
            let last = records.get(BACKLOG_PAGE_SIZE as usize - 1);
            account.overflow.cache.backlog =
                last.map_or(BacklogScan::Done, |last| BacklogScan::Due(Some(last.key.clone())));
            account.take_records(&[], records);
            for record in records {
                account.serve(&record.key);
            }
        });
        if is_reading {
            self.overflow.cache.backlog = BacklogScan::Reading;
        } else {
            self.pause_overflow();
        }
    }

    /// Removes unused subscriptions from memory, if there are too many. While a query may need them, they are only no
    /// longer served.
    pub(super) fn trim_overflow(&mut self) {
        let cache = &self.overflow.cache;
        if cache.loaded.len() <= LOADED_MAX && cache.absent.len() <= LOADED_MAX {
            return;
        }
        if self.has_pending_queries() {
            self.set_timer();
            self.trim_served();
        } else {
            self.trim_loaded();
        }
    }

    /// Those of these rooms whose subscriptions no client uses. A client without a connection keeps its cursors only
    /// while few rooms are served. Otherwise it goes on at the account's positions.
    fn unused_of(&self, rooms: &BTreeSet<Box<str>>) -> Vec<Box<str>> {
        let is_crowded = self.overflow.cache.served.len() > LOADED_MAX;
        let clients: Vec<&Resource> =
            self.clients().iter().filter(|client| client.session.is_some() || !is_crowded).collect();
        let is_used = |room: &str| {
            let Some((room, subscription)) = BareJid::parse(room).ok().zip(self.all.get(room)) else {
                return false;
            };
            !subscription.last_messages.is_empty()
                || self.clients().iter().any(|client| client.occupant_jid(room.as_str()).is_some())
                || clients.iter().any(|client| is_in_use_by(client, &room, &subscription.log))
        };
        rooms.iter().filter(|room| !is_used(room)).cloned().collect()
    }

    /// Stores a subscription and ends its delivery. The scan of the backlog takes it up again, if messages are left.
    fn stop_serving(&mut self, room: &str) {
        self.save(room);
        if self.overflow.is_served(room) && self.all.get(room).is_some_and(RoomSubscription::has_undelivered)
        {
            self.overflow.cache.backlog = BacklogScan::default();
        }
        self.overflow.cache.served.remove(room);
    }

    fn trim_served(&mut self) {
        let cache = &self.overflow.cache;
        // The result of a scan would undo its restart.
        if cache.served.len() <= SERVED_MAX || matches!(cache.backlog, BacklogScan::Reading) {
            return;
        }
        for room in self.unused_of(&cache.served) {
            self.stop_serving(&room);
            self.end_cursors(&room);
        }
    }

    fn trim_loaded(&mut self) {
        for room in self.unused_of(&self.overflow.cache.loaded) {
            self.stop_serving(&room);
            self.unload(&room);
            self.overflow.cache.loaded.remove(&room);
        }
        // The rooms of clients would be read again at once.
        let (state, clients, _) = self.split();
        state.overflow.cache.absent.retain(|room| {
            clients
                .iter()
                .filter_map(|client| client.room_cursors.as_ref())
                .any(|cursors| cursors.get(room).is_some())
        });
    }
}
