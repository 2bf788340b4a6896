//! The nodes of the ad-hoc commands for administrators (XEP-0133).

/// The beginning of the nodes of the commands that XEP-0133 defines.
pub const STANDARD_NODES: &str = "http://jabber.org/protocol/admin#";

/// The beginning of the nodes that are named by an operation.
pub const OPERATION_NODES: &str = "urn:stentor:operation#";
