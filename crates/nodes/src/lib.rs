//! Publish-subscribe services (XEP-0060). Each [`ServiceNode`] is an entity, so publications spread over all members,
//! and a request goes straight to its node. A large node has [`NodeRelay`]s (`docs/decisions/0044-large-audiences.md`).
//! The [`NodeService`] creates and lists nodes. All are pure, as `stentor_entity_core` describes.
//!
//! The rules that personal nodes share with these are in `entity-core/src/node_model/`.
//!
//! | folder | subject |
//! |---|---|
//! | `node/` | a node: its items, subscriptions and notifications, and its relays |
//! | `service/` | the service and its shards: the directory, each person's relations with nodes, and the expiry of items |

mod node;
mod service;

pub use node::{EXPORTED, NodeRelay, ServiceNode};
pub use service::NodeService;
