//! The entities of publish-subscribe services.

mod node;
mod service;

pub use node::{EXPORTED, NodeRelay, ServiceNode};
pub use service::NodeService;
