//! Removes what an account has written in rooms, before the account is deleted.

use futures_util::future::try_join_all;
use stentor_engine::{EntityCommand, EntityKey};
use stentor_entity_core::admin_tasks::AdminCommand;
use stentor_entity_core::admin_tasks::purge::WithholdResult;
use stentor_entity_core::protocol::accounts::DisableAccount;
use stentor_xmpp::BareJid;
use tokio::time::sleep;

use super::ban::purge_messages;
use crate::limits::{WALK_ATTEMPTS_MAX, WALK_RETRY_DELAY};
use crate::walk::{EntityWalk, WalkTarget};
use crate::{AdminContext, Caller, ControlError, OperationResult};

/// Disables the account, so that it writes nothing more, and removes its messages from all rooms that the caller may
/// change. The account does not know the rooms that it has left, so each room is probed, as for a ban.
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
    context.send_request(account, DisableAccount { reason: None }).await?;
    wait_for_outbox(context, account).await?;
    let mut walk = EntityWalk::new(context, WalkTarget::Rooms, scope.as_deref());
    let mut searched = 0;
    while let Some(page) = walk.next_page().await? {
        try_join_all(page.iter().map(|room| purge_messages(context, room, account, 0, false))).await?;
        searched += page.len();
        caller.report_progress(format!("searched {searched} rooms"));
    }
    Ok(())
}

/// Waits until the account's last messages have reached their recipients on this server.
async fn wait_for_outbox(context: &AdminContext, account: &BareJid) -> OperationResult<()> {
    let key = EntityKey::User(account.clone());
    for _ in 0..WALK_ATTEMPTS_MAX {
        let outbox: Option<WithholdResult> =
            context.run_task(&key, AdminCommand::Withhold { since: 0, is_dry: true }).await?;
        if outbox.is_none_or(|outbox| outbox.in_flight == 0) {
            return Ok(());
        }
        sleep(WALK_RETRY_DELAY).await;
    }
    Err(ControlError::internal(
        "the account is disabled, but some of its messages are still in transit; delete it again in a moment",
    ))
}
