//! Requests on the control socket about archives of accounts.

use stentor_engine::{Key, LogId, LogRow, Query, Rows};
use stentor_entities::Archived;
use stentor_runtime::Administration;

use crate::control::{ArchiveEntry, ArchivePage, ControlError, ControlErrorKind};
use crate::limits::{ARCHIVE_PAGE_BYTES, CONTROL_PAGE_ENTRIES_MAX};

/// A page of an account's log, and whether more may follow.
pub(crate) async fn read(
    administration: &Administration,
    account: Key,
    after: LogId,
    before: LogId,
) -> Result<(Vec<LogRow>, bool), ControlError> {
    let limit = CONTROL_PAGE_ENTRIES_MAX as u32;
    let query = Query::LogBetween { contact: None, after, before, is_backward: false, limit };
    match administration.read(account, vec![query]).await.into_iter().next() {
        Some(Rows::Log(rows)) => {
            let has_more = rows.len() == CONTROL_PAGE_ENTRIES_MAX;
            Ok((rows, has_more))
        }
        _ => Err(ControlError::new(ControlErrorKind::Fault, "the store could not be read; the log says why")),
    }
}

/// The messages of these rows, as many as fit into a reply.
pub(crate) fn page(rows: &[LogRow], has_more: bool) -> ArchivePage {
    let (mut page, mut bytes) = (ArchivePage { entries: Vec::new(), next: None }, 0);
    for row in rows {
        if bytes > ARCHIVE_PAGE_BYTES {
            return page;
        }
        page.next = Some(row.id.0);
        let Some(Archived { time, stanza }) = Archived::of(row) else { continue };
        let address = |jid: Option<&stentor_xmpp::Jid>| jid.map(ToString::to_string);
        let written = String::from_utf8_lossy(&stanza.to_bytes()).into_owned();
        bytes += written.len();
        page.entries.push(ArchiveEntry {
            time,
            from: address(stanza.from()),
            to: address(stanza.to()),
            text: stanza.text_of("body"),
            stanza: written,
        });
    }
    page.next = page.next.filter(|_| has_more);
    page
}
