//! Rooms of this server to which the account belongs. A room reports this to the account, and is notified when the
//! account is removed. Otherwise, the members of an encrypted room would still encrypt for the account, and its next
//! owner would be treated as the same person.
//!
//! A name can belong to rooms before it has an account. The rooms are told when it is created, when it is enabled again,
//! when a ban of its address is lifted, and when its claims change, so that they can subscribe it.
//!
//! The account also remembers a room beyond a seal, which has to learn of its removal too. It does not list that room.

use crate::user::{
    AccountFact, AccountListener, AccountView, FilterStage, FilterStep, HandlerResponse, HandlerResult,
    IqRequest, IqTarget, query_then, respond_with,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use stentor_engine::{Collection, EntityKey, QueryResult, StoreQuery, StoredRecord};
use stentor_entity_core::account_model::collection::{MEMBERSHIPS, STATE, SUBSCRIPTIONS};
use stentor_entity_core::protocol::accounts::{AccountRooms, ListAccountRooms, RecheckRooms};
use stentor_entity_core::protocol::rooms::{RoomMembershipNotice, RoomUserRemoval};
use stentor_entity_core::protocol::subscriptions::RoomSubscription;
use stentor_entity_core::protocol::{InternalElement, json};
use stentor_entity_core::state::{ListenerRecoverFn, stored};
use stentor_xmpp::{BareJid, Jid, Stanza, is_guest};

/// The name of the record with the rooms, in the collection `state`.
const ROOMS_RECORD: &str = "rooms";
/// Records of each collection that are read for a page of rooms.
const PAGE_SIZE: u32 = 250;
/// Milliseconds until a recheck goes on after the store has failed.
const RETRY_DELAY: u64 = 5_000;

/// The addresses of the rooms.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct RoomMemberships {
    v: u8,
    rooms: BTreeSet<Box<str>>,
    /// True if [`MEMBERSHIPS`] may have further rooms.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_more: bool,
    /// Set while the rooms after this address have to decide about the account again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    recheck_after: Option<String>,
    /// True while the next page of those rooms is being read.
    #[serde(skip)]
    is_reading: bool,
}

type RoomMembershipsView<'a> = AccountView<'a, RoomMemberships>;

impl AccountListener for RoomMemberships {
    const RECORDS: &[(&str, ListenerRecoverFn<Self>)] =
        &[(ROOMS_RECORD, |all, record| *all = stored::decode(record).unwrap_or_default())];

    #[inline]
    fn on_fact(account: &mut RoomMembershipsView<'_>, fact: AccountFact<'_>) {
        match fact {
            AccountFact::StatusChanged { is_disabled: false } | AccountFact::ClaimsChanged => {
                account.begin_recheck()
            }
            AccountFact::EventEnd { .. }
                if account.existing_state().is_some_and(|state| state.recheck_after.is_some()) =>
            {
                account.continue_recheck()
            }
            AccountFact::LeavingRooms { memberships, .. } if account.has_more => {
                account.leave(memberships.iter().map(|record| record.key.clone()).collect());
                account.has_more = false;
                account.store();
            }
            AccountFact::Removing { .. } => account.leave(account.rooms.iter().cloned().collect()),
            _ => {}
        }
    }

    fn handle_iq(
        account: &mut RoomMembershipsView<'_>,
        iq_target: IqTarget,
        request: &IqRequest<'_>,
    ) -> Option<HandlerResult> {
        if iq_target != IqTarget::Operator {
            return None;
        }
        if let Ok(RecheckRooms {}) = request.decode() {
            // A room takes the account's message as the sign that it is enabled.
            if account.status().check_active().is_ok() {
                account.begin_recheck();
            }
            return Some(Ok(HandlerResponse::Empty));
        }
        let ListAccountRooms { after } = request.decode().ok()?;
        let after = after.unwrap_or_default();
        if !account.has_pages() {
            return Some(account.respond_with_page(&after, [&[], &[]]));
        }
        Some(query_then(page_queries(&after), move |account: &mut RoomMembershipsView<'_>, _, results| {
            account.respond_with_page(&after, page_records(&results).unwrap_or_default())
        }))
    }

    /// Handles and stores a room's report that the account belongs to it, or does not any more. This comes before the
    /// rules about senders, since a room that the account refuses has to learn of its removal too.
    #[inline]
    fn filter_incoming(
        account: &mut RoomMembershipsView<'_>,
        filter_stage: FilterStage,
        stanza: &Stanza,
    ) -> FilterStep {
        if filter_stage != FilterStage::First {
            return FilterStep::Continue;
        }
        let Some(notice) = RoomMembershipNotice::from_stanza(stanza) else { return FilterStep::Continue };
        // A room never forwards messages from its bare address, so this comes from the room itself.
        let is_room = |from: &&Jid| from.is_bare() && account.hosts().is_room_service(from.domain());
        let Some(room) = stanza.from().filter(is_room).map(Jid::as_str) else { return FilterStep::Continue };
        if !notice.is {
            account.remove(room);
        } else if account.status().exists || account.may_be_created() {
            account.add(room);
        }
        if let Some(is_member) = notice.is_member_silently {
            account.emit(AccountFact::SilentMembershipChange { room, is_member });
        }
        FilterStep::CONSUMED
    }

    fn on_timer(account: &mut RoomMembershipsView<'_>, _: u64) {
        account.is_reading = false;
    }

    fn stores(&self, collection: Collection) -> bool {
        self.has_more && collection == MEMBERSHIPS
    }
}

/// The queries for the rooms after this address that are not loaded with the account.
fn page_queries(after: &str) -> Vec<StoreQuery> {
    let query = |collection| StoreQuery::Records { collection, after: Some(after.into()), limit: PAGE_SIZE };
    vec![query(MEMBERSHIPS), query(SUBSCRIPTIONS)]
}

/// The results of [`page_queries`]. `None` if the store has failed.
fn page_records(results: &[QueryResult]) -> Option<[&[StoredRecord]; 2]> {
    let [QueryResult::Records(memberships), QueryResult::Records(subscriptions)] = results else {
        return None;
    };
    Some([memberships, subscriptions])
}

impl RoomMembershipsView<'_> {
    /// True if a name without an account may get one, which then has to know its rooms.
    fn may_be_created(&self) -> bool {
        !is_guest(self.jid()) && !self.status().is_closed
    }

    fn add(&mut self, room: &str) {
        if self.rooms.contains(room) {
            return;
        }
        let mut is_changed = !self.status().exists && self.recheck_after.replace(String::new()).is_none();
        let has_space = !self.has_more && self.rooms.len() < self.hosts().limits.preloaded_rooms_max;
        if has_space {
            is_changed |= self.rooms.insert(room.into());
        } else {
            self.out.put(MEMBERSHIPS, room, "");
            is_changed |= !std::mem::replace(&mut self.has_more, true);
        }
        if is_changed {
            self.store();
        }
    }

    fn remove(&mut self, room: &str) {
        if self.rooms.contains(room) {
            self.rooms.remove(room);
            self.store();
        } else if self.has_more {
            self.out.delete(MEMBERSHIPS, room);
        }
    }

    fn store(&mut self) {
        // A name without an account and without rooms leaves nothing in the store.
        if !self.status().exists && self.rooms.is_empty() && !self.has_more {
            self.recheck_after = None;
            self.out.delete(STATE, ROOMS_RECORD);
            return;
        }
        self.v = 1;
        let record = json(&**self);
        self.out.put(STATE, ROOMS_RECORD, record);
    }

    /// Tells these rooms that the account is removed.
    fn leave(&mut self, rooms: Vec<Box<str>>) {
        let rooms = rooms.iter().filter_map(|room| BareJid::parse(room).ok());
        let removal = RoomUserRemoval { is_imported_only: false };
        let notice = |room: BareJid| (EntityKey::Room(room.clone()), removal.to_message(self.jid(), &room));
        let notices: Vec<_> = rooms.map(notice).collect();
        self.post(notices);
    }

    /// True if some rooms are not loaded with the account.
    fn has_pages(&self) -> bool {
        self.has_more || self.all_listeners().has_records_in(SUBSCRIPTIONS)
    }

    /// The rooms after this address, as far as these records and the memory know all of them.
    fn page(&self, after: &str, [memberships, subscriptions]: [&[StoredRecord]; 2]) -> AccountRooms {
        let ends = [memberships, subscriptions]
            .into_iter()
            .filter_map(|records| records.get(PAGE_SIZE as usize - 1));
        let next = ends.map(|record| &*record.key).min();
        let range = (Bound::Excluded(after), next.map_or(Bound::Unbounded, Bound::Included));
        let is_in_page = |room: &str| next.is_none_or(|next| room <= next);

        let stored_rooms = memberships.iter().map(|record| &record.key).filter(|room| is_in_page(room));
        let addresses: BTreeSet<_> = self.rooms.range::<str, _>(range).chain(stored_rooms).collect();
        let mut all: BTreeMap<String, RoomSubscription> = BTreeMap::new();
        let stored =
            subscriptions.iter().filter_map(|record| stored::decode::<RoomSubscription>(&record.value));
        let loaded =
            self.all_listeners().subscriptions().range::<str, _>(range).map(|(_, loaded)| loaded.clone());
        all.extend(stored.chain(loaded).map(|subscription| (subscription.room.clone(), subscription)));
        all.retain(|room, subscription| is_in_page(room) && !subscription.is_over);
        AccountRooms {
            addresses: addresses.into_iter().map(ToString::to_string).collect(),
            subscriptions: all.into_iter().map(|(room, subscription)| (room, subscription.nick)).collect(),
            next: next.map(str::to_owned),
        }
    }

    /// Responds with a [page](Self::page), without the rooms beyond a seal.
    fn respond_with_page(&self, after: &str, records: [&[StoredRecord]; 2]) -> HandlerResult {
        let is_sealed_off = |room: &str| {
            let service = room.split_once('@').map_or(room, |(_, service)| service);
            self.hosts().are_sealed_apart(self.jid().domain(), service)
        };
        let mut page = self.page(after, records);
        page.addresses.retain(|room| !is_sealed_off(room));
        page.subscriptions.retain(|room, _| !is_sealed_off(room));
        respond_with(&page)
    }

    /// Lets all rooms of the account decide about it again.
    fn begin_recheck(&mut self) {
        if self.has_pages() {
            self.recheck_after = Some(String::new());
            self.store();
        } else {
            self.recheck(self.page("", [&[], &[]]));
        }
    }

    /// Goes on with the next page of rooms, once the outbox has space for it.
    fn continue_recheck(&mut self) {
        let is_outbox_busy = || self.delivery().outbox_entries().nth(PAGE_SIZE as usize).is_some();
        if self.is_reading || self.status().check_active().is_err() || is_outbox_busy() {
            return;
        }
        let Some(after) = self.recheck_after.clone() else { return };
        self.is_reading = self.query(page_queries(&after), move |account, results| {
            let Some(records) = page_records(&results) else {
                account.out.ensure_timer(RETRY_DELAY, 0);
                return;
            };
            account.is_reading = false;
            if account.recheck_after.as_ref() != Some(&after) || account.status().check_active().is_err() {
                return;
            }
            let page = account.page(&after, records);
            account.recheck_after.clone_from(&page.next);
            account.store();
            account.recheck(page);
        });
    }

    fn recheck(&mut self, page: AccountRooms) {
        let addresses: BTreeSet<String> =
            page.addresses.into_iter().chain(page.subscriptions.into_keys()).collect();
        let rooms: Vec<BareJid> = addresses.iter().filter_map(|room| BareJid::parse(room).ok()).collect();
        if !rooms.is_empty() {
            self.emit(AccountFact::RoomsToRecheck(&rooms));
        }
    }
}
