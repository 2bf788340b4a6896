//! Runs entities and sessions with actix: the registry, entity actors, timers, store threads, and the orderly end.
//!
//! There is one [`Runtime`] in each process, with some arbiters (threads). Each arbiter has a [`Router`](router) with
//! its registry, which finds the actor for a key. Nothing else stores the address of an actor.
//! [`stentor_engine::Shell`] decides what happens to an entity, and [`stentor_cluster::arbiter`] decides where events
//! go. This crate carries out both.
//!
//! The mailboxes of actix have no limit, so there is a [`stentor_engine::Gate`] in front of each. Only [`local`]
//! decides what happens to refused events. A panic in an entity ends that entity, and not its arbiter.

mod asks;
mod backlog;
mod calls;
pub mod cluster;
mod credentials;
mod driver;
mod entities;
mod entity_actor;
mod federation;
mod groups;
mod level;
pub mod limits;
mod lists;
mod local;
mod members;
mod metrics;
mod passwords;
mod planted;
mod preload;
mod questions;
mod rarely;
mod relayed;
mod removals;
mod router;
mod settings;
mod socket;
mod start;
mod timers;

pub use backlog::is_behind;
pub use calls::OnCall;
pub use credentials::StoreCredentials;
pub use federation::{Dialler, Home};
pub use local::{
    SessionMessage, after, belongs_to, forget_session, is_here, new_session, now, observe, place_at,
    reattached, send, session_ends, tally,
};
pub use members::Peers;
pub use metrics::{Figure, Latency};
pub use passwords::{Chooser, PASSWORD_LENGTH_ADVISED};
pub use planted::planted_bug;
pub use rarely::Rarely;
pub use relayed::{AnswerRelayed, NotRelayed};
pub use removals::OnRemoval;
pub use socket::Socket;
pub use start::{Administration, Derive, Membership, Runtime, Shared, StartError};
pub use stentor_cluster::EndReason;
pub use stentor_cluster::arbiter::{Report, ToMember};
pub use stentor_entities::{Incoming, protocol, scripts::Hook};
