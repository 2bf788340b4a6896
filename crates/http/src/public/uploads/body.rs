//! The bytes of a file as they arrive from its client.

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

/// The parts of a file, from a request or from an import.
pub(super) type UploadPayload = LocalBoxStream<'static, Result<Bytes, PayloadError>>;

/// The body of an upload. It never gives more bytes than its slot has, and ends without an error only after all.
pub(super) struct UploadBody {
    payload: UploadPayload,
    bytes: u64,
    received: u64,
    /// The last part. It is held back until the request has ended, so that a longer body never looks complete.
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

    /// True once all bytes have arrived and were given out.
    pub(super) fn is_complete(&self) -> bool {
        self.received == self.bytes && self.last.is_none()
    }

    /// The next part. Dropping the future loses none.
    pub(super) async fn next_chunk(&mut self) -> Result<Option<Bytes>, UploadError> {
        while !self.is_complete() {
            let part = tokio::select! {
                part = timeout(STALL_TIMEOUT, self.payload.next()) => part.map_err(|_| UploadError::Interrupted)?,
                () = self.replaced.notified() => return Err(UploadError::Interrupted),
            };
            let Some(part) = part else { return self.last.take().map(Some).ok_or(UploadError::Interrupted) };
            let part = part.map_err(|_| UploadError::Interrupted)?;
            // Other uploads take room at the same time.
            if !self.space.admit(self.bytes, self.received) {
                return Err(UploadError::Full);
            }
            self.received += part.len() as u64;
            if self.received > self.bytes {
                return Err(UploadError::Interrupted);
            } else if self.received < self.bytes {
                return Ok(Some(part));
            }
            self.last.get_or_insert(part);
        }
        Ok(None)
    }
}
