//! The records of imports and exports. Addresses and XML are text, which the receiving entity checks. All times are
//! milliseconds since 1970 UTC.
//!
//! Exports contain the JSON of some records, and members pass records to each other. So a name never changes, and a
//! new field needs a default.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// The fields of a form (XEP-0004), each with its values.
pub type TransferFormFields = BTreeMap<String, Vec<String>>;

/// A record of an account, a room, a node or a host. Where a record names a `node`, that is one of an account's own
/// nodes (PEP). The name is empty if the record is about its owner, a room or the node of a service.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TransferRecord {
    /// The password of an account.
    Credentials(TransferCredentials),
    /// The account may not log in.
    Disabled {
        /// The reason, which its user sees.
        reason: Option<String>,
        /// `left`, `suspended` or `banned`. Exports up to 0.5.0 omit it for a suspension with a reason, and for a leaver
        /// without one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        cause: Option<String>,
    },
    /// The account is restricted, although none of its groups is. Members below format level 8 do not know this record.
    Restricted,
    /// The end of the account's last session (XEP-0012). Members below format level 3 do not know this record.
    LastLogout {
        /// Its time.
        at: u64,
        /// The status text of its last presence.
        status: String,
    },
    /// An item of the roster.
    Contact(TransferRosterItem),
    /// A subscription request that waits for the user's answer.
    Request {
        /// Its sender.
        jid: String,
        /// The presence stanza.
        xml: String,
    },
    /// The block list (XEP-0191).
    Blocked(Vec<String>),
    /// An element of private storage (XEP-0049).
    Private(String),
    /// The vCard of an account or a room (XEP-0054).
    Card(String),
    /// A client has written a vCard4 since the vCard.
    CardIsReplaced,
    /// The preferences for the archive (XEP-0441).
    Preferences {
        /// `always`, `never` or `roster`.
        default: String,
        /// The addresses whose messages are archived.
        always: Vec<String>,
        /// The addresses whose messages are not.
        never: Vec<String>,
    },
    /// The box, the mute and the unread flag of a chat. Members below format level 4 do not know this record.
    Chat {
        /// The other address. That of a subscribed room ends with a slash.
        with: String,
        /// `inbox`, `archive` or `bin`.
        folder: String,
        /// The end of its mute. Zero if it has none.
        muted_until: u64,
        /// The time of its last message. A later one brings it back from the box `archive`.
        at: u64,
        /// True if the user has marked it as unread.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_flagged: bool,
    },
    /// A registration for push notifications (XEP-0357).
    Push {
        /// The address of the push service.
        service: String,
        /// The node there.
        node: String,
        /// The resource of the client, if the source knows it.
        resource: Option<String>,
        /// The form with the service's secret.
        options: Option<String>,
        /// The key and the filters of Tigase's extensions, as JSON.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        tigase: Option<String>,
    },
    /// The configuration of a node or a room.
    Settings {
        /// The name of a PEP node. Empty if the record is about its owner.
        node: String,
        /// The fields, by their names in XEP-0060 or XEP-0045.
        fields: TransferFormFields,
    },
    /// A person's affiliation with a node or a room.
    Affiliation {
        /// The name of a PEP node. Empty if the record is about its owner.
        node: String,
        /// The person, or a domain.
        jid: String,
        /// Its name in XEP-0060 or XEP-0045.
        affiliation: String,
        /// The reserved nickname.
        nick: Option<String>,
        /// The reason, such as that of a ban.
        reason: Option<String>,
    },
    /// A subscription to a node.
    Subscription {
        /// The name of a PEP node. Empty if the record is about its owner.
        node: String,
        /// The subscribed address.
        jid: String,
        /// True if an owner still has to approve it.
        is_pending: bool,
        /// True if the subscriber has turned notifications off.
        is_paused: bool,
    },
    /// A subscriber of a room (MucSub). Members below format level 4 do not know this record.
    RoomSubscriber {
        /// The subscribed account.
        jid: String,
        /// Its nickname in the room.
        nick: String,
        /// The names of the nodes whose events it gets, such as `urn:xmpp:mucsub:nodes:messages`.
        nodes: Vec<String>,
    },
    /// An item of a node.
    Item(TransferNodeItem),
    /// An archived message, an offline message, or both.
    Message(TransferMessage),
    /// The subject of a room.
    Subject {
        /// When it was set.
        at: u64,
        /// The message that announces it.
        xml: String,
    },
    /// The key of a room's occupant ids (XEP-0421). Prosody's begins with `prosody:`.
    OccupantKey(String),
    /// The localpart of a removed account, which nobody may register again. Its owner is the host.
    RemovedName(String),
    /// A group with all its members.
    Group(TransferGroup),
    /// An uploaded file (XEP-0363).
    File {
        /// The random part of its address, which stands before the file's name.
        slot: String,
        /// The path of its content on this machine. Empty while the content is in the server.
        path: String,
        /// The name that its uploader gave it, if that is known.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        name: Option<String>,
    },
}

impl TransferRecord {
    /// An account that another server has locked. Those do not say why, so it is suspended, which only `user enable` lifts.
    pub fn suspension(reason: Option<String>) -> Self {
        Self::Disabled { reason, cause: Some("suspended".to_owned()) }
    }
}

/// The password of an account. `Debug` shows nothing of it.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct TransferCredentials {
    /// The keys for SCRAM, by the name of their hash function, such as `SHA-1`.
    pub keys: BTreeMap<String, TransferScramKeys>,
    /// The password itself, if the source has it.
    pub password: Option<String>,
}

impl fmt::Debug for TransferCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Credentials")
    }
}

/// The keys for one hash function (RFC 5802 3). The salt and the keys are in base64.
#[derive(Clone, Serialize, Deserialize)]
pub struct TransferScramKeys {
    /// The salt.
    pub salt: String,
    /// The rounds of PBKDF2.
    pub iterations: u32,
    /// `StoredKey`.
    pub stored_key: String,
    /// `ServerKey`.
    pub server_key: String,
    /// The keys of the same password in the form of SASLprep, if that differs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sasl_prepared: Option<TransferKeyPair>,
}

/// The two keys of a password, in base64.
#[derive(Clone, Serialize, Deserialize)]
pub struct TransferKeyPair {
    /// `StoredKey`.
    pub stored_key: String,
    /// `ServerKey`.
    pub server_key: String,
}

/// An item of the roster (RFC 6121 2.1.2).
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct TransferRosterItem {
    /// Its address.
    pub jid: String,
    /// The name that the user sees.
    pub name: Option<String>,
    /// The groups that it is in.
    pub groups: Vec<String>,
    /// True if the user gets its presence.
    pub is_to: bool,
    /// True if it gets the user's presence.
    pub is_from: bool,
    /// True if the user has asked for its presence.
    pub asks: bool,
    /// True if the user has approved its request in advance.
    pub is_approved: bool,
}

impl TransferRosterItem {
    /// A contact with the subscription `none`, `to`, `from` or `both`.
    pub fn new(jid: &str, subscription: &str) -> Self {
        let is_to = matches!(subscription, "to" | "both");
        let is_from = matches!(subscription, "from" | "both");
        Self { jid: jid.to_owned(), is_to, is_from, ..Self::default() }
    }

    /// The value of the attribute `subscription`.
    pub fn subscription(&self) -> &'static str {
        match (self.is_to, self.is_from) {
            (false, false) => "none",
            (true, false) => "to",
            (false, true) => "from",
            (true, true) => "both",
        }
    }
}

/// A group, whose members are on each other's rosters.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct TransferGroup {
    /// The name that people see.
    pub name: String,
    /// True if the room with the group's id is its room.
    pub has_room: bool,
    /// True if a directory manages the group.
    pub is_directory: bool,
    /// True if its members reach only the people and rooms of their own groups.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_restricted: bool,
    /// True if each account of its domain is a member, also one that is created later.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_everybody: bool,
    /// The addresses of its members, each with the name under which the others see it.
    pub members: BTreeMap<String, Option<String>>,
}

impl TransferGroup {
    /// Makes an id from a name: `Sales & Support` becomes `sales-support`. It may be empty.
    pub fn id_from_name(name: &str) -> String {
        let words =
            name.split(|character: char| !character.is_alphanumeric() && !matches!(character, '_' | '.'));
        words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join("-").to_lowercase()
    }
}

/// An item of a node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct TransferNodeItem {
    /// The name of a PEP node. Empty if the item belongs to the node of a service.
    pub node: String,
    /// Its id.
    pub id: String,
    /// When it was published. Zero if that is not known.
    pub at: u64,
    /// Its publisher.
    pub publisher: Option<String>,
    /// The payload. It may be empty.
    pub xml: String,
}

/// A message of an account or a room.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct TransferMessage {
    /// The id by which clients know it (XEP-0359).
    pub id: Option<String>,
    /// When the server accepted it.
    pub at: u64,
    /// The stanza. In a room, it is from the author's nickname.
    pub xml: String,
    /// True if it is in the archive.
    pub is_archived: bool,
    /// True if no client has received it.
    pub is_waiting: bool,
    /// In a room: the author's own address, if it is known.
    pub author: Option<String>,
    /// True if only moderators may see that address, although the room shows addresses now.
    pub is_author_hidden: bool,
}
