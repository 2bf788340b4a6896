//! The list of reports, and one report with its messages and the possible sanctions.

use stentor_admin::inputs::exact_address;
use stentor_admin::operations::messages::files::DeleteFile;
use stentor_admin::operations::messages::rooms;
use stentor_admin::operations::moderation::report_details::{self, ReportDetails};
use stentor_admin::operations::moderation::reports::{self, ReportEntry};
use stentor_admin::operations::moderation::trace;
use stentor_admin::operations::people::mutes::ListMutes;
use stentor_admin::operations::people::{ban, ban_list, cleanups, users};
use stentor_admin::{CursorPage, Operation, OperationResult, PageCursor};

use super::{REPORTS, accounts, mutes};
use crate::custom_output::{message_table, removal_action};
use crate::humanize::{capital, count};
use crate::limits::PAGE_ROWS;
use crate::people::{self, with_people};
use crate::request::{ConsoleRequest, parse_optional, parse_required};
use crate::selection::CHOSEN_FIELD;
use crate::view::{
    ButtonStyle, ConsolePage, PageLink, PropertyCard, StatusTone, TableCard, TableCell, address,
};

pub(super) async fn list(request: &ConsoleRequest) -> OperationResult<ConsolePage> {
    request.caller.require_role(&reports::ListReports::METADATA)?;
    let input = reports::ListReports {
        host: parse_optional("host", request.parameter("domain"))?,
        about: None,
        after: parse_optional("after", request.parameter("after"))?,
        limit: Some(PAGE_ROWS as u16),
    };
    let CursorPage { entries, position: PageCursor { next }, .. } = request.call(&input).await?;
    let mut table = TableCard::new("", &["Reported", "Reason", "By", "When"], "There are no open reports.");
    for report in &entries {
        table.add(
            vec![
                reported(report),
                reason(report),
                accounts::link(&report.reporter),
                TableCell::time(&report.time),
            ],
            [Some(PageLink::new("Review", address(REPORTS, &[("show", &report.id)])))],
        );
    }
    table.pages = request.paging_links(next.as_deref());
    let mut page = ConsolePage::new(REPORTS, "Reports");
    page.intro = "Addresses that users have blocked and reported, newest first.".to_owned();
    page.set_actions([
        request.action("Muted people", &ListMutes::METADATA, &[]),
        request.action("Banned addresses", &ban_list::ListBans::METADATA, &[]),
        request.action("Clean-ups", &cleanups::ListCleanups::METADATA, &[]),
        request.action("Ban an address", &ban::BanAddress::METADATA, &[]),
    ]);
    page.add(with_people(request, table).await?);
    Ok(page)
}

fn reported(report: &ReportEntry) -> TableCell {
    let note = match (&report.author, &report.resource) {
        (Some(_), Some(nickname)) => format!("as {nickname} in {}", report.reported),
        (Some(_), None) => format!("through {}", report.reported),
        (None, resource) => resource.clone().unwrap_or_default(),
    };
    TableCell::text(report.offender()).with_account(report.offender()).with_note(note)
}

fn reason(report: &ReportEntry) -> TableCell {
    TableCell::badge(capital(&report.reason), StatusTone::Warn).with_note(&report.comment)
}

/// The card that says who has reported whom, and why.
pub(crate) async fn summary(request: &ConsoleRequest, report: &ReportEntry) -> OperationResult<PropertyCard> {
    let facts = [
        ("Reported", people::cell(request, reported(report)).await?),
        ("By", people::cell(request, accounts::link(&report.reporter)).await?),
        ("Reason", reason(report)),
        ("When", TableCell::time(&report.time)),
    ];
    Ok(PropertyCard { title: String::new(), facts: facts.map(|(name, cell)| (name.to_owned(), cell)).into() })
}

pub(super) async fn detail_page(request: &ConsoleRequest, id: &str) -> OperationResult<ConsolePage> {
    request.caller.require_role(&report_details::ShowReport::METADATA)?;
    let details = request.call(&report_details::ShowReport { id: parse_required("id", id)? }).await?;
    let report = &details.report;
    let mut page = ConsolePage::new(REPORTS, "Report");
    page.back = Some(PageLink::new("Reports", REPORTS));
    let parties = [("jid", report.reporter.as_str()), ("other", &exact_address(&report.reported))];
    page.set_actions([request.action("Trace messages", &trace::TraceMessages::METADATA, &parties)]);
    page.add(summary(request, report).await?);
    page.add(with_people(request, messages(request, &details)).await?);
    page.add(sanctions(request, &details));
    Ok(page)
}

fn messages(
    request: &ConsoleRequest,
    ReportDetails { report, messages, removed, .. }: &ReportDetails,
) -> TableCard {
    let mut table = message_table(request, None, messages.clone());
    for (row, entry) in table.rows.iter_mut().zip(messages) {
        if let Some(text) = row.cells.first_mut()
            && removed.contains(&entry.id)
        {
            text.note = "Removed since. Only this report still has it.".to_owned();
        }
    }
    if report.messages.is_empty() {
        table.title = "Last messages before the report".to_owned();
        table.empty = "The report names no message, and there is none that you may read.".to_owned();
        return table;
    }
    table.title = "Reported messages".to_owned();
    table.empty = "The reported messages are not in an archive of this domain.".to_owned();
    let missing = (report.messages.len() as u64 + report.more_messages).saturating_sub(messages.len() as u64);
    if missing > 0 && !messages.is_empty() {
        table.remark =
            format!("The report names {} that cannot be shown.", count(missing, "further message"));
    }
    table
}

/// The sanctions that apply to the report and that the person may use, from mild to severe.
fn sanctions(
    request: &ConsoleRequest,
    ReportDetails { report, messages, removed, files }: &ReportDetails,
) -> TableCard {
    let mut table = TableCard::new("What to do, from mild to severe", &["Effect"], "");
    let mut offer = |effect: TableCell, button: Option<PageLink>| {
        if button.is_some() {
            table.add(vec![effect], [button]);
        }
    };
    let chosen = (CHOSEN_FIELD, "yes");
    let dismiss = request.action(
        "Dismiss",
        &reports::DismissReport::METADATA,
        &[("id", &report.id), chosen, ("_next", REPORTS)],
    );
    offer(
        TableCell::text("Close the report. Nothing happens to the person."),
        dismiss.map(|button| PageLink { weight: ButtonStyle::Normal, ..button }),
    );
    // Only the messages of a room have an author.
    for entry in messages.iter().filter(|entry| entry.author.is_some() && !removed.contains(&entry.id)) {
        let has_file = files.iter().any(|file| {
            entry.author.as_ref() == Some(&file.account) && entry.message.stanza.contains(&file.name)
        });
        let (label, effect, text) = match (&entry.message.text, &entry.message.subject) {
            (None, Some(subject)) => {
                ("Remove the subject", "Remove this subject from the room", subject.clone())
            }
            (text, _) => {
                ("Remove the message", "Remove this message from the room", text.clone().unwrap_or_default())
            }
        };
        let ending = if has_file { ", and delete its file." } else { "." };
        offer(
            TableCell::text(format!("{effect}{ending}")).with_note(text),
            removal_action(request, label, &report.reported, entry),
        );
    }
    for file in files {
        let values = [("file", file.name.as_str()), ("account", file.account.as_str())];
        offer(
            TableCell::text("Delete this file, so that its link no longer works.")
                .with_note(file.file_name.clone().unwrap_or_default()),
            request.action("Delete the file", &DeleteFile::METADATA, &values),
        );
    }
    if let Some(author) = &report.author {
        offer(
            TableCell::text("Let the person only read in this room, for a time that you choose."),
            mutes::mute_action(request, "Mute in the room", author, &report.reported),
        );
        let values =
            [("room", report.reported.as_str()), ("person", author), ("affiliation", "outcast"), chosen];
        offer(
            TableCell::text("Keep the person out of this room. Their other chats go on."),
            request.action("Ban from the room", &rooms::SetRoomAffiliation::METADATA, &values),
        );
    }
    // A domain has no account: a form would read it as the name of a local one.
    let offender = report.offender();
    let Some((_, domain)) = offender.split_once('@') else { return table };
    // A room of this server cannot be banned.
    if request.is_room_service(domain) {
        return table;
    }
    if request.may_see_accounts_of(domain) {
        offer(
            TableCell::text("Let the person only read in all chats and rooms, for a time that you choose."),
            mutes::mute_action(request, "Mute", offender, ""),
        );
        offer(
            TableCell::text("Suspend the person until you enable the account again. Nothing is deleted."),
            request.action("Disable", &users::DisableUser::METADATA, &[("jid", offender), chosen]),
        );
    }
    offer(
        TableCell::text(
            "Lock the person out, and delete their files, and their messages in all chats and rooms of this server. This cannot be undone.",
        ),
        request.action("Ban", &ban::BanAddress::METADATA, &[("jid", offender), ("_next", REPORTS)]),
    );
    table
}
