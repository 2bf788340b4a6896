//! XEP-0175 Best Practices for Use of SASL ANONYMOUS, version 1.2: the addresses of guests, who log in without an
//! account. The form of such an address shows that it belongs to a guest.

use crate::BareJid;

/// The beginning of a guest's localpart.
const PREFIX: &str = "guest-";
/// Separates the stream's secret from the digits of a guest's address in a resumption id.
const STREAM_SEPARATOR: char = '-';
/// Random bytes in an address.
const BYTES: usize = 16;

/// The address for a guest at this domain. `None` if the domain is invalid.
pub fn guest(domain: &str, random: [u8; BYTES]) -> Option<BareJid> {
    let local = format!("{PREFIX}{:032x}", u128::from_be_bytes(random));
    BareJid::new(Some(&local), domain).ok()
}

/// True if this is the address of a guest.
pub fn is_guest(address: &BareJid) -> bool {
    digits(address).is_some()
}

fn digits(address: &BareJid) -> Option<&str> {
    let is_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    let digits = address.local().and_then(|local| local.strip_prefix(PREFIX));
    digits.filter(|digits| digits.len() == 2 * BYTES && digits.bytes().all(is_digit))
}

/// The id by which a client resumes its stream (XEP-0198 5). A guest gets a new address with each login, so the id also
/// encodes the stream's address. `stream` is a secret that only this client knows.
pub fn resumption_id(account: &BareJid, stream: &str) -> String {
    digits(account).map_or_else(|| stream.to_owned(), |digits| format!("{stream}{STREAM_SEPARATOR}{digits}"))
}

/// Splits a resumption id into the account that owns the stream, and the stream's secret. `account` is the one that
/// the client has logged in to.
pub fn parse_resumption_id(account: BareJid, id: &str) -> (BareJid, &str) {
    if !is_guest(&account) {
        return (account, id);
    }
    let earlier = id.split_once(STREAM_SEPARATOR).and_then(|(stream, digits)| {
        let earlier = BareJid::new(Some(&format!("{PREFIX}{digits}")), account.domain()).ok()?;
        is_guest(&earlier).then_some((earlier, stream))
    });
    earlier.unwrap_or((account, id))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn guest_addresses_are_recognised() {
        let address = guest("example.org", [0xa7; 16]).unwrap();
        assert_eq!(address.as_str(), "guest-a7a7a7a7a7a7a7a7a7a7a7a7a7a7a7a7@example.org");
        assert!(is_guest(&address));
        for other in ["guest-a7@example.org", "guest@example.org", "example.org"] {
            assert!(!is_guest(&BareJid::parse(other).unwrap()), "{other}");
        }
    }

    #[test]
    fn guest_finds_the_stream_of_an_earlier_address() {
        let [earlier, now] = [1, 2].map(|byte| guest("example.org", [byte; 16]).unwrap());
        let person = BareJid::parse("juliet@example.org").unwrap();
        let id = resumption_id(&earlier, "5ec7e7");
        assert_eq!(parse_resumption_id(now.clone(), &id), (earlier, "5ec7e7"));
        assert_eq!(resumption_id(&person, "5ec7e7"), "5ec7e7");
        // Only a guest can have had another address, and that address must also be a guest's.
        for (account, id) in [(&person, &*id), (&now, "5ec7e7"), (&now, "5ec7e7-juliet")] {
            assert_eq!(parse_resumption_id(account.clone(), id), (account.clone(), id));
        }
    }
}
