//! The audit log: who has changed something or read private data, what, and when. Of the input, it has only the
//! [`OperationTarget`]. Each entry is stored, and is also a line in the process's log.
//!
//! For a caller from the network, the entry is on disk before the operation begins, and gets its outcome afterwards.
//! The operator at the socket must be able to work while the store is unavailable. So that entry is written once, after
//! the operation, and the response waits only a moment for it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::FormatChange;
use stentor_entity_core::registry::{self, RegistryRequest};
use stentor_xmpp::BareJid;
use tokio::time::timeout;

use crate::audit_classes::AuditClass;
use crate::limits::{AUDIT_ADDRESSES_MAX, AUDIT_TEXT_CHARS_MAX, AUDIT_WRITE_TIMEOUT};
use crate::operations::people::{user_trash, users};
use crate::registry::VERSION;
use crate::target::AuditedDomain;
use crate::{
    AdminContext, Caller, CallerIdentity, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// An administrative action, as recorded in the audit log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AuditEvent {
    /// The caller: `operator` for the command line, a token, or an account.
    pub by: String,
    /// The name of the operation.
    pub operation: String,
    /// The affected account.
    pub account: Option<String>,
    /// The affected room.
    pub room: Option<String>,
    /// Details of the operation's input.
    pub detail: Option<String>,
    /// The outcome of the operation.
    pub outcome: AuditOutcome,
    /// The name of the object that was created, such as a token's id.
    pub created: Option<String>,
    /// Why the operation failed.
    pub error: Option<String>,
    /// The affected domain. `null` for the whole server, and in entries that an earlier release wrote.
    pub domain: Option<String>,
}

impl AuditEvent {
    /// The targets of the action, for display. They include the domain unless the room or the account implies it.
    pub fn subjects(&self) -> Vec<&str> {
        let account_domain = self.account.as_deref().and_then(|account| account.rsplit('@').next());
        let is_domain_evident = self.room.is_some() || account_domain == self.domain.as_deref();
        let domain = if is_domain_evident { &None } else { &self.domain };
        let subjects = [&self.room, &self.account, domain, &self.detail, &self.created];
        let mut subjects: Vec<&str> = subjects.into_iter().flatten().map(String::as_str).collect();
        // The detail of an operation on a domain is that domain.
        subjects.dedup();
        subjects
    }

    /// The texts in which `stentor audit --about` searches.
    pub(crate) fn searched_texts(&self) -> impl Iterator<Item = &str> {
        let texts = [&self.account, &self.room, &self.domain, &self.detail, &self.created];
        texts.into_iter().flatten().map(String::as_str)
    }
}

/// How an operation ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "Outcome")]
pub enum AuditOutcome {
    /// The operation is still running, or its server stopped before it finished.
    Begun,
    /// The operation succeeded.
    Done,
    /// The operation failed, in whole or in part.
    Failed,
}

/// An entry as it is stored.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct AuditRecord {
    v: u8,
    /// When the operation began, in milliseconds since 1970 UTC.
    pub(crate) at: u64,
    #[serde(rename = "deed")]
    pub(crate) event: AuditEvent,
    /// True if the failure is one that the operation's output reports. It may then have done a part of its work.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_partial: bool,
}

/// The details that an operation's output adds to its audit entry.
#[derive(Clone, Default)]
pub(crate) struct AuditedOutput {
    /// The name of what the operation has created.
    pub(crate) created: Option<String>,
    /// If set, it replaces the detail of the target.
    pub(crate) detail: Option<String>,
    /// The [failure](Operation::failure) that the output reports.
    pub(crate) failure: Option<ControlError>,
}

/// The entry of an operation in flight.
pub(crate) struct PendingAudit<'a> {
    context: &'a AdminContext,
    metadata: &'a OperationMetadata,
    entry: AuditRecord,
    class: AuditClass,
    storage: AuditStorage,
}

/// The place of an entry in the store.
#[derive(Clone, Copy, PartialEq, Eq)]
enum AuditStorage {
    /// It is not stored yet.
    Pending,
    /// It is stored with this id.
    Stored(u64),
    /// It repeats a routine call of the same day, and is only a line in the process's log.
    Repeated,
}

/// Lists the first addresses for an entry, and counts the others.
pub(crate) fn list_addresses(addresses: &[&str]) -> String {
    let named: Vec<&str> = addresses.iter().copied().take(AUDIT_ADDRESSES_MAX).collect();
    match addresses.len() - named.len() {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}

fn truncate_text(text: String) -> String {
    match text.char_indices().nth(AUDIT_TEXT_CHARS_MAX) {
        Some((end, _)) => format!("{}…", text.get(..end).unwrap_or_default()),
        None => text,
    }
}

impl<'a> PendingAudit<'a> {
    /// Begins the entry. `None` if the operation has none.
    ///
    /// # Errors
    /// The entry of a caller from the network could not be stored. The operation must not run.
    pub(crate) async fn begin(
        context: &'a AdminContext,
        metadata: &'a OperationMetadata,
        caller: &Caller,
        target: OperationTarget,
    ) -> OperationResult<Option<Self>> {
        let is_local = caller.identity == CallerIdentity::Operator;
        // Users' actions on their own accounts would push the entries of administrators out of the log. A deletion
        // happens only once for each account.
        let is_own = matches!(caller.identity, CallerIdentity::Owner(_))
            && ![users::RemoveUser::METADATA.name, user_trash::TrashUsers::METADATA.name]
                .contains(&metadata.name);
        if metadata.effect == OperationEffect::Reads || is_own || is_local && target.is_continued {
            return Ok(None);
        }
        let domain = context.audit_domain(caller, &target).await;
        let event = AuditEvent {
            by: caller.identity.to_string(),
            operation: metadata.name.to_owned(),
            account: target.account,
            room: target.room,
            detail: target.detail.map(truncate_text),
            outcome: AuditOutcome::Begun,
            created: None,
            error: None,
            domain,
        };
        let entry = AuditRecord { v: VERSION, at: AdminContext::now(), event, is_partial: false };
        let class = AuditClass::of(metadata, caller);
        let is_repeated =
            class != AuditClass::Action && context.audited_calls.contains(entry.at, &entry.event);
        let storage = if is_repeated { AuditStorage::Repeated } else { AuditStorage::Pending };
        let mut audit = Self { context, metadata, entry, class, storage };
        if metadata.effect == OperationEffect::Stops {
            // Afterwards the store may be closed.
            audit.entry.event.outcome = AuditOutcome::Done;
        }
        match (is_local, metadata.effect) {
            (false, _) => audit.store().await?,
            (true, OperationEffect::Stops) => audit.try_to_store().await,
            (true, _) => {}
        }
        Ok(Some(audit))
    }

    /// Ends the entry with what the operation has done, or with its error.
    pub(crate) async fn finish(mut self, result: Result<AuditedOutput, ControlError>) {
        let command = self.metadata.command();
        let AuditEvent { by, account, room, detail, outcome, created, error, domain, .. } =
            &mut self.entry.event;
        let failure = match result {
            Ok(output) => {
                if let Some(changes) = output.detail {
                    *detail = Some(truncate_text(changes));
                }
                *created = output.created;
                self.entry.is_partial = output.failure.is_some();
                output.failure
            }
            Err(why) => Some(why),
        };
        match failure {
            None => {
                let invitation = if command == "invite" { &*created } else { &None };
                let made = if command == "invite" { &None } else { &*created };
                tracing::info!(
                    command,
                    by,
                    account,
                    room,
                    domain,
                    detail,
                    invitation,
                    created = made,
                    "the operator ran a command"
                );
                *outcome = AuditOutcome::Done;
            }
            Some(why) => {
                tracing::info!(command, by, account, room, domain, detail, error = %why, "a command of the operator failed");
                *outcome = AuditOutcome::Failed;
                *error = Some(truncate_text(why.to_string()));
            }
        }
        if self.metadata.effect != OperationEffect::Stops || *outcome == AuditOutcome::Failed {
            self.try_to_store().await;
        }
        if self.class != AuditClass::Action && self.entry.event.outcome == AuditOutcome::Done {
            self.context.audited_calls.insert(self.entry.at, &self.entry.event);
        }
    }

    async fn try_to_store(&mut self) {
        // After a timeout, the write is still in flight.
        if let Ok(Err(error)) = timeout(AUDIT_WRITE_TIMEOUT, self.store()).await {
            tracing::warn!(
                operation = self.metadata.name, %error,
                "could not store an entry of the audit log; check the disk or the database"
            );
        }
    }

    async fn store(&mut self) -> OperationResult<()> {
        let value = || serde_json::to_string(&self.entry).map_err(ControlError::unexpected);
        let request = match self.storage {
            AuditStorage::Repeated => return Ok(()),
            AuditStorage::Stored(id) => RegistryRequest::Amend(id, value()?),
            AuditStorage::Pending => {
                let has_classes = self.context.administration.level().allows(FormatChange::AuditClasses);
                let class = if has_classes { self.class } else { AuditClass::Action };
                RegistryRequest::Append {
                    domain: class.index(self.entry.event.domain.as_deref()),
                    value: value()?,
                }
            }
        };
        if let Some(id) = registry::appended_id(&self.context.update_registry(request).await?) {
            self.storage = AuditStorage::Stored(id);
            self.context.on_audit_entry_appended(id);
        }
        Ok(())
    }
}

impl AdminContext {
    /// The domain whose log gets the entry of an operation. `None` for the whole server.
    async fn audit_domain(&self, caller: &Caller, target: &OperationTarget) -> Option<String> {
        if caller.domain.is_some() {
            return caller.domain.clone();
        }
        if let Some(source) = &target.audited_domain
            && let Some(domain) = self.resolve_audited_domain(source).await
        {
            return Some(domain);
        }
        match target.domains.first() {
            Some(named) => self.host_of(named),
            None => target.defaults_to_first_host.then(|| self.first_host()),
        }
    }

    /// `None` if the store does not respond, which the operation itself reports. Also `None` for the rights of a
    /// removed domain, which a later tenant with the same name must not see.
    async fn resolve_audited_domain(&self, source: &AuditedDomain) -> Option<String> {
        let (is_removed, domain) = match source {
            AuditedDomain::Named(domain) => return Some(domain.clone()),
            AuditedDomain::HostOf(domain) => return self.host_of(domain),
            AuditedDomain::OfToken(id) => {
                let token = self.token_with_id(id).await.ok().flatten()?;
                (token.is_for_removed_domain(&self.hosts().domains), token.domain?)
            }
            AuditedDomain::OfRole(account) => {
                let grant = self.stored_grant(account).await.ok().flatten()?;
                (grant.scope.is_for_removed_domain(&self.hosts().domains), grant.scope.domain?)
            }
        };
        (!is_removed).then_some(domain)
    }

    /// Records that a user has deleted their own account in an app. The account is gone already.
    pub(crate) async fn audit_self_removal(self, account: BareJid) {
        let target = OperationTarget::account(&account).detail("in an app".to_owned());
        let metadata = users::RemoveUser::METADATA;
        match PendingAudit::begin(&self, &metadata, &Caller::owner(&account), target).await {
            Ok(Some(audit)) => audit.finish(Ok(AuditedOutput::default())).await,
            Ok(None) => {}
            Err(error) => {
                tracing::warn!(
                    operation = metadata.name, %account, %error,
                    "could not store an entry of the audit log; check the disk or the database"
                );
            }
        }
    }
}

/// Logs an operation for which the caller lacks the rights. It is not stored, since a reader could push the other
/// entries of its domain out of the log that way.
pub(crate) fn log_rejection(metadata: &OperationMetadata, caller: &Caller, error: &ControlError) {
    let command = metadata.command();
    let by = caller.identity.to_string();
    tracing::info!(command, by, %error, "a command was refused");
}
