//! The data of accounts, rooms and nodes as it moves into or out of a server.
//!
//! The readers of other servers' formats produce [`Piece`]s. The entities turn them into their records, and their
//! records into pieces again. So neither side knows the formats of the other.

mod files;
mod piece;
mod portion;
mod renewal;

pub use files::{FileAnswer, FileRequest, PART_BYTES};
pub use piece::{Contact, Credentials, Fields, Group, Item, KeyPair, Keys, Message, Piece};
pub use portion::{Cursor, Owner, Page, Portion, Progress};
pub use renewal::{Contents, Kind, Known, Question, Renewal};
