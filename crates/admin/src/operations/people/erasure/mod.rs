//! Removes what a person has left outside their account, for `user.remove`.
//!
//! Nothing records the progress of an erasure. Each step finds its work in the store, and erases last what it finds the
//! work by. So a repetition completes an interrupted erasure, also that by a [clean-up](super::cleanups).

mod accounts;
pub(super) mod invitations;
mod nodes;
mod rooms;

use stentor_engine::{EntityCommand, EntityKey};
use stentor_entity_core::account_model::DisableCause;
use stentor_entity_core::admin_tasks::AdminCommand;
use stentor_entity_core::admin_tasks::erasure::{ErasureCommand, ErasureResult};
use stentor_entity_core::admin_tasks::purge::WithholdResult;
use stentor_entity_core::delivery::entry::LogEntry;
use stentor_entity_core::protocol::accounts::{DisableAccount, RecordErasure, RemoveFormerUser};
use stentor_http::{BucketError, UploadAdminError};
use stentor_jobs::cleanups::{CleanupTask, PendingCleanup};
use stentor_xmpp::BareJid;
use tokio::time::sleep;

use super::cleanups::can_defer_search;
use super::relayed_messages;
use crate::cli::plural;
use crate::limits::{WALK_ATTEMPTS_MAX, WALK_RETRY_DELAY};
use crate::log_pages::LogPages;
use crate::operations::messages::files;
use crate::operations::moderation::reports::{self, ReportEntry};
use crate::operations::shared::authored_messages::rooms_of;
use crate::operations::shared::imported_people::is_former_user;
use crate::operations::shared::mutes;
use crate::{AdminContext, Caller, ControlError, OperationResult};

/// Disables the account, so that it writes nothing more, and retracts its messages in all rooms that the caller may
/// change.
///
/// # Errors
/// A room has not responded. The account still exists then, so the deletion can be repeated.
pub(super) async fn remove_room_messages(
    context: &AdminContext,
    caller: &Caller,
    account: &BareJid,
) -> OperationResult<()> {
    let scope = context.scope(None, caller)?;
    context.send_command(account, EntityCommand::Describe).await?;
    context.send_request(account, DisableAccount { reason: None, cause: Some(DisableCause::Left) }).await?;
    wait_for_outbox(context, account).await?;
    let rooms = rooms_of(context, caller, scope.as_deref(), account).await?;
    rooms::retract_messages(context, &rooms, account).await
}

/// Removes a name without an account if it is that of a former user of an old server, so that it can be erased like any
/// removed account.
pub(super) async fn remove_former_user(
    context: &AdminContext,
    caller: &Caller,
    name: &BareJid,
) -> OperationResult<()> {
    if is_former_user(context, context.scope(None, caller)?.as_deref(), name).await? {
        context.send_request(name, RemoveFormerUser {}).await?;
    }
    Ok(())
}

/// Checks that this member can [erase](erase_everywhere) an account, before the account is removed.
pub(super) fn check_erasable(context: &AdminContext, account: &BareJid) -> OperationResult<()> {
    context.require_served(account.domain())?;
    // Without this setting, the member that records the removal deletes the files.
    if context.hosts().get(account.domain()).is_some_and(|host| host.uploads.keep_after_deletion) {
        files::uploaded_files(context)?;
    }
    Ok(())
}

/// Erases a removed account from all that the caller may change. Returns the warnings.
pub(super) async fn erase_everywhere(
    context: &AdminContext,
    caller: &Caller,
    person: &BareJid,
) -> OperationResult<Vec<String>> {
    let scope = context.scope(None, caller)?;
    let scope = scope.as_deref();
    let name = person.local().unwrap_or_default().to_owned();
    context.send_request(&person.to_domain(), RecordErasure { name }).await?;
    let mut warnings = Vec::new();
    if can_defer_search(context, scope).await? {
        let cleanup = PendingCleanup::new(scope, CleanupTask::Erasure { person: person.to_string() });
        context.add_cleanup(&cleanup).await?;
        warnings.push(format!(
            "the clean-up {} erases the person from rooms, nodes and other accounts in the background",
            cleanup.id
        ));
    } else {
        erase_traces(context, caller, scope, person).await?;
    }
    mutes::erase_person(context, scope, person).await?;
    warnings.extend(erase_files(context, person).await?.as_ref().map(kept_versions_warning));
    // This comes last, because only the attempt that dismisses a report can name it.
    warnings.extend(ended_reports_warning(&reports::dismiss_involving(context, person, scope).await?));
    Ok(warnings)
}

/// Searches the rooms, nodes and accounts of a host, or of all hosts, and erases the person there.
pub(super) async fn erase_traces(
    context: &AdminContext,
    caller: &Caller,
    scope: Option<&str>,
    person: &BareJid,
) -> OperationResult<()> {
    let rooms = rooms_of(context, caller, scope, person).await?;
    // The person's nicknames are known only until the rooms are erased, so the accounts come first.
    let identities = relayed_messages::identities(context, &rooms, person).await?;
    rooms::retract_messages(context, &rooms, person).await?;
    // The nodes' last notifications reach the accounts before these are searched.
    nodes::erase_from_all(context, caller, scope, person).await?;
    accounts::erase_from_all(context, caller, scope, person, &identities).await?;
    rooms::erase_from(context, &rooms, person).await
}

fn kept_versions_warning(refusal: &BucketError) -> String {
    format!(
        "the bucket still has old versions of the person's files, file names and address, because {refusal}. Allow \
         the access key to list and delete versions, and erase the account again"
    )
}

fn ended_reports_warning(ended: &[ReportEntry]) -> Option<String> {
    let described: Vec<String> = ended.iter().map(ReportEntry::describe).collect();
    (!ended.is_empty()).then(|| {
        format!("the erasure has ended {}: {}", plural(ended.len(), "open report"), described.join("; "))
    })
}

/// Returns the bucket's refusal if it keeps old versions.
async fn erase_files(context: &AdminContext, person: &BareJid) -> OperationResult<Option<BucketError>> {
    let Some(files) = &context.files else { return Ok(None) };
    match files.erase_account(person.to_string()).await {
        Err(UploadAdminError::Disabled) => Ok(None),
        erased => Ok(erased?),
    }
}

/// Has an account, a room or a node erase all batches of what it has of the person.
async fn erase_at(context: &AdminContext, owner: &EntityKey, person: &BareJid) -> OperationResult<()> {
    let mut before = None;
    loop {
        let command = AdminCommand::Erase(ErasureCommand { person: person.to_string(), before });
        before = context.run_task::<ErasureResult>(owner, command).await?.and_then(|result| result.next);
        if before.is_none() {
            return Ok(());
        }
    }
}

/// Waits until the last messages of an account have reached their recipients on this server, and will not be
/// retransmitted. The account may be removed.
pub(super) async fn wait_for_outbox(context: &AdminContext, account: &BareJid) -> OperationResult<()> {
    let key = EntityKey::User(account.clone());
    for _ in 0..WALK_ATTEMPTS_MAX {
        let outbox: Option<WithholdResult> =
            context.run_task(&key, AdminCommand::Withhold { since: 0, is_dry: true }).await?;
        let is_in_flight = match outbox {
            Some(outbox) => outbox.in_flight > 0,
            None => has_local_messages(context, &key).await?,
        };
        if !is_in_flight {
            return Ok(());
        }
        sleep(WALK_RETRY_DELAY).await;
    }
    Err(ControlError::internal(
        "the account can no longer log in, but some of its messages are still in transit; delete it again in a moment",
    ))
}

/// True if a removed account still has messages for recipients on this server. Its log has nothing but its outbox.
async fn has_local_messages(context: &AdminContext, account: &EntityKey) -> OperationResult<bool> {
    context.send_command(account.jid(), EntityCommand::Flush).await?;
    let hosts = context.hosts();
    let is_local = |entry: LogEntry| {
        !matches!(entry.stanza.to().and_then(|to| hosts.entity_of(to)), Some(EntityKey::Domain(_)))
    };
    let mut pages = LogPages::new(context, account, None);
    while let Some(rows) = pages.next_page().await? {
        if rows.iter().any(|row| LogEntry::from_row(row).is_ok_and(is_local)) {
            return Ok(true);
        }
    }
    Ok(false)
}
