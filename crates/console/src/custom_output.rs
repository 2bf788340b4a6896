//! Operation outputs that have a custom rendering: as sentences, as a timeline, or as a table with buttons.

use askama::Template;
use serde::de::DeserializeOwned;
use serde_json::Value;
use stentor_admin::inputs::exact_address;
use stentor_admin::operations::messages::files;
use stentor_admin::operations::messages::history;
use stentor_admin::operations::messages::space::SpaceReport;
use stentor_admin::operations::moderation::trace::{TraceReport, TracedMessage};
use stentor_admin::operations::people::ban::{BanListReport, BanReport, RemovedData};
use stentor_admin::operations::people::ban_list::{BanEntry, UnbanAddress};
use stentor_admin::operations::people::cleanups::CleanupEntry;
use stentor_admin::operations::people::contacts::{self, AddressEntry, ContactEntry};
use stentor_admin::operations::people::users;
use stentor_admin::operations::programs::nodes::{self, NodeEntry};
use stentor_admin::operations::programs::sending;
use stentor_admin::operations::shared::archive_entries::MessageEntry;
use stentor_admin::{Operation, OperationEffect, OperationEntry};

use crate::generic_output::{self, at};
use crate::humanize::{bytes, capital, count, number, sentence};
use crate::limits::SENTENCES_MAX;
use crate::pages::{self, accounts, rooms};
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
        add_sentences(page, &lines, &warnings(output));
    } else {
        generic_output::add(page, entry, output);
    }
}

/// The warnings in an operation's output.
pub(crate) fn warnings(output: &Value) -> Vec<String> {
    read(at(output, &["warnings"])).unwrap_or_default()
}

/// True if a line of a result is one of its warnings, which may have a prefix there.
pub(crate) fn is_warning(line: &str, warnings: &[String]) -> bool {
    warnings.iter().any(|warning| line.ends_with(warning.as_str()))
}

/// True if the rendering of an operation's output covers all its pages.
pub(crate) fn has_own_paging(entry: &OperationEntry) -> bool {
    entry.metadata.name == files::ListFiles::METADATA.name
}

/// Adds the lines of a result. Those that are among its warnings stand out.
pub(crate) fn add_sentences(page: &mut ConsolePage, lines: &[String], warnings: &[String]) {
    let mut others = Vec::new();
    for line in lines {
        if is_warning(line, warnings) {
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
        "user.ban-many" => page.add(TextCard { lines: ban_of_list(&read(output)?) }),
        "user.cleanups" => page.add(cleanup_table(read(entries)?)),
        "trace" => trace(page, read(output)?),
        "space.files" | "space.accounts" | "space.rooms" => {
            let table = space(request, name, &read(output)?);
            page.add(with_people(request, table).await.ok()?);
        }
        "file.list" => match pages::files::table(request, read(input)?, read(output)?).await {
            Ok(table) => page.add(table),
            Err(error) => page.add(NoticeBox::error(&error)),
        },
        "ldap.status" | "ldap.sync" => pages::ldap::add_report(page, &read(output)?),
        "user.banned" => page.add(ban_table(request, read(entries)?)),
        "user.muted" => {
            let table = pages::mutes::table(request, &read::<Vec<_>>(entries)?, false);
            page.add(with_people(request, table).await.ok()?);
        }
        "room.history" | "archive.search" => {
            let table = message_table(request, at(input, &["room"]).as_str(), read(entries)?);
            page.add(with_people(request, table).await.ok()?);
        }
        "contact.list" => {
            page.set_actions([
                action("Add a contact", &users::BefriendUsers::METADATA, &[]).map(PageLink::main)
            ]);
            let mut table =
                TableCard::new("", &["Contact", "Presence", "Sections"], "The account has no contacts.");
            for entry in read::<Vec<ContactEntry>>(entries)? {
                let ContactEntry { jid: contact, name, groups, subscription, .. } = entry;
                let presence = match subscription.as_str() {
                    "both" => "Both see each other's presence",
                    "to" => "The account sees the contact's presence",
                    "from" => "The contact sees the account's presence",
                    _ => "Neither sees the other's presence",
                };
                let note = if entry.is_requesting { "Has sent a contact request" } else { "" };
                let remove = action(
                    if entry.is_request_only { "Decline" } else { "Remove" },
                    &contacts::RemoveContact::METADATA,
                    &[("contact", &exact_address(&contact))],
                );
                let cells = vec![
                    TableCell::text(&contact).with_account(&contact).with_note(name.unwrap_or_default()),
                    TableCell::text(presence).with_note(note),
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
                    vec![TableCell::text(&jid).with_account(&jid)],
                    [action(
                        "Unblock",
                        &contacts::UnblockAddress::METADATA,
                        &[("address", &exact_address(&jid))],
                    )],
                );
            }
            page.add(with_people(request, table).await.ok()?);
        }
        "node.list" if !jid.is_empty() => {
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

fn ban(BanReport { jid, is_dry_run, removed, .. }: &BanReport) -> Vec<String> {
    removal(jid, "is", *is_dry_run, removed)
}

fn ban_of_list(report: &BanListReport) -> Vec<String> {
    let (noun, verb) = if report.banned == 1 { ("address", "is") } else { ("addresses", "are") };
    let mut lines = removal(&format!("{} {noun}", report.banned), verb, report.is_dry_run, &report.removed);
    lines
        .extend(report.skipped.iter().map(|account| format!("Skipped {}: {}.", account.jid, account.reason)));
    lines
}

/// The sentences about a ban. `verb` agrees with `subject`.
fn removal(subject: &str, verb: &str, is_dry_run: bool, report: &RemovedData) -> Vec<String> {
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
    let mut lines = vec![match (is_dry_run, &report.cleanup) {
        (true, _) => format!("A ban of {subject} would remove {removed}."),
        (false, None) => format!("{subject} {verb} banned. The ban removed {removed}."),
        (false, Some(_)) => format!(
            "{subject} {verb} banned. The ban has removed {removed} so far, and goes on in the background. \
             “Clean-ups” on the page “Reports” lists it until it has ended."
        ),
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

fn cleanup_table(cleanups: Vec<CleanupEntry>) -> TableCard {
    let mut table = TableCard::new("", &["About", "Kind", "Requested"], "All clean-ups have ended.");
    for CleanupEntry { about, kind, requested, .. } in cleanups {
        table.add(vec![TableCell::text(about), TableCell::text(kind), TableCell::time(&requested)], []);
    }
    table
}

fn ban_table(request: &ConsoleRequest, bans: Vec<BanEntry>) -> TableCard {
    let mut table = TableCard::new("", &["Address", "Banned at"], "No address of another server is banned.");
    for BanEntry { jid, host } in bans {
        let address = exact_address(&jid);
        let values = [("jid", address.as_str()), ("host", host.as_deref().unwrap_or_default())];
        let lift = request.action("Lift the ban", &UnbanAddress::METADATA, &values);
        table.add(
            vec![TableCell::text(&jid), TableCell::text(host.as_deref().unwrap_or("All domains"))],
            [lift],
        );
    }
    table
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
        let (address, resource) = from.split_once('/').unwrap_or((&from, ""));
        let sender = match &author {
            Some(author) if resource.is_empty() => TableCell::text(author).with_account(author),
            Some(author) => TableCell::text(author).with_account(author).with_note(format!("as {resource}")),
            None => TableCell::text(&from).with_account(address),
        };
        let text = match (message.text, message.subject) {
            (Some(text), Some(subject)) => TableCell::text(format!("{subject}\n{text}")),
            (Some(text), None) => TableCell::text(text),
            (None, Some(subject)) => TableCell::text(format!("Subject: {subject}")),
            (None, None) if message.is_removed => TableCell::badge("Removed", StatusTone::Warn),
            (None, None) => TableCell::badge("No text, or encrypted", StatusTone::Plain),
        };
        table.add(vec![text, sender, TableCell::time(&message.time)], [remove]);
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
