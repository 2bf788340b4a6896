//! The formats of a compressed entry. They never change: another format needs another first byte.
//!
//! An entry is [`START`], its time, some text, and [`END`]. It is stored as:
//!
//! 1. The byte [`LZ4`] or [`PHRASES`].
//! 2. The time of the entry's id less the entry's own time, modulo 2^64, as a varint. That is nearly always zero.
//! 3. The data of the text's [placeholders], after its length as a varint.
//! 4. The length of the text with its placeholders, as a varint.
//! 5. That text, as an LZ4 block with the [`DICTIONARY`], or as [phrases].

use super::dictionary::DICTIONARY;
use super::{phrases, placeholders, varint};
use crate::limits::COMPRESSED_ENTRY_BYTES_MAX;
use bytes::Bytes;
use lz4_flex::block;
use std::cell::RefCell;
use std::io::Write;
use stentor_engine::{FormatLevel, LogId};

/// The first byte of an entry with an LZ4 block. No UTF-8 has it, so no other value of a log begins with it.
const LZ4: u8 = 0xf8;
/// The first byte of a short entry. No UTF-8 has it either.
const PHRASES: u8 = 0xf9;
/// The first format level that has [`PHRASES`].
const PHRASES_LEVEL: FormatLevel = FormatLevel::new(5);
/// The start of each entry with a stanza. Its time follows, in decimal digits.
pub(super) const START: &[u8] = b"<log:entry xmlns:log='urn:stentor:log:1' xmlns='jabber:client' v='1' at='";
/// The end of each entry with a stanza.
pub(super) const END: &[u8] = b"</log:entry>";

/// The intermediate results of [`compress`] and [`decompress`]. [`COMPRESSED_ENTRY_BYTES_MAX`] bounds their sizes.
#[derive(Default)]
struct CompressionBuffers {
    /// The text with placeholders.
    text: Vec<u8>,
    /// The data of the placeholders.
    data: Vec<u8>,
    /// The result.
    out: Vec<u8>,
}

thread_local! {
    /// Each thread reuses its buffers, because every message is compressed twice, and pages have many entries.
    static BUFFERS: RefCell<CompressionBuffers> = RefCell::default();
}

/// Compresses an entry of this owner, in a form that this level has. `None` if the value is to be stored as it is: it
/// is no entry with a stanza, is too long, or would not get shorter.
pub(super) fn compress(level: FormatLevel, owner: &str, id: LogId, entry: &[u8]) -> Option<Bytes> {
    if entry.len() > COMPRESSED_ENTRY_BYTES_MAX {
        return None;
    }
    let content = entry.strip_circumfix(START, END)?;
    let (time, xml) = split_time(content)?;
    BUFFERS.with_borrow_mut(|CompressionBuffers { text, data, out }| {
        text.clear();
        data.clear();
        placeholders::insert(owner, xml, text, data)?;

        out.clear();
        out.push(PHRASES);
        varint::write(time_of(id).wrapping_sub(time), out);
        varint::write_bytes(data, out);
        varint::write(text.len() as u64, out);

        let text_start = out.len();
        if level < PHRASES_LEVEL || phrases::encode(text, out).is_none() {
            *out.first_mut()? = LZ4;
            out.resize(text_start + block::get_maximum_output_size(text.len()), 0);
            let block_bytes =
                block::compress_into_with_dict(text, out.get_mut(text_start..)?, DICTIONARY).ok()?;
            out.truncate(text_start + block_bytes);
        }
        (out.len() < entry.len()).then(|| Bytes::copy_from_slice(out))
    })
}

/// Returns exactly the entry that [`compress`] got, if the owner and the id are the same. `None` if the value is not
/// compressed, or is damaged. The result never has more than [`COMPRESSED_ENTRY_BYTES_MAX`] bytes.
pub(super) fn decompress(owner: &str, id: LogId, stored: &[u8]) -> Option<Bytes> {
    let (&format @ (LZ4 | PHRASES), mut input) = stored.split_first()? else { return None };
    let time = time_of(id).wrapping_sub(varint::read(&mut input)?);
    let data = varint::read_bytes(&mut input)?;
    let text_bytes = usize::try_from(varint::read(&mut input)?).ok()?;
    if text_bytes > COMPRESSED_ENTRY_BYTES_MAX {
        return None;
    }
    BUFFERS.with_borrow_mut(|CompressionBuffers { text, out, .. }| {
        text.clear();
        if format == PHRASES {
            phrases::decode(input, text_bytes, text)?;
        } else {
            text.resize(text_bytes, 0);
            let written = block::decompress_into_with_dict(input, text, DICTIONARY).ok()?;
            text.truncate(written);
        }
        if text.len() != text_bytes {
            return None;
        }

        out.clear();
        out.extend_from_slice(START);
        write!(out, "{time}").ok()?;
        placeholders::expand(owner, text, data, out)?;
        out.extend_from_slice(END);
        (out.len() <= COMPRESSED_ENTRY_BYTES_MAX).then(|| Bytes::copy_from_slice(out))
    })
}

/// The millisecond of an id.
fn time_of(id: LogId) -> u64 {
    id.0 >> LogId::SERIAL_BITS
}

/// Splits off the number at the start. `None` if writing the number would not give the same digits.
fn split_time(content: &[u8]) -> Option<(u64, &[u8])> {
    let length = content.iter().take_while(|byte| byte.is_ascii_digit()).count();
    let (digits, rest) = content.split_at_checked(length)?;
    if digits.starts_with(b"0") {
        return None;
    }
    let time = str::from_utf8(digits).ok()?.parse().ok()?;
    Some((time, rest))
}
