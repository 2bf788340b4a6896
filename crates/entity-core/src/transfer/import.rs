//! The request that carries an import batch to an entity, and the rules by which every entity stores it.

use crate::node_model::{NodeRecord, address};
use crate::protocol::{InternalElement, operators};
use crate::stored;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use stentor_engine::{Collection, CommandReply, Effects, EntityCommand, EntityKey, LogId, Now};
use stentor_transfer::{
    ImportBatch, ImportManifest, ImportProgress, ImportedOwner, ReimportDelta, TransferMessage,
    TransferOwner, TransferRecord, TransferRecordKind,
};
use stentor_xmpp::{BareJid, Jid, Stanza};

/// The name of the record [`ImportState`].
pub const IMPORT_RECORD: &str = "transfer";

/// The progress of an entity's import. The record stays after the import.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct ImportState {
    v: u8,
    source: Box<str>,
    pieces: u64,
    /// True once the last batch is stored.
    pub is_finished: bool,
    /// The node of an account to which the last piece belonged, and its size in the store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<Box<(String, NodeRecord, Option<u64>)>>,
    /// The manifest of the last finished run. Without it, no second run is possible.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    contents: Option<ImportManifest>,
    /// True once somebody has used the entity here.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_used: bool,
    /// When an earlier account with this name was removed, in milliseconds since 1970 UTC. The log's last id shows that
    /// only until the first message is imported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous_removed: Option<u64>,
}

impl ImportState {
    /// Restores the record.
    pub fn recover(value: &[u8]) -> Option<Box<Self>> {
        stored::decode(value)
    }

    /// The state that a second run needs.
    pub(super) fn into_known(self) -> Option<ImportedOwner> {
        Some(ImportedOwner { revision: self.revision(), is_used: self.is_used, contents: self.contents? })
    }

    fn revision(&self) -> String {
        format!("{}/{}", self.source, self.pieces)
    }

    fn is_renewable(&self) -> bool {
        self.contents.is_some() && !self.is_used
    }

    /// True if the entity was used here, and a second run may still add messages to it.
    fn is_append_only(&self) -> bool {
        self.contents.is_some() && self.is_used
    }

    fn put(&self, collection: Collection, effects: &mut Effects) {
        effects.put(collection, IMPORT_RECORD, stored::encode_sorted(self));
    }
}

/// A warning for the operator about an import.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImportWarning {
    /// The index in the batch of the piece that the warning is about.
    pub piece: Option<usize>,
    /// The reason, in the same words for all pieces that have it.
    pub text: String,
    /// True if the piece was not stored.
    pub is_skipped: bool,
}

/// The outcome of a piece. The error says why it is left out.
pub type ImportResult = Result<(), String>;

/// The reason for a piece with an address that cannot be prepared.
pub fn invalid_address<E>(_: E) -> String {
    "the address is invalid".to_owned()
}

/// An entity that can be imported. `notes` collect warnings about data that is stored nevertheless.
pub trait Importer {
    /// The collection of the record [`IMPORT_RECORD`].
    const COLLECTION: Collection;

    /// The record of the import. `None` if no import has begun.
    fn import_state(&mut self) -> &mut Option<Box<ImportState>>;

    /// True if the entity cannot be imported, because it exists.
    fn already_exists(&self) -> bool;

    /// When an earlier account with this name was removed. `None` if none was, or if the entity is no account.
    fn previous_removed(&self) -> Option<u64> {
        None
    }

    /// Erases the data of an unfinished import, if there is one.
    fn discard_import(&mut self, now: Now, effects: &mut Effects);

    /// Stores a piece.
    fn import_piece(
        &mut self,
        now: Now,
        record: &TransferRecord,
        notes: &mut ImportNotes,
        effects: &mut Effects,
    ) -> ImportResult;

    /// Stores the changes that the pieces of a batch have made only in memory.
    fn end_batch(&mut self, _: Now, effects: &mut Effects);

    /// Makes the entity exist, or ends its renewal. `last` is the last piece.
    fn finish(
        &mut self,
        now: Now,
        last: Option<&TransferRecord>,
        notes: &mut ImportNotes,
        effects: &mut Effects,
    );

    /// Deletes the data of a kind, which a second run replaces.
    fn clear(
        &mut self,
        now: Now,
        kind: TransferRecordKind,
        reimport_delta: &ReimportDelta,
        effects: &mut Effects,
    );

    /// Ends an entity that its source no longer has. An account is disabled by a piece instead.
    fn remove_silently(&mut self, _: Now, _: &mut Effects) {}

    /// Turns an archived message into an offline message for its recipient.
    fn reopen(&mut self, _: Now, _: &TransferMessage, _: LogId) {}

    /// True if imported messages can be added now, although the entity was used. No client may be reading its log.
    fn can_append_messages(&self) -> bool {
        false
    }

    /// Notes that somebody uses the entity here, so that imports only add messages from now on.
    fn record_use(&mut self, effects: &mut Effects) {
        let Some(imported) = self.import_state().as_deref_mut().filter(|state| state.is_renewable()) else {
            return;
        };
        imported.is_used = true;
        imported.put(Self::COLLECTION, effects);
    }
}

/// The entity of an owner. `None` if its address is invalid.
pub fn owner_key(owner: &TransferOwner) -> Option<EntityKey> {
    let parse =
        |jid: &str, has_local| BareJid::parse(jid).ok().filter(|jid| jid.local().is_some() == has_local);
    match owner {
        TransferOwner::Account(jid) => parse(jid, true).map(EntityKey::User),
        TransferOwner::Host(domain) => parse(domain, false).map(EntityKey::User),
        TransferOwner::Room(jid) => parse(jid, true).map(EntityKey::Room),
        TransferOwner::Group(jid) => parse(jid, true).as_ref().map(crate::groups::key),
        TransferOwner::Node { service, name } => {
            address::node_address(&parse(service, false)?, name).map(EntityKey::Node)
        }
    }
}

/// The command that delivers a batch to its owner. It is safe to retry.
pub fn request(batch: &ImportBatch) -> EntityCommand {
    EntityCommand::Request(batch.to_iq())
}

/// The command that delivers a batch that is already serialized as JSON. It is mostly XML, so it is sent as CDATA,
/// which needs no escapes. `None` if it has characters that JSON does not allow.
pub fn request_from_json(json: String) -> Option<EntityCommand> {
    const END: &str = "]]>";
    let json = crate::protocol::escape_for_xml(json);
    let json = if json.contains(END) { json.replace(END, "]]\\u003e") } else { json };
    let name = ImportBatch::NAME;
    let ns = ImportBatch::NAMESPACE;
    let request = format!("<iq type='set' id='{name}'><{name} xmlns='{ns}'><![CDATA[{json}]]></{name}></iq>");
    Stanza::parse(&request).ok().map(EntityCommand::Request)
}

/// The authors of the messages or items in the batch that a command delivers to a room or a node. As in a room's log,
/// the `owner` itself stands for an unknown author.
pub fn authors_in(request: &EntityCommand, owner: &BareJid) -> BTreeSet<BareJid> {
    let EntityCommand::Request(stanza) = request else { return BTreeSet::new() };
    let author = |record: &TransferRecord| match record {
        TransferRecord::Message(message) => {
            let author = message.author.as_deref().and_then(|author| Jid::parse(author).ok());
            Some(author.map_or_else(|| owner.clone(), Jid::into_bare))
        }
        TransferRecord::Item(item) => Some(Jid::parse(item.publisher.as_deref()?).ok()?.into_bare()),
        _ => None,
    };
    ImportBatch::from_stanza(stanza).iter().flat_map(|batch| &batch.pieces).filter_map(author).collect()
}

/// The progress in the response to a [`request`], and whether the entity has stored the batch without warnings. `None`
/// if the entity has failed.
pub fn parse_progress(reply: &CommandReply) -> Option<(ImportProgress, bool)> {
    let CommandReply::Response(response) = reply else { return None };
    operators::ImportBatchResponse::from_stanza(response)
        .and_then(|response| Some((response.progress?, response.is_plain)))
}

/// Handles a request with an import batch.
pub fn handle_request<E: Importer>(
    entity: &mut E,
    now: Now,
    request: &Stanza,
    batch: &ImportBatch,
    effects: &mut Effects,
) -> CommandReply {
    let mut warnings = Vec::new();
    // The response to a duplicate looks like the first one, but has none of its warnings.
    let revision = |entity: &mut E| entity.import_state().as_deref().map(ImportState::revision);
    let before = revision(entity);
    let progress = Some(import_batch(entity, now, batch, &mut warnings, effects));
    let is_plain = warnings.is_empty() && revision(entity) != before;
    CommandReply::Response(
        request.result_reply(Some(&operators::ImportBatchResponse { is_plain, progress }.to_element())),
    )
}

/// Stores a batch if it is the next one.
pub fn import_batch<E: Importer>(
    entity: &mut E,
    now: Now,
    batch: &ImportBatch,
    warnings: &mut Vec<ImportWarning>,
    effects: &mut Effects,
) -> ImportProgress {
    let already_exists = entity.already_exists();
    let can_append = entity.can_append_messages() && has_only_messages(batch);
    let import_state = entity.import_state().as_deref();
    let is_used = batch.renewal.is_some() && import_state.is_some_and(|state| state.is_used);
    let same = import_state.filter(|state| *state.source == *batch.source);
    let (pieces, is_finished) = same.map_or((0, false), |state| (state.pieces, state.is_finished));
    let may_change = match &batch.renewal {
        None => !already_exists,
        Some(renewal) => import_state.is_some_and(|state| {
            (state.is_renewable() || state.is_append_only() && can_append)
                && (same.is_some() || state.revision() == renewal.after)
        }),
    };
    if is_finished {
        return ImportProgress::FinishedBefore;
    } else if !may_change {
        return ImportProgress::Exists;
    } else if pieces != batch.from {
        return ImportProgress::Stored(pieces);
    } else if pieces == 0 {
        let previous_removed = entity.previous_removed();
        let contents = match batch.renewal {
            Some(_) => entity.import_state().take().and_then(|state| state.contents),
            None => {
                entity.discard_import(now, effects);
                None
            }
        };
        let source = (*batch.source).into();
        *entity.import_state() = Some(Box::new(ImportState {
            v: 1,
            source,
            contents,
            is_used,
            previous_removed,
            ..ImportState::default()
        }));
    }
    match &batch.renewal {
        Some(renewal) if renewal.is_removed => {
            entity.remove_silently(now, effects);
            return ImportProgress::Finished;
        }
        Some(renewal) => clear(entity, now, renewal, effects),
        None => {}
    }

    let mut notes = Vec::new();
    for (at, record) in batch.pieces.iter().enumerate() {
        if let (TransferRecord::Message(message), Some(renewal)) = (record, &batch.renewal)
            && let Some(entry) = message.id.as_ref().and_then(|id| renewal.waiting.get(id))
        {
            entity.reopen(now, message, LogId(*entry));
            continue;
        }
        let refused = entity.import_piece(now, record, &mut notes, effects).err();
        warnings.extend(notes.drain(..).map(|text| ImportWarning {
            piece: Some(at),
            text,
            is_skipped: false,
        }));
        warnings.extend(refused.map(|text| ImportWarning { piece: Some(at), text, is_skipped: true }));
    }
    entity.end_batch(now, effects);
    let pieces = pieces + batch.pieces.len() as u64;
    if let Some(import_state) = entity.import_state() {
        import_state.pieces = pieces;
        import_state.is_finished = batch.is_last;
        if batch.is_last {
            import_state.node = None;
            import_state.contents = batch.contents.clone();
        }
        import_state.put(E::COLLECTION, effects);
    }
    if !batch.is_last {
        return ImportProgress::Stored(pieces);
    }
    if !is_used {
        entity.finish(now, batch.pieces.last(), &mut notes, effects);
    }
    warnings.extend(notes.into_iter().map(|text| ImportWarning { piece: None, text, is_skipped: false }));
    ImportProgress::Finished
}

/// True if a batch of a second run changes nothing but messages.
fn has_only_messages(batch: &ImportBatch) -> bool {
    let keeps_the_rest = |delta: &ReimportDelta| {
        !delta.is_removed && delta.replaced.iter().all(|kind| *kind == TransferRecordKind::Messages)
    };
    batch.renewal.as_ref().is_some_and(keeps_the_rest)
        && batch.pieces.iter().all(|piece| matches!(piece, TransferRecord::Message(_)))
}

/// Deletes the kinds that are replaced. Until the last batch their digests fit no source, so after a break the next run
/// replaces them again.
fn clear(entity: &mut impl Importer, now: Now, reimport_delta: &ReimportDelta, effects: &mut Effects) {
    for kind in &reimport_delta.replaced {
        entity.clear(now, *kind, reimport_delta, effects);
        if let Some(contents) = entity.import_state().as_mut().and_then(|state| state.contents.as_mut()) {
            contents.digests.insert(*kind, 0);
            contents.fingerprint = None;
        }
    }
}

/// Warnings about a piece, for the operator.
pub type ImportNotes = Vec<String>;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn serialized_batch_arrives_unchanged() {
        let source = "<a>&amp;]]>]]]>\r\n\u{1}\u{ffff}я\"\\";
        let json =
            crate::protocol::json(&ImportBatch { source: source.to_owned(), ..ImportBatch::default() });
        let Some(EntityCommand::Request(request)) = request_from_json(json) else { panic!("no request") };
        assert_eq!(ImportBatch::from_stanza(&request).expect("a portion").source, source);
        assert!(request_from_json("\u{1}".to_owned()).is_none());
    }
}
