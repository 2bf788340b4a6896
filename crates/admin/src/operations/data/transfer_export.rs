//! The steps of `stentor export`. The command writes its files in its own process, and gets the data from the server in the
//! JSON of `stentor_transfer`.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use stentor_engine::{EntityCommand, EntityKey};
use stentor_entity_core::transfer::{export_page, export_queries};
use stentor_transfer::{ExportCursor, ExportPage, TransferOwner};
use stentor_xmpp::BareJid;

use super::person_export;
use super::transfer_owners::{audited_target, directory, entity, group_jid, read};
use crate::inputs::{AccountJid, DomainInput};
use crate::limits::CONTROL_PAGE_ENTRIES_MAX;
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// List the rooms or the nodes of a host, as owners of an export
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListExportOwners {
    /// The host
    pub domain: DomainInput,
    /// List the host's nodes instead of its rooms
    #[arg(long)]
    #[serde(default)]
    pub is_nodes: bool,
    /// The last address or name of the previous page
    #[arg(skip)]
    pub after: Option<String>,
    /// The service of the last node of the previous page
    #[arg(skip)]
    pub service: Option<String>,
}

impl Operation for ListExportOwners {
    const METADATA: OperationMetadata =
        OperationMetadata::new("transfer.list", AdminRole::Administer, OperationEffect::Reads)
            .local_only()
            .part_of("export");
    type Output = Value;

    fn target(&self) -> OperationTarget {
        OperationTarget::server()
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<Value> {
        let hosts = context.hosts();
        let services = match self.is_nodes {
            true => hosts.pubsub_domains(&self.domain),
            false => hosts.muc_domain(&self.domain).map(Into::into).into_iter().collect(),
        };
        let first =
            services.iter().position(|service| Some(&**service) == self.service.as_deref()).unwrap_or(0);
        let mut after = self.after;
        for service in services.iter().skip(first) {
            let Ok(service) = BareJid::parse(service) else { continue };
            let names = directory(context, &service, after.take(), CONTROL_PAGE_ENTRIES_MAX).await?;
            let owner = |name: String| match self.is_nodes {
                true => TransferOwner::Node { service: service.to_string(), name },
                false => TransferOwner::Room(name),
            };
            if !names.is_empty() {
                return Ok(json!(names.into_iter().map(owner).collect::<Vec<_>>()));
            }
        }
        Ok(json!([]))
    }

    fn format_output(&self, owners: &Value) -> Vec<String> {
        vec![owners.to_string()]
    }
}

/// Read a page of everything that an account, a host, a room or a node has
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ReadExportPage {
    /// The owner and the position at which the page begins, as JSON
    pub json: String,
    /// The account or the domain that the command exports, if the audit log does not have this export yet
    #[arg(long)]
    pub begins: Option<String>,
    /// In the export of one person: that person. A room or a node then gives only what the person has written
    #[arg(long)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub person: Option<AccountJid>,
}

impl Operation for ReadExportPage {
    const METADATA: OperationMetadata =
        OperationMetadata::new("transfer.export", AdminRole::Administer, OperationEffect::Discloses)
            .local_only()
            .part_of("export");
    type Output = Value;

    fn target(&self) -> OperationTarget {
        self.begins.as_deref().map_or_else(|| OperationTarget::server().continued(true), audited_target)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<Value> {
        let (owner, cursor): (TransferOwner, ExportCursor) = read(&self.json)?;
        let key = entity(context, &owner)?;
        let page = match (group_jid(&owner), &self.person) {
            (Some(group), _) => context.export_group(&group).await?,
            (None, Some(person)) => person_export::read_page(context, caller, person, &key, cursor).await?,
            (None, None) => export_records(context, &key, cursor).await?,
        };
        Ok(json!(page))
    }

    fn format_output(&self, page: &Value) -> Vec<String> {
        vec![page.to_string()]
    }
}

/// The next page of all that an account, a host, a room or a node has.
pub(super) async fn export_records(
    context: &AdminContext,
    key: &EntityKey,
    cursor: ExportCursor,
) -> OperationResult<ExportPage> {
    let is_account = matches!(key, EntityKey::User(jid) if jid.local().is_some());
    if is_account && cursor == ExportCursor::default() {
        context.send_command(key.jid(), EntityCommand::Describe).await?;
        // This stores which messages were delivered.
        context.send_command(key.jid(), EntityCommand::Flush).await?;
    }
    let kinds = context.hosts().kinds;
    let mut page = ExportPage { next: Some(cursor), ..ExportPage::default() };
    while page.pieces.is_empty()
        && page.unreadable.is_empty()
        && page.omitted.is_empty()
        && let Some(cursor) = &page.next
    {
        let rows = context.administration.read(key.clone(), export_queries(kinds, key, cursor)).await;
        page = export_page(kinds, key, cursor, &rows).ok_or_else(ControlError::failed)?;
    }
    Ok(page)
}
