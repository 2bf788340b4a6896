//! The entities: the user (roster, presence, delivery, stream management; one module per specification), the room and
//! the room service, the node and the service of publish-subscribe, and the remote domain, which is another server.
//!
//! Entities are pure: events in, effects out. The code that drives them is in `stentor_engine`. [`AnyEntity`] is an
//! entity of any kind; [`RouteTarget`] says which one is responsible for an address.
//!
//! # Folders
//!
//! The file of a specification has its number in its name, such as `xep_0313_archive.rs`. Other code uses a folder of
//! `user/` or `room/` only through its `mod.rs`.
//!
//! | folder | subject |
//! |---|---|
//! | `user/` | The user entity. `sent.rs` and `received.rs` decide about stanzas, `iq.rs` handles requests, and `features.rs` lists the core's specifications. |
//! | `user/account/` | creation and removal, devices and their tokens, guests, invitations, password reset links |
//! | `user/sessions/` | resource binding, stream management, reattaching after a takeover or a restart |
//! | `user/stream_order/` | in-order processing of a client's stanzas (`docs/decisions/0050-stanza-order.md`) |
//! | `user/contacts/` | roster, subscriptions, presence, blocking |
//! | `user/messages/` | sending, offline messages, delivery to clients, carbons, the archive (MAM) |
//! | `user/rooms/` | the user's side of rooms; `user/rooms/xep_0410_remote_rooms/` monitors rooms on other servers |
//! | `user/services/` | service discovery, ad-hoc commands, upload slots, STUN and TURN servers |
//! | `room/`, `room_service/` | a room (MUC), and the directory of rooms |
//! | `room/lifecycle/` | creation, configuration, loading, import and destruction |
//! | `room/occupants/` | joining and leaving, presence, the occupant list |
//! | `room/messages/` | the log, history and archive, private messages, invitations, moderation |
//! | `room/readers/` | the accounts and servers that read the log, and how they catch up |
//! | `room/rights/` | access, participants, affiliations, roles, voice, registration, notices to absent members |
//! | `listeners/` | The listeners. Small ones are a single file: room memberships, block lists, the file transfer proxy, and a room's listing, mentions and avatar. |
//! | `listeners/pep/` | personal nodes (PEP): avatars, vCards, bookmarks, capabilities |
//! | `listeners/push/` | push notifications |
//! | `listeners/subscriptions/` | room subscribers, in rooms and in accounts (`docs/decisions/0042-subscribers.md`) |
//! | `listeners/conversations/` | the chat list, which is the example listener in `docs/develop.md` |
//! | `listeners/components/` | delegation and privileges of components |
//! | `listeners/groups/`, `listeners/webhooks/` | the side of accounts and rooms in groups, and their webhook events |
//! | `listeners/reports/`, `listeners/trace/` | users' spam reports, and an operator's message trace |
//! | `scripts/`, `listeners/scripts/` | what one call of an operator's script may do, and the hooks of accounts and rooms (`docs/decisions/0041-scripts.md`) |
//! | `protocol/` | the internal elements that the parts of the server exchange |
//! | `state/` | for all entities: pending store queries, validation of stored data, the state of listeners |
//! | `hosts/` | what all entities of a process share: settings, limits, components, and the mapping from addresses to entities |
//! | `administration/` | stored tokens, certificates and the audit log, reading of archives, stanzas from backends |
//! | `pubsub/` | publish-subscribe: the rules for all nodes (`pubsub/model/`), a node (`pubsub/node/`), the service (`pubsub/service/`) |
//! | `directory/` | pages, indexes and batched reports, for the directories of rooms and nodes |
//! | `domains/` | the domain table, the catalog that stores it, tenants, and the erasure of a removed domain |
//! | `remote/` | another server or a component, as a recipient |
//! | `delivery/` | reliable delivery between entities: log entries, deduplication, and the outbox (`delivery/outbox/`) |
//! | `admin_tasks/`, `user/admin_tasks/` | operators' tasks: announcements, spam removal, traces, reports, storage space (`docs/decisions/0034-chores.md`) |
//! | `groups/` | the groups of a host, and the updates for its accounts and rooms (`docs/decisions/0037-groups.md`) |
//! | `webhooks/` | webhook events and their queues (`docs/decisions/0038-webhooks.md`) |
//! | `archive/` | searching and expiring a log, for users and rooms |
//! | `transfer/` | import and export: batches, their progress, what a second run reads, and dry runs |
//! | `stanza/` | forms, paging, delays, forwarding, hints |
//!
//! # Facts and listeners
//!
//! The *core* of an account or a room implements the delivery guarantee. An account's core has its sessions, contacts,
//! messages, archive and occupant sessions in rooms. A specification of the core declares its requests and records
//! (`user/feature.rs`). All other features are *listeners*. The core emits *facts* to them, and names none of them.
//!
//! | part | account | room |
//! |---|---|---|
//! | the facts | `AccountFact` in `user/fact.rs` | `RoomFact` in `room/fact.rs` |
//! | the trait | `AccountListener` in `user/listener.rs` | `RoomListener` in `room/listener.rs` |
//! | the *view*, through which a listener reads and acts | `AccountView` in `user/view.rs` | `RoomView` in `room/view.rs` |
//!
//! - **A listener is a file or folder in `listeners/`, and a line in a list in `listeners/mod.rs`.** Listeners are
//!   called in the order of the list. The lists are macros, so a listener that ignores a call costs nothing.
//! - **It handles a fact synchronously** (`on_fact`). Its writes join those of the event, so they are committed
//!   together or not at all.
//! - **It can take part in decisions.** It may respond to a request (`handle_iq`). In an account, it may also consume
//!   or refuse a received stanza (`filter_incoming`), and refuse or change what a client sends (`filter_outgoing`,
//!   `rewrite_outgoing`). It can park a sender's stanzas until it has a verdict (`state/parked.rs`).
//! - **A value of its type is its state** for one entity, and is allocated at its first change
//!   (`state/listener_support.rs`). The records that it declares are loaded with the entity. It queries the store for
//!   larger data, and has its own timers.
//! - **It sees only its view**: no `User`, no `Room`, no `Effects`, and no other listener. If a feature needs a line in
//!   the core, a fact is missing.
//!
//! `crates/tidy/tests/tidy/listeners.rs` checks these boundaries.
//!
//! # Guarantees
//!
//! - Whatever the store could refuse is checked before a message is accepted.
//! - Clients, backends and components send messages through the same code (`user/messages/sending.rs`).
//! - Each store query waits in its entity's table (`state/pending_queries.rs`), and `state/stored.rs` checks every
//!   result. Data of a newer version makes its entity refuse all work. Damaged data is logged and kept.
//! - Entities exchange elements in `urn:stentor:` namespaces. Each is a type in `protocol/`, with one writer and one
//!   reader. `protocol/mod.rs` removes them from every stanza that comes from outside.
//! - Entities share only three mutable things: a cache of capabilities (`hosts/caps_cache.rs`), the interned addresses
//!   of subscribers (`pubsub/node/jid_interner.rs`), and the counters of upload space.
//!
//! # How the main features work
//!
//! - **Rooms** keep one log for history, archive and live messages. The occupant list is stored, so it survives the
//!   failure of any member. Each occupant session has an id and a position in the log, and each message names its
//!   predecessor. The account drops a message that is out of sequence, and reads the log from its position
//!   (`user/rooms/catch_up.rs`, `docs/decisions/0023-stays.md`). Another server is one more reader
//!   (`room/readers/domains.rs`). The room stores the nicknames whose presence that server has not acknowledged, and
//!   resends them (`room/occupants/unconfirmed.rs`). A destroyed room still empties its outbox.
//! - **Large rooms** send the occupant list in batches (`room/occupants/lists.rs`). A client gets the next batch once
//!   it has taken the last. A stanza to many recipients is one effect, which the arbiter sends in batches. A large node
//!   has relays (`docs/decisions/0044-large-audiences.md`).
//! - **Nodes** hold items and subscriptions. A user's nodes are part of the account. Each node of a publish-subscribe
//!   service is an entity, so publications spread over all members. A request goes straight to the node. The
//!   publisher's account numbers its publications, so the node detects a duplicate without a clock
//!   (`listeners/pep/publish_tracker.rs`).
//! - **Directories** of rooms and nodes load no list. They read pages from the store
//!   (`docs/decisions/0025-directories.md`).
//! - **Push:** `stanza/notification_filter.rs` decides which messages deserve a notification, and
//!   `listeners/push/schedule.rs` which clients to wake. `listeners/push/publish.rs` retries what a service refuses.
//!   `listeners/push/undecided.rs` lets a message that a phone has not acknowledged survive the loss of its account.
//!   The stream of a sleeping phone stays resumable for days (`user/sessions/sleep.rs`).
//! - **Remote rooms:** the user entity knows which rooms each client has joined, and rejoins them after an outage
//!   (`user/rooms/xep_0410_remote_rooms.rs`). In a cluster, it stores their messages and presence until the client has
//!   them (`user/rooms/journal.rs`).
//! - **A removed account** bounces its undelivered messages, and still sends its outbox (`user/account/removal.rs`). It
//!   notifies its rooms, its nodes and its host by reliable delivery. The host reserves the name
//!   (`user/account/removed_names.rs`), and the crate `http` deletes the files.
//! - **A disabled account** has a record (`user/account/disabled.rs`). It can neither log in nor bind a resource.
//! - **Ad-hoc commands** for users (XEP-0050) are listed in `user/services/xep_0050_commands.rs`.
//! - **Administration:** `administration/registry.rs` stores tokens and the audit log. A backend's stanza is stored
//!   together with the receipt for its idempotency key (`submission.rs`). An account with an administrative role passes
//!   its commands to the crate `admin` (`user/services/xep_0133_administration.rs`).
//! - **Groups** resend each account its whole state until it confirms. A roster item keeps the user's own state apart
//!   from what groups add (`user/contacts/roster.rs`).
//! - **Webhook events** go to a queue by reliable delivery, and are committed together with their change. A queue
//!   confirms at once, so no account or room waits for a receiver.

pub mod account_model;
pub mod admin_tasks;
mod administration;
mod any_entity;
mod archive;
mod delivery;
mod directory;
mod domains;
pub mod groups;
mod hosts;
mod kinds;
mod listeners;
mod node_model;
pub mod protocol;
mod pubsub;
mod remote;
mod room;
pub mod room_model;
mod room_service;
pub mod scripts;
pub mod specifications;
mod stanza;
mod state;
pub mod transfer;
pub mod user;
pub mod webhooks;

use stanza::{limit, xep_0115_caps};
use state::{lazy_box, stored};

pub use administration::archived::{ArchiveIds, ArchivedMessage, first_log_id_at};
pub use administration::{OPERATION_NODES, STANDARD_NODES, keystore, registry, submission};
pub use any_entity::{AnyEntity, EntityKinds};
pub use archive::{FullTextFilter, fold_for_search};
pub use delivery::{InboundDispatch, InboundQueue};
pub use domains::{
    ArchiveRetention, DomainRecord, DomainRole, DomainState, DomainTable, HostProfile, HostRules,
    OPERATOR_TENANT, RemovalStep, RoomCreators, ServedDomain, UploadLimits, VirtualHost, catalog, erasure,
};
pub use hosts::InboundRoute;
pub use hosts::{
    ComponentConfig, ComponentPrivileges, DelegationTable, FederationConfig, HostService, Hosts, IqAccess,
    NamespaceDelegation, NodeLimits, PresenceAccess, PublicHttpConfig, RouteTarget, ServicesByHost,
    UserLimits,
};
pub use hosts::{IceServer, IceServers};
pub use kinds::KINDS;
pub use node_model::options::check_node_option_range;
pub use pubsub::node::ServiceNode;
pub use pubsub::service::NodeService;
pub use remote::RemoteDomain;
pub use room::Room;
pub use room_service::RoomService;
pub use stanza::xep_0004_forms;
pub use stanza::xep_0452_mentions::mentioning_message;
pub use user::User;
pub use user::server_caps;
