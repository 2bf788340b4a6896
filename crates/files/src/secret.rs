//! Passwords and secrets that have a file of their own.

use zeroize::Zeroizing;

/// The secret in a file. People add blanks, quotes, comments and empty lines, but a secret can also contain such
/// characters. So there can be two readings, and a caller that can check them with the peer tries both.
pub struct SecretLine {
    /// The first line that is neither empty nor a comment, without blanks and quotes around it.
    pub plain: Zeroizing<String>,
    /// The secret's line, untrimmed. Set only if it is the first line and has blanks or quotes around it.
    pub verbatim: Option<Zeroizing<String>>,
}

/// Reads the secret in the text of a file.
///
/// # Errors
/// The reason why there is no secret, phrased to follow the file's name.
pub fn parse_secret_line(text: &[u8]) -> Result<SecretLine, &'static str> {
    let lines = || text.split(|byte| *byte == b'\n');
    let filled = || lines().map(<[u8]>::trim_ascii).filter(|line| !line.is_empty());
    let line = filled().find(|line| !is_comment(line)).or_else(|| filled().next());
    let line = line.ok_or("has no password in its first line")?;
    let owned = |line: &[u8]| str::from_utf8(line).ok().map(|line| Zeroizing::new(line.to_owned()));
    let plain = owned(unquoted(line)).ok_or("has a first line that is not UTF-8: save the file as UTF-8")?;
    let is_reading = |first: &&[u8]| first.trim_ascii() == line && *first != plain.as_bytes();
    Ok(SecretLine { verbatim: lines().next().filter(is_reading).and_then(owned), plain })
}

/// A secret can begin with `#` too, but hardly with a blank after that.
fn is_comment(line: &[u8]) -> bool {
    matches!(line, [b'#'] | [b'#', b' ' | b'\t', ..])
}

/// The text between a pair of quotes, or else the whole text.
pub fn unquoted(text: &[u8]) -> &[u8] {
    match text {
        [b'"', inner @ .., b'"'] | [b'\'', inner @ .., b'\''] if !inner.is_empty() => inner,
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decorated_secret_has_both_readings() {
        for (text, plain, verbatim) in [
            ("abc", "abc", None),
            ("a b#c\nmore\n", "a b#c", None),
            ("\n \nabc\n\n", "abc", None),
            (" abc\t\n", "abc", Some(" abc\t")),
            ("\"abc\"\n", "abc", Some("\"abc\"")),
            ("' abc'", " abc", Some("' abc'")),
            ("\"abc", "\"abc", None),
            ("\"\"", "\"\"", None),
            ("# of the bridge\n\nabc\n", "abc", None),
            ("#abc\n", "#abc", None),
            ("# of the bridge\n#abc\n", "#abc", None),
            ("#abc\na note", "#abc", None),
        ] {
            let read = parse_secret_line(text.as_bytes()).unwrap();
            assert_eq!(
                (read.plain.as_str(), read.verbatim.as_deref().map(String::as_str)),
                (plain, verbatim),
                "{text:?}"
            );
        }
        assert_eq!(*parse_secret_line(b"# B\xfcro\nabc").unwrap().plain, "abc");
        for text in [&b""[..], b" \n\n", b"B\xfcro"] {
            assert!(parse_secret_line(text).is_err(), "{text:?}");
        }
    }
}
