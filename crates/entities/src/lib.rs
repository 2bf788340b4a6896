//! The entities: the user (roster, presence, delivery, stream management; one module per specification), the room and
//! the room service, the node and the service of publish-subscribe, and the remote domain, which is another server.
//!
//! Entities are pure: events in, effects out. The code that drives them is in `stentor_engine`. [`AnyEntity`] is an
//! entity of any kind; [`RouteTarget`] says which one is responsible for an address.

pub mod account_status;
pub mod admin_tasks;
mod administration;
mod archive;
mod delivery;
mod directory;
mod domains;
pub mod groups;
mod hosts;
mod kinds;
mod listeners;
pub mod protocol;
mod pubsub;
mod remote;
mod room;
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
pub use administration::{keystore, registry, submission};
pub use archive::FullTextFilter;
pub use domains::{
    ArchiveRetention, DomainRecord, DomainRole, DomainState, DomainTable, HostProfile, HostRules,
    OPERATOR_TENANT, RemovalStep, RoomCreators, ServedDomain, UploadLimits, VirtualHost, catalog, erasure,
};
pub use hosts::{
    ComponentConfig, ComponentPrivileges, DelegationTable, FederationConfig, HostService, Hosts, IqAccess,
    NamespaceDelegation, NodeLimits, PresenceAccess, PublicHttpConfig, RouteTarget, ServicesByHost,
    UserLimits,
};
pub use kinds::AnyEntity;
pub use pubsub::node::ServiceNode;
pub use pubsub::service::NodeService;
pub use remote::{InboundDispatch, InboundQueue, InboundRoute, RemoteDomain};
pub use room::{OWN_FIELDS as OWN_ROOM_FIELDS, Room, collection as room_collection};
pub use room_service::RoomService;
pub use stanza::xep_0004_forms;
pub use user::{IceServer, IceServers, UploadCleanup, User, invitation_uri};
pub use xep_0115_caps::server_caps;
