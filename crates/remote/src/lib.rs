//! The entity of a [`RemoteDomain`]: another server or a component, as a recipient. It is pure, as
//! `stentor_entity_core` describes, and the crate `net` has its connections. `domain/mod.rs` says what it guarantees.
//!
//! Stanzas from another server do not pass through this entity. Their stream queues them itself
//! (`entity-core/src/delivery/inbound_queue.rs`).

mod domain;

pub use domain::RemoteDomain;
