//! The bytes of a file as they are received from its client.

use std::sync::Arc;

use actix_web::error::PayloadError;
use actix_web::rt::time::timeout;
use actix_web::web::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::LocalBoxStream;
use stentor_upload::UploadSpace;
use tokio::sync::Notify;

use super::UploadError;
use crate::limits::STALL_TIMEOUT;

/// The chunks of a file, from a request or from an import.
pub(super) type UploadPayload = LocalBoxStream<'static, Result<Bytes, PayloadError>>;

/// The body of an upload. It never yields more bytes than its slot allows, and fails if it ends before all of them.
pub(super) struct UploadBody {
    payload: UploadPayload,
    bytes: u64,
    received: u64,
    /// The last chunk. It is held back until the request has ended, so that a longer body never looks complete.
    last: Option<Bytes>,
    space: Arc<UploadSpace>,
    /// Notified when a newer attempt begins.
    replaced: Arc<Notify>,
}

impl UploadBody {
    pub(super) fn new(
        payload: UploadPayload,
        bytes: u64,
        space: Arc<UploadSpace>,
        replaced: Arc<Notify>,
    ) -> Self {
        Self { payload, bytes, received: 0, last: None, space, replaced }
    }

    /// True once all bytes were received and returned to the caller.
    pub(super) fn is_complete(&self) -> bool {
        self.received == self.bytes && self.last.is_none()
    }

    /// The next chunk. Dropping the future loses no data.
    pub(super) async fn next_chunk(&mut self) -> Result<Option<Bytes>, UploadError> {
        while !self.is_complete() {
            let chunk = tokio::select! {
                chunk = timeout(STALL_TIMEOUT, self.payload.next()) => chunk.map_err(|_| UploadError::Interrupted)?,
                () = self.replaced.notified() => return Err(UploadError::Interrupted),
            };
            let Some(chunk) = chunk else {
                return self.last.take().map(Some).ok_or(UploadError::Interrupted);
            };
            let chunk = chunk.map_err(|_| UploadError::Interrupted)?;
            // Other uploads use up space concurrently.
            if !self.space.admit(self.bytes, self.received) {
                return Err(UploadError::Full);
            }
            self.received += chunk.len() as u64;
            if self.received > self.bytes {
                return Err(UploadError::Interrupted);
            } else if self.received < self.bytes {
                return Ok(Some(chunk));
            }
            self.last.get_or_insert(chunk);
        }
        Ok(None)
    }
}
