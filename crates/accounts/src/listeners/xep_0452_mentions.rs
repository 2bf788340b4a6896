//! XEP-0452 MUC Mention Notifications, version 0.2.2, in the mentioned account: deletes the notifications that a room
//! withdraws.

use crate::user::{AccountListener, AccountView, FilterStage, FilterStep};
use std::collections::BTreeMap;
use stentor_engine::{ForwardOutcome, LogId};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::rooms::MentionWithdrawal;
use stentor_entity_core::stanza::xep_0452_mentions::{NS, mentioning_id};
use stentor_xmpp::{BareJid, Jid, Stanza, ns};

/// How far an account's clock may be behind a room's: a day, as a difference of log ids.
const CLOCK_SKEW_MAX: u64 = (24 * 3_600 * 1_000) << LogId::SERIAL_BITS;

/// Milliseconds after which an account restarts a deletion that has not finished.
const RETRY_DELAY: u64 = 30_000;

/// Deletes an account's notifications of messages that are gone, and those that still wait when their room is
/// destroyed.
#[derive(Default)]
pub(crate) struct AccountMentions {
    /// For each room, the deletion for which its withdrawal is parked.
    deletions: BTreeMap<BareJid, MentionDeletion>,
}

/// The deletion of the mentions of the messages with these archive ids.
struct MentionDeletion {
    ids: Vec<String>,
    is_done: bool,
}

impl AccountListener for AccountMentions {
    #[inline]
    fn filter_incoming(
        account: &mut AccountView<'_, Self>,
        filter_stage: FilterStage,
        stanza: &Stanza,
    ) -> FilterStep {
        if filter_stage != FilterStage::First {
            return FilterStep::Continue;
        }
        let Some(room) = stanza.from().filter(|from| from.is_bare()) else { return FilterStep::Continue };
        if account.hosts().is_room_service(room.domain()) && is_end_notice(stanza) {
            let room = room.clone();
            account.withdraw_waiting(move |message| {
                message.from() == Some(&room) && message.has_child("mentions", NS)
            });
            return FilterStep::Continue;
        }
        let Some(withdrawal) = MentionWithdrawal::from_stanza(stanza) else { return FilterStep::Continue };
        if !account.hosts().is_room_service(room.domain()) || !account.status().exists {
            return FilterStep::CONSUMED;
        }
        account.withdraw_mentions(room.to_bare(), withdrawal)
    }

    fn waits_for(&self, sender: &Jid) -> bool {
        self.deletions.get(&sender.to_bare()).is_some_and(|deletion| !deletion.is_done)
    }

    /// Releases the parked withdrawals, which then start their deletions again.
    fn on_timer(account: &mut AccountView<'_, Self>, _: u64) {
        account.deletions.clear();
    }
}

impl AccountView<'_, AccountMentions> {
    /// Parks a withdrawal until its mentions are deleted. It is confirmed only then, so the room sends it again after a
    /// crash.
    fn withdraw_mentions(&mut self, room: BareJid, withdrawal: MentionWithdrawal) -> FilterStep {
        let MentionWithdrawal { oldest, ids } = withdrawal;
        let previous = self.deletions.remove(&room);
        if previous.is_some_and(|deletion| deletion.is_done && deletion.ids == ids) {
            return FilterStep::CONSUMED;
        }
        self.deletions.insert(room.clone(), MentionDeletion { ids: ids.clone(), is_done: false });
        self.out.ensure_timer(RETRY_DELAY, 0);
        // A notification is not older than its message, so earlier entries are not read.
        let after = LogId(oldest.0.saturating_sub(CLOCK_SKEW_MAX));
        let withdrawn = ids.clone();
        let is_withdrawn =
            move |message: &Stanza| mentioning_id(message).is_some_and(|id| withdrawn.contains(&id));
        let sender = room.to_jid();
        self.delete_received(&sender, after, is_withdrawn, move |account| {
            if let Some(deletion) = account.deletions.get_mut(&room)
                && deletion.ids == ids
            {
                deletion.is_done = true;
            }
        });
        FilterStep::Done(ForwardOutcome::Deferred)
    }
}

/// True for the message with which a room tells an absent member or a subscriber that it was destroyed.
fn is_end_notice(stanza: &Stanza) -> bool {
    stanza.child("x", ns::MUC_USER).is_some_and(|x| x.child("destroy", ns::MUC_USER).is_some())
}
