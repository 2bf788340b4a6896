//! XMPP addresses, stanzas, errors, namespaces, and counters of stream management.
//!
//! # Guarantees
//!
//! - An address is normalised once, when it enters the server, and then compared byte by byte.
//! - A forwarded stanza declares every namespace that it uses.
//! - One file writes all stanza errors, and one writes all stream errors.
pub mod limits;
pub mod ns;

mod devices;
mod error;
mod jid;
mod sm;
mod stanza;
mod xep_0175_guests;

pub use devices::{
    device_name, has_device_name, is_resource_id, is_unnamed_resource, resource_id, tag_address,
    unnamed_resource,
};
pub use error::{StanzaCondition, StanzaError, StanzaErrorType, StreamCondition, StreamError};
pub use jid::{
    BareJid, FullJid, Jid, JidError, PasswordError, folded, legacy_localpart, lowercase,
    nickname_comparison_key, prepare_domainpart, prepare_localpart, prepare_password, prepare_resourcepart,
};
pub use sm::{StanzaCounter, StreamManagementError, UnackedQueue};
pub use stanza::{InvalidStanzaError, IqType, MessageType, PresenceType, Stanza, StanzaKind, StanzaType};
pub use xep_0175_guests::{guest, is_guest, parse_resumption_id, resumption_id};
