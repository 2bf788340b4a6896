//! The data of one person: the account, and what the person has written in rooms and nodes. `stentor export JID` and
//! `user.export` both read it here, a page at a time.

use serde_json::{Value, json};
use stentor_engine::{EntityKey, QueryResult};
use stentor_entity_core::delivery::entry::LogEntry;
use stentor_entity_core::node_model::address::node_name;
use stentor_entity_core::transfer::stanza_text;
use stentor_entity_core::{ArchiveIds, protocol};
use stentor_transfer::{ExportCursor, ExportPage, TransferMessage, TransferOwner, TransferRecord};
use stentor_xmpp::BareJid;

use super::transfer_export;
use crate::inputs::AccountJid;
use crate::item_pages::ItemPages;
use crate::operations::shared::authored_messages::{message_page, written_in};
use crate::operations::shared::invited_people;
use crate::{AdminContext, Caller, CallerIdentity, ControlError, OperationResult};

/// The pages of a person's export that are still to be read. It makes the requests, and its user sends them.
#[derive(Debug)]
pub struct PersonExport {
    person: BareJid,
    /// The last one is next.
    remaining: Vec<(TransferOwner, ExportCursor)>,
}

impl PersonExport {
    /// The export before its first page.
    pub fn new(person: &BareJid) -> Self {
        let account = TransferOwner::Account(person.to_string());
        Self { person: person.clone(), remaining: vec![(account, ExportCursor::default())] }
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
        let mut page: ExportPage = serde_json::from_value(output).map_err(ControlError::unexpected)?;
        let (owner, _) = self.remaining.pop().ok_or_else(ControlError::failed)?;
        self.remaining.extend(page.written_in.drain(..).map(|owner| (owner, ExportCursor::default())));
        self.remaining.extend(page.next.take().map(|next| (owner.clone(), next)));
        Ok((owner, page))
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
        }
        return Ok(page);
    }
    // What was written up to then is from an earlier account with the name.
    let predecessor = context.administration.removed_until(person.clone()).await;
    match owner {
        EntityKey::Node(_) => node_items(context, owner, person, predecessor, &cursor).await,
        _ => room_messages(context, owner, person, predecessor, &cursor).await,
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
    predecessor: Option<u64>,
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
    for (row, LogEntry { at, is_archived, mut stanza, .. }) in messages {
        if Some(at) <= predecessor {
            continue;
        }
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
    predecessor: Option<u64>,
    cursor: &ExportCursor,
) -> OperationResult<ExportPage> {
    let mut pages = ItemPages::new(context, node).starting_at(cursor.after.as_deref());
    let mut page = ExportPage::default();
    for (id, item) in pages.next_page().await?.unwrap_or_default() {
        if item.by.as_deref() == Some(person.as_str()) && Some(item.at) > predecessor {
            page.pieces.push(item.export(String::new(), id));
        }
    }
    page.next = pages.position().map(|after| ExportCursor { stage: 0, after: Some(after.to_owned()) });
    Ok(page)
}
