//! The settings, ranks and stored records of a room, as far as others need them: operations and scripts check settings,
//! and accounts read a room's name and log. The room's behaviour is in the crate `rooms`.

mod admission;
mod affiliations;
mod config;
mod defaults;
mod listing;
mod message;
mod privileges;
mod records;
pub(crate) mod search_terms;
mod stored_name;

pub(crate) use admission::JoinTerms;
pub(crate) use affiliations::AffiliationRecord;
pub use affiliations::{affiliation_query, is_room_member};
pub use config::OWN_FIELDS;
pub(crate) use config::{
    HISTORY_MAX, NODE_FIELD, NODE_FIELD_LEVEL, PrivateMessagePolicy, RoomConfig, RoomConfigField,
    VISIBLE_LIMIT,
};
pub(crate) use defaults::{apply_changes, default_config};
pub use defaults::{check_room_settings, room_defaults};
pub use listing::RoomListing;
pub(crate) use listing::{RANKED, localpart, rank};
pub(crate) use message::{RoomMessage, is_subject, with_stanza_id};
pub(crate) use privileges::{
    OccupantPrivileges, OccupantRole, RoomAffiliation, check_affiliation_change, check_role_change,
};
pub(crate) use records::SUBSCRIBER_PREFIX;
pub use records::collection;
pub(crate) use stored_name::{name_query, parse_name};
