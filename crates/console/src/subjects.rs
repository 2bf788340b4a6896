//! Shows above a form what it is about: the people, the message or the report that another page has chosen.
//! The fields that name these things are then hidden.

use stentor_admin::inputs::{AccountJid, DisableCause};
use stentor_admin::operations::messages::history;
use stentor_admin::operations::moderation::{report_details, reports as report_list};
use stentor_admin::operations::people::{owned_rooms, user_selection};
use stentor_admin::{CallerIdentity, OperationEntry, OperationResult};

use crate::custom_output::message_table;
use crate::deletions;
use crate::humanize::count;
use crate::limits::SELECTED_NAMED_MAX;
use crate::pages::{REPORTS, accounts, mutes, reports};
use crate::people::{self, with_people};
use crate::request::{ConsoleRequest, FormValues, parse_required};
use crate::selection::{CHOSEN_FIELD, accounts_field};
use crate::view::{
    ConsolePage, NoticeBox, PageLink, PeopleCard, PropertyCard, StatusTone, TableCard, TableCell, address,
};

/// How a form changes because its subject is shown.
#[derive(Default)]
pub(crate) struct FormSubject {
    /// The fields that are sent, but not shown.
    pub fixed_fields: Vec<String>,
    /// The text of the button, if the operation's own is too general.
    pub button: Option<&'static str>,
}

impl FormSubject {
    fn fixing(fields: &[&str]) -> Self {
        Self { fixed_fields: fields.iter().map(|name| (*name).to_owned()).collect(), button: None }
    }
}

/// Adds the subject of a form to its page.
pub(crate) async fn add(
    page: &mut ConsolePage,
    request: &ConsoleRequest,
    entry: &OperationEntry,
    values: &FormValues,
) -> OperationResult<FormSubject> {
    if !values.contains(CHOSEN_FIELD) {
        return Ok(FormSubject::fixing(deletions::add(page, request, entry, values).await?));
    }
    match entry.metadata.name {
        "room.retract" => {
            let input = history::ShowRoomMessage {
                room: parse_required("room", values.get("room"))?,
                id: values.get("id").to_owned(),
            };
            let table = message_table(request, None, vec![request.call(&input).await?]);
            page.add(TableCard { title: format!("In {}", input.room), ..with_people(request, table).await? });
            Ok(FormSubject::fixing(&["room", "id"]))
        }
        "report.dismiss" => {
            let details = request
                .call(&report_details::ShowReport { id: parse_required("id", values.get("id"))? })
                .await?;
            page.title = "Dismiss the report".to_owned();
            page.add(reports::summary(request, &details.report).await?);
            Ok(FormSubject { button: Some("Dismiss"), ..FormSubject::fixing(&["id"]) })
        }
        "room.affiliate" if values.get("affiliation") == "outcast" => {
            page.title = "Ban from the room".to_owned();
            page.intro = "The person is removed from the room, and cannot enter it again.".to_owned();
            let person = people::cell(request, accounts::link(values.get("person"))).await?;
            let facts =
                vec![("Person".to_owned(), person), ("Room".to_owned(), TableCell::text(values.get("room")))];
            page.add(PropertyCard { title: String::new(), facts });
            Ok(FormSubject {
                button: Some("Ban from the room"),
                ..FormSubject::fixing(&["room", "person", "affiliation"])
            })
        }
        "user.mute" | "user.unmute" => {
            page.add(mutes::subject(request, values).await?);
            Ok(FormSubject::fixing(&["jid", "room"]))
        }
        _ => {
            let field = accounts_field(entry).map_or_else(|| "jid".to_owned(), |field| field.name);
            add_accounts(page, request, entry, &values.all(&field)).await?;
            Ok(FormSubject::fixing(&[&field]))
        }
    }
}

/// Shows the accounts on these lines, and what their deletion would mean.
async fn add_accounts(
    page: &mut ConsolePage,
    request: &ConsoleRequest,
    entry: &OperationEntry,
    lines: &str,
) -> OperationResult<()> {
    let accounts = lines.lines().map(|line| parse_required("account", line.trim()));
    let accounts: Vec<AccountJid> = accounts.collect::<OperationResult<_>>()?;
    let mut table = TableCard::default();
    for account in accounts.iter().take(SELECTED_NAMED_MAX) {
        table.add(vec![accounts::link(account.as_str())], []);
    }
    page.add(PeopleCard {
        title: count(accounts.len() as u64, "account"),
        people: with_people(request, table).await?.rows.into_iter().flat_map(|row| row.cells).collect(),
        others: accounts.len().saturating_sub(SELECTED_NAMED_MAX) as u64,
    });
    if entry.metadata.name == "user.enable-many" {
        add_non_leavers(page, request, &accounts).await?;
    }
    if entry.metadata.name == "user.remove"
        && let [account] = &accounts[..]
    {
        add_open_reports(page, request, account).await?;
    }
    if matches!(
        entry.metadata.name,
        "user.trash" | "user.remove" | "user.delete-many" | "user.disable-many" | "user.ban-many"
    ) && let ([account], CallerIdentity::Account(own)) = (&accounts[..], &request.caller.identity)
        && account.0 == *own
    {
        page.add(NoticeBox::new(StatusTone::Warn, "This is your own account, so you will be logged out."));
    }
    if entry.metadata.name == "user.trash" {
        let days = count(request.undo_delete_days(), "day");
        page.add(NoticeBox::new(
            StatusTone::Plain,
            format!("You can undo this for {days}, under “Deleted accounts”."),
        ));
    }
    if matches!(entry.metadata.name, "user.trash" | "user.remove" | "user.delete-many")
        && !accounts.is_empty()
    {
        let rooms = request.call(&owned_rooms::ListOwnedRooms { accounts }).await?.rooms;
        if !rooms.is_empty() {
            page.add(NoticeBox {
                lead: format!("{} will have no owner:", count(rooms.len() as u64, "room")),
                ..NoticeBox::new(
                    StatusTone::Warn,
                    format!(
                        "{}. Choose “Add a person” on a room’s page to give it another.",
                        rooms.join(", ")
                    ),
                )
            });
        }
    }
    Ok(())
}

/// Shows all those of these accounts that are suspended or banned.
async fn add_non_leavers(
    page: &mut ConsolePage,
    request: &ConsoleRequest,
    accounts: &[AccountJid],
) -> OperationResult<()> {
    if accounts.is_empty() {
        return Ok(());
    }
    let input = user_selection::SelectUsers {
        disabled: true,
        among: accounts.to_vec(),
        ..user_selection::SelectUsers::default()
    };
    let mut table = TableCard::new("Not leavers: suspended or banned", &["Account", "State"], "");
    table.remark = "They stay disabled. Enable each on its own page.".to_owned();
    for (jid, disabled) in request.call(&input).await?.disabled {
        if disabled.cause != Some(DisableCause::Left) {
            table.add(vec![accounts::link(&jid), accounts::disabled_cell(&disabled)], []);
        }
    }
    if !table.rows.is_empty() {
        page.add(with_people(request, table).await?);
    }
    Ok(())
}

/// Says that an erasure would end the open reports about an account.
async fn add_open_reports(
    page: &mut ConsolePage,
    request: &ConsoleRequest,
    account: &AccountJid,
) -> OperationResult<()> {
    let about = Some(parse_required("about", account.as_str())?);
    let input = report_list::ListReports { host: None, about, after: None, limit: Some(1) };
    if let Some(report) = request.call(&input).await?.entries.first() {
        page.add(NoticeBox {
            lead: "This person is reported.".to_owned(),
            link: Some(PageLink::new("Review the report", address(REPORTS, &[("show", &report.id)]))),
            ..NoticeBox::new(
                StatusTone::Warn,
                "“Everywhere” ends each open report about them, and deletes its messages.",
            )
        });
    }
    Ok(())
}
