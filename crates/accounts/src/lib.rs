//! The account entity, [`User`]: sessions, stream management, roster, presence, messages and archive, with one module
//! for each specification. It is pure, as `stentor_entity_core` describes.
//!
//! # Folders
//!
//! The file of a specification has its number in its name, such as `xep_0313_archive.rs`. Other code uses a folder of
//! `user/` only through its `mod.rs`.
//!
//! | folder | subject |
//! |---|---|
//! | `user/` | The user entity. `sent.rs` and `received.rs` decide about stanzas, `iq.rs` handles requests, and `features.rs` lists the core's specifications. |
//! | `user/account/` | creation and removal, devices and their tokens, guests, invitations, password reset links |
//! | `user/sessions/` | resource binding, stream management, reattaching after a takeover or a restart |
//! | `user/stream_order/` | in-order processing of a client's stanzas (`docs/decisions/0050-stanza-order.md`) |
//! | `user/boundaries/` | sealed tenants, hosts without direct chats, and restricted accounts (`docs/decisions/0053-boundaries.md`) |
//! | `user/contacts/` | roster, subscriptions, presence, blocking |
//! | `user/messages/` | sending, offline messages, delivery to clients, carbons, the archive (MAM) |
//! | `user/rooms/` | the user's side of rooms; `user/rooms/xep_0410_remote_rooms/` monitors rooms on other servers |
//! | `user/rooms/occupant_state/` | a test for each pair of a client's state in a room and an input |
//! | `user/services/` | service discovery, ad-hoc commands, upload slots, STUN and TURN servers |
//! | `user/admin_tasks/` | the account's part in operators' tasks |
//! | `listeners/` | The listeners. Small ones are a single file, such as groups, room memberships, block lists and the file transfer proxy. |
//! | `listeners/pep/` | personal nodes (PEP): avatars, vCards, bookmarks, capabilities |
//! | `listeners/push/` | push notifications |
//! | `listeners/conversations/` | the chat list, which is the example listener in `docs/develop.md` |
//! | `listeners/components/` | delegation and privileges of components |
//! | `listeners/reports/`, `listeners/trace/` | users' spam reports, and an operator's message trace |
//! | `listeners/subscriptions/` | the account's subscriptions to rooms (`docs/decisions/0042-subscribers.md`) |
//! | `listeners/webhooks/`, `listeners/scripts/` | the account's webhook events, and its hooks for scripts |
//!
//! # Facts and listeners
//!
//! The *core* of an account implements the delivery guarantee. It has the sessions, contacts, messages, archive and
//! occupant sessions in rooms. A specification of the core declares its requests and records (`user/feature.rs`). All
//! other features are *listeners*. The core emits *facts* to them, and names none of them. A room works in the same
//! way.
//!
//! | part | account | room, in the crate `rooms` |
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
//!   `rewrite_outgoing`). It can park a sender's stanzas until it has a verdict
//!   (`entity-core/src/state/parked.rs`).
//! - **A value of its type is its state** for one entity, and is allocated at its first change
//!   (`entity-core/src/state/listener_support.rs`). The records that it declares are loaded with the entity. It queries
//!   the store for larger data, and has its own timers.
//! - **It sees only its view**: no `User`, no `Room`, no `Effects`, and no other listener. If a feature needs a line in
//!   the core, a fact is missing.
//!
//! `crates/tidy/tests/tidy/listeners.rs` checks these boundaries.
//!
//! # How the main features work
//!
//! - **Sending:** clients, backends and components send messages through the same code (`user/messages/sending.rs`).
//! - **Rooms:** the account drops a room's message that is out of sequence, and reads the room's log from its position
//!   (`user/rooms/catch_up.rs`, `docs/decisions/0023-stays.md`).
//! - **Remote rooms:** the user entity knows which rooms each client has joined, and rejoins them after an outage
//!   (`user/rooms/xep_0410_remote_rooms.rs`). In a cluster, it stores their messages and presence until the client has
//!   them (`user/rooms/journal.rs`).
//! - **Nodes:** a user's nodes are part of the account. The account numbers its publications to the nodes of services,
//!   so a node detects a duplicate without a clock (`listeners/pep/publish_tracker.rs`).
//! - **Push:** `entity-core/src/stanza/notification_filter.rs` decides which messages deserve a notification, and
//!   `listeners/push/schedule.rs` which clients to wake. `listeners/push/publish.rs` retries what a service refuses.
//!   `listeners/push/undecided.rs` lets a message that a phone has not acknowledged survive the loss of its account.
//!   The stream of a sleeping phone stays resumable for days (`user/sessions/sleep.rs`).
//! - **A removed account** bounces its undelivered messages, and still sends its outbox (`user/account/removal.rs`). It
//!   notifies its rooms, its nodes and its host by reliable delivery. The host reserves the name
//!   (`user/account/removed_names.rs`), and the crate `http` deletes the files.
//! - **A disabled account** has a record (`user/account/disabled.rs`). It can neither log in nor bind a resource.
//! - **A muted account** filters the text out of all that is sent in its name (`user/account/mute.rs`).
//! - **Ad-hoc commands** for users (XEP-0050) are listed in `user/services/xep_0050_commands.rs`. An account with an
//!   administrative role passes its commands to the crate `admin` (`user/services/xep_0133_administration.rs`).
//! - **Groups:** a roster item keeps the user's own state apart from what groups add (`user/contacts/roster.rs`).

mod listeners;
pub mod specifications;
mod user;

pub use user::{EXPORTED, User, personal_collections, server_caps};
