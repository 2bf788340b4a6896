//! `stentor user reset`: a link with which a person chooses a new password.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entities::protocol::accounts::CreateReset;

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
/// With it, the person chooses a new one. The link works once. It ends when you create another one, or when the
/// password changes. The old password stays valid until the link is used.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Reset {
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
    /// Its web page. Whoever has this address can take over the account.
    pub url: String,
    /// Hours for which it is valid.
    pub hours: u16,
}

impl Operation for Reset {
    // The caller could use the link itself. So this needs the same role as a change of the password.
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.reset", AdminRole::Administer, OperationEffect::Changes);
    type Output = ResetLink;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid)
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<ResetLink> {
        let Self { jid, hours } = self;
        if !(1..=HOURS_MAX).contains(&hours) {
            return Err(ControlError::bad_request(format!("the link is valid for 1 to {HOURS_MAX} hours")));
        }
        context.require_served(jid.domain())?;
        context.require_no_provider(jid.domain())?;
        let web = &context.config().web;
        if web.listen.is_empty() {
            let message =
                "the link needs a web page, but web.listen is empty; `stentor user passwd` sets a password";
            return Err(ControlError::not_configured(message));
        }
        let mut random = [0; 16];
        getrandom::fill(&mut random).map_err(ControlError::internal)?;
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
        lines.push(format!("valid for one new password, and for {} hours", link.hours));
        lines
    }
}
