//! What all kinds of entity share.

pub mod account_model;
pub mod admin_tasks;
mod administration;
mod any_entity;
pub mod archive;
pub mod delivery;
pub mod directory;
mod domains;
pub mod groups;
pub mod hosts;
pub mod node_model;
pub mod protocol;
pub mod room_model;
pub mod scripts;
pub mod stanza;
pub mod state;
pub mod transfer;
pub mod webhooks;

use stanza::limit;
use state::{lazy_box, stored};

pub use administration::archived::{ArchiveIds, ArchivedMessage, first_log_id_at};
pub use administration::ledger::Ledger;
pub use administration::{OPERATION_NODES, STANDARD_NODES, keystore, registry, submission};
pub use any_entity::{AnyEntity, EntityKinds};
pub use archive::{FullTextFilter, fold_for_search};
pub use delivery::{InboundDispatch, InboundQueue};
pub use domains::{
    ArchiveRetention, DomainRecord, DomainRole, DomainState, DomainTable, HostProfile, HostRules,
    OPERATOR_TENANT, RemovalStep, RoomCreators, ServedDomain, UploadLimits, VirtualHost, catalog,
    closed_error, erasure,
};
pub use hosts::{
    ComponentConfig, ComponentPrivileges, DelegationTable, FederationConfig, HostService, Hosts, IceServer,
    IceServers, InboundRoute, IqAccess, NamespaceDelegation, NodeLimits, PresenceAccess, PublicHttpConfig,
    RouteTarget, ServicesByHost, UserLimits,
};
pub use node_model::options::check_node_option_range;
pub use stanza::xep_0004_forms;
pub use stanza::xep_0452_mentions::mentioning_message;
