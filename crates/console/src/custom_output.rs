//! Operation outputs that have a custom rendering: as sentences, as a timeline, or as a table with buttons.

use askama::Template;
use serde::de::DeserializeOwned;
use serde_json::Value;
use stentor_admin::inputs::exact_address;
use stentor_admin::operations::messages::files::{self, FileEntry};
use stentor_admin::operations::messages::history;
use stentor_admin::operations::messages::space::SpaceReport;
use stentor_admin::operations::moderation::trace::{TraceReport, TracedMessage};
use stentor_admin::operations::people::ban::BanReport;
use stentor_admin::operations::people::contacts::{self, AddressEntry, ContactEntry};
use stentor_admin::operations::people::users;
use stentor_admin::operations::programs::nodes::{self, NodeEntry};
use stentor_admin::operations::programs::sending;
use stentor_admin::operations::shared::archive_entries::MessageEntry;
use stentor_admin::{Operation, OperationEffect, OperationEntry};

use crate::generic_output::{self, at};
use crate::humanize::{bytes, capital, count, number, sentence};
use crate::limits::SENTENCES_MAX;
use crate::pages::{accounts, rooms};
use crate::people::with_people;
use crate::request::ConsoleRequest;
use crate::selection::CHOSEN_FIELD;
use crate::view::{ConsolePage, NoticeBox, PageLink, StatusTone, TableCard, TableCell, TextCard};

/// Adds an operation's output to a page.
pub(crate) async fn add(
    page: &mut ConsolePage,
    request: &ConsoleRequest,
    entry: &OperationEntry,
    input: &Value,
    output: &Value,
) {
    if add_custom(page, request, entry.metadata.name, input, output).await.is_some() {
        return;
    }
    let lines = entry.format_output(input, output);
    let is_prose = lines.len() <= SENTENCES_MAX && lines.iter().all(|line| !line.contains("  "));
    if is_prose
        && generic_output::secret(output).is_none()
        && matches!(entry.metadata.effect, OperationEffect::Changes | OperationEffect::Destroys)
    {
        let warnings: Vec<String> = read(at(output, &["warnings"])).unwrap_or_default();
        add_sentences(page, &lines, &warnings);
    } else {
        generic_output::add(page, entry, output);
    }
}

/// Adds the lines of a result. Those that are among its warnings stand out.
pub(crate) fn add_sentences(page: &mut ConsolePage, lines: &[String], warnings: &[String]) {
    let mut others = Vec::new();
    for line in lines {
        if warnings.contains(line) {
            page.add(NoticeBox::new(StatusTone::Warn, sentence(line)));
        } else {
            others.push(sentence(line));
        }
    }
    if !others.is_empty() {
        page.add(TextCard { lines: others });
    }
}

fn read<T: DeserializeOwned>(value: &Value) -> Option<T> {
    T::deserialize(value).ok()
}

/// Adds the custom rendering of an output. `None` if the operation has none, or the names for it cannot be read.
async fn add_custom(
    page: &mut ConsolePage,
    request: &ConsoleRequest,
    name: &str,
    input: &Value,
    output: &Value,
) -> Option<()> {
    let jid = at(input, &["jid"]).as_str().unwrap_or_default();
    let entries = at(output, &["entries"]);
    let action = |label, metadata, more: &[(&str, &str)]| {
        request.action(label, metadata, &[&[("jid", jid)], more].concat())
    };
    match name {
        "user.ban" => page.add(TextCard { lines: ban(&read(output)?) }),
        "trace" => trace(page, read(output)?),
        "space.files" | "space.accounts" | "space.rooms" => {
            let table = space(request, name, &read(output)?);
            page.add(with_people(request, table).await.ok()?);
        }
        "file.list" => page.add(files(request, &read::<Vec<_>>(entries)?)),
        "room.history" | "archive.search" => {
            page.add(message_table(request, at(input, &["room"]).as_str(), read(entries)?))
        }
        "contact.list" => {
            page.set_actions([
                action("Add a contact", &users::BefriendUsers::METADATA, &[]).map(PageLink::main)
            ]);
            let mut table =
                TableCard::new("", &["Contact", "Presence", "Sections"], "The account has no contacts.");
            for ContactEntry { jid: contact, name, groups, subscription, .. } in read::<Vec<_>>(entries)? {
                let presence = match subscription.as_str() {
                    "both" => "Both see each other's presence",
                    "to" => "The account sees the contact's presence",
                    "from" => "The contact sees the account's presence",
                    _ => "Neither sees the other's presence",
                };
                let remove = action(
                    "Remove",
                    &contacts::RemoveContact::METADATA,
                    &[("contact", &exact_address(&contact))],
                );
                let cells = vec![
                    TableCell::text(&contact).with_account(&contact).with_note(name.unwrap_or_default()),
                    TableCell::text(presence),
                    TableCell::text(groups.join(", ")),
                ];
                table.add(cells, [remove]);
            }
            page.add(with_people(request, table).await.ok()?);
        }
        "block.list" => {
            page.set_actions([
                action("Block an address", &contacts::BlockAddress::METADATA, &[]).map(PageLink::main)
            ]);
            let mut table = TableCard::new("", &["Address"], "The account has blocked nobody.");
            for AddressEntry { jid, .. } in read::<Vec<_>>(entries)? {
                table.add(
                    vec![TableCell::text(&jid)],
                    [action(
                        "Unblock",
                        &contacts::UnblockAddress::METADATA,
                        &[("address", &exact_address(&jid))],
                    )],
                );
            }
            page.add(table);
        }
        "node.list" => {
            page.set_actions([
                action("Subscribe", &nodes::SubscribeToNode::METADATA, &[]),
                action("Create a node", &nodes::CreatePubSubNode::METADATA, &[]).map(PageLink::main),
            ]);
            let mut table =
                TableCard::new("", &["Node", "Affiliation", "Subscription"], "The account has no nodes.");
            for NodeEntry { node, affiliation, subscription } in read::<Vec<_>>(entries)? {
                let action = |label, metadata, is_offered: bool| {
                    if is_offered { action(label, metadata, &[("node", &node)]) } else { None }
                };
                let is_owner = affiliation.as_deref() == Some("owner");
                let publish = if is_owner {
                    request.action(
                        "Publish",
                        &sending::PublishItem::METADATA,
                        &[("from", jid), ("node", &node)],
                    )
                } else {
                    None
                };
                let actions = [
                    publish,
                    action("Unsubscribe", &nodes::UnsubscribeFromNode::METADATA, subscription.is_some()),
                    action("Delete", &nodes::DeletePubSubNode::METADATA, is_owner),
                ];
                let states = [affiliation, subscription]
                    .map(|state| TableCell::text(capital(&state.unwrap_or_default())));
                table.add([TableCell::text(&node)].into_iter().chain(states).collect(), actions);
            }
            page.add(table);
        }
        _ => return None,
    }
    Some(())
}

fn ban(report: &BanReport) -> Vec<String> {
    let parts = [
        (report.waiting + report.unsent, "offline message"),
        (report.archived, "archived message"),
        (report.room_messages, "room message"),
        (report.requests, "contact request"),
        (report.files, "file"),
        (report.invitations, "invitation"),
        (report.reports, "report"),
    ];
    let parts: Vec<_> =
        parts.into_iter().filter(|(found, _)| *found > 0).map(|(found, thing)| count(found, thing)).collect();
    let removed = if parts.is_empty() { "nothing".to_owned() } else { parts.join(", ") };
    let mut lines = vec![match report.is_dry_run {
        true => format!("A ban of {} would remove {removed}.", report.jid),
        false => format!("{} is banned. The ban removed {removed}.", report.jid),
    }];
    lines.extend((report.owned > 0).then(|| {
        format!("It was the only owner of {}: {}.", count(report.owned, "room"), report.own_rooms.join(", "))
    }));
    lines.extend(
        (report.failed > 0)
            .then(|| format!("Accounts and rooms that did not respond: {}. Repeat the ban.", report.failed)),
    );
    lines
}

#[derive(Template)]
#[template(path = "timeline.html")]
struct MessageTimeline {
    message: TracedMessage,
}

fn tone(step: &str) -> StatusTone {
    match step {
        "refused" => StatusTone::Bad,
        "waiting" => StatusTone::Warn,
        _ => StatusTone::Good,
    }
}

fn trace(page: &mut ConsolePage, TraceReport { messages, notes, .. }: TraceReport) {
    for note in notes.iter() {
        page.add(NoticeBox::new(StatusTone::Warn, sentence(note)));
    }
    if messages.is_empty() {
        page.add(NoticeBox::new(StatusTone::Plain, "No messages were found between these addresses."));
    }
    for message in messages.into_iter().rev() {
        page.add(MessageTimeline { message });
    }
}

pub(crate) fn space(request: &ConsoleRequest, name: &str, space: &SpaceReport) -> TableCard {
    let (owner, thing) = match name {
        "space.files" => ("Account", "file"),
        "space.rooms" => ("Room", "message"),
        _ => ("Account", "message"),
    };
    let title = format!("{} in {}", bytes(space.bytes), count(space.count, thing));
    let mut table =
        TableCard::new(&title, &[owner, "Size", &capital(&format!("{thing}s"))], "No storage is in use.");
    for entry in &space.entries {
        let link = if owner == "Room" { rooms::link(&entry.jid) } else { accounts::link(&entry.jid) };
        let files = if thing == "file" {
            request.action("Files", &files::ListFiles::METADATA, &[("jid", &entry.jid)])
        } else {
            None
        };
        table.add(
            vec![link, TableCell::text(bytes(entry.bytes)), TableCell::text(number(entry.count))],
            [files],
        );
    }
    table
}

/// Builds the table of uploaded files.
fn files(request: &ConsoleRequest, files: &[FileEntry]) -> TableCard {
    let title = format!(
        "{} in {}",
        bytes(files.iter().map(|file| file.bytes).sum()),
        count(files.len() as u64, "file")
    );
    let mut table =
        TableCard::new(&title, &["File", "Uploaded", "Size"], "The account has uploaded nothing.");
    for FileEntry { name, file_name, account, bytes: size, time, .. } in files {
        let file_name = file_name.as_deref();
        // In a path, a plus is not a space.
        let encoded: String =
            form_urlencoded::byte_serialize(file_name.unwrap_or("file").as_bytes()).collect();
        let link = format!("{}/upload/{name}/{}", request.public_url(account), encoded.replace('+', "%20"));
        let download = PageLink::new("Download", link);
        let delete =
            request.action("Delete", &files::DeleteFile::METADATA, &[("file", name), ("account", account)]);
        table.add(
            vec![
                TableCell::text(file_name.unwrap_or("No name on record")),
                TableCell::time(time),
                TableCell::text(bytes(*size)),
            ],
            [Some(download), delete],
        );
    }
    table
}

/// The table of some messages. With a room, each has a button that removes it.
pub(crate) fn message_table(
    request: &ConsoleRequest,
    room: Option<&str>,
    entries: Vec<MessageEntry>,
) -> TableCard {
    let mut table = TableCard::new("", &["Message", "From", "When"], "No messages were found.");
    for entry in entries {
        // The removed message itself stays in the history, and is marked.
        if entry.message.is_removal_notice && room.is_some() {
            continue;
        }
        let remove = room.and_then(|room| removal_action(request, "Remove", room, &entry));
        let MessageEntry { author, message, .. } = entry;
        let from = message.from.unwrap_or_default();
        let from = match from.split_once('/') {
            Some((_, nickname)) if author.is_some() => nickname,
            _ => from.as_str(),
        };
        let text = match message.text {
            Some(text) => TableCell::text(text),
            None if message.is_removed => TableCell::badge("Removed", StatusTone::Warn),
            None => TableCell::badge("No text, or encrypted", StatusTone::Plain),
        };
        let cells = vec![
            text,
            TableCell::text(from).with_note(author.unwrap_or_default()),
            TableCell::time(&message.time),
        ];
        table.add(cells, [remove]);
    }
    table
}

/// The button that removes a message from a room. `None` if it is removed already.
pub(crate) fn removal_action(
    request: &ConsoleRequest,
    label: &str,
    room: &str,
    entry: &MessageEntry,
) -> Option<PageLink> {
    if entry.message.is_removed {
        return None;
    }
    request.action(
        label,
        &history::RetractRoomMessage::METADATA,
        &[("room", room), ("id", &entry.id), (CHOSEN_FIELD, "yes")],
    )
}
