//! `stentor token`: the tokens of the HTTP API.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::cli::{CliError, CliSession, table};
use crate::inputs::DomainInput;
use crate::limits::{CONTROL_PAGE_ENTRIES_MAX, TOKEN_DAYS_MAX, TOKEN_NAME_CHARS_MAX};
use crate::target::AuditedDomain;
use crate::{
    AdminContext, AdminRole, ApiToken, Caller, ControlError, Done, Operation, OperationEffect,
    OperationMetadata, OperationResult, OperationTarget, ResultPage,
};

/// Create a token for the HTTP API. It is shown only once
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateToken {
    /// A name that identifies the token, such as billing
    #[schemars(length(min = 1, max = TOKEN_NAME_CHARS_MAX))]
    pub name: String,
    /// The token's role
    #[arg(long, value_enum, default_value_t = AdminRole::Read)]
    #[serde(default = "reader")]
    pub role: AdminRole,
    /// Limit the token to this domain, including its rooms and nodes [default: the whole server]
    #[arg(long)]
    pub domain: Option<DomainInput>,
    /// Days until the token expires [default: valid until revoked]
    #[arg(long)]
    #[schemars(range(min = 1, max = TOKEN_DAYS_MAX))]
    pub days: Option<u16>,
    /// Has no effect: all tokens get the same results
    #[arg(long, hide = true)]
    #[serde(default, skip_serializing)]
    #[schemars(extend("deprecated" = true))]
    pub written_for: Option<String>,
}

fn reader() -> AdminRole {
    AdminRole::Read
}

/// A new token.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Created")]
pub struct CreatedToken {
    /// The token's id, which is not secret.
    pub id: String,
    /// The secret, for the header `Authorization: Bearer`.
    pub token: String,
    /// When the token expires (RFC 3339). It never outlives the token that created it.
    pub expires: Option<String>,
}

impl Operation for CreateToken {
    const METADATA: OperationMetadata =
        OperationMetadata::new("token.create", AdminRole::Administer, OperationEffect::Changes);
    type Output = CreatedToken;

    fn target(&self) -> OperationTarget {
        let domain = self.domain.as_deref().map(String::as_str);
        OperationTarget::filtered(domain).detail(format!(
            "{}: {}",
            self.name,
            self.role.describe_with_domain(domain)
        ))
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<CreatedToken> {
        if !(1..=TOKEN_NAME_CHARS_MAX).contains(&self.name.chars().count())
            || self.name.contains(char::is_control)
        {
            let message =
                format!("a token's name must be one line of 1 to {TOKEN_NAME_CHARS_MAX} characters");
            return Err(ControlError::bad_request(message));
        }
        if self.days.is_some_and(|days| !(1..=TOKEN_DAYS_MAX).contains(&days)) {
            return Err(ControlError::bad_request(format!(
                "a token must expire after 1 to {TOKEN_DAYS_MAX} days"
            )));
        }
        let domain = limit(context, caller, self.domain)?;
        let (mut token, text) = ApiToken::new(self.name, self.role, domain, &context.hosts().domains)?;
        let wanted = self.days.map(|days| token.created + u64::from(days) * 24 * 3_600_000);
        token.expires = wanted.into_iter().chain(caller.expires).min();
        context.store_token(&token).await?;
        Ok(CreatedToken { id: token.id, token: text, expires: token.expires.map(AdminContext::timestamp) })
    }

    fn created_name(created: &CreatedToken) -> Option<String> {
        Some(created.id.clone())
    }

    /// Prints only the token, so that a script can capture it.
    fn format_output(&self, created: &CreatedToken) -> Vec<String> {
        vec![created.token.clone()]
    }
}

/// Returns the domain to which new rights are limited. A caller cannot grant more rights than it has.
pub(super) fn limit(
    context: &AdminContext,
    caller: &Caller,
    named: Option<DomainInput>,
) -> OperationResult<Option<String>> {
    let domain = named.map(|domain| domain.0).or_else(|| caller.domain.clone());
    if let Some(domain) = &domain {
        context.require_served(domain)?;
    }
    Ok(domain)
}

/// List the tokens
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListTokens {
    /// The last id of the previous page
    #[arg(skip)]
    pub after: Option<String>,
}

/// A token in a list.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct TokenEntry {
    /// The token's id.
    pub id: String,
    /// The token's name.
    pub name: String,
    /// The release that a token from 0.5.0 has declared. It has no effect.
    #[schemars(extend("deprecated" = true))]
    pub written_for: Option<String>,
    /// The token's role.
    pub role: AdminRole,
    /// The domain to which the token is limited.
    pub domain: Option<String>,
    /// When the token was created (RFC 3339).
    pub created: String,
    /// When the token expires or expired.
    pub expires: Option<String>,
}

impl Operation for ListTokens {
    const METADATA: OperationMetadata =
        OperationMetadata::new("token.list", AdminRole::Administer, OperationEffect::Reads);
    type Output = ResultPage<TokenEntry>;

    fn target(&self) -> OperationTarget {
        OperationTarget::filtered(None)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<Self::Output> {
        let domain = caller.domain.as_deref();
        let mut after = self.after.unwrap_or_default();
        if after.len() > 64 || !after.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return Err(ControlError::bad_request("after must be the id of a token"));
        }
        let mut tokens = Vec::new();
        let mut has_more = true;
        // The next page starts after the last entry returned, so skip pages that only have tokens of removed domains.
        while has_more && tokens.is_empty() {
            let page = context.list_tokens(domain, &after, CONTROL_PAGE_ENTRIES_MAX).await?;
            has_more = page.len() == CONTROL_PAGE_ENTRIES_MAX;
            for token in page {
                after.clone_from(&token.id);
                if !token.is_for_removed_domain(&context.hosts().domains) {
                    tokens.push(token);
                }
            }
        }
        let entries = tokens.into_iter().map(|token| TokenEntry {
            id: token.id,
            name: token.name,
            written_for: token.written_for,
            role: token.role,
            domain: token.domain,
            created: AdminContext::timestamp(token.created),
            expires: token.expires.map(AdminContext::timestamp),
        });
        Ok(ResultPage::new(entries.collect(), has_more))
    }

    fn format_output(&self, page: &Self::Output) -> Vec<String> {
        let row = |token: &TokenEntry| {
            let expires = token.expires.clone().unwrap_or_else(|| "never".to_owned());
            let role = token.role.describe_with_domain(token.domain.as_deref());
            vec![token.id.clone(), token.name.clone(), role, token.created.clone(), expires]
        };
        table(
            &["ID", "NAME", "ROLE", "CREATED", "EXPIRES"],
            &page.entries.iter().map(row).collect::<Vec<_>>(),
        )
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        cli_session.print_all_pages(self, |list, last| list.after = Some(last.id.clone()))
    }
}

/// Delete a token. All cluster members refuse it from then on
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RevokeToken {
    /// The token's id, which `stentor token list` shows
    pub id: String,
}

impl RevokeToken {
    /// Returns the token's id. The input may be the whole token, whose secret part must reach neither the audit log
    /// nor an error.
    fn id(&self) -> String {
        self.id
            .trim_start_matches(ApiToken::PREFIX)
            .chars()
            .take_while(|character| *character != '_')
            .take(16)
            .collect()
    }
}

impl Operation for RevokeToken {
    const METADATA: OperationMetadata =
        OperationMetadata::new("token.revoke", AdminRole::Administer, OperationEffect::Destroys);
    type Output = Done;

    fn target(&self) -> OperationTarget {
        OperationTarget::filtered(None)
            .with_audited_domain(AuditedDomain::OfToken(self.id()))
            .detail(self.id())
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult {
        let found = context.token_with_id(&self.id()).await?;
        match found.filter(|token| caller.has_rights(token.role, token.domain.as_deref())) {
            Some(token) if context.revoke_token(&token).await? => Done::OK,
            _ => Err(ControlError::not_found(format!("there is no token {}", self.id()))
                .with_hint("`stentor token list` shows the ids")),
        }
    }

    fn format_output(&self, _: &Done) -> Vec<String> {
        vec!["the token is revoked".to_owned()]
    }
}
