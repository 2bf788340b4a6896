//! `stentor welcome`: the message that each new account of a domain gets.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entity_core::HostRules;

use super::announce::validate_text;
use crate::inputs::DomainInput;
use crate::{
    AdminContext, AdminRole, Caller, Done, Operation, OperationEffect, OperationMetadata, OperationResult,
    OperationTarget,
};

/// Show the message that new accounts get
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ShowWelcomeMessage {
    /// The domain [default: the first domain]
    #[arg(long)]
    pub host: Option<DomainInput>,
}

/// The welcome message of a domain.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Welcome")]
pub struct WelcomeMessage {
    /// The message text. Empty if there is no welcome message.
    pub text: String,
}

impl Operation for ShowWelcomeMessage {
    const METADATA: OperationMetadata =
        OperationMetadata::new("welcome.show", AdminRole::Read, OperationEffect::Reads);
    type Output = WelcomeMessage;

    fn target(&self) -> OperationTarget {
        OperationTarget::filtered(self.host.as_deref().map(String::as_str))
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<WelcomeMessage> {
        let host = context.scope(self.host.as_ref(), caller)?.unwrap_or_else(|| context.first_host());
        Ok(WelcomeMessage {
            text: context.hosts().domains.rules(&host).map(|rules| rules.welcome.clone()).unwrap_or_default(),
        })
    }

    fn format_output(&self, welcome: &WelcomeMessage) -> Vec<String> {
        welcome.text.lines().map(str::to_owned).collect()
    }
}

/// Change the message that new accounts get
///
/// The message is sent from the domain, and delivered at the first login. Guests and imported accounts do not
/// get it.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChangeWelcomeMessage {
    /// The text. An empty text turns the welcome message off
    #[serde(default)]
    pub text: String,
    /// The domain [default: the first domain]
    #[arg(long)]
    pub host: Option<DomainInput>,
}

impl Operation for ChangeWelcomeMessage {
    const METADATA: OperationMetadata =
        OperationMetadata::new("welcome.change", AdminRole::Administer, OperationEffect::Changes);
    type Output = Done;

    fn target(&self) -> OperationTarget {
        OperationTarget::domain_or_default(self.host.as_deref().map(String::as_str))
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult {
        let host = context.scope(self.host.as_ref(), caller)?.unwrap_or_else(|| context.first_host());
        context.require_open(&host)?;
        let text = if self.text.trim().is_empty() {
            String::new()
        } else {
            validate_text("a welcome message", &self.text)?
        };
        let change = |rules: &mut HostRules| {
            rules.welcome.clone_from(&text);
            Ok(())
        };
        context.catalog_sync.change_rules(&host, change).await.and(Done::OK)
    }

    fn format_output(&self, _: &Done) -> Vec<String> {
        vec![
            if self.text.trim().is_empty() {
                "new accounts get no message"
            } else {
                "new accounts get the message"
            }
            .to_owned(),
        ]
    }
}
