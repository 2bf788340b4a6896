//! Keeps a session whose access has ended from attaching again after a takeover.
//!
//! In a cluster, a session can miss its end: the account's member dies after the write, or cannot reach the session's
//! member. So the account stores which sessions a revocation has spared. Any other session from before it is refused.

use crate::user::User;
use serde::{Deserialize, Serialize};
use stentor_engine::{Effects, SessionHandover};
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::state::stored;
use stentor_xmpp::is_guest;

/// The key of the record, in the collection `state`.
pub(crate) const REVOKED_SESSIONS: &str = "revoked-sessions";

/// The sessions that the account's last revocation has ended.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RevokedSessions {
    v: u8,
    /// The number of the last attachment before the revocation.
    until: u64,
    /// The resources that have kept their access.
    spared: Vec<Box<str>>,
}

impl User {
    /// Stores that no session from before now may attach, except those that the account has now.
    pub(super) fn revoke_other_sessions(&mut self, effects: &mut Effects) {
        let is_needed = self.hosts.is_clustered && self.account.is_some() && !is_guest(&self.jid);
        if !is_needed {
            return;
        }
        let spared = self.resources.iter().map(|resource| resource.name().into()).collect();
        let revoked = RevokedSessions { v: 1, until: self.last_attachment, spared };
        effects.put(STATE, REVOKED_SESSIONS, stored::encode(&revoked));
        self.revoked_sessions = Some(Box::new(revoked));
    }

    /// Reads the record. A number from the future belongs to the cluster from whose backup the account was restored.
    pub(crate) fn recover_revoked_sessions(&mut self, value: &[u8], effects: &mut Effects) {
        let Some(revoked) = stored::decode::<RevokedSessions>(value) else { return };
        if revoked.until > self.last_attachment {
            effects.delete(STATE, REVOKED_SESSIONS);
        } else {
            self.revoked_sessions = Some(Box::new(revoked));
        }
    }

    /// True if the access of this session has ended.
    pub(crate) fn is_session_revoked(&self, handover: &SessionHandover) -> bool {
        let Some(revoked) = &self.revoked_sessions else { return false };
        let is_spared = revoked.spared.iter().any(|name| **name == *handover.jid.resource());
        handover.attachment <= revoked.until && !is_spared
    }
}
