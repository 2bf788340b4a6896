//! Tickets with which a client resumes its TLS session at any member of a cluster (RFC 8446 4.6.1).
//!
//! A ticket is `day (8) | random (16) | ChaCha20-Poly1305(session)`. Each has a key of its own, which also depends on
//! the server's certificate. The members' secret is long-lived, so only TLS 1.3 gets tickets: it exchanges keys again
//! when it resumes, and the secret cannot decrypt recorded traffic.

use aws_lc_rs::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use aws_lc_rs::hmac::{self, HMAC_SHA256};

/// A ticket is valid for at least this many seconds, and for less than twice as many.
pub(crate) const DAY: u32 = 86_400;

/// The secret from which all members derive the keys of tickets.
#[derive(Debug)]
pub struct TlsTicketSecret(hmac::Key);

impl TlsTicketSecret {
    /// Derives the ticket secret from a secret that the members share for another purpose.
    pub fn new(shared: &[u8; 32]) -> Self {
        let derived = hmac::sign(&hmac::Key::new(HMAC_SHA256, shared), b"stentor TLS tickets");
        Self(hmac::Key::new(HMAC_SHA256, derived.as_ref()))
    }

    /// The ticket for a session that began with this certificate. `now` is in seconds since 1970.
    pub(crate) fn seal(&self, now: u64, certificate: &[u8], session: &[u8]) -> Option<Vec<u8>> {
        let mut random = [0; 16];
        getrandom::fill(&mut random).ok()?;
        let head = [&(now / u64::from(DAY)).to_be_bytes()[..], &random].concat();
        let mut sealed = session.to_vec();
        self.key(&head, certificate)?
            .seal_in_place_append_tag(only_nonce(), Aad::empty(), &mut sealed)
            .ok()?;
        Some([head, sealed].concat())
    }

    /// The session in a ticket. `None` if the ticket is forged, too old, or for another certificate.
    pub(crate) fn open(&self, now: u64, certificate: &[u8], ticket: &[u8]) -> Option<Vec<u8>> {
        let (head, sealed) = ticket.split_at_checked(8 + 16)?;
        // Another member's clock may be a little ahead.
        if u64::from_be_bytes(*head.first_chunk()?).abs_diff(now / u64::from(DAY)) > 1 {
            return None;
        }
        let mut sealed = sealed.to_vec();
        Some(
            self.key(head, certificate)?
                .open_in_place(only_nonce(), Aad::empty(), &mut sealed)
                .ok()?
                .to_vec(),
        )
    }

    fn key(&self, head: &[u8], certificate: &[u8]) -> Option<LessSafeKey> {
        let key = hmac::sign(&self.0, &[head, certificate].concat());
        UnboundKey::new(&CHACHA20_POLY1305, key.as_ref()).ok().map(LessSafeKey::new)
    }
}

/// The nonce of every ticket. It can be constant, because each key seals only once.
fn only_nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; 12])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticket_opens_only_unchanged_and_in_time() {
        let secret = TlsTicketSecret::new(&[1; 32]);
        let day = u64::from(DAY);
        let ticket = secret.seal(9 * day, b"certificate", b"session").unwrap();
        assert_eq!(secret.open(11 * day - 1, b"certificate", &ticket).unwrap(), b"session");
        assert_eq!(secret.open(11 * day, b"certificate", &ticket), None);
        assert_eq!(secret.open(9 * day, b"another", &ticket), None);
        assert_eq!(TlsTicketSecret::new(&[2; 32]).open(9 * day, b"certificate", &ticket), None);
        for at in 0..ticket.len() {
            let mut changed = ticket.clone();
            changed[at] ^= 1;
            assert_eq!(secret.open(9 * day, b"certificate", &changed), None, "byte {at}");
            assert_eq!(secret.open(9 * day, b"certificate", &ticket[..at]), None, "{at} bytes");
        }
    }
}
