//! Messages for the user: the inbox, delivery to clients, carbons, and the archive (MAM).

mod absence;
mod backend;
mod carbon_delivery;
mod deletion;
mod delivery;
mod drop_notices;
mod durable;
mod erasure;
mod held_back;
mod inbox;
mod inbox_kind;
mod last_items;
mod notification_quota;
mod outcomes;
mod overflow;
mod relayed_authors;
mod rfc_6121_delivery;
mod sending;
mod settle;
mod silence;
mod stranded;
mod transfer;
mod xep_0280_carbons;
mod xep_0313_archive;
mod xep_0359_stanza_ids;
mod xep_0441_preferences;

pub(crate) use backend::BACKEND_RECORD;
pub(crate) use carbon_delivery::MissedCarbons;
pub(crate) use deletion::DeletedRange;
pub(crate) use durable::is_ordinary_notification;
pub(crate) use inbox::{DELIVERED_RECORD, Inbox};
pub(crate) use last_items::LatestNotifications;
pub(crate) use outcomes::SENT_NOTIFICATIONS_RECORD;
pub(crate) use overflow::is_marker;
pub(crate) use rfc_6121_delivery::{
    AccountAvailability, AddressMatch, DeliveryDecision, decide_delivery, must_store,
};
pub(crate) use stranded::StrandedScope;
pub(crate) use xep_0280_carbons::{FEATURE as CARBONS, UncopiedMessages};
pub(crate) use xep_0313_archive::FEATURE as ARCHIVE;
pub(crate) use xep_0359_stanza_ids::{FEATURE as STANZA_IDS, sender_ids};
pub(crate) use xep_0441_preferences::{ArchivePreferences, FEATURE as ARCHIVE_PREFERENCES, PREFERENCES};
