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
    /// All bytes that the body has given. `None` once they were too many.
    copy: Option<Vec<u8>>,
    /// The bytes of the copy that were given since the last rewind.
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

    /// The next part. Dropping the future loses none.
    pub(super) async fn next_chunk(&mut self) -> Result<Option<Bytes>, UploadError> {
        let rest = self.copy.as_deref().and_then(|copy| copy.get(self.position..)).unwrap_or_default();
        if let Some(part) = rest.chunks(REPLAY_CHUNK_BYTES).next() {
            self.position += part.len();
            return Ok(Some(Bytes::copy_from_slice(part)));
        }
        let Some(part) = self.body.next_chunk().await? else { return Ok(None) };
        let own = self.position + part.len();
        let all = self.copied.get() + part.len();
        match &mut self.copy {
            Some(copy) if own <= BUCKET_COPY_BYTES_MAX && all <= BUCKET_COPIES_BYTES_MAX => {
                copy.extend_from_slice(&part);
                self.position = own;
                self.copied.set(all);
            }
            _ => self.discard_copy(),
        }
        Ok(Some(part))
    }

    fn discard_copy(&mut self) {
        self.copied.set(self.copied.get() - self.copy.take().map_or(0, |copy| copy.len()));
    }
}

impl Drop for ReplayableBody<'_> {
    fn drop(&mut self) {
        self.discard_copy();
    }
}
