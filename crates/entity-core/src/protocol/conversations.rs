//! Requests about an account's list of chats.

use super::subscriptions::RoomDetails;
use serde::{Deserialize, Serialize};

as_json! { "urn:stentor:chats:1";
    ListChats = "list" -> ListChatsResponse, ListChatsResponse = "chats", RefreshChats = "refresh" -> (),
    ReadChat = "read" -> ChatStatus, MuteChat = "mute" -> ChatStatus, ChatStatus = "status",
}

one_of! {
    /// A request about the list.
    pub ChatListRequest: ListChats, RefreshChats, ReadChat, MuteChat
}

/// Brings the list up to date.
#[derive(Debug, Serialize, Deserialize)]
pub struct RefreshChats {
    /// Set if a listener wants the number of unread messages.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ticket: Option<String>,
}

/// Marks a chat as read.
#[derive(Debug, Serialize, Deserialize)]
pub struct ReadChat {
    /// The other address.
    pub with: String,
    /// The archive id of the last message that is read. `None` for all messages.
    pub up_to: Option<String>,
}

/// Mutes a chat, which need not have a message yet.
#[derive(Debug, Serialize, Deserialize)]
pub struct MuteChat {
    /// The other address.
    pub with: String,
    /// The length of the mute. Zero ends it, and `None` is for ever.
    pub seconds: Option<u64>,
}

/// A chat after a change.
#[derive(Debug, Serialize, Deserialize)]
pub struct ChatStatus {
    /// The number of unread messages.
    pub unread: u64,
    /// Until when it is muted, in the format of XEP-0082.
    pub muted_until: Option<String>,
}

/// Asks for a page, the newest chat first.
#[derive(Debug, Serialize, Deserialize)]
pub struct ListChats {
    /// `next` of the previous page.
    pub after: Option<String>,
    /// The maximum number of chats on the page.
    pub limit: Option<u16>,
    /// True leaves out the chats that are read.
    pub is_only_unread: bool,
}

/// A page of the list.
#[derive(Debug, Serialize, Deserialize)]
pub struct ListChatsResponse {
    /// The newest first.
    pub chats: Vec<ChatSummary>,
    /// The position of the next page.
    pub next: Option<String>,
}

/// A chat. Ids are those of the archive, and times have the format of XEP-0082.
#[derive(Debug, Serialize, Deserialize)]
pub struct ChatSummary {
    /// The other address.
    pub with: String,
    /// The number of unread messages.
    pub unread: u64,
    /// All is read up to this id.
    pub read: Option<String>,
    /// The folder in which the person has put it.
    pub folder: ChatFolder,
    /// Until when the person has muted it.
    pub muted_until: Option<String>,
    /// The id of the last message. It is empty for a subscribed room without a message.
    pub id: String,
    /// The time of the last message.
    pub time: String,
    /// The XML of the last message.
    pub stanza: String,
    /// Set for a room to which the account subscribes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub room: Option<RoomDetails>,
}

/// The folder of a chat. MongooseIM calls it a box.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ChatFolder {
    /// The default folder.
    #[default]
    Inbox,
    /// Put away until its next message.
    Archive,
    /// Hidden.
    Bin,
}

impl ChatFolder {
    /// Its name in requests and responses.
    pub fn name(self) -> &'static str {
        match self {
            Self::Inbox => "inbox",
            Self::Archive => "archive",
            Self::Bin => "bin",
        }
    }

    /// The folder with this name.
    pub fn parse(name: &str) -> Option<Self> {
        [Self::Inbox, Self::Archive, Self::Bin].into_iter().find(|folder| folder.name() == name)
    }
}
