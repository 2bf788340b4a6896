//! The entries of the log of revocations.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stentor_entity_core::account_model::Disabling;
use stentor_entity_core::mutes::Mute;

use crate::administrators::RoleGrant;

/// A revocation, or its lifting. An `account` or a local `person` is a [pseudonym](super::RevocationJournal::pseudonym).
/// `created` tells an account from others that have had its name.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub(crate) enum Revocation {
    /// An account's password, generation, disablings and role, after one of them has changed.
    Access {
        account: String,
        created: u64,
        credentials: String,
        generation_since: u64,
        disablings: Vec<Disabling>,
        role: Option<RoleGrant>,
    },
    /// A device was removed, or has logged out.
    Device { account: String, created: u64, id: String },
    /// A person was erased everywhere. Without `created`, the name had no account then.
    Erasure { account: String, created: Option<u64> },
    /// A token of the API was revoked.
    Token { id: String, expires: Option<u64> },
    /// A moderator has deleted an uploaded file.
    File { name: String },
    /// An address is refused by the rules with the name `scope`, or no longer.
    Ban { scope: String, person: String, is_banned: bool },
    /// Somebody is an outcast of a room, or no longer.
    RoomBan { room: String, person: String, is_banned: bool },
    /// Somebody is muted in a room, or else as an account, or no longer. Only an account has `created`.
    Mute { room: Option<String>, person: String, created: Option<u64>, mute: Option<Mute> },
    /// Another server is blocked, or no longer.
    Block { domain: String, is_blocked: bool },
}

impl Revocation {
    /// The key for compaction: a later entry with the same key replaces this one.
    fn subject(&self) -> String {
        match self {
            Self::Access { account, created, .. } => format!("access {account} {created}"),
            Self::Device { account, created, id } => format!("device {account} {created} {id}"),
            Self::Erasure { account, created } => format!("erasure {account} {created:?}"),
            Self::Token { id, .. } => format!("token {id}"),
            Self::File { name } => format!("file {name}"),
            Self::Ban { scope, person, .. } => format!("ban {scope} {person}"),
            Self::RoomBan { room, person, .. } => format!("room-ban {room} {person}"),
            Self::Mute { room, person, created, .. } => format!("mute {room:?} {person} {created:?}"),
            Self::Block { domain, .. } => format!("block {domain}"),
        }
    }

    /// The account or the person whom it names.
    pub(super) fn person(&self) -> Option<&str> {
        match self {
            Self::Access { account, .. } | Self::Device { account, .. } | Self::Erasure { account, .. } => {
                Some(account)
            }
            Self::Ban { person, .. } | Self::RoomBan { person, .. } | Self::Mute { person, .. } => {
                Some(person)
            }
            Self::Token { .. } | Self::File { .. } | Self::Block { .. } => None,
        }
    }

    /// True if this is an erasure, and an earlier entry has data of its person.
    pub(super) fn erases(&self, earlier: &Self) -> bool {
        let Self::Erasure { account: erased, created: erased_created } = self else { return false };
        let (account, created) = match earlier {
            Self::Access { account, created, .. } | Self::Device { account, created, .. } => {
                (account, Some(*created))
            }
            Self::Mute { person, created, .. } => (person, *created),
            _ => return false,
        };
        account == erased && erased_created.zip(created).is_none_or(|(erased, created)| erased == created)
    }
}

/// An entry of the log and of the journal.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct RevocationEntry {
    pub(super) v: u8,
    /// Its position in the log. The log's own entries do not repeat it.
    #[serde(default, skip_serializing_if = "stentor_entity_core::state::stored::is_zero")]
    pub(super) id: u64,
    /// When the journal drops it, in milliseconds since 1970 UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) until: Option<u64>,
    pub(super) revocation: Revocation,
}

/// The last entry of each subject, in the order of the log, without the data of erased people.
pub(super) fn compact(mut entries: Vec<RevocationEntry>) -> Vec<RevocationEntry> {
    entries.sort_by_key(|entry| entry.id);
    let mut by_person: BTreeMap<Option<String>, BTreeMap<String, RevocationEntry>> = BTreeMap::new();
    for entry in entries {
        let latest = by_person.entry(entry.revocation.person().map(str::to_owned)).or_default();
        if matches!(entry.revocation, Revocation::Erasure { .. }) {
            latest.retain(|_, earlier| !entry.revocation.erases(&earlier.revocation));
        }
        latest.insert(entry.revocation.subject(), entry);
    }
    let mut entries: Vec<_> = by_person.into_values().flat_map(BTreeMap::into_values).collect();
    entries.sort_by_key(|entry| entry.id);
    entries
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compaction_keeps_the_last_entry_of_a_subject_and_nothing_of_an_erased_account() {
        let device = |created| Revocation::Device { account: "eva".into(), created, id: "phone".into() };
        let block = |is_blocked| Revocation::Block { domain: "spam.example".into(), is_blocked };
        let erasure = Revocation::Erasure { account: "eva".into(), created: Some(2) };
        let revocations = [block(true), device(1), device(2), erasure, block(false), device(3)];
        let entries = (1..).zip(revocations).map(|(id, revocation)| RevocationEntry {
            v: 1,
            id,
            until: None,
            revocation,
        });
        let ids: Vec<u64> = compact(entries.collect()).iter().map(|entry| entry.id).collect();
        assert_eq!(ids, [2, 4, 5, 6]);
    }
}
