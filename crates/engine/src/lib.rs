//! Entities and their effects, write batches and gates. The crate enforces one rule: an effect is sent only after the
//! writes on which it depends are durable.
//!
//! An [`Entity`] is a plain struct with no I/O, no clock and no randomness. It takes one [`Event`] at a time, and
//! answers with [`Effects`]. A [`Shell`] stands around it and obeys one rule: an event's sends wait for its writes,
//! and later sends wait behind earlier ones. A [`Keeper`] loads the entity, and ends it. [`Lanes`] gathers the
//! writes of many entities into batches. The server runs all of these with actors, and the simulator with a loop.
//! Neither implements any of it again.

mod attachment;
mod backoff;
mod broadcast;
mod effects;
mod entity;
mod event;
mod gate;
mod handover;
mod heard;
mod histogram;
mod keeper;
mod key;
mod lane;
mod level;
pub mod limits;
mod offer;
mod peer;
mod planted;
mod register;
mod shell;
mod storage;
mod table;

pub use attachment::{Asking, Attachment};
pub use backoff::Backoff;
pub use broadcast::Broadcast;
pub use effects::{AbuseReason, AbuseReport, Effects, Flaw, Password, Sent, Unreadable};
pub use entity::{Entity, Now, Retirement};
pub use event::{
    Ask, Command, Confirm, Delivery, Event, Forward, ForwardName, FromSession, Outcome, Reply, Resumed,
    SessionInfo, StreamId, ToSession,
};
pub use gate::{Gate, Refused};
pub use handover::{Attach, Expected, Managed, OutboundCopy, Snapshot, Switches, TakenOver, Unconfirmed};
pub use heard::{Heard, Stay};
pub use histogram::Histogram;
pub use keeper::{Keeper, Mail, Next, Trouble};
pub use key::{Epoch, Key, MemberId, SessionKey, Slot};
pub use lane::{Batch, Lanes, Settled};
pub use level::{FormatLevel, FormatLevels, LevelTooLow};
pub use offer::{Offer, Tie};
pub use peer::{Lost, PeerLink, PeerNews, PeerOrder};
pub use planted::Planted;
pub use register::{RegisterReply, RegisterRequest};
pub use shell::{Output, Shell};
pub use storage::{
    Append, CHECKED, Collection, CommitError, Expect, LOG, LogId, LogRow, OPEN, OpenRuns, QUIET, Query,
    Record, Rows, Write, WriteSet,
};
pub use table::{Member, MemberInfo, Owner, StaleChange, Table, TableChange, TableDifference};
