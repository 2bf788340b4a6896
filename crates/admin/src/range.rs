//! The part of a list of addresses that a page is taken from.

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
        let prefix = prefix.unwrap_or_default().trim().to_lowercase();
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
