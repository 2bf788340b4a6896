//! `user.export`: one person's data as a document of XEP-0227, for the API and for pages.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;
use stentor_import::{ImportSpool, write_export};
use stentor_transfer::{
    ExportCursor, ExportPage, NOT_EXPORTED, TransferCredentials, TransferOwner, TransferRecord,
};
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;

use super::transfer;
use crate::inputs::AccountJid;
use crate::limits::{CONCURRENT_EXPORTS_MAX, EXPORT_BYTES_MAX};
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

static EXPORT_PERMITS: Semaphore = Semaphore::const_new(CONCURRENT_EXPORTS_MAX);

/// Export an account's data as XEP-0227, without its credentials, push registrations and uploaded files
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Export {
    /// The account's address
    pub jid: AccountJid,
}

/// The data of an account.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Exported")]
pub struct AccountExport {
    /// The document. A comment at its start says what it does not contain.
    pub xml: String,
    /// The number of stored values that were skipped because they are damaged.
    pub unreadable: usize,
}

impl Operation for Export {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.export", AdminRole::Administer, OperationEffect::Discloses)
            .long_running()
            .part_of("export");
    type Output = AccountExport;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<AccountExport> {
        let busy = |_| ControlError::too_many_requests("too many exports are in progress; try again later");
        let _permit = EXPORT_PERMITS.try_acquire().map_err(busy)?;
        let owner = TransferOwner::Account(self.jid.to_string());
        let domain = self.jid.domain().to_owned();
        let mut spool = run_blocking(ImportSpool::new).await?;
        let mut next = Some(ExportCursor::default());
        let mut bytes = 0;
        let mut unreadable = 0;
        while let Some(cursor) = next {
            let request = transfer::Export { json: json!((&owner, cursor)).to_string(), begins: None };
            let page = request.run(context, caller).await?;
            bytes += page.to_string().len();
            if bytes > EXPORT_BYTES_MAX {
                return Err(ControlError::refused(format!(
                    "the account has more than {} MiB of data; `stentor export` on the server has \
                         no size limit",
                    EXPORT_BYTES_MAX >> 20
                )));
            }
            let page: ExportPage = serde_json::from_value(page).map_err(ControlError::unexpected)?;
            next = page.next;
            unreadable += page.unreadable.len();
            let owner = owner.clone();
            spool = run_blocking(move || {
                for (position, piece) in page.pieces.into_iter().filter(|(_, piece)| !is_secret(piece)) {
                    spool.add(&owner, position, piece)?;
                }
                Ok(spool)
            })
            .await?;
        }
        let mut xml = Vec::new();
        let xml = run_blocking(move || {
            // The document names only the owners of records, and the account may have no other. This one has no keys.
            spool.add(&owner, 0, TransferRecord::Credentials(TransferCredentials::default()))?;
            write_export(&spool, &domain, &mut xml, "the export".as_ref()).map(|()| xml)
        });
        let mut xml = String::from_utf8(xml.await?).map_err(ControlError::unexpected)?;
        let after_declaration = xml.find('\n').map_or(xml.len(), |end| end + 1);
        xml.insert_str(after_declaration, &omissions_comment(unreadable));
        Ok(AccountExport { xml, unreadable })
    }

    fn format_output(&self, account_export: &AccountExport) -> Vec<String> {
        account_export.xml.lines().map(str::to_owned).collect()
    }
}

/// An XML comment that says what the document lacks. Somebody who downloads it from a page gets no other report.
fn omissions_comment(unreadable: usize) -> String {
    let mut comment = format!(
        "<!-- This export does not contain the password, push registrations, uploaded files, {NOT_EXPORTED}."
    );
    if unreadable > 0 {
        comment += &format!(" Stored values that are left out because they are damaged: {unreadable}.");
    }
    comment + " -->\n"
}

/// True for records that an export omits. Credentials would let the reader guess the password, and a push
/// registration would let the reader wake the phone.
fn is_secret(record: &TransferRecord) -> bool {
    matches!(record, TransferRecord::Credentials(_) | TransferRecord::Push { .. })
}

/// Runs `work` on a blocking thread, because the spool is a file.
async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, stentor_import::MigrationError> + Send + 'static,
) -> OperationResult<T> {
    spawn_blocking(work).await.map_err(ControlError::unexpected)?.map_err(ControlError::unexpected)
}
