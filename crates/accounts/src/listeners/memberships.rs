//! Rooms of this server to which the account belongs. A room reports this to the account, and is notified when the
//! account is removed. Otherwise, the members of an encrypted room would still encrypt for the account, and its next
//! owner would be treated as the same person.

use crate::user::{
    AccountFact, AccountListener, AccountView, FilterStage, FilterStep, HandlerResult, IqRequest, IqTarget,
    respond_with,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use stentor_engine::EntityKey;
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::protocol::accounts::{AccountRooms, ListAccountRooms};
use stentor_entity_core::protocol::rooms::{RoomMembershipNotice, RoomUserRemoval};
use stentor_entity_core::protocol::{InternalElement, json};
use stentor_entity_core::state::{ListenerRecoverFn, stored};
use stentor_xmpp::{BareJid, Jid, Stanza};

/// The name of the record with the rooms, in the collection `state`.
const ROOMS_RECORD: &str = "rooms";
/// Rooms that are remembered. In further rooms, the account stays a member after its removal.
const ROOMS_MAX: usize = 10_000;

/// The addresses of the rooms.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct RoomMemberships {
    v: u8,
    rooms: BTreeSet<Box<str>>,
}

impl AccountListener for RoomMemberships {
    const RECORDS: &[(&str, ListenerRecoverFn<Self>)] =
        &[(ROOMS_RECORD, |all, record| *all = stored::decode(record).unwrap_or_default())];

    #[inline]
    fn on_fact(account: &mut AccountView<'_, Self>, fact: AccountFact<'_>) {
        if let AccountFact::Removing { .. } = fact {
            let rooms = account.rooms.iter().filter_map(|room| BareJid::parse(room).ok());
            let notices: Vec<_> = rooms
                .map(|room| {
                    (EntityKey::Room(room.clone()), RoomUserRemoval {}.to_message(account.jid(), &room))
                })
                .collect();
            account.post(notices);
        }
    }

    fn handle_iq(
        account: &mut AccountView<'_, Self>,
        iq_target: IqTarget,
        request: &IqRequest<'_>,
    ) -> Option<HandlerResult> {
        if iq_target != IqTarget::Operator {
            return None;
        }
        let ListAccountRooms { .. } = request.decode().ok()?;
        let current =
            account.all_listeners().subscriptions().values().filter(|subscription| !subscription.is_over);
        Some(respond_with(&AccountRooms {
            addresses: account.rooms.iter().map(ToString::to_string).collect(),
            subscriptions: current
                .map(|subscription| (subscription.room.clone(), subscription.nick.clone()))
                .collect(),
            next: None,
        }))
    }

    /// Handles and stores a room's report that the account belongs to it, or does not any more. This comes before the
    /// rules about senders, since a room that the account refuses has to learn of its removal too.
    #[inline]
    fn filter_incoming(
        account: &mut AccountView<'_, Self>,
        filter_stage: FilterStage,
        stanza: &Stanza,
    ) -> FilterStep {
        if filter_stage != FilterStage::First || !account.status().exists {
            return FilterStep::Continue;
        }
        let Some(notice) = RoomMembershipNotice::from_stanza(stanza) else { return FilterStep::Continue };
        // A room never forwards messages from its bare address, so this comes from the room itself.
        let is_room = |from: &&Jid| from.is_bare() && account.hosts().is_room_service(from.domain());
        let Some(room) = stanza.from().filter(is_room).map(Jid::as_str) else { return FilterStep::Continue };
        if notice.is && account.rooms.len() >= ROOMS_MAX && !account.rooms.contains(room) {
            account.notify_limit(&format!(
                "An account can track its membership in at most {ROOMS_MAX} rooms. If your account is deleted, it \
                 will remain a member of {room}."
            ));
            return FilterStep::CONSUMED;
        }
        let is_changed =
            if notice.is { account.rooms.insert(room.into()) } else { account.rooms.remove(room) };
        if is_changed {
            account.v = 1;
            let record = json(&**account);
            account.out.put(STATE, ROOMS_RECORD, record);
        }
        FilterStep::CONSUMED
    }
}
