//! The facts that a room emits to its listeners.

use stentor_engine::LogId;
use stentor_entity_core::room_model::{RoomAffiliation, RoomMessage};
use stentor_entity_core::webhooks::EventDraft;
use stentor_xmpp::{BareJid, FullJid, Jid, Stanza, StanzaError};

/// Something that has happened in a room.
#[derive(Clone, Copy)]
pub(crate) enum RoomFact<'a> {
    /// The room was loaded, with its occupants.
    Loaded,
    /// Others may enter from now on.
    Opened,
    /// The room is about to end, and still has its messages.
    Ending,
    /// A room that was open has ended.
    Ended,
    /// The room is open with this configuration, or does not exist any more.
    Changed,
    /// The occupants were notified of new settings, with these status codes. `actor` has asked for them.
    Configured { codes: &'a [u16], actor: Option<&'a Jid> },
    /// The room has got another name, or was closed or opened for writing.
    DetailsChanged,
    /// A backend takes the room over from the user who created it. All affiliations are about to be deleted.
    TakenOver,
    /// The bans, block lists or scripts of the server may have changed.
    RulesChanged,
    /// The affiliations of an earlier import are about to be deleted.
    ImportDiscarded,
    /// An import has appended the messages after this one.
    MessagesImported { after: LogId },
    /// A moderator has kicked this person.
    Kicked(&'a BareJid),
    /// An operator has banned this person from the server.
    Banned(&'a BareJid),
    /// This person has changed from one nickname to another. Without `before`, the change applies to any.
    Renamed { user: &'a BareJid, before: Option<&'a str>, nick: &'a str },
    /// This account has reported that its claims or its status have changed.
    AccountChanged(&'a BareJid),
    /// The recipient has rejected the reliable message with this id in the outbox.
    Rejected { id: LogId, message: &'a Stanza, error: &'a StanzaError },
    /// This client has entered, and has got the subject.
    Entered(&'a FullJid),
    /// The presence of these nicknames has changed in this event.
    PresenceChanged(&'a [Box<str>]),
    /// The affiliation of this person, or domain, was set. Somebody who was only invited had none before.
    Affiliated { user: &'a BareJid, before: RoomAffiliation, actor: Option<&'a Jid> },
    /// A declaration has named this person with the affiliation that they have.
    Redeclared { user: &'a BareJid, has_no_account: bool },
    /// A request has ended this person's affiliation or ban.
    Unaffiliated(&'a BareJid),
    /// This person, who may read the room, has registered a nickname and asked for the messages during absence.
    OfflineDeliveryRequested { user: &'a BareJid, nick: &'a str },
    /// This person knows from the registration form that the messages during absence are on.
    OfflineDeliveryShown(&'a BareJid),
    /// This person's registration no longer asks for the messages during absence.
    OfflineDeliveryDeclined(&'a BareJid),
    /// A message of any kind was appended to the log, and sent.
    Logged { by: &'a BareJid, said: &'a RoomMessage },
    /// A message for all occupants was sent, and is not stored.
    TransientSent(&'a Stanza),
    /// A message that people read, or a subject, was stored and sent. It has this id, if it is archived.
    Stored { by: &'a BareJid, message: &'a Stanza, archive_id: Option<&'a str> },
    /// A message of an occupant or a backend was handled.
    MessageHandled(&'a Stanza),
    /// This message was retracted, or deleted by an operator. It has its stored form, with the annotations.
    Retracted { id: LogId, message: &'a Stanza },
    /// A listener has made an event of a change.
    EventEmitted(&'a EventDraft<'a>),
    /// An event was handled.
    EventHandled,
}
