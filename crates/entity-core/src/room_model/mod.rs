//! The settings, ranks and stored records of a room, as far as others need them: operations and scripts check settings,
//! and accounts read a room's settings and log. The room's behaviour is in the crate `rooms`.

mod admission;
mod affiliations;
mod config;
mod config_form;
mod defaults;
mod listing;
mod message;
mod privileges;
mod records;
pub mod search_terms;
mod stored_config;
pub mod versions;

pub use admission::JoinTerms;
pub use affiliations::{AffiliationRecord, affiliation_query, is_room_member};
pub use config::{HISTORY_MAX, PrivateMessagePolicy, RoomConfig, VISIBLE_LIMIT};
pub use config_form::{OWN_FIELDS, RoomConfigField};
pub use defaults::{apply_changes, check_room_settings, default_config, room_defaults};
pub use listing::{RANKED, RoomListing, localpart, rank};
pub use message::{NOTICE_LANGUAGE, RoomMessage, has_content, is_subject, with_stanza_id};
pub use privileges::{OccupantRole, RoomAffiliation};
pub use records::{SUBSCRIBER_PREFIX, collection};
pub use stored_config::{config_query, parse_config};
