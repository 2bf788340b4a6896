//! Reads the attributes of a start tag from well-formed text, without building an element.

use memchr::memchr;

/// The names and values of the attributes of the tag at the beginning of `text`. Values keep their escapes, and names
/// their prefixes. This is meant for tags that the program has written itself, and avoids building an
/// [`Element`](crate::Element) for each message. On text that is not well-formed, the list ends early.
pub fn raw_attributes(text: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    let mut rest = text;
    std::iter::from_fn(move || {
        // Names are short, so a loop finds their ends sooner than `memchr`.
        let (before, quoted) =
            rest.split_at_checked(rest.iter().position(|byte| matches!(byte, b'\'' | b'"' | b'>'))?)?;
        let (quote, quoted) = quoted.split_first().filter(|(quote, _)| **quote != b'>')?;
        let (value, tail) = quoted.split_at_checked(memchr(*quote, quoted)?)?;
        rest = tail.get(1..)?;
        let name = before.strip_suffix(b"=")?;
        Some((name.get(name.iter().rposition(|byte| *byte == b' ')? + 1..)?, value))
    })
}

/// The value of one of the [`raw_attributes`].
#[must_use]
pub fn raw_attribute<'a>(text: &'a [u8], name: &str) -> Option<&'a str> {
    let (_, value) = raw_attributes(text).find(|(found, _)| *found == name.as_bytes())?;
    str::from_utf8(value).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_tag_counts() {
        let text = br#"<a x='1>2' y="it's z='3'" p:q=''><b z='4'/>"#;
        let found: Vec<_> = raw_attributes(text).collect();
        assert_eq!(found, [(&b"x"[..], &b"1>2"[..]), (b"y", b"it's z='3'"), (b"p:q", b"")]);
        assert_eq!(raw_attribute(text, "x"), Some("1>2"));
        assert_eq!(raw_attribute(text, "z"), None);
    }

    #[test]
    fn broken_text_ends_the_list() {
        for text in ["", "<a", "<a x='1", "<a 'x'", "x='1'", "<a/>"] {
            assert_eq!(raw_attributes(text.as_bytes()).count(), 0, "{text}");
        }
    }
}
