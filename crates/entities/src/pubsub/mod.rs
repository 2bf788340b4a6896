//! Publish-subscribe (PubSub, XEP-0060). [`model`] has the rules for all nodes, also for the personal ones in
//! `listeners/pep`. [`service`] is the entity of a service, and [`node`] the entity of one of its nodes.

pub(crate) mod model;
pub(crate) mod node;
pub(crate) mod service;
