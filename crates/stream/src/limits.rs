//! The limits of a client's stream.

use std::time::Duration;

use stentor_xml::XmlLimits;

/// The XML limits before a resource is bound. The longest valid element is a SASL response of 5,464 characters, and the
/// deepest is a bind request. The limits are not much higher than that.
pub const UNBOUND: XmlLimits = XmlLimits {
    stanza_bytes_max: 8 * 1024,
    depth_max: 8,
    attributes_max: 16,
    namespaces_max: 16,
    elements_max: 32,
    ..XmlLimits::BEFORE_AUTHENTICATION
};

const _: () = assert!(UNBOUND.stanza_bytes_max as usize > stentor_auth::limits::MESSAGE_TEXT_BYTES_MAX);
const _: () = assert!(UNBOUND.stanza_bytes_max as usize > STREAM_MANAGEMENT_ID_BYTES);

/// Bytes of an element during authentication, if a provider checks the host's logins.
pub const PROVIDER_LOGIN_BYTES: u32 = 24 * 1024;

const _: () =
    assert!(PROVIDER_LOGIN_BYTES as usize > stentor_auth::limits::PROVIDER_MESSAGE_TEXT_BYTES_MAX + 2_048);

/// The longest SM-ID that XEP-0198 5 allows. `<resume/>` contains one.
const STREAM_MANAGEMENT_ID_BYTES: usize = 4_000;

/// The XML limits after a resource is bound. 256 KiB are enough for avatars and thumbnails in base64.
pub const BOUND: XmlLimits = XmlLimits::CLIENT;

/// RFC 6120 13.12: a server must accept stanzas of 10,000 bytes.
const _: () = assert!(BOUND.stanza_bytes_max >= 10_000);

/// Failed authentications on one connection. The last one ends the stream. RFC 6120 6.4.5 asks for two to five
/// retries.
pub const AUTHENTICATIONS_MAX: u8 = 5;

const _: () = assert!(3 <= AUTHENTICATIONS_MAX && AUTHENTICATIONS_MAX <= 6);

/// Refused requests on one connection. The last one ends the stream. These are refused SASL mechanisms, failed binds,
/// stream management out of order, and registration requests of unauthenticated clients. A client that tries all six
/// SCRAM mechanisms in vain stays below it. The count starts again after a successful registration.
pub const REJECTIONS_MAX: u8 = 10;

/// Bytes of the tag that a client requests as the prefix of its resource (XEP-0386 3.2). A longer one is ignored.
pub const TAG_BYTES_MAX: usize = 64;

/// Bytes of the id of a client's installation (XEP-0388 2.3): a UUID has 36. A longer one is ignored.
pub const USER_AGENT_BYTES_MAX: usize = 64;

/// Bytes of the names of a client's software and device (XEP-0388 2.3). A longer one is ignored.
pub const AGENT_NAME_BYTES_MAX: usize = 100;

/// Random bytes that identify a token.
pub const TOKEN_NUMBER_BYTES: usize = 12;

/// Bytes of a language tag (BCP 47 calls 35 enough for all but private ones). A longer one is ignored.
pub const LANG_BYTES_MAX: usize = 35;

/// Random bytes in a stream id: unguessable (RFC 6120 4.7.3), 128 bits.
pub const STREAM_ID_BYTES: usize = 16;

/// Random bytes in a resourcepart made by the server. Nobody can guess it, so others learn it only by directed
/// presence. [`stentor_xmpp::is_resource_id`] depends on this number.
pub const RESOURCE_BYTES: usize = 12;

/// The longest time from the connection to a bound or resumed resource. Slow links need several seconds, and
/// attackers would use minutes.
pub const NEGOTIATION_TIMEOUT: Duration = Duration::from_secs(30);

/// The longest TLS handshake, from `<proceed/>` or from the connection.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// The longest time from the server's `</stream:stream>` to the client's. Then the connection is closed.
pub const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Bytes that a client may send per second on average.
pub const RATE_BYTES_PER_SECOND: u32 = 10_000;

/// Bytes that a client may send in a burst after a pause: two of the largest stanzas. Apps publish an avatar twice, as
/// an item and in the vCard.
pub const RATE_BURST_BYTES: u32 = 2 * BOUND.stanza_bytes_max;

/// The largest burst before a client has logged in.
pub const UNAUTHENTICATED_BURST_BYTES: u32 = 5 * RATE_BYTES_PER_SECOND;

/// The number of stanzas that a peer may send on a stream that we opened before it has responded to all our requests
/// (XEP-0288). This leaves room for some presence.
pub const PEER_EARLY_MAX: usize = 256;

/// Domains that another server may prove on one stream. A large service has some subdomains.
pub const PEER_DOMAINS_MAX: usize = 64;

/// Dialback keys of one stream that are checked at the same time. Each needs a connection.
pub const PEER_CHECKS_MAX: usize = 4;

/// Refused requests of another server. The last one ends its stream. Each attempt with a domain that it may not use
/// counts.
pub const PEER_REJECTIONS_MAX: u8 = 32;
