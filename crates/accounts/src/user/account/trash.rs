//! A deletion that can be undone. The account is disabled and keeps all its data, until a job has it erased.

use super::disabled::{put_disabled, put_remaining};
use crate::user::User;
use crate::user::iq::{HandlerResponse, HandlerResult, IqRequest};
use stentor_engine::{CommandReply, Effects, Now, RequestId, StoredRecord};
use stentor_entity_core::account_model::{DELETED_REASON, PendingDeletion};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::EraseTrashedAccount;
use stentor_xmpp::{Stanza, StanzaCondition, StanzaError};

impl User {
    pub(super) fn pending_deletion(&self) -> Option<PendingDeletion> {
        self.disabled.as_ref()?.deletion
    }

    /// Handles [`EraseTrashedAccount`]. The account may have been restored, or its name may have another owner by now.
    pub(super) fn erase_trashed(
        &mut self,
        now: Now,
        request_id: RequestId,
        request: &Stanza,
        effects: &mut Effects,
    ) {
        match (EraseTrashedAccount::from_stanza(request), self.pending_deletion()) {
            (Some(erase), Some(deletion)) if erase.erase_at == deletion.erase_at => {
                self.remove_for(now, Some(request_id), effects);
            }
            _ => effects.reply(request_id, CommandReply::NotFound),
        }
    }
}

/// Marks the account as deleted. An account that is deleted already keeps its time.
pub(super) fn trash(
    user: &mut User,
    now: Now,
    erase_at: u64,
    records: &[StoredRecord],
    effects: &mut Effects,
) {
    if user.pending_deletion().is_some() {
        return;
    }
    let mut disabled = user.disabled_or_new(now);
    disabled.deletion = Some(PendingDeletion { at: now.unix, erase_at });
    put_disabled(user, now, disabled, DELETED_REASON.to_owned(), records, effects);
}

/// Undoes the deletion, if there is one.
pub(super) fn restore(user: &mut User, request: &IqRequest<'_>, effects: &mut Effects) -> HandlerResult {
    let Some(deletion) = user.pending_deletion() else { return Ok(HandlerResponse::Empty) };
    // The erasure may have begun.
    if deletion.erase_at <= user.hosts.expiry_time(request.now.unix) {
        let text = "the time to restore the account is over";
        return Err(StanzaError::new(StanzaCondition::Conflict).with_text(text));
    }
    let mut disabled = user.disabled_or_new(request.now);
    disabled.deletion = None;
    put_remaining(user, request.now, disabled, effects);
    Ok(HandlerResponse::Empty)
}
