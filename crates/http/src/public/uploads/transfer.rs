//! Files that come from another server, or go into an export.
//!
//! An imported file keeps its address, because that is inside encrypted messages. Its name here follows from the random
//! part of that address, so no table is needed to find it.

use actix_web::rt::{spawn, task::JoinHandle};
use actix_web::web::{Bytes, Data};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use futures_util::{StreamExt as _, stream};
use sha2::{Digest, Sha256};
use stentor_files::unix_time;
use stentor_transfer::{FileAnswer, FileRequest};
use tokio::sync::mpsc;

use super::storage::{self, File};
use super::{Refusal, Uploads, hours};

/// The name of the file whose address has this random part. Those of this server are their own names.
pub(super) fn name_of(slot: &str) -> String {
    match storage::path(slot) {
        Some(_) => slot.to_owned(),
        None => URL_SAFE_NO_PAD.encode(Sha256::digest(slot)).chars().take(32).collect(),
    }
}

/// A file whose parts are arriving.
pub(super) struct Arriving {
    slot: String,
    received: u64,
    parts: mpsc::Sender<Bytes>,
    stored: JoinHandle<Result<(), Refusal>>,
}

/// Answers a request of an import or an export.
pub(super) async fn answer(
    uploads: &Data<Uploads>,
    arriving: &mut Option<Arriving>,
    request: FileRequest,
) -> Result<FileAnswer, Refusal> {
    let (account, slot, bytes, offset, part) = match request {
        FileRequest::List(account) => {
            return Ok(FileAnswer::Slots(
                uploads.storage.files_of(&account).await?.into_iter().map(|it| it.name).collect(),
            ));
        }
        FileRequest::Read { slot, offset } => {
            return match uploads.storage.read(&name_of(&slot), offset).await {
                Err(Refusal::Missing) => Ok(FileAnswer::Missing),
                part => Ok(FileAnswer::Part(STANDARD.encode(part?))),
            };
        }
        FileRequest::Write { account, slot, bytes, offset, part } => (account, slot, bytes, offset, part),
    };
    if offset == 0 {
        *arriving = Some(begin(uploads.clone(), account, &slot, bytes));
    }
    let mut file =
        arriving.take().filter(|it| it.slot == slot && it.received == offset).ok_or(Refusal::BrokenOff)?;
    let part = STANDARD.decode(part).map_err(|_| Refusal::BrokenOff)?;
    file.received += part.len() as u64;
    if file.parts.send(part.into()).await.is_ok() && file.received < bytes {
        *arriving = Some(file);
        return Ok(FileAnswer::More);
    }
    drop(file.parts);
    match file.stored.await.unwrap_or(Err(Refusal::BrokenOff)) {
        Ok(()) | Err(Refusal::Exists) => Ok(FileAnswer::Stored),
        Err(refusal) => Err(refusal),
    }
}

/// Begins to store a file. Its days count from now. It displaces no other, even if the account's share is used up.
fn begin(uploads: Data<Uploads>, account: String, slot: &str, bytes: u64) -> Arriving {
    let file = File { account, name: name_of(slot), bytes, time: unix_time() };
    let (parts, mut waiting) = mpsc::channel(1);
    let body = stream::poll_fn(move |context| waiting.poll_recv(context)).map(Ok).boxed_local();
    let stored = spawn(async move {
        uploads.receive(&file, body).await?;
        uploads.count_new(&file);
        uploads.storage.note(hours::path(&file.account, hours::hour(unix_time()))).await
    });
    Arriving { slot: slot.to_owned(), received: 0, parts, stored }
}
