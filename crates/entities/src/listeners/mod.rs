//! The features that accounts and rooms do not know. Each hears facts, and sees its entity only as
//! [`Account`](crate::user::Account) or [`InRoom`](crate::room::InRoom). No listener names another one.
//!
//! The lists are macros, so that a call to a listener that does nothing costs nothing.

pub(crate) mod block_lists;
pub(crate) mod components;
pub(crate) mod conversations;
pub(crate) mod directory;
pub(crate) mod groups;
pub(crate) mod memberships;
pub(crate) mod pep;
pub(crate) mod push;
pub(crate) mod reports;
pub(crate) mod scripts;
pub(crate) mod subscriptions;
pub(crate) mod trace;
pub(crate) mod webhooks;
pub(crate) mod xep_0065_proxy;
pub(crate) mod xep_0452_mentions;
pub(crate) mod xep_0486_avatar;

/// Runs a statement for each listener of accounts, in this order.
macro_rules! each_of_account {
    ($listener:ident => $body:expr) => {
        $crate::listeners::each!($listener => $body;
            // First, since a component answers in place of everybody else.
            components::Delegations,
            components::Privileges,
            block_lists::OfAccount,
            conversations::Conversations,
            groups::Joined,
            memberships::Memberships,
            pep::Pep,
            // Before the trace, which shows whether a message has woken a phone.
            push::Push,
            reports::Reports,
            // Behind all that answer requests, so that a script cannot take one of theirs.
            scripts::OfAccount,
            subscriptions::OfAccount,
            trace::Watches,
            webhooks::OfAccount,
            xep_0065_proxy::Proxy,
        )
    };
}

/// The same for rooms.
macro_rules! each_of_room {
    ($listener:ident => $body:expr) => {
        $crate::listeners::each!($listener => $body;
            block_lists::OfRoom,
            directory::Listed,
            groups::Claimed,
            reports::Nicknames,
            scripts::OfRoom,
            subscriptions::OfRoom,
            webhooks::OfRoom,
            xep_0452_mentions::Mentions,
            xep_0486_avatar::Avatar,
        )
    };
}

macro_rules! each {
    ($listener:ident => $body:expr; $($module:ident::$type:ident,)*) => {$({
        type $listener = $crate::listeners::$module::$type;
        $body;
    })*};
}

pub(crate) use {each, each_of_account, each_of_room};
