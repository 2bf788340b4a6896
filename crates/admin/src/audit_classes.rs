//! Keeps the routine calls of programs from displacing other entries of the audit log.
//!
//! Each [`AuditClass`] of each domain has its own limit of entries. Within a class of routine calls, a call whose entry
//! would only repeat one of the same day gets none ([`AuditedCalls`]).

use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};

use parking_lot::Mutex;
use stentor_engine::limits::CONTACT_BYTES_MAX;

use crate::limits::AUDITED_CALLS_MAX;
use crate::tokens::digest;
use crate::{AuditEvent, Caller, CallerIdentity, OperationEffect, OperationMetadata};

const DAY_MILLISECONDS: u64 = 24 * 3_600 * 1_000;

/// A kind of entry, which displaces only entries of the same kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AuditClass {
    /// A change, or any action of a person.
    Action,
    /// A program has read private data.
    Read,
    /// A program has passed on [traffic](OperationMetadata::is_traffic).
    Traffic,
}

impl AuditClass {
    pub(crate) const ALL: [Self; 3] = [Self::Action, Self::Read, Self::Traffic];

    /// The class of a call.
    pub(crate) fn of(metadata: &OperationMetadata, caller: &Caller) -> Self {
        match caller.identity {
            CallerIdentity::Token { .. } | CallerIdentity::Script(_) if metadata.is_traffic => Self::Traffic,
            CallerIdentity::Token { .. } | CallerIdentity::Script(_)
                if metadata.effect == OperationEffect::Discloses =>
            {
                Self::Read
            }
            _ => Self::Action,
        }
    }

    /// The name by which the registry counts and finds the entries of this class. Without a domain, they are about the
    /// whole server.
    pub(crate) fn index(self, domain: Option<&str>) -> Option<String> {
        let name = match self {
            Self::Action => domain?.to_owned(),
            Self::Read => format!("{} reads", domain.unwrap_or("*")),
            Self::Traffic => format!("{} traffic", domain.unwrap_or("*")),
        };
        Some(if name.len() > CONTACT_BYTES_MAX { digest(&name) } else { name })
    }
}

/// The successful routine calls for which this member has stored an entry today (UTC).
#[derive(Debug, Default)]
pub struct AuditedCalls {
    hasher: RandomState,
    /// The number of the day, and the hashes of its calls.
    today: Mutex<(u64, HashSet<u64>)>,
}

impl AuditedCalls {
    /// True if an entry of the same day says the same as this event, which begins at this time.
    pub(crate) fn contains(&self, at: u64, event: &AuditEvent) -> bool {
        let today = self.today.lock();
        today.0 == at / DAY_MILLISECONDS && today.1.contains(&self.hash(event))
    }

    /// Notes the entry of a successful call that began at this time.
    pub(crate) fn insert(&self, at: u64, event: &AuditEvent) {
        let mut today = self.today.lock();
        if today.0 != at / DAY_MILLISECONDS {
            *today = (at / DAY_MILLISECONDS, HashSet::new());
        }
        if today.1.len() < AUDITED_CALLS_MAX {
            today.1.insert(self.hash(event));
        }
    }

    fn hash(&self, event: &AuditEvent) -> u64 {
        let AuditEvent { by, operation, account, room, detail, domain, .. } = event;
        self.hasher.hash_one((by, operation, account, room, detail, domain))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn call_gets_another_entry_on_the_next_day() {
        let event = serde_json::json!({ "by": "token", "operation": "chat.list", "outcome": "done" });
        let event: AuditEvent = serde_json::from_value(event).unwrap();
        let calls = AuditedCalls::default();
        calls.insert(DAY_MILLISECONDS, &event);
        assert!(calls.contains(2 * DAY_MILLISECONDS - 1, &event));
        assert!(!calls.contains(2 * DAY_MILLISECONDS, &event));
    }
}
