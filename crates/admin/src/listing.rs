//! Lists that span several hosts, and are paged by a cursor instead of the last entry's name.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{EntityKey, StoreQuery};
use stentor_xmpp::BareJid;

use crate::cli::{CliError, CliSession};
use crate::limits::CONTROL_PAGE_ENTRIES_MAX;
use crate::walk::{EntityWalk, WalkTarget};
use crate::{AdminContext, ControlError, Operation, OperationResult, ResultPage};

/// A page of a list. To get the next page, pass `next` as `after`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PageCursor {
    /// The cursor for the next page.
    pub next: Option<String>,
}

/// A page of a list that has positions.
pub type CursorPage<T> = ResultPage<T, PageCursor>;

/// Checks the cursor of a list in the registry, whose positions consist of a time and a digest.
pub(crate) fn check_registry_position(after: &str) -> OperationResult<()> {
    if after.len() < 64 && after.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b' ') {
        return Ok(());
    }
    Err(ControlError::refused("`after` must be the `next` value of an earlier page"))
}

/// A list that each host has.
pub(crate) trait PerHostList: Sync {
    type Entry: Send;

    /// Store queries that find no row at a host whose list is empty.
    fn probe_queries(&self) -> Vec<StoreQuery>;

    /// A host's entries after a position, and the position of the next ones. A position has no `@`.
    fn read_page(
        &self,
        context: &AdminContext,
        host: &EntityKey,
        after: Option<&str>,
        limit: u32,
    ) -> impl Future<Output = OperationResult<(Vec<Self::Entry>, Option<String>)>> + Send;
}

impl<T: Send> CursorPage<T> {
    /// These entries, and the position of further ones.
    pub(crate) fn from_entries(entries: Vec<T>, next: Option<String>) -> Self {
        Self { entries, has_more: next.is_some(), position: PageCursor { next } }
    }

    /// The page after `after` of a list that was read whole. `key` names an entry.
    pub(crate) fn paginate(
        all: impl Iterator<Item = T>,
        after: Option<String>,
        key: fn(&T) -> &String,
    ) -> Self {
        let mut entries: Vec<T> = all.filter(|entry| Some(key(entry)) > after.as_ref()).collect();
        entries.sort_by(|one, other| key(one).cmp(key(other)));
        let has_more = entries.len() > CONTROL_PAGE_ENTRIES_MAX;
        entries.truncate(CONTROL_PAGE_ENTRIES_MAX);
        let next = if has_more { entries.last().map(|last| key(last).clone()) } else { None };
        Self::from_entries(entries, next)
    }

    /// A page of the lists of one host, or of all in the order of their domains.
    pub(crate) async fn read(
        context: &AdminContext,
        list: &impl PerHostList<Entry = T>,
        scope: Option<&str>,
        after: Option<&str>,
        limit: Option<u16>,
    ) -> OperationResult<Self> {
        let limit = limit.map_or(CONTROL_PAGE_ENTRIES_MAX, usize::from).clamp(1, CONTROL_PAGE_ENTRIES_MAX);
        let (mut position, first) = match after {
            None => (None, None),
            Some(after) => {
                let parts =
                    after.split_once('@').and_then(|(at, host)| Some((at, BareJid::new(None, host).ok()?)));
                let parts = parts.filter(|(_, host)| scope.is_none_or(|scope| scope == host.as_str()));
                let (at, host) = parts.ok_or_else(|| {
                    ControlError::refused("`after` must be the `next` value of an earlier page")
                })?;
                (Some(at).filter(|at| !at.is_empty()), Some(host))
            }
        };
        let mut walk = EntityWalk::new(context, WalkTarget::Hosts, scope)
            .after_host(first.as_ref().map_or("", BareJid::as_str));
        let mut entries = Vec::new();
        let mut hosts = Vec::from_iter(first.map(EntityKey::User));
        loop {
            for host in &hosts {
                let next = match limit.saturating_sub(entries.len()) {
                    0 => Some(String::new()),
                    left => {
                        let (page, next) =
                            list.read_page(context, host, position.take(), left as u32).await?;
                        entries.extend(page);
                        next
                    }
                };
                if let Some(next) = next {
                    return Ok(Self::from_entries(entries, Some(format!("{next}@{}", host.jid()))));
                }
            }
            let Some(page) = walk.next_page().await? else { return Ok(Self::from_entries(entries, None)) };
            hosts = context.filter_with_rows(page, &list.probe_queries()).await?;
        }
    }
}

impl CliSession {
    /// The entries of all pages of a [`CursorPage`]. `after` is the operation's field of that name.
    ///
    /// # Errors
    /// A call has failed.
    pub fn fetch_all_cursor_pages<T, O: Operation<Output = CursorPage<T>>>(
        &mut self,
        operation: &mut O,
        after: fn(&mut O) -> &mut Option<String>,
    ) -> Result<Vec<T>, CliError> {
        let mut entries = Vec::new();
        loop {
            let page = self.call(operation)?;
            entries.extend(page.entries);
            if page.position.next.is_none() {
                return Ok(entries);
            }
            *after(operation) = page.position.next;
        }
    }

    /// Prints the entries of [`Self::fetch_all_cursor_pages`] as one list.
    pub(crate) fn print_all_cursor_pages<T: Serialize + Send, O: Operation<Output = CursorPage<T>>>(
        &mut self,
        mut operation: O,
        after: fn(&mut O) -> &mut Option<String>,
    ) -> Result<(), CliError> {
        let all = CursorPage::from_entries(self.fetch_all_cursor_pages(&mut operation, after)?, None);
        self.output.print(&all.entries, |_| operation.format_output(&all))
    }
}
