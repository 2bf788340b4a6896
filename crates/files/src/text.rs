//! Converts text to UTF-8 with Unix line ends, whatever it was saved as.

use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use encoding_rs_io::DecodeReaderBytesBuilder;
use zeroize::Zeroizing;

use crate::binary::open_bounded;

/// The size of the pieces in which UTF-16 is read.
const BUFFER_BYTES: usize = 8 << 10;

/// The text of a file.
pub struct FileText {
    /// The text, with Unix line ends. It is in UTF-8, unless the file is in an older encoding, such as Latin-1.
    pub bytes: Zeroizing<Vec<u8>>,
    /// The file's mode, as `chmod` takes it.
    pub mode: u32,
}

/// The text of the file at `path`, of at most `bytes_max` bytes.
///
/// # Errors
/// The file cannot be read, is a folder or the like, or is larger.
pub fn read(path: &Path, bytes_max: u64) -> io::Result<FileText> {
    let (file, metadata) = open_bounded(path, bytes_max)?;
    // Allocate enough up front, so that no reallocation copies a secret. A UTF-16 unit takes three bytes at most.
    let capacity = usize::try_from(metadata.len()).unwrap_or_default().saturating_mul(3) / 2 + 4;
    let mut bytes = Zeroizing::new(Vec::with_capacity(capacity));
    text_reader(file.take(bytes_max)).read_to_end(&mut bytes)?;
    strip_carriage_returns(&mut bytes);
    Ok(FileText { bytes, mode: metadata.mode() & 0o7777 })
}

/// Reads `input` as text: strips a byte-order mark, and converts UTF-16 that has one to UTF-8. All other bytes stay as
/// they are, also line ends. The buffer is zeroed afterwards, since the text may be a secret.
pub fn text_reader(input: impl Read) -> impl Read {
    DecodeReaderBytesBuilder::new()
        .utf8_passthru(true)
        .strip_bom(true)
        .build_with_buffer(input, Zeroizing::new(vec![0; BUFFER_BYTES]))
        .expect("the buffer has more than the four bytes that it needs")
}

/// Replaces each `\r\n` by `\n`, in place, so that no copy of a secret is left.
fn strip_carriage_returns(text: &mut Vec<u8>) {
    text.dedup_by(|next, kept| {
        let is_line_end = (*kept, *next) == (b'\r', b'\n');
        if is_line_end {
            *kept = b'\n';
        }
        is_line_end
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    fn converted(input: impl Read) -> Vec<u8> {
        let mut text = Vec::new();
        text_reader(input).read_to_end(&mut text).unwrap();
        strip_carriage_returns(&mut text);
        text
    }

    /// A reader that returns its bytes in pieces of the given size.
    struct ChunkedReader<'a>(&'a [u8], usize);

    impl Read for ChunkedReader<'_> {
        fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
            let length = self.1.min(into.len());
            self.0.read(&mut into[..length])
        }
    }

    fn utf_16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(unit).collect()
    }

    #[test]
    fn every_encoding_gives_the_same_text() {
        // Longer than one chunk, with characters of each length across the chunk boundaries.
        let text = "a\r\nbü€𝄞\n\r\r\n".repeat(BUFFER_BYTES / 7) + "end\r";
        let clean = text.replace("\r\n", "\n");
        let marked = format!("\u{feff}{text}");
        let saved = [
            text.as_bytes().to_vec(),
            marked.as_bytes().to_vec(),
            utf_16(&marked, u16::to_le_bytes),
            utf_16(&marked, u16::to_be_bytes),
        ];
        for (number, bytes) in saved.iter().enumerate() {
            for size in [1, 1_000, BUFFER_BYTES, usize::MAX] {
                let read = converted(ChunkedReader(bytes, size));
                assert!(read == clean.as_bytes(), "text {number} in pieces of {size}");
            }
        }
    }

    #[test]
    fn line_is_returned_without_waiting_for_more() {
        let mut input = ChunkedReader(b"ab\ncd\n", 3);
        let mut line = [0; 100];
        assert_eq!(text_reader(&mut input).read(&mut line).unwrap(), 3);
        assert_eq!(input.0, b"cd\n");
    }

    #[test]
    fn bytes_in_other_encodings_are_kept() {
        let check = |bytes: &[u8], expected: &[u8]| {
            assert_eq!(converted(bytes), expected, "{bytes:?}");
        };
        check(b"", b"");
        check(b"\xef\xbb\xbf", b"");
        check(b"B\xfcro\r\n", b"B\xfcro\n");
        check(b"\xff\xfeA\0B", "A\u{fffd}".as_bytes());
        check(b"\xff\xfe\0\xd8", "\u{fffd}".as_bytes());
        check(b"a\0", b"a\0");
    }
}
