//! Accounts that an operator or a login provider has disabled (RFC 6120 6.5.2). Their sessions and tokens end, and no
//! login succeeds, with any mechanism. All data stays, and messages are kept as offline messages. A record stores this
//! state, so it survives restarts and is part of backups.

use super::access::AccessScope;
use crate::user::iq::{HandlerResponse, HandlerResult, IqRequest};
use crate::user::{AccountFact, User};
use stentor_engine::{Effects, Now, StoredRecord};
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::account_model::status::AccountStatus;
use stentor_entity_core::account_model::{
    DISABLED, DisableCause, DisabledBy, DisabledRecord, ExternalIdentity,
};
use stentor_entity_core::groups::GroupMemberState;
use stentor_entity_core::protocol::accounts::AccountState;
use stentor_entity_core::state::stored;
use stentor_xmpp::{StanzaCondition, StanzaError, StreamCondition, StreamError};

impl User {
    pub(crate) fn status(&self) -> AccountStatus {
        AccountStatus {
            exists: self.account.is_some(),
            is_disabled: self.disabled.is_some(),
            is_closed: self.is_closed,
        }
    }

    /// The state of the account's memberships of groups.
    pub(crate) fn member_state(&self) -> GroupMemberState {
        GroupMemberState::of_account(self.disabled.as_deref())
    }

    /// Stores the record that disables the account, or removes it.
    pub(in crate::user) fn set_disabled(
        &mut self,
        now: Now,
        disabled: Option<DisabledRecord>,
        effects: &mut Effects,
    ) {
        match &disabled {
            Some(record) => effects.put(STATE, DISABLED, stored::encode(record)),
            None => effects.delete(STATE, DISABLED),
        }
        let before = self.member_state();
        self.disabled = disabled.map(Box::new);
        if self.member_state() != before {
            self.emit(now, AccountFact::MemberStateChanged, effects);
        }
    }
}

/// Disables the account, for an operator or a provider.
pub(super) fn disable(
    user: &mut User,
    now: Now,
    disabled: DisabledRecord,
    records: &[StoredRecord],
    effects: &mut Effects,
) {
    let text = match &disabled.reason {
        Some(reason) => format!("the account is disabled: {reason}"),
        None => "the account is disabled".to_owned(),
    };
    let disabled = match &user.disabled {
        Some(earlier) => earlier.merged_with(disabled),
        None => disabled,
    };
    put_disabled(user, now, disabled, text, records, effects);
}

/// Stores the record, and ends the account's access. Its streams end with `text`.
pub(super) fn put_disabled(
    user: &mut User,
    now: Now,
    disabled: DisabledRecord,
    text: String,
    records: &[StoredRecord],
    effects: &mut Effects,
) {
    let was_enabled = user.disabled.is_none();
    user.set_disabled(now, Some(disabled), effects);
    if was_enabled {
        user.emit(now, AccountFact::StatusChanged { is_disabled: true }, effects);
    }
    let error = StreamError::new(StreamCondition::NotAuthorized).with_text(text);
    user.end_access(now, AccessScope::Account { except: None, installations: records }, &error, effects);
}

/// An operator enables the account again. If its name has passed to another person, that person gets it.
pub(super) fn enable(user: &mut User, request: &IqRequest<'_>, effects: &mut Effects) -> HandlerResult {
    if user.pending_deletion().is_some() {
        let text = format!("the account {} is deleted; restore it instead", user.jid);
        return Err(StanzaError::new(StanzaCondition::Conflict).with_text(text));
    }
    if user.disabled.as_ref().is_some_and(|disabled| disabled.by == Some(DisabledBy::OtherPerson)) {
        ExternalIdentity::default().put(effects);
    }
    clear_disabled(user, request.now, effects);
    Ok(HandlerResponse::Empty)
}

/// Enables the account for a moderator, or as one of many. Only an administrator may overrule a login provider.
pub(super) fn enable_if_allowed(
    user: &mut User,
    request: &IqRequest<'_>,
    only_leaver: bool,
    effects: &mut Effects,
) -> HandlerResult {
    if user.disabled.as_ref().is_some_and(|disabled| disabled.by.is_some()) {
        let text = "the login provider has disabled this account; enabling it needs the role administer";
        return Err(StanzaError::new(StanzaCondition::Forbidden).with_text(text));
    }
    if only_leaver
        && let Some(disabled) = &user.disabled
        && disabled.deletion.is_none()
        && disabled.cause() != DisableCause::Left
    {
        let text = format!("{} is {}, and stays so", user.jid, disabled.cause().name());
        return Err(StanzaError::new(StanzaCondition::Conflict).with_text(text));
    }
    enable(user, request, effects)
}

pub(super) fn clear_disabled(user: &mut User, now: Now, effects: &mut Effects) {
    if user.disabled.is_some() {
        user.set_disabled(now, None, effects);
        user.emit(now, AccountFact::StatusChanged { is_disabled: false }, effects);
    }
}

/// The response that says whether the account is disabled.
pub(crate) fn state(user: &User) -> AccountState {
    let (disabled, reason) =
        user.disabled.as_ref().map(|record| (record.since, record.reason.clone())).unzip();
    AccountState { disabled, reason: reason.flatten() }
}
