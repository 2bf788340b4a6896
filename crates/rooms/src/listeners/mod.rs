//! The features that rooms do not know. Each handles facts, and sees its entity only as
//! [`RoomView`](crate::room::RoomView). No listener names another one.
//!
//! The list is a macro, so that a call to a listener that does nothing costs nothing.

pub(crate) mod directory;
pub(crate) mod groups;
pub(crate) mod reports;
pub(crate) mod scripts;
pub(crate) mod subscriptions;
pub(crate) mod webhooks;
pub(crate) mod xep_0452_mentions;
pub(crate) mod xep_0486_avatar;

/// Runs a statement for each listener of rooms, in this order.
macro_rules! each_of_room {
    ($listener:ident => $body:expr) => {
        stentor_entity_core::each_listener!($crate, $listener => $body;
            directory::RoomListingReporter,
            groups::GroupRoomListener,
            reports::ReportCompleter,
            scripts::RoomScripts,
            subscriptions::RoomMucSub,
            webhooks::RoomWebhooks,
            xep_0452_mentions::MentionListener,
            xep_0486_avatar::RoomAvatar,
        )
    };
}

pub(crate) use each_of_room;
