//! The features that accounts do not know. Each handles facts, and sees its entity only as
//! [`AccountView`](crate::user::AccountView). No listener names another one.
//!
//! The list is a macro, so that a call to a listener that does nothing costs nothing.

pub(crate) mod account_name;
pub(crate) mod archive_coverage;
pub(crate) mod authorship;
pub(crate) mod block_lists;
pub(crate) mod components;
pub(crate) mod conversations;
pub(crate) mod erased_names;
pub(crate) mod groups;
pub(crate) mod membership_notices;
pub(crate) mod memberships;
pub(crate) mod name_changes;
pub(crate) mod pep;
pub(crate) mod push;
pub(crate) mod repeated_invitations;
pub(crate) mod reports;
pub(crate) mod scripts;
pub(crate) mod subscriptions;
pub(crate) mod temporary_subscriptions;
pub(crate) mod trace;
pub(crate) mod webhooks;
pub(crate) mod xep_0065_proxy;
pub(crate) mod xep_0452_mentions;

/// Runs a statement for each listener of accounts, in this order.
macro_rules! each_of_account {
    ($listener:ident => $body:expr) => {
        stentor_entity_core::each_listener!($crate, $listener => $body;
            // First, since a component handles requests in place of all other listeners.
            components::DelegationListener,
            components::PrivilegeListener,
            account_name::AccountName,
            block_lists::AccountBlockLists,
            conversations::ConversationListener,
            groups::AccountGroups,
            memberships::RoomMemberships,
            name_changes::NameChangeListener,
            // Before PEP, which handles the requests to the account's own nodes.
            temporary_subscriptions::TemporarySubscriptions,
            pep::PepListener,
            // Before the trace, which shows whether a message has woken a phone.
            push::PushListener,
            membership_notices::RoomMembershipNotices,
            repeated_invitations::LastInvitation,
            reports::AbuseReportListener,
            // After all listeners that handle requests, so that a script cannot take one of theirs.
            scripts::AccountScripts,
            subscriptions::AccountMucSub,
            trace::TraceListener,
            webhooks::AccountWebhooks,
            webhooks::DeviceEvents,
            xep_0065_proxy::BytestreamProxyListener,
            xep_0452_mentions::AccountMentions,
            erased_names::ErasedNames,
            archive_coverage::CoverageListener,
            // Last, since it reads what the others send.
            authorship::Authorship,
        )
    };
}

pub(crate) use each_of_account;
