//! Finds what a person has written in rooms, for an export or an erasure. It reads the store, and loads no room.

use futures_util::future::try_join_all;
use stentor_engine::{EntityKey, LogId, LogRow, QueryResult, StoreQuery};
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry, contact};
use stentor_xmpp::BareJid;

use super::ban::may_have_messages;
use crate::limits::{LOG_PAGE_SIZE, UNARCHIVED_ENTRIES_MAX};
use crate::walk::{EntityWalk, WalkTarget};
use crate::{AdminContext, Caller, ControlError, OperationResult};

/// The rooms of a host, or of all hosts, that may have messages of the account. The account does not know the rooms
/// that it has left, so each room is probed, as for a ban.
pub(super) async fn rooms_of(
    context: &AdminContext,
    caller: &Caller,
    scope: Option<&str>,
    account: &BareJid,
) -> OperationResult<Vec<EntityKey>> {
    let mut walk = EntityWalk::new(context, WalkTarget::Rooms, scope);
    let mut rooms = Vec::new();
    let mut searched = 0;
    while let Some(page) = walk.next_page().await? {
        let probes = try_join_all(page.iter().map(|room| may_have_messages(context, room, account))).await?;
        searched += page.len();
        rooms.extend(page.into_iter().zip(probes).filter_map(|(room, is_known)| is_known.then_some(room)));
        caller.report_progress(format!("searched {searched} rooms"));
    }
    Ok(rooms)
}

/// Calls `visit` with each message of the account in a room. The index of authors has the archived ones. The others
/// are at the end of the log.
pub(super) async fn for_each_message(
    context: &AdminContext,
    room: &EntityKey,
    account: &BareJid,
    mut visit: impl FnMut(&LogRow, LogEntry) -> OperationResult<()> + Send,
) -> OperationResult<()> {
    let passes = [(Some(contact(&account.to_jid())), usize::MAX), (None, UNARCHIVED_ENTRIES_MAX)];
    for (author, entries_max) in passes {
        let is_indexed = author.is_some();
        let mut pages = LogPages::new(context, room, author);
        let mut entries = 0;
        while entries < entries_max
            && let Some(rows) = pages.next_page().await?
        {
            entries += rows.len();
            for row in &rows {
                let Ok(entry) = LogEntry::from_row(row) else { continue };
                let is_own = matches!(&entry.direction, EntryDirection::Groupchat(by) if by == account);
                if is_own && entry.is_archived == is_indexed {
                    visit(row, entry)?;
                }
            }
        }
    }
    Ok(())
}

/// Reads a log from its newest entry to its oldest.
pub(super) struct LogPages<'a> {
    context: &'a AdminContext,
    owner: &'a EntityKey,
    contact: Option<Box<str>>,
    /// `None` after the last page.
    before: Option<LogId>,
}

impl<'a> LogPages<'a> {
    /// The entries with this contact, or all.
    pub(super) fn new(context: &'a AdminContext, owner: &'a EntityKey, contact: Option<Box<str>>) -> Self {
        Self { context, owner, contact, before: Some(LogId::END) }
    }

    /// The next page. `None` at the end.
    pub(super) async fn next_page(&mut self) -> OperationResult<Option<Vec<LogRow>>> {
        let Some(before) = self.before else { return Ok(None) };
        let contact = self.contact.clone();
        let query = StoreQuery::LogBetween {
            contact,
            after: LogId(0),
            before,
            is_backward: true,
            limit: LOG_PAGE_SIZE,
        };
        let mut results = self.context.read_with_retry(self.owner, vec![query]).await?;
        let Some(QueryResult::Log(rows)) = results.pop() else { return Err(ControlError::failed()) };
        self.before = rows.get(LOG_PAGE_SIZE as usize - 1).map(|last| last.id);
        Ok(Some(rows))
    }
}
