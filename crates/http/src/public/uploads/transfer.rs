//! Import of files from another server, and export of files.
//!
//! An imported file keeps its URL, because the URL is inside encrypted messages. Its local name is derived from the
//! random part of that URL, so no table is needed to find it.

use actix_web::rt::spawn;
use actix_web::rt::task::JoinHandle;
use actix_web::web::{Bytes, Data};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use futures_util::{StreamExt as _, stream};
use sha2::{Digest, Sha256};
use stentor_files::unix_time;
use stentor_transfer::{FileRequest, FileResponse};
use tokio::sync::mpsc;

use super::storage::{self, UploadedFile};
use super::{UploadError, UploadManager, expiry_index};

/// The name of the file whose URL has this random part. In this server's own URLs, that part is the name.
pub fn stored_file_name(slot: &str) -> String {
    match storage::path(slot) {
        Some(_) => slot.to_owned(),
        None => URL_SAFE_NO_PAD.encode(Sha256::digest(slot)).chars().take(32).collect(),
    }
}

/// A file whose parts are arriving.
pub(super) struct FileImport {
    slot: String,
    received: u64,
    parts: mpsc::Sender<Bytes>,
    stored: JoinHandle<Result<(), UploadError>>,
}

/// The slots of an account's files.
pub(super) async fn slots(upload_manager: &UploadManager, account: &str) -> Result<Vec<String>, UploadError> {
    let mut files = upload_manager.storage.account_files(account).await?;
    if !files.is_empty() {
        // An earlier account with this name may have left files.
        let removed = (upload_manager.removed.0)(account).await;
        files.retain(|file| removed < Some(file.time));
    }
    Ok(files.into_iter().map(|file| file.name).collect())
}

/// Handles a request of an import or an export.
pub(super) async fn handle_request(
    upload_manager: &Data<UploadManager>,
    import: &mut Option<FileImport>,
    request: FileRequest,
) -> Result<FileResponse, UploadError> {
    let (account, slot, name, bytes, offset, part) = match request {
        FileRequest::List(account) => return slots(upload_manager, &account).await.map(FileResponse::Slots),
        FileRequest::Name { account, slot } => {
            return upload_manager
                .read_file_name(&account, &stored_file_name(&slot))
                .await
                .map(FileResponse::Name);
        }
        FileRequest::Read { slot, offset } => {
            return match upload_manager.storage.read(&stored_file_name(&slot), offset).await {
                Err(UploadError::NotFound) => Ok(FileResponse::Missing),
                part => Ok(FileResponse::Part(STANDARD.encode(part?))),
            };
        }
        FileRequest::Write { account, slot, name, bytes, offset, part } => {
            (account, slot, name, bytes, offset, part)
        }
    };
    if offset == 0 {
        *import = Some(begin(upload_manager.clone(), account, &slot, name, bytes));
    }
    let mut file = import
        .take()
        .filter(|file| file.slot == slot && file.received == offset)
        .ok_or(UploadError::Interrupted)?;
    let part = STANDARD.decode(part).map_err(|_| UploadError::Interrupted)?;
    file.received += part.len() as u64;
    if file.parts.send(part.into()).await.is_ok() && file.received < bytes {
        *import = Some(file);
        return Ok(FileResponse::More);
    }
    drop(file.parts);
    match file.stored.await.unwrap_or(Err(UploadError::Interrupted)) {
        Ok(()) | Err(UploadError::AlreadyExists) => Ok(FileResponse::Stored),
        Err(error) => Err(error),
    }
}

/// Starts storing a file. Its retention starts now. It evicts no other file, even if the account's quota is used up.
fn begin(
    upload_manager: Data<UploadManager>,
    account: String,
    slot: &str,
    name: Option<String>,
    bytes: u64,
) -> FileImport {
    let file = UploadedFile { account, name: stored_file_name(slot), bytes, time: unix_time() };
    let (parts, mut receiver) = mpsc::channel(1);
    let body = stream::poll_fn(move |context| receiver.poll_recv(context)).map(Ok).boxed_local();
    let stored = spawn(async move {
        upload_manager.receive(&file, body).await?;
        upload_manager.record_new_file(&file);
        if let Some(name) = name.filter(|name| !name.is_empty()) {
            upload_manager.store_file_name(&file, &name).await;
        }
        upload_manager
            .storage
            .create_note(expiry_index::path(&file.account, expiry_index::hour(unix_time())))
            .await
    });
    FileImport { slot: slot.to_owned(), received: 0, parts, stored }
}
