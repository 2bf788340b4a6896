//! `stentor welcome`: the message that each new account of a domain gets.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entities::Rules;

use super::announce::checked;
use crate::inputs::Domain;
use crate::{About, Answer, Caller, Context, Done, Effect, Operation, Role, Target};

/// Show the message that new accounts get
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Show {
    /// The domain [default: the first]
    #[arg(long)]
    pub host: Option<Domain>,
}

/// The welcome message of a domain.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Welcome {
    /// Its text. It is empty if there is none.
    pub text: String,
}

impl Operation for Show {
    const ABOUT: About = About::new("welcome.show", Role::Read, Effect::Reads).level(3);
    type Output = Welcome;

    fn target(&self) -> Target {
        Target::filtered(self.host.as_deref().map(String::as_str))
    }

    async fn run(self, context: &Context, caller: &Caller) -> Answer<Welcome> {
        let host = context.scope(self.host.as_ref(), caller)?.unwrap_or_else(|| context.first_host());
        Ok(Welcome {
            text: context.hosts().domains.rules(&host).map(|it| it.welcome.clone()).unwrap_or_default(),
        })
    }

    fn lines(&self, welcome: &Welcome) -> Vec<String> {
        welcome.text.lines().map(str::to_owned).collect()
    }
}

/// Change the message that new accounts get
///
/// It comes from the domain, and waits for the first login. Guests and imported accounts get none.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Change {
    /// The text. An empty one turns the message off
    #[serde(default)]
    pub text: String,
    /// The domain [default: the first]
    #[arg(long)]
    pub host: Option<Domain>,
}

impl Operation for Change {
    const ABOUT: About = About::new("welcome.change", Role::Administer, Effect::Changes).level(3);
    type Output = Done;

    fn target(&self) -> Target {
        Target::filtered(self.host.as_deref().map(String::as_str))
    }

    async fn run(self, context: &Context, caller: &Caller) -> Answer {
        let host = context.scope(self.host.as_ref(), caller)?.unwrap_or_else(|| context.first_host());
        context.expect_open(&host)?;
        let text = if self.text.trim().is_empty() {
            String::new()
        } else {
            checked("a welcome message", &self.text)?
        };
        let change = |rules: &mut Rules| {
            rules.welcome.clone_from(&text);
            Ok(())
        };
        context.keeper.change_rules(&host, change).await.and(Done::OK)
    }

    fn lines(&self, _: &Done) -> Vec<String> {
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
