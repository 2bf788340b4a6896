//! The data of one person: the account, what the person has written in rooms and nodes, and the details
//! (`person_details.rs`). `stentor export JID`, `user.export` and the pages' downloads all read it here, a page at a time.

use serde_json::{Map, Value, json};
use stentor_engine::{EntityKey, QueryResult};
use stentor_entity_core::delivery::entry::LogEntry;
use stentor_entity_core::mutes::OMITTED_MUTES;
use stentor_entity_core::node_model::address::node_name;
use stentor_entity_core::transfer::stanza_text;
use stentor_entity_core::{ArchiveIds, protocol};
use stentor_import::FILES;
use stentor_transfer::{ExportCursor, ExportPage, TransferMessage, TransferOwner, TransferRecord};
use stentor_xmpp::BareJid;

use super::person_details::{DetailsPage, ExportedFile};
use super::transfer_export;
use crate::inputs::AccountJid;
use crate::item_pages::ItemPages;
use crate::limits::EXPORTED_NAME_BYTES_MAX;
use crate::operations::shared::authored_messages::{message_page, written_in};
use crate::operations::shared::imported_people::Predecessors;
use crate::operations::shared::invited_people;
use crate::{AdminContext, Caller, CallerIdentity, ControlError, OperationResult};

/// The name of the file with the document of XEP-0227.
pub const DOCUMENT_FILE: &str = "export.xml";
/// The name of the file with [`PersonExport::details`].
pub const DETAILS_FILE: &str = "details.json";
/// The data that no export of a person has.
pub const NOT_IN_PERSON_EXPORT: &str = "login tokens, invitations, last logouts, unread counts, data of scripts, entries of \
                                        the audit log, or a domain's welcome message, bans and defaults for rooms";

/// The path of an uploaded file in a person's export. It ends with the file's name, so that a click opens it.
pub fn file_path(id: &str, name: Option<&str>) -> String {
    let is_safe = |character: char| character.is_alphanumeric() || "-_. ".contains(character);
    let name = name.unwrap_or_default().replace(|character| !is_safe(character), "_");
    // A long name keeps its end, which has the type. Windows allows no final dot or space.
    let start = name.ceil_char_boundary(name.len().saturating_sub(EXPORTED_NAME_BYTES_MAX));
    match name.get(start..).unwrap_or_default().trim_end_matches(['.', ' ']) {
        "" => format!("{FILES}/{id}"),
        name => format!("{FILES}/{id}-{name}"),
    }
}

/// The pages of a person's export that are still to be read. It makes the requests, and its user sends them.
#[derive(Debug)]
pub struct PersonExport {
    person: BareJid,
    /// The last one is next. The person's host stands for the details.
    remaining: Vec<(TransferOwner, ExportCursor)>,
    details: Map<String, Value>,
}

impl PersonExport {
    /// The export before its first page.
    pub fn new(person: &BareJid) -> Self {
        let account = TransferOwner::Account(person.to_string());
        Self {
            person: person.clone(),
            remaining: vec![(account, ExportCursor::default())],
            details: Map::new(),
        }
    }

    /// The request for the next page. `None` at the end.
    pub fn next_request(&self) -> Option<transfer_export::ReadExportPage> {
        let json = json!(self.remaining.last()?).to_string();
        Some(transfer_export::ReadExportPage {
            json,
            begins: None,
            person: Some(AccountJid(self.person.clone())),
        })
    }

    /// Takes the output of [`Self::next_request`]. Returns the page, after the account, room or node that it is from.
    ///
    /// # Errors
    /// The output is not such a page.
    pub fn advance(&mut self, output: Value) -> OperationResult<(TransferOwner, ExportPage)> {
        let (owner, _) = self.remaining.pop().ok_or_else(ControlError::failed)?;
        let mut page = match owner {
            TransferOwner::Host(_) => self.add_details(output)?,
            _ => serde_json::from_value(output).map_err(ControlError::unexpected)?,
        };
        self.remaining.extend(page.written_in.drain(..).map(|owner| (owner, ExportCursor::default())));
        self.remaining.extend(page.next.take().map(|next| (owner.clone(), next)));
        Ok((owner, page))
    }

    /// Keeps a page of the details. Returns a page without records that has the next position.
    fn add_details(&mut self, output: Value) -> OperationResult<ExportPage> {
        let DetailsPage { section, entries, next } =
            serde_json::from_value(output).map_err(ControlError::unexpected)?;
        if let Value::Array(known) = self.details.entry(section).or_insert_with(|| json!([])) {
            known.extend(entries);
        }
        Ok(ExportPage { next, ..ExportPage::default() })
    }

    /// The person's groups, contacts, rooms, nodes, roles, devices, reports and files, after the last page.
    pub fn details(&self) -> Value {
        self.details.clone().into()
    }

    /// The files in the details.
    pub(super) fn files(&self) -> Vec<ExportedFile> {
        self.details
            .get("files")
            .and_then(|files| serde_json::from_value(files.clone()).ok())
            .unwrap_or_default()
    }
}

/// The only domain whose rooms and nodes a caller's export has. People get their own messages from all.
pub(crate) fn scope(context: &AdminContext, caller: &Caller) -> OperationResult<Option<String>> {
    if matches!(caller.identity, CallerIdentity::Owner(_)) { Ok(None) } else { context.scope(None, caller) }
}

/// A page of what an account, a room or a node has of the person.
pub(super) async fn read_page(
    context: &AdminContext,
    caller: &Caller,
    person: &BareJid,
    owner: &EntityKey,
    cursor: ExportCursor,
) -> OperationResult<ExportPage> {
    if let EntityKey::User(_) = owner {
        let page = transfer_export::export_records(context, owner, cursor).await;
        let mut page = invited_people::explain_missing(context, person, page).await?;
        if page.next.is_none() {
            let entities = written_in(context, caller, scope(context, caller)?.as_deref(), person).await?;
            page.written_in = entities.iter().map(transfer_owner).collect();
            page.written_in.push(TransferOwner::Host(person.domain().to_owned()));
        }
        // The details have these.
        page.omitted.retain(|kind| kind != "admin roles" && kind != OMITTED_MUTES);
        return Ok(page);
    }
    let predecessors = Predecessors::read(context, person, owner).await?;
    match owner {
        EntityKey::Node(_) => node_items(context, owner, person, &predecessors, &cursor).await,
        _ => room_messages(context, owner, person, &predecessors, &cursor).await,
    }
}

fn transfer_owner(entity: &EntityKey) -> TransferOwner {
    match entity {
        EntityKey::Node(address) => TransferOwner::Node {
            service: address.domain().to_owned(),
            name: node_name(address).unwrap_or_default().into(),
        },
        room => TransferOwner::Room(room.jid().to_string()),
    }
}

async fn room_messages(
    context: &AdminContext,
    room: &EntityKey,
    person: &BareJid,
    predecessors: &Predecessors,
    cursor: &ExportCursor,
) -> OperationResult<ExportPage> {
    let (messages, next) = message_page(context, room, person, cursor).await?;
    let mut page = ExportPage { next, ..ExportPage::default() };
    if messages.is_empty() {
        return Ok(page);
    }
    let results = context.read_with_retry(room, vec![ArchiveIds::query(room)]).await?;
    let [QueryResult::Record(key)] = &results[..] else { return Err(ControlError::failed()) };
    let ids = ArchiveIds::from_record(key.as_ref());
    for (row, entry) in messages {
        if predecessors.has_message(&entry) {
            continue;
        }
        let LogEntry { at, is_archived, mut stanza, .. } = entry;
        // This fails only for a request.
        let _ = protocol::strip(&mut stanza);
        let id = Some(ids.id_for(&row));
        let message =
            TransferMessage { id, at, xml: stanza_text(&stanza), is_archived, ..TransferMessage::default() };
        page.pieces.push((row.id.0, TransferRecord::Message(message)));
    }
    Ok(page)
}

async fn node_items(
    context: &AdminContext,
    node: &EntityKey,
    person: &BareJid,
    predecessors: &Predecessors,
    cursor: &ExportCursor,
) -> OperationResult<ExportPage> {
    let mut pages = ItemPages::new(context, node).starting_at(cursor.after.as_deref());
    let mut page = ExportPage::default();
    for (id, item) in pages.next_page().await?.unwrap_or_default() {
        if item.by.as_deref() == Some(person.as_str()) && !predecessors.has_time(item.at) {
            page.pieces.push(item.export(String::new(), id));
        }
    }
    page.next = pages.position().map(|after| ExportCursor { stage: 0, after: Some(after.to_owned()) });
    Ok(page)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_path_stays_in_its_folder_and_keeps_the_type() {
        let long = format!("{}.jpg", "é".repeat(300));
        for (name, expected) in [
            (None, "files/id".to_owned()),
            (Some("Zeugnis 6ä.pdf"), "files/id-Zeugnis 6ä.pdf".to_owned()),
            (Some("../..\\a:b\n"), "files/id-.._.._a_b_".to_owned()),
            (Some(".."), "files/id".to_owned()),
            (Some(&*long), format!("files/id-{}.jpg", "é".repeat(48))),
        ] {
            assert_eq!(file_path("id", name), expected);
        }
    }
}
