//! Errors in the XML of a stream.

/// Why a stream's bytes were refused. The bytes after the error were not read.
///
/// Positions count from the first byte after the last [`restart`](crate::Framer::restart).
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum XmlError {
    /// Not well-formed XML 1.0, or not UTF-8 (RFC 6120 4.9.3.13 `not-well-formed`).
    #[error("not well-formed at byte {0}")]
    NotWellFormed(u64),
    /// An undeclared prefix, or wrong use of a reserved one (RFC 6120 4.9.3.2 `bad-namespace-prefix`).
    #[error("undeclared or misused namespace prefix at byte {0}")]
    BadNamespacePrefix(u64),
    /// A DTD, a comment, a processing instruction, or an unknown entity (RFC 6120 11.1 `restricted-xml`).
    #[error("restricted XML at byte {0}")]
    Restricted(u64),
    /// A stream inside the stream: a first-level element with the name and namespace of the stream element. No
    /// protocol has this. A reader that does not count the depth would mistake it for the stream (`invalid-xml`).
    #[error("a stream inside the stream at byte {0}")]
    Nested(u64),
    /// The XML declaration names an encoding that is not UTF-8 (RFC 6120 11.6 `unsupported-encoding`).
    #[error("unsupported encoding")]
    UnsupportedEncoding,
    /// A limit was exceeded (`policy-violation`).
    #[error("limit passed: {0:?}")]
    Limit(XmlLimitKind),
}

/// The exceeded limit. Each is a field of [`XmlLimits`](crate::XmlLimits).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum XmlLimitKind {
    /// `stanza_bytes_max`
    StanzaBytes,
    /// `depth_max`
    Depth,
    /// `attributes_max`
    Attributes,
    /// `namespaces_max`
    Namespaces,
    /// `elements_max`. Also for first-level children, which may be a fortieth of that, or 200 if that is more.
    Elements,
    /// `prefixed_bytes_max`. Also for the declarations of a stream header, which have a fixed limit.
    PrefixedBytes,
}
