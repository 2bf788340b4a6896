//! Entities and their effects, write batches and gates.
//!
//! An [`Entity`] is a plain struct with no I/O, no clock and no randomness. It takes one [`EntityEvent`] at a time, and
//! returns [`Effects`]. A [`Shell`] wraps it and enforces one rule: an event's sends wait for its writes, and later
//! sends wait behind earlier ones. An [`EntitySupervisor`] loads and stops the entity. [`LaneScheduler`] gathers the
//! writes of many entities into batches. The server runs all of these with actors, and the simulator with a loop.
//! Neither reimplements any of it.
//!
//! # Guarantees
//!
//! - Each write set gets exactly one result.
//! - After a refused write, an entity stays stopped until it is reloaded.

mod attachment;
mod backoff;
mod broadcast;
mod effects;
mod entity;
mod event;
mod gate;
mod handover;
mod histogram;
mod injected_bugs;
mod key;
mod lane;
mod level;
pub mod limits;
mod offer;
mod peer;
mod registry;
mod room_cursors;
mod shell;
mod storage;
mod supervisor;
mod table;
mod timers;

pub use attachment::{AttachRequest, SessionAttachment};
pub use backoff::Backoff;
pub use broadcast::Broadcast;
pub use effects::{
    AbuseReason, AbuseReport, DecodeError, Effects, OutgoingEffect, Password, UnreadableValue,
};
pub use entity::{Entity, Now, RetireReason};
pub use event::{
    CommandReply, EntityCommand, EntityEvent, ForwardConfirmation, ForwardOutcome, ForwardedStanza,
    FromSession, InboundDelivery, OutboxEntryId, RequestId, ResumedStream, SessionInfo, StreamEnd, StreamId,
    ToSession,
};
pub use gate::{GateError, MailboxGate};
pub use handover::{
    ExpectedResource, OutboundCopy, ResourceProperties, ResourceSnapshot, SessionHandover,
    StreamManagementSnapshot, TakeoverState, UnconfirmedStanza,
};
pub use histogram::Histogram;
pub use injected_bugs::InjectedBugs;
pub use key::{ClusterMemberId, EntityKey, Epoch, SessionKey, Slot};
pub use lane::{CommitOutcome, LaneScheduler, WriteBatch};
pub use level::{FormatChange, FormatLevel, FormatLevelRange, LevelTooLowError};
pub use offer::{CommitOffer, OfferRole};
pub use peer::{PeerCommand, PeerConnectionId, PeerDisconnect, PeerEvent};
pub use registry::{RegistryRequest, RegistryResponse};
pub use room_cursors::{OccupantSession, RoomCursors};
pub use shell::{Shell, ShellOutput};
pub use storage::{
    CHECKED_RECORD, Collection, CommitError, IDLE_RECORD, LOG, LogAppend, LogId, LogRow, OPEN_RECORD,
    Precondition, QueryResult, StoreQuery, StoreWrite, StoredRecord, UnsettledRanges, WriteSet,
};
pub use supervisor::{EntityFailure, EntitySupervisor, SupervisorAction, SupervisorMessage};
pub use table::{
    ClusterMember, ClusterMemberInfo, RoutingTable, RoutingTableChange, RoutingTableDiff, SlotOwner,
    StaleChangeError,
};
