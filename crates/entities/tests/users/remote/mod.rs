//! The entity of a remote domain: its answers to senders, and the connections that it asks for.

mod bursts;
mod components;
mod connections;
mod incoming;
mod internal;
mod messages;
mod offers;
mod others;
mod scene;
mod watchers;
