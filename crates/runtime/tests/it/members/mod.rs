//! Two members in one process, with one store. A channel replaces the link between them.

mod client;
mod moving;
mod pair;
mod starting;
mod takeover;
