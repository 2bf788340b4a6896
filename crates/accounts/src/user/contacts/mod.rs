//! Contacts: the roster, subscriptions, presence and blocking.

mod approvals;
mod names;
mod online;
mod operator;
mod presence_resync;
mod rfc_6121_presence;
mod rfc_6121_roster;
mod rfc_6121_subscription;
mod roster;
mod sharing;
mod subscribing;
mod transfer;
mod xep_0012_last_activity;
mod xep_0191_blocking;
mod xep_0379_preauth;

pub(crate) use approvals::SupersededApprovals;
pub(crate) use online::OnlineRecords;
pub(crate) use presence_resync::{
    PendingPresenceResync, RECENT_HANDOVER_WINDOW, RecentUnavailable, without_directed_marker,
};
pub(crate) use rfc_6121_presence::{DIRECTED_MAX, bare_presence};
pub(crate) use rfc_6121_roster::FEATURE as ROSTER;
pub(crate) use rfc_6121_subscription::{RosterSubscription, SubscriptionType};
pub(crate) use roster::{Roster, RosterItem};
pub(crate) use subscribing::{SubscriptionActor, SubscriptionChange};
pub(crate) use transfer::exported_contact;
pub(crate) use xep_0012_last_activity::FEATURE as LAST_ACTIVITY;
pub(crate) use xep_0191_blocking::{Blocklist, FEATURE as BLOCKING, carbon_sender, hidden_from};
pub(crate) use xep_0379_preauth::{FEATURE as PREAUTH, PreauthTokens};
