//! `stentor chat`: lists the chats of an account, and deletes one of them or one message.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::EntityCommand;
use stentor_entity_core::mentioning_message;
use stentor_entity_core::protocol::archive::{DeleteArchived, DeletionTarget};
use stentor_entity_core::protocol::conversations::{ChatSummary, ListChats};
use stentor_xmpp::Stanza;

use super::archives::{ArchiveEntry, DeletedMessageCount};
use crate::cli::{CliError, CliSession, table};
use crate::inputs::{AccountJid, AnyJid};
use crate::{
    AdminContext, AdminRole, Caller, CursorPage, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// List an account's chats, newest first, each with its last message and its unread count
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct List {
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
    /// The archive id of the last message.
    pub last_id: String,
    /// The last message, or its correction.
    pub last: ArchiveEntry,
}

impl From<ChatSummary> for ChatEntry {
    fn from(ChatSummary { with, unread, read, folder, muted_until, id, time, stanza }: ChatSummary) -> Self {
        let message = Stanza::parse(&stanza).ok();
        let part = |part: fn(&Stanza) -> Option<String>| message.as_ref().and_then(part);
        let from = part(|message| message.from().map(ToString::to_string));
        let to = part(|message| message.to().map(ToString::to_string));
        let last = ArchiveEntry { time, from, to, text: part(|message| message.child_text("body")), stanza };
        Self { with, unread, read_id: read, folder: folder.name().to_owned(), muted_until, last_id: id, last }
    }
}

/// The text of the message that a room's mention forwards. The mention itself has no body.
fn mention_text(stanza: &str) -> Option<String> {
    mentioning_message(&Stanza::parse(stanza).ok()?)?.child_text("body")
}

impl Operation for List {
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
        Ok(CursorPage::from_entries(page.chats.into_iter().map(Into::into).collect(), page.next))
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

/// Delete one chat from an account's archive, including undelivered messages
///
/// The other party's archive is not affected.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Delete {
    /// The account's address
    pub jid: AccountJid,
    /// The other address, as `stentor chat list` shows it
    pub with: AnyJid,
}

impl Operation for Delete {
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
pub struct DeleteMessage {
    /// The account's address
    pub jid: AccountJid,
    /// The message's id, as `stentor archive search` shows it
    #[arg(allow_hyphen_values = true)]
    pub id: String,
}

impl Operation for DeleteMessage {
    const METADATA: OperationMetadata =
        OperationMetadata::new("chat.delete-message", AdminRole::Administer, OperationEffect::Destroys);
    type Output = DeletedMessageCount;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid).detail(self.id.clone())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<DeletedMessageCount> {
        delete(context, &self.jid, DeletionTarget::Message(self.id)).await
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
