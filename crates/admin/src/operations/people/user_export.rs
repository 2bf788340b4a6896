//! `user.export`: one person's data as a document of XEP-0227 with its details, for the API.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::inputs::AccountJid;
use crate::limits::EXPORT_BYTES_MAX;
use crate::operations::data::person_archive::SpooledExport;
use crate::{
    AdminContext, AdminRole, Caller, Operation, OperationEffect, OperationMetadata, OperationResult,
    OperationTarget,
};

/// Export an account's data with its room messages, PubSub items, memberships, roles, reports and list of files, without its credentials and push registrations
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ExportUser {
    /// The account's address
    pub jid: AccountJid,
}

/// The data of an account.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Exported")]
pub struct AccountExport {
    /// The document. A comment at its start says what it does not contain.
    pub xml: String,
    /// Lists of the person's groups, contacts, rooms, nodes, roles, devices, reports and uploaded files.
    #[serde(default)]
    pub details: Value,
    /// The number of stored values that were skipped because they are damaged.
    pub unreadable: usize,
}

impl Operation for ExportUser {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.export", AdminRole::Administer, OperationEffect::Discloses)
            .long_running()
            .part_of("export");
    type Output = AccountExport;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<AccountExport> {
        let mut export = SpooledExport::read(context, caller, &self.jid, EXPORT_BYTES_MAX).await?;
        let details = export.details.take();
        let unreadable = export.unreadable;
        Ok(AccountExport { xml: export.into_document().await?, details, unreadable })
    }

    fn format_output(&self, account_export: &AccountExport) -> Vec<String> {
        account_export.xml.lines().map(str::to_owned).collect()
    }
}
