//! The facts that a room tells its listeners.

use crate::webhooks::Change;
use stentor_xmpp::{BareJid, FullJid, Stanza};

/// Something that has happened in a room.
#[derive(Clone, Copy)]
pub(crate) enum Fact<'a> {
    /// The room was loaded, with its occupants.
    Loaded,
    /// Others may enter from now on.
    Opened,
    /// A room that was open has ended.
    Ended,
    /// The room is open with this configuration, or does not exist any more.
    Changed,
    /// This client has entered, and has got the subject.
    Entered(&'a FullJid),
    /// A request has ended this person's affiliation or ban.
    Unaffiliated(&'a BareJid),
    /// A message that people read was stored and sent. It has this id, if it is archived.
    Stored { by: &'a BareJid, message: &'a Stanza, archive_id: Option<&'a str> },
    /// A message of an occupant or a backend was handled.
    Said(&'a Stanza),
    /// A listener has made an event of a change.
    Announced(&'a Change<'a>),
    /// An event was handled.
    EventEnds,
}
