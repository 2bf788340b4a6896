//! `stentor chat`: lists the chats of an account, marks or mutes one, and deletes one of them or one message.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{EntityCommand, EntityKey};
use stentor_entity_core::protocol::archive::{DeleteArchived, DeletionTarget};
use stentor_entity_core::protocol::conversations::{ChatStatus, ChatSummary, ListChats, MuteChat, ReadChat};
use stentor_entity_core::protocol::subscriptions::RoomDetails;
use stentor_entity_core::{ArchivedMessage, mentioning_message};
use stentor_xmpp::{MessageType, Stanza};

use super::archives::DeletedMessageCount;
use crate::cli::{CliError, CliSession, plural, table};
use crate::inputs::{AccountJid, AnyJid};
use crate::operations::shared::archive_entries::ArchiveEntry;
use crate::{
    AdminContext, AdminRole, Caller, CursorPage, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// List an account's chats, newest first, each with its last message and its unread count
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListUserChats {
    /// The account's address
    pub jid: AccountJid,
    /// List only the chats with unread messages
    #[arg(long)]
    #[serde(default)]
    pub unread: bool,
    /// The maximum number of entries per page, up to 250
    #[arg(skip)]
    pub limit: Option<u16>,
    /// The `next` value of the previous page
    #[arg(skip)]
    pub after: Option<String>,
}

/// The conversation between an account and one other address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ChatEntry {
    /// The other address.
    pub with: String,
    /// The number of unread messages, up to 999.
    pub unread: u64,
    /// The archive id of the last message that was read.
    pub read_id: Option<String>,
    /// `inbox`, `archive` or `bin`.
    #[serde(rename = "box")]
    pub folder: String,
    /// When the chat's mute expires (XEP-0082).
    pub muted_until: Option<String>,
    /// The archive id of the last message. It is empty for a subscribed room that has no message to show.
    pub last_id: String,
    /// The last message, or its correction. With an empty `last_id`, it has no content, and the time of the subscription.
    pub last: ArchiveEntry,
    /// The room, if the account subscribes to it. Otherwise `null`.
    pub room: Option<ChatRoom>,
}

/// A subscribed room in the list of chats.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ChatRoom {
    /// The room's name. `null` if it has none.
    pub name: Option<String>,
    /// True if nobody can write in the room (`readonly`).
    pub closed: bool,
}

impl From<RoomDetails> for ChatRoom {
    fn from(RoomDetails { name, is_closed }: RoomDetails) -> Self {
        Self { name: (!name.is_empty()).then_some(name), closed: is_closed }
    }
}

impl From<ChatSummary> for ChatEntry {
    fn from(summary: ChatSummary) -> Self {
        let ChatSummary { with, unread, read, folder, muted_until, id, time, stanza, room } = summary;
        let message = Stanza::parse(&stanza).unwrap_or_else(|_| Stanza::message(MessageType::Normal));
        let archived = ArchivedMessage { time, stanza: message, author: None };
        let archive_id = (!id.is_empty()).then(|| id.clone());
        Self {
            with,
            unread,
            read_id: read,
            folder: folder.name().to_owned(),
            muted_until,
            last: ArchiveEntry { stanza, archive_id, ..ArchiveEntry::new(id.clone(), archived) },
            last_id: id,
            room: room.map(Into::into),
        }
    }
}

/// The text of the message that a room's mention forwards. The mention itself has no body.
fn mention_text(stanza: &str) -> Option<String> {
    mentioning_message(&Stanza::parse(stanza).ok()?)?.child_text("body")
}

impl Operation for ListUserChats {
    const METADATA: OperationMetadata =
        OperationMetadata::new("chat.list", AdminRole::Administer, OperationEffect::Discloses);
    type Output = CursorPage<ChatEntry>;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid).continued(self.after.is_some())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<Self::Output> {
        context.send_command(&self.jid, EntityCommand::Describe).await?;
        let request = ListChats { after: self.after, limit: self.limit, is_only_unread: self.unread };
        let page = context.send_request(&self.jid, request).await?;
        Ok(CursorPage::from_entries(page.chats.into_iter().map(ChatEntry::from).collect(), page.next))
    }

    fn format_output(&self, page: &Self::Output) -> Vec<String> {
        let row = |chat: &ChatEntry| {
            let text = chat.last.text.clone().or_else(|| mention_text(&chat.last.stanza)).unwrap_or_default();
            vec![chat.with.clone(), chat.unread.to_string(), chat.last.time.clone(), text]
        };
        table(&["WITH", "UNREAD", "TIME", "LAST MESSAGE"], &page.entries.iter().map(row).collect::<Vec<_>>())
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        cli_session.print_all_cursor_pages(self, |list| &mut list.after)
    }
}

/// Mark a chat as read, wholly or up to one message
///
/// The account's unread counts and badges follow. The other party gets no read marker.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MarkChatRead {
    /// The account's address
    pub jid: AccountJid,
    /// The other address, or a room to which the account subscribes
    pub with: AnyJid,
    /// The id of the last message that is read [default: all messages]
    #[arg(long, allow_hyphen_values = true)]
    pub id: Option<String>,
}

/// A chat after a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ChangedChat {
    /// The number of unread messages, up to 999.
    pub unread: u64,
    /// When the chat's mute expires (XEP-0082). `null` if it is not muted.
    pub muted_until: Option<String>,
}

impl From<ChatStatus> for ChangedChat {
    fn from(ChatStatus { unread, muted_until }: ChatStatus) -> Self {
        Self { unread, muted_until }
    }
}

impl Operation for MarkChatRead {
    const METADATA: OperationMetadata =
        OperationMetadata::new("chat.read", AdminRole::Administer, OperationEffect::Changes).traffic();
    type Output = ChangedChat;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid).detail(self.with.to_string())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<ChangedChat> {
        context.send_command(&self.jid, EntityCommand::Describe).await?;
        let archive = match context.hosts().entity_of(&self.with) {
            Some(room @ EntityKey::Room(_)) if self.with.is_bare() => room,
            _ => EntityKey::User(self.jid.0.clone()),
        };
        let up_to = match self.id {
            Some(id) => Some(context.resolve_message_id(&archive, id).await?),
            None => None,
        };
        Ok(context.send_request(&self.jid, ReadChat { with: self.with.to_string(), up_to }).await?.into())
    }

    fn format_output(&self, chat: &ChangedChat) -> Vec<String> {
        vec![format!("the chat has {}", plural(chat.unread, "unread message"))]
    }
}

/// Mute a chat, or end its mute
///
/// A muted chat causes no push notifications. Its messages still arrive, and count as unread.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MuteUserChat {
    /// The account's address
    pub jid: AccountJid,
    /// The other address, or a room
    pub with: AnyJid,
    /// The length of the mute. 0 ends it [default: for ever]
    #[arg(long)]
    pub seconds: Option<u64>,
}

impl Operation for MuteUserChat {
    const METADATA: OperationMetadata =
        OperationMetadata::new("chat.mute", AdminRole::Administer, OperationEffect::Changes);
    type Output = ChangedChat;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid).detail(self.with.to_string())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<ChangedChat> {
        context.send_command(&self.jid, EntityCommand::Describe).await?;
        let request = MuteChat { with: self.with.to_string(), seconds: self.seconds };
        Ok(context.send_request(&self.jid, request).await?.into())
    }

    fn format_output(&self, chat: &ChangedChat) -> Vec<String> {
        vec![match &chat.muted_until {
            Some(time) => format!("the chat is muted until {time}"),
            None => "the chat is not muted".to_owned(),
        }]
    }
}

/// Delete one chat from an account's archive, including undelivered messages
///
/// The other party's archive is not affected.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DeleteChat {
    /// The account's address
    pub jid: AccountJid,
    /// The other address, as `stentor chat list` shows it
    pub with: AnyJid,
}

impl Operation for DeleteChat {
    const METADATA: OperationMetadata =
        OperationMetadata::new("chat.delete", AdminRole::Administer, OperationEffect::Destroys);
    type Output = DeletedMessageCount;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid).detail(self.with.to_string())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<DeletedMessageCount> {
        delete(context, &self.jid, DeletionTarget::Chat(self.with.to_string())).await
    }

    fn format_output(&self, count: &DeletedMessageCount) -> Vec<String> {
        count.lines()
    }
}

/// Delete one message from an account's archive, together with its corrections
///
/// The other party's archive is not affected.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DeleteChatMessage {
    /// The account's address
    pub jid: AccountJid,
    /// The message's id, as `stentor chat messages` shows it or `stentor message send` returns it
    #[arg(allow_hyphen_values = true)]
    pub id: String,
}

impl Operation for DeleteChatMessage {
    const METADATA: OperationMetadata =
        OperationMetadata::new("chat.delete-message", AdminRole::Administer, OperationEffect::Destroys);
    type Output = DeletedMessageCount;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid).detail(self.id.clone())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<DeletedMessageCount> {
        let id = context.resolve_message_id(&EntityKey::User(self.jid.0.clone()), self.id).await?;
        delete(context, &self.jid, DeletionTarget::Message(id)).await
    }

    fn format_output(&self, count: &DeletedMessageCount) -> Vec<String> {
        count.lines()
    }
}

async fn delete(
    context: &AdminContext,
    account: &AccountJid,
    target: DeletionTarget,
) -> OperationResult<DeletedMessageCount> {
    let response = context.send_request(account, DeleteArchived { target }).await?;
    Ok(DeletedMessageCount { deleted: response.deleted })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mention_has_the_text_of_a_message_from_its_own_room() {
        for (author, expected) in
            [("crew@rooms.example/Ann", Some("look")), ("other@rooms.example/Ann", None)]
        {
            let mention = format!(
                "<message from='crew@rooms.example'><mentions xmlns='urn:xmpp:mmn:0'>\
                 <forwarded xmlns='urn:xmpp:forward:0'><message xmlns='jabber:client' from='{author}'>\
                 <body>look</body></message></forwarded></mentions></message>"
            );
            assert_eq!(mention_text(&mention).as_deref(), expected);
        }
    }
}
