//! Erases somebody who is only invited.

use stentor_entity_core::protocol::invitations::RevokeInvitations;
use stentor_xmpp::BareJid;

use crate::operations::shared::invited_people::invitations_for;
use crate::{AdminContext, OperationResult};

/// Deletes the invitations for an address without an account. Returns the warning that says so, if there were any.
pub(in crate::operations) async fn erase(
    context: &AdminContext,
    jid: &BareJid,
) -> OperationResult<Option<String>> {
    if invitations_for(context, jid).await?.is_empty() {
        return Ok(None);
    }
    let revoke = RevokeInvitations { contact: jid.to_string(), name: jid.local().map(Into::into) };
    context.send_request(&jid.to_domain(), revoke).await?;
    let warning =
        format!("{jid} had no account; the invitation is deleted, with the person's name and groups");
    Ok(Some(warning))
}
