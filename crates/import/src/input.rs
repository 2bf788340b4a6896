//! Bytes for the parsers of Lua and Erlang, with the limits of one value.

use crate::limits::{DEPTH_MAX, VALUE_BYTES_MAX, VALUES_MAX};
use std::io::{self, Read};

/// Bytes that are read at once.
const BUFFER_BYTES: usize = 16 << 10;

/// The reason why a text cannot be parsed as a value.
#[derive(Debug, thiserror::Error)]
pub enum SyntaxError {
    /// It ends within a value.
    #[error("it is truncated: it ends in the middle of a value, in line {0}")]
    Truncated(u64),
    /// It has something that the server does not write.
    #[error("line {0} is damaged: {1}")]
    Malformed(u64, &'static str),
    /// A value is beyond a limit.
    #[error(
        "line {0} is in a value of more than {VALUE_BYTES_MAX} bytes, {VALUES_MAX} parts or {DEPTH_MAX} levels"
    )]
    LimitExceeded(u64),
    /// It cannot be read.
    #[error(transparent)]
    Io(#[from] io::Error),
}

pub(crate) type SyntaxResult<T> = Result<T, SyntaxError>;

pub(crate) struct ParserInput<R> {
    source: R,
    buffer: Vec<u8>,
    position: usize,
    /// True once the source has ended.
    is_eof: bool,
    line: u64,
    /// The bytes and the parts of the current value.
    pub bytes: usize,
    values: usize,
    /// The byte that starts a comment, and how often it stands there.
    comment: (u8, usize),
}

impl<R: Read> ParserInput<R> {
    pub(crate) fn new(source: R, comment: (u8, usize)) -> Self {
        Self { source, buffer: Vec::new(), position: 0, is_eof: false, line: 1, bytes: 0, values: 0, comment }
    }

    /// A value on the first level begins. The limits count from here.
    pub(crate) fn begin_value(&mut self) {
        self.bytes = 0;
        self.values = 0;
    }

    /// Counts a value at this depth.
    pub(crate) fn count_value(&mut self, depth: usize) -> SyntaxResult<()> {
        self.values += 1;
        if self.values > VALUES_MAX || depth > DEPTH_MAX {
            Err(SyntaxError::LimitExceeded(self.line))
        } else {
            Ok(())
        }
    }

    /// The byte that is so many bytes ahead. `None` behind the end.
    #[inline]
    pub(crate) fn peek(&mut self, ahead: usize) -> SyntaxResult<Option<u8>> {
        if self.position + ahead >= self.buffer.len() && !self.is_eof {
            self.fill()?;
        }
        Ok(self.buffer.get(self.position + ahead).copied())
    }

    #[cold]
    fn fill(&mut self) -> io::Result<()> {
        self.buffer.drain(..self.position);
        self.position = 0;
        self.buffer.reserve(BUFFER_BYTES);
        self.is_eof =
            self.source.by_ref().take(BUFFER_BYTES as u64).read_to_end(&mut self.buffer)? < BUFFER_BYTES;
        Ok(())
    }

    /// Takes the next bytes while they are wanted, within the line and the buffer. The next [`ParserInput::take`]
    /// checks the limit.
    pub(crate) fn take_run(&mut self, is_wanted: impl Fn(u8) -> bool) -> &[u8] {
        let rest = self.buffer.get(self.position..).unwrap_or_default();
        let length = rest.iter().position(|byte| *byte == b'\n' || !is_wanted(*byte)).unwrap_or(rest.len());
        self.position += length;
        self.bytes += length;
        rest.get(..length).unwrap_or_default()
    }

    /// A fast path for a double-quoted text without escapes, if it is between these bytes and in the buffer already.
    /// `after` begins with the quote. The next [`ParserInput::take`] checks the limit.
    #[inline]
    pub(crate) fn take_between(&mut self, before: &[u8], after: &[u8]) -> Option<&[u8]> {
        let rest = self.buffer.get(self.position..)?.strip_prefix(before)?;
        let (text, rest) = rest.split_at_checked(memchr::memchr3(b'"', b'\\', b'\n', rest)?)?;
        let length = rest.starts_with(after).then_some(before.len() + text.len() + after.len())?;
        self.position += length;
        self.bytes += length;
        Some(text)
    }

    /// Takes the next byte, which must be there.
    #[inline]
    pub(crate) fn take(&mut self) -> SyntaxResult<u8> {
        let Some(byte) = self.peek(0)? else { return Err(SyntaxError::Truncated(self.line)) };
        self.position += 1;
        self.bytes += 1;
        self.line += u64::from(byte == b'\n');
        if self.bytes > VALUE_BYTES_MAX { Err(SyntaxError::LimitExceeded(self.line)) } else { Ok(byte) }
    }

    /// Takes bytes as long as they are wanted, but at most `max`.
    pub(crate) fn take_while(&mut self, max: usize, is_wanted: impl Fn(u8) -> bool) -> SyntaxResult<String> {
        let mut taken = String::new();
        while taken.len() < max && self.peek(0)?.is_some_and(&is_wanted) {
            taken.push(char::from(self.take()?));
        }
        Ok(taken)
    }

    /// Skips white space and comments, and returns the byte behind them.
    #[inline]
    pub(crate) fn peek_token(&mut self) -> SyntaxResult<Option<u8>> {
        match self.buffer.get(self.position) {
            Some(byte) if *byte > b' ' && *byte != self.comment.0 => Ok(Some(*byte)),
            _ => self.skip_to_token(),
        }
    }

    fn skip_to_token(&mut self) -> SyntaxResult<Option<u8>> {
        let (comment, length) = self.comment;
        loop {
            self.take_run(|byte| byte == b'\t');
            match self.peek(0)? {
                Some(b' ' | b'\t' | b'\n' | b'\r') => drop(self.take()?),
                Some(byte) if byte == comment && self.peek(length - 1)? == Some(comment) => {
                    self.take_while(usize::MAX, |byte| byte != b'\n')?;
                }
                other => return Ok(other),
            }
        }
    }

    /// Takes the next token if it is this byte.
    #[inline]
    pub(crate) fn accept(&mut self, byte: u8) -> SyntaxResult<bool> {
        let is_there = self.peek_token()? == Some(byte);
        if is_there {
            self.take()?;
        }
        Ok(is_there)
    }

    /// Takes these bytes, which must come next.
    #[inline]
    pub(crate) fn expect(&mut self, bytes: &[u8], reason: &'static str) -> SyntaxResult<()> {
        self.peek_token()?;
        for byte in bytes {
            if self.take()? != *byte {
                return Err(SyntaxError::Malformed(self.line, reason));
            }
        }
        Ok(())
    }

    /// The error for the current position. At the end of the input, that is a truncation.
    pub(crate) fn syntax_error(&mut self, reason: &'static str) -> SyntaxError {
        match self.peek(0) {
            Ok(Some(_)) => SyntaxError::Malformed(self.line, reason),
            Ok(None) => SyntaxError::Truncated(self.line),
            Err(error) => error,
        }
    }

    /// Takes up to `max` digits as the value of a byte.
    pub(crate) fn byte_in_digits(&mut self, max: usize, radix: u32) -> SyntaxResult<u8> {
        let digits = self.take_while(max, |byte| char::from(byte).is_digit(radix))?;
        u8::from_str_radix(&digits, radix)
            .map_err(|_| self.syntax_error("an escape sequence is not a valid byte"))
    }
}
