//! `stentor import` and `stentor export`. They read and write files with the rights of the caller, and pass the data
//! through the running server.

mod absent_people;
mod domains;
mod export;
mod groups;
mod import;
#[cfg(feature = "mysql")]
mod mysql;
mod owner;
mod postgres;
mod renewal;
mod server;
mod summary;

pub(super) use export::{ExportArguments, run as export};
pub(super) use import::{ImportArguments, run as import};
