//! Slots for uploads (XEP-0363 1.2.0, 4 and 7): what an account may upload, once and soon.
//!
//! A file's name is a signature of its slot. A server with the key can check an upload without any lookup, so a slot
//! that one member of a cluster issued is valid at every other. Nobody without the key can guess the name of a file.
//! The upload URL also contains the slot's fields. The download URL has only the name, and reveals none of them.

mod space;

pub use space::UploadSpace;

use std::fmt;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hmac::{Hmac, KeyInit, Mac};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use sha2::Sha256;
use subtle::ConstantTimeEq;

/// For how long a slot can be used (XEP-0363 8).
pub const SLOT_TTL: Duration = Duration::from_secs(300);

/// How far the clocks of members may be apart.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(60);

/// Bytes of a signature that are in a name: 192 bits.
const NAME_BYTES: usize = 24;

/// The bit of a slot's number which says that the bits below it are those of a generation. 0.3.0 has a small count there.
const HAS_GENERATION: u64 = 1 << 31;
const GENERATION_BITS: u64 = HAS_GENERATION - 1;

/// The key that signs slots. All members of a cluster have the same.
#[derive(Clone)]
pub struct UploadSigningKey([u8; 32]);

impl UploadSigningKey {
    /// Derives a key that is used only for slots from the server's secret.
    #[must_use]
    pub fn derive(secret: &[u8]) -> Self {
        Self(sign(secret, &[b"uploads"]))
    }
}

impl fmt::Debug for UploadSigningKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SlotKey")
    }
}

/// An upload that is allowed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UploadSlot {
    /// The bare JID of the file's owner.
    pub account: String,
    /// Its exact size.
    pub bytes: u64,
    /// When the slot was issued, in milliseconds since 1970.
    pub issued_at: u64,
    /// Distinguishes slots that were issued to an account in the same millisecond, and names the account's generation.
    pub number: u64,
}

impl UploadSlot {
    /// The number of a slot, from the low bits of the client's attachment, of a count of requests, and of the account's
    /// generation. The generation has no field of its own, so that a member with 0.3.0 can check the signature.
    #[must_use]
    pub fn number(attachment: u64, count: u64, generation: Option<u64>) -> u64 {
        let generation = generation.map_or(0, |generation| HAS_GENERATION | (generation & GENERATION_BITS));
        (attachment << 48) | ((count & 0xffff) << 32) | generation
    }

    /// Whether the slot was issued in this generation of its account. `None` if it names no generation.
    #[must_use]
    pub fn is_of_generation(&self, generation: u64) -> Option<bool> {
        let is_same = self.number & GENERATION_BITS == generation & GENERATION_BITS;
        (self.number & HAS_GENERATION != 0).then_some(is_same)
    }

    /// The file's name, which cannot be guessed: 32 letters, digits, `-` and `_`.
    #[must_use]
    pub fn name(&self, key: &UploadSigningKey) -> String {
        let numbers = [self.bytes, self.issued_at, self.number].map(u64::to_be_bytes);
        let [bytes, issued_at, number] = &numbers;
        let signature = sign(&key.0, &[bytes, issued_at, number, self.account.as_bytes()]);
        URL_SAFE_NO_PAD.encode(signature.get(..NAME_BYTES).unwrap_or(&signature))
    }

    /// Encodes the slot as a URL-safe ticket, which the client sends back with the upload.
    #[must_use]
    pub fn ticket(&self) -> String {
        let Self { account, bytes, issued_at, number } = self;
        URL_SAFE_NO_PAD.encode(format!("{bytes} {issued_at} {number} {account}"))
    }

    /// Decodes a ticket. Returns the slot if `name` is its signature under `key` and it has not expired.
    #[must_use]
    pub fn verify(ticket: &str, name: &str, key: &UploadSigningKey, now: Duration) -> Option<Self> {
        let text = String::from_utf8(URL_SAFE_NO_PAD.decode(ticket).ok()?).ok()?;
        let mut parts = text.splitn(4, ' ');
        let mut number = || parts.next()?.parse::<u64>().ok();
        let bytes = number()?;
        let issued_at = number()?;
        let number = number()?;
        let slot = Self { account: parts.next()?.to_owned(), bytes, issued_at, number };
        let is_ours = bool::from(slot.name(key).as_bytes().ct_eq(name.as_bytes()));
        let issued_at = Duration::from_millis(slot.issued_at);
        let is_valid = issued_at <= now + CLOCK_TOLERANCE && now <= issued_at + SLOT_TTL + CLOCK_TOLERANCE;
        (is_ours && is_valid).then_some(slot)
    }
}

fn sign(key: &[u8], parts: &[&[u8]]) -> [u8; 32] {
    let mut mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes keys of any length");
    for part in parts {
        mac.update(part);
    }
    mac.finalize().into_bytes().into()
}

/// Percent-encodes every byte except letters, digits and `-._~` (RFC 3986 2.1, 2.3).
pub fn percent_encode(text: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(text, RESERVED).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_fresh_valid_slot_is_accepted() {
        let key = UploadSigningKey::derive(b"secret");
        let slot = UploadSlot {
            account: "romeo@montague.tld".into(),
            bytes: 23_456,
            issued_at: 1_000_000_000,
            number: 7,
        };
        let ticket = slot.ticket();
        let name = slot.name(&key);
        assert_eq!(name.len(), 32);
        let at = |seconds: i64| Duration::from_secs(1_000_000_u64.saturating_add_signed(seconds));
        let check = |what: &str,
                     ticket: &str,
                     name: &str,
                     key: &UploadSigningKey,
                     now: Duration,
                     expected: bool| {
            assert_eq!(UploadSlot::verify(ticket, name, key, now), expected.then(|| slot.clone()), "{what}");
        };
        check("at once", &ticket, &name, &key, at(0), true);
        check("five minutes later", &ticket, &name, &key, at(300), true);
        check("by a clock that is behind", &ticket, &name, &key, at(-59), true);
        check("too late", &ticket, &name, &key, at(361), false);
        check("too early", &ticket, &name, &key, at(-61), false);
        check("another key", &ticket, &name, &UploadSigningKey::derive(b"other"), at(0), false);
        let larger = UploadSlot { bytes: 23_457, ..slot.clone() };
        check("another size", &larger.ticket(), &name, &key, at(0), false);
        let later = UploadSlot { issued_at: 1_000_000_001, ..slot.clone() };
        check("another time", &later.ticket(), &name, &key, at(0), false);
        let other = UploadSlot { account: "tybalt@capulet.lit".into(), ..slot.clone() };
        check("another account", &other.ticket(), &name, &key, at(0), false);
        check("no ticket", "", &name, &key, at(0), false);
        assert_ne!(name, UploadSlot { number: 8, ..slot.clone() }.name(&key));
    }
}
