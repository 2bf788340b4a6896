//! `stentor user`: creates, changes and removes accounts.

use std::time::Instant;
use stentor_entity_core::account_model::status::{SelfRemovalError, check_self_removal};
use stentor_entity_core::protocol::accounts;

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{CommandReply, EntityCommand, EntityKey};
use stentor_runtime::PasswordOrigin;
use stentor_runtime::limits::COMMAND_TIMEOUT;
use stentor_xmpp::BareJid;

use super::erasure::{self, invitations};
use crate::cli::{CliError, CliSession};
use crate::inputs::{AccountJid, DisableCause, PasswordInput, cause_parser};
use crate::last_administrator::AffectedAccounts;
use crate::operations::shared::{invited_people, room_owners};
use crate::requests::check_reply;
use crate::{
    AdminContext, AdminRole, Caller, CallerIdentity, ControlError, ControlErrorKind, Done, Operation,
    OperationEffect, OperationMetadata, OperationResult, OperationTarget,
};

/// Create an account
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AddUser {
    /// The account's address, such as juliet@example.org
    pub jid: AccountJid,
    /// The account's password. Not used if the domain has a login provider
    #[command(flatten)]
    #[serde(default, skip_serializing_if = "PasswordInput::is_missing")]
    pub password: PasswordInput,
    /// Do not prompt for a password, because the domain has a login provider
    #[arg(long, conflicts_with_all = ["password", "password_stdin"])]
    #[serde(skip)]
    pub no_password: bool,
}

impl Operation for AddUser {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.add", AdminRole::Administer, OperationEffect::Changes);
    type Output = Done;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid)
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult {
        let Self { jid, password, .. } = self;
        context.require_served(jid.domain())?;
        context.require_open(jid.domain())?;
        // An address may follow RFC 6122, but the name of an account must follow RFC 7622.
        if let Some(Err(why)) = jid.local().map(stentor_xmpp::prepare_localpart) {
            return Err(ControlError::refused(format!("{jid}: {why}")));
        }
        if context.pending_deletion(&jid).await?.is_some() {
            return Err(ControlError::conflict(format!(
                "{jid} belongs to a deleted account that can still be restored; restore or erase that account, or \
                 choose another username"
            )));
        }
        if context.is_being_erased(&jid).await? {
            return Err(ControlError::conflict(format!(
                "the earlier account {jid} is still being erased; try again when its clean-up has ended"
            ))
            .with_hint("`stentor user cleanups` lists it until then"));
        }
        if password.is_missing() {
            let message = format!(
                "the password is missing: specify one, because {} has no login provider",
                jid.domain()
            );
            context.providers.for_domain(jid.domain()).ok_or_else(|| ControlError::bad_request(message))?;
            return context.providers.create(&jid).await.and(Done::OK);
        }
        context.require_no_provider(jid.domain())?;
        context.send_command(&jid, EntityCommand::CreateAccount(keys(context, password).await?)).await?;
        Done::OK
    }

    fn format_output(&self, _: &Done) -> Vec<String> {
        vec!["the account is created".to_owned()]
    }

    fn run_cli(mut self, cli_session: &mut CliSession) -> Result<(), CliError> {
        // Only warn, because the operator may still want such a name.
        if let Some(text) = spelling_warning(&self.jid) {
            cli_session.output.print_warning(&text, None);
        }
        if !self.no_password {
            cli_session.read_password(&mut self.password, &self.jid)?;
        }
        cli_session.call_and_print(&self).map(drop)
    }
}

/// The warning for a name that RFC 6122 and RFC 7622 normalise differently.
pub(super) fn spelling_warning(jid: &BareJid) -> Option<String> {
    let other = stentor_xmpp::legacy_localpart(jid.local()?)?;
    Some(format!(
        "many other servers normalise this name to {other}, so their users cannot reach {jid}; apps that \
         do the same cannot log in to it"
    ))
}

/// Change an account's password, and close its sessions
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SetPassword {
    /// The account's address
    pub jid: AccountJid,
    /// The new password
    #[command(flatten)]
    pub password: PasswordInput,
}

impl Operation for SetPassword {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.passwd", AdminRole::Administer, OperationEffect::Changes);
    type Output = Done;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid)
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult {
        context.require_no_provider(self.jid.domain())?;
        context
            .send_command(&self.jid, EntityCommand::SetCredentials(keys(context, self.password).await?, None))
            .await?;
        Done::OK
    }

    fn format_output(&self, _: &Done) -> Vec<String> {
        vec!["the password is changed".to_owned()]
    }

    fn run_cli(mut self, cli_session: &mut CliSession) -> Result<(), CliError> {
        cli_session.read_password(&mut self.password, &self.jid)?;
        cli_session.call_and_print(&self).map(drop)
    }
}

/// The credentials for a password.
pub(crate) async fn keys(context: &AdminContext, password: PasswordInput) -> OperationResult<bytes::Bytes> {
    let message = "the password is empty or contains characters that are not allowed (RFC 8265); choose another \
         password";
    let password = password.into_text();
    context
        .administration
        .check_password_length(&password, PasswordOrigin::Operator)
        .map_err(ControlError::refused)?;
    context.administration.derive_keys(password).await.ok_or_else(|| ControlError::refused(message))
}

/// Disable an account: close its sessions, and refuse further logins
///
/// The account's data is kept. Incoming messages are stored as offline messages until you enable the account
/// again.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DisableUser {
    /// The account's address
    pub jid: AccountJid,
    /// Why: the person has left, is suspended or is banned. Each cause is lifted by itself [default: suspended]
    #[arg(long, value_parser = cause_parser())]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<DisableCause>,
    /// A reason to show in the account's clients
    #[arg(long)]
    pub reason: Option<String>,
    /// Proceed even if the account is the last administrator of the server
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
}

impl Operation for DisableUser {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.disable", AdminRole::Moderate, OperationEffect::Changes);
    type Output = Done;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult {
        let _guard = context
            .protect_last_administrator(caller, AffectedAccounts::Account(&self.jid), self.force)
            .await?;
        let cause = self.cause.unwrap_or(DisableCause::Suspended);
        let request = accounts::DisableAccount { reason: self.reason, cause: Some(cause) };
        context.send_request(&self.jid, request).await?;
        Done::OK
    }

    fn format_output(&self, _: &Done) -> Vec<String> {
        vec!["the account is disabled".to_owned()]
    }
}

/// Delete an account with its own chats and contacts, and close its sessions
///
/// Its messages stay in rooms and in other people's chats, unless you erase those too.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RemoveUser {
    /// The account's address
    pub jid: AccountJid,
    /// Proceed even if the account is the last administrator of the server
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
    /// Also remove the messages that the account has written in this server's rooms
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub room_messages: bool,
    /// Also erase the person from rooms, other people's chats and contacts, PubSub nodes, reports and files. This can be
    /// repeated, and works for an account that is already deleted, also on an old server, and for somebody who is only invited
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub everywhere: bool,
}

impl RemoveUser {
    // The words for its options in the audit log, from which a deletion is repeated after a restore.
    pub(crate) const EVERYWHERE_DETAIL: &str = "everywhere";
    pub(crate) const ROOM_MESSAGES_DETAIL: &str = "room messages";

    /// The removal of an account, which leaves what others have of it.
    pub fn account(jid: AccountJid) -> Self {
        Self { jid, force: false, room_messages: false, everywhere: false }
    }

    /// Removes the account, and returns the warnings about its rooms.
    ///
    /// With a long archive, the removal can outlast the request timeout. In that case, this requests the state of the
    /// account, which responds after the removal. It does not retry the removal, because another person may have
    /// taken the name.
    async fn remove_account(&self, context: &AdminContext, caller: &Caller) -> OperationResult {
        let jid = &self.jid;
        let _guard = context
            .protect_last_administrator(caller, AffectedAccounts::Account(&self.jid), self.force)
            .await?;
        if self.room_messages && !self.everywhere {
            erasure::remove_room_messages(context, caller, jid).await?;
        }
        let warnings = room_owners::warnings(context, caller, std::slice::from_ref(jid)).await;
        let done = Ok(Done { done: true, warnings });
        let key = EntityKey::User(self.jid.0.clone());
        let mut command = EntityCommand::RemoveAccount;
        let mut is_in_flight = false;
        loop {
            let begun = Instant::now();
            match context.administration.request(key.clone(), command).await {
                None if begun.elapsed() >= COMMAND_TIMEOUT => is_in_flight = true,
                Some(CommandReply::NotFound) if is_in_flight => return done,
                Some(CommandReply::Account { .. }) => {
                    return Err(ControlError::conflict(format!(
                        "the account {jid} still exists: it was not removed, or somebody has \
                             created it again. Check the account before you retry"
                    )));
                }
                reply => return check_reply(&key, reply).and(done),
            }
            command = EntityCommand::Describe;
        }
    }
}

impl Operation for RemoveUser {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.remove", AdminRole::Administer, OperationEffect::Destroys)
            .long_running();
    type Output = Done;

    fn target(&self) -> OperationTarget {
        let detail = match (self.everywhere, self.room_messages) {
            (true, _) => Some(Self::EVERYWHERE_DETAIL.to_owned()),
            (false, true) => Some(Self::ROOM_MESSAGES_DETAIL.to_owned()),
            (false, false) => None,
        };
        OperationTarget::account(&self.jid).detail(detail)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult {
        let jid = &self.jid;
        if matches!(caller.identity, CallerIdentity::Owner(_))
            && let Some(refusal) = context.self_removal_refusal(jid).await?
        {
            return Err(ControlError::forbidden(refusal));
        }
        if !self.everywhere {
            return invited_people::explain_missing(context, jid, self.remove_account(context, caller).await)
                .await;
        }
        erasure::check_erasable(context, jid)?;
        let created = context.creation_time(jid).await?;
        let removal = match self.remove_account(context, caller).await {
            Err(error) if error.kind != ControlErrorKind::NotFound => return Err(error),
            removal => removal,
        };
        if removal.is_err() {
            erasure::remove_former_user(context, caller, jid).await?;
        }
        // The removal sends errors and notices that name the person. One of them makes the host record it.
        erasure::wait_for_outbox(context, jid).await?;
        let was_removed = stentor_xmpp::is_guest(jid)
            || context.administration.removed_until(jid.0.clone()).await.is_some();
        let mut done = match removal {
            Ok(done) => done,
            Err(error) => {
                let warnings = Vec::from_iter(invitations::erase(context, jid).await?);
                if !was_removed && warnings.is_empty() {
                    return Err(error);
                }
                Done { done: true, warnings }
            }
        };
        context.revocations.record_erasure(jid, created);
        if created.is_none() && !was_removed {
            return Ok(done);
        }
        let erased = erasure::erase_everywhere(context, caller, jid).await;
        done.warnings.extend(erased.map_err(|error| {
            error.with_context("the account is removed, but not yet erased everywhere, so repeat the erasure")
        })?);
        Ok(done)
    }

    fn format_output(&self, done: &Done) -> Vec<String> {
        let mut lines = vec!["the account is removed".to_owned()];
        lines.extend(done.warnings.iter().cloned());
        lines
    }
}

impl AdminContext {
    /// The reason why the owner of an account may not delete it. `None` if the owner may.
    ///
    /// # Errors
    /// The store has not responded.
    pub async fn self_removal_refusal(&self, jid: &BareJid) -> OperationResult<Option<SelfRemovalError>> {
        let has_role = self.role_grant(jid).await?.is_some();
        let users_may_delete = self.hosts().get(jid.domain()).is_some_and(|host| host.users_delete_account);
        Ok(check_self_removal(users_may_delete, has_role).err())
    }
}

/// Put two accounts on each other's contact lists, so that each sees when the other is online
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BefriendUsers {
    /// The address of one account
    pub jid: AccountJid,
    /// The address of the other account
    pub contact: AccountJid,
}

impl Operation for BefriendUsers {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.befriend", AdminRole::Administer, OperationEffect::Changes);
    type Output = Done;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid)
            .with_domain(self.contact.domain())
            .with_subjects([&self.contact.0])
            .detail(self.contact.to_string())
    }

    /// Checks that both accounts exist before it changes either roster.
    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult {
        let jid = self.jid.0;
        let contact = self.contact.0;
        if jid == contact {
            return Err(ControlError::refused(
                "an account cannot be its own contact; specify two different addresses",
            ));
        }
        for account in [&jid, &contact] {
            context.send_command(account, EntityCommand::Describe).await?;
        }
        for (one, other) in [(&jid, &contact), (&contact, &jid)] {
            context.send_command(one, context.administration.add_contact_command(other).await).await?;
        }
        Done::OK
    }

    fn format_output(&self, _: &Done) -> Vec<String> {
        vec!["they are now on each other's contact lists".to_owned()]
    }
}
