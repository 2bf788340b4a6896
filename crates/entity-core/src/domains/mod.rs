//! The domains that this server serves. All parts of the server find them in one table, [`DomainTable`].
//!
//! A *host* is a domain with accounts. It has further domains for its rooms, nodes and uploads. Its settings are a
//! [`HostProfile`]. A host is *listed* in the configuration, or it is *stored* in the [`catalog`], and names a profile
//! of the configuration. `docs/decisions/0028-domains.md` gives the reasons.

mod access;
pub mod catalog;
pub mod erasure;
mod host;
mod profile;
mod record;
mod rules;
mod table;

pub use access::closed_error;
pub use host::{OPERATOR_TENANT, VirtualHost};
pub use profile::{ArchiveRetention, HostProfile, NodeCreators, RoomCreators, UploadLimits};
pub use record::{DomainRecord, DomainState, RemovalStep};
pub use rules::HostRules;
pub use table::{DomainRole, DomainTable, ServedDomain};
