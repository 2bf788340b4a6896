//! The entities' part in routine admin tasks: the commands, their responses, and the store queries for them.
//! They are rare, so they have no index that would add a write to every message (`docs/decisions/0034-chores.md`).
//!
//! An [`AdminCommand`] is sent as JSON in a request. Each does a bounded batch of work, and can be retried.

pub mod erasure;
pub mod purge;
pub mod reports;
pub mod storage_usage;
pub mod trace;

use crate::mutes::Mute;
use crate::protocol::operators::AdminTaskResponse;
use crate::protocol::{InternalElement, json};
use crate::stanza::xep_0203_delay;
use crate::stored;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use stentor_engine::EntityCommand;
use stentor_xml::Element;
use stentor_xmpp::{IqType, Stanza};

/// An operator's command to an account, a host, a room or a node.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AdminCommand {
    /// To an account: accept a message from the server. The response is [`AnnouncementOutcome`].
    Announce(Announcement),
    /// To an account or a room: remove a batch of a sender's messages. The response is [`purge::PurgeResult`].
    /// To another server's entity: reject the sender's queued messages.
    Purge(purge::PurgeCommand),
    /// To an account: drop its pending messages to other servers. The response is [`purge::WithholdResult`].
    Withhold {
        /// Only messages since this time, in milliseconds since 1970 UTC.
        since: u64,
        /// True if they are only counted.
        is_dry: bool,
    },
    /// To an account or a room: describe the messages with another address. The response is [`trace::TraceView`].
    Trace(trace::TraceCommand),
    /// To a host: delete the reports with these ids. The response is the number of those that existed.
    Dismiss(Vec<String>),
    /// To a host: list its invitations. To an account: list its tokens for new contacts. The response is
    /// [`InvitationPage`].
    Invitations {
        /// Only those in the name of this account.
        contact: Option<String>,
        /// [`InvitationPage::next`] of the page before.
        after: Option<String>,
        /// The maximum number of entries in a host's page.
        limit: u32,
    },
    /// To a host or an account: revoke the invitations with these ids. The response lists those that existed, as
    /// [`InvitationPage`].
    Revoke(Vec<String>),
    /// To a host: give each invitation with such an id these [groups](InvitationSummary::groups). The response is as for
    /// [`Self::Revoke`].
    Regroup(BTreeMap<String, String>),
    /// To a room: compute the occupant id (XEP-0421) of this bare address, which is the response.
    OccupantId(String),
    /// To an account, a room, a node or another server's entity: erase a batch of what it has of a removed account. The
    /// response is [`erasure::ErasureResult`].
    Erase(erasure::ErasureCommand),
    /// To an account or a room: set or lift a mute. The response is false if a room has too many. From format level 8.
    Mute {
        /// The person's bare address.
        person: String,
        /// `None` lifts it.
        mute: Option<Mute>,
    },
}

/// A message from the server to an account.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Announcement {
    /// The dedup key. An account accepts one announcement with this key per day.
    pub key: String,
    /// The text.
    pub text: String,
    /// True if an account without a session skips it.
    pub is_for_online: bool,
}

impl Announcement {
    /// An announcement whose key comes from its text and the operator's word.
    pub fn new(text: String, word: &str, is_for_online: bool) -> Self {
        let hash = Sha256::new().chain_update(&text).chain_update([0]).chain_update(word).finalize();
        Self { key: format!("{:.16}", data_encoding::HEXLOWER.encode(&hash)), text, is_for_online }
    }
}

/// The outcome of an announcement at one account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AnnouncementOutcome {
    /// It has accepted the message.
    Sent,
    /// It had accepted the message before.
    Repeated,
    /// It has no session, or its domain is closed.
    Offline,
    /// Its inbox is full.
    Refused,
}

/// A page of invitations.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct InvitationPage {
    /// The invitations.
    pub entries: Vec<InvitationSummary>,
    /// The position of the next page, if there is one.
    pub next: Option<String>,
}

/// An invitation as operators see it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct InvitationSummary {
    /// See [`invitation_id`](crate::account_model::invitations::invitation_id).
    pub id: String,
    /// The localpart that it reserves.
    pub name: Option<String>,
    /// The account that becomes the guest's contact.
    pub contact: Option<String>,
    /// When it ends, in milliseconds since 1970 UTC.
    pub ends: u64,
    /// The groups that the account joins, as [`crate::protocol::invitations::InvitationDetails`] has them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<String>,
    /// The person's name, which the account gets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub full_name: Option<String>,
    /// The operator's note.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// The token, if the host has stored it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
}

impl AdminCommand {
    /// Wraps this admin command in an entity command.
    pub fn to_command(&self) -> EntityCommand {
        EntityCommand::Request(Stanza::iq(IqType::Set, "chore").with(&self.to_element()))
    }
}

/// Milliseconds since 1970 UTC as a time of RFC 3339.
pub fn format_timestamp(unix: u64) -> String {
    xep_0203_delay::timestamp(unix)
}

/// Parses an RFC 3339 time into milliseconds since 1970 UTC.
pub fn parse_timestamp(text: &str) -> Option<u64> {
    xep_0203_delay::parse_timestamp(text).map(|(unix, _)| unix)
}

/// Decodes the payload of an entity's response to an admin command.
pub fn parse_response<T: DeserializeOwned>(result: &Stanza) -> Option<T> {
    stored::decode(AdminTaskResponse::from_stanza(result)?.json.as_bytes())
}

/// Builds the payload of the response to an admin command.
pub fn response_payload(value: &impl Serialize) -> Element {
    AdminTaskResponse { json: json(value) }.to_element()
}

/// The beginning of a text, with a note if it is not the whole.
pub fn truncate_text(text: &str, bytes_max: usize) -> String {
    let start = text.get(..text.floor_char_boundary(bytes_max)).unwrap_or_default();
    if start.len() == text.len() {
        text.to_owned()
    } else {
        format!("{start} [truncated after {bytes_max} bytes]")
    }
}
