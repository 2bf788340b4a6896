//! Who is connected, and who takes the space.

use stentor_admin::operations::{announce, sessions, space};
use stentor_admin::{Answer, Operation, Page as List};

use super::{SESSIONS, SPACE, accounts};
use crate::results;
use crate::view::{Cell, Notice, Page, Table, Tone};
use crate::visit::{Visit, parse_optional};
use crate::words::{duration, sentence};

pub(super) async fn sessions(visit: &Visit) -> Answer<Page> {
    visit.caller.expect_role(&sessions::List::ABOUT)?;
    let after = parse_optional("after", visit.parameter("after"))?;
    let List { entries, has_more, .. } = visit.call(&sessions::List { user: None, after }).await?;
    let mut table = Table::new("", &["Account", "From", "Online for"], "No client is connected.");
    for session in &entries {
        let (account, resource) = session.jid.split_once('/').unwrap_or((&session.jid, ""));
        let peer = session.peer.as_deref().map_or(Cell::badge("Waits to resume", Tone::Warn), Cell::text);
        let cells = vec![
            accounts::link(account).with_note(resource),
            peer,
            Cell::text(duration(session.age_seconds)),
        ];
        table.add(cells, [visit.action("End", &sessions::Kick::ABOUT, &[("jid", &session.jid)])]);
    }
    table.pages = visit.pages(entries.last().filter(|_| has_more).map(|last| last.jid.as_str()));
    let mut page = Page::new(SESSIONS, "Sessions");
    page.set_actions([visit.action("Announce", &announce::Announce::ABOUT, &[])]);
    page.add(table);
    Ok(page)
}

/// Counting the messages reads them all, so that waits for a button.
pub(super) async fn space(visit: &Visit) -> Answer<Page> {
    let mut page = Page::new(SPACE, "Space");
    page.intro = "The accounts whose uploaded files take the most.".to_owned();
    page.set_actions([
        visit.action("Messages of accounts", &space::Accounts::ABOUT, &[("_run", "yes")]),
        visit.action("Messages of rooms", &space::Rooms::ABOUT, &[("_run", "yes")]),
    ]);
    match visit.call(&space::Files { host: None, limit: space::LARGEST }).await {
        Err(error) if error.is_lasting => page.add(Notice::new(Tone::Plain, sentence(&error.message))),
        space => page.add(results::space(visit, space::Files::ABOUT.name, &space?)),
    }
    Ok(page)
}
