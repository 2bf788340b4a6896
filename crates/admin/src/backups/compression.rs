//! The compression of the store in a backup: Zstandard (RFC 8878).
//!
//! On the benchmark's day, its first level leaves a quarter of the bytes. `gzip -1` leaves more and needs five times the
//! CPU time, most of what the rest of a backup needs. LZ4 cannot shrink the base64 of encrypted messages.

use std::io::{self, Cursor, ErrorKind, Read, Write};

/// The first bytes of a frame (RFC 8878 3.1.1).
const MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];
const LEVEL: i32 = 1;

/// Compresses everything that `write` writes.
pub(super) fn compress<T>(
    to: impl Write,
    write: impl FnOnce(&mut dyn Write) -> io::Result<T>,
) -> io::Result<T> {
    let mut encoder = zstd::Encoder::new(to, LEVEL)?;
    // With it, `zstd --test` finds damage.
    encoder.include_checksum(true)?;
    let written = write(&mut encoder)?;
    encoder.finish()?;
    Ok(written)
}

/// Reads a store's backup, and decompresses it if its first bytes say so.
///
/// # Errors
/// These bytes cannot be read.
pub fn decompressed<'a>(mut from: impl Read + 'a) -> io::Result<Box<dyn Read + 'a>> {
    let mut start = Vec::new();
    from.by_ref().take(MAGIC.len() as u64).read_to_end(&mut start)?;
    let is_compressed = start == MAGIC;
    let whole = Cursor::new(start).chain(from);
    if is_compressed {
        Ok(Box::new(ExplainedDecoder(zstd::Decoder::new(whole)?)))
    } else {
        Ok(Box::new(whole))
    }
}

/// A decoder whose errors say what is wrong with the backup. Its own are as short as "incomplete frame".
struct ExplainedDecoder<R>(R);

impl<R: Read> Read for ExplainedDecoder<R> {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        self.0.read(to).map_err(|error| {
            let message = match error.kind() {
                _ if error.raw_os_error().is_some() => return error,
                ErrorKind::UnexpectedEof => {
                    "the backup is incomplete: it is truncated; use a complete copy".to_owned()
                }
                _ => format!("the backup is damaged: it cannot be decompressed ({error}); use another copy"),
            };
            io::Error::new(ErrorKind::InvalidData, message)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(bytes: &[u8]) -> io::Result<String> {
        io::read_to_string(decompressed(bytes)?)
    }

    #[test]
    fn cut_or_flipped_data_is_never_read_as_other_text() {
        let text: String = (0..100).map(|number| format!("{{\"row\":{number}}}\n")).collect();
        let mut whole = Vec::new();
        compress(&mut whole, |to| to.write_all(text.as_bytes())).unwrap();
        assert_eq!([read(&whole).unwrap(), read(text.as_bytes()).unwrap()], [text.as_str(); 2]);
        for at in MAGIC.len()..whole.len() {
            let error = read(&whole[..at]).unwrap_err().to_string();
            assert!(error.contains("truncated"), "{at}: {error}");
            let mut flipped = whole.clone();
            flipped[at] ^= 1;
            match read(&flipped) {
                Ok(found) => assert_eq!(found, text, "{at}"),
                Err(error) => assert!(error.to_string().starts_with("the backup is "), "{at}: {error}"),
            }
        }
    }
}
