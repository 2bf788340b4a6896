//! The result of a round. The registry keeps the last one of each domain, so that every member can show it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::CommandReply;
use stentor_entity_core::registry;
use stentor_runtime::RuntimeHandle;
use stentor_xmpp::BareJid;

use super::LdapSyncRound;
use super::hold::HeldChanges;
use super::limits::{NAME_CHARACTERS_MAX, NAMES_MAX};
use super::plan::LdapAccountChange;
use crate::people_plan::Consequence;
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
    /// Those that are new or have changed.
    pub groups_changed: TruncatedNameList,
    /// Groups that the directory no longer has, and that became dormant.
    pub groups_removed: TruncatedNameList,
    /// People and groups that were left out, each with the reason.
    pub problems: TruncatedNameList,
    /// People of whom the directory does not show whether they are disabled. Omitted if there are none.
    #[serde(default, skip_serializing_if = "TruncatedNameList::is_empty")]
    pub unconfirmed: TruncatedNameList,
    /// The first hundred consequences that the operator may not expect.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The restrictions that begin or stay, with everybody whom they concern. Only `ldap.sync` returns them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub consequences: Vec<Consequence>,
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
    pub(super) fn is_empty(&self) -> bool {
        self.count == 0
    }

    pub(super) fn add(&mut self, name: String) {
        self.count += 1;
        push_truncated(&mut self.first, name);
    }
}

fn push_truncated(list: &mut Vec<String>, mut text: String) {
    if let Some((end, _)) = text.char_indices().nth(NAME_CHARACTERS_MAX) {
        text.replace_range(end.., "…");
    }
    if list.len() < NAMES_MAX {
        list.push(text);
    }
}

/// The record of a domain's last round. Each round replaces it, so it does no harm that 0.5.0 drops some of its fields.
#[derive(Serialize, Deserialize)]
pub(super) struct StoredSyncReport {
    v: u8,
    report: LdapSyncReport,
    #[serde(default)]
    pub(super) held: HeldChanges,
}

impl StoredSyncReport {
    pub(super) async fn load(context: &JobContext, domain: &str) -> ControlResult<Option<Self>> {
        context.registry_record(&record_name(domain)).await
    }
}

impl LdapSyncRound<'_> {
    pub(super) fn record_warning(&mut self, warning: String) {
        push_truncated(&mut self.report.warnings, warning);
    }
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
        Ok(StoredSyncReport::load(context, domain).await?.map(|stored| stored.report))
    }

    pub(super) async fn store(
        &self,
        context: &JobContext,
        domain: &str,
        held: HeldChanges,
    ) -> ControlResult<()> {
        let report = Self { consequences: Vec::new(), ..self.clone() };
        let held = if held.is_storable() { held } else { HeldChanges::default() };
        let value = serde_json::to_string(&StoredSyncReport { v: VERSION, report, held }).unwrap_or_default();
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
