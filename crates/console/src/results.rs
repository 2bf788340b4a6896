//! The answers that are shown in a way of their own: as sentences, as a timeline, or as a table with buttons.

use askama::Template;
use serde::de::DeserializeOwned;
use serde_json::Value;
use stentor_admin::operations::ban::Removal;
use stentor_admin::operations::contacts::{self, AddressEntry, ContactEntry};
use stentor_admin::operations::files::{self, FileEntry};
use stentor_admin::operations::history::{self, MessageEntry};
use stentor_admin::operations::nodes::{self, NodeEntry};
use stentor_admin::operations::space::Space;
use stentor_admin::operations::trace::{Traced, TracedMessage};
use stentor_admin::operations::{sending, users};
use stentor_admin::{Effect, Entry, Operation};

use crate::answers::{self, at};
use crate::limits::SENTENCES_MAX;
use crate::pages::{accounts, rooms};
use crate::view::{Cell, Link, Notice, Page, Sentences, Table, Tone};
use crate::visit::Visit;
use crate::words::{bytes, capital, count, number, sentence};

/// Adds the answer to a page.
pub(crate) fn add(page: &mut Page, visit: &Visit, entry: &Entry, input: &Value, output: &Value) {
    if own(page, visit, entry.about.name, input, output).is_some() {
        return;
    }
    let lines = entry.lines(input, output);
    let is_prose = lines.len() <= SENTENCES_MAX && lines.iter().all(|line| !line.contains("  "));
    if is_prose
        && answers::secret(output).is_none()
        && matches!(entry.about.effect, Effect::Changes | Effect::Destroys)
    {
        page.add(Sentences { lines: lines.iter().map(|line| sentence(line)).collect() });
    } else {
        answers::add(page, entry, output);
    }
}

fn read<T: DeserializeOwned>(value: &Value) -> Option<T> {
    T::deserialize(value).ok()
}

/// `None` if the operation has no way of its own.
fn own(page: &mut Page, visit: &Visit, name: &str, input: &Value, output: &Value) -> Option<()> {
    let (jid, entries) = (at(input, &["jid"]).as_str().unwrap_or_default(), at(output, &["entries"]));
    let action =
        |label, about, more: &[(&str, &str)]| visit.action(label, about, &[&[("jid", jid)], more].concat());
    match name {
        "user.ban" => page.add(Sentences { lines: ban(&read(output)?) }),
        "trace" => trace(page, read(output)?),
        "space.files" | "space.accounts" | "space.rooms" => page.add(space(visit, name, &read(output)?)),
        "file.list" => page.add(files(visit, &read::<Vec<_>>(entries)?)),
        "room.history" | "archive.search" => {
            page.add(messages(visit, at(input, &["room"]).as_str(), read(entries)?))
        }
        "contact.list" => {
            page.set_actions([action("Add a contact", &users::Befriend::ABOUT, &[]).map(Link::main)]);
            let mut table =
                Table::new("", &["Contact", "Presence", "Headings"], "The account has no contacts.");
            for ContactEntry { jid: contact, name, groups, subscription, .. } in read::<Vec<_>>(entries)? {
                let presence = match subscription.as_str() {
                    "both" => "They see each other",
                    "to" => "The account sees the contact",
                    "from" => "The contact sees the account",
                    _ => "Neither sees the other",
                };
                let remove = action("Remove", &contacts::Remove::ABOUT, &[("contact", &contact)]);
                let cells = vec![
                    Cell::text(contact).with_note(name.unwrap_or_default()),
                    Cell::text(presence),
                    Cell::text(groups.join(", ")),
                ];
                table.add(cells, [remove]);
            }
            page.add(table);
        }
        "block.list" => {
            page.set_actions([action("Block an address", &contacts::Block::ABOUT, &[]).map(Link::main)]);
            let mut table = Table::new("", &["Address"], "The account has blocked nobody.");
            for AddressEntry { jid } in read::<Vec<_>>(entries)? {
                table.add(
                    vec![Cell::text(&jid)],
                    [action("Unblock", &contacts::Unblock::ABOUT, &[("address", &jid)])],
                );
            }
            page.add(table);
        }
        "node.list" => {
            page.set_actions([
                action("Subscribe", &nodes::Subscribe::ABOUT, &[]),
                action("Create a node", &nodes::Create::ABOUT, &[]).map(Link::main),
            ]);
            let mut table =
                Table::new("", &["Node", "Affiliation", "Subscription"], "The account has no nodes.");
            for NodeEntry { node, affiliation, subscription } in read::<Vec<_>>(entries)? {
                let action = |label, about, is: bool| action(label, about, &[("node", &node)]).filter(|_| is);
                let is_owner = affiliation.as_deref() == Some("owner");
                let actions = [
                    action("Publish", &sending::Publish::ABOUT, is_owner),
                    action("Unsubscribe", &nodes::Unsubscribe::ABOUT, subscription.is_some()),
                    action("Delete", &nodes::Delete::ABOUT, is_owner),
                ];
                let states =
                    [affiliation, subscription].map(|it| Cell::text(capital(&it.unwrap_or_default())));
                table.add([Cell::text(&node)].into_iter().chain(states).collect(), actions);
            }
            page.add(table);
        }
        _ => return None,
    }
    Some(())
}

fn ban(it: &Removal) -> Vec<String> {
    let parts = [
        (it.waiting + it.unsent, "waiting message"),
        (it.archived, "archived message"),
        (it.room_messages, "room message"),
        (it.requests, "contact request"),
        (it.files, "file"),
        (it.invitations, "invitation"),
        (it.reports, "report"),
    ];
    let parts: Vec<_> =
        parts.into_iter().filter(|(found, _)| *found > 0).map(|(found, thing)| count(found, thing)).collect();
    let removed = if parts.is_empty() { "nothing".to_owned() } else { parts.join(", ") };
    let mut lines = vec![match it.is_dry_run {
        true => format!("A ban of {} would remove {removed}.", it.jid),
        false => format!("{} is banned. That has removed {removed}.", it.jid),
    }];
    lines.extend((it.owned > 0).then(|| {
        format!("It was the only owner of {}: {}.", count(it.owned, "room"), it.own_rooms.join(", "))
    }));
    lines.extend(
        (it.failed > 0)
            .then(|| format!("Accounts and rooms that did not answer: {}. Repeat the ban.", it.failed)),
    );
    lines
}

#[derive(Template)]
#[template(path = "timeline.html")]
struct Timeline {
    message: TracedMessage,
}

fn tone(step: &str) -> Tone {
    match step {
        "refused" => Tone::Bad,
        "waiting" => Tone::Warn,
        _ => Tone::Good,
    }
}

fn trace(page: &mut Page, Traced { messages, notes, .. }: Traced) {
    notes.iter().for_each(|note| page.add(Notice::new(Tone::Warn, sentence(note))));
    if messages.is_empty() {
        page.add(Notice::new(Tone::Plain, "No message between them is known."));
    }
    messages.into_iter().rev().for_each(|message| page.add(Timeline { message }));
}

pub(crate) fn space(visit: &Visit, name: &str, space: &Space) -> Table {
    let (owner, thing) = match name {
        "space.files" => ("Account", "file"),
        "space.rooms" => ("Room", "message"),
        _ => ("Account", "message"),
    };
    let title = format!("{} in {}", bytes(space.bytes), count(space.count, thing));
    let mut table =
        Table::new(&title, &[owner, "Size", &capital(&format!("{thing}s"))], "Nothing takes space.");
    for entry in &space.entries {
        let link = if owner == "Room" { rooms::link(&entry.jid) } else { accounts::link(&entry.jid) };
        let files =
            visit.action("Files", &files::List::ABOUT, &[("jid", &entry.jid)]).filter(|_| thing == "file");
        table.add(vec![link, Cell::text(bytes(entry.bytes)), Cell::text(number(entry.count))], [files]);
    }
    table
}

/// The server does not keep the names of files, so a link saves its file without one.
fn files(visit: &Visit, files: &[FileEntry]) -> Table {
    let title = format!(
        "{} in {}",
        bytes(files.iter().map(|file| file.bytes).sum()),
        count(files.len() as u64, "file")
    );
    let mut table = Table::new(&title, &["Uploaded", "Size"], "The account has uploaded nothing.");
    for FileEntry { name, account, bytes: size, time } in files {
        let download = Link::new("Download", format!("{}/upload/{name}/file", visit.public_url(account)));
        let delete = visit.action("Delete", &files::Delete::ABOUT, &[("file", name), ("account", account)]);
        table.add(vec![Cell::time(time), Cell::text(bytes(*size))], [Some(download), delete]);
    }
    table
}

fn messages(visit: &Visit, room: Option<&str>, entries: Vec<MessageEntry>) -> Table {
    let mut table = Table::new("", &["Message", "From", "When"], "There are no such messages.");
    for MessageEntry { id, author, message } in entries {
        let from = message.from.unwrap_or_default();
        let from = from.split_once('/').filter(|_| room.is_some()).map_or(&*from, |(_, nickname)| nickname);
        let cells = vec![
            message.text.map_or(Cell::badge("No text, or encrypted", Tone::Plain), Cell::text),
            Cell::text(from).with_note(author.unwrap_or_default()),
            Cell::time(&message.time),
        ];
        table.add(
            cells,
            [room.and_then(|room| {
                visit.action("Remove", &history::Retract::ABOUT, &[("room", room), ("id", &id)])
            })],
        );
    }
    table
}
