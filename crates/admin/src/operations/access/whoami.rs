//! `stentor whoami`: a backend checks its token.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    AdminContext, AdminRole, Caller, Operation, OperationEffect, OperationMetadata, OperationResult,
    OperationTarget,
};

/// Show your identity on the server, and your rights
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ShowCaller {}

/// The caller.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Rights")]
pub struct CallerRights {
    /// The caller's name in the audit log.
    pub name: String,
    /// The caller's role.
    pub role: AdminRole,
    /// The domain to which the caller is limited.
    pub domain: Option<String>,
}

impl Operation for ShowCaller {
    const METADATA: OperationMetadata =
        OperationMetadata::new("whoami", AdminRole::Read, OperationEffect::Reads);
    type Output = CallerRights;

    fn target(&self) -> OperationTarget {
        OperationTarget::filtered(None)
    }

    async fn run(self, _: &AdminContext, caller: &Caller) -> OperationResult<CallerRights> {
        Ok(CallerRights {
            name: caller.identity.to_string(),
            role: caller.role,
            domain: caller.domain.clone(),
        })
    }

    fn format_output(&self, rights: &CallerRights) -> Vec<String> {
        vec![format!("{}: {}", rights.name, rights.role.describe_with_domain(rights.domain.as_deref()))]
    }
}
