//! Import and export: entities turn the pieces of `stentor_transfer` into their records, and back.
//!
//! An account, a room or a node begins to exist with its last batch. Until then it refuses everything, and a record
//! says how many pieces it has. So an import continues after any break, and stores nothing twice. An import sends
//! nothing to clients or to other servers.
//!
//! A second run renews an entity that nobody has used here: it replaces kinds of data, and appends messages.

mod credentials;
mod export;
mod import;
mod messages;
mod previous_run;

pub use credentials::parse_credentials;
pub use export::{ExportStage, export_page, export_queries, omitted_script_data, stanza_text};
pub use import::{
    IMPORT_RECORD, ImportNotes, ImportResult, ImportState, ImportWarning, Importer, authors_in,
    handle_request, import_batch, invalid_address, owner_key, parse_progress, request, request_from_json,
};
pub use messages::{alias_of, append_entry, parse_message};
pub use previous_run::{
    archived_query, import_state_query, nodes_queries, offline_query, parse_archived, parse_import_state,
    parse_node_records, parse_offline,
};
