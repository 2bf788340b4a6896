//! The clients of a user: binding a resource, stream management, and what survives the loss of a user.

mod bind;
mod compaction;
mod events;
mod handover;
mod reattach;
mod replay;
mod resource;
mod restart;
mod sleep;
mod snapshot;
mod unacknowledged;
mod xep_0386_bind2;

pub(crate) use reattach::ReattachState;
pub(crate) use resource::{AvailablePresence, ClientListenerData, DeliveryMode, Resource};
pub(crate) use unacknowledged::{StanzaSource, UnackedStanza};
pub(crate) use xep_0386_bind2::begin_session;
