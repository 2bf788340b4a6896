//! The steps of `stentor export`. The command writes its files in its own process, and gets the data from the server in the
//! JSON of `stentor_transfer`.

use clap::Args;
use futures_util::future::try_join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use stentor_engine::{CommandReply, EntityCommand, EntityKey, QueryResult, StoreQuery};
use stentor_entity_core::account_model::collection::{ACCOUNT, STATE};
use stentor_entity_core::account_model::{CREDENTIALS, DISABLED, DisabledRecord};
use stentor_entity_core::transfer::{export_page, export_queries};
use stentor_transfer::{ExportCursor, ExportPage, TransferOwner};
use stentor_xmpp::BareJid;

use super::transfer_owners::{audited_target, directory, entity, group_jid, read};
use super::{person_details, person_export};
use crate::inputs::{AccountJid, DomainInput};
use crate::limits::{CONTROL_PAGE_ENTRIES_MAX, EXPORT_BATCH_BYTES_MAX, EXPORT_BATCH_SIZE};
use crate::operations::messages::files::uploaded_files;
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget, members,
};

/// List the accounts, the rooms or the nodes of a host, as owners of an export
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListExportOwners {
    /// The host
    pub domain: DomainInput,
    /// The kind of owners to list
    #[arg(skip)]
    #[serde(default)]
    pub kind: ExportOwnerKind,
    /// The last address or name of the previous page
    #[arg(skip)]
    pub after: Option<String>,
    /// The service of the last node of the previous page
    #[arg(skip)]
    pub service: Option<String>,
}

/// A kind of owners of which a host has many.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ExportOwnerKind {
    /// The accounts, with the deleted ones.
    #[default]
    Accounts,
    /// The rooms.
    Rooms,
    /// The nodes of the publish-subscribe services.
    Nodes,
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
        let services = match self.kind {
            ExportOwnerKind::Accounts => return list_accounts(context, &self.domain, self.after).await,
            ExportOwnerKind::Nodes => hosts.pubsub_domains(&self.domain),
            ExportOwnerKind::Rooms => hosts.muc_domain(&self.domain).map(Into::into).into_iter().collect(),
        };
        let first =
            services.iter().position(|service| Some(&**service) == self.service.as_deref()).unwrap_or(0);
        let mut after = self.after;
        for service in services.iter().skip(first) {
            let Ok(service) = BareJid::parse(service) else { continue };
            let names = directory(context, &service, after.take(), CONTROL_PAGE_ENTRIES_MAX).await?;
            let owner = |name: String| match self.kind == ExportOwnerKind::Nodes {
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

async fn list_accounts(
    context: &AdminContext,
    domain: &str,
    after: Option<String>,
) -> OperationResult<Value> {
    let after = after.map(|after| BareJid::parse(&after)).transpose().map_err(ControlError::bad_request)?;
    let listed = context.administration.accounts(Some(domain), after, CONTROL_PAGE_ENTRIES_MAX).await;
    let listed = listed.map_err(ControlError::unexpected)?;
    let owners = listed.iter().map(|account| TransferOwner::Account(account.address.to_string()));
    Ok(json!(owners.collect::<Vec<_>>()))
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
        if let (TransferOwner::Host(_), Some(person)) = (&owner, &self.person) {
            return Ok(json!(person_details::read_page(context, caller, person, cursor).await?));
        }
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

/// Read the next page of each of several accounts, rooms or nodes, in an export that the audit log has already
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ReadExportBatch {
    /// The owners, each with the position at which its page begins, as JSON
    pub json: String,
    /// Also list the uploaded files of each account, with its last page
    #[arg(long)]
    pub has_files: bool,
}

/// A page in the output of [`ReadExportBatch`].
#[derive(Debug, Serialize, Deserialize)]
pub struct BatchedExportPage {
    /// The records.
    pub page: ExportPage,
    /// With the last page of an account: the slots of its uploaded files.
    pub slots: Vec<String>,
}

impl Operation for ReadExportBatch {
    const METADATA: OperationMetadata =
        OperationMetadata::new("transfer.export-many", AdminRole::Administer, OperationEffect::Discloses)
            .large_input()
            .local_only()
            .part_of("export");
    /// The JSON of a [`BatchedExportPage`] for each of the first owners, or `null` for an account that is deleted. As text,
    /// it is not converted to a tree and back on its way.
    type Output = Vec<String>;

    fn target(&self) -> OperationTarget {
        OperationTarget::server().continued(true)
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<Vec<String>> {
        let positions: Vec<(TransferOwner, ExportCursor)> = read(&self.json)?;
        let mut batch = Vec::new();
        for (owner, cursor) in positions.into_iter().take(EXPORT_BATCH_SIZE) {
            batch.push((entity(context, &owner)?, cursor));
        }
        let beginning = batch.iter().filter(|(key, cursor)| begins_account(key, cursor));
        let accounts: Vec<BareJid> = beginning.map(|(key, _)| key.jid().clone()).collect();
        flush_loaded(context, &accounts).await?;
        let mut pages = try_join_all(batch.iter().map(|position| batched_page(context, position))).await?;
        if self.has_files {
            add_slots(context, &batch, &mut pages).await?;
        }
        let mut texts = Vec::new();
        let mut bytes = 0;
        for page in pages {
            let text = serde_json::to_string(&page).map_err(ControlError::unexpected)?;
            bytes += text.len();
            if bytes > EXPORT_BATCH_BYTES_MAX && !texts.is_empty() {
                break;
            }
            texts.push(text);
        }
        Ok(texts)
    }

    fn format_output(&self, pages: &Vec<String>) -> Vec<String> {
        pages.clone()
    }
}

/// The next page of an owner, without slots. `None` for an account that is deleted.
async fn batched_page(
    context: &AdminContext,
    (key, cursor): &(EntityKey, ExportCursor),
) -> OperationResult<Option<BatchedExportPage>> {
    if begins_account(key, cursor) && !is_exported_account(context, key).await? {
        return Ok(None);
    }
    let page = stored_page(context, key, cursor.clone()).await?;
    Ok(Some(BatchedExportPage { page, slots: Vec::new() }))
}

/// Adds the slots to those pages of a batch that are the last of an account.
async fn add_slots(
    context: &AdminContext,
    batch: &[(EntityKey, ExportCursor)],
    pages: &mut [Option<BatchedExportPage>],
) -> OperationResult<()> {
    let mut accounts = Vec::new();
    let mut last_pages = Vec::new();
    for ((key, _), page) in batch.iter().zip(pages) {
        if let (EntityKey::User(account), Some(page)) = (key, page)
            && page.page.next.is_none()
        {
            accounts.push(account.to_string());
            last_pages.push(page);
        }
    }
    let listed = uploaded_files(context)?.slots_of(accounts).await;
    let listed = listed.map_err(|why| ControlError::refused(format!("an uploaded file: {why}")))?;
    for (page, slots) in last_pages.into_iter().zip(listed) {
        page.slots = slots;
    }
    Ok(())
}

fn begins_account(key: &EntityKey, cursor: &ExportCursor) -> bool {
    matches!(key, EntityKey::User(jid) if jid.local().is_some()) && *cursor == ExportCursor::default()
}

/// True if an account exists, and is not deleted.
async fn is_exported_account(context: &AdminContext, key: &EntityKey) -> OperationResult<bool> {
    let records = [(ACCOUNT, CREDENTIALS), (STATE, DISABLED)];
    let queries = records.map(|(collection, name)| StoreQuery::Record { collection, key: name.into() });
    let results = context.administration.read(key.clone(), queries.into()).await;
    let [QueryResult::Record(credentials), QueryResult::Record(disabled)] = &results[..] else {
        return Err(ControlError::failed());
    };
    let deletion = disabled.as_ref().and_then(|record| DisabledRecord::recover(&record.value).deletion);
    Ok(credentials.is_some() && deletion.is_none())
}

/// Makes the loaded ones of these accounts store which messages were delivered. The others have stored that.
async fn flush_loaded(context: &AdminContext, accounts: &[BareJid]) -> OperationResult<()> {
    for account in members::loaded_among(&context.administration, accounts).await {
        let reply = context.administration.request(EntityKey::User(account), EntityCommand::Flush).await;
        if matches!(reply, None | Some(CommandReply::Failed)) {
            return Err(ControlError::no_response());
        }
    }
    Ok(())
}

/// The next page of all that an account, a host, a room or a node has.
pub(super) async fn export_records(
    context: &AdminContext,
    key: &EntityKey,
    cursor: ExportCursor,
) -> OperationResult<ExportPage> {
    if begins_account(key, &cursor) {
        // This fails if there is no such account.
        context.send_command(key.jid(), EntityCommand::Describe).await?;
        flush_loaded(context, std::slice::from_ref(key.jid())).await?;
    }
    stored_page(context, key, cursor).await
}

/// The next page that is not empty, or the last one.
async fn stored_page(
    context: &AdminContext,
    key: &EntityKey,
    cursor: ExportCursor,
) -> OperationResult<ExportPage> {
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
