//! The pages for connected sessions and for storage usage.

use stentor_admin::operations::messages::{announce, space};
use stentor_admin::operations::people::sessions;
use stentor_admin::{Operation, OperationResult, ResultPage};

use super::{SESSIONS, SPACE, accounts};
use crate::custom_output;
use crate::humanize::{duration, sentence};
use crate::people::with_people;
use crate::request::{ConsoleRequest, parse_optional};
use crate::view::{ConsolePage, NoticeBox, StatusTone, TableCard, TableCell};

pub(super) async fn sessions(request: &ConsoleRequest) -> OperationResult<ConsolePage> {
    request.caller.require_role(&sessions::ListSessions::METADATA)?;
    let after = parse_optional("after", request.parameter("after"))?;
    let ResultPage { entries, has_more, .. } =
        request.call(&sessions::ListSessions { user: None, accounts: None, after }).await?;
    let mut table = TableCard::new("", &["Account", "From", "Online for"], "No client is connected.");
    for session in &entries {
        let (account, resource) = session.jid.split_once('/').unwrap_or((&session.jid, ""));
        let cells = vec![
            accounts::link(account).with_note(resource),
            accounts::peer_cell(session),
            TableCell::text(duration(session.age_seconds)),
        ];
        table
            .add(cells, [request.action("End", &sessions::KickSessions::METADATA, &[("jid", &session.jid)])]);
    }
    let last = if has_more { entries.last() } else { None };
    table.pages = request.paging_links(last.map(|last| last.jid.as_str()));
    let mut page = ConsolePage::new(SESSIONS, "Sessions");
    page.set_actions([request.action("Announce", &announce::SendAnnouncement::METADATA, &[])]);
    page.add(with_people(request, table).await?);
    Ok(page)
}

/// The storage page. Counting messages reads all of them, so that only starts at the press of a button.
pub(super) async fn space(request: &ConsoleRequest) -> OperationResult<ConsolePage> {
    let mut page = ConsolePage::new(SPACE, "Space");
    page.intro = "The accounts whose uploaded files use the most storage.".to_owned();
    page.set_actions([
        request.action("Account messages", &space::Accounts::METADATA, &[("_run", "yes")]),
        request.action("Room messages", &space::Rooms::METADATA, &[("_run", "yes")]),
    ]);
    match request.call(&space::Files { host: None, limit: space::DEFAULT_LIMIT }).await {
        Err(error) if error.is_permanent => {
            page.add(NoticeBox::new(StatusTone::Plain, sentence(&error.message)))
        }
        space => {
            let table = custom_output::space(request, space::Files::METADATA.name, &space?);
            page.add(with_people(request, table).await?);
        }
    }
    Ok(page)
}
