//! `stentor user reset`: a link with which a person chooses a new password.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entity_core::protocol::accounts::CreateReset;

use crate::cli::plural;
use crate::inputs::AccountJid;
use crate::qr::qr_lines;
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

const DEFAULT_HOURS: u16 = 24;
const HOURS_MAX: u16 = 30 * 24;

/// Create a link to reset a password
///
/// The user opens the link and chooses a new password. The link works once. It becomes invalid when you
/// create another link, or when the password changes. The old password stays valid until the link is used.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ResetPassword {
    /// The account's address
    pub jid: AccountJid,
    /// Hours until the link expires
    #[arg(long, default_value_t = DEFAULT_HOURS, value_parser = clap::value_parser!(u16).range(1..=i64::from(HOURS_MAX)))]
    #[serde(default = "hours")]
    #[schemars(range(min = 1, max = HOURS_MAX))]
    pub hours: u16,
}

fn hours() -> u16 {
    DEFAULT_HOURS
}

/// A link to reset a password.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ResetLink {
    /// The URL of the reset page. Anybody who has it can take over the account.
    pub url: String,
    /// Hours until the link expires.
    pub hours: u16,
}

impl Operation for ResetPassword {
    // The caller could use the link itself. So this needs the same role as a change of the password.
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.reset", AdminRole::Administer, OperationEffect::Changes);
    type Output = ResetLink;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid)
    }

    fn validate(&self) -> OperationResult<()> {
        if !(1..=HOURS_MAX).contains(&self.hours) {
            return Err(ControlError::bad_request(format!(
                "the link must be valid for 1 to {HOURS_MAX} hours"
            )));
        }
        Ok(())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<ResetLink> {
        let Self { jid, hours } = self;
        context.require_served(jid.domain())?;
        context.require_no_provider(jid.domain())?;
        let web = &context.config().web;
        if web.listen.is_empty() {
            let message = "a reset link needs the web pages, but web.listen is empty, so set it and restart \
                     the server";
            return Err(ControlError::not_configured(message)
                .with_hint("`stentor user passwd` sets a password directly"));
        }
        let mut random = [0; 16];
        getrandom::fill(&mut random).map_err(ControlError::unexpected)?;
        let token = data_encoding::HEXLOWER.encode(&random);
        let ends = AdminContext::now() + u64::from(hours) * 3_600_000;
        context.send_request(&jid, CreateReset { token: token.clone(), ends }).await?;
        let local = stentor_upload::percent_encode(jid.local().unwrap_or_default());
        let domain = jid.domain();
        Ok(ResetLink { url: format!("{}/reset/{local}@{domain}/{token}", web.url(domain)), hours })
    }

    fn format_output(&self, link: &ResetLink) -> Vec<String> {
        let mut lines = qr_lines(&link.url);
        lines.push(link.url.clone());
        lines.push(format!("valid for one new password, and for {}", plural(link.hours, "hour")));
        lines
    }
}
