//! Publish-subscribe (PubSub, XEP-0060). [`service`] is the entity of a service, and [`node`] the entity of one of its
//! nodes.

pub(crate) mod node;
pub(crate) mod service;
