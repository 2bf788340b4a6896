//! ejabberd 23 and later. Its dump and its database have the same data in different tables. Each reader passes it to
//! `accounts.rs`, `rooms.rs`, `nodes.rs` and `groups.rs`.

mod accounts;
mod compressed;
mod dump;
mod groups;
mod nodes;
mod photos;
mod rooms;
mod sql;
mod terms;
mod uploads;

pub(crate) use accounts::OTHER_RULE;
pub(crate) use dump::read_dump;
pub(crate) use photos::keep_photos_public;
pub(crate) use sql::read_database;
pub(crate) use uploads::read_uploads;
