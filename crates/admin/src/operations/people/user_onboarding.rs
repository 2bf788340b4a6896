//! `stentor user onboard`: creates a person's account with its name and its groups.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_xmpp::{BareJid, prepare_localpart};

use super::{profiles, users};
use crate::cli::{CliError, CliSession};
use crate::groups::check_name;
use crate::inputs::{AccountJid, DomainInput, GroupJid, PasswordInput, accented_username_for, username_for};
use crate::operations::shared::group_membership;
use crate::people_plan::plan_for_account;
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// Create an account for a person, with a name and groups
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct OnboardUser {
    /// The person's name, such as Anna Müller
    pub name: String,
    /// The name to log in with. Without it, Anna Müller gets anna.mueller
    #[arg(long)]
    pub username: Option<String>,
    /// The account's password. Not used if the domain has a login provider
    #[command(flatten)]
    #[serde(default, skip_serializing_if = "PasswordInput::is_missing")]
    pub password: PasswordInput,
    /// Do not prompt for a password, because the domain has a login provider
    #[arg(long, conflicts_with_all = ["password", "password_stdin"])]
    #[serde(skip)]
    pub no_password: bool,
    /// The groups that the account joins
    #[arg(long = "group", value_name = "GROUP")]
    #[serde(default)]
    pub groups: Vec<GroupJid>,
    /// The account's domain [default: that of its groups, otherwise the first domain]
    #[arg(long)]
    pub host: Option<DomainInput>,
}

/// An account that was created.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct NewAccount {
    /// The account's address.
    pub jid: String,
    /// Consequences that the caller may not expect.
    pub warnings: Vec<String>,
}

impl OnboardUser {
    /// The domain that the input names.
    fn domain(&self) -> Option<&str> {
        self.host.as_deref().map(String::as_str).or(self.groups.first().map(|group| group.domain()))
    }

    /// The address of the new account. A derived username is never one that somebody had or was promised.
    async fn address(&self, context: &AdminContext, domain: &str) -> OperationResult<BareJid> {
        if let Some(typed) = &self.username {
            let username = typed.trim().trim_suffix(&format!("@{domain}"));
            return prepare_localpart(username).and_then(|local| BareJid::new(Some(&local), domain)).map_err(|_| {
                ControlError::bad_request(format!(
                    "“{username:.80}” cannot be a username; use letters, digits, dots and hyphens, and no spaces"
                ))
            });
        }
        let username = username_for(&self.name).ok_or_else(|| {
            ControlError::bad_request("the name has no letter or digit; specify a username")
        })?;
        let jid = unused_address(context, &username, domain).await?;
        if let Some(accented) = accented_username_for(&self.name).filter(|accented| *accented != username) {
            unused_address(context, &accented, domain).await?;
        }
        Ok(jid)
    }
}

/// The address for a derived username. Refused if somebody has it, had it or was promised it.
async fn unused_address(context: &AdminContext, username: &str, domain: &str) -> OperationResult<BareJid> {
    let jid = BareJid::new(Some(username), domain).map_err(ControlError::bad_request)?;
    let is_taken = context.permits(&jid).await?.status.exists
        || context.providers.is_reserved(&jid).await?
        || context.administration.is_reserved_by_invitation(&jid).await.map_err(ControlError::unexpected)?;
    // A number is not added here, because a retry would then give one person two accounts.
    if is_taken {
        return Err(ControlError::conflict(format!(
            "the username {username} is taken; if this is another person, specify a username, such as {username}2"
        )));
    }
    Ok(jid)
}

impl Operation for OnboardUser {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.onboard", AdminRole::Administer, OperationEffect::Changes);
    type Output = NewAccount;

    fn target(&self) -> OperationTarget {
        OperationTarget::domain_or_default(self.domain())
    }

    fn validate(&self) -> OperationResult<()> {
        check_name(&self.name)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<NewAccount> {
        let named = self.domain().or(caller.domain.as_deref());
        let domain = named.map_or_else(|| context.first_host(), str::to_owned);
        context.require_served(&domain)?;
        let jid = AccountJid(self.address(context, &domain).await?);
        let groups: Vec<BareJid> = self.groups.into_iter().map(|group| group.0).collect();
        let groups = group_membership::groups_to_join(context, groups, &domain).await?;
        users::AddUser { jid: jid.clone(), password: self.password, no_password: false }
            .run(context, caller)
            .await?;
        let incomplete = |error: ControlError| {
            error.with_context(format!("the account {jid} is created, but check its name and its groups"))
        };
        let name = Some(self.name.trim().to_owned());
        profiles::ChangeProfile { jid: jid.clone(), name, picture: None }
            .run(context, caller)
            .await
            .map_err(incomplete)?;
        let plan = plan_for_account(context, &jid, &groups, &[]).await.map_err(incomplete)?;
        let mut warnings = plan.size_warnings();
        plan.apply(context).await.map_err(incomplete)?;
        group_membership::wait_for_groups(context, &jid, &groups, &[]).await.map_err(incomplete)?;
        warnings.extend(users::spelling_warning(&jid));
        Ok(NewAccount { jid: jid.to_string(), warnings })
    }

    fn created_name(account: &NewAccount) -> Option<String> {
        Some(account.jid.clone())
    }

    fn format_output(&self, account: &NewAccount) -> Vec<String> {
        let mut lines = vec![format!("the account {} is created", account.jid)];
        lines.extend(account.warnings.iter().cloned());
        lines
    }

    fn run_cli(mut self, cli_session: &mut CliSession) -> Result<(), CliError> {
        if !self.no_password {
            cli_session.read_password(&mut self.password, &self.name)?;
        }
        cli_session.call_and_print(&self).map(drop)
    }
}
