//! The types that all kinds of entity share with the rest of the server: settings, internal elements, reliable
//! delivery and stored records. The behaviour of accounts, rooms, nodes and remote domains is in a crate each. Those
//! four know each other only by the types here, and the runtime holds them as [`AnyEntity`].
//!
//! Entities are pure: events in, effects out. The code that drives them is in `stentor_engine`. [`RouteTarget`] says
//! which entity is responsible for an address.
//!
//! A change here compiles most of the server again. So code belongs here only if two kinds of entity use it, or a crate
//! such as `admin` does, and an item is public only if another crate needs it. The small entities that only operators
//! address are here too: groups, webhook queues, and the stores of domains, tokens and keys.
//!
//! # Folders
//!
//! The file of a specification has its number in its name, such as `xep_0313_search.rs`.
//!
//! | folder | subject |
//! |---|---|
//! | `protocol/` | the internal elements that the parts of the server exchange |
//! | `state/` | for all entities: pending store queries, validation of stored data, the state of listeners |
//! | `hosts/` | what all entities of a process share: settings, limits, components, and the mapping from addresses to entities |
//! | `delivery/` | reliable delivery: log entries, deduplication, the outbox (`delivery/outbox/`), and the queue of a stream from another server |
//! | `account_model/` | the records of an account that logins, operations and other entities read |
//! | `room_model/` | a room's configuration, ranks, directory entry and stored messages |
//! | `node_model/` | the rules for all publish-subscribe nodes, personal ones and those of services |
//! | `mutes/` | the record of a mute in an account or a room, and the filter for a muted person's stanzas |
//! | `administration/` | stored tokens, certificates and the audit log, reading of archives, stanzas from backends |
//! | `directory/` | pages, indexes and batched reports, for the directories of rooms and nodes |
//! | `domains/` | the domain table, the catalog that stores it, tenants, and the erasure of a removed domain |
//! | `groups/` | the groups of a host, and the updates for its accounts and rooms (`docs/decisions/0037-groups.md`) |
//! | `webhooks/` | webhook events and their queues (`docs/decisions/0038-webhooks.md`) |
//! | `archive/` | searching and expiring a log, for users and rooms |
//! | `stanza/` | forms, paging, delays, forwarding, hints |
//! | `scripts/` | what one call of an operator's script may do (`docs/decisions/0041-scripts.md`) |
//! | `admin_tasks/` | operators' tasks: announcements, spam removal, traces, reports, storage space (`docs/decisions/0034-chores.md`) |
//! | `transfer/` | import and export: batches, their progress, and what a second run reads |
//!
//! # Guarantees
//!
//! - Whatever the store could refuse is checked before a message is accepted.
//! - Each store query waits in its entity's table (`state/pending_queries.rs`), and `state/stored.rs` checks every
//!   result. Data of a newer version makes its entity refuse all work. Damaged data is logged and kept.
//! - Entities exchange elements in `urn:stentor:` namespaces. Each is a type in `protocol/`, with one writer and one
//!   reader. `protocol/mod.rs` removes them from every stanza that comes from outside.
//! - Entities share only three mutable things: a cache of capabilities (`hosts/caps_cache.rs`), the interned addresses
//!   of subscribers (`hosts/jid_interner.rs`), and the counters of upload space.
//!
//! # How the shared features work
//!
//! - **Directories** of rooms and nodes load no list. They read pages from the store
//!   (`docs/decisions/0025-directories.md`).
//! - **Administration:** `administration/registry.rs` stores tokens and the audit log. A backend's stanza is stored
//!   together with the receipt for its idempotency key (`submission.rs`).
//! - **Groups** resend each account its whole state until it confirms.
//! - **Webhook events** go to a queue by reliable delivery, and are committed together with their change. A queue
//!   confirms at once, so no account or room waits for a receiver.

pub mod account_model;
pub mod admin_tasks;
mod administration;
mod any_entity;
pub mod archive;
pub mod delivery;
pub mod directory;
mod domains;
pub mod footprint;
pub mod groups;
pub mod hosts;
pub mod mutes;
pub mod names;
pub mod node_model;
pub mod protocol;
pub mod room_model;
pub mod scripts;
pub mod stanza;
pub mod state;
pub mod timeouts;
pub mod transfer;
pub mod webhooks;

use stanza::limit;
use state::{lazy_box, stored};

pub use administration::archived::{ArchiveIds, ArchivedChat, ArchivedMessage, first_log_id_at};
pub use administration::ledger::Ledger;
pub use administration::{OPERATION_NODES, STANDARD_NODES, keystore, registry, submission};
pub use any_entity::{AnyEntity, EntityKinds};
pub use archive::{FullTextFilter, fold_for_search};
pub use delivery::{InboundDispatch, InboundQueue};
pub use domains::{
    ArchiveRetention, DomainRecord, DomainRole, DomainState, DomainTable, HostProfile, HostRules,
    NodeCreators, OPERATOR_TENANT, RemovalStep, RoomCreators, ServedDomain, UploadLimits, VirtualHost,
    catalog, closed_error, erasure,
};
pub use hosts::{
    ComponentConfig, ComponentPrivileges, DelegationTable, FederationConfig, HostService, Hosts, IceServer,
    IceServers, InboundRoute, IqAccess, NamespaceDelegation, NodeLimits, PresenceAccess, PublicHttpConfig,
    RouteTarget, ServicesByHost, UserLimits,
};
pub use node_model::options::node_option_range_warning;
pub use stanza::xep_0004_forms;
pub use stanza::xep_0452_mentions::mentioning_message;
