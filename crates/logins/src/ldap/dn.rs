//! Distinguished names (RFC 4514). A group may spell a member's DN in another way than the member's entry does.

/// A text that is equal for all spellings of a DN: in other case, with other spaces, or with other escapes. `None` if
/// the text is no DN.
pub(super) fn normalised(dn: &str) -> Option<String> {
    let mut names = Vec::new();
    for name in split(dn, b',') {
        let mut parts = split(name, b'+').map(part).collect::<Option<Vec<_>>>()?;
        parts.sort();
        names.push(parts.join("+"));
    }
    Some(names.join(","))
}

/// True if the text is a DN.
pub fn is_dn(text: &str) -> bool {
    normalised(text).is_some()
}

/// Splits at each separator that no backslash escapes.
fn split(text: &str, separator: u8) -> impl Iterator<Item = &str> {
    let mut is_escaped = false;
    text.split(move |character| {
        let was_escaped = is_escaped;
        is_escaped = !was_escaped && character == '\\';
        !was_escaped && character == char::from(separator)
    })
}

/// One `attribute=value`.
fn part(text: &str) -> Option<String> {
    let (attribute, value) = text.split_once('=')?;
    let attribute = attribute.trim().to_ascii_lowercase();
    let value = unescaped(value)?.to_lowercase();
    let value = value.split_whitespace().collect::<Vec<_>>().join(" ");
    let is_name = attribute.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-.".contains(&byte));
    (is_name && !attribute.is_empty()).then(|| format!("{attribute}={}", ldap3::dn_escape(value)))
}

fn unescaped(value: &str) -> Option<String> {
    let digit = |byte: u8| char::from(byte).to_digit(16).map(|digit| digit as u8);
    let mut bytes = value.bytes();
    let mut plain = Vec::with_capacity(value.len());
    while let Some(byte) = bytes.next() {
        if byte != b'\\' {
            plain.push(byte);
            continue;
        }
        let first = bytes.next()?;
        plain.push(match digit(first) {
            Some(high) => high << 4 | digit(bytes.next()?)?,
            None => first,
        });
    }
    String::from_utf8(plain).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spellings_of_one_dn_are_equal() {
        for (one, other, is_equal) in [
            ("CN=Juliet of Verona,DC=test", "cn = juliet  of verona , dc=TEST", true),
            (r"cn=Capulet\, Juliet,dc=test", r"cn=capulet\2C juliet,dc=test", true),
            (r"cn=J\C3\9Crgen,dc=test", "cn=jürgen,dc=test", true),
            ("cn=a+uid=b,dc=test", "UID=b+CN=a,dc=test", true),
            (r"cn=a\\,dc=test", r"cn=a\5c,dc=test", true),
            (r"cn=a\,dc=test", "cn=a,dc=test", false),
            ("cn=a b,dc=test", "cn=ab,dc=test", false),
        ] {
            assert_eq!(normalised(one).unwrap() == normalised(other).unwrap(), is_equal, "{one}");
        }
        for text in ["", "juliet", "example.org", "dc=a,", "=a", r"cn=a\", r"cn=\f", r"cn=\ff", "a b=c"] {
            assert!(!is_dn(text), "{text}");
        }
    }
}
