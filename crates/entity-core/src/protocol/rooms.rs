//! Elements between rooms, their service, accounts and operators. [`super::occupant_session`] has those about positions
//! in a log.

use super::{ChildElements, FlagAttribute, SortedJsonContent, TextChildren};
use crate::Hosts;
use crate::protocol::InternalElement;
use stentor_engine::{EntityKey, LogId};
use stentor_xml::Element;
use stentor_xmpp::{BareJid, Jid, Stanza};

pub(super) const NS: &str = "urn:stentor:rooms:1";

elements! { NS;
    /// An operator creates the room.
    CreateRoom = "found" -> () { owner: BareJid }
    /// From a room to an account: whether the room stores something about it. A change without a
    /// notice also says whether it is a member now.
    RoomMembershipNotice = "belongs" { is: bool, is_member_silently: Option<bool> = "silent-member" }
    /// From a room to an account: the room will never retransmit its reliable messages up to this one.
    ForwardsSettled = "settled" { id: LogId }
    /// From an account to a room that stores something about it: it was removed. With `is_imported_only`, somebody new
    /// has got the name of a former user of an old server, so only an imported affiliation ends. That is from format
    /// level 8.
    RoomUserRemoval = "removed" { is_imported_only: bool = FlagAttribute("imported", "true") }
    /// In an account's retraction: when an earlier account with its name was removed, in milliseconds since 1970 UTC.
    /// Older messages are not its own.
    PredecessorRemoval = "predecessor" { at: u64 }
    /// In a stored message: the message before it.
    PreviousMessageId = "follows" { id: LogId }
    /// In a message that a room sends for somebody: the real address. The account applies its rules about senders to it.
    /// It is also in a request to a device, and in a node's messages about a subscription that an
    /// owner has given.
    MessageAuthor = "author" { jid: Jid }
    /// Beside a request for claims: the notification that a mentioned person gets if the scripts agree.
    PendingMention = "mention" { author: Option<Jid>, mentions: Option<Element> = ChildElements }
    /// In a stored message: the accounts that may have got a mention of it.
    MentionedAccounts = "mentioned" { accounts: Vec<BareJid> = TextChildren("jid", NS) }
    /// From a room to an account: the messages with these archive ids are gone, and so are their mentions. `oldest`
    /// is the log entry of the oldest of them.
    MentionWithdrawal = "unmention" { oldest: LogId, ids: Vec<String> = TextChildren("id", NS) }
    /// An operator removes a batch of a room's log. Without `before`, the room chooses the current end of its log.
    ClearRoomHistory = "clear" -> ClearedBatch { after: LogId, before: Option<LogId> }
    /// The number of messages in a removed batch, and the range of the next batch.
    ClearedBatch = "cleared" { messages: u64, before: LogId, next: Option<LogId> }
    /// From a room to its service: how it is listed. `None` if it has ended.
    RoomListingUpdate = "listing" { listing: Option<crate::room_model::RoomListing> = SortedJsonContent }
}

// `OccupantSignal` reads the first element of `NS` in a presence, so this one needs a namespace of its own.
elements! { "urn:stentor:mutes:1";
    /// In a muted account's request to enter, to subscribe or to change its presence: when the mute ends, and whether
    /// the nickname is one from before it. From format level 8.
    MutedSender = "muted" { until: u64, is_known_nickname: bool = FlagAttribute("known", "true") }
}

/// Names the author of a message, if the recipient has an account here.
pub fn add_author(message: &mut Stanza, author: &Jid, hosts: &Hosts) {
    if matches!(message.to().and_then(|to| hosts.entity_of(to)), Some(EntityKey::User(_))) {
        message.push(&MessageAuthor { jid: author.clone() }.to_element());
    }
}
