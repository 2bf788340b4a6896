//! Group chats (XEP-0045): the entity of a [`Room`], and the [`RoomService`] that lists the rooms of a domain. Both are
//! pure, as `stentor_entity_core` describes. A room's configuration and ranks are in that crate, because operations and
//! scripts check them too.
//!
//! # Folders
//!
//! Other code uses a folder of `room/` only through its `mod.rs`.
//!
//! | folder | subject |
//! |---|---|
//! | `room/`, `room_service/` | a room (MUC), and the directory of rooms |
//! | `room/lifecycle/` | creation, configuration, loading, import and destruction |
//! | `room/occupants/` | joining and leaving, presence, the occupant list |
//! | `room/members/` | one record for each person: the affiliation, the nickname and the state of delivery |
//! | `room/messages/` | the log, history and archive, private messages, invitations, moderation |
//! | `room/readers/` | the accounts and servers that read the log, and how they catch up |
//! | `room/rights/` | access, participants, changes of affiliations, roles, voice, mutes, registration, notices to absent members |
//! | `listeners/` | The listeners, which work as those of accounts do: the room's listing, groups, reports, scripts, mentions and avatar. |
//! | `listeners/subscriptions/` | when subscriptions begin and end, and what their accounts are sent (`docs/decisions/0042-subscribers.md`) |
//! | `listeners/webhooks/` | the room's events |
//!
//! # How a room works
//!
//! - **One log** serves as history, archive and live messages. Each occupant session has an id and a position in the
//!   log, and each message names its predecessor. So an account notices a gap, and reads the log from its position
//!   (`docs/decisions/0023-stays.md`).
//! - **The occupant list is stored**, so it survives the failure of any member.
//! - **Another server is one more reader** (`room/readers/domains.rs`). The room stores the nicknames whose presence
//!   that server has not acknowledged, and resends them (`room/occupants/unconfirmed.rs`).
//! - **A large room** sends the occupant list in batches (`room/occupants/lists.rs`). A client gets the next batch once
//!   it has taken the last. A stanza to many recipients is one effect, which the arbiter sends in batches.
//! - **A destroyed room** still empties its outbox.

mod listeners;
mod room;
mod room_service;

pub use room::{EXPORTED, Room};
pub use room_service::RoomService;
