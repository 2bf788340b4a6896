//! A copy of an upload's bytes, with which a failed request to an S3 server can be sent again. The copy is in memory,
//! so that a server with a bucket needs no disk for files.

use std::cell::Cell;

use actix_web::web::Bytes;

use super::UploadError;
use super::body::UploadBody;
use crate::limits::{BUCKET_COPIES_BYTES_MAX, BUCKET_COPY_BYTES_MAX, REPLAY_CHUNK_BYTES};

/// A body that can be read again from its beginning, as long as the limits leave room for its copy.
pub(super) struct ReplayableBody<'a> {
    body: &'a mut UploadBody,
    /// All bytes that the body has yielded. `None` once they have exceeded a limit.
    copy: Option<Vec<u8>>,
    /// The bytes of the copy that were returned since the last rewind.
    position: usize,
    /// The bytes of all copies.
    copied: &'a Cell<usize>,
}

impl<'a> ReplayableBody<'a> {
    pub(super) fn new(body: &'a mut UploadBody, copied: &'a Cell<usize>) -> Self {
        Self { body, copy: Some(Vec::new()), position: 0, copied }
    }

    /// Goes back to the beginning. Returns false if there is no copy.
    pub(super) fn rewind(&mut self) -> bool {
        self.position = 0;
        self.copy.is_some()
    }

    /// Waits for a new chunk, and adds it to the copy. Returns false if there is no copy, or no further chunk.
    pub(super) async fn read_ahead(&mut self) -> Result<bool, UploadError> {
        let Some(copy) = &self.copy else { return Ok(false) };
        self.position = copy.len();
        Ok(self.next_chunk().await?.is_some())
    }

    /// The next chunk. Dropping the future loses no data.
    pub(super) async fn next_chunk(&mut self) -> Result<Option<Bytes>, UploadError> {
        let rest = self.copy.as_deref().and_then(|copy| copy.get(self.position..)).unwrap_or_default();
        if let Some(chunk) = rest.chunks(REPLAY_CHUNK_BYTES).next() {
            self.position += chunk.len();
            return Ok(Some(Bytes::copy_from_slice(chunk)));
        }
        let Some(chunk) = self.body.next_chunk().await? else { return Ok(None) };
        let copy_bytes = self.position + chunk.len();
        let total_bytes = self.copied.get() + chunk.len();
        match &mut self.copy {
            Some(copy) if copy_bytes <= BUCKET_COPY_BYTES_MAX && total_bytes <= BUCKET_COPIES_BYTES_MAX => {
                copy.extend_from_slice(&chunk);
                self.position = copy_bytes;
                self.copied.set(total_bytes);
            }
            _ => self.discard_copy(),
        }
        Ok(Some(chunk))
    }

    fn discard_copy(&mut self) {
        let released = self.copy.take().map_or(0, |copy| copy.len());
        self.copied.set(self.copied.get() - released);
    }
}

impl Drop for ReplayableBody<'_> {
    fn drop(&mut self) {
        self.discard_copy();
    }
}
