//! The domains that this server serves. All parts of the server find them in one table, [`Domains`].
//!
//! A *host* is a domain with accounts. It has further domains for its rooms, nodes and uploads. Its settings are a
//! [`Profile`].

mod host;
mod profile;
mod table;

pub use host::Host;
pub use profile::{Archive, Profile, RoomCreators, UploadLimits};
pub use table::{Domains, Role, Served};
