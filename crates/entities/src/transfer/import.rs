//! The request that carries a portion to an entity, and the rules by which every entity takes it.

use crate::protocol::{Internal, operators};
use crate::pubsub::model::{Node, address};
use crate::stored;
use serde::{Deserialize, Serialize};
use stentor_engine::{Collection, Command, Effects, Key, LogId, Now, Reply};
use stentor_transfer::{Contents, Kind, Known, Message, Owner, Piece, Portion, Progress, Renewal};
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
    /// What the last finished run has read. Without it, no second run is possible.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    contents: Option<Contents>,
    /// True once somebody has used the entity here.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_used: bool,
}

impl Imported {
    /// Restores the record.
    pub(crate) fn recover(value: &[u8]) -> Option<Box<Self>> {
        stored::read(value)
    }

    /// What a second run has to know.
    pub(super) fn into_known(self) -> Option<Known> {
        Some(Known { revision: self.revision(), is_used: self.is_used, contents: self.contents? })
    }

    fn revision(&self) -> String {
        format!("{}/{}", self.source, self.pieces)
    }

    fn is_renewable(&self) -> bool {
        self.contents.is_some() && !self.is_used
    }

    fn put(&self, collection: Collection, effects: &mut Effects) {
        effects.put(collection, IMPORTED, stored::write_sorted(self));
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

    /// Makes the entity exist, or ends its renewal. `last` is the last piece.
    fn finish(&mut self, now: Now, last: Option<&Piece>, notes: &mut Notes, effects: &mut Effects);

    /// Deletes the data of a kind, which a second run replaces.
    fn clear(&mut self, now: Now, kind: Kind, renewal: &Renewal, effects: &mut Effects);

    /// Ends an entity that its source no longer has. An account is disabled by a piece instead.
    fn end_quietly(&mut self, _: Now, _: &mut Effects) {}

    /// Lets an archived message wait for its recipient.
    fn reopen(&mut self, _: Now, _: &Message, _: LogId) {}

    /// Notes that somebody uses the entity here, so that no import changes it any more.
    fn note_use(&mut self, effects: &mut Effects) {
        let Some(imported) = self.imported().as_deref_mut().filter(|it| it.is_renewable()) else { return };
        imported.is_used = true;
        imported.contents.iter_mut().for_each(|contents| contents.digests.clear());
        imported.put(Self::COLLECTION, effects);
    }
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

/// The same for the JSON of a portion. It is mostly XML, so it travels as CDATA, which needs no escapes. `None` if it has
/// characters that JSON does not allow.
pub fn written_request(json: String) -> Option<Command> {
    const END: &str = "]]>";
    let json = crate::protocol::fit_for_xml(json);
    let json = if json.contains(END) { json.replace(END, "]]\\u003e") } else { json };
    let (name, ns) = (Portion::NAME, Portion::NAMESPACE);
    let request = format!("<iq type='set' id='{name}'><{name} xmlns='{ns}'><![CDATA[{json}]]></{name}></iq>");
    Stanza::parse(&request).ok().map(Command::Request)
}

/// The progress in the answer to a [`request`], and whether the entity has taken the portion without any remark. `None`
/// if the entity has failed.
pub fn progress_in(reply: &Reply) -> Option<(Progress, bool)> {
    let Reply::Answer(answer) = reply else { return None };
    operators::Imported::within(answer).and_then(|it| Some((it.progress?, it.is_plain)))
}

/// Handles such a request.
pub(crate) fn answer<E: Importer>(
    entity: &mut E,
    now: Now,
    request: &Stanza,
    portion: &Portion,
    effects: &mut Effects,
) -> Reply {
    let mut remarks = Vec::new();
    // The answer to a repeat looks like the first one, but has none of its remarks.
    let revision = |entity: &mut E| entity.imported().as_deref().map(Imported::revision);
    let before = revision(entity);
    let progress = Some(take(entity, now, portion, &mut remarks, effects));
    let is_plain = remarks.is_empty() && revision(entity) != before;
    Reply::Answer(request.result_reply(Some(&operators::Imported { is_plain, progress }.to_element())))
}

/// Stores a portion if it is the next one.
pub(super) fn take<E: Importer>(
    entity: &mut E,
    now: Now,
    portion: &Portion,
    remarks: &mut Vec<Remark>,
    effects: &mut Effects,
) -> Progress {
    let is_taken = entity.is_taken();
    let imported = entity.imported().as_deref();
    let same = imported.filter(|it| *it.source == *portion.source);
    let (pieces, is_finished) = same.map_or((0, false), |it| (it.pieces, it.is_finished));
    let may_change = match &portion.renewal {
        None => !is_taken,
        Some(renewal) => {
            imported.is_some_and(|it| it.is_renewable() && (same.is_some() || it.revision() == renewal.after))
        }
    };
    if is_finished {
        return Progress::FinishedBefore;
    } else if !may_change {
        return Progress::Exists;
    } else if pieces != portion.from {
        return Progress::Stored(pieces);
    } else if pieces == 0 {
        let contents = match portion.renewal {
            Some(_) => entity.imported().take().and_then(|it| it.contents),
            None => {
                entity.discard_import(now, effects);
                None
            }
        };
        let source = (*portion.source).into();
        *entity.imported() = Some(Box::new(Imported { v: 1, source, contents, ..Imported::default() }));
    }
    match &portion.renewal {
        Some(renewal) if renewal.is_removed => {
            entity.end_quietly(now, effects);
            return Progress::Finished;
        }
        Some(renewal) => clear(entity, now, renewal, effects),
        None => {}
    }

    let mut notes = Vec::new();
    for (at, piece) in portion.pieces.iter().enumerate() {
        if let (Piece::Message(message), Some(renewal)) = (piece, &portion.renewal)
            && let Some(entry) = message.id.as_ref().and_then(|id| renewal.waiting.get(id))
        {
            entity.reopen(now, message, LogId(*entry));
            continue;
        }
        let refused = entity.take_piece(now, piece, &mut notes, effects).err();
        remarks.extend(notes.drain(..).map(|text| Remark { piece: Some(at), text, is_left_out: false }));
        remarks.extend(refused.map(|text| Remark { piece: Some(at), text, is_left_out: true }));
    }
    entity.end_portion(now, effects);
    let pieces = pieces + portion.pieces.len() as u64;
    if let Some(imported) = entity.imported() {
        (imported.pieces, imported.is_finished) = (pieces, portion.is_last);
        if portion.is_last {
            (imported.node, imported.contents) = (None, portion.contents.clone());
        }
        imported.put(E::COLLECTION, effects);
    }
    if !portion.is_last {
        return Progress::Stored(pieces);
    }
    entity.finish(now, portion.pieces.last(), &mut notes, effects);
    remarks.extend(notes.into_iter().map(|text| Remark { piece: None, text, is_left_out: false }));
    Progress::Finished
}

/// Deletes the kinds that are replaced. Until the last portion their digests fit no source, so after a break the next run
/// replaces them again.
fn clear(entity: &mut impl Importer, now: Now, renewal: &Renewal, effects: &mut Effects) {
    for kind in &renewal.replaced {
        entity.clear(now, *kind, renewal, effects);
        if let Some(contents) = entity.imported().as_mut().and_then(|it| it.contents.as_mut()) {
            contents.digests.insert(*kind, 0);
            contents.fingerprint = None;
        }
    }
}

/// Remarks about a piece, for the operator.
pub(crate) type Notes = Vec<String>;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_portion_arrives_unchanged() {
        let source = "<a>&amp;]]>]]]>\r\n\u{1}\u{ffff}я\"\\";
        let json = crate::protocol::json(&Portion { source: source.to_owned(), ..Portion::default() });
        let Some(Command::Request(request)) = written_request(json) else { panic!("no request") };
        assert_eq!(Portion::within(&request).expect("a portion").source, source);
        assert!(written_request("\u{1}".to_owned()).is_none());
    }
}
