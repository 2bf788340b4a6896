//! The bytes of a file as they arrive from its client.

use std::sync::Arc;

use actix_web::error::PayloadError;
use actix_web::rt::time::timeout;
use actix_web::web::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::LocalBoxStream;
use stentor_upload::Space;
use tokio::sync::Notify;

use super::Refusal;
use crate::limits::STALL_TIME;

/// The parts of a file, from a request or from an import.
pub(super) type Payload = LocalBoxStream<'static, Result<Bytes, PayloadError>>;

/// The body of an upload. It never gives more bytes than its slot has, and ends without an error only after all.
pub(super) struct Body {
    payload: Payload,
    bytes: u64,
    received: u64,
    /// The last part. It is held back until the request has ended, so that a longer body never looks complete.
    last: Option<Bytes>,
    space: Arc<Space>,
    /// Notified when a newer attempt begins.
    replaced: Arc<Notify>,
}

impl Body {
    pub(super) fn new(payload: Payload, bytes: u64, space: Arc<Space>, replaced: Arc<Notify>) -> Self {
        Self { payload, bytes, received: 0, last: None, space, replaced }
    }

    /// True once all bytes have arrived and were given out.
    pub(super) fn is_complete(&self) -> bool {
        self.received == self.bytes && self.last.is_none()
    }

    /// The next part. Dropping the future loses none.
    pub(super) async fn next(&mut self) -> Result<Option<Bytes>, Refusal> {
        while !self.is_complete() {
            let part = tokio::select! {
                part = timeout(STALL_TIME, self.payload.next()) => part.map_err(|_| Refusal::BrokenOff)?,
                () = self.replaced.notified() => return Err(Refusal::BrokenOff),
            };
            let Some(part) = part else { return self.last.take().map(Some).ok_or(Refusal::BrokenOff) };
            let part = part.map_err(|_| Refusal::BrokenOff)?;
            // Other uploads take room at the same time.
            if !self.space.admit(self.bytes, self.received) {
                return Err(Refusal::Full);
            }
            self.received += part.len() as u64;
            if self.received > self.bytes {
                return Err(Refusal::BrokenOff);
            } else if self.received < self.bytes {
                return Ok(Some(part));
            }
            self.last.get_or_insert(part);
        }
        Ok(None)
    }
}
