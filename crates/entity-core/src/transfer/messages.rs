//! Imported messages, for accounts and rooms alike.

use crate::archive::aliases;
use crate::delivery::entry::LogEntry;
use crate::delivery::first_id_at;
use crate::stanza::xep_0359_stanza_ids::strip_own;
use crate::{ArchiveRetention, protocol};
use sha1::{Digest, Sha1};
use stentor_engine::{Effects, LogId, Now};
use stentor_transfer::TransferMessage;
use stentor_xmpp::{BareJid, Stanza, StanzaKind};

/// The time and the stanza of a message for the log of `owner`, which keeps messages as `archive` says.
pub fn parse_message(
    now: Now,
    message: &TransferMessage,
    (owner, archive): (&BareJid, ArchiveRetention),
    notes: &mut Vec<String>,
) -> Result<(u64, Stanza), String> {
    let stanza = Stanza::parse(&message.xml).ok().filter(|stanza| stanza.kind() == StanzaKind::Message);
    let mut stanza = stanza.ok_or("its XML, or an address in it, is invalid")?;
    // This only fails for a request.
    let _ = protocol::strip(&mut stanza);
    strip_own(&mut stanza, owner);
    // A time in the future would put the ids of all later messages ahead.
    let at = if message.at == 0 { now.unix } else { message.at.min(now.unix) };
    if message.is_archived && archive.oldest_retained(now.unix).is_some_and(|oldest| first_id_at(at) < oldest)
    {
        notes.push("it is older than archive_days, so the server will soon delete it".to_owned());
    }
    if message.id.as_deref().is_some_and(|id| !aliases::is_valid(id)) {
        notes.push("its id is too long, or has control characters, so it gets a new one".to_owned());
    }
    Ok((at, stanza))
}

/// The id that a message with this old id has here. A second run recognises the message by it.
pub fn alias_of(id: &str) -> Box<str> {
    if aliases::is_valid(id) { id.into() } else { data_encoding::HEXLOWER.encode(&Sha1::digest(id)).into() }
}

/// Appends the entry of a message under its old id. Returns the entry's size.
pub fn append_entry(
    id: LogId,
    entry: &mut LogEntry,
    message: &TransferMessage,
    effects: &mut Effects,
) -> usize {
    entry.alias = message.id.as_deref().map(alias_of);
    // An offline message that is not archived leaves the log when it is delivered, so no alias may point to it.
    if (entry.is_archived || !message.is_waiting)
        && let Some(alias) = entry.alias.as_deref()
    {
        aliases::put(alias, id, effects);
    }
    let append = entry.to_append(id);
    let bytes = append.value.len();
    effects.append(append);
    bytes
}
