//! The list of rooms, and one room with its people and settings.

use serde_json::json;
use stentor_admin::operations::rooms::{RoomDetails, RoomEntry};
use stentor_admin::{Answer, Page as List};

use super::ROOMS;
use crate::limits::PAGE_ROWS;
use crate::view::{Cell, Link, Page, Search, Table, Tone, address};
use crate::visit::Visit;
use crate::words::capital;

pub(super) async fn list(visit: &Visit) -> Answer<Page> {
    let (prefix, host) = (visit.parameter("q"), visit.parameter("domain"));
    let input =
        json!({ "prefix": prefix, "host": host, "after": visit.parameter("after"), "limit": PAGE_ROWS });
    let List { entries, has_more, .. }: List<RoomEntry> = visit.ask("room.list", input).await?;
    let empty = match prefix {
        "" => "There are no rooms here.".to_owned(),
        _ => format!("No address begins with “{prefix}”."),
    };
    let mut table = Table { is_result: true, ..Table::new("", &["Room", "Name"], empty) };
    for RoomEntry { jid, name, .. } in &entries {
        table.add(vec![Cell::link(jid, address(ROOMS, &[("show", jid)])), Cell::text(name)], []);
    }
    let mut next = entries.last().filter(|_| has_more).map(|last| last.jid.as_str());
    if next.is_some() {
        // The directory only knows that more rooms may follow.
        let input = json!({ "prefix": prefix, "host": host, "after": next, "limit": 1 });
        let rest: List<RoomEntry> = visit.ask("room.list", input).await?;
        next = next.filter(|_| !rest.entries.is_empty());
    }
    table.pages = visit.pages(next);
    let mut page =
        Page::new(ROOMS, if host.is_empty() { "Rooms".to_owned() } else { format!("Rooms of {host}") });
    if host.is_empty() && visit.caller.domain.is_none() {
        page.intro = "Those of the first domain, also hidden ones. The page of domains leads to the others."
            .to_owned();
    }
    page.set_actions([
        Some(Link::new("Export CSV", address("/console/export/room.list", &[("host", host)]))),
        visit.action("Show the defaults", "room.defaults", &[("host", host)]),
        visit.action("Change them", "room.set-defaults", &[("host", host)]),
        visit.action("Create a room", "room.create", &[]).map(Link::main),
    ]);
    page.add(Search { text: prefix.to_owned(), domain: host.to_owned(), hint: "Address begins with…" });
    page.add(table);
    Ok(page)
}

pub(super) async fn one(visit: &Visit, room: &str) -> Answer<Page> {
    let details: RoomDetails = visit.ask("room.show", json!({ "room": room })).await?;
    let room = details.jid.as_str();
    let affiliate = |label, person: &str, affiliation: &str| {
        visit.action(
            label,
            "room.affiliate",
            &[("room", room), ("person", person), ("affiliation", affiliation)],
        )
    };
    let mut page = Page::new(ROOMS, room);
    page.back = Some(Link::new("Rooms", ROOMS));
    page.intro = details.settings.get("roomname").cloned().unwrap_or_default();
    page.set_actions([
        affiliate("Add a person", "", "member"),
        visit.action("Destroy", "room.destroy", &[("room", room), ("_next", ROOMS)]),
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
    for (name, value) in &details.settings {
        let change = visit.action(
            "Change",
            "room.config",
            &[("room", room), ("settings", &format!("{name}={value}"))],
        );
        settings.add(vec![Cell::code(name), Cell::text(value)], [change]);
    }
    [occupants, people, settings].into_iter().for_each(|table| page.add(table));
    Ok(page)
}
