//! The limits for streams and elements.

/// Limits that are checked while reading. The first byte beyond a limit ends the stream, unless it is
/// [shared](crate::Framer::share).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct XmlLimits {
    /// Bytes of one stanza or of the stream header. White space between stanzas does not count.
    pub stanza_bytes_max: u32,
    /// Nested elements. The stanza itself is 1.
    pub depth_max: u16,
    /// Attributes of one element. Namespace declarations do not count.
    pub attributes_max: u16,
    /// Namespace declarations that are in scope at the same time. The limit applies separately to the stream header.
    pub namespaces_max: u16,
    /// Elements in one stanza, including itself. A fortieth of them may be first-level children, or 200 if that is
    /// more.
    pub elements_max: u32,
    /// Bytes of the namespaces that the prefixes of one stanza stand for. Elements that are taken out of the stanza one
    /// by one each need their own copy. Common namespaces have less than 60 bytes.
    pub prefixed_bytes_max: u32,
}

impl XmlLimits {
    /// Before authentication. The limit is enough for a header, for SASL2 with all inline features, and for a
    /// certificate chain in base64. RFC 6120 13.12 requires at least 10,000 bytes.
    pub const BEFORE_AUTHENTICATION: Self = Self {
        stanza_bytes_max: 16 * 1024,
        depth_max: 16,
        attributes_max: 32,
        namespaces_max: 32,
        elements_max: 96,
        prefixed_bytes_max: 200_000,
    };
    /// For stanzas of clients. The largest common one has an avatar in base64.
    pub const CLIENT: Self = Self {
        stanza_bytes_max: 256 * 1024,
        depth_max: 64,
        attributes_max: 64,
        namespaces_max: 64,
        elements_max: 10_000,
        prefixed_bytes_max: 2_000_000,
    };
    /// For stanzas of other servers. They can contain whole stanzas of clients, so all limits are a little higher.
    pub const SERVER: Self = Self {
        stanza_bytes_max: 512 * 1024,
        depth_max: 80,
        attributes_max: 64,
        namespaces_max: 80,
        elements_max: 20_000,
        prefixed_bytes_max: 4_000_000,
    };
    /// For this server's own output in the store or on a link: received stanzas with some elements around them.
    pub const STORED: Self = Self {
        stanza_bytes_max: 16 * 1024 * 1024,
        depth_max: 256,
        attributes_max: 128,
        namespaces_max: 256,
        elements_max: 1_000_000,
        prefixed_bytes_max: u32::MAX,
    };
    /// For input that does not come from a stream: BOSH requests, and the XML of backends and scripts. Its size is
    /// limited where it arrives.
    pub const SUBMITTED: Self = Self { prefixed_bytes_max: Self::CLIENT.prefixed_bytes_max, ..Self::STORED };

    /// First-level children of one stanza. The number depends on `elements_max`. Common stanzas have a few. Each
    /// needs an entry in the outline, which is six times as large as the four bytes of `<a/>`.
    pub(crate) const fn children_max(&self) -> usize {
        let share = self.elements_max as usize / 40;
        if share < 200 { 200 } else { share }
    }
}

impl Default for XmlLimits {
    /// The strictest limits: [`XmlLimits::BEFORE_AUTHENTICATION`].
    fn default() -> Self {
        Self::BEFORE_AUTHENTICATION
    }
}

/// Bytes of a character or entity reference, including `&` and `;`. `&#x10FFFF;` has 10.
pub(crate) const REFERENCE_BYTES_MAX: usize = 16;
/// Bytes of an XML declaration. Common ones have less than 60.
pub(crate) const DECLARATION_BYTES_MAX: usize = 256;
/// How many times its content an element may take in the usual form. Names are written twice, in the start tag and in
/// the end tag, so ordinary XML stays below it.
pub(crate) const GROWTH_FACTOR_MAX: usize = 2;
/// Bytes that are allowed beyond [`GROWTH_FACTOR_MAX`], so that a short text with some escapes keeps the usual form.
pub(crate) const GROWTH_SLACK_BYTES: usize = 128;
/// Bytes of the prefixes that a stream header declares for stanzas. Each stanza that uses one gets its declaration.
/// Most headers have none.
pub(crate) const HEADER_DECLARATIONS_BYTES_MAX: usize = 256;
/// Bytes of the declarations that one tree keeps for prefixes in the values of attributes, counted at each use. Elements
/// that are taken out one by one each need their own copy. This is enough for thousands of typed elements.
pub(crate) const VALUE_DECLARATIONS_BYTES_MAX: usize = 256 * 1024;
/// Scratch buffers in the pool of a thread.
pub(crate) const POOL_MAX: usize = 16;
/// The largest scratch buffer that is pooled, in bytes. Larger ones are freed.
pub(crate) const POOLED_BYTES_MAX: usize = 16 * 1024;

const _: () = assert!(XmlLimits::SERVER.stanza_bytes_max < XmlLimits::STORED.stanza_bytes_max);
// A position in a stanza has 31 bits. The highest bit selects the text.
const _: () = assert!(XmlLimits::STORED.stanza_bytes_max < 1 << 31);
