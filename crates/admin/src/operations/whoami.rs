//! `stentor whoami`: a backend checks its token.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{About, Answer, Caller, Context, Effect, Operation, Role, Target};

/// Show who you are to the server, and your rights
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Whoami {}

/// The caller.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Rights {
    /// Its name in the audit log.
    pub name: String,
    /// What it may do.
    pub role: Role,
    /// The domain to which it is limited.
    pub domain: Option<String>,
}

impl Operation for Whoami {
    const ABOUT: About = About::new("whoami", Role::Read, Effect::Reads);
    type Output = Rights;

    fn target(&self) -> Target {
        Target::filtered(None)
    }

    async fn run(self, _: &Context, caller: &Caller) -> Answer<Rights> {
        Ok(Rights { name: caller.identity.to_string(), role: caller.role, domain: caller.domain.clone() })
    }

    fn lines(&self, rights: &Rights) -> Vec<String> {
        vec![format!("{}: {}", rights.name, rights.role.within(rights.domain.as_deref()))]
    }
}
