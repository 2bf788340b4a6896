//! The facts that an account reports to its listeners. A client is identified by its index among
//! [`AccountView::clients`](super::AccountView::clients).

use super::contacts::SubscriptionChange;
use super::iq::IqRequest;
use std::collections::BTreeSet;
use stentor_engine::{ForwardOutcome, LogId, StoredRecord};
use stentor_entity_core::admin_tasks::reports::UserReport;
use stentor_entity_core::delivery::entry::LogEntry;
use stentor_entity_core::protocol::subscriptions::RoomDetails;
use stentor_entity_core::webhooks::EventDraft;
use stentor_xml::Element;
use stentor_xmpp::{BareJid, Jid, Stanza};

/// Something that has happened to an account.
#[derive(Clone, Copy)]
pub(crate) enum AccountFact<'a> {
    /// The account is new. An imported one is not.
    Created,
    /// The account that was just created belongs into a restricted group, which has yet to add it.
    CreatedRestricted,
    /// An import has created the account.
    Imported,
    /// The account was disabled, or enabled.
    StatusChanged { is_disabled: bool },
    /// The account was disabled, enabled, deleted or restored, also by an import.
    MemberStateChanged,
    /// The claims of the account's token have changed, and rooms have scripts that may depend on them.
    ClaimsChanged,
    /// These rooms have to decide about the account again.
    RoomsToRecheck(&'a [BareJid]),
    /// The account is about to be removed, and has read the records of the rooms that are not loaded with it.
    LeavingRooms { memberships: &'a [StoredRecord], subscriptions: &'a [StoredRecord] },
    /// The account's records are erased, and the listeners' state is about to be. An account of an early version does
    /// not know the services at which it has rights.
    Removing { knows_services: bool },
    /// The account was removed, and has notified everybody.
    Removed,
    /// The clients with such names were removed from the account.
    ClientsRemoved(&'a dyn Fn(&str) -> bool),
    /// The clients with such names have lost their access, until they log in with the account's password.
    ClientsLoggedOut(&'a dyn Fn(&str) -> bool),
    /// The client with this name has bound, resumed or acknowledged something.
    ClientAwake(&'a str),
    /// A client's connection is ending. With `is_closed`, the client has closed its stream.
    ClientDetached { client: usize, is_closed: bool },
    /// The stream of the sleeping client with this name will end soon, unless it is resumed.
    ClientExpiring(&'a str),
    /// The client with this name has ended its stream, or was told to.
    ClientEnded(&'a str),
    /// A resource has ended for any reason, and its stream cannot be resumed.
    ResourceEnded,
    /// The clients that have survived a crash are known, and rooms are about to learn that the others are gone. It can
    /// be emitted more than once.
    SurvivorsKnown,
    /// A client has left a room, or was removed from it.
    OccupantSessionEnded,
    /// Contacts were sent a client's first presence, or its last.
    PresenceBroadcast(&'a Stanza),
    /// This client is available, and its presence was handled.
    PresenceSent(usize),
    /// No client is available any more.
    Unavailable,
    /// All contacts are about to be asked for their presence.
    ProbingContacts,
    /// Clients are about to get presence of somebody else.
    PresenceReceived(&'a Stanza),
    /// This domain can be reached again. Its presence may have been lost.
    DomainReachable(&'a str),
    /// A client from before a restart shows these clients of contacts on other servers, which may have gone since.
    RemoteClientsRestored(&'a [Jid]),
    /// The roster's item of this contact is about to change.
    RosterChanging(&'a BareJid),
    /// The user's own subscriptions with a contact change. Groups and imports do not emit this.
    SubscriptionChanged(&'a SubscriptionChange<'a>),
    /// Clients are about to get this roster push.
    RosterChanged(&'a Element),
    /// The account sees the presence of this contact from now on.
    Subscribed(&'a BareJid),
    /// This contact has got the account's approval, and sees its presence.
    Approved(&'a BareJid),
    /// The addresses in this request were blocked.
    Blocked(&'a IqRequest<'a>),
    /// These addresses were added to the block list, or removed from it. Imports do not emit this.
    BlocklistChanged { addresses: &'a BTreeSet<Box<str>>, is_blocked: bool },
    /// A restriction has begun or ended, or has got other groups.
    RestrictionChanged,
    /// The account has sent a message to somebody else. `id` is its entry, if it is stored.
    Sent { message: &'a Stanza, id: Option<LogId>, is_archived: bool },
    /// A client's stanza was refused, and has not left the account.
    SendRefused(&'a Stanza),
    /// A script has dropped a stanza without an error. `peer` has sent it, or with `is_sent` was to get it.
    Dropped { stanza: &'a Stanza, peer: &'a Jid, is_sent: bool, script: &'a str },
    /// A deletion from the archive is about to queue for the account's lock.
    Deleting,
    /// The person has deleted this entry from the archive.
    Deleted(&'a LogEntry),
    /// The person has deleted all messages of the chat with this address.
    ChatDeleted(&'a Jid),
    /// The message of this entry must not reach a client any more. The person or an operator has deleted it.
    Erased(LogId),
    /// An operator, a ban or the retention has removed entries from the log. Their chats are not known.
    Pruned,
    /// An operator or the retention has removed entries up to this one, which may be sent messages.
    Truncated(LogId),
    /// The inbox has stored a message, and has delivered it where possible.
    Stored(LogId, &'a LogEntry),
    /// A stanza was handed to clients, and is not stored.
    DeliveredTransient(&'a Stanza),
    /// No client has got this message in time. It has this entry, if it is archived.
    Missed(&'a Stanza, Option<LogId>),
    /// A message of this room is for a client that no longer exists.
    Undeliverable { message: &'a Stanza, room: &'a str },
    /// A received stanza was decided. With `is_logged`, that has added to the log.
    Decided { stanza: &'a Stanza, outcome: &'a ForwardOutcome, is_logged: bool },
    /// A result or an error for the account itself: from one of its clients, or from anybody else.
    IqResponse(Option<usize>, &'a Stanza),
    /// One of the account's nodes has stored an item.
    ItemPublished { node: &'a str, id: &'a str, xml: &'a str },
    /// A name in the account's profile may have changed, or who may read it.
    ProfileChanged,
    /// An administrator has given the account another name, or has removed it.
    AssignedNameChanged,
    /// A room to which the account subscribes has new messages, or the subscription has begun or ended.
    Subscription(&'a str),
    /// A room to which the account subscribes has got another name, or was closed or opened for writing.
    RoomDetailsChanged(&'a BareJid, &'a RoomDetails),
    /// The account's membership in a room has begun or ended, and no notice of that waits for a client.
    SilentMembershipChange { room: &'a str, is_member: bool },
    /// The account's subscription to a room has begun or ended, and no notice of that waits for a client.
    SilentSubscriptionChange { room: &'a str, is_subscribed: bool },
    /// A listener has read the subscriptions to these rooms, which are not loaded with the account. Only those with a
    /// record exist.
    SubscriptionsRead { rooms: &'a [Box<str>], records: &'a [StoredRecord] },
    /// The account has got its first subscription that is not loaded with it.
    SubscriptionsOverflow,
    /// No client of the subscriber has got this message of a room in time, and it would wake a phone.
    MissedInRoom(&'a Stanza),
    /// The person has read a subscribed room up to this entry of its log, and no client is to get those messages.
    RoomRead(&'a str, LogId),
    /// A listener needs the number of unread messages. [`Self::Unread`] follows with this text, unless the store fails.
    UnreadRequested(&'a str),
    /// The response to `UnreadRequested`. It has no count if the account has no list of chats.
    Unread { ticket: &'a str, count: Option<u64> },
    /// The list of chats has fewer unread messages than before.
    UnreadDecreased,
    /// The user has reported an address.
    Reported(&'a UserReport),
    /// A listener has created an event for a change.
    EventEmitted(&'a EventDraft<'a>),
    /// A second run of an import replaces all nodes, the private storage and the vCard. They have these records.
    NodesReplaced(&'a [(String, String)]),
    /// A second run of an import has found that the old server has delivered these entries of the log.
    DeliveredByOldServer(&'a [u64]),
    /// A batch of an import has no further records.
    ImportBatchEnd,
    /// An event was handled. With `is_reattaching`, sessions of the previous user may still attach.
    EventEnd { is_reattaching: bool },
    /// The account is about to be unloaded, or to move to another member.
    Retiring,
}

/// The stages at which listeners filter a received stanza, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FilterStage {
    /// The sender may be blocked.
    First,
    /// The guards have passed it. The account may not exist.
    Guarded,
    /// A message has passed the rules about senders. The domain may be closed.
    Admitted,
    /// It is about to be delivered.
    Last,
}
