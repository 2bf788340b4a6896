//! The reports of bans.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::EntityKey;
use stentor_entity_core::admin_tasks::purge::PurgeResult;

use super::BanOptions;
use crate::ControlError;
use crate::limits::CONTROL_PAGE_ENTRIES_MAX;
use crate::operations::messages::space::size;
use crate::operations::shared::account_batch::SkippedAccount;

/// The report of a ban: everything that it has removed, or would remove.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Removal")]
pub struct BanReport {
    /// The banned address.
    pub jid: String,
    /// True if nothing was changed.
    pub is_dry_run: bool,
    /// True if the address is at a domain of this server.
    pub is_local: bool,
    /// The counts.
    #[serde(flatten)]
    #[schemars(description = "")]
    pub removed: RemovedData,
}

/// The report of the ban of a list: everything that it has removed, or would remove.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct BanListReport {
    /// The number of addresses that are banned, or would be.
    pub banned: usize,
    /// The addresses that could not be banned.
    pub skipped: Vec<SkippedAccount>,
    /// True if nothing was changed.
    pub is_dry_run: bool,
    /// The counts.
    #[serde(flatten)]
    #[schemars(description = "")]
    pub removed: RemovedData,
}

/// The data that a ban has removed, or would remove.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RemovedData {
    /// Accounts that had received something from the address.
    pub accounts: u64,
    /// Offline messages from the address.
    pub waiting: u64,
    /// Messages from the address in the recipients' archives.
    pub archived: u64,
    /// Contact requests from the address.
    pub requests: u64,
    /// Rooms that had messages from the address.
    pub rooms: u64,
    /// Messages from the address in those rooms.
    pub room_messages: u64,
    /// Messages from the address that were queued for other servers.
    pub unsent: u64,
    /// Files that the address had uploaded.
    pub files: u64,
    /// The total size of those files in bytes.
    pub file_bytes: u64,
    /// Invitations issued in the name of the address.
    pub invitations: u64,
    /// Reports about the address.
    pub reports: u64,
    /// The number of rooms that only this address owns.
    pub owned: u64,
    /// The first 500 of those rooms.
    pub own_rooms: Vec<String>,
    /// Accounts and rooms that did not respond. The server's log lists them.
    pub failed: u64,
    /// The id of the clean-up that searches all accounts and rooms in the background. `user.cleanups` lists it until it has
    /// ended. The counts do not include what it removes. Omitted if the ban needs none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cleanup: Option<String>,
}

impl RemovedData {
    /// Adds what the lockout of an account has removed.
    pub(super) fn add(&mut self, own: Self) {
        self.unsent += own.unsent;
        self.files += own.files;
        self.file_bytes += own.file_bytes;
        self.invitations += own.invitations;
        self.failed += own.failed;
    }

    pub(super) fn record_purge(&mut self, owner: &EntityKey, purge_result: PurgeResult) {
        let PurgeResult { waiting, archived, requests, is_sole_owner, .. } = purge_result;
        let has_some = u64::from(waiting + archived + requests > 0);
        if matches!(owner, EntityKey::User(_)) {
            self.accounts += has_some;
            self.waiting += waiting;
            self.archived += archived;
            self.requests += requests;
            return;
        }
        self.rooms += has_some;
        self.room_messages += archived;
        self.owned += u64::from(is_sole_owner);
        if is_sole_owner && self.own_rooms.len() < CONTROL_PAGE_ENTRIES_MAX {
            self.own_rooms.push(owner.jid().to_string());
        }
    }

    pub(super) fn failure(&self) -> Option<ControlError> {
        (self.failed > 0)
            .then(|| ControlError::internal("some data may not have been removed: run the command again"))
    }
}

impl BanOptions<'_> {
    /// The report for people. `verb` agrees with `subject`.
    pub(super) fn lines(
        &self,
        subject: &str,
        verb: &str,
        removed: &RemovedData,
        has_local: bool,
    ) -> Vec<String> {
        let mut lines = vec![match self.is_dry_run {
            true => format!("dry run: a ban of {subject} would remove"),
            false => format!("{subject} {verb} banned; removed:"),
        }];
        let mut add = |what: &str, count: String| lines.push(format!("  {what:31}{count}"));
        add("offline messages", removed.waiting.to_string());
        add("messages in archives", removed.archived.to_string());
        add("contact requests", removed.requests.to_string());
        add("  from accounts", removed.accounts.to_string());
        add("messages in rooms", removed.room_messages.to_string());
        add("  from rooms", removed.rooms.to_string());
        if has_local {
            add("messages for other servers", removed.unsent.to_string());
            add("files", format!("{} ({})", removed.files, size(removed.file_bytes)));
            add("invitations", removed.invitations.to_string());
        }
        add("reports about it", removed.reports.to_string());
        if removed.owned > 0 {
            let disposition = if !self.destroys_rooms {
                "kept unless you pass --destroy-rooms"
            } else if self.is_dry_run || removed.cleanup.is_some() {
                "to destroy"
            } else {
                "now destroyed"
            };
            lines.push(format!("rooms that only this address owns, {disposition}: {}", removed.owned));
            lines.extend(removed.own_rooms.iter().map(|room| format!("  {room}")));
        }
        if removed.failed > 0 {
            lines.push(format!("accounts and rooms that did not respond: {}", removed.failed));
        }
        if let Some(id) = &removed.cleanup {
            lines.push(format!(
                "the clean-up {id} removes the rest in the background; `stentor user cleanups` lists it until it has ended"
            ));
        }
        lines
    }
}
