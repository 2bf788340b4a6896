//! The list of rooms, and one room with its people and settings.

use serde_json::json;
use stentor_admin::operations::rooms::{self, RoomEntry};
use stentor_admin::operations::{history, room_defaults};
use stentor_admin::{Answer, Entry, FieldKind, Operation, Page as List};

use super::ROOMS;
use crate::answers::{at, plain};
use crate::export::export_url;
use crate::limits::PAGE_ROWS;
use crate::view::{Cell, Link, Page, Search, Table, Tone, address};
use crate::visit::{Visit, parse_optional, parse_required};
use crate::words::capital;

/// An address that leads to its room's page.
pub(crate) fn link(room: &str) -> Cell {
    Cell::link(room, address(ROOMS, &[("show", room)]))
}

pub(super) async fn list(visit: &Visit) -> Answer<Page> {
    let (prefix, domains) = (visit.parameter("q"), visit.domains().await);
    let host = visit.chosen(&domains);
    visit.caller.expect_role(&rooms::List::ABOUT)?;
    let input = rooms::List {
        after: parse_optional("after", visit.parameter("after"))?,
        host: parse_optional("host", host)?,
        prefix: parse_optional("prefix", prefix)?,
        limit: Some(PAGE_ROWS as u16),
    };
    let List { entries, has_more, .. } = visit.call(&input).await?;
    let empty = match prefix {
        "" => "There are no rooms here.".to_owned(),
        _ => format!("No address begins with “{prefix}”."),
    };
    let mut table = Table { is_result: true, ..Table::new("", &["Room", "Name"], empty) };
    for RoomEntry { jid, name, .. } in &entries {
        table.add(vec![link(jid), Cell::text(name)], []);
    }
    let mut next = entries.last().filter(|_| has_more).map(|last| last.jid.as_str());
    if let Some(last) = next {
        // The directory only knows that more rooms may follow.
        let input = rooms::List { after: parse_optional("after", last)?, limit: Some(1), ..input };
        let rest = visit.call(&input).await?;
        next = next.filter(|_| !rest.entries.is_empty());
    }
    table.pages = visit.pages(next);
    let mut page = Page::new(ROOMS, "Rooms");
    page.set_actions([
        Some(Link::new("Export CSV", export_url(&rooms::List::ABOUT, &[("host", host)]))),
        visit.action("Settings of new rooms", &room_defaults::Set::ABOUT, &[("host", host)]),
        visit.action("Create a room", &rooms::Create::ABOUT, &[("_domain", host)]).map(Link::main),
    ]);
    page.add(Search {
        text: prefix.to_owned(),
        domain: host.to_owned(),
        domains: domains.clone(),
        hint: "Address begins with…",
    });
    page.add(table);
    Ok(page)
}

pub(super) async fn one(visit: &Visit, room: &str) -> Answer<Page> {
    visit.caller.expect_role(&rooms::Show::ABOUT)?;
    let input = rooms::Show { room: parse_required("room", room)? };
    let details = visit.call(&input).await?;
    let room = details.jid.as_str();
    let affiliate = |label, person: &str, affiliation: &str| {
        visit.action(
            label,
            &rooms::Affiliate::ABOUT,
            &[("room", room), ("person", person), ("affiliation", affiliation)],
        )
    };
    let mut page = Page::new(ROOMS, room);
    page.back = Some(Link::new("Rooms", ROOMS));
    page.intro = details.settings.get("roomname").cloned().unwrap_or_default();
    let values = json!(details.values);
    let is = |name| at(&values, &[name]) == true;
    let privacy = if is("membersonly") { "Members only" } else { "Open" };
    page.state = Some(Cell::badge(
        format!("{privacy}, {}", if is("publicroom") { "listed" } else { "hidden" }),
        Tone::Plain,
    ));
    page.set_actions([
        visit.action("Change the settings", &rooms::Config::ABOUT, &[("room", room)]).map(Link::main),
        visit.action("History", &history::History::ABOUT, &[("room", room)]),
        affiliate("Add a person", "", "member"),
        visit.action("Delete", &rooms::Destroy::ABOUT, &[("room", room), ("_next", ROOMS)]),
    ]);
    let mut occupants = Table::new("Occupants", &["Nickname", "Address"], "Nobody is in the room.");
    for jid in &details.occupants {
        let nickname = details.nicknames.get(jid).cloned().unwrap_or_default();
        let ban = affiliate("Ban from the room", jid.split('/').next().unwrap_or_default(), "outcast");
        occupants.add(vec![Cell::text(nickname), Cell::text(jid)], [ban]);
    }
    let mut people = Table::new("Affiliations", &["Person", "Affiliation"], "Nobody has an affiliation.");
    for person in &details.people {
        let tone = if person.affiliation == "outcast" { Tone::Bad } else { Tone::Plain };
        let change = affiliate("Change", &person.jid, &person.affiliation);
        people.add(vec![Cell::text(&person.jid), Cell::badge(capital(&person.affiliation), tone)], [change]);
    }
    let mut settings = Table::new("Settings", &["Setting", "Value"], "");
    for field in Entry::named(rooms::Config::ABOUT.name)?
        .fields()
        .iter()
        .filter(|it| it.is_setting && it.kind != FieldKind::Secret)
    {
        settings
            .add(vec![Cell::text(&field.description), Cell::text(plain(at(&values, &[&field.name])))], []);
    }
    [occupants, people, settings].into_iter().for_each(|table| page.add(table));
    Ok(page)
}
