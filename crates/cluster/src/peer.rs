//! Messages between members about the cluster itself.

use bytes::Bytes;

/// A message from one member to another. It travels over their link, in order with the events.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerMessage {
    /// The sender has installed this version of the table. If the sender gained slots by it, it waits for
    /// [`PeerMessage::HandedOver`] with this version or a later one.
    Version(u64),
    /// The sender's sessions have attached to the receiver, if their users are in slots that the receiver gained by
    /// this version or an earlier one. A session that attaches later has just begun.
    HandedOver {
        /// The table's version.
        version: u64,
    },
    /// The sender is about to give slots away. It has sent everything that it had to send as their owner.
    MoveBarrier(u64),
    /// Acknowledges the [`PeerMessage::MoveBarrier`] with this number. Everything received before it was delivered.
    MoveBarrierAck(u64),
    /// The sender's whole list of members, for gossip.
    Membership(Bytes),
}
