//! The entity of a remote domain: its answers to senders, and the connections that it asks for.

mod components;
mod connections;
mod messages;
mod offers;
mod others;
mod scene;
mod watchers;
