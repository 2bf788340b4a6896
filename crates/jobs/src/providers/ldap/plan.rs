//! Decides which change each account needs, and limits the changes of one round.

use std::collections::BTreeSet;

use stentor_entity_core::account_model::DisabledBy;
use stentor_logins::ldap::LdapUserStatus;
use stentor_xmpp::BareJid;

use crate::providers::ExternalAccountState;

/// The change that brings an account in line with the directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LdapAccountChange {
    Create,
    /// The account exists, but is not linked to this directory user yet, or has not recorded a password change.
    Link,
    /// The account has a different id, and an operator has confirmed that the person is the same.
    Relink,
    Enable,
    Disable(DisableReason),
    /// The account of a leaver stays disabled, and records that another person has the name now.
    Dispute,
}

/// Why an account is disabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DisableReason {
    Disabled,
    Missing,
    OtherIdentity,
}

impl DisableReason {
    pub(super) fn reason(self) -> &'static str {
        match self {
            Self::Disabled => "disabled in the directory",
            Self::Missing => "no longer in the directory",
            Self::OtherIdentity => "the directory has given the name to another person",
        }
    }
}

/// The change that an account needs. An account that never came from a provider may be missing in the directory.
pub(super) fn decide(
    status: Option<&LdapUserStatus>,
    account: Option<&ExternalAccountState>,
) -> Option<LdapAccountChange> {
    let Some(account) = account else {
        return matches!(status, Some(LdapUserStatus::Enabled { .. })).then_some(LdapAccountChange::Create);
    };
    let disable =
        |disable_reason| (!account.is_disabled).then_some(LdapAccountChange::Disable(disable_reason));
    match status {
        Some(LdapUserStatus::Enabled { identity, .. }) if account.has_other_identity(identity) => {
            if account.suspension == Some(DisabledBy::Provider) {
                Some(LdapAccountChange::Dispute)
            } else {
                disable(DisableReason::OtherIdentity)
            }
        }
        Some(LdapUserStatus::Enabled { .. }) if account.suspension.is_some() => {
            Some(LdapAccountChange::Enable)
        }
        Some(LdapUserStatus::Enabled { identity, .. }) => (!account.is_linked_to(identity)
            || account.is_password_outdated(identity))
        .then_some(LdapAccountChange::Link),
        Some(LdapUserStatus::Disabled { .. }) => disable(DisableReason::Disabled),
        None if account.is_external => disable(DisableReason::Missing),
        None | Some(LdapUserStatus::Ambiguous(_)) => None,
    }
}

/// The changes of a round.
#[derive(Debug, Default)]
pub(super) struct LdapSyncPlan {
    pub(super) changes: Vec<(BareJid, LdapAccountChange)>,
    /// The accounts that are enabled before the round.
    pub(super) enabled: usize,
}

impl LdapSyncPlan {
    /// The localparts of the accounts that the plan disables because the listing lacks their people. Somebody whom the
    /// directory marks as disabled is not among them: that is no accident of a search, and it must never wait.
    pub(super) fn missing(&self) -> BTreeSet<String> {
        let is_missing = |change: LdapAccountChange| {
            matches!(
                change,
                LdapAccountChange::Disable(DisableReason::Missing | DisableReason::OtherIdentity)
            )
        };
        let missing = self.changes.iter().filter(|(_, change)| is_missing(*change));
        missing.filter_map(|(jid, _)| jid.local().map(str::to_owned)).collect()
    }

    /// Leaves these accounts as they are. Their number puts the listing in doubt, so it only disables the other leavers.
    pub(super) fn hold(&mut self, held: &BTreeSet<String>) {
        self.changes.retain(|(jid, change)| {
            matches!(change, LdapAccountChange::Disable(_))
                && jid.local().is_none_or(|name| !held.contains(name))
        });
    }
}

#[cfg(test)]
mod tests {
    use stentor_entity_core::account_model::ExternalIdentity;
    use stentor_logins::ProviderIdentity;

    use super::*;

    #[test]
    fn accounts_follow_the_directory() {
        let identity = |id: &str| {
            let identity = ProviderIdentity {
                id: Some(id.to_owned()),
                issuer: "ldap".to_owned(),
                ..ProviderIdentity::default()
            };
            Some(LdapUserStatus::Enabled { identity, dn: String::new(), primary_group: None })
        };
        let account = |words: &str| {
            let mut identity = ExternalIdentity::default();
            let issuer = if words.contains("jwt") { "jwt" } else { "ldap" };
            identity.id = words.contains('1').then(|| "1".to_owned());
            identity.issuer = (!words.contains("old")).then(|| issuer.to_owned());
            let suspension = [("suspended", DisabledBy::Provider), ("disputed", DisabledBy::OtherPerson)];
            let suspension = suspension.into_iter().find_map(|(word, by)| words.contains(word).then_some(by));
            ExternalAccountState {
                is_external: !words.contains("local"),
                identity,
                is_disabled: words.contains("banned") || suspension.is_some(),
                suspension,
            }
        };
        let disable = |disable_reason| Some(LdapAccountChange::Disable(disable_reason));
        for (status, words, expected) in [
            (identity("1"), None, Some(LdapAccountChange::Create)),
            (identity("1"), Some("1"), None),
            (identity("1"), Some("local"), Some(LdapAccountChange::Link)),
            (identity("1"), Some(""), Some(LdapAccountChange::Link)),
            (identity("1"), Some("1 suspended"), Some(LdapAccountChange::Enable)),
            (identity("1"), Some("1 banned"), None),
            (identity("2"), Some("1"), disable(DisableReason::OtherIdentity)),
            (identity("2"), Some("1 suspended"), Some(LdapAccountChange::Dispute)),
            (identity("2"), Some("1 disputed"), None),
            (identity("2"), Some("1 jwt"), Some(LdapAccountChange::Link)),
            (identity("2"), Some("1 old"), disable(DisableReason::OtherIdentity)),
            (identity("1"), Some("1 old"), Some(LdapAccountChange::Link)),
            (Some(LdapUserStatus::Disabled { dn: String::new(), primary_group: None }), None, None),
            (
                Some(LdapUserStatus::Disabled { dn: String::new(), primary_group: None }),
                Some("local"),
                disable(DisableReason::Disabled),
            ),
            (
                Some(LdapUserStatus::Disabled { dn: String::new(), primary_group: None }),
                Some("1 suspended"),
                None,
            ),
            (Some(LdapUserStatus::Ambiguous(String::new())), Some("1"), None),
            (None, Some("1"), disable(DisableReason::Missing)),
            (None, Some("1 banned"), None),
            (None, Some("local"), None),
        ] {
            assert_eq!(
                decide(status.as_ref(), words.map(account).as_ref()),
                expected,
                "{status:?} {words:?}"
            );
        }
    }

    #[test]
    fn held_plan_still_disables_other_leavers() {
        let jid = |name: &str| BareJid::new(Some(name), "example.org").unwrap();
        let changes = [
            ("moved", LdapAccountChange::Disable(DisableReason::Missing)),
            ("deleted", LdapAccountChange::Disable(DisableReason::Missing)),
            ("dismissed", LdapAccountChange::Disable(DisableReason::Disabled)),
            ("new", LdapAccountChange::Create),
            ("former", LdapAccountChange::Enable),
        ];
        let mut plan =
            LdapSyncPlan { changes: changes.map(|(name, change)| (jid(name), change)).into(), enabled: 5 };
        assert_eq!(Vec::from_iter(plan.missing()), ["deleted", "moved"]);
        plan.hold(&BTreeSet::from(["moved".to_owned()]));
        let remaining: Vec<BareJid> = plan.changes.into_iter().map(|(jid, _)| jid).collect();
        assert_eq!(remaining, ["deleted", "dismissed"].map(jid));
    }
}
