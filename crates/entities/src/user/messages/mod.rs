//! Messages for the user: the inbox, delivery to clients, carbons, and the archive (MAM).

mod absence;
mod copies;
mod delivery;
mod durable;
mod inbox;
mod overflow;
mod rfc_6121_delivery;
mod sending;
mod settle;
mod stranded;
mod transfer;
mod xep_0280_carbons;
mod xep_0313_archive;
mod xep_0359_stanza_ids;
mod xep_0441_preferences;

pub(crate) use copies::Missed;
pub(crate) use inbox::{Inbox, TAKEN};
pub(crate) use overflow::is_marker;
pub(crate) use rfc_6121_delivery::{Addressed, Available, Delivery, of_message};
pub(crate) use stranded::Stranded;
pub(crate) use xep_0280_carbons::{FEATURE as CARBONS, Uncopied};
pub(crate) use xep_0313_archive::FEATURE as ARCHIVE;
pub(crate) use xep_0359_stanza_ids::{FEATURE as STANZA_IDS, add_stanza_id, strip_forged, strip_own};
pub(crate) use xep_0441_preferences::{FEATURE as ARCHIVE_PREFERENCES, PREFERENCES, Preferences};
