//! The features of the core, one line for each. Service discovery, the dispatch of requests and the manual's table use
//! this list.

use super::{ProtocolFeature, account, contacts, messages, rooms, services};

/// The features of users, in the order in which they see a stanza.
pub(crate) const FEATURES: &[&ProtocolFeature] = &[
    // First, so that a blocked sender leaves no trace.
    &contacts::BLOCKING,
    &account::GUESTS,
    &contacts::ROSTER,
    &contacts::LAST_ACTIVITY,
    &services::DISCO,
    &services::COMMANDS,
    &account::REGISTRATION,
    &services::VERSION,
    &services::ADMINISTRATION,
    &rooms::MUC,
    &services::PING,
    &services::TIME,
    &services::EXTERNAL_SERVICES,
    &super::xep_0227_transfer::FEATURE,
    &messages::CARBONS,
    &messages::ARCHIVE,
    &messages::ARCHIVE_PREFERENCES,
    &messages::STANZA_IDS,
    &rooms::SELF_PING,
    &account::CLIENTS,
    &services::UPLOAD,
    &contacts::PREAUTH,
    &account::INVITATIONS,
];
