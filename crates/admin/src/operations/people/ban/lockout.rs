//! The part of a ban that concerns a local account itself: its access, its outbox, its invitations and its files.

use std::time::Duration;

use stentor_engine::{EntityCommand, EntityKey};
use stentor_entity_core::admin_tasks::AdminCommand;
use stentor_entity_core::admin_tasks::purge::{PurgeCommand, PurgeResult, WithholdResult};
use stentor_xmpp::BareJid;
use tokio::time::sleep;

use super::{BanOptions, RemovedData};
use crate::inputs::{AccountJid, DisableCause};
use crate::last_administrator::AffectedAccounts;
use crate::limits::{WALK_ATTEMPTS_MAX, WALK_RETRY_DELAY};
use crate::operations::messages::files;
use crate::operations::people::{invitation_list, users};
use crate::walk::record_failure;
use crate::{AdminContext, Caller, ControlError, ControlErrorKind, Operation, OperationResult};

/// Checks that a name has an account, or has had one.
pub(super) async fn require_account(context: &AdminContext, jid: &BareJid) -> OperationResult<()> {
    match context.send_command(jid, EntityCommand::Describe).await {
        Err(error) if error.kind != ControlErrorKind::NotFound => Err(error),
        Err(_) if stentor_xmpp::is_guest(jid) => Ok(()),
        Err(_) if context.administration.removed_until(jid.clone()).await.is_some() => Ok(()),
        described => described.map(drop),
    }
}

/// Disables an account of this server, and removes what it has itself. The account may have been removed before.
pub(super) async fn lock_out(
    context: &AdminContext,
    caller: &Caller,
    jid: &BareJid,
    options: &BanOptions<'_>,
    force: bool,
) -> OperationResult<RemovedData> {
    let account = AccountJid(jid.clone());
    let is_dry_run = options.is_dry_run;
    // Disabling checks this too, but a dry run does not get there, and invitations are revoked before it.
    drop(context.protect_last_administrator(caller, AffectedAccounts::Account(&account), force).await?);
    // Disabling removes them too, but does not count them.
    let invitations = invitation_list::revoke_all(context, &account, is_dry_run).await?;
    let mut removed = RemovedData { invitations, ..RemovedData::default() };
    if !is_dry_run && context.creation_time(jid).await?.is_some() {
        let reason = options.reason.map(str::to_owned);
        users::DisableUser { jid: account.clone(), cause: Some(DisableCause::Banned), reason, force }
            .run(context, caller)
            .await?;
    }
    drain_outbox(context, jid, options, &mut removed).await?;
    if !is_dry_run {
        removed.invitations += invitation_list::revoke_all(context, &account, false).await?;
    }
    // An unavailable S3 server must not prevent the removal of its messages.
    match files::delete_since(context, jid, Duration::from_millis(options.since()), is_dry_run).await {
        Ok((count, bytes)) => {
            removed.files = count;
            removed.file_bytes = bytes;
        }
        Err(error) => record_failure(&mut removed.failed, &EntityKey::User(jid.clone()), &error)?,
    }
    Ok(removed)
}

/// Drops the account's messages for other servers, and waits until the others have reached their recipients.
async fn drain_outbox(
    context: &AdminContext,
    jid: &BareJid,
    options: &BanOptions<'_>,
    removed: &mut RemovedData,
) -> OperationResult<()> {
    let key = EntityKey::User(jid.clone());
    let (since, is_dry) = (options.since(), options.is_dry_run);
    for _ in 0..WALK_ATTEMPTS_MAX {
        let result: WithholdResult =
            context.run_task(&key, AdminCommand::Withhold { since, is_dry }).await?.unwrap_or_default();
        removed.unsent += result.dropped;
        if is_dry {
            return Ok(());
        }
        for domain in result.domains.iter().filter_map(|domain| BareJid::parse(domain).ok()) {
            let command =
                PurgeCommand { sender: jid.to_string(), since, before: None, retractions: 0, is_dry };
            context.run_task::<PurgeResult>(&EntityKey::Domain(domain), AdminCommand::Purge(command)).await?;
        }
        if result.in_flight == 0 {
            return Ok(());
        }
        sleep(WALK_RETRY_DELAY).await;
    }
    let error = ControlError::internal(
        "some of the address's messages are still in transit; run the command again in a moment",
    );
    record_failure(&mut removed.failed, &key, &error)
}
