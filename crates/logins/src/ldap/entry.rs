//! An entry that a search has found (RFC 4511 4.5.2). `ldap3` has a reader too, but it panics on what it does not
//! expect, and tells attributes apart by their case.

use ldap3::asn1::StructureTag;

/// An entry in a search result: its DN and its attributes.
#[derive(Debug, Default)]
pub(super) struct LdapEntry {
    pub(super) dn: String,
    /// The names have their options, such as `member;range=0-1499`.
    attributes: Vec<(String, Vec<Vec<u8>>)>,
}

impl LdapEntry {
    /// `None` if it is malformed.
    pub(super) fn parse(tag: StructureTag) -> Option<Self> {
        let text = |tag: StructureTag| String::from_utf8(tag.expect_primitive()?).ok();
        let attribute = |tag: StructureTag| {
            let mut parts = tag.expect_constructed()?.into_iter();
            let name = text(parts.next()?)?;
            let values = parts.next()?.expect_constructed()?;
            Some((name, values.into_iter().map(StructureTag::expect_primitive).collect::<Option<_>>()?))
        };
        let mut parts = tag.expect_constructed()?.into_iter();
        let dn = text(parts.next()?)?;
        let attributes = parts.next()?.expect_constructed()?;
        Some(Self { dn, attributes: attributes.into_iter().map(attribute).collect::<Option<_>>()? })
    }

    /// The values of an attribute, or of the range that the entry has.
    pub(super) fn values(&self, attribute: &str) -> impl Iterator<Item = &[u8]> {
        self.named(attribute).flat_map(|(_, values)| values).map(Vec::as_slice)
    }

    /// The values of an attribute that are valid UTF-8.
    pub(super) fn texts(&self, attribute: &str) -> impl Iterator<Item = &str> {
        self.values(attribute).filter_map(|value| str::from_utf8(value).ok())
    }

    /// The number of the first value that is still missing. Active Directory sends at most 1,500 values at a time.
    pub(super) fn next_range(&self, attribute: &str) -> Option<u64> {
        let mut ranges = self.named(attribute).filter_map(|(range, _)| range?.split_once('-'));
        ranges.find_map(|(_, last)| last.parse::<u64>().ok()?.checked_add(1))
    }

    fn named(&self, attribute: &str) -> impl Iterator<Item = (Option<&str>, &Vec<Vec<u8>>)> {
        self.attributes.iter().filter_map(move |(name, values)| {
            let (name, range) = name
                .split_once(";range=")
                .map_or((&**name, None), |(bare_name, range)| (bare_name, Some(range)));
            name.eq_ignore_ascii_case(attribute).then_some((range, values))
        })
    }

    /// An entry with these attributes and values.
    #[cfg(test)]
    pub(super) fn with_values(dn: &str, values: &[(&str, &[u8])]) -> Self {
        let attributes = values.iter().map(|(name, value)| ((*name).to_owned(), vec![value.to_vec()]));
        Self { dn: dn.to_owned(), attributes: attributes.collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_name_the_next_value() {
        for (name, values, next) in [
            ("Member", 1, None),
            ("member;range=0-1499", 1, Some(1500)),
            ("member;range=1500-*", 1, None),
            ("memberOf;range=0-9", 0, None),
        ] {
            let entry = LdapEntry::with_values("cn=a", &[(name, b"cn=b")]);
            assert_eq!((entry.texts("member").count(), entry.next_range("member")), (values, next), "{name}");
        }
    }
}
