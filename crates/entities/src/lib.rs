//! The entities: the user (roster, presence, delivery, stream management; one module per specification), the room and
//! the room service, the node and the service of publish-subscribe, and the remote domain, which is another server.
//!
//! Entities are pure: events in, effects out. The code that drives them is in `stentor_engine`. [`Resident`] is an
//! entity of any kind; [`Responsible`] says which one answers for an address.

mod address_book;
mod archive;
mod archived;
mod by_host;
pub mod chores;
mod component;
mod directory;
mod domains;
pub mod groups;
mod host;
mod incoming;
mod internal;
pub mod keystore;
mod kinds;
mod ledger;
mod limit;
mod mail;
mod pubsub;
pub mod registry;
mod remote;
mod room;
mod room_service;
mod seldom;
pub mod specifications;
mod stanza;
mod stay;
mod stored;
pub mod submission;
pub mod transfer;
pub mod user;
pub mod webhooks;
mod xep_0115_caps;

pub use address_book::Responsible;
pub use archived::{Archived, log_from};
pub use by_host::{ByHost, OfHost};
pub use component::{Access, Component, Delegation, Delegations, Rights, Watched};
pub use domains::{
    Archive, DomainRecord, Domains, Host, OPERATOR, Profile, RemovalStep, Role, RoomCreators, Rules, Served,
    State, UploadLimits, catalog, erasure,
};
pub use host::{Federation, Hosts, NodeLimits, UserLimits, Web};
pub use incoming::{Dispatch, Incoming};
pub use kinds::Resident;
pub use pubsub::node::ServiceNode;
pub use pubsub::service::NodeService;
pub use remote::RemoteDomain;
pub use room::{OWN_FIELDS as OWN_ROOM_FIELDS, Room, collection as room_collection};
pub use room_service::RoomService;
pub use stanza::xep_0004_forms;
pub use user::{Arrival, CallServer, CallServers, Uploads, User, invitation_uri};
pub use xep_0115_caps::server_caps;
