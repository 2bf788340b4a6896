//! Elements between rooms, their service, accounts and operators. [`super::stay`] has those about positions in a log.

use super::SortedJson;
use crate::Hosts;
use crate::protocol::Internal;
use stentor_engine::{Key, LogId};
use stentor_xmpp::{BareJid, FullJid, Jid, Stanza};

pub(super) const NS: &str = "urn:stentor:rooms:1";

elements! { NS;
    /// An operator creates the room.
    Found = "found" -> () { owner: BareJid }
    /// From a room to an account: whether the room stores something about it.
    Belongs = "belongs" { is: bool }
    /// From an account to such a room: it was removed.
    Removed = "removed" {}
    /// In a stored message: the message before it.
    Follows = "follows" { id: LogId }
    /// In a message that a room sends for somebody: the real address. The account applies its rules about senders to it.
    Author = "author" { jid: Jid }
    /// From a room to its service: how it is listed. `None` if it has ended.
    Listed = "listing" { listing: Option<crate::room_service::Listing> = SortedJson }
}

/// Names the author of a message, if the recipient has an account here.
pub(crate) fn name_author(message: &mut Stanza, author: &FullJid, hosts: &Hosts) {
    if matches!(message.to().and_then(|to| hosts.entity_of(to)), Some(Key::User(_))) {
        message.push(&Author { jid: author.to_jid() }.to_element());
    }
}
