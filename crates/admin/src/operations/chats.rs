//! `stentor chat list`.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::Command;
use stentor_entities::protocol::conversations::{ListChats, Listed};
use stentor_xmpp::Stanza;

use super::archives::ArchiveEntry;
use crate::cli::{Failure, Terminal, table};
use crate::inputs::Account;
use crate::{About, Answer, Caller, Context, Effect, Listing, Operation, Role, Target};

/// List an account's chats, the newest first, each with its last message and its unread count
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct List {
    /// The account's address
    pub jid: Account,
    /// List only the chats with unread messages
    #[arg(long)]
    #[serde(default)]
    pub unread: bool,
    /// The most entries of the page, up to 250
    #[arg(skip)]
    pub limit: Option<u16>,
    /// `next` of the previous page
    #[arg(skip)]
    pub after: Option<String>,
}

/// The messages of an account with one address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ChatEntry {
    /// The other address.
    pub with: String,
    /// The number of unread messages, up to 999.
    pub unread: u64,
    /// The archive's id of the last message that is read.
    pub read_id: Option<String>,
    /// `inbox`, `archive` or `bin`.
    #[serde(rename = "box")]
    pub folder: String,
    /// Until when the person has muted the chat, in the format of XEP-0082.
    pub muted_until: Option<String>,
    /// The archive's id of the last message.
    pub last_id: String,
    /// The last message, or its correction.
    pub last: ArchiveEntry,
}

impl From<Listed> for ChatEntry {
    fn from(Listed { with, unread, read, folder, muted_until, id, time, stanza }: Listed) -> Self {
        let message = Stanza::parse(&stanza).ok();
        let part = |part: fn(&Stanza) -> Option<String>| message.as_ref().and_then(part);
        let (from, to) =
            (part(|it| it.from().map(ToString::to_string)), part(|it| it.to().map(ToString::to_string)));
        let last = ArchiveEntry { time, from, to, text: part(|it| it.text_of("body")), stanza };
        Self { with, unread, read_id: read, folder: folder.name().to_owned(), muted_until, last_id: id, last }
    }
}

impl Operation for List {
    const ABOUT: About = About::new("chat.list", Role::Administer, Effect::Discloses).level(3);
    type Output = Listing<ChatEntry>;

    fn target(&self) -> Target {
        Target::account(&self.jid).continued(self.after.is_some())
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<Self::Output> {
        context.ask(&self.jid, Command::Describe).await?;
        let request = ListChats { after: self.after, limit: self.limit, is_only_unread: self.unread };
        let page = context.tell(&self.jid, request).await?;
        Ok(Listing::of(page.chats.into_iter().map(Into::into).collect(), page.next))
    }

    fn lines(&self, page: &Self::Output) -> Vec<String> {
        let row = |chat: &ChatEntry| {
            let text = chat.last.text.clone().unwrap_or_default();
            vec![chat.with.clone(), chat.unread.to_string(), chat.last.time.clone(), text]
        };
        table(&["WITH", "UNREAD", "TIME", "LAST MESSAGE"], &page.entries.iter().map(row).collect::<Vec<_>>())
    }

    fn command(self, terminal: &mut Terminal) -> Result<(), Failure> {
        terminal.show_listing(self, |list| &mut list.after)
    }
}
