//! `stentor admin`: accounts that have a role.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::EntityCommand;

use super::tokens::limit;
use crate::cli::{CliError, CliSession, table};
use crate::inputs::{AccountJid, DomainInput};
use crate::last_administrator::AffectedAccounts;
use crate::limits::CONTROL_PAGE_ENTRIES_MAX;
use crate::target::AuditedDomain;
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Done, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget, ResultPage, administrators,
};

/// Give an account a role, or change its role
///
/// The account can then log in to the console, and use the role in its chat app.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct GrantRole {
    /// The account's address
    pub jid: AccountJid,
    /// The role to grant
    #[arg(long, value_enum)]
    pub role: AdminRole,
    /// Limit the role to this domain, including its rooms and nodes [default: the whole server]
    #[arg(long)]
    pub domain: Option<DomainInput>,
    /// Proceed even if the account is the last administrator of the server
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
}

impl Operation for GrantRole {
    const METADATA: OperationMetadata =
        OperationMetadata::new("admin.grant", AdminRole::Administer, OperationEffect::Changes);
    type Output = Done;

    fn target(&self) -> OperationTarget {
        let domain = self.domain.as_deref().map(String::as_str);
        // The first domain gets the audit entry. It names the role's domain, which another tenant must not see.
        OperationTarget::domain(domain.unwrap_or_else(|| self.jid.domain()))
            .with_domain(self.jid.domain())
            .with_subject(&self.jid)
            .detail(self.role.describe_with_domain(domain))
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult {
        let domain = limit(context, caller, self.domain)?;
        // Without the expiry, the holder of a token could keep its rights after the token has expired.
        let mut grant =
            administrators::RoleGrant::new(self.role, domain, caller.expires, &context.hosts().domains);
        if stentor_xmpp::is_guest(&self.jid) {
            return Err(ControlError::refused("a guest cannot have a role; choose a registered account"));
        }
        context.send_command(&self.jid, EntityCommand::Describe).await?;
        if let Some(current) = context.matching_grant(&self.jid, &grant).await? {
            // Granting the same role again can extend it, but never shortens it.
            if current.lasts_as_long_as(&grant) {
                return Done::OK;
            }
            // A login names its role by this time, so an extended role keeps it.
            grant.scope.since = current.scope.since;
        }
        let is_allowed = self.force || grant.is_unlimited();
        let _guard = context
            .protect_last_administrator(caller, AffectedAccounts::Account(&self.jid), is_allowed)
            .await?;
        context.set_grant(&self.jid, Some(grant)).await.and(Done::OK)
    }

    fn format_output(&self, _: &Done) -> Vec<String> {
        vec!["the account has the role".to_owned()]
    }
}

/// List the accounts that have a role
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListAdministrators {
    /// The last address of the previous page
    #[arg(skip)]
    pub after: Option<AccountJid>,
}

/// An account that has a role.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct AdministratorEntry {
    /// The account's address.
    pub jid: String,
    /// The account's role.
    pub role: AdminRole,
    /// The domain to which the role is limited.
    pub domain: Option<String>,
    /// When the role was granted (RFC 3339).
    pub since: String,
    /// When the role expires or expired. Set only if it was granted with an expiring token.
    #[serde(default)]
    pub expires: Option<String>,
    /// True if the account needs a second factor (2FA) to log in to the console.
    #[serde(default)]
    pub has_second_factor: bool,
    /// True if the account is disabled, so that it cannot use its role.
    #[serde(default)]
    pub is_disabled: bool,
}

impl Operation for ListAdministrators {
    const METADATA: OperationMetadata =
        OperationMetadata::new("admin.list", AdminRole::Administer, OperationEffect::Reads);
    type Output = ResultPage<AdministratorEntry>;

    fn target(&self) -> OperationTarget {
        OperationTarget::filtered(None)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<Self::Output> {
        let mut after = self.after.map(|after| after.0);
        let mut entries = Vec::new();
        loop {
            let listed = context
                .administrators(caller.domain.as_deref(), after.as_ref(), CONTROL_PAGE_ENTRIES_MAX)
                .await?;
            for jid in &listed {
                let Some(grant) = context.stored_grant(jid).await? else { continue };
                let domains = caller.domain.as_ref().zip(grant.scope.domain.as_ref());
                let is_for_other_domain = domains.is_some_and(|(own, granted)| own != granted);
                if is_for_other_domain || grant.scope.is_for_removed_domain(&context.hosts().domains) {
                    continue;
                }
                let since = AdminContext::timestamp(grant.scope.since);
                entries.push(AdministratorEntry {
                    jid: jid.to_string(),
                    role: grant.role,
                    domain: grant.scope.domain,
                    since,
                    expires: grant.scope.expires.map(AdminContext::timestamp),
                    has_second_factor: context.second_factor_since(jid).await?.is_some(),
                    is_disabled: context.disabled_record(jid).await?.is_some(),
                });
            }
            let has_more = listed.len() == CONTROL_PAGE_ENTRIES_MAX;
            // The next page begins after an entry, so a page with only removed accounts cannot be returned.
            if !has_more || !entries.is_empty() {
                return Ok(ResultPage::new(entries, has_more));
            }
            after = listed.last().cloned();
        }
    }

    fn format_output(&self, page: &Self::Output) -> Vec<String> {
        let row = |entry: &AdministratorEntry| {
            vec![
                entry.jid.clone(),
                entry.role.describe_with_domain(entry.domain.as_deref()),
                entry.since.clone(),
                entry.expires.clone().unwrap_or_else(|| "never".to_owned()),
                if entry.has_second_factor { "yes" } else { "no" }.to_owned(),
                if entry.is_disabled { "disabled" } else { "enabled" }.to_owned(),
            ]
        };
        table(
            &["ACCOUNT", "ROLE", "SINCE", "EXPIRES", "SECOND FACTOR", "STATE"],
            &page.entries.iter().map(row).collect::<Vec<_>>(),
        )
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        cli_session.print_all_pages(self, |list, last| list.after = last.jid.parse().ok())
    }
}

/// Revoke an account's role
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RevokeRole {
    /// The account's address
    pub jid: AccountJid,
    /// Proceed even if the account is the last administrator of the server
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
}

impl Operation for RevokeRole {
    const METADATA: OperationMetadata =
        OperationMetadata::new("admin.revoke", AdminRole::Administer, OperationEffect::Changes);
    type Output = Done;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid).with_audited_domain(AuditedDomain::OfRole(self.jid.0.clone()))
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult {
        let _guard = context
            .protect_last_administrator(caller, AffectedAccounts::Account(&self.jid), self.force)
            .await?;
        context.set_grant(&self.jid, None).await.and(Done::OK)
    }

    fn format_output(&self, _: &Done) -> Vec<String> {
        vec!["the account has no role".to_owned()]
    }
}

/// Remove an account's second factor for the console, for example after a lost phone
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ResetSecondFactor {
    /// The account's address
    pub jid: AccountJid,
}

impl Operation for ResetSecondFactor {
    const METADATA: OperationMetadata =
        OperationMetadata::new("admin.reset", AdminRole::Administer, OperationEffect::Changes).local_only();
    type Output = Done;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid)
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult {
        context.remove_second_factor(&self.jid).await.and(Done::OK)
    }

    fn format_output(&self, _: &Done) -> Vec<String> {
        vec!["the second factor is removed".to_owned()]
    }
}
