//! `stentor console`: a link that logs in to the console once.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::cli::plural;
use crate::inputs::DomainInput;
use crate::limits::LOGIN_TTL;
use crate::{
    AdminContext, AdminRole, ApiToken, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

const DEFAULT_MINUTES: u16 = 60;
const MINUTES_MAX: u16 = 24 * 60;

/// Print a single-use login link for the admin console
///
/// The login lasts for 12 hours. To close it earlier, revoke its token, which is named "console".
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateConsoleLink {
    /// The role of the login
    #[arg(long, value_enum, default_value_t = AdminRole::Administer)]
    #[serde(default = "administrator")]
    pub role: AdminRole,
    /// Limit the login to this domain, with its rooms and nodes [default: the whole server]
    #[arg(long)]
    pub domain: Option<DomainInput>,
    /// Minutes until the link expires
    #[arg(long, default_value_t = DEFAULT_MINUTES, value_parser = clap::value_parser!(u16).range(1..=i64::from(MINUTES_MAX)))]
    #[serde(default = "minutes")]
    pub minutes: u16,
}

fn administrator() -> AdminRole {
    AdminRole::Administer
}

fn minutes() -> u16 {
    DEFAULT_MINUTES
}

/// A link to the console.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ConsoleLink {
    /// The link.
    pub url: String,
    /// Minutes until the link expires.
    pub minutes: u16,
    /// The id of the login's token, which identifies the login in the audit log.
    pub id: String,
}

impl Operation for CreateConsoleLink {
    // Only the socket may create a link. Otherwise a caller could keep its rights after its token has ended.
    const METADATA: OperationMetadata =
        OperationMetadata::new("console", AdminRole::Administer, OperationEffect::Changes).local_only();
    type Output = ConsoleLink;

    fn target(&self) -> OperationTarget {
        let domain = self.domain.as_deref().map(String::as_str);
        OperationTarget::filtered(domain).detail(self.role.describe_with_domain(domain))
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<ConsoleLink> {
        let site = site(context)?;
        let minutes = self.minutes.clamp(1, MINUTES_MAX);
        let domain = self.domain.map(|domain| domain.0);
        if let Some(domain) = &domain {
            context.require_served(domain)?;
        }
        // Nobody learns the token's own secret, so the link is of no use for the API.
        let (mut token, _) =
            ApiToken::new("console".to_owned(), self.role, domain, &context.hosts().domains)?;
        let milliseconds = u64::from(minutes) * 60_000;
        token.expires = Some(token.created + milliseconds + LOGIN_TTL.as_millis() as u64);
        context.store_token(&token).await?;
        let secret = context.store_login_link(&token.id, milliseconds).await?;
        Ok(ConsoleLink { url: format!("{site}/console/login/{secret}"), minutes, id: token.id })
    }

    fn created_name(link: &ConsoleLink) -> Option<String> {
        Some(link.id.clone())
    }

    fn format_output(&self, link: &ConsoleLink) -> Vec<String> {
        vec![link.url.clone(), format!("valid for one login, and for {}", plural(link.minutes, "minute"))]
    }
}

/// The address by which browsers reach the port for administration.
fn site(context: &AdminContext) -> OperationResult<String> {
    let admin = &context.config().admin;
    match (admin.listen.first(), &admin.public_url) {
        (None, _) => Err(ControlError::not_configured(
            "the console is off: set listen = [\"127.0.0.1:5281\"] under [admin], and restart the \
                 server. For Docker, see docs/container.md",
        )),
        _ if !admin.console => Err(ControlError::not_configured(
            "the console is off: admin.console is false. Set it to true, and restart the server",
        )),
        (_, Some(url)) => Ok(url.clone()),
        (Some(address), None) if address.ip().is_loopback() => Ok(format!("http://{address}")),
        // The port shows the certificates of the hosts.
        (Some(address), None) => Ok(format!("https://{}:{}", context.first_host(), address.port())),
    }
}
