//! Reads the data of other servers, and reads and writes XEP-0227.
//!
//! [`read`] recognises a [`Source`], and puts all its data into a [`Spool`] as the pieces of `stentor_transfer`. The spool
//! is on disk, and sorts them by owner. So a source may have any size and any order, and one that is cut is refused before
//! anything is imported. Whatever does not come is counted and named in the [`Report`]. Sources are only read.
//!
//! A [`Plan`] takes the pieces of one owner out of the spool. A second run skips the messages that came [`Earlier`].

mod archives;
mod collector;
mod earlier;
mod ejabberd;
pub mod erlang;
mod error;
mod groups;
mod input;
mod limits;
pub mod lua;
mod plan;
mod prosody;
mod report;
mod source;
mod spool;
mod sql;
mod xep_0227;
mod xml;

pub use earlier::Earlier;
pub use error::Error;
pub use plan::{Plan, Written};
pub use report::{Finding, Report};
pub use source::{Options, Source, read};
pub use spool::Spool;
pub use sql::{Database, Row};
pub use xep_0227::{FILES, Peer, write_export};
