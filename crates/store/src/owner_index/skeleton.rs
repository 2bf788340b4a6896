//! UTS 39: account names that a reader could confuse.

use sha2::{Digest, Sha256};
use stentor_xmpp::lowercase;
use unicode_security::confusable_detection::skeleton;

/// A digest that all addresses which look alike share.
pub(crate) type SkeletonDigest = [u8; 16];

/// Equal for two prepared addresses of one domain that a reader could confuse. It uses UTS 39's skeleton (section 4),
/// and ignores case like localparts do. So `0` looks like `o`, because it looks like `O`.
pub fn digest(address: &str) -> SkeletonDigest {
    let (local, domain) = super::split(address);
    let appearance = lowercase(skeleton(local));
    let digest = Sha256::new().chain_update(domain).chain_update("\0").chain_update(appearance).finalize();
    digest.first_chunk().copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::digest;
    use stentor_xmpp::prepare_localpart;

    #[test]
    fn similar_names_are_recognised() {
        for (one, other, looks_alike) in [
            ("paypal", "paypa1", true),
            ("paypal", "PayPal", true),
            ("paypal", "p\u{430}yp\u{430}l", true),
            ("bob", "b0b", true),
            ("marnie", "mamie", true),
            ("admin", "\u{430}dmin", true),
            ("cafe\u{301}", "caf\u{e9}", true),
            ("scope", "\u{455}\u{441}\u{43e}\u{440}\u{435}", true),
            ("alice", "a1ice", true),
            ("admin", "adm\u{ed}n", false),
            ("alice", "alicia", false),
            ("a.b", "a-b", false),
            ("romeo", "juliet", false),
        ] {
            let [one, other] =
                [one, other].map(|name| format!("{}@a.example", prepare_localpart(name).unwrap()));
            assert_eq!(digest(&one) == digest(&other), looks_alike, "{one} {other}");
        }
        assert_ne!(digest("bob@a.example"), digest("bob@b.example"));
    }

    /// Digests are stored. Other Unicode tables change some, and need a migration that rebuilds the owner index.
    #[test]
    fn unicode_version_matches_stored_digests() {
        assert_eq!(unicode_security::UNICODE_VERSION, (18, 0, 0));
    }
}
