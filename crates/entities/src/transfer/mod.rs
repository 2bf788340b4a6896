//! Import and export: entities turn the pieces of `stentor_transfer` into their records, and back.
//!
//! An account, a room or a node begins to exist with its last portion. Until then it refuses everything, and a record
//! says how many pieces it has. So an import continues after any break, and stores nothing twice. An import sends
//! nothing to clients or to other servers.
//!
//! A second run renews an entity that nobody has used here: it replaces kinds of data, and appends messages.

mod export;
mod import;
mod known;
mod messages;
mod rehearsal;

pub use crate::user::credentials_in;
pub(crate) use export::{Stage, stored_text};
pub use export::{export_page, export_queries};
pub(crate) use import::{IMPORTED, Imported, Importer, Notes, Taken, answer, invalid_address};
pub use import::{Remark, key_of, progress_in, request, written_request};
pub use known::{archived_in, archived_query, known_in, known_query};
pub use known::{nodes_in, nodes_queries, waiting_in, waiting_query};
pub use messages::alias_of;
pub(crate) use messages::{append_entry, read_message};
pub use rehearsal::Rehearsal;
