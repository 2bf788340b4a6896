//! The scenarios, as transcripts: the stanzas that clients send, and those that each of them gets.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test that panics has failed")]

mod accounts;
mod admin_tasks;
mod contacts;
mod directories;
mod listeners;
mod messages;
mod nodes;
mod pep;
mod phones;
mod remote;
mod request;
mod rooms;
mod services;
mod sessions;
mod waiting;
mod webhooks;
