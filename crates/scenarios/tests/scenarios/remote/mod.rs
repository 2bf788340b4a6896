//! The entity of a remote domain: its responses to senders, and the connections that it requests.

mod bounces;
mod bursts;
mod components;
mod connections;
mod incoming;
mod internal;
mod messages;
mod offers;
mod scenario;
mod senders;
mod unstored_stanzas;
mod watchers;
