//! `stentor user reset`: a link with which a person chooses a new password.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::Key;
use stentor_xml::ElementBuilder;
use stentor_xmpp::{IqType, ns};

use crate::inputs::Account;
use crate::qr::qr_lines;
use crate::{About, Answer, Caller, Context, ControlError, Effect, Operation, Role, Target};

const HOURS: u16 = 24;
const HOURS_MAX: u16 = 30 * 24;

/// Create a link to reset a password
///
/// With it, the person chooses a new one. The link works once. It ends when you create another one, or when the
/// password changes. The old password stays valid until the link is used.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Reset {
    /// The account's address
    pub jid: Account,
    /// Hours until the link expires
    #[arg(long, default_value_t = HOURS, value_parser = clap::value_parser!(u16).range(1..=i64::from(HOURS_MAX)))]
    #[serde(default = "hours")]
    #[schemars(range(min = 1, max = HOURS_MAX))]
    pub hours: u16,
}

fn hours() -> u16 {
    HOURS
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
    const ABOUT: About = About::new("user.reset", Role::Administer, Effect::Changes);
    type Output = ResetLink;

    fn target(&self) -> Target {
        Target::account(&self.jid)
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<ResetLink> {
        let Self { jid, hours } = self;
        if !(1..=HOURS_MAX).contains(&hours) {
            return Err(ControlError::bad_request(format!("the link is valid for 1 to {HOURS_MAX} hours")));
        }
        context.expect_served(jid.domain())?;
        context.expect_no_provider(jid.domain())?;
        let web = &context.config().web;
        if web.listen.is_empty() {
            let message =
                "the link needs a web page, but web.listen is empty; `stentor user passwd` sets a password";
            return Err(ControlError::not_configured(message));
        }
        let mut random = [0; 16];
        getrandom::fill(&mut random).map_err(ControlError::fault)?;
        let token = data_encoding::HEXLOWER.encode(&random);
        let ends = (Context::now() + u64::from(hours) * 3_600_000).to_string();
        let make =
            ElementBuilder::new("make", ns::STENTOR_RESET).attr("token", &token).attr("ends", &ends).build();
        context.request(Key::User(jid.0.clone()), IqType::Set, &make).await?;
        let (local, domain) = (stentor_upload::escaped(jid.local().unwrap_or_default()), jid.domain());
        Ok(ResetLink { url: format!("{}/reset/{local}@{domain}/{token}", web.url(domain)), hours })
    }

    fn lines(&self, link: &ResetLink) -> Vec<String> {
        let mut lines = qr_lines(&link.url);
        lines.push(link.url.clone());
        lines.push(format!("valid for one new password, and for {} hours", link.hours));
        lines
    }
}
