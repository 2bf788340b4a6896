//! Requests of operators about an account's contact requests and presence. They store nothing new, and a member of
//! 0.5.0 refuses them.

use serde::{Deserialize, Serialize};
use stentor_xmpp::BareJid;

const CONTACTS: &str = "urn:stentor:contacts:1";

elements! { CONTACTS;
    /// In an operator's query for the roster: the result also gets each [`ContactRequest`]. 0.5.0 ignores it.
    IncludeRequests = "requests" {}
    /// A subscription request that waits for the account's answer, with the beginning of its text.
    ContactRequest = "request" { jid: String, status: Option<String> }
    /// Denies the subscription request of this address. Without one, the error is `item-not-found`.
    DeclineRequest = "decline" -> () { jid: BareJid }
}

as_json! { "urn:stentor:presence:1";
    ListPresence = "list" -> PresenceList, PresenceList = "clients",
}

/// Asks an account for the presence of its clients.
#[derive(Debug, Serialize, Deserialize)]
pub struct ListPresence {}

/// The presence of an account's available clients.
#[derive(Debug, Serialize, Deserialize)]
pub struct PresenceList {
    /// One entry for each client.
    pub clients: Vec<ClientPresence>,
}

/// The presence that a client has last sent to its contacts.
#[derive(Debug, Serialize, Deserialize)]
pub struct ClientPresence {
    /// The client's resource.
    pub resource: String,
    /// One of the four values of RFC 6121 4.7.2.1.
    pub show: Option<String>,
    /// The beginning of its text.
    pub status: Option<String>,
    /// Each child of another namespace, as XML. `None` if they are too large.
    pub payload: Option<Vec<String>>,
}
