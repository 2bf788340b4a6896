//! Converts text to UTF-8 with Unix line ends, whatever it was saved as.

use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use zeroize::Zeroizing;

use crate::binary::open_bounded;

/// The text of a file.
pub struct FileText {
    /// The output of [`TextReader`] for the file. In UTF-8, unless the file is in an older encoding, such as Latin-1.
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
    let capacity = usize::try_from(metadata.len()).unwrap_or_default().saturating_mul(3) / 2 + 1;
    let mut bytes = Zeroizing::new(Vec::with_capacity(capacity));
    TextReader::new(file.take(bytes_max)).read_to_end(&mut bytes)?;
    Ok(FileText { bytes, mode: metadata.mode() & 0o7777 })
}

/// Reads text from `R`. Strips a byte-order mark, converts UTF-16 to UTF-8, and `\r\n` to `\n`. Bytes that are not
/// UTF-8 stay as they are.
pub struct TextReader<R> {
    inner: R,
    encoding: Option<TextEncoding>,
    /// Bytes that were read and not yet converted: the start of a character, or a `\r` whose `\n` may follow.
    rest: Zeroizing<Vec<u8>>,
    ready: Zeroizing<Vec<u8>>,
    /// How much of `ready` has been returned.
    consumed: usize,
    is_at_end: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TextEncoding {
    /// UTF-8 or an older ASCII-compatible encoding.
    Bytes,
    Utf16Little,
    Utf16Big,
}

const CHUNK_BYTES: usize = 16 << 10;

impl<R: Read> TextReader<R> {
    /// Creates a reader that converts everything in `inner`.
    pub fn new(inner: R) -> Self {
        Self {
            inner,
            encoding: None,
            rest: Zeroizing::default(),
            ready: Zeroizing::default(),
            consumed: 0,
            is_at_end: false,
        }
    }

    /// Converts the next bytes into `ready`, which is empty after this only at the end. A line that is typed or piped
    /// is ready before the next one arrives.
    fn fill(&mut self) -> io::Result<()> {
        self.ready.clear();
        self.consumed = 0;
        while self.ready.is_empty() && !self.is_at_end {
            let kept = self.rest.len();
            self.rest.extend_from_slice(&[0; CHUNK_BYTES]);
            let read = self.inner.read(self.rest.get_mut(kept..).unwrap_or_default());
            self.rest.truncate(kept + read.as_ref().unwrap_or(&0));
            self.is_at_end = match read {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                read => read? == 0,
            };
            if self.encoding.is_none() {
                let Some((encoding, bom_len)) = detect_encoding(&self.rest, self.is_at_end) else { continue };
                self.encoding = Some(encoding);
                self.rest.drain(..bom_len);
            }
            let taken = match self.encoding {
                Some(TextEncoding::Utf16Little) => {
                    convert_utf16(&self.rest, u16::from_le_bytes, self.is_at_end, &mut self.ready)
                }
                Some(TextEncoding::Utf16Big) => {
                    convert_utf16(&self.rest, u16::from_be_bytes, self.is_at_end, &mut self.ready)
                }
                Some(TextEncoding::Bytes) | None => copy(&self.rest, self.is_at_end, &mut self.ready),
            };
            self.rest.drain(..taken);
        }
        Ok(())
    }
}

impl<R: Read> Read for TextReader<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        if self.consumed == self.ready.len() {
            self.fill()?;
        }
        let mut ready = self.ready.get(self.consumed..).unwrap_or_default();
        let read = ready.read(into)?;
        self.consumed += read;
        Ok(read)
    }
}

/// Detects the encoding from the start of a text, and the length of its byte-order mark. `None` if more is needed.
fn detect_encoding(start: &[u8], is_all: bool) -> Option<(TextEncoding, usize)> {
    Some(match start {
        [0xef, 0xbb, 0xbf, ..] => (TextEncoding::Bytes, 3),
        [0xff, 0xfe, ..] => (TextEncoding::Utf16Little, 2),
        [0xfe, 0xff, ..] => (TextEncoding::Utf16Big, 2),
        // No byte-order mark: every text that is read here begins with ASCII characters, and none has a NUL.
        [1..=255, 0, 1..=255, 0, ..] => (TextEncoding::Utf16Little, 0),
        [0, 1..=255, 0, 1..=255, ..] => (TextEncoding::Utf16Big, 0),
        [_, _, _, _, ..] => (TextEncoding::Bytes, 0),
        _ if is_all => (TextEncoding::Bytes, 0),
        // A short line, which may be all the input.
        [.., b'\n'] if !start.contains(&0) => (TextEncoding::Bytes, 0),
        _ => return None,
    })
}

/// Copies `from`, replacing each `\r\n` by `\n`. Returns the number of bytes consumed.
fn copy(from: &[u8], is_end: bool, into: &mut Vec<u8>) -> usize {
    let taken = match from {
        [before @ .., b'\r'] if !is_end => before.len(),
        all => all.len(),
    };
    let text = from.get(..taken).unwrap_or_default();
    let followers = text.iter().skip(1).map(Some).chain([None]);
    let kept = text.iter().zip(followers).filter(|(byte, next)| (**byte, *next) != (b'\r', Some(&b'\n')));
    into.extend(kept.map(|(byte, _)| *byte));
    taken
}

/// Converts UTF-16 to UTF-8, and `\r\n` to `\n`. Invalid units become U+FFFD. Returns the number of bytes consumed.
fn convert_utf16(from: &[u8], unit: fn([u8; 2]) -> u16, is_end: bool, into: &mut Vec<u8>) -> usize {
    let units: Zeroizing<Vec<u16>> =
        Zeroizing::new(from.as_chunks::<2>().0.iter().map(|pair| unit(*pair)).collect());
    let is_open = |last: &u16| *last == u16::from(b'\r') || (0xd800..0xdc00).contains(last);
    let whole = match units.as_slice() {
        [before @ .., last] if !is_end && is_open(last) => before,
        all => all,
    };
    let mut text = Zeroizing::new(String::with_capacity(whole.len()));
    text.extend(
        char::decode_utf16(whole.iter().copied()).map(|one| one.unwrap_or(char::REPLACEMENT_CHARACTER)),
    );
    copy(text.as_bytes(), true, into);
    if is_end { from.len() } else { 2 * whole.len() }
}

#[cfg(test)]
mod tests {
    use super::*;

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
        let text = "a\r\nbü€𝄞\n\r\r\n".repeat(CHUNK_BYTES / 7) + "end\r";
        let clean = text.replace("\r\n", "\n");
        let marked = format!("\u{feff}{text}");
        let saved = [
            text.as_bytes().to_vec(),
            marked.as_bytes().to_vec(),
            utf_16(&marked, u16::to_le_bytes),
            utf_16(&marked, u16::to_be_bytes),
            utf_16(&text, u16::to_le_bytes),
            utf_16(&text, u16::to_be_bytes),
        ];
        for (number, bytes) in saved.iter().enumerate() {
            for size in [1, 1_000, CHUNK_BYTES, usize::MAX] {
                let mut read = Vec::new();
                TextReader::new(ChunkedReader(bytes, size)).read_to_end(&mut read).unwrap();
                assert!(read == clean.as_bytes(), "text {number} in pieces of {size}");
            }
        }
    }

    #[test]
    fn line_is_returned_without_waiting_for_more() {
        let mut text = TextReader::new(ChunkedReader(b"ab\ncd\n", 3));
        let mut line = [0; 100];
        assert_eq!(text.read(&mut line).unwrap(), 3);
        assert_eq!(text.inner.0, b"cd\n");
    }

    #[test]
    fn bytes_in_other_encodings_are_kept() {
        let check = |bytes: &[u8], expected: &[u8]| {
            let mut read = Vec::new();
            TextReader::new(bytes).read_to_end(&mut read).unwrap();
            assert_eq!(read, expected, "{bytes:?}");
        };
        check(b"", b"");
        check(b"\xef\xbb\xbf", b"");
        check(b"B\xfcro\r\n", b"B\xfcro\n");
        check(b"\xff\xfeA\0B", b"A");
        check(b"\xff\xfe\0\xd8", "\u{fffd}".as_bytes());
        check(b"a\0", b"a\0");
    }
}
