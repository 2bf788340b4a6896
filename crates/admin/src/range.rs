//! The part of a list of addresses that a page is taken from.

use std::borrow::Cow;

use stentor_xmpp::{JidError, lowercase, prepare_domainpart, prepare_localpart};

use crate::limits::CONTROL_PAGE_ENTRIES_MAX;
use crate::{ControlError, OperationResult};

/// The longest localpart (RFC 7622 3.3), which is more than anybody types.
const PREFIX_BYTES_MAX: usize = 1_023;

/// The addresses that have a given prefix and sort after a given address. Reading starts at the first match, so a
/// search costs no more than a page.
pub(crate) struct AddressRange {
    prefix: String,
    /// An exclusive lower bound of the addresses in the range.
    pub(crate) after: Option<String>,
    pub(crate) limit: usize,
}

impl AddressRange {
    pub(crate) fn new(
        prefix: Option<String>,
        after: Option<String>,
        limit: Option<u16>,
    ) -> OperationResult<Self> {
        let prefix = prepare_prefix(prefix.unwrap_or_default().trim());
        if prefix.len() > PREFIX_BYTES_MAX || prefix.contains(char::is_control) {
            return Err(ControlError::bad_request(
                "no address begins with this prefix; check it for invalid characters",
            ));
        }
        let mut start = prefix.clone();
        let last = start.pop().and_then(|last| (' '..last).next_back());
        let before = last.map(|last| format!("{start}{last}{}", char::MAX));
        let limit = limit.map_or(CONTROL_PAGE_ENTRIES_MAX, usize::from).clamp(1, CONTROL_PAGE_ENTRIES_MAX);
        Ok(Self { prefix, after: after.max(before), limit })
    }

    pub(crate) fn contains(&self, address: &str) -> bool {
        address.starts_with(&self.prefix)
    }
}

/// Prepares the beginning of an address as a whole address is prepared (RFC 7622).
fn prepare_prefix(prefix: &str) -> String {
    let Some((local, domain)) = prefix.split_once('@') else {
        return prepare_part(prefix, prepare_localpart);
    };
    format!("{}@{}", prepare_part(local, prepare_localpart), prepare_domain_prefix(domain))
}

/// Prepares the beginning of a domain. It may be incomplete, so each of its labels is prepared by itself.
pub(crate) fn prepare_domain_prefix(domain: &str) -> String {
    let labels: Vec<String> =
        domain.split('.').map(|label| prepare_part(label, prepare_domainpart)).collect();
    labels.join(".")
}

/// Prepares one part of a prefix. An invalid part is only put in lower case, because a valid one may begin with it.
fn prepare_part(part: &str, prepare: fn(&str) -> Result<Cow<'_, str>, JidError>) -> String {
    prepare(part).map_or_else(|_| lowercase(part.chars()), Cow::into_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_is_prepared_like_an_address() {
        for (prefix, address, is_match) in [
            ("", "jürgen@bücher.example", true),
            ("JU\u{308}R", "jürgen@bücher.example", true),
            ("\u{ff4a}ür", "jürgen@bücher.example", true),
            ("ju\u{308}rgen@", "jürgen@bücher.example", true),
            ("jürgen@BU\u{308}", "jürgen@bücher.example", true),
            ("jürgen@xn--bcher-kva.example", "jürgen@bücher.example", true),
            ("jürgen@xn--bcher-kva.My-", "jürgen@bücher.my-town.example", true),
            ("jürgen@bücher.", "jürgen@bücherei.example", false),
            ("a@127.0", "a@127.0.0.1", true),
            ("jur", "jürgen@bücher.example", false),
        ] {
            let range = AddressRange::new(Some(prefix.to_owned()), None, None).unwrap();
            assert_eq!(range.contains(address), is_match, "{prefix}");
            assert!(!is_match || range.after.as_deref() < Some(address), "{prefix}");
        }
    }
}
