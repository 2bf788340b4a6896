//! The Lua literals in which Prosody stores data. Nothing is run: a name other than a constant is an error.

use crate::input::{ParserInput, SyntaxResult};
use smallvec::SmallVec;
use std::borrow::Cow;
use std::io::Read;

pub use crate::input::SyntaxError;

/// A Lua value.
#[derive(Clone, Debug, PartialEq)]
pub enum LuaValue {
    /// `nil`.
    Nil,
    /// `true` or `false`.
    Boolean(bool),
    /// A number.
    Number(f64),
    /// A string, which is bytes. Most are short, and need no allocation.
    Text(SmallVec<u8, 32>),
    /// A table: the values by position, and the others with their keys.
    Table(Vec<Self>, Vec<(Self, Self)>),
}

impl LuaValue {
    /// The string, if it is one in UTF-8.
    pub fn text(&self) -> Option<&str> {
        if let Self::Text(bytes) = self { str::from_utf8(bytes).ok() } else { None }
    }

    /// The number, also if it is written as a string.
    pub fn number(&self) -> Option<f64> {
        if let Self::Number(number) = self { Some(*number) } else { self.text()?.parse().ok() }
    }

    /// True unless it is `nil` or `false`, as in Lua.
    pub fn is_true(&self) -> bool {
        !matches!(self, Self::Nil | Self::Boolean(false))
    }

    /// The values of a table by position.
    pub fn list(&self) -> &[Self] {
        if let Self::Table(list, _) = self { list } else { &[] }
    }

    /// The other values of a table, with their keys.
    pub fn pairs(&self) -> &[(Self, Self)] {
        if let Self::Table(_, pairs) = self { pairs } else { &[] }
    }

    /// The pairs whose keys are strings. Bytes that are not UTF-8 are replaced, so that no entry disappears.
    pub fn named(&self) -> impl Iterator<Item = (String, &Self)> {
        self.keyed().map(|(key, value)| (key.into_owned(), value))
    }

    /// The pairs whose keys are strings, without a copy of each key.
    pub(crate) fn keyed(&self) -> impl Iterator<Item = (Cow<'_, str>, &Self)> {
        self.pairs().iter().filter_map(|(key, value)| match key {
            Self::Text(key) => Some((String::from_utf8_lossy(key), value)),
            _ => None,
        })
    }

    /// The value with this name in a table, or `nil`.
    pub fn get(&self, name: &str) -> &Self {
        let has_name = |key: &Self| matches!(key, Self::Text(key) if **key == *name.as_bytes());
        self.pairs().iter().find(|(key, _)| has_name(key)).map_or(&Self::Nil, |(_, value)| value)
    }

    /// The value with the key `false`, where Prosody keeps what is about the whole table.
    pub fn metadata(&self) -> &Self {
        self.pairs()
            .iter()
            .find(|(key, _)| *key == Self::Boolean(false))
            .map_or(&Self::Nil, |(_, value)| value)
    }
}

/// Reads the statements of a file: one `return VALUE;`, or any number of `item(VALUE);`.
pub struct LuaParser<R>(ParserInput<R>);

impl<R: Read> LuaParser<R> {
    /// A reader of these bytes.
    pub fn new(source: R) -> Self {
        Self(ParserInput::new(source, (b'-', 2)))
    }

    /// The value of the next statement. `None` at the end.
    ///
    /// # Errors
    /// The text is truncated, damaged or too large.
    pub fn next_statement(&mut self) -> SyntaxResult<Option<LuaValue>> {
        self.0.begin_value();
        if self.0.peek_token()?.is_none() {
            return Ok(None);
        }
        let value = match &*self.parse_word()? {
            "return" => self.parse_value(0)?,
            "item" => {
                self.0.expect(b"(", "a bracket of an item statement is missing")?;
                let value = self.parse_value(0)?;
                self.0.expect(b")", "a bracket of an item statement is missing")?;
                value
            }
            _ => return Err(self.0.syntax_error("a statement must be return or item")),
        };
        self.0.accept(b';')?;
        Ok(Some(value))
    }

    /// The bytes of the last statement.
    pub(crate) fn bytes(&self) -> usize {
        self.0.bytes
    }

    fn parse_word(&mut self) -> SyntaxResult<String> {
        self.0.take_while(usize::MAX, |byte| byte.is_ascii_alphanumeric() || byte == b'_')
    }

    fn parse_value(&mut self, depth: usize) -> SyntaxResult<LuaValue> {
        self.0.count_value(depth)?;
        match self.0.peek_token()? {
            Some(b'{') => self.parse_table(depth),
            Some(b'"' | b'\'') => self.parse_string(),
            Some(b'0'..=b'9' | b'-') => self.parse_number().map(LuaValue::Number),
            // Prosody writes infinity as `(1/0)`.
            Some(b'(') => {
                self.0.take()?;
                let dividend = self.parse_number()?;
                self.0.expect(b"/0)", "only infinity is allowed in brackets")?;
                Ok(LuaValue::Number(dividend / 0.0))
            }
            _ => {
                let word = self.parse_word()?;
                self.parse_constant(&word)
            }
        }
    }

    fn parse_constant(&mut self, word: &str) -> SyntaxResult<LuaValue> {
        match word {
            "nil" => Ok(LuaValue::Nil),
            "true" | "false" => Ok(LuaValue::Boolean(word == "true")),
            _ => Err(self.0.syntax_error("a value is missing")),
        }
    }

    fn parse_number(&mut self) -> SyntaxResult<f64> {
        let digits = self.0.take_while(64, |byte| byte.is_ascii_digit() || b"+-.eE".contains(&byte))?;
        digits.parse().map_err(|_| self.0.syntax_error("a number is malformed"))
    }

    fn parse_table(&mut self, depth: usize) -> SyntaxResult<LuaValue> {
        let mut list = Vec::new();
        let mut pairs = Vec::new();
        self.0.take()?;
        while !self.0.accept(b'}')? {
            match self.parse_field(depth + 1)? {
                (None, value) => list.push(value),
                (Some(LuaValue::Number(position)), value) if position == (list.len() + 1) as f64 => {
                    list.push(value)
                }
                (Some(key), value) => {
                    // An entry of an archive then needs no second allocation.
                    pairs.reserve(if pairs.is_empty() { 6 } else { 1 });
                    pairs.push((key, value));
                }
            }
            if !self.0.accept(b';')? && !self.0.accept(b',')? && self.0.peek_token()? != Some(b'}') {
                return Err(self.0.syntax_error("a separator is missing in a table"));
            }
        }
        Ok(LuaValue::Table(list, pairs))
    }

    /// A field of a table, with its key if it has one.
    fn parse_field(&mut self, depth: usize) -> SyntaxResult<(Option<LuaValue>, LuaValue)> {
        if let Some(key) = self.0.take_between(b"[\"", b"\"] = ").map(SmallVec::from) {
            self.0.count_value(depth)?;
            return Ok((Some(LuaValue::Text(key)), self.parse_value(depth)?));
        } else if self.0.accept(b'[')? {
            let key = self.parse_value(depth)?;
            self.0.expect(b"]", "a bracket of a key is missing")?;
            self.0.expect(b"=", "a key has no value")?;
            return Ok((Some(key), self.parse_value(depth)?));
        } else if !self.0.peek_token()?.is_some_and(|byte| byte.is_ascii_alphabetic() || byte == b'_') {
            return Ok((None, self.parse_value(depth)?));
        }
        self.0.count_value(depth)?;
        let word = self.parse_word()?;
        match self.0.accept(b'=')? {
            true => Ok((Some(LuaValue::Text(word.into_bytes().into())), self.parse_value(depth)?)),
            false => Ok((None, self.parse_constant(&word)?)),
        }
    }

    fn parse_string(&mut self) -> SyntaxResult<LuaValue> {
        if let Some(text) = self.0.take_between(b"\"", b"\"") {
            return Ok(LuaValue::Text(SmallVec::from(text)));
        }
        let quote = self.0.take()?;
        let mut bytes = SmallVec::new();
        loop {
            bytes.extend(self.0.take_run(|byte| byte != quote && byte != b'\\'));
            match self.0.take()? {
                b'\\' => bytes.push(self.parse_escape()?),
                byte if byte == quote => return Ok(LuaValue::Text(bytes)),
                byte => bytes.push(byte),
            }
        }
    }

    fn parse_escape(&mut self) -> SyntaxResult<u8> {
        if self.0.peek(0)?.is_some_and(|byte| byte.is_ascii_digit()) {
            return self.0.byte_in_digits(3, 10);
        }
        Ok(match self.0.take()? {
            b'a' => 7,
            b'b' => 8,
            b't' => b'\t',
            b'n' => b'\n',
            b'v' => 11,
            b'f' => 12,
            b'r' => b'\r',
            b'x' => self.0.byte_in_digits(2, 16)?,
            byte @ (b'\\' | b'"' | b'\'' | b'\n') => byte,
            _ => return Err(self.0.syntax_error("an escape sequence is unknown")),
        })
    }
}
