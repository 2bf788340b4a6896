//! The limits of certificates and their orders, with their reasons.

use std::time::Duration;

use stentor_engine::Backoff;

/// Bytes of a stored certificate and its issuers, in DER. Chains of public CAs have 2 to 6 KB.
pub(crate) const CHAIN_BYTES_MAX: usize = 24 << 10;

/// Records of the keystore, or changes of it, that are read at once.
pub(crate) const KEYSTORE_PAGE_SIZE: u32 = 128;

/// The interval for polling the keystore's log, to find changes of which a member was not notified.
pub(crate) const KEYSTORE_POLL_INTERVAL: Duration = Duration::from_secs(60);

/// Keys that one change encrypts with a new secret. The change is a stanza, and may go to another member.
pub(crate) const REENCRYPT_BATCH_MAX: usize = 8;

/// Changed domains or certificates that wait for the worker. After more, it looks at all domains again.
pub(crate) const CHANGED_NAMES_MAX: usize = 1_024;

/// Entries in a page of `certificate list`. Each can have several error messages of the CA.
pub(crate) const CERTIFICATES_PAGE_SIZE: usize = 100;

/// Stored certificates of which the log warns each day. The others expire later.
pub(crate) const CERTIFICATE_WARNINGS_MAX: usize = 100;

/// The time between two checks whether this member is in charge of orders, and whether one is due. They read no store.
pub(crate) const ORDER_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The timeout for an order. A CA tries to reach a name for up to a minute.
pub(crate) const ORDER_TIMEOUT: Duration = Duration::from_secs(300);

/// Seconds after the first, the second and later failures of a domain's orders. Let's Encrypt allows five in an hour.
pub(crate) const ORDER_RETRY_DELAYS: [u64; 5] = [60, 600, 6_000, 6 * 3_600, 24 * 3_600];

/// Longer retry delays shrink to this many seconds as the certificate nears its expiry.
pub(crate) const ORDER_RETRY_DELAY_NEAR_EXPIRY: u64 = 1_800;

/// Attempts that are retried at once if they were interrupted. Later ones count as failures.
pub(crate) const ORDERS_RESUMED_MAX: u32 = 3;

/// Attempts of a renewal that insist on all names of the old certificate.
pub(crate) const NAME_ATTEMPTS: u32 = 3;

/// Seconds after an order at which the names that the CA has refused are retried.
pub(crate) const MISSING_NAME_RETRY_DELAYS: [u64; 3] = [3_600, 24 * 3_600, 7 * 24 * 3_600];

/// Seconds for which a certificate is not duplicated by a request that finds names still refused. Let's Encrypt issues
/// five certificates with the same names, and then one in this time.
pub(crate) const DUPLICATE_INTERVAL: u64 = 34 * 3_600;

/// The most seconds that a domain waits if the CA asks for that. The limits of Let's Encrypt last for a week.
pub(crate) const RETRY_AFTER_MAX: u64 = 7 * 24 * 3_600;

/// The most seconds for which all other domains wait too, if the CA's rate limit is not specific to a name.
pub(crate) const CA_PAUSE_MAX: u64 = 900;

/// Names whose rate limits are remembered. For further names, each domain learns of the limit from its own order.
pub(crate) const PAUSED_NAMES_MAX: usize = 100;

/// The backoff for polling the state of an order.
pub(crate) const ACME_POLL_BACKOFF: Backoff = Backoff::from_millis(250, 4_000);

/// Bytes of a CA's response. The largest is a chain of certificates.
pub(crate) const ACME_RESPONSE_BYTES_MAX: usize = 1 << 20;

/// Characters of a CA's error message that are stored.
pub(crate) const ACME_REASON_CHARS_MAX: usize = 500;
