//! Runs entities and sessions with actix: the registry, entity actors, timers, store threads, and graceful shutdown.
//!
//! There is one [`Runtime`] in each process, with some arbiters (threads). Each arbiter has an
//! [`ArbiterRouter`](router) with its registry, which finds the actor for a key. Nothing else stores actor addresses.
//! [`stentor_engine::Shell`] decides what happens to an entity, and [`stentor_cluster::arbiter`] decides where events
//! go. This crate executes the decisions of both.
//!
//! The mailboxes of actix have no limit, so there is a [`stentor_engine::MailboxGate`] in front of each. Only [`local`]
//! decides what happens to refused events. A panic in an entity ends that entity, and not its arbiter.
//!
//! Deliveries to many wait in front of their mailboxes, so that chats pass them ([`pacing`]).
//!
//! `driver.rs` executes the decisions of an arbiter. A connection from another member must prove its name with a
//! certificate from the cluster's authority. A start and a takeover load only the entities that have work to do
//! (`preload.rs`).

mod backlog;
mod buffering_handler;
mod calls;
pub mod cluster;
mod contacts;
mod credentials;
mod driver;
mod entities;
mod entity_actor;
mod federation;
mod groups;
mod injected_bugs;
mod invitations;
mod level;
pub mod limits;
mod lists;
mod local;
mod log_throttle;
mod member_requests;
mod members;
mod memory;
mod metrics;
mod names;
mod pacing;
mod passwords;
mod placement;
mod precise_sleep;
mod preload;
mod removals;
mod request_relay;
mod requester;
mod router;
mod settings;
mod socket;
mod start;
mod ticks;
mod timers;

pub use backlog::is_behind;
pub use calls::CallHandler;
pub use credentials::{AccessVersion, LoginRecords, StoreCredentials};
pub use federation::{PeerDialer, RemoteDomainHandle};
pub use injected_bugs::{injected_bug, is_planted};
pub use local::{
    SessionMessage, increment, is_local, new_session, now, observe, on_reattached, on_session_end,
    remove_session, send, set_session_timer, set_session_user, spawn_at,
};
pub use log_throttle::LogThrottle;
pub use members::ClusterMemberTransport;
pub use metrics::{LatencyMetric, RuntimeCounter};
pub use pacing::{ThrottledSender, admit, congested_audience};
pub use passwords::{PASSWORD_LENGTH_RECOMMENDED, PasswordOrigin};
pub use placement::ConnectionPlacement;
pub use removals::RemovalHandler;
pub use request_relay::{RelayError, RelayHandler};
pub use socket::MovableSocket;
pub use start::{ClusterMembership, KeyDeriver, Runtime, RuntimeHandle, RuntimeShared, RuntimeStartError};
pub use stentor_cluster::arbiter::{ArbiterReport, ToClusterMember};
pub use stentor_entity_core::account_model::invitations::invitation_id;
pub use stentor_entity_core::scripts::ScriptHook;
pub use stentor_entity_core::{InboundQueue, protocol, timeouts};
pub use ticks::TickTimer;
