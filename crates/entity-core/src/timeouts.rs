//! The timeouts that depend on each other, in milliseconds. Whoever waits must outlast what it waits for.

/// The time after which an unconfirmed forward is sent again.
pub const FORWARD_RETRY: u64 = 5_000;
/// The time for which an entity parks a request or a response, until another entity has done its part.
pub const PARKED_REQUEST: u64 = 8_000;
/// The time for which a sender's later stanzas wait for a response. A request or its response can be lost with a member
/// of the cluster.
pub const RESPONSE: u64 = 10_000;
/// The time for which a client's leave waits for a room that confirms none of its messages.
pub const ROOM_CONFIRMATION: u64 = 30_000;
/// The time for which the stanzas of a room wait behind a private message that a script decides.
pub const PRIVATE_MESSAGE: u64 = 3_000;
/// The time after which a throttled sender asks again. Its audience still has deliveries for about that long.
pub const THROTTLE_POLL: u64 = 10;

const _: () = {
    assert!(FORWARD_RETRY < PARKED_REQUEST, "a parked request must outlast one lost forward");
    assert!(PARKED_REQUEST < RESPONSE, "a sender must get the error for a request before it stops waiting");
    assert!(PRIVATE_MESSAGE < RESPONSE, "a room's response can wait behind a private message");
    assert!(4 * FORWARD_RETRY < ROOM_CONFIRMATION, "an overloaded room needs several retransmissions");
};
