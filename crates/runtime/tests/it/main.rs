//! The runtime with real threads, stores and links.

mod cluster;
mod members;
mod store;
