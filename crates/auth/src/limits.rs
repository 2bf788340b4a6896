//! The limits for data from clients, the store and certificates.

use stentor_xmpp::limits::PART_BYTES_MAX;

/// Bytes of one SASL message after decoding. Its element must fit into a stanza before authentication, 8 KiB. With an
/// authorization identity and a user name of full length, PLAIN has room for a password of 1,000 bytes. SCRAM sends
/// no password.
pub const MESSAGE_BYTES_MAX: usize = 4_096;

/// Bytes of one SASL message as base64 text.
pub const MESSAGE_TEXT_BYTES_MAX: usize = MESSAGE_BYTES_MAX.div_ceil(3) * 4;

/// Bytes of a message for a provider, after decoding. A token with 200 groups has about 10,000.
pub const PROVIDER_MESSAGE_BYTES_MAX: usize = 16 * 1_024;

/// Bytes of a message for a provider, as base64 text.
pub const PROVIDER_MESSAGE_TEXT_BYTES_MAX: usize = PROVIDER_MESSAGE_BYTES_MAX.div_ceil(3) * 4;

/// Random bytes in the server's nonce. They are 24 characters in base64, without padding.
pub const NONCE_RANDOM_BYTES: usize = 18;

/// Bytes of a salt that this server creates.
pub const SALT_BYTES: usize = 16;

/// Bytes of a salt in a stored credential. Other servers, whose accounts may be imported, use up to 36.
pub const SALT_BYTES_MAX: usize = 128;

/// The lowest number of PBKDF2 iterations in a stored credential. RFC 5802 5.1 asks servers to announce at least this
/// number.
pub const ITERATIONS_MIN: u32 = 4_096;

/// The number of PBKDF2 iterations for a credential, unless the administrator sets a higher one.
pub const ITERATIONS_DEFAULT: u32 = 10_000;

/// The highest number of PBKDF2 iterations in a stored credential. They keep a thread busy for a fraction of a
/// second.
pub const ITERATIONS_MAX: u32 = 1_000_000;

/// Bytes of a stored credential. Three hash functions with the longest salts need less than 1,500.
pub const CREDENTIAL_BYTES_MAX: usize = 4_096;

/// How long a token is valid, in milliseconds (XEP-0484 4.2): 60 days. A client that logs in during the last 30 days
/// gets a new token.
pub const TOKEN_TTL_MILLISECONDS: u64 = 60 * 24 * 3_600 * 1_000;

/// Addresses in one client certificate. A certificate with more is refused.
pub const CERTIFICATE_ADDRESSES_MAX: usize = 64;

const _: () = assert!(3 * PART_BYTES_MAX + 1_000 + 3 <= MESSAGE_BYTES_MAX);
const _: () = assert!(MESSAGE_TEXT_BYTES_MAX + 1_024 <= 8 * 1_024);
const _: () = assert!(ITERATIONS_MIN <= ITERATIONS_DEFAULT && ITERATIONS_DEFAULT <= ITERATIONS_MAX);
const _: () = assert!(SALT_BYTES <= SALT_BYTES_MAX);
