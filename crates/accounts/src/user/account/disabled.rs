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
    DISABLED, DisableCause, DisabledBy, DisabledRecord, Disabling, ExternalIdentity,
};
use stentor_entity_core::groups::GroupMemberState;
use stentor_entity_core::protocol::accounts::{AccessChangeNotice, EnableIfAllowed};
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

    /// A copy of the record that disables the account, or an empty one.
    pub(in crate::user) fn disabled_or_new(&self, now: Now) -> DisabledRecord {
        self.disabled.as_deref().cloned().unwrap_or_else(|| DisabledRecord::new(now.unix))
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
    disabling: Disabling,
    records: &[StoredRecord],
    effects: &mut Effects,
) {
    let text = match &disabling.reason {
        Some(reason) => format!("the account is disabled: {reason}"),
        None => "the account is disabled".to_owned(),
    };
    let mut disabled = user.disabled_or_new(now);
    disabled.add(disabling);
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

/// Enables the account for an administrator. If its name has passed to another person, that person gets it.
pub(super) fn enable(user: &mut User, request: &IqRequest<'_>, effects: &mut Effects) -> HandlerResult {
    let provider_cause = user.disabled.as_ref().and_then(|disabled| disabled.provider_cause());
    lift(user, request.now, |disabling| disabling.cause != DisableCause::Banned, effects)?;
    if provider_cause == Some(DisabledBy::OtherPerson) {
        ExternalIdentity::default().put(effects);
    }
    Ok(HandlerResponse::Empty)
}

/// Lifts causes that operators have set. Only an administrator may overrule a login provider.
pub(super) fn enable_if_allowed(
    user: &mut User,
    now: Now,
    request: &EnableIfAllowed,
    effects: &mut Effects,
) -> HandlerResult {
    let causes: &[DisableCause] = match request {
        EnableIfAllowed { only_ban: true, .. } => &[DisableCause::Banned],
        EnableIfAllowed { only_leaver: true, .. } => &[DisableCause::Left],
        _ => &[DisableCause::Left, DisableCause::Suspended],
    };
    let is_lifted = |disabling: &Disabling| disabling.by.is_none() && causes.contains(&disabling.cause);
    lift(user, now, is_lifted, effects)?;
    Ok(HandlerResponse::Empty)
}

/// Lifts the selected causes. Fails if the account is disabled only for others.
fn lift(
    user: &mut User,
    now: Now,
    is_lifted: impl Fn(&Disabling) -> bool,
    effects: &mut Effects,
) -> Result<(), StanzaError> {
    let Some(mut disabled) = user.disabled.as_deref().cloned() else { return Ok(()) };
    let (condition, text) = if disabled.deletion.is_some() {
        (StanzaCondition::Conflict, format!("the account {} is deleted; restore it instead", user.jid))
    } else if disabled.lift(is_lifted) {
        put_remaining(user, now, disabled, effects);
        return Ok(());
    } else if disabled.is_by_provider() {
        let text = "the login provider has disabled this account; enabling it needs the role administer";
        (StanzaCondition::Forbidden, text.to_owned())
    } else {
        let cause = disabled.gravest().cause.name();
        (StanzaCondition::Conflict, format!("{} stays disabled, for the cause {cause}", user.jid))
    };
    Err(StanzaError::new(condition).with_text(text))
}

/// Stores what remains of the record after a cause or the deletion is lifted. If nothing does, the account is enabled.
pub(super) fn put_remaining(user: &mut User, now: Now, remaining: DisabledRecord, effects: &mut Effects) {
    if remaining.is_empty() {
        user.set_disabled(now, None, effects);
        user.emit(now, AccountFact::StatusChanged { is_disabled: false }, effects);
    } else {
        user.set_disabled(now, Some(remaining), effects);
    }
    user.report_access(&AccessChangeNotice {}, effects);
}
