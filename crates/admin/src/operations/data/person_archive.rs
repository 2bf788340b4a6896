//! A person's export as the server writes it: as a document for `user.export`, and as a ZIP archive for the pages.

use std::io::{self, BufWriter, Write};

use bytes::Bytes;
use data_encoding::BASE64;
use futures_util::{Stream, stream};
use serde_json::Value;
use stentor_http::UploadAdmin;
use stentor_import::{ImportSpool, MigrationError, write_personal_export};
use stentor_transfer::{FileRequest, FileResponse, TransferOwner, TransferRecord};
use stentor_xmpp::BareJid;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::spawn_blocking;
use zip::write::{SimpleFileOptions, StreamWriter};
use zip::{CompressionMethod, DateTime, ZIP64_BYTES_THR, ZipWriter};

use super::person_details::ExportedFile;
use super::person_export::{self, DETAILS_FILE, DOCUMENT_FILE, NOT_IN_PERSON_EXPORT, PersonExport};
use crate::audit::{AuditedOutput, PendingAudit};
use crate::limits::{CONCURRENT_EXPORTS_MAX, DOWNLOAD_CHUNK_BYTES};
use crate::operations::people::user_export::ExportUser;
use crate::{AdminContext, Caller, ControlError, Operation, OperationResult};

static EXPORT_PERMITS: Semaphore = Semaphore::const_new(CONCURRENT_EXPORTS_MAX);

/// All of a person's export but the content of the files. The records are in a temporary file.
pub(crate) struct SpooledExport {
    account: TransferOwner,
    spool: ImportSpool,
    comment: String,
    files: Vec<ExportedFile>,
    pub details: Value,
    /// The number of stored values that were skipped because they are damaged.
    pub unreadable: usize,
}

impl SpooledExport {
    /// Reads the export. Fails if it has more than `bytes_max` bytes.
    pub(crate) async fn read(
        context: &AdminContext,
        caller: &Caller,
        person: &BareJid,
        bytes_max: usize,
    ) -> OperationResult<Self> {
        let busy = |_| ControlError::too_many_requests("too many exports are in progress; try again later");
        let _permit = EXPORT_PERMITS.try_acquire().map_err(busy)?;
        let mut spool = run_blocking(ImportSpool::new).await?;
        let mut bytes = 0;
        let mut unreadable = 0;
        let mut export = PersonExport::new(person);
        while let Some(request) = export.next_request() {
            let output = request.run(context, caller).await?;
            bytes += output.to_string().len();
            if bytes > bytes_max {
                return Err(ControlError::refused(format!(
                    "the account has more than {} MiB of data; the console's download and `stentor export` have no \
                     size limit",
                    bytes_max >> 20
                )));
            }
            let (owner, mut page) = export.advance(output)?;
            unreadable += page.unreadable.len();
            page.pieces.retain(|(_, piece)| !is_secret(piece));
            spool = add_records(spool, owner, page.pieces).await?;
        }
        let is_one_domain = person_export::scope(context, caller)?.is_some();
        let has_predecessor = context.administration.removed_until(person.clone()).await.is_some();
        Ok(Self {
            account: TransferOwner::Account(person.to_string()),
            spool,
            comment: omissions_comment(unreadable, is_one_domain, has_predecessor),
            files: export.files(),
            details: export.details(),
            unreadable,
        })
    }

    /// The document of XEP-0227. It does not refer to files, so it can be imported alone.
    pub(crate) async fn into_document(self) -> OperationResult<String> {
        let mut xml = Vec::new();
        let xml = run_blocking(move || self.write_document(&mut xml).map(|()| xml)).await?;
        String::from_utf8(xml).map_err(ControlError::unexpected)
    }

    fn write_document(&self, out: &mut dyn Write) -> Result<(), MigrationError> {
        write_personal_export(&self.spool, &self.account, Some(&self.comment), out, DOCUMENT_FILE.as_ref())
    }
}

impl AdminContext {
    /// A person's export with the uploaded files, as a ZIP archive of the folder that `stentor export` writes. It needs
    /// the rights of `user.export`, and is in the audit log under that name. If the stream fails, it ends with an error.
    ///
    /// # Errors
    /// The errors of `user.export`.
    pub async fn export_archive(
        &self,
        caller: &Caller,
        operation: ExportUser,
    ) -> OperationResult<impl Stream<Item = io::Result<Bytes>> + use<>> {
        let metadata = &ExportUser::METADATA;
        caller.require_role(metadata)?;
        self.authorize(metadata, caller, &operation.target()).await?;
        let permit = self.quotas.admit_download(caller)?;
        let context = self.clone();
        let caller = caller.clone();
        // The audit entry gets its outcome also if the browser disconnects.
        let reading = tokio::spawn(async move {
            let audit = PendingAudit::begin(&context, metadata, &caller, operation.target()).await?;
            let export = SpooledExport::read(&context, &caller, &operation.jid, usize::MAX).await;
            if let Some(audit) = audit {
                let outcome = export.as_ref().map(|_| AuditedOutput::default()).map_err(Clone::clone);
                audit.finish(outcome).await;
            }
            export
        });
        let export = reading.await.map_err(ControlError::unexpected)??;
        let (sender, mut receiver) = mpsc::channel(1);
        let uploads = self.files.clone();
        let runtime = Handle::current();
        spawn_blocking(move || {
            let _permit = permit;
            let out = BufWriter::with_capacity(DOWNLOAD_CHUNK_BYTES, DownloadWriter(sender.clone()));
            ArchiveWriter { zip: ZipWriter::new_stream(out), sender, uploads, runtime }.write(&export);
        });
        Ok(stream::poll_fn(move |context| receiver.poll_recv(context)))
    }
}

type DownloadSender = mpsc::Sender<io::Result<Bytes>>;

/// Passes bytes to a response, as fast as the browser reads them.
struct DownloadWriter(DownloadSender);

impl Write for DownloadWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        // A cancelled download is no error here, because the ZIP library would print it past the log.
        let _ = self.0.blocking_send(Ok(Bytes::copy_from_slice(bytes)));
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Writes an archive on a blocking thread.
struct ArchiveWriter {
    zip: ZipWriter<StreamWriter<BufWriter<DownloadWriter>>>,
    sender: DownloadSender,
    uploads: Option<UploadAdmin>,
    runtime: Handle,
}

impl ArchiveWriter {
    /// Dropping the writer completes the archive. An error is sent before that, so the browser never gets its end.
    fn write(mut self, export: &SpooledExport) {
        if let Err(error) = self.write_entries(export)
            && !self.sender.is_closed()
        {
            tracing::warn!(%error, "the download of an export has failed; try it again");
            let _ = self.sender.blocking_send(Err(error));
        }
    }

    fn write_entries(&mut self, export: &SpooledExport) -> io::Result<()> {
        let options = entry_options(&AdminContext::timestamp(AdminContext::now()));
        self.zip.start_file(DETAILS_FILE, options)?;
        self.zip.write_all(&serde_json::to_vec_pretty(&export.details)?)?;
        for file in &export.files {
            if self.write_file(file)? {
                let record = TransferRecord::File {
                    slot: file.id.clone(),
                    path: file.path.clone(),
                    name: file.name.clone(),
                };
                export.spool.add(&export.account, 0, record).map_err(io::Error::other)?;
            }
        }
        // It comes last, because an import fails if the document names a file that is missing.
        self.zip.start_file(DOCUMENT_FILE, options)?;
        export.write_document(&mut self.zip).map_err(io::Error::other)
    }

    /// Adds an uploaded file. False if it has expired since it was listed.
    fn write_file(&mut self, file: &ExportedFile) -> io::Result<bool> {
        let Some(mut part) = self.read_part(file, 0)? else { return Ok(false) };
        // Most uploads are compressed or encrypted already.
        let options = entry_options(&file.time).compression_method(CompressionMethod::Stored);
        self.zip.start_file(&file.path, options.large_file(file.bytes >= ZIP64_BYTES_THR))?;
        let mut offset = 0;
        while !part.is_empty() {
            self.zip.write_all(&part)?;
            offset += part.len() as u64;
            part = self.read_part(file, offset)?.ok_or(io::ErrorKind::NotFound)?;
        }
        Ok(true)
    }

    /// A part of a file, which is empty behind its end. `None` if the file does not exist.
    fn read_part(&self, file: &ExportedFile, offset: u64) -> io::Result<Option<Vec<u8>>> {
        if self.sender.is_closed() {
            return Err(io::ErrorKind::BrokenPipe.into());
        }
        let Some(uploads) = &self.uploads else { return Ok(None) };
        let request = uploads.transfer(FileRequest::Read { slot: file.id.clone(), offset });
        match self.runtime.block_on(request).map_err(io::Error::other)? {
            FileResponse::Part(part) => BASE64.decode(part.as_bytes()).map(Some).map_err(io::Error::other),
            _ => Ok(None),
        }
    }
}

/// The options for an entry that was modified at this time (RFC 3339).
fn entry_options(time: &str) -> SimpleFileOptions {
    let modified = || {
        let part = |start: usize| time.get(start..start + 2)?.parse().ok();
        let year = time.get(..4)?.parse().ok()?;
        DateTime::from_date_and_time(year, part(5)?, part(8)?, part(11)?, part(14)?, part(17)?).ok()
    };
    SimpleFileOptions::default().last_modified_time(modified().unwrap_or_default())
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

/// The text of a comment that says what the document lacks. Somebody who downloads it from a page gets no other report.
fn omissions_comment(unreadable: usize, is_one_domain: bool, has_predecessor: bool) -> String {
    let mut comment = format!(
        "This export does not contain the password, push registrations, {NOT_IN_PERSON_EXPORT}. Groups, rooms, roles, \
         abuse reports and uploaded files are listed beside this document, in {DETAILS_FILE} or the API's `details`. Of \
         the messages in rooms and the items in PubSub services, it lacks those on other servers, and those that were \
         imported without their author."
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
    comment
}

/// True for records that an export omits. Credentials would let the reader guess the password, and a push
/// registration would let the reader wake the phone.
fn is_secret(record: &TransferRecord) -> bool {
    matches!(record, TransferRecord::Credentials(_) | TransferRecord::Push { .. })
}

/// Runs `work` on a blocking thread, because the spool is a file.
async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, MigrationError> + Send + 'static,
) -> OperationResult<T> {
    spawn_blocking(work).await.map_err(ControlError::unexpected)?.map_err(ControlError::unexpected)
}
