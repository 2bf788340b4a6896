//! The entities: the user (roster, presence, delivery, stream management; one module per specification), the room and
//! the room service, the node and the service of publish-subscribe, and the remote domain, which is another server.
//!
//! Entities are pure: events in, effects out. The code that drives them is in `stentor_engine`. [`Resident`] is an
//! entity of any kind; [`Responsible`] says which one answers for an address.

mod administration;
mod archive;
pub mod chores;
mod directory;
mod domains;
pub mod groups;
mod hosts;
mod kinds;
mod listeners;
mod mail;
pub mod protocol;
mod pubsub;
mod remote;
mod room;
mod room_service;
pub mod scripts;
pub mod specifications;
pub mod standing;
mod stanza;
mod state;
pub mod transfer;
pub mod user;
pub mod webhooks;

use stanza::{limit, xep_0115_caps};
use state::{seldom, stored};

pub use administration::archived::{ArchiveIds, Archived, log_from};
pub use administration::{keystore, registry, submission};
pub use archive::Words;
pub use domains::{
    Archive, DomainRecord, Domains, Host, OPERATOR, Profile, RemovalStep, Role, RoomCreators, Rules, Served,
    State, UploadLimits, catalog, erasure,
};
pub use hosts::{Access, ByHost, Component, Delegation, Delegations, OfHost, Responsible, Rights, Watched};
pub use hosts::{Federation, Hosts, NodeLimits, UserLimits, Web};
pub use kinds::Resident;
pub use pubsub::node::ServiceNode;
pub use pubsub::service::NodeService;
pub use remote::{Arrival, Dispatch, Incoming, RemoteDomain};
pub use room::{OWN_FIELDS as OWN_ROOM_FIELDS, Room, collection as room_collection};
pub use room_service::RoomService;
pub use stanza::xep_0004_forms;
pub use user::{CallServer, CallServers, Uploads, User, invitation_uri};
pub use xep_0115_caps::server_caps;
