//! The features of users, one line for each. Service discovery, the dispatch of requests and the manual's table use
//! this list.

use super::{Feature, account, components, contacts, messages, pep, push, rooms, services};

/// The features of users, in the order in which they see a stanza.
pub(crate) const FEATURES: &[&Feature] = &[
    // First, so that a blocked sender leaves no trace.
    &contacts::BLOCKING,
    &account::GUESTS,
    &contacts::ROSTER,
    &contacts::LAST_ACTIVITY,
    &services::DISCO,
    &pep::PRIVATE_STORAGE,
    &services::COMMANDS,
    &pep::VCARD,
    &account::REGISTRATION,
    &services::VERSION,
    &services::ADMINISTRATION,
    &rooms::MUC,
    &pep::PEP,
    &services::PING,
    &services::TIME,
    &services::EXTERNAL_SERVICES,
    &super::xep_0227_transfer::FEATURE,
    &messages::CARBONS,
    &pep::VCARD4,
    &messages::ARCHIVE,
    &messages::ARCHIVE_PREFERENCES,
    &components::DELEGATION,
    &components::PRIVILEGES,
    &push::PUSH,
    &messages::STANZA_IDS,
    &pep::AVATARS,
    &pep::BOOKMARKS,
    &rooms::SELF_PING,
    &account::CLIENTS,
    &pep::DISPLAYED,
    &services::UPLOAD,
    &contacts::REPORTS,
    &contacts::PREAUTH,
    &account::INVITATIONS,
];
