//! `stentor clock confirm`: lets expiry continue after a leap of the clock.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    AdminContext, AdminRole, Caller, Done, Operation, OperationEffect, OperationMetadata, OperationResult,
    OperationTarget,
};

/// Confirm that the server's clock is right, and erase all that has expired by it
///
/// After the clock has leapt forward, old files, messages and deleted accounts are kept until you confirm the time.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ConfirmClock {}

impl Operation for ConfirmClock {
    const METADATA: OperationMetadata =
        OperationMetadata::new("clock.confirm", AdminRole::Administer, OperationEffect::Destroys).global();
    type Output = Done;

    fn target(&self) -> OperationTarget {
        OperationTarget::server()
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult {
        context.confirm_clock().await.and(Done::OK)
    }

    fn format_output(&self, _: &Done) -> Vec<String> {
        vec!["the time is confirmed".to_owned()]
    }
}
