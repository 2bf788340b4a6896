//! Erlang terms as text, as ejabberd writes them into a dump and into columns of its database.

use crate::input::{ParserInput, SyntaxResult};
use std::io::Read;

pub use crate::input::SyntaxError;

/// An Erlang term.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ErlangTerm {
    /// An atom.
    Atom(String),
    /// An integer.
    Integer(i64),
    /// A binary, or a list that is written as a string.
    Bytes(Vec<u8>),
    /// A tuple.
    Tuple(Vec<Self>),
    /// A list. A map is a list of pairs.
    List(Vec<Self>),
    /// Something that no reader needs: a float, a large integer, a process, a reference or a function.
    Other,
}

impl ErlangTerm {
    /// The text of an atom, or of bytes in UTF-8.
    pub fn text(&self) -> Option<&str> {
        match self {
            Self::Atom(name) => Some(name),
            Self::Bytes(bytes) => str::from_utf8(bytes).ok(),
            // An empty string.
            Self::List(terms) if terms.is_empty() => Some(""),
            _ => None,
        }
    }

    /// The integer, unless it is negative.
    pub fn number(&self) -> Option<u64> {
        if let Self::Integer(number) = self { u64::try_from(*number).ok() } else { None }
    }

    /// The elements of a tuple or a list.
    pub fn parts(&self) -> &[Self] {
        if let Self::Tuple(terms) | Self::List(terms) = self { terms } else { &[] }
    }

    /// The element at this position.
    pub fn at(&self, position: usize) -> &Self {
        self.parts().get(position).unwrap_or(&Self::Other)
    }

    /// The value with this key in a list of pairs.
    pub fn get(&self, key: &str) -> &Self {
        self.parts()
            .iter()
            .find(|pair| pair.at(0).text() == Some(key))
            .map_or(&Self::Other, |pair| pair.at(1))
    }

    /// True if it is this atom.
    pub fn is_atom(&self, atom: &str) -> bool {
        matches!(self, Self::Atom(name) if name == atom)
    }

    /// The term in a column, where it has no dot at its end. `None` if the text is none.
    pub fn parse(text: &str) -> Option<Self> {
        let mut erlang_parser = ErlangParser::new(text.as_bytes());
        let term = erlang_parser.parse_value(0).ok()?;
        erlang_parser.0.accept(b'.').ok()?;
        erlang_parser.0.peek_token().ok()?.is_none().then_some(term)
    }
}

/// Reads terms that each end in a dot.
pub struct ErlangParser<R>(ParserInput<R>);

impl<R: Read> ErlangParser<R> {
    /// A reader of these bytes.
    pub fn new(source: R) -> Self {
        Self(ParserInput::new(source, (b'%', 1)))
    }

    /// The next term. `None` at the end.
    ///
    /// # Errors
    /// The text is truncated, damaged or too large.
    pub fn next_term(&mut self) -> SyntaxResult<Option<ErlangTerm>> {
        self.0.begin_value();
        if self.0.peek_token()?.is_none() {
            return Ok(None);
        }
        let term = self.parse_value(0)?;
        self.0.expect(b".", "a term is missing its final dot")?;
        Ok(Some(term))
    }

    fn parse_value(&mut self, depth: usize) -> SyntaxResult<ErlangTerm> {
        self.0.count_value(depth)?;
        match (self.0.peek_token()?, self.0.peek(1)?) {
            (Some(b'{'), _) => {
                self.parse_sequence(b'}', |reader| reader.parse_value(depth + 1)).map(ErlangTerm::Tuple)
            }
            (Some(b'['), _) => {
                self.parse_sequence(b']', |reader| reader.parse_value(depth + 1)).map(ErlangTerm::List)
            }
            (Some(b'#'), Some(b'{')) => {
                self.0.take()?;
                self.parse_sequence(b'}', |reader| reader.parse_pair(depth + 1)).map(ErlangTerm::List)
            }
            (Some(b'<'), Some(b'<')) => self.parse_binary(),
            (Some(b'<' | b'#'), _) => {
                self.0.take_while(256, |byte| byte != b'>')?;
                self.0
                    .expect(b">", "a process id or a reference is not terminated")
                    .map(|()| ErlangTerm::Other)
            }
            (Some(b'"'), _) => self.parse_string().map(ErlangTerm::Bytes),
            (Some(b'\''), _) => {
                Ok(ErlangTerm::Atom(String::from_utf8_lossy(&self.parse_string()?).into_owned()))
            }
            (Some(b'0'..=b'9' | b'-'), _) => self.parse_number(),
            (Some(b'a'..=b'z' | 0x80..), _) => {
                let is_name_char =
                    |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'@' | 0x80..);
                self.0.take_while(usize::MAX, is_name_char).map(ErlangTerm::Atom)
            }
            _ => Err(self.0.syntax_error("a term is missing")),
        }
    }

    /// The elements between the next byte and `end`.
    fn parse_sequence(
        &mut self,
        end: u8,
        element: impl Fn(&mut Self) -> SyntaxResult<ErlangTerm>,
    ) -> SyntaxResult<Vec<ErlangTerm>> {
        let mut terms = Vec::new();
        self.0.take()?;
        while !self.0.accept(end)? {
            if !terms.is_empty() && !self.0.accept(b',')? && !self.0.accept(b'|')? {
                return Err(self.0.syntax_error("a comma is missing"));
            }
            terms.push(element(self)?);
        }
        Ok(terms)
    }

    fn parse_pair(&mut self, depth: usize) -> SyntaxResult<ErlangTerm> {
        let key = self.parse_value(depth + 1)?;
        self.0.expect(b"=>", "a key has no value")?;
        Ok(ErlangTerm::Tuple(vec![key, self.parse_value(depth + 1)?]))
    }

    fn parse_number(&mut self) -> SyntaxResult<ErlangTerm> {
        let is_negative = self.0.accept(b'-')?;
        let digits = self.0.take_while(usize::MAX, |byte| byte.is_ascii_digit())?;
        if digits.is_empty() {
            return Err(self.0.syntax_error("a number has no digits"));
        } else if self.0.peek(0)? == Some(b'.') && self.0.peek(1)?.is_some_and(|byte| byte.is_ascii_digit()) {
            self.0.take()?;
            self.0.take_while(64, |byte| byte.is_ascii_digit() || b"e+-".contains(&byte))?;
            return Ok(ErlangTerm::Other);
        }
        Ok(digits.parse().map_or(ErlangTerm::Other, |number: i64| {
            ErlangTerm::Integer(if is_negative { -number } else { number })
        }))
    }

    /// A binary, whose segments are strings and bytes.
    fn parse_binary(&mut self) -> SyntaxResult<ErlangTerm> {
        let mut bytes = Vec::new();
        self.0.expect(b"<<", "a binary has no opening <<")?;
        while !self.0.accept(b'>')? {
            if self.0.peek_token()? == Some(b'"') {
                bytes.extend(self.parse_string()?);
                if self.0.accept(b'/')? {
                    self.0.expect(b"utf8", "a segment has an unknown type")?;
                }
            } else {
                bytes.push(self.0.byte_in_digits(3, 10)?);
            }
            self.0.accept(b',')?;
        }
        self.0.expect(b">", "a binary has no closing >>").map(|()| ErlangTerm::Bytes(bytes))
    }

    fn parse_string(&mut self) -> SyntaxResult<Vec<u8>> {
        let quote = self.0.take()?;
        let mut bytes = Vec::new();
        loop {
            match self.0.take()? {
                b'\\' => self.parse_escape(&mut bytes)?,
                byte if byte == quote => return Ok(bytes),
                byte => bytes.push(byte),
            }
        }
    }

    fn parse_escape(&mut self, bytes: &mut Vec<u8>) -> SyntaxResult<()> {
        if matches!(self.0.peek(0)?, Some(b'0'..=b'7')) {
            bytes.push(self.0.byte_in_digits(3, 8)?);
            return Ok(());
        }
        let byte = match self.0.take()? {
            b'b' => 8,
            b't' => b'\t',
            b'n' => b'\n',
            b'v' => 11,
            b'f' => 12,
            b'r' => b'\r',
            b'e' => 27,
            b's' => b' ',
            b'd' => 127,
            b'^' => self.0.take()? & 31,
            b'x' if self.0.peek(0)? == Some(b'{') => {
                self.0.take()?;
                let digits = self.0.take_while(6, |byte| byte.is_ascii_hexdigit())?;
                let character = u32::from_str_radix(&digits, 16).ok().and_then(char::from_u32);
                let character = character
                    .ok_or_else(|| self.0.syntax_error("an escape sequence is not a valid character"))?;
                bytes.extend(character.encode_utf8(&mut [0; 4]).bytes());
                return self.0.expect(b"}", "an escape sequence is not terminated");
            }
            b'x' => self.0.byte_in_digits(2, 16)?,
            byte => byte,
        };
        bytes.push(byte);
        Ok(())
    }
}
