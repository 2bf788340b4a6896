//! The steps of `stentor import`. The command reads its files in its own process, and
//! passes the data to the server in the JSON of `stentor_transfer`.

use clap::Args;
use futures_util::future::try_join_all;
use schemars::JsonSchema;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use stentor_engine::{EntityKey, FormatChange};
use stentor_entity_core::groups::GroupImport;
use stentor_entity_core::transfer::{parse_credentials, parse_progress, request};
use stentor_entity_core::{ArchiveRetention, DomainRole, HostRules, erasure, transfer as stored};
use stentor_transfer::{
    ExportCursor, ImportBatch, ImportQuery, ImportedOwner, TransferOwner, TransferRecord, TransferRecordKind,
};
use stentor_xmpp::BareJid;

use super::transfer_owners::{audited_target, directory, entity, group_jid, read};
use crate::inputs::DomainInput;
use crate::limits::CONTROL_PAGE_ENTRIES_MAX;
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// Show the settings of a domain that limit what can be imported
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DescribeImportDomain {
    /// A domain of accounts, rooms or nodes
    pub domain: DomainInput,
}

/// The settings of a domain, or the defaults if it is not served.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct DomainImportSettings {
    /// `accounts`, `rooms` or `nodes`. `null` if it is not served.
    pub role: Option<String>,
    /// The domain of accounts to which it belongs. `null` if it is not served.
    #[serde(default)]
    pub host: Option<String>,
    /// The name of the profile that has its settings. `null` unless it belongs to a stored domain.
    pub profile: Option<String>,
    /// Days for which messages are archived. Zero means forever, and `null` not at all.
    pub archive_days: Option<u32>,
    /// The hash functions with which SCRAM is offered.
    pub hashes: Vec<String>,
    /// The SASL mechanisms that are offered, in order of preference.
    #[serde(default)]
    pub mechanisms: Vec<String>,
    /// True if it stops offering the mechanisms for which imported accounts have no keys.
    #[serde(default)]
    pub adapts_mechanisms: bool,
    /// The maximum number of contacts per account.
    pub contacts_max: usize,
    /// The maximum number of offline messages per account.
    pub waiting_max: usize,
    /// The limit for the size of an account's offline messages, in bytes.
    pub waiting_bytes_max: usize,
    /// Days for which uploaded files are kept. `null` if uploads are not configured.
    pub file_days: Option<u64>,
    /// The maximum total size of an account's files, in bytes.
    pub file_bytes_max: u64,
}

impl Operation for DescribeImportDomain {
    const METADATA: OperationMetadata =
        OperationMetadata::new("transfer.domain", AdminRole::Administer, OperationEffect::Reads)
            .local_only()
            .part_of("import");
    type Output = DomainImportSettings;

    fn target(&self) -> OperationTarget {
        OperationTarget::server()
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<DomainImportSettings> {
        let hosts = context.hosts();
        let config = context.config();
        let domain_role = hosts.domains.find(&self.domain);
        let settings =
            domain_role.as_ref().and_then(|served| config.host_config(served.host)).unwrap_or_default();
        let offered = settings.effective_mechanisms(&config.auth, hosts.keyless_mechanisms(&self.domain));
        let mechanisms = offered.iter().map(|mechanism| mechanism.name());
        let role = domain_role.as_ref().map(|domain_role| match domain_role.role {
            DomainRole::Accounts => "accounts",
            DomainRole::Rooms => "rooms",
            DomainRole::Nodes => "nodes",
        });
        let profile = domain_role.as_ref().and_then(|served| served.host.profile_name()).map(str::to_owned);
        let archive_days =
            match domain_role.map(|domain_role| (domain_role.profile.keep, domain_role.profile.archive)) {
                None | Some((true, ArchiveRetention::Forever)) => Some(0),
                Some((true, ArchiveRetention::Days(days))) => Some(days),
                Some(_) => None,
            };
        Ok(DomainImportSettings {
            role: role.map(Into::into),
            host: context.host_of(&self.domain),
            profile,
            archive_days,
            hashes: mechanisms
                .clone()
                .filter_map(|name| name.strip_prefix("SCRAM-"))
                .map(Into::into)
                .collect(),
            mechanisms: mechanisms.map(Into::into).collect(),
            adapts_mechanisms: settings.mechanisms.is_empty()
                && context.administration.level().allows(FormatChange::KeylessMechanisms),
            contacts_max: hosts.limits.roster_items_max,
            waiting_max: hosts.limits.offline_messages_max,
            waiting_bytes_max: hosts.limits.offline_bytes_max,
            file_days: (context.files.is_some() && config.has_uploads()).then_some(settings.upload.keep_days),
            file_bytes_max: settings.upload.account_bytes_max,
        })
    }

    fn format_output(&self, settings: &DomainImportSettings) -> Vec<String> {
        vec![json!(settings).to_string()]
    }
}

/// Store a batch of data of an imported account, room or node
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct StoreImportBatch {
    /// The owner and the batch, as JSON
    pub json: String,
    /// The JSON of a batch that replaces the original, without a plaintext password or a renewal
    #[arg(long)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub written: Option<String>,
    /// True if the audit log has this import already
    #[arg(long)]
    #[serde(default)]
    pub is_continued: bool,
}

impl Operation for StoreImportBatch {
    const METADATA: OperationMetadata =
        OperationMetadata::new("transfer.import", AdminRole::Administer, OperationEffect::Changes)
            .large_input()
            .local_only()
            .part_of("import");
    type Output = Value;

    fn target(&self) -> OperationTarget {
        if self.is_continued {
            return OperationTarget::server().continued(true);
        }
        match read::<(TransferOwner, IgnoredAny)>(&self.json) {
            Ok((owner, _)) => audited_target(owner.domain()),
            Err(_) => OperationTarget::server(),
        }
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<Value> {
        let (owner, mut batch): (TransferOwner, ImportBatch) = read(&self.json)?;
        let key = entity(context, &owner)?;
        context.require_open(key.jid().domain())?;
        if let Some(group) = group_jid(&owner) {
            return Ok(json!((context.import_group(&group, &batch).await?, false)));
        }
        if let EntityKey::User(person) = &key
            && crate::operations::shared::account_lookup::may_be_erased_here(context, person).await?
        {
            return Ok(json!((stentor_transfer::ImportProgress::Erased, false)));
        }
        if let Some(TransferRecord::Credentials(credentials)) = batch.pieces.last_mut()
            && let Some(password) = credentials.password.take()
            && let Some(derived) = context.administration.derive_keys(password).await
        {
            *credentials = parse_credentials(&derived).ok_or_else(ControlError::failed)?;
        }
        if let (EntityKey::User(_), Some(renewal)) = (&key, &mut batch.renewal)
            && renewal.replaced.contains(&TransferRecordKind::Nodes)
        {
            let kinds = context.hosts().kinds;
            let rows = context.read(key.clone(), stored::nodes_queries(kinds)).await?;
            renewal.records = stored::parse_node_records(kinds, &rows).ok_or_else(ControlError::failed)?;
        }
        let request = self.written.map_or_else(|| Some(request(&batch)), stored::request_from_json);
        let request = request.ok_or_else(|| ControlError::bad_request("the batch is not valid JSON"))?;
        if let EntityKey::Room(address) | EntityKey::Node(address) = &key {
            context.add_imported_authors(address, stored::authors_in(&request, address)).await?;
        }
        let reply = context.administration.request(key, request).await;
        reply
            .as_ref()
            .and_then(parse_progress)
            .map(|progress| json!(progress))
            .ok_or_else(ControlError::failed)
    }

    fn format_output(&self, progress: &Value) -> Vec<String> {
        vec![progress.to_string()]
    }
}

/// Record the SASL mechanisms for which imported accounts have no keys, so that their domain does not offer them
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RecordKeylessAccounts {
    /// A domain of accounts
    pub domain: DomainInput,
    /// The names of the mechanisms
    pub mechanisms: Vec<String>,
}

impl Operation for RecordKeylessAccounts {
    const METADATA: OperationMetadata =
        OperationMetadata::new("transfer.keyless", AdminRole::Administer, OperationEffect::Changes)
            .waits_for(FormatChange::KeylessMechanisms)
            .local_only()
            .part_of("import");
    type Output = ();

    fn target(&self) -> OperationTarget {
        OperationTarget::server().continued(true)
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<()> {
        context.require_served(&self.domain)?;
        let record = |rules: &mut HostRules| {
            rules.keyless_mechanisms.extend(self.mechanisms.iter().cloned());
            Ok(())
        };
        context.catalog_sync.change_rules(&self.domain, record).await.map(drop)
    }

    fn format_output(&self, (): &()) -> Vec<String> {
        Vec::new()
    }
}

/// Show what earlier runs of an import have imported
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct QueryPreviousImport {
    /// The query, as JSON
    pub json: String,
}

impl Operation for QueryPreviousImport {
    const METADATA: OperationMetadata =
        OperationMetadata::new("transfer.earlier", AdminRole::Administer, OperationEffect::Reads)
            .large_input()
            .local_only()
            .part_of("import");
    type Output = Value;

    fn target(&self) -> OperationTarget {
        OperationTarget::server()
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<Value> {
        let entries = match read(&self.json)? {
            ImportQuery::Owners(domain, cursor) => {
                return Ok(json!(imported_owners(context, &domain, cursor).await?));
            }
            ImportQuery::Archived(owner, ids) => {
                let rows = context.read(entity(context, &owner)?, vec![stored::archived_query(&ids)]).await?;
                stored::parse_archived(ids, &rows)
            }
            ImportQuery::Waiting(owner, after) => {
                let rows = context.read(entity(context, &owner)?, vec![stored::offline_query()]).await?;
                let all = stored::parse_offline(&rows);
                all.map(|all| {
                    all.filter(|(_, entry)| *entry > after).take(CONTROL_PAGE_ENTRIES_MAX).collect()
                })
            }
        };
        entries.map(|entries| json!(entries)).ok_or_else(ControlError::failed)
    }

    fn format_output(&self, output: &Value) -> Vec<String> {
        vec![output.to_string()]
    }
}

/// A page of the imported owners of a host, and the next cursor. The stages are the accounts, each service, and
/// the groups.
async fn imported_owners(
    context: &AdminContext,
    domain: &str,
    cursor: ExportCursor,
) -> OperationResult<(Vec<ImportedOwner>, Option<ExportCursor>)> {
    let hosts = context.hosts();
    let ExportCursor { stage, after } = cursor;
    let served = BareJid::parse(domain).ok().and_then(|jid| hosts.domains.find(jid.domain()));
    let Some(host) = served.map(|served| served.host) else { return Ok((Vec::new(), None)) };
    let mut services = vec![host.rooms.clone()];
    services.extend(hosts.domains.node_domains(host));
    let (names, keys): (Vec<String>, Vec<Option<EntityKey>>) = match stage
        .checked_sub(1)
        .map(|index| services.get(index))
    {
        None => {
            let after = after.and_then(|jid| BareJid::parse(&jid).ok());
            let page =
                context.administration.accounts(Some(&host.domain), after, CONTROL_PAGE_ENTRIES_MAX).await;
            let page = page.map_err(ControlError::unexpected)?;
            page.iter()
                .map(|owner| (owner.address.to_string(), EntityKey::from_parts(owner.kind, &owner.address)))
                .unzip()
        }
        Some(Some(service)) => match BareJid::parse(service) {
            Ok(service) => {
                let page = directory(context, &service, after, CONTROL_PAGE_ENTRIES_MAX).await?;
                page.into_iter()
                    .map(|name| (name.clone(), erasure::listed_entity_key(host, &service, &name)))
                    .unzip()
            }
            Err(_) => Default::default(),
        },
        Some(None) => {
            let page = context.groups(&host.domain, after.as_deref(), CONTROL_PAGE_ENTRIES_MAX).await?;
            let next = page.last().map(|(id, _)| ExportCursor { stage, after: Some(id.clone()) });
            let imported = page.into_iter().filter_map(|(_, head)| match head.imported? {
                GroupImport::Renewable(imported_owner) => Some(*imported_owner),
                GroupImport::Hash(_) => None,
            });
            return Ok((imported.collect(), next));
        }
    };
    let rows =
        keys.iter().flatten().map(|key| context.read_with_retry(key, vec![stored::import_state_query(key)]));
    let imported =
        try_join_all(rows).await?.iter().filter_map(|rows| stored::parse_import_state(rows)).collect();
    let after = names.into_iter().nth(CONTROL_PAGE_ENTRIES_MAX - 1);
    Ok((imported, Some(ExportCursor { stage: stage + usize::from(after.is_none()), after })))
}

/// List, read or store uploaded files, a part at a time
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TransferFile {
    /// The request, as JSON
    pub json: String,
    /// True if the audit log has this import or export already
    #[arg(long)]
    #[serde(default)]
    pub is_continued: bool,
}

impl Operation for TransferFile {
    const METADATA: OperationMetadata =
        OperationMetadata::new("transfer.file", AdminRole::Administer, OperationEffect::Changes)
            .long_running()
            .large_input()
            .local_only()
            .part_of("import");
    type Output = Value;

    fn target(&self) -> OperationTarget {
        OperationTarget::server().continued(self.is_continued)
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<Value> {
        let request = read(&self.json)?;
        crate::operations::messages::files::uploaded_files(context)?
            .transfer(request)
            .await
            .map(|result| json!(result))
            .map_err(|why| ControlError::refused(format!("an uploaded file: {why}")))
    }

    fn format_output(&self, output: &Value) -> Vec<String> {
        vec![output.to_string()]
    }
}
