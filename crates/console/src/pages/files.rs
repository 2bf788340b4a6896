//! The uploaded files of one account.

use std::cmp::Reverse;

use stentor_admin::inputs::AccountJid;
use stentor_admin::operations::messages::files::{DeleteFile, FileEntry, ListFiles};
use stentor_admin::{Operation, OperationResult, ResultPage};

use crate::humanize::{bytes, count};
use crate::limits::PAGE_ROWS;
use crate::request::ConsoleRequest;
use crate::view::{PageLink, TableCard, TableCell};

/// The parameter with the number of files on the previous pages. `after` belongs to the operation.
const SKIP_PARAMETER: &str = "_skip";

/// The files on a page of `file.list`, and on all that follow it.
pub(crate) async fn with_following(
    request: &ConsoleRequest,
    account: &AccountJid,
    mut page: ResultPage<FileEntry>,
) -> OperationResult<Vec<FileEntry>> {
    let mut files = Vec::new();
    loop {
        let after = page.entries.last().and_then(|last| last.name.parse().ok());
        files.append(&mut page.entries);
        if !page.has_more || after.is_none() {
            return Ok(files);
        }
        page = request.call(&ListFiles { jid: account.clone(), after }).await?;
    }
}

/// The original name of a file.
pub(crate) fn name_cell(file: &FileEntry) -> TableCell {
    TableCell::text(file.file_name.as_deref().unwrap_or("No name on record"))
}

/// Builds one page of the table, the newest file first. The operation sorts by the random ids, so all its pages are read.
pub(crate) async fn table(
    request: &ConsoleRequest,
    input: ListFiles,
    first_page: ResultPage<FileEntry>,
) -> OperationResult<TableCard> {
    let mut files = with_following(request, &input.jid, first_page).await?;
    files.sort_by_cached_key(|file| Reverse(file.time.clone()));
    let total = bytes(files.iter().map(|file| file.bytes).sum());
    let title = format!("{total} in {}", count(files.len() as u64, "file"));
    let mut table =
        TableCard::new(&title, &["File", "Uploaded", "Size"], "The account has uploaded nothing.");
    // The only file of the last page may just have been deleted.
    let last_page = files.len().saturating_sub(1) / PAGE_ROWS * PAGE_ROWS;
    let skipped = request.parameter(SKIP_PARAMETER).parse().unwrap_or(0).min(last_page);
    for file in files.iter().skip(skipped).take(PAGE_ROWS) {
        let delete = request.action(
            "Delete",
            &DeleteFile::METADATA,
            &[("file", &file.name), ("account", &file.account)],
        );
        let cells = vec![name_cell(file), TableCell::time(&file.time), TableCell::text(bytes(file.bytes))];
        table.add(cells, [Some(PageLink::new("Download", download_url(request, file))), delete]);
    }
    if skipped > 0 {
        table.pages.push(PageLink::new("First page", request.url_with(&[(SKIP_PARAMETER, "")])));
    }
    let shown = skipped + PAGE_ROWS;
    if shown < files.len() {
        table
            .pages
            .push(PageLink::new("Next page", request.url_with(&[(SKIP_PARAMETER, &shown.to_string())])));
    }
    Ok(table)
}

fn download_url(request: &ConsoleRequest, file: &FileEntry) -> String {
    let file_name = file.file_name.as_deref().unwrap_or("file");
    // In a path, a plus is not a space.
    let encoded =
        form_urlencoded::byte_serialize(file_name.as_bytes()).collect::<String>().replace('+', "%20");
    format!("{}/upload/{}/{encoded}", request.public_url(&file.account), file.name)
}
