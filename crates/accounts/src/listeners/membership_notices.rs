//! Withdraws a room's notice that a membership or a subscription has begun or ended, if that is reversed silently before a
//! client has the notice. Otherwise the person would learn only of the outdated change.
//!
//! The account remembers such notices, because finding them would read all of its offline messages for each new room.

use crate::user::{AccountFact, AccountListener, AccountView};
use serde::{Deserialize, Serialize};
use stentor_engine::LogId;
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::state::{ListenerRecoverFn, stored};
use stentor_xmpp::{Jid, Stanza, ns};

/// The record of [`RoomMembershipNotices`] in the collection `state`.
const RECORD: &str = "notices";
/// Notices that are remembered. An older one is delivered in any case.
const NOTICES_MAX: usize = 200;

/// The notices that may still wait for a client, the oldest first.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct RoomMembershipNotices {
    notices: Vec<RoomMembershipNotice>,
}

#[derive(Serialize, Deserialize)]
struct RoomMembershipNotice {
    room: Box<str>,
    kind: NoticeKind,
    /// Its entry in the account's log.
    id: u64,
}

/// The change that a notice reports.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum NoticeKind {
    Added,
    Removed,
    Subscribed,
    Unsubscribed,
}

impl NoticeKind {
    /// Classifies a room's message. `None` if it is no such notice.
    fn of(notice: &Stanza) -> Option<Self> {
        if let Some(x) = notice.child("x", ns::MUC_USER) {
            return match x.child("item", ns::MUC_USER)?.attribute("affiliation")? {
                "none" | "outcast" => Some(Self::Removed),
                _ => Some(Self::Added),
            };
        }
        let event = notice.child("event", ns::PUBSUB_EVENT)?;
        let item = event.child("items", ns::PUBSUB_EVENT)?.child("item", ns::PUBSUB_EVENT)?;
        let subscribed = item.child("subscribe", ns::MUCSUB).map(|_| Self::Subscribed);
        subscribed.or_else(|| item.child("unsubscribe", ns::MUCSUB).map(|_| Self::Unsubscribed))
    }
}

type RoomMembershipNoticesView<'a> = AccountView<'a, RoomMembershipNotices>;

impl AccountListener for RoomMembershipNotices {
    const RECORDS: &[(&str, ListenerRecoverFn<Self>)] =
        &[(RECORD, |state, record| *state = stored::decode(record).unwrap_or_default())];

    #[inline]
    fn on_fact(account: &mut RoomMembershipNoticesView<'_>, fact: AccountFact<'_>) {
        match fact {
            AccountFact::Stored(id, entry) if !entry.is_archived => account.remember(id, &entry.stanza),
            AccountFact::SilentMembershipChange { room, is_member } => {
                account.withdraw(room, if is_member { NoticeKind::Removed } else { NoticeKind::Added });
            }
            AccountFact::SilentSubscriptionChange { room, is_subscribed } => {
                let outdated = if is_subscribed { NoticeKind::Unsubscribed } else { NoticeKind::Subscribed };
                account.withdraw(room, outdated);
            }
            _ => {}
        }
    }
}

impl RoomMembershipNoticesView<'_> {
    /// Remembers a stored message, if it is such a notice.
    fn remember(&mut self, id: LogId, message: &Stanza) {
        let is_room = |from: &&Jid| from.is_bare() && self.hosts().is_room_service(from.domain());
        let Some(room) = message.from().filter(is_room) else { return };
        let Some(kind) = NoticeKind::of(message) else { return };
        let mut notices = std::mem::take(&mut self.notices);
        notices.retain(|notice| self.is_waiting(LogId(notice.id)));
        notices.drain(..(notices.len() + 1).saturating_sub(NOTICES_MAX));
        notices.push(RoomMembershipNotice { room: room.as_str().into(), kind, id: id.0 });
        self.notices = notices;
        self.store();
    }

    fn withdraw(&mut self, room: &str, kind: NoticeKind) {
        let is_outdated = |notice: &RoomMembershipNotice| *notice.room == *room && notice.kind == kind;
        if !self.existing_state().is_some_and(|state| state.notices.iter().any(is_outdated)) {
            return;
        }
        let outdated: Vec<_> = self.notices.extract_if(.., |notice| is_outdated(notice)).collect();
        for notice in outdated {
            self.withdraw_entry(LogId(notice.id));
        }
        self.store();
    }

    fn store(&mut self) {
        if self.notices.is_empty() {
            self.out.delete(STATE, RECORD);
        } else {
            let record = stored::encode(&**self);
            self.out.put(STATE, RECORD, record);
        }
    }
}
