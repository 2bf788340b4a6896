//! The commands under "Data" in the help.

pub mod backup;
pub mod backups;
pub mod person_archive;
mod person_details;
pub mod person_export;
pub mod store;
pub mod transfer;
pub mod transfer_absent;
pub mod transfer_export;
mod transfer_owners;
