//! The request that carries a portion to an entity, and the rules by which every entity takes it.

use crate::protocol::{Internal, operators};
use crate::pubsub::model::{Node, address};
use crate::stored;
use serde::{Deserialize, Serialize};
use stentor_engine::{Collection, Command, Effects, Key, Now, Reply};
use stentor_transfer::{Owner, Piece, Portion, Progress};
use stentor_xmpp::{BareJid, Stanza};

/// The name of the record [`Imported`].
pub(crate) const IMPORTED: &str = "transfer";

/// How far the import of an entity has come. The record stays after the import.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Imported {
    v: u8,
    source: Box<str>,
    pieces: u64,
    pub is_finished: bool,
    /// The node of an account to which the last piece belonged, and its size in the store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<Box<(String, Node, Option<u64>)>>,
}

impl Imported {
    /// Restores the record.
    pub(crate) fn recover(value: &[u8]) -> Option<Box<Self>> {
        stored::read(value)
    }
}

/// Something that the operator has to know about an import.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remark {
    /// The position in the portion of the piece that it is about.
    pub piece: Option<usize>,
    /// The reason, in the same words for all pieces that have it.
    pub text: String,
    /// True if the piece was not stored.
    pub is_left_out: bool,
}

/// The outcome of a piece. The error says why it is left out.
pub(crate) type Taken = Result<(), String>;

/// The reason for a piece with an address that cannot be prepared.
pub(crate) fn invalid_address<E>(_: E) -> String {
    "the address is invalid".to_owned()
}

/// An entity that can be imported. `notes` get remarks about things that are stored nevertheless.
pub(crate) trait Importer {
    /// The collection of the record [`IMPORTED`].
    const COLLECTION: Collection;

    /// The record of the import. `None` if no import has begun.
    fn imported(&mut self) -> &mut Option<Box<Imported>>;

    /// True if the entity cannot be imported, because it exists.
    fn is_taken(&self) -> bool;

    /// Erases what an unfinished import has stored, if there is one.
    fn discard_import(&mut self, now: Now, effects: &mut Effects);

    /// Stores a piece.
    fn take_piece(&mut self, now: Now, piece: &Piece, notes: &mut Notes, effects: &mut Effects) -> Taken;

    /// Stores what the pieces of a portion have changed only in memory.
    fn end_portion(&mut self, _: Now, effects: &mut Effects);

    /// Makes the entity exist. `last` is the last piece.
    fn finish(&mut self, now: Now, last: Option<&Piece>, notes: &mut Notes, effects: &mut Effects);
}

/// The entity of an owner. `None` if its address is invalid.
pub fn key_of(owner: &Owner) -> Option<Key> {
    let parse =
        |jid: &str, has_local| BareJid::parse(jid).ok().filter(|it| it.local().is_some() == has_local);
    match owner {
        Owner::Account(jid) => parse(jid, true).map(Key::User),
        Owner::Host(domain) => parse(domain, false).map(Key::User),
        Owner::Room(jid) => parse(jid, true).map(Key::Room),
        Owner::Group(jid) => parse(jid, true).as_ref().map(crate::groups::key),
        Owner::Node { service, name } => address::of(&parse(service, false)?, name).map(Key::Node),
    }
}

/// The command that brings a portion to its owner. It is safe to repeat.
pub fn request(portion: &Portion) -> Command {
    Command::Request(portion.to_iq())
}

/// The progress in the answer to a [`request`]. `None` if the entity could not take the portion.
pub fn progress_in(reply: &Reply) -> Option<Progress> {
    let Reply::Answer(answer) = reply else { return None };
    operators::Imported::within(answer)?.progress
}

/// Handles such a request.
pub(crate) fn answer(
    entity: &mut impl Importer,
    now: Now,
    request: &Stanza,
    portion: &Portion,
    effects: &mut Effects,
) -> Reply {
    let progress = Some(take(entity, now, portion, &mut Vec::new(), effects));
    Reply::Answer(request.result_reply(Some(&operators::Imported { progress }.to_element())))
}

/// Stores a portion if it is the next one.
pub(super) fn take<E: Importer>(
    entity: &mut E,
    now: Now,
    portion: &Portion,
    remarks: &mut Vec<Remark>,
    effects: &mut Effects,
) -> Progress {
    let same = entity.imported().as_deref().filter(|it| *it.source == *portion.source);
    let (pieces, is_finished) = same.map_or((0, false), |it| (it.pieces, it.is_finished));
    if is_finished {
        return Progress::FinishedBefore;
    } else if entity.is_taken() {
        return Progress::Exists;
    } else if pieces != portion.from {
        return Progress::Stored(pieces);
    } else if pieces == 0 {
        entity.discard_import(now, effects);
        *entity.imported() =
            Some(Box::new(Imported { v: 1, source: (*portion.source).into(), ..Imported::default() }));
    }

    let mut notes = Vec::new();
    for (at, piece) in portion.pieces.iter().enumerate() {
        let refused = entity.take_piece(now, piece, &mut notes, effects).err();
        remarks.extend(notes.drain(..).map(|text| Remark { piece: Some(at), text, is_left_out: false }));
        remarks.extend(refused.map(|text| Remark { piece: Some(at), text, is_left_out: true }));
    }
    entity.end_portion(now, effects);
    let pieces = pieces + portion.pieces.len() as u64;
    if let Some(imported) = entity.imported() {
        (imported.pieces, imported.is_finished) = (pieces, portion.is_last);
        imported.node.take_if(|_| portion.is_last);
        effects.put(E::COLLECTION, IMPORTED, serde_json::json!(imported).to_string());
    }
    if !portion.is_last {
        return Progress::Stored(pieces);
    }
    entity.finish(now, portion.pieces.last(), &mut notes, effects);
    remarks.extend(notes.into_iter().map(|text| Remark { piece: None, text, is_left_out: false }));
    Progress::Finished
}

/// Remarks about a piece, for the operator.
pub(crate) type Notes = Vec<String>;
