//! The list of rooms, and one room with its people and settings.

use serde_json::json;
use stentor_admin::inputs::exact_address;
use stentor_admin::operations::messages::{history, room_defaults, room_list, rooms};
use stentor_admin::{FieldKind, Operation, OperationEntry, OperationResult, ResultPage};

use super::{ROOMS, mutes};
use crate::export::export_url;
use crate::generic_output::{at, plain};
use crate::humanize::{capital, number};
use crate::limits::PAGE_ROWS;
use crate::people::with_people;
use crate::request::{ConsoleRequest, parse_optional, parse_required};
use crate::view::{ConsolePage, PageLink, SearchForm, StatusTone, TableCard, TableCell, address};

/// An address that leads to its room's page.
pub(crate) fn link(room: &str) -> TableCell {
    TableCell::link(room, address(ROOMS, &[("show", room)]))
}

pub(super) async fn list(request: &ConsoleRequest) -> OperationResult<ConsolePage> {
    let text = request.parameter("q");
    let (prefix, search) = if text.contains('@') { (text, "") } else { ("", text) };
    let domains = request.domains().await;
    let host = request.selected_domain(&domains);
    request.caller.require_role(&room_list::ListRooms::METADATA)?;
    let input = room_list::ListRooms {
        after: parse_optional("after", request.parameter("after"))?,
        host: parse_optional("host", host)?,
        prefix: parse_optional("prefix", prefix)?,
        search: parse_optional("search", search)?,
        limit: Some(PAGE_ROWS as u16),
    };
    let ResultPage { entries, has_more, .. } = request.call(&input).await?;
    let empty = match text {
        "" => "There are no rooms here.".to_owned(),
        _ => format!("No name or address contains “{text}”."),
    };
    let mut table =
        TableCard { is_result: true, ..TableCard::new("", &["Room", "Privacy", "Occupants"], empty) };
    for room in &entries {
        let mut name = link(&room.jid);
        if !room.name.is_empty() {
            name.note = std::mem::replace(&mut name.text, room.name.clone());
        }
        let privacy = match room.privacy() {
            "" => TableCell::text(""),
            privacy => TableCell::badge(capital(privacy), StatusTone::Plain),
        };
        table.add(vec![name, privacy, TableCell::text(room.occupants.map(number).unwrap_or_default())], []);
    }
    let mut next = if has_more { entries.last().map(|last| last.jid.as_str()) } else { None };
    if let Some(last) = next {
        // The directory only knows that more rooms may follow.
        let input = room_list::ListRooms { after: parse_optional("after", last)?, limit: Some(1), ..input };
        let rest = request.call(&input).await?;
        if rest.entries.is_empty() {
            next = None;
        }
    }
    table.pages = request.paging_links(next);
    let mut page = ConsolePage::new(ROOMS, "Rooms");
    page.set_actions([
        Some(PageLink::new("Export CSV", export_url(&room_list::ListRooms::METADATA, &[("host", host)]))),
        request.action("Settings of new rooms", &room_defaults::SetRoomDefaults::METADATA, &[("host", host)]),
        request
            .action("Create a room", &rooms::CreateChatRoom::METADATA, &[("_domain", host)])
            .map(PageLink::main),
    ]);
    page.add(SearchForm {
        text: text.to_owned(),
        domain: host.to_owned(),
        domains: domains.clone(),
        hint: "Name or address",
    });
    page.add(table);
    Ok(page)
}

pub(super) async fn detail_page(request: &ConsoleRequest, room: &str) -> OperationResult<ConsolePage> {
    request.caller.require_role(&rooms::ShowRoom::METADATA)?;
    let input = rooms::ShowRoom { room: parse_required("room", room)? };
    let details = request.call(&input).await?;
    let room = details.jid.as_str();
    let affiliate = |label, person: &str, affiliation: &str| {
        request.action(
            label,
            &rooms::SetRoomAffiliation::METADATA,
            &[("room", room), ("person", &exact_address(person)), ("affiliation", affiliation)],
        )
    };
    let mut page = ConsolePage::new(ROOMS, room);
    page.back = Some(PageLink::new("Rooms", ROOMS));
    page.intro = details.settings.get("roomname").cloned().unwrap_or_default();
    let values = json!(details.values);
    let is = |name| at(&values, &[name]) == true;
    let privacy = match (is("membersonly"), is("passwordprotectedroom")) {
        (true, _) => "Members only",
        (false, true) => "Private with a password",
        (false, false) => "Open",
    };
    page.state = Some(TableCell::badge(
        format!("{privacy}, {}", if is("publicroom") { "listed" } else { "hidden" }),
        StatusTone::Plain,
    ));
    page.set_actions([
        request
            .action("Change the settings", &rooms::ConfigureRoom::METADATA, &[("room", room)])
            .map(PageLink::main),
        request.action("History", &history::ListRoomMessages::METADATA, &[("room", room)]),
        affiliate("Add a person", "", "member"),
        request.action("Clear the history", &history::ClearRoomMessages::METADATA, &[("room", room)]),
        request.action("Delete", &rooms::DestroyRoom::METADATA, &[("room", room), ("_next", ROOMS)]),
    ]);
    let mut occupants = TableCard::new("Occupants", &["Person", "Nickname"], "Nobody is in the room.");
    for jid in &details.occupants {
        let nickname = details.nicknames.get(jid).cloned().unwrap_or_default();
        let account = jid.split('/').next().unwrap_or_default();
        let ban = affiliate("Ban from the room", account, "outcast");
        let mute = mutes::mute_action(request, "Mute", account, room);
        occupants
            .add(vec![TableCell::text(jid).with_account(account), TableCell::text(nickname)], [mute, ban]);
    }
    let mut people = TableCard::new("Affiliations", &["Person", "Affiliation"], "Nobody has an affiliation.");
    for person in &details.people {
        let tone = if person.affiliation == "outcast" { StatusTone::Bad } else { StatusTone::Plain };
        let change = affiliate("Change", &person.jid, &person.affiliation);
        people.add(
            vec![
                TableCell::text(&person.jid).with_account(&person.jid),
                TableCell::badge(capital(&person.affiliation), tone),
            ],
            [change],
        );
    }
    let mut settings = TableCard::new("Settings", &["Setting", "Value"], "");
    for field in OperationEntry::find(rooms::ConfigureRoom::METADATA.name)?
        .fields()
        .iter()
        .filter(|field| field.is_setting && field.kind != FieldKind::Secret)
    {
        settings.add(
            vec![TableCell::text(&field.description), TableCell::text(plain(at(&values, &[&field.name])))],
            [],
        );
    }
    if !details.muted.is_empty() {
        page.add(with_people(request, mutes::table(request, &details.muted, true)).await?);
    }
    for table in [occupants, people, settings] {
        page.add(with_people(request, table).await?);
    }
    Ok(page)
}
