//! XMPP addresses, stanzas, errors, namespaces, and counters of stream management.
pub mod limits;
pub mod ns;

mod error;
mod jid;
mod sm;
mod stanza;
mod xep_0175_guests;

pub use error::{Condition, ErrorType, StanzaError, StreamCondition, StreamError};
pub use jid::{
    BareJid, FullJid, Jid, JidError, PasswordError, compared_nickname, folded, prepare_domainpart,
    prepare_localpart, prepare_password, prepare_resourcepart, spelling_elsewhere,
};
pub use sm::{Counter, StreamManagementError, Unacknowledged};
pub use stanza::{IqType, Kind, MessageType, PresenceType, Stanza, StanzaFault, StanzaType};
pub use xep_0175_guests::{guest, is_guest, resumption_id, to_be_resumed};
