//! Elements between rooms, their service, accounts and operators. [`super::occupant_session`] has those about positions
//! in a log.

use super::SortedJsonContent;
use crate::Hosts;
use crate::protocol::InternalElement;
use stentor_engine::{EntityKey, LogId};
use stentor_xmpp::{BareJid, FullJid, Jid, Stanza};

pub(super) const NS: &str = "urn:stentor:rooms:1";

elements! { NS;
    /// An operator creates the room.
    CreateRoom = "found" -> () { owner: BareJid }
    /// From a room to an account: whether the room stores something about it.
    RoomMembershipNotice = "belongs" { is: bool }
    /// From an account to such a room: it was removed.
    RoomUserRemoval = "removed" {}
    /// In a stored message: the message before it.
    PreviousMessageId = "follows" { id: LogId }
    /// In a message that a room sends for somebody: the real address. The account applies its rules about senders to it.
    MessageAuthor = "author" { jid: Jid }
    /// From a room to its service: how it is listed. `None` if it has ended.
    RoomListingUpdate = "listing" { listing: Option<crate::room_service::RoomListing> = SortedJsonContent }
}

/// Names the author of a message, if the recipient has an account here.
pub(crate) fn add_author(message: &mut Stanza, author: &FullJid, hosts: &Hosts) {
    if matches!(message.to().and_then(|to| hosts.entity_of(to)), Some(EntityKey::User(_))) {
        message.push(&MessageAuthor { jid: author.to_jid() }.to_element());
    }
}
