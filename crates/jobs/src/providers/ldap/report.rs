//! The result of a round. The registry keeps the last one of each domain, so that every member can show it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::CommandReply;
use stentor_entity_core::registry;
use stentor_runtime::RuntimeHandle;
use stentor_xmpp::BareJid;

use super::limits::{NAME_CHARACTERS_MAX, NAMES_MAX};
use super::plan::LdapAccountChange;
use crate::registry::VERSION;
use crate::{ControlResult, JobContext};

/// The changes that one LDAP synchronisation has made, or in a dry run would make.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Report")]
pub struct LdapSyncReport {
    /// When it ended (RFC 3339).
    pub ended: String,
    /// How long it took.
    pub milliseconds: u64,
    /// The server that gave the listing. `None` if none did.
    pub server: Option<String>,
    /// The enabled people in the directory.
    pub people: u64,
    /// New accounts.
    pub created: TruncatedNameList,
    /// Accounts that existed before, and now belong to a person in the directory.
    pub linked: TruncatedNameList,
    /// Accounts that are enabled again.
    pub enabled: TruncatedNameList,
    /// Accounts that were disabled, each with the reason.
    pub disabled: TruncatedNameList,
    /// All groups of the directory, each with the number of its members.
    pub groups: TruncatedNameList,
    /// Those that are new or have changed. A dry run does not compare them.
    pub groups_changed: TruncatedNameList,
    /// Groups that the directory no longer has.
    pub groups_removed: TruncatedNameList,
    /// People and groups that were left out, each with the reason.
    pub problems: TruncatedNameList,
    /// Why the round did not do all its work.
    pub error: Option<String>,
}

/// A list that may be long.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Names")]
pub struct TruncatedNameList {
    /// The number of its entries.
    pub count: u64,
    /// The first hundred.
    pub first: Vec<String>,
}

impl TruncatedNameList {
    pub(super) fn add(&mut self, mut name: String) {
        self.count += 1;
        if let Some((end, _)) = name.char_indices().nth(NAME_CHARACTERS_MAX) {
            name.replace_range(end.., "…");
        }
        if self.first.len() < NAMES_MAX {
            self.first.push(name);
        }
    }
}

#[derive(Serialize, Deserialize)]
struct StoredSyncReport<T> {
    v: u8,
    report: T,
}

impl LdapSyncReport {
    pub(super) fn record_change(&mut self, jid: &BareJid, change: LdapAccountChange) {
        match change {
            LdapAccountChange::Create => self.created.add(jid.to_string()),
            LdapAccountChange::Link | LdapAccountChange::Relink => self.linked.add(jid.to_string()),
            LdapAccountChange::Enable => self.enabled.add(jid.to_string()),
            LdapAccountChange::Disable(cause) => self.disabled.add(format!("{jid}: {}", cause.reason())),
            // The problems name it.
            LdapAccountChange::Dispute => {}
        }
    }

    /// The report of the last round at a domain.
    pub async fn load_last(context: &JobContext, domain: &str) -> ControlResult<Option<Self>> {
        Ok(context
            .registry_record::<StoredSyncReport<Self>>(&record_name(domain))
            .await?
            .map(|stored| stored.report))
    }

    pub(super) async fn store(&self, context: &JobContext, domain: &str) -> ControlResult<()> {
        let value = serde_json::to_string(&StoredSyncReport { v: VERSION, report: self }).unwrap_or_default();
        context
            .update_registry(registry::RegistryRequest::Write(vec![(record_name(domain), Some(value))]))
            .await
            .map(drop)
    }
}

fn record_name(domain: &str) -> String {
    format!("ldap {domain}")
}

/// Deletes the report of a domain that is being removed. Returns true once there is none.
pub(crate) async fn erase(runtime_handle: &RuntimeHandle, domain: &str) -> bool {
    let take = registry::RegistryRequest::Take(vec![record_name(domain)]).command();
    matches!(
        runtime_handle.request(registry::key(), take).await,
        Some(CommandReply::Done | CommandReply::NotFound)
    )
}
