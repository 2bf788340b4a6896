//! Ends the access of an account or of a device: after a new password, a logout, disabling, removal, or the closing of
//! its domain.

use super::password_reset::RESET;
use crate::user::{AccountFact, User};
use stentor_auth::KnownClient;
use stentor_engine::{Effects, EntityKey, InjectedBugs, Now, StoredRecord};
use stentor_entity_core::account_model::collection::{CLIENTS, STATE};
use stentor_entity_core::account_model::status::{GENERATION, GenerationRecord};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::AccessChangeNotice;
use stentor_entity_core::protocol::invitations::GenerationEndNotice;
use stentor_entity_core::state::stored;
use stentor_xmpp::{StreamError, is_guest};

/// The access that ends. A predicate selects clients by their resource.
#[derive(Clone, Copy)]
pub(super) enum AccessScope<'a> {
    /// Only the sessions of these clients. They may log in again, and stay registered for push notifications.
    Sessions(&'a dyn Fn(&str) -> bool),
    /// The sessions and push registrations of these clients. The caller deletes the records with their tokens.
    Devices(&'a dyn Fn(&str) -> bool),
    /// Everything that acts in the account's name without its password: sessions, push registrations, tokens, logins to
    /// web pages, upload slots, invitations, and the link to reset the password.
    Account {
        /// The client that keeps its session and its push registration.
        except: Option<&'a str>,
        /// The records of the installations. A new password needs none, since a token is bound to the password.
        installations: &'a [StoredRecord],
    },
}

impl AccessScope<'_> {
    fn includes(self, resource: &str) -> bool {
        match self {
            Self::Sessions(predicate) | Self::Devices(predicate) => predicate(resource),
            Self::Account { except, .. } => except != Some(resource),
        }
    }
}

/// Revokes the tokens in these records of installations.
pub(super) fn expire_tokens(installations: &[StoredRecord], effects: &mut Effects) {
    for record in installations {
        if let Some(mut client) = KnownClient::from_json(&record.value) {
            client.expire_tokens();
            effects.put(CLIENTS, record.key.clone(), client.to_json());
        }
    }
}

impl User {
    /// Ends the access in this scope. The streams end with `error`.
    pub(super) fn end_access(
        &mut self,
        now: Now,
        scope: AccessScope<'_>,
        error: &StreamError,
        effects: &mut Effects,
    ) {
        while let Some(index) = self.resources.iter().position(|resource| scope.includes(resource.name())) {
            self.end_resource(now, index, Some(error.clone()), effects);
        }
        if matches!(scope, AccessScope::Sessions(_)) {
            return;
        }
        self.revoke_other_sessions(effects);
        if self.hosts.injected_bugs.is_enabled(InjectedBugs::KEEP_PUSH_AFTER_LOGOUT) {
            return;
        }
        let is_included = |resource: &str| scope.includes(resource);
        let AccessScope::Account { installations, .. } = scope else {
            return self.emit(now, AccountFact::ClientsRemoved(&is_included), effects);
        };
        self.emit(now, AccountFact::ClientsLoggedOut(&is_included), effects);
        expire_tokens(installations, effects);
        effects.delete(STATE, RESET);
        self.end_generation(now, effects);
    }

    /// Tells the process of a change of access, so that a restore can keep it.
    pub(in crate::user) fn report_access(&self, notice: &impl InternalElement, effects: &mut Effects) {
        if self.account.is_some() && !is_guest(&self.jid) {
            effects.call(notice.to_iq().with_from(self.jid.to_jid()));
        }
    }

    /// Ends the account's grants ([`stentor_entity_core::account_model::status`]). The host removes its invitations.
    fn end_generation(&mut self, now: Now, effects: &mut Effects) {
        if is_guest(&self.jid) {
            return;
        }
        if let Some(account) = &mut self.account {
            account.generation_since = now.unix;
            effects.put(STATE, GENERATION, stored::encode(&GenerationRecord { v: 1, since: now.unix }));
        }
        self.report_access(&AccessChangeNotice {}, effects);
        self.revoke_all_preauth_tokens(effects);
        let host = self.jid.to_domain();
        let report = GenerationEndNotice {}.to_message(&self.jid, &host);
        self.delivery.post(now, EntityKey::User(host), report, effects);
    }
}
