//! Converts structs to bytes and back. Only this module uses bincode.
//!
//! The structs contain only numbers, texts, bytes, and optional values of these types. Enums are not allowed, because
//! the order of their variants would be part of the format. Recursive types are not allowed. Collections are not
//! allowed, because bincode would trust their lengths. A list is a count, followed by its items. The count is checked
//! against a limit and against the bytes that are left.

use super::frame::HEADER_BYTES;
use super::{EncodedFrame, WireError, WireVersion};
use crate::limits::{FRAME_BYTES_MAX, LIST_ITEMS_MAX};
use bincode::config::{Configuration, Limit, LittleEndian, Varint};
use serde::{Deserialize, Serialize, Serializer};
use std::fmt;

const CONFIG: Configuration<LittleEndian, Varint, Limit<FRAME_BYTES_MAX>> =
    bincode::config::standard().with_limit::<FRAME_BYTES_MAX>();

/// Writes one frame.
pub(super) struct FrameWriter {
    bytes: Vec<u8>,
    failed: bool,
}

impl FrameWriter {
    /// `capacity` is the expected size of the body, so that its memory is allocated once.
    pub(super) fn new(capacity: usize) -> Self {
        let mut bytes = Vec::with_capacity(HEADER_BYTES + capacity);
        bytes.resize(HEADER_BYTES, 0);
        Self { bytes, failed: false }
    }

    /// Appends a struct.
    pub(super) fn put(&mut self, value: &impl Serialize) {
        self.failed |= bincode::serde::encode_into_std_write(value, &mut self.bytes, CONFIG).is_err();
    }

    /// Appends the bytes that `write` produces, in the format of [`RawBytes`], without copying them. `bytes` is their
    /// expected number.
    pub(super) fn put_written(&mut self, bytes: usize, write: impl FnOnce(&mut Vec<u8>)) {
        let prefix = self.bytes.len();
        self.put(&(bytes as u64));
        let start = self.bytes.len();
        write(&mut self.bytes);
        let written = self.bytes.len() - start;
        if written != bytes {
            // The expected number was wrong. The length before the bytes must be written again, and may itself need
            // another number of bytes.
            let Some(tail) = self.bytes.get(start..).map(<[u8]>::to_vec) else { return };
            self.bytes.truncate(prefix);
            self.put(&RawBytes(&tail));
        }
    }

    /// Appends a list.
    pub(super) fn list<T>(&mut self, items: &[T], mut put: impl FnMut(&mut Self, &T)) {
        self.failed |= items.len() > LIST_ITEMS_MAX;
        self.put(&(items.len() as u64));
        for item in items {
            put(self, item);
        }
    }

    /// Returns the frame.
    pub(super) fn finish(self, version: WireVersion, kind: u8) -> Result<EncodedFrame, WireError> {
        if self.failed {
            return Err(WireError::TooLong(self.bytes.len()));
        }
        EncodedFrame::new(version, kind, self.bytes)
    }
}

/// Reads the body of one frame.
pub(super) struct FrameReader<'a> {
    rest: &'a [u8],
}

impl<'a> FrameReader<'a> {
    pub(super) fn new(body: &'a [u8]) -> Self {
        Self { rest: body }
    }

    /// Reads the next struct, which borrows from the body.
    pub(super) fn get<T: Deserialize<'a>>(&mut self) -> Result<T, WireError> {
        let (value, used) = bincode::serde::borrow_decode_from_slice(self.rest, CONFIG)
            .map_err(|_| WireError::Malformed("a body that its kind does not have"))?;
        self.rest = self.rest.get(used..).unwrap_or_default();
        Ok(value)
    }

    /// Reads the next list.
    pub(super) fn list<T>(
        &mut self,
        get: impl FnMut(&mut Self) -> Result<T, WireError>,
    ) -> Result<Vec<T>, WireError> {
        self.list_up_to(LIST_ITEMS_MAX, get)
    }

    /// Reads the next list, with at most `items_max` items.
    pub(super) fn list_up_to<T>(
        &mut self,
        items_max: usize,
        mut get: impl FnMut(&mut Self) -> Result<T, WireError>,
    ) -> Result<Vec<T>, WireError> {
        let count = usize::try_from(self.get::<u64>()?).unwrap_or(usize::MAX);
        // Each item has at least one byte. Memory for the items is allocated as they are read.
        if count > self.rest.len() || count > items_max {
            return Err(WireError::Malformed("a list longer than its frame, or than it may be"));
        }
        let mut items = Vec::with_capacity(count.min(64));
        for _ in 0..count {
            items.push(get(self)?);
        }
        Ok(items)
    }

    /// Checks that nothing is left.
    pub(super) fn finish(self) -> Result<(), WireError> {
        if self.rest.is_empty() { Ok(()) } else { Err(WireError::Malformed("bytes behind the body")) }
    }
}

/// Bytes that are written as one block, and borrowed when they are read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RawBytes<'a>(pub &'a [u8]);

impl Serialize for RawBytes<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.0)
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for RawBytes<'a> {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct RawBytesVisitor;
        impl<'de> serde::de::Visitor<'de> for RawBytesVisitor {
            type Value = RawBytes<'de>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("bytes")
            }

            fn visit_borrowed_bytes<E>(self, bytes: &'de [u8]) -> Result<RawBytes<'de>, E> {
                Ok(RawBytes(bytes))
            }
        }
        deserializer.deserialize_bytes(RawBytesVisitor)
    }
}
