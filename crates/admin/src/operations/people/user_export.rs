//! `user.export`: one person's data as a document of XEP-0227, for the API and for pages.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_import::{ImportSpool, write_personal_export};
use stentor_transfer::{NOT_EXPORTED, TransferOwner, TransferRecord};
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;

use crate::inputs::AccountJid;
use crate::limits::{CONCURRENT_EXPORTS_MAX, EXPORT_BYTES_MAX};
use crate::operations::data::person_export::{self, PersonExport};
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

static EXPORT_PERMITS: Semaphore = Semaphore::const_new(CONCURRENT_EXPORTS_MAX);

/// Export an account's data with its room messages and PubSub items as XEP-0227, without its credentials, push registrations and uploaded files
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
        let busy = |_| ControlError::too_many_requests("too many exports are in progress; try again later");
        let _permit = EXPORT_PERMITS.try_acquire().map_err(busy)?;
        let mut size = ExportSize::default();
        let mut spool = run_blocking(ImportSpool::new).await?;
        let mut unreadable = 0;
        let mut export = PersonExport::new(&self.jid);
        while let Some(request) = export.next_request() {
            let output = request.run(context, caller).await?;
            size.add(output.to_string().len())?;
            let (owner, mut page) = export.advance(output)?;
            unreadable += page.unreadable.len();
            page.pieces.retain(|(_, piece)| !is_secret(piece));
            spool = add_records(spool, owner, page.pieces).await?;
        }
        let scope = person_export::scope(context, caller)?;
        let predecessor = context.administration.removed_until(self.jid.0.clone()).await;
        let owner = TransferOwner::Account(self.jid.to_string());
        let mut xml = Vec::new();
        let xml = run_blocking(move || {
            write_personal_export(&spool, &owner, &mut xml, "the export".as_ref()).map(|()| xml)
        });
        let mut xml = String::from_utf8(xml.await?).map_err(ControlError::unexpected)?;
        let after_declaration = xml.find('\n').map_or(xml.len(), |end| end + 1);
        xml.insert_str(
            after_declaration,
            &omissions_comment(unreadable, scope.is_some(), predecessor.is_some()),
        );
        Ok(AccountExport { xml, unreadable })
    }

    fn format_output(&self, account_export: &AccountExport) -> Vec<String> {
        account_export.xml.lines().map(str::to_owned).collect()
    }
}

/// The bytes that an export has read.
#[derive(Default)]
struct ExportSize(usize);

impl ExportSize {
    /// Counts more bytes, and fails beyond the limit.
    fn add(&mut self, bytes: usize) -> OperationResult<()> {
        self.0 += bytes;
        if self.0 <= EXPORT_BYTES_MAX {
            return Ok(());
        }
        Err(ControlError::refused(format!(
            "the account has more than {} MiB of data; `stentor export` on the server has no size limit",
            EXPORT_BYTES_MAX >> 20
        )))
    }
}

async fn add_records(
    spool: ImportSpool,
    owner: TransferOwner,
    records: Vec<(u64, TransferRecord)>,
) -> OperationResult<ImportSpool> {
    run_blocking(move || {
        for (position, record) in records {
            spool.add(&owner, position, record)?;
        }
        Ok(spool)
    })
    .await
}

/// An XML comment that says what the document lacks. Somebody who downloads it from a page gets no other report.
fn omissions_comment(unreadable: usize, is_one_domain: bool, has_predecessor: bool) -> String {
    let mut comment = format!(
        "<!-- This export does not contain the password, devices, push registrations, uploaded files, memberships of \
         groups, rooms and PubSub nodes, entries of the audit log, {NOT_EXPORTED}. Of the messages in rooms and the \
         items in PubSub services, it lacks those on other servers, and those that were imported without their author."
    );
    if is_one_domain {
        comment += " It also lacks those in the rooms and nodes of this server's other domains.";
    }
    if has_predecessor {
        comment += " It also lacks those from before this account, whose name an earlier account had.";
    }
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
